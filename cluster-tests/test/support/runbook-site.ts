// The machines on which tests follow the runbooks. Each machine is a directory and a loopback address, and the nodes
// run from this checkout. This file plays `systemctl` and `journalctl`, `cp` and `mv` play `rclone`, and `chown` does
// nothing. All other commands are real, with only their addresses and absolute paths replaced.
import { type ChildProcess, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { type Client, connect, type Topic } from '@quorate/client'
import { type CommandResult, runCommand, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished } from 'vitest'
import { superviseService } from './machine.ts'
import { block } from './page-blocks.ts'
import { testFolder } from './small-servers.ts'

export const backups = (words: string): string => block('docs/operating/backups.md', words)
export const disasters = (words: string): string => block('docs/operating/disasters.md', words)
export const installing = (words: string): string => block('docs/start/installing.md', words)

const programs = resolve(import.meta.dirname, '../../../node_modules/.bin')
const searchPath = `${dirname(process.execPath)}:${programs}:${process.env['PATH']}`
const standIns = `chown() { :; }
journalctl() { tail -n "\${4:-+1}" "$2.log"; }
rclone() {
  local from=\${2/#offsite:/$OFFSITE/} to=\${3/#offsite:/$OFFSITE/}
  case $1 in
    sync) rm -rf "$to"; cp -r "$from" "$to" ;;
    copy) mkdir -p "$to"; cp -r "$from/." "$to" ;;
    move) mv "$from" "$to" ;;
    *) false ;;
  esac
}
`

export class RunbookSite {
  readonly folder = realpathSync(testFolder('runbooks'))
  /** The first three numbers of the machines' addresses, in place of 10.0.0. */
  readonly subnet = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`
  /** The same for the second site, in place of 10.0.1. */
  readonly secondSubnet = this.subnet.replace(/\d+$/, (last) => String(Number(last) + 1))
  /** Variables that every command and service gets. */
  environment: Readonly<Record<string, string>> = {}
  /** Every line that some machine has run, as the page gives it. */
  readonly pasted = new Set<string>()
  /** The operator's own machine. */
  readonly desk = new RunbookMachine(this, 100)
  readonly machines = [1, 2, 3].map((number) => new RunbookMachine(this, number)) as [
    RunbookMachine,
    RunbookMachine,
    RunbookMachine,
  ]

  constructor() {
    mkdirSync(join(this.folder, 'offsite'))
  }

  /** Follows installing.md. `flags` are added to the command that writes the cluster plan. */
  async install(flags = ''): Promise<void> {
    await this.desk.paste(installing('--new-plan'), flags)
    await Promise.all(this.machines.map((machine) => machine.setUp()))
    await this.untilReady()
    await this.desk.paste(installing('user add ada'))
  }

  async untilReady(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.untilReady()))
  }

  /** Connects as the administrator. */
  async connect(machines: readonly RunbookMachine[] = this.machines): Promise<Client> {
    const servers = machines.map(({ address }) => address)
    const client = await connect(servers, { credentials: this.desk.path('ada.json') })
    onTestFinished(() => client.close())
    return client
  }

  /** Searches all files below the directory for the cluster secret, the private keys and the users' passwords. */
  expectNoSecretIn(folder: string): void {
    const { secret, authority } = JSON.parse(this.desk.read('plan.json'))
    const survivors = this.machines.filter(({ hasData }) => hasData)
    const pems = [
      authority?.key ?? '',
      ...survivors.map(({ data }) => readFileSync(`${data}/tls.pem`)),
    ]
    // The second line of a key lies beyond the prefix that all keys share.
    const keys = pems.join('').match(/(?<=BEGIN [A-Z ]*PRIVATE KEY-+\n.+\n).+/g)!
    const passwords = ['ada.json', 'backup.json'].map(
      (file) => JSON.parse(this.desk.read(file)).password,
    )
    const files = readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name)))
    const all = Buffer.concat(files)
    expect(all.includes('backup') && all.includes('ada')).toBe(true)
    const forms = [secret, Buffer.from(secret, 'hex'), 'PRIVATE KEY', ...passwords, ...keys]
    const decoded = keys.map((key) => Buffer.from(key, 'base64'))
    expect([...forms, ...decoded].filter((form) => all.includes(form))).toEqual([])
  }

  /** Follows "Restore a backup" up to the start of the applications. Returns what writing the plan printed. */
  async restore(flags = ''): Promise<string> {
    const { desk, machines } = this
    await desk.paste(backups('disable --now quorate-backup.timer'))
    for (const machine of machines.filter(({ hasData }) => hasData))
      await machine.pasteAsOwn(backups('old-n1'))
    await desk.paste(backups('backup verify'))
    const { stderr } = await desk.paste(backups('--new-plan'), flags)
    await Promise.all(
      machines.map((machine) => {
        desk.copyTo(machine, 'restored/plan.json', 'plan.json')
        desk.copyTo(machine, '/backups/prod')
        return machine.pasteAsOwn(backups('--node n1'))
      }),
    )
    await this.untilReady()
    await desk.paste(backups('cert trust'))
    return stderr
  }
}

export class RunbookMachine {
  /** The name of this machine's node. */
  node: string
  /** The service's environment. */
  variables: Record<string, string> = {}
  /** What the programs on this machine have logged. */
  journal = ''
  readonly #site: RunbookSite
  /** The machine's IP address as the pages write it. */
  readonly #host: string
  readonly #folder: string
  #exports = ''
  /** The running services, by the names of their units. */
  readonly #services = new Map<string, ChildProcess>()

  constructor(site: RunbookSite, number: number, place: 'first' | 'second' = 'first') {
    this.#site = site
    this.#host = `10.0.${place === 'first' ? 0 : 1}.${number}`
    this.node = `n${number}`
    this.#folder = join(site.folder, `${place}${number}`)
    this.#createFolders()
    onTestFinished(() => this.#killAll())
  }

  /** Returns the real place of a path on this machine. */
  path(path: string): string {
    return join(this.#folder, path)
  }

  get data(): string {
    return this.path(`/var/lib/quorate/${this.node}`)
  }

  get hasData(): boolean {
    return existsSync(this.data)
  }

  get address(): string {
    return this.#local(`${this.#host}:4222`)
  }

  read(path: string): string {
    return readFileSync(this.path(path), 'utf8')
  }

  write(path: string, text: string): void {
    writeFileSync(this.path(path), text)
  }

  /** Saves a systemd unit that a page gives for n1, with the name of this machine's node. */
  saveUnit(name: string, text: string): void {
    this.write(`/etc/systemd/system/${name}.service`, text.replaceAll('n1', this.node))
  }

  copyTo(other: RunbookMachine, path: string, target = path): void {
    rmSync(other.path(target), { recursive: true, force: true })
    cpSync(this.path(path), other.path(target), { recursive: true })
  }

  /** Runs one command, which may fail. */
  run(line: string): Promise<CommandResult> {
    const script = `${standIns}${this.#exports}${this.#local(line)}`
    const offsite = join(this.#site.folder, 'offsite')
    const environment = { ...this.#site.environment, PATH: searchPath, OFFSITE: offsite }
    const options = { folder: this.#folder, environment, timeoutMs: 120_000 }
    return runCommand('bash', ['--norc', '-ec', script], options)
  }

  /**
   * Runs the lines in turn, and returns all their output. Each must succeed. `flags` are added to the last line, and
   * `adapt` fills in what the page tells the reader to fill in.
   */
  async paste(
    script: string,
    flags = '',
    adapt = (line: string) => line,
  ): Promise<{ stdout: string; stderr: string }> {
    const output = { stdout: '', stderr: '' }
    const lines = linesOf(script)
    for (const [index, line] of lines.entries()) {
      this.#site.pasted.add(line)
      if (/^(?:export|set -a;) /.test(line)) this.#exports += `${this.#local(line)}\n`
      else if (line.startsWith('systemctl ')) await this.#systemctl(line)
      else {
        const result = await this.run(`${adapt(line)} ${index === lines.length - 1 ? flags : ''}`)
        expect(result.exitCode, `${line}\n${result.stdout}\n${result.stderr}`).toBe(0)
        output.stdout += result.stdout
        output.stderr += result.stderr
      }
    }
    return output
  }

  /** Pastes lines that the page gives for n1, with the name of this machine's node. */
  pasteAsOwn(script: string): Promise<{ stdout: string; stderr: string }> {
    return this.paste(script, '', (line) => line.replaceAll('n1', this.node))
  }

  /** Fetches the cluster plan, formats the node and starts its service, as installing.md says. */
  async setUp(): Promise<void> {
    this.#site.desk.copyTo(this, 'plan.json')
    await this.pasteAsOwn(installing('--node n1') + installing('systemctl enable'))
  }

  /** Starts a command that runs until `stop`, in this machine's terminal. By default, it is that of the node's unit. */
  start(command: string = this.#execStart): Promise<void> {
    return this.#spawn('quorate', command, this.#exports)
  }

  /** Sends the signal before it returns its promise, so that several machines can fail at the same moment. */
  async stop(signal: NodeJS.Signals, unit = 'quorate'): Promise<void> {
    const service = this.#services.get(unit)
    this.#services.delete(unit)
    if (service?.kill(signal)) await once(service, 'close')
  }

  /** Suspends a service for good, as if its machine had become very slow. */
  freeze(unit: string): void {
    expect(this.#services.get(unit)?.kill('SIGSTOP'), `${unit} runs`).toBe(true)
  }

  /** Kills all services at once, and leaves a new machine at the same address. */
  async burn(): Promise<void> {
    await this.#killAll()
    rmSync(this.#folder, { recursive: true })
    this.#exports = ''
    this.#createFolders()
  }

  /** Kills the node and deletes its data. */
  async loseDisk(): Promise<void> {
    await this.stop('SIGKILL')
    rmSync(this.data, { recursive: true })
  }

  async untilReady(httpPort = 8222): Promise<void> {
    const url = this.#local(`http://${this.#host}:${httpPort}/readyz`)
    const options = { timeoutMs: 60_000, everyMs: 200, explain: () => this.journal }
    await waitUntil(`${url} answers`, async () => (await fetch(url)).ok, options)
  }

  get #execStart(): string {
    return /^ExecStart=(.*)/m
      .exec(installing('[Service]'))![1]!
      .replaceAll('n1', this.node)
      .replaceAll('10.0.0.1:', `${this.#host}:`)
  }

  #createFolders(): void {
    for (const path of ['/backups', '/etc/quorate', '/etc/systemd/system'])
      mkdirSync(this.path(path), { recursive: true })
  }

  async #killAll(): Promise<void> {
    await Promise.all([...this.#services.keys()].map((unit) => this.stop('SIGKILL', unit)))
  }

  async #spawn(unit: string, command: string, prelude: string): Promise<void> {
    expect(this.#services.get(unit), `the running ${unit}`).toBeUndefined()
    this.#site.pasted.add(command)
    const env = {
      ...this.#site.environment,
      PATH: searchPath,
      NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
      CHECKOUT_BUNDLE: process.env['CHECKOUT_BUNDLE'],
      ...this.variables,
    }
    const words = ['--norc', '-ec', `${prelude}exec ${this.#local(command)}`]
    const service = spawn('bash', words, { cwd: this.#folder, env, detached: true })
    this.#services.set(unit, service)
    for (const output of [service.stdout, service.stderr])
      output.on('data', (text) => appendFileSync(this.path(`${unit}.log`), text))
    await superviseService(service, this)
  }

  /** Starts a unit from its file on this machine. */
  async #startUnit(unit: string): Promise<void> {
    const text = this.read(`/etc/systemd/system/${unit}.service`)
    const file = /^EnvironmentFile=(.*)/m.exec(text)?.[1]
    const prelude = file === undefined ? '' : this.#local(`set -a; . ${file}; set +a\n`)
    await this.#spawn(unit, linesOf(text)[0]!, prelude)
  }

  async #systemctl(line: string): Promise<void> {
    if (/^systemctl (?:daemon-reload|(?:en|dis)able --now quorate-backup\.timer)$/.test(line))
      return
    const known = /^systemctl (enable --now|disable --now|stop|restart) (quorate(?:-\w+)?)$/
    const [, verb, unit] = known.exec(line) ?? expect.unreachable(line)
    if (verb !== 'enable --now') await this.stop('SIGTERM', unit)
    if (verb !== 'enable --now' && verb !== 'restart') return
    await (unit === 'quorate' ? this.#spawn(unit, this.#execStart, '') : this.#startUnit(unit!))
  }

  #local(line: string): string {
    const { subnet, secondSubnet } = this.#site
    const paths = /(?<= )\/(?:var\/lib\/quorate|backups|etc\/quorate|etc\/systemd)/g
    return line
      .replaceAll('127.0.0.1:', `${this.#host}:`)
      .replaceAll(/(?<![\d.])10\.0\.([01])\./g, (_, at) => `${at === '0' ? subnet : secondSubnet}.`)
      .replaceAll(paths, (path) => this.path(path))
  }
}

/** Returns the commands of a block for a shell, or of a systemd unit. */
export function linesOf(script: string): string[] {
  if (script.startsWith('[')) return script.match(/(?<=^ExecStart=\/usr\/bin\/env ).*/gm) ?? []
  return script.replaceAll('\\\n', ' ').trim().split('\n')
}

export async function recordsOf<Value>(client: Client, source: Topic<Value>): Promise<Value[]> {
  const values: Value[] = []
  for await (const { value } of client.stream(source, { from: 'earliest', until: 'end' }))
    values.push(value)
  return values
}
