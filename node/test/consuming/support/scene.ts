// A simulated cluster with the topic `jobs`, and members that note every start of their handler.
import {
  type Client,
  type ConsumeOptions,
  type Consumer,
  type Message,
  topic,
} from '@quorate/client'
import { type TestCluster, testCluster } from '@quorate/laboratory/testing/index'
import { onTestFinished, vi } from 'vitest'

export interface Job {
  readonly key: string
  readonly number: number
}

export interface Start extends Job {
  readonly member: string
  readonly attempt: number
  readonly atMs: number
  readonly message: Message<Job>
}

export const jobs = topic<Job>('jobs', { key: (job) => job.key })
export const never = (): Promise<never> => new Promise(() => {})
export const range = (count: number): number[] => Array.from({ length: count }, (_, each) => each)

export class Scene {
  readonly cluster: TestCluster
  readonly client: Client
  readonly starts: Start[] = []
  readonly errors: { error: unknown; number: number | undefined; next: string }[] = []
  /** Numbers whose handler has returned. */
  readonly done = new Set<number>()
  readonly #producer
  #sent = 0

  constructor(cluster: TestCluster, client: Client) {
    this.cluster = cluster
    this.client = client
    this.#producer = client.producer()
  }

  get warnings(): string[] {
    return this.cluster.timeline.map(({ text }) => text).filter((text) => text.includes(' warns: '))
  }

  /** Numbers go on from call to call. By default each has a key of its own. */
  async send(count: number, keyOf = (number: number): unknown => number): Promise<void> {
    const numbers = range(count).map((each) => this.#sent + each)
    this.#sent += count
    await Promise.all(
      numbers.map((number) => this.#producer.send(jobs, { key: `k${keyOf(number)}`, number })),
    )
  }

  /** Of the group `g`, with a client of its own unless one is given. */
  async member(
    member: string,
    options: Partial<ConsumeOptions<Job>> = {},
    work: (message: Message<Job>) => unknown = () => {},
    given?: Client,
  ): Promise<Consumer> {
    const client = given ?? (await this.cluster.connect(member))
    const onError: ConsumeOptions<Job>['onError'] = (error, { value }, next) => {
      this.errors.push({ error, number: value?.number, next })
    }
    return client.consume(jobs, { group: 'g', onError, ...options }, async (message) => {
      const { value, attempt } = message
      this.starts.push({ ...value, member, attempt, atMs: this.cluster.now(), message })
      await work(message)
      this.done.add(value.number)
    })
  }

  startsOf(number: number): Start[] {
    return this.starts.filter((start) => start.number === number)
  }

  async group() {
    return (await this.client.admin.describeGroup('g'))[0]!
  }

  started(count: number, within = 30_000): Promise<void> {
    return this.cluster.until(() => this.starts.length >= count, { within })
  }

  handled(count: number, within = 30_000): Promise<void> {
    return this.cluster.until(() => this.done.size >= count, { within })
  }

  settled(within = 30_000): Promise<void> {
    const isSettled = async () => (await this.group()).lag === 0 || this.cluster.advance(100)
    return this.cluster.until(isSettled, { within })
  }

  async timeOf(work: () => Promise<unknown>): Promise<number> {
    const sinceMs = this.cluster.now()
    await work()
    return this.cluster.now() - sinceMs
  }

  /** `AbortSignal.timeout` in simulated time. */
  timeout(ms: number): AbortSignal {
    const controller = new AbortController()
    void this.cluster.sleep(ms).then(() => controller.abort(new Error('time is over')))
    return controller.signal
  }
}

export async function sceneOf(nodes: 1 | 3 = 1, partitions = 1, seed = 1): Promise<Scene> {
  const cluster = await testCluster({ nodes, seed })
  onTestFinished(() => cluster.close())
  const client = await cluster.connect()
  await client.admin.createTopic(jobs, { partitions })
  return new Scene(cluster, client)
}

/** What the library prints from now on. */
export function printed(): string[] {
  const lines: string[] = []
  const spy = vi.spyOn(console, 'error').mockImplementation((text) => lines.push(text))
  onTestFinished(() => spy.mockRestore())
  return lines
}

/** The process warnings that are emitted from now on. */
export function processWarnings(): string[] {
  const texts: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => {
    texts.push(String(text))
  })
  onTestFinished(() => spy.mockRestore())
  return texts
}

export const numbersOf = (starts: readonly Job[]): number[] => starts.map(({ number }) => number)

export const gapsOf = (starts: readonly Start[]): number[] =>
  starts.slice(1).map(({ atMs }, position) => atMs - starts[position]!.atMs)

/** Starts that follow that of a later record of their key. */
export function outOfOrder(starts: readonly Job[]): number[] {
  const last = new Map<string, number>()
  const late = starts.filter(({ key, number }) => {
    const isLate = number < (last.get(key) ?? 0)
    last.set(key, number)
    return isLate
  })
  return numbersOf(late)
}
