// A transactional Kafka producer that sends single requests to a simulated cluster, and never retries.

import { type Chunks, chunksOf } from '@quorate/protocol'
import type { KafkaProducer, KafkaProducerId } from '@quorate/protocol/private'
import { encodeBatchWithin, maxLargeBatchBytes } from '@quorate/protocol/private'
import { expect } from 'vitest'
import type { TestCluster } from '../node/cluster.ts'
import { withAttributes } from './batches.ts'
import { KafkaTestClient, nodeAt } from './support.ts'
import { errorIn } from './topics-rig.ts'

/** The value of a record without a key, or a key and a value. The value of a tombstone is null. */
export type SentValue = string | readonly [key: string, value: string | null]

export function transactionalBatch(
  { producerId, producerEpoch }: KafkaProducerId,
  baseSequence: number,
  values: SentValue[],
): Chunks {
  const bytesOf = (text: string | null) => (text === null ? null : Buffer.from(text))
  const records = values.map((each) => {
    const [key, value] = typeof each === 'string' ? [null, each] : each
    return { key: bytesOf(key), value: bytesOf(value), timestampMs: 1 }
  })
  const batch = encodeBatchWithin(
    records,
    { producerId, producerEpoch, baseSequence },
    maxLargeBatchBytes,
  )
  return chunksOf(withAttributes(new Uint8Array(batch), 0x10))
}

/** Reaches the coordinator and the leaders of one topic. */
export class Brokers {
  readonly cluster: TestCluster
  readonly topic: string

  constructor(cluster: TestCluster, topic = 'out') {
    this.cluster = cluster
    this.topic = topic
  }

  any(): KafkaTestClient {
    return new KafkaTestClient(this.cluster, this.cluster.anyRunning)
  }

  coordinatorNode(): string {
    return this.any().findCoordinator({ key: 'any', keyType: 1 }, 3)
  }

  coordinator(): KafkaTestClient {
    return new KafkaTestClient(this.cluster, this.coordinatorNode())
  }

  leaderNode(partition: number): string {
    const { brokers, topics } = this.any().request('Metadata', { topics: [{ name: this.topic }] })
    const { leaderId } = topics[0]!.partitions[partition]!
    return nodeAt(brokers.find(({ nodeId }) => nodeId === leaderId)!.host)
  }

  leader(partition: number): KafkaTestClient {
    return new KafkaTestClient(this.cluster, this.leaderNode(partition))
  }

  values(partition = 0, offset = 0): string[] {
    const offsets = new Array<number>(partition + 1).fill(offset)
    return this.leader(partition).fetch(this.topic, offsets)[partition]!.values
  }

  /** Returns the committed offset of the group `g` in partition 0, or the name of the error. */
  committed(requireStable = true): number | string {
    const topics = [{ name: this.topic, partitionIndexes: [0] }]
    const response = this.coordinator().request(
      'OffsetFetch',
      { groupId: 'g', topics, requireStable },
      7,
    )
    const error = errorIn(response)
    return error === 'NONE' ? response.topics[0]!.partitions[0]!.committedOffset : error
  }

  /** Counts the shares of transactions that are undecided. */
  undecided(): number {
    return this.cluster.client().call('txn-list', undefined).transactions.length
  }
}

/** Each method returns the name of the response's error. */
export class TestProducer {
  identity: KafkaProducer
  /** The connection to the coordinator. */
  control: KafkaTestClient
  /** The next sequence number of each partition. */
  readonly sequences = new Map<number, number>()
  readonly #brokers: Brokers
  readonly #timeoutMs: number

  constructor(brokers: Brokers, transactionalId = 'payments', timeoutMs = 60_000) {
    this.#brokers = brokers
    this.#timeoutMs = timeoutMs
    this.control = brokers.coordinator()
    this.identity = { transactionalId, producerId: -1, producerEpoch: -1 }
  }

  static started(...settings: ConstructorParameters<typeof TestProducer>): TestProducer {
    const producer = new TestProducer(...settings)
    expect(producer.init()).toBe('NONE')
    return producer
  }

  init(claimed: KafkaProducerId = this.identity) {
    const request = { ...this.identity, ...claimed, transactionTimeoutMs: this.#timeoutMs }
    const response = this.control.request('InitProducerId', request)
    const { errorCode, producerId, producerEpoch } = response
    if (errorCode === 0) this.identity = { ...this.identity, producerId, producerEpoch }
    this.sequences.clear()
    return errorIn(response)
  }

  add(...partitions: number[]) {
    const topics = [{ name: this.#brokers.topic, partitions }]
    return errorIn(this.control.request('AddPartitionsToTxn', { ...this.identity, topics }))
  }

  askProduce(
    over: KafkaTestClient,
    index: number,
    values: SentValue[],
    sequence = this.sequences.get(index) ?? 0,
  ) {
    this.sequences.set(index, sequence + values.length)
    const records = transactionalBatch(this.identity, sequence, values)
    const topicData = [{ name: this.#brokers.topic, partitionData: [{ index, records }] }]
    return over.ask('Produce', { ...this.identity, acks: -1, timeoutMs: 1000, topicData })
  }

  /** Returns the offset of a batch that was accepted. */
  produce(partition: number, values: SentValue[], sequence?: number): number | string {
    const leader = this.#brokers.leader(partition)
    const response = leader.wait(this.askProduce(leader, partition, values, sequence))
    const error = errorIn(response)
    return error === 'NONE' ? response.responses[0]!.partitionResponses[0]!.baseOffset : error
  }

  /** Adds a partition and sends a batch to it, both of which must succeed. */
  send(partition: number, ...values: SentValue[]): void {
    expect(this.add(partition)).toBe('NONE')
    expect(this.produce(partition, values)).toBeTypeOf('number')
  }

  addOffsets() {
    return errorIn(this.control.request('AddOffsetsToTxn', { ...this.identity, groupId: 'g' }))
  }

  /** Sends an offset of the group `g` for partition 0. */
  offset(committedOffset: number, over = this.control, member: object = {}) {
    const topics = [
      { name: this.#brokers.topic, partitions: [{ partitionIndex: 0, committedOffset }] },
    ]
    return errorIn(
      over.request('TxnOffsetCommit', { ...this.identity, groupId: 'g', ...member, topics }),
    )
  }

  end(outcome: 'commit' | 'abort', over = this.control, version?: number) {
    return errorIn(
      over.request('EndTxn', { ...this.identity, committed: outcome === 'commit' }, version),
    )
  }
}
