// A load that sends numbered records to thousands of partitions in turn, and consumes them with a group. A record's
// number determines its partition, its offset and its bytes, so gigabytes can be checked without being remembered.
// The load runs in client-process.ts with the client library of a release, so it imports only types from our packages.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import type { Client, Consumer, Producer, Topic } from '@quorate/client'
import { repeat } from '../process/repeat.ts'
import type { ClientLibrary } from './work/work.ts'

export interface RoundRobinOptions {
  /** The names of the topics, which must exist and be empty. */
  readonly topics: readonly string[]
  readonly partitionsPerTopic: number
  /** The number of records that `fill` stores. It must be a multiple of the number of partitions. */
  readonly fillRecords: number
  /** The size of each of those records. */
  readonly fillRecordBytes: number
  /** The rate of the steady load that follows them, and the size of each of its records. */
  readonly sendsPerSecond: number
  readonly recordBytes: number
}

/** The state of the steady load. The records of `fill` are not counted. */
export interface RoundRobinProgress {
  readonly sent: number
  readonly acked: number
  readonly slowestSendMs: number
  /** The number of different records that the group has received. */
  readonly received: number
  /** The number of deliveries of records that the group had received before. */
  readonly redelivered: number
  /** The first few failed sends, wrong offsets and wrong messages. */
  readonly problems: readonly string[]
}

interface StoredRecord {
  readonly partition: number
  readonly offset: number
  readonly value: Uint8Array
}

const problemsMax = 10
const fillSendsAtOnce = 256
/** Each value is a different slice of these pseudo-random bytes, so that values do not compress. */
const noise = createHash('shake256', { outputLength: 8 * 1024 * 1024 }).digest()

export class RoundRobinLoad {
  readonly #client: Client
  readonly #options: RoundRobinOptions
  readonly #topics: readonly Topic<Uint8Array>[]
  /** The number of partitions of all topics together. */
  readonly #partitions: number
  readonly #consumers: Consumer[] = []
  readonly #received = new Set<number>()
  readonly #problems: string[] = []
  /** The number of records that were sent so far. After `fill`, it is also the number of the next record. */
  #sent = 0
  #acked = 0
  #deliveries = 0
  #slowestSendMs = 0
  #timer: NodeJS.Timeout | undefined

  constructor(library: ClientLibrary, client: Client, options: RoundRobinOptions) {
    this.#client = client
    this.#options = options
    this.#topics = options.topics.map((name) => library.topic(name, { codec: 'bytes' }))
    this.#partitions = options.topics.length * options.partitionsPerTopic
  }

  /**
   * Stores the first records as fast as the cluster accepts them. Call it once, before `start`. It fills one partition
   * after the other, because large batches are many times faster than single records.
   */
  async fill(): Promise<void> {
    const { fillRecords } = this.#options
    const perPartition = fillRecords / this.#partitions
    assert(Number.isInteger(perPartition), 'all partitions must get the same number of records')
    // These sends saturate the cluster, so they may wait longer than the default allows.
    const producer = this.#client.producer({ deliveryTimeout: '5m' })
    await repeat(fillRecords, fillSendsAtOnce, () => {
      const count = this.#sent++
      const offset = count % perPartition
      return this.#send(producer, offset * this.#partitions + Math.floor(count / perPartition))
    })
    await producer.close()
  }

  /** Starts the group at the end of the topics, and then the steady load. Both have the default settings. */
  async start(): Promise<void> {
    for (const [topicIndex, topic] of this.#topics.entries()) {
      const options = { group: 'round-robin', from: 'latest' } as const
      const consumer = await this.#client.consume(topic, options, (message) => {
        this.#deliveries += 1
        this.#received.add(this.#check(topicIndex, message))
      })
      consumer.closed.catch((error: unknown) => this.#report(`the consumer has failed: ${error}`))
      this.#consumers.push(consumer)
    }
    const producer = this.#client.producer()
    const { fillRecords, sendsPerSecond } = this.#options
    const startMs = performance.now()
    // The clock decides how many sends are due, so neither a slow cluster nor a late timer lowers the rate.
    this.#timer = setInterval(() => {
      const due = fillRecords + ((performance.now() - startMs) * sendsPerSecond) / 1000
      while (this.#sent < due) void this.#sendTimed(producer)
    }, 1000 / sendsPerSecond)
  }

  /** Starts no further sends. Those in progress go on, and so does the group. */
  stopSending(): void {
    clearInterval(this.#timer)
  }

  progress(): RoundRobinProgress {
    return {
      sent: this.#sent - this.#options.fillRecords,
      acked: this.#acked,
      slowestSendMs: this.#slowestSendMs,
      received: this.#received.size,
      redelivered: this.#deliveries - this.#received.size,
      problems: this.#problems,
    }
  }

  /**
   * Closes the group's consumers, reads all topics from their beginning, and returns the number of records in them.
   * A record with wrong bytes, and one that is out of order, is added to the problems.
   */
  async readBack(): Promise<number> {
    await Promise.all(this.#consumers.map((consumer) => consumer.close()))
    let records = 0
    for (const [topicIndex, topic] of this.#topics.entries()) {
      const nextOffsets = new Map<number, number>()
      for await (const record of this.#client.stream(topic, { until: 'end' })) {
        const { partition, offset } = record
        const expected = nextOffsets.get(partition) ?? 0
        if (offset !== expected)
          this.#report(`${topic.name}/${partition} has offset ${offset} instead of ${expected}`)
        nextOffsets.set(partition, offset + 1)
        this.#check(topicIndex, record)
        records += 1
      }
    }
    return records
  }

  async #sendTimed(producer: Producer): Promise<void> {
    const sentMs = performance.now()
    try {
      await this.#send(producer, this.#sent++)
      this.#acked += 1
    } catch (error) {
      this.#report(`a send has failed: ${error}`)
    }
    this.#slowestSendMs = Math.max(this.#slowestSendMs, performance.now() - sentMs)
  }

  async #send(producer: Producer, number: number): Promise<void> {
    const { partitionsPerTopic } = this.#options
    const topic = this.#topics[Math.floor(number / partitionsPerTopic) % this.#topics.length]!
    const partition = number % partitionsPerTopic
    const { offset } = await producer.send(topic, this.#valueOf(number), { partition })
    if (offset !== Math.floor(number / this.#partitions))
      this.#report(`record ${number} was acknowledged at ${topic.name}/${partition}@${offset}`)
  }

  /** Checks that a record is the one that was sent to its partition and offset, and returns that one's number. */
  #check(topicIndex: number, { partition, offset, value }: StoredRecord): number {
    const { topics, partitionsPerTopic } = this.#options
    const number = offset * this.#partitions + topicIndex * partitionsPerTopic + partition
    if (number >= this.#sent || !this.#valueOf(number).equals(value))
      this.#report(`${topics[topicIndex]}/${partition}@${offset} is not the record that was sent`)
    return number
  }

  #valueOf(number: number): Buffer {
    const { fillRecords, fillRecordBytes, recordBytes } = this.#options
    const sizeBytes = number < fillRecords ? fillRecordBytes : recordBytes
    const start = number % (noise.length - sizeBytes)
    return noise.subarray(start, start + sizeBytes)
  }

  #report(problem: string): void {
    if (this.#problems.length < problemsMax) this.#problems.push(problem)
  }
}
