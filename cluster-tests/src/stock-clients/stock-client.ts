// A stock NATS client as a process of its own, told step by step what to do. The same calls drive
// the clients of JavaScript, Go and Python, against a node or a stock server: whatever a test does,
// it can do with each of them and compare.
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { disownProcess, isRunning, ownProcess, signalProcess, waitUntil } from 'quorate/laboratory'
import type { ClientCommand, ClientEvent, ConnectionState, Requested, StepName } from './step.ts'

export type Language = 'javascript' | 'go' | 'python'
export const languages: readonly Language[] = ['javascript', 'go', 'python']

const repository = resolve(import.meta.dirname, '../../..')
const built = resolve(repository, '.cache/stock-clients')

const programs: Readonly<Record<Language, readonly string[]>> = {
  javascript: [process.execPath, resolve(import.meta.dirname, './main.ts')],
  go: [resolve(built, 'go-client')],
  python: ['python3', resolve(repository, 'cluster-tests/stock-clients/python/stock_client.py')],
}
const neededFiles: Readonly<Record<Language, string>> = {
  javascript: programs.javascript[1]!,
  go: programs.go[0]!,
  python: resolve(built, 'python/nkeys'),
}

export function isInstalled(language: Language): boolean {
  return existsSync(neededFiles[language])
}

type Told = Partial<Omit<ClientCommand, 'id' | 'do' | 'as'>>

interface Waiting {
  readonly name: StepName
  readonly resolve: (seen: unknown) => void
  readonly reject: (error: Error) => void
}

export class StockClient {
  readonly #process: ChildProcess
  readonly #waiting = new Map<number, Waiting>()
  /** What the libraries told, of all connections. */
  readonly events: ClientEvent[] = []
  #nextId = 1
  #printed = ''

  private constructor(child: ChildProcess) {
    this.#process = child
    ownProcess(child.pid!)
    createInterface({ input: child.stdout! }).on('line', (line) => this.#read(line))
    child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#printed += text
    })
    // A step sent to a program that has ended is answered by `close`.
    child.stdin!.on('error', () => {})
    child.on('close', () => this.#ended())
  }

  static start(language: Language): StockClient {
    const [file, ...words] = programs[language]
    const child = spawn(file!, words, {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { ...process.env, PYTHONPATH: resolve(built, 'python') },
    })
    child.on('error', () => {})
    if (child.pid === undefined) throw new Error(`${file} does not start`)
    return new StockClient(child)
  }

  /** `as` names the connection in every later step. */
  connect(as: string, servers: readonly string[], options: Told = {}): Promise<string> {
    return this.#play('connect', as, { ...options, servers }) as Promise<string>
  }

  /** Resolves when the server has it. */
  async subscribe(as: string, subscription: string, subject: string, told: Told = {}) {
    await this.#play('subscribe', as, { ...told, subscription, subject })
  }

  /** Numbers of the messages a subscription got so far, in their order; -1 for other bodies. */
  received(subscription: string): Promise<readonly number[]> {
    return this.#play('received', '', { subscription }) as Promise<readonly number[]>
  }

  /** Unsubscribes now, or after a total of `max` messages. */
  async unsubscribe(subscription: string, max = 0): Promise<void> {
    await this.#play('unsubscribe', '', { subscription, max })
  }

  async drainSubscription(subscription: string): Promise<void> {
    await this.#play('drain-subscription', '', { subscription })
  }

  /** Resolves when the server has read the last. */
  async publish(as: string, subject: string, told: Told = {}): Promise<void> {
    await this.#play('publish', as, { ...told, subject })
  }

  request(as: string, subject: string, told: Told = {}): Promise<Requested> {
    return this.#play('request', as, { ...told, subject }) as Promise<Requested>
  }

  async flush(as: string): Promise<void> {
    await this.#play('flush', as, {})
  }

  /** Some clients resolve as soon as draining starts. The `closed` event marks its end. */
  async drain(as: string): Promise<void> {
    await this.#play('drain', as, {})
  }

  async close(as: string): Promise<void> {
    await this.#play('close', as, {})
  }

  state(as: string): Promise<ConnectionState> {
    return this.#play('state', as, {}) as Promise<ConnectionState>
  }

  /** The whole process stands still, and reads nothing, until `resume`. */
  pause(): void {
    signalProcess(this.#process.pid!, 'SIGSTOP')
  }

  resume(): void {
    signalProcess(this.#process.pid!, 'SIGCONT')
  }

  eventsOf(as: string): string[] {
    return this.events.filter((event) => event.as === as).map(({ event }) => event)
  }

  async stop(): Promise<void> {
    const pid = this.#process.pid!
    signalProcess(pid, 'SIGKILL')
    await waitUntil('the client has ended', () => !isRunning(pid))
    disownProcess(pid)
  }

  #play(name: StepName, as: string, told: Told): Promise<unknown> {
    const id = this.#nextId
    this.#nextId += 1
    const step: ClientCommand = { ...defaults, ...told, id, do: name, as }
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { name, resolve, reject })
      this.#process.stdin!.write(`${JSON.stringify(step)}\n`)
    })
  }

  #read(line: string): void {
    const told = JSON.parse(line) as ClientEvent | { id: number; seen?: unknown; error?: string }
    if ('event' in told) {
      this.events.push(told)
      return
    }
    const waiting = this.#waiting.get(told.id)!
    this.#waiting.delete(told.id)
    if (told.error === undefined) waiting.resolve(told.seen)
    else waiting.reject(new Error(`${waiting.name}: ${told.error}`))
  }

  #ended(): void {
    for (const { name, reject } of this.#waiting.values()) {
      reject(new Error(`${name}: the client has ended\n${this.#printed}`))
    }
    this.#waiting.clear()
  }
}

const defaults: Omit<ClientCommand, 'id' | 'do' | 'as'> = {
  servers: [],
  pedantic: false,
  caFile: '',
  user: '',
  password: '',
  token: '',
  seedFile: '',
  subscription: '',
  subject: '',
  queue: '',
  max: 0,
  respond: false,
  from: 0,
  count: 1,
  bytes: 1,
  parallel: 1,
  timeoutMs: 5_000,
}
