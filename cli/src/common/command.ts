// The class of all CLI commands. It adds helpers that define a usage example and the common client options.
// Every run of the command line loads this file, so it must not import anything heavy.
import { Command, Option } from 'commander'
import { UsageError } from './errors.ts'
import { fabricFlagsOf, fabricOptions } from './fabric-flags.ts'
import { type OutputFormat, outputFormat, rowFormats } from './output.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** Returns the default of `--server`. */
export function defaultServer(environment: Environment = process.env): string {
  return environment['QUORATE_SERVER'] || 'nats://127.0.0.1:4222'
}

/** Whether `--verbose` or its environment variable was given. */
export function isVerbose(argv: readonly string[] = process.argv): boolean {
  return argv.includes('--verbose') || process.env['QUORATE_VERBOSE'] === '1'
}

export class CliCommand extends Command {
  readonly #environment: Environment
  #needsPlan = false
  #readsData = false

  /** `environment` gives the defaults of `--server`, `--fabric` and `--credentials`, here and in all subcommands. */
  constructor(name: string | undefined, environment: Environment) {
    super(name)
    this.#environment = environment
  }

  override createCommand(name?: string): CliCommand {
    return new CliCommand(name, this.#environment)
  }

  example(line: string): this {
    return this.addHelpText('after', `\nExample:\n  ${line}`)
  }

  /** Adds `-o`, and checks its value before the action runs. The first format is the default. */
  outputOption(formats: readonly OutputFormat[] = rowFormats): this {
    this.option('-o, --output <format>', `output format: ${formats.join(', ')}`, formats[0])
    return this.hook('preAction', () => void outputFormat(this.getOptionValue('output'), formats))
  }

  /** Adds `--server`, `--fabric`, the options that log in, and `-o`, which every command that talks to a cluster has. */
  clientOptions(formats?: readonly OutputFormat[]): this {
    const text = 'address of any node, or several addresses separated by commas (QUORATE_SERVER)'
    const server = defaultServer(this.#environment)
    // QUORATE_SERVER may hold a password, which the help must not print.
    const shown = server.includes('@') ? 'the value of QUORATE_SERVER' : undefined
    const login =
      'log in with this credentials file (QUORATE_CREDENTIALS); --plan FILE or --data DIR logs in with the cluster secret instead'
    // The help of `--credentials` mentions these two, so they need no lines of their own.
    const plan = new Option('--plan <file>', 'log in with the secret in this cluster plan')
    const data = new Option('--data <dir>', "log in with the secret in a node's data directory")
    this.addOption(new Option('--server <address>', text).default(server, shown))
    const fabric = 'reach the nodes through these NATS servers instead (QUORATE_FABRIC)'
    for (const option of fabricOptions(fabric)) this.addOption(option)
    return this.option('--credentials <file>', login)
      .addOption(plan.hideHelp())
      .addOption(data.hideHelp())
      .outputOption(formats)
      .hook('preAction', () => this.#settleLogin())
  }

  /**
   * Shows `--plan` in the help of a command that needs the cluster plan for more than the login. Such a command
   * accepts `--credentials` or `--data` beside it, and then logs in with that. Call `clientOptions` first.
   */
  planOption(description: string): this {
    const option = this.options.find(({ long }) => long === '--plan')
    if (option === undefined) throw new Error('clientOptions() must be called before planOption()')
    option.hideHelp(false).description = description
    this.#needsPlan = true
    return this
  }

  /** Shows `--data` in the help of a command that reads the data directory instead of logging in with it. */
  dataOption(description: string): this {
    const [data, login] = ['--data', '--credentials'].map((flag) =>
      this.options.find(({ long }) => long === flag),
    )
    if (!data || !login) throw new Error('clientOptions() must be called before dataOption()')
    data.hideHelp(false).description = description
    login.description = login.description.replace(' or --data DIR', '')
    this.#readsData = true
    return this
  }

  /**
   * Makes the command ignore the addresses in a plan that has no authority. It is for the commands that took `--plan`
   * before that was a login, because scripts rely on their connecting to the default server.
   */
  keepDefaultServer(): this {
    return this.setOptionValue('keepsDefaultServer', true)
  }

  /** Refuses flags that contradict each other, and adds what the environment says to the command's options. */
  #settleLogin(): void {
    if (this.#readsData && this.getOptionValue('data') !== undefined) return
    const names = ['credentials', 'data', ...(this.#needsPlan ? [] : ['plan'])]
    const [first, second] = names.filter((name) => this.getOptionValue(name) !== undefined)
    if (second !== undefined) {
      throw new UsageError(`--${first} and --${second} are two ways to log in; give only one`)
    }
    const isFlag = this.getOptionValueSource('server') === 'cli'
    if (isFlag && this.getOptionValue('server').includes('@')) {
      throw new UsageError(
        '--server must not contain credentials, because other users of this machine can see the command line; use --credentials FILE',
      )
    }
    const { QUORATE_SERVER: server, QUORATE_CREDENTIALS: file } = this.#environment
    this.setOptionValue('isServerDefault', !isFlag && !server)
    if (file) this.setOptionValue('defaultCredentials', file)
    this.#settleFabric(isFlag)
  }

  /** Decides between `--server` and `--fabric`. A flag beats the other's variable. */
  #settleFabric(isServerFlag: boolean): void {
    const isFabricFlag = this.getOptionValue('fabric') !== undefined
    const ways = 'are two ways to reach the cluster'
    if (isServerFlag && isFabricFlag) {
      throw new UsageError(`--server and --fabric ${ways}; give only one`)
    }
    const flags = fabricFlagsOf(this.opts(), isServerFlag ? {} : this.#environment)
    if (flags === undefined) return
    if (!isFabricFlag && this.#environment['QUORATE_SERVER']) {
      throw new UsageError(
        `QUORATE_SERVER and QUORATE_FABRIC ${ways}; unset one, or choose with --server or --fabric`,
      )
    }
    this.setOptionValue('overFabric', flags)
  }
}

export function collect(value: string, earlier: readonly string[] = []): string[] {
  return [...earlier, value]
}

export function commandsBelow(command: Command): Command[] {
  return command.commands.flatMap((child) => [child, ...commandsBelow(child)])
}

/** Returns the full name of a command, such as `quorate topic create`. */
export function commandPath(command: Command): string {
  return command.parent === null
    ? command.name()
    : `${commandPath(command.parent)} ${command.name()}`
}
