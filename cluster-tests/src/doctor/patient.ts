// A topic of its own, with a steady load and a group of two processes that keeps up with it, until a fault
// of faults.ts changes something.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { type Client, type GroupOptions, type SendOptions, topic } from '@quorate/client'
import { disownProcess, ownProcess } from 'quorate/laboratory'
import type { PatientOrder, PatientTask } from './patient-main.ts'

export interface Habits {
  /** Records per second. Four handlers that take 50 ms each can process 80. */
  readonly rate?: number
  readonly retention?: '2s'
  readonly options?: Omit<GroupOptions, 'group'>
  /** Returns the task for each record of the steady load, given its number. */
  readonly taskOf?: (number: number) => Omit<PatientTask, 'key'>
}

const tickMs = 100
/** Limits concurrent sends, like a service that handles this many requests at once. */
const sendersMax = 50

export class Patient implements AsyncDisposable {
  readonly name: string
  readonly client: Client
  /** Oldest first. */
  readonly members: ChildProcess[] = []
  rate: number
  taskOf: NonNullable<Habits['taskOf']>
  readonly #order: PatientOrder
  readonly #habits: Habits
  readonly #topic
  readonly #producer
  #timer: NodeJS.Timeout | undefined
  #sent = 0
  #senders = 0

  constructor(name: string, client: Client, servers: readonly string[], habits: Habits) {
    const retry = { attempts: 'unlimited', backoff: '1s' } as const
    this.name = name
    this.client = client
    this.rate = habits.rate ?? 20
    this.taskOf = habits.taskOf ?? (() => ({ ms: 50 }))
    this.#habits = habits
    this.#order = { servers, options: { group: name, concurrency: 2, retry, ...habits.options } }
    this.#topic = topic<PatientTask>(name, { key: ({ key }) => key })
    this.#producer = client.producer()
  }

  async admit(): Promise<void> {
    const { retention = '7d' } = this.#habits
    await this.client.admin.createTopic(this.name, { partitions: 3, retention })
    await Promise.all([this.startMember(), this.startMember()])
  }

  startLoad(): void {
    let owed = 0
    this.#timer = setInterval(() => {
      for (owed += (this.rate * tickMs) / 1000; owed >= 1; owed -= 1) this.#sendNext()
    }, tickMs)
  }

  async send(
    count: number,
    taskOf: (at: number) => PatientTask,
    options: SendOptions = {},
  ): Promise<void> {
    const send = (_none: unknown, at: number) =>
      this.#producer.send(this.#topic, taskOf(at), options)
    await Promise.all(Array.from({ length: count }, send))
  }

  async sendDelayed(task: PatientTask): Promise<void> {
    await this.#producer.send(this.#topic, task, { delay: '1h' })
  }

  async startMember(): Promise<void> {
    const words = [join(import.meta.dirname, './patient-main.ts'), JSON.stringify(this.#order)]
    const child = spawn(process.execPath, ['--no-warnings', ...words], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    ownProcess(child.pid!)
    child.once('exit', () => disownProcess(child.pid!))
    this.members.push(child)
    await once(child.stdout, 'data', { signal: AbortSignal.timeout(60_000) })
  }

  async endMember(signal: NodeJS.Signals): Promise<void> {
    const child = this.members.shift()!
    if (child.kill(signal)) await once(child, 'exit')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all([...this.members].map(() => this.endMember('SIGKILL')))
  }

  #sendNext(): void {
    if (this.#senders === sendersMax) return
    this.#senders += 1
    this.#sent += 1
    const ended = (): void => {
      this.#senders -= 1
    }
    const task = { key: `k${this.#sent % 500}`, ...this.taskOf(this.#sent) }
    this.#producer.send(this.#topic, task).then(ended, ended)
  }
}
