// Runs the services of a compose file without Docker, with their own entry points, commands and variables. They
// share a network namespace that has only a loopback interface, so a node that listens on 0.0.0.0 is not exposed.
// In that namespace, the names of the services lead to 127.0.0.1. The volumes are folders in a temporary one.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import type { Yaml } from './yaml.ts'

type Variables = Readonly<Record<string, string>>

interface Service {
  readonly entrypoint?: readonly string[]
  readonly command?: readonly string[]
  readonly environment?: Variables
  readonly healthcheck?: { readonly test: readonly string[] }
}

const programs = resolve(import.meta.dirname, '../../../node_modules/.bin')
const natsPrograms = resolve(import.meta.dirname, '../../../.cache/bin')
const path = `${programs}:${natsPrograms}:${process.env['PATH']}`

export class ComposeReplay {
  readonly folder: string
  readonly #services: Readonly<Record<string, Service>>
  /** The process that keeps the namespace alive. */
  readonly #holder: ChildProcess
  readonly #started = new Map<string, ChildProcess>()

  private constructor(compose: Yaml, folder: string, holder: ChildProcess) {
    this.#services = (compose as unknown as { services: Record<string, Service> }).services
    this.folder = folder
    this.#holder = holder
  }

  static async open(compose: Yaml, nodes: readonly string[]): Promise<ComposeReplay> {
    const folder = mkdtempSync(join(tmpdir(), 'compose-'))
    for (const name of ['plan', 'tmp', ...nodes.map((node) => `data/${node}`)]) {
      mkdirSync(join(folder, name), { recursive: true })
    }
    const names = Object.keys((compose as { services: object }).services)
    writeFileSync(join(folder, 'hosts'), `127.0.0.1 localhost ${names.join(' ')}\n`)
    const script = 'ip link set lo up; mount --bind "$0/hosts" /etc/hosts; echo ready; exec cat'
    const holder = spawn('unshare', ['--net', '--mount', 'sh', '-ec', script, folder])
    await once(holder.stdout, 'data')
    return new ComposeReplay(compose, folder, holder)
  }

  /** Does what `docker compose run` does, and returns the standard output. `variables` are those of the host. */
  run(service: string, args: readonly string[], variables: Variables = {}): Promise<string> {
    const { command, environment } = this.#container(service, args, variables)
    return this.runOnHost(command, environment)
  }

  /** Rejects with the standard error of a command that fails. */
  async runOnHost(command: readonly string[], environment: Variables = {}): Promise<string> {
    const env = { PATH: path, ...environment }
    return (await promisify(execFile)('nsenter', this.#entering(command), { env })).stdout
  }

  /** Does what `docker compose up --wait` does. */
  async startUntilHealthy(services: readonly string[]): Promise<void> {
    for (const service of services) {
      const { command, environment } = this.#container(service, [], {})
      const env = { PATH: path, ...environment }
      this.#started.set(
        service,
        spawn('nsenter', this.#entering(command), { env, stdio: 'ignore' }),
      )
    }
    for (const service of services) {
      const check = this.#services[service]!.healthcheck!.test.slice(1)
      // The wget of the NATS image need not be installed here.
      if (check[0] === 'wget') check.splice(0, 4, 'curl', '-fso', '/dev/null')
      await expect.poll(() => this.runOnHost(check), { timeout: 25_000, interval: 500 }).toBe('')
    }
  }

  /** Does what `docker compose kill` does. */
  kill(service: string): Promise<void> {
    return killed(this.#started.get(service)!)
  }

  async close(): Promise<void> {
    await Promise.all([this.#holder, ...this.#started.values()].map(killed))
    rmSync(this.folder, { recursive: true })
  }

  #entering(command: readonly string[]): string[] {
    return ['--target', String(this.#holder.pid), '--net', '--mount', ...command]
  }

  #container(service: string, args: readonly string[], variables: Variables) {
    const { entrypoint = ['quorate'], command = [], environment = {} } = this.#services[service]!
    const local = (text: string) =>
      interpolated(text, variables).replace(/(?<![\w/])\/(?:plan|data|tmp)\//g, `${this.folder}$&`)
    return {
      command: [...entrypoint, ...(args.length > 0 ? args : command)].map(local),
      environment: Object.fromEntries(
        Object.entries(environment).map(([name, value]) => [name, local(value)]),
      ),
    }
  }
}

async function killed(child: ChildProcess): Promise<void> {
  const isRunning = (child.exitCode ?? child.signalCode) === null
  if (isRunning && child.kill('SIGKILL')) await once(child, 'exit')
}

/** Replaces `$$` and variables with a default as compose does, and refuses any other use of `$`. */
function interpolated(text: string, variables: Variables): string {
  return text.replace(/\$(?:\$|\{(\w+):-(\w*)\})?/g, (found, name?: string, fallback = '') => {
    if (found === '$') throw new Error(`compose would replace a $ in: ${text}`)
    return name === undefined ? '$' : variables[name] || fallback
  })
}
