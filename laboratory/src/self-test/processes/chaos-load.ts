// The workload of a chaos run: several producers, readers that follow the topic, a client that
// polls the end offsets, and a final reader that reads everything. Writers and readers use separate
// clients, and all record into one history.

import { setTimeout as pause } from 'node:timers/promises'
import { type Client, type CreateTopicOptions, OffsetOutOfRangeError } from '@quorate/client'
import type { HistoryTopic } from '../../simulator/history/event.ts'
import { HistoryRecorder } from '../../simulator/history/recorder.ts'
import { LiveLog } from './live-log.ts'
import type { LocalCluster } from './local-cluster.ts'
import { PacedProducers } from './paced-producers.ts'
import { RecordedReader } from './recorded-reader.ts'
import { waitUntil } from './wait-until.ts'

export interface ChaosLoadOptions {
  readonly topic: string
  readonly partitions: number
  readonly replicas: number
  /** The number of records to send per second. */
  readonly rate: number
  readonly producers: number
  readonly valueBytes: number
  readonly seed: number
  /** The topic's retention. By default, all records are kept. */
  readonly expiry?: Pick<CreateTopicOptions, 'retention' | 'segmentTime'> | undefined
}

const readers = 2
const catchUpTimeoutMs = 60_000

export class ChaosLoad {
  readonly topicId: number
  readonly history: HistoryRecorder
  readonly producers: PacedProducers
  readonly log: LiveLog
  readonly #reading: Client
  readonly #topic: HistoryTopic
  readonly #readers: readonly RecordedReader[]
  readonly #following = new AbortController()
  #followed: Promise<unknown> = Promise.resolve()
  #finalRecords = 0

  private constructor(
    writing: readonly Client[],
    reading: Client,
    options: ChaosLoadOptions,
    topicId: number,
  ) {
    const { topic, partitions, seed } = options
    this.topicId = topicId
    this.#reading = reading
    this.#topic = { topic, partitions, dense: true }
    this.history = new HistoryRecorder({
      source: 'processes',
      seed,
      topics: [this.#topic],
      idempotent: true,
      retention: options.expiry !== undefined,
    })
    this.log = new LiveLog(partitions)
    this.producers = new PacedProducers(writing, options, this.history, this.log)
    this.#readers = Array.from({ length: readers }, (_unused, index) =>
      this.#reader(`reader-${index}`),
    )
  }

  /** Creates the topic, but does not start sending. */
  static async create(cluster: LocalCluster, options: ChaosLoadOptions): Promise<ChaosLoad> {
    const [first, second, reading] = await Promise.all([
      cluster.connect(),
      cluster.connect(),
      cluster.connect(),
    ])
    const { topic, partitions, replicas } = options
    // Segments are small, so that there are several files of each kind to damage.
    const shape = { partitions, replicas, segmentBytes, retention: 'unlimited' } as const
    const { topicId } = await reading.admin.createTopic(topic, { ...shape, ...options.expiry })
    return new ChaosLoad([first, second], reading, options, topicId)
  }

  /** The number of records that all readers have read, including the final reader. */
  get read(): number {
    const followed = this.#readers.reduce((sum, { records }) => sum + records, 0)
    return followed + this.#finalRecords
  }

  start(): void {
    const { signal } = this.#following
    this.producers.start()
    this.#followed = Promise.all([
      ...this.#readers.map((reader) => reader.follow(signal)),
      askForEnds(this.#reading, this.#topic, this.history, signal),
    ])
  }

  /** Stops the load. Resolves when every send has settled and the final read is complete. */
  async finish(): Promise<void> {
    await this.producers.stop()
    const { retention } = this.history.header
    try {
      if (retention) await this.#catchUp()
    } finally {
      this.#following.abort()
      await this.#followed
    }
    // Retention can overtake the final read. The load has stopped, so that happens only until the topic is empty.
    for (;;) {
      const last = this.#reader('last')
      try {
        return await last.readAll()
      } catch (error) {
        if (!retention || !(error instanceof OffsetOutOfRangeError)) throw error
      } finally {
        this.#finalRecords += last.records
      }
    }
  }

  /** Waits until each reader has read every offset. The final read cannot check what retention has deleted. */
  async #catchUp(): Promise<void> {
    const ends = await this.#reading.admin.offsets(this.#topic.topic, { at: 'latest' })
    const stored = ends.reduce((sum, { offset }) => sum + offset, 0)
    const haveAll = (): boolean => this.#readers.every(({ records }) => records >= stored)
    await waitUntil(`each reader has all ${stored} records`, haveAll, {
      timeoutMs: catchUpTimeoutMs,
    })
  }

  #reader(process: string): RecordedReader {
    return new RecordedReader(this.#reading, process, this.#topic, this.history, this.log)
  }
}

const segmentBytes = 4 * 1024 * 1024

const everyMs = 500
const who = 'ends'

/**
 * Keeps asking where the partitions of a topic end, and records the answers. An end must never move
 * back, and must be greater than the offset of every record that was acknowledged before the request.
 *
 * Resolves when the signal aborts.
 */
async function askForEnds(
  client: Client,
  { topic, partitions }: HistoryTopic,
  recorder: HistoryRecorder,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const invokedMs = performance.now()
    const asked = Array.from({ length: partitions }, (_unused, partition) =>
      recorder.invoke('end', who, invokedMs, { topic, partition }),
    )
    try {
      const ends = await client.admin.offsets(topic, { at: 'latest', signal })
      const answeredMs = performance.now()
      for (const { partition, offset } of ends) {
        recorder.ok('end', asked[partition]!, answeredMs, { offset })
      }
    } catch (error) {
      for (const query of asked) recorder.info(query, performance.now(), String(error))
    }
    await pause(everyMs)
  }
}
