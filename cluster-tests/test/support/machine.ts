// A stand-in for one of the machines in docs/start/installing.md: a temporary directory and a loopback
// address. The user `nobody` plays the user `quorate`. `useradd` is not run, and this class plays
// systemd by running the unit's ExecStart as that user. All other commands are real.
import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type CommandResult, disownProcess, ownProcess, runCommand } from 'quorate/laboratory'
import { expect, onTestFinished } from 'vitest'
import { ownerOfServer } from '../../src/process/postgres-server.ts'

export interface Site {
  readonly folder: string
  /** The first three numbers of the machines' addresses, in place of 10.0.0. */
  readonly subnet: string
  /** Shared by all machines. It holds Node.js, and npm installs global packages into it. */
  readonly prefix: string
  /** The text of the systemd unit. */
  readonly unit: string
}

const standIns = 'useradd() { :; }; systemctl() { echo "systemctl $*"; }\n'

/** Waits until a service has been spawned, appends its log to the machine's journal, and ends it with the test's worker. */
export async function superviseService(
  service: ChildProcessWithoutNullStreams,
  machine: { journal: string },
): Promise<void> {
  service.stderr.on('data', (text) => {
    machine.journal += text
  })
  await once(service, 'spawn')
  ownProcess(service.pid!)
  service.once('exit', () => disownProcess(service.pid!))
}

export class Machine {
  readonly folder: string
  /** What the service has printed so far. */
  journal = ''
  readonly #site: Site
  readonly #number: number
  #service: ChildProcess | undefined

  constructor(site: Site, number: number) {
    this.#site = site
    this.#number = number
    this.folder = join(site.folder, `machine${number}`)
    mkdirSync(this.folder, { recursive: true })
    onTestFinished(async () => void (await this.stop('SIGKILL')))
  }

  /** Adapts text that the page gives for the first machine, as a reader would. */
  own(text: string): string {
    return text
      .replaceAll('n1', `n${this.#number}`)
      .replaceAll('10.0.0.1:', `10.0.0.${this.#number}:`)
  }

  /** Runs the script as root, and demands that it succeeds. */
  async asRoot(script: string): Promise<string> {
    const result = await this.#run([], script)
    expect(result.exitCode, `${script}\n${result.stderr}`).toBe(0)
    if (result.stdout.includes('systemctl restart quorate\n')) expect(await this.stop()).toBe(0)
    if (/systemctl (?:restart|enable --now) quorate\n/.test(result.stdout)) await this.#start()
    return result.stdout
  }

  asUser(script: string): Promise<CommandResult> {
    const { uid, gid } = ownerOfServer()!
    return this.#run(['setpriv', `--reuid=${uid}`, `--regid=${gid}`, '--clear-groups'], script)
  }

  /** The command that starts this machine's node. */
  get execStart(): string {
    return this.own(/^ExecStart=(.*)$/m.exec(this.#site.unit)![1]!)
  }

  /** Stops the service and returns its exit code. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null | undefined> {
    if (this.#service?.kill(signal)) await once(this.#service, 'exit')
    return this.#service?.exitCode
  }

  async #start(): Promise<void> {
    const [file, ...words] = this.#local(this.execStart).split(' ')
    const env = { PATH: `${this.#site.prefix}/bin` }
    const service = spawn(file!, words, { ...ownerOfServer(), cwd: '/', env, detached: true })
    this.#service = service
    await superviseService(service, this)
  }

  #run(before: readonly string[], script: string): Promise<CommandResult> {
    const { prefix } = this.#site
    const [file, ...words] = [...before, 'bash', '--norc', '-ec', standIns + this.#local(script)]
    const environment = {
      PATH: `${prefix}/bin:${process.env['PATH']}`,
      npm_config_prefix: prefix,
      npm_config_audit: 'false',
      npm_config_prefer_offline: 'true',
    }
    return runCommand(file!, words, { folder: this.folder, environment, timeoutMs: 170_000 })
  }

  #local(text: string): string {
    return text
      .replaceAll('10.0.0.', `${this.#site.subnet}.`)
      .replaceAll('/var/lib/quorate', join(this.folder, 'var/lib/quorate'))
      .replaceAll('chown -R quorate:', 'chown -R nobody:')
  }
}
