// What a test can ask the client of a release to do. These methods run in client-process.ts, with the
// client library and the laboratory of that release. This file must import only types from our packages,
// or the code of this checkout would take part.
import type { Client, Consumer, CreateTopicOptions } from '@quorate/client'
import type { RecordedLoad } from 'quorate/laboratory'
import {
  RoundRobinLoad,
  type RoundRobinOptions,
  type RoundRobinProgress,
} from './round-robin-load.ts'
import { allWork, type ReleaseWorkName } from './work/all-work.ts'
import { type ClientLibrary, drain, readAll, type WorkContext, workContext } from './work/work.ts'

export type Laboratory = typeof import('quorate/laboratory')
type LoadOptions = ConstructorParameters<typeof RecordedLoad>[1]

export interface Judgement {
  readonly sent: number
  readonly acked: number
  readonly problems: readonly string[]
}

export class ClientOperations {
  readonly #library: ClientLibrary
  readonly #laboratory: Laboratory
  readonly #client: Client
  /** The running loads by their topic. */
  readonly #loads = new Map<string, RecordedLoad>()
  #relay: Consumer | undefined
  #roundRobin: RoundRobinLoad | undefined

  constructor(library: ClientLibrary, laboratory: Laboratory, client: Client) {
    this.#library = library
    this.#laboratory = laboratory
    this.#client = client
  }

  async createTopic(name: string, options: CreateTopicOptions = {}): Promise<void> {
    await this.#client.admin.createTopic(name, { partitions: 1, replicas: 3, ...options })
  }

  async send(name: string, value: string): Promise<void> {
    await this.#client.producer({ deliveryTimeout: '10s' }).send(this.#context(name).topic, value)
  }

  read(name: string): Promise<string[]> {
    return readAll(this.#context(name))
  }

  /** Consumes as the group `name` until it has no lag, and returns each delivery as `value#attempt`. */
  drain(name: string): Promise<string[]> {
    return drain(this.#context(name))
  }

  /** Runs the first half of a piece of work on the topic `name`, and returns its note. */
  begin(work: ReleaseWorkName, name: string): Promise<unknown> {
    return allWork[work].begin(this.#context(name))
  }

  finish(work: ReleaseWorkName, name: string, note: unknown): Promise<void> {
    return allWork[work].finish(this.#context(name), note)
  }

  /** Sends one value to each partition in a transaction, which waits up to 3 minutes for nodes. */
  async transact(name: string, valueByPartition: readonly string[]): Promise<void> {
    const { topic } = this.#context(name)
    await this.#client.producer().transaction(
      (send) => {
        for (const [partition, value] of valueByPartition.entries())
          send(topic, value, { partition })
      },
      { timeout: '3m' },
    )
  }

  startLoad(options: LoadOptions): void {
    const load = new this.#laboratory.RecordedLoad(this.#client, options)
    this.#loads.set(options.topic, load)
    load.start()
  }

  /** Stops a load, reads its topic back, and has the checkers of the release judge the history. */
  async judgeLoad(name: string): Promise<Judgement> {
    const load = this.#loads.get(name)!
    await load.stop()
    return { sent: load.sent, acked: load.acked, problems: await load.problems() }
  }

  /** Starts a group that copies each record to the same partition of `to`, exactly once. */
  async startRelay(from: string, to: string): Promise<void> {
    const { topic, group } = this.#context(from)
    const copies = this.#context(to).topic
    const options = { group, orderBy: 'partition' } as const
    this.#relay = await this.#client.consume(topic, options, ({ value, partition, send }) => {
      send(copies, value, { partition })
    })
  }

  async stopRelay(): Promise<void> {
    await this.#relay!.close()
  }

  /** Creates the load that the next four methods control, and stores its first records. */
  fillRoundRobin(options: RoundRobinOptions): Promise<void> {
    this.#roundRobin = new RoundRobinLoad(this.#library, this.#client, options)
    return this.#roundRobin.fill()
  }

  startRoundRobin(): Promise<void> {
    return this.#roundRobin!.start()
  }

  roundRobinProgress(): RoundRobinProgress {
    return this.#roundRobin!.progress()
  }

  stopRoundRobin(): void {
    this.#roundRobin!.stopSending()
  }

  readRoundRobin(): Promise<number> {
    return this.#roundRobin!.readBack()
  }

  #context(name: string): WorkContext {
    const { waitUntil } = this.#laboratory
    return workContext({ library: this.#library, client: this.#client, waitUntil }, name)
  }
}
