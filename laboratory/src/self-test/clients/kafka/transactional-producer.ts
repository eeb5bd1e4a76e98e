// A simulated transactional Kafka producer. Like the Java client, it repeats a request after a retriable error or a lost
// connection, and never aborts a transaction whose commit has an unknown outcome. If it abandons a batch, it aborts and
// asks for a new epoch. If it is fenced, it starts again, as a supervised application would.

import { all, sleep, type Task } from '@quorate/node/scheduling/task'
import { chunksOf, crc32c, encodeBatch, viewOf } from '@quorate/protocol'
import type { KafkaProducer } from '@quorate/protocol/private'
import { type PlanKafkaTransactions, transactionTopic } from '../../../simulator/plan/plan-kafka.ts'
import {
  type AttemptRecord,
  attemptGroupSuffix,
  type KafkaAttempt,
  type KafkaTransactionLedger,
} from '../../checkers/kafka-transaction-ledger.ts'
import { backoffMs, type KafkaStatus, lateMsMax, type SimulatedKafkaClient } from './client.ts'
import type { BrokerConnection } from './connection.ts'

/** The clients of one producer. Some standard clients send offsets over a connection of their own. */
export interface ProducerClients {
  readonly main: SimulatedKafkaClient
  readonly forOffsets: SimulatedKafkaClient
}

interface TransactionalBatch {
  readonly sequence: number
  readonly records: readonly AttemptRecord[]
}

/** Returns the errors after which a producer must ask for a new epoch. */
export function fencingErrorsOf({ stage }: SimulatedKafkaClient): KafkaStatus[] {
  const errors: KafkaStatus[] = ['INVALID_PRODUCER_EPOCH', 'PRODUCER_FENCED']
  // In a tiny table, an idle id is soon evicted, and all others may have an open transaction.
  const isTiny = stage.cluster.plan.settings.kafkaTransactionalIdsMax !== undefined
  return isTiny ? [...errors, 'INVALID_PRODUCER_ID_MAPPING', 'POLICY_VIOLATION'] : errors
}

/** A batch is abandoned after this many attempts. */
const sendsMax = 4
const quickRetryMs = 20
const { name: topic } = transactionTopic

/** Returns the group whose offset a transactional id commits. */
export function groupOfTransactionalId(transactionalId: string): string {
  return transactionalId + attemptGroupSuffix
}

/** Sets the transactional flag of a batch, and recomputes its CRC. protocol/src/records/record-batch.ts has the layout. */
export function markTransactional(batch: Uint8Array): void {
  viewOf(batch).setInt16(21, viewOf(batch).getInt16(21) | 0x10)
  viewOf(batch).setUint32(17, crc32c(batch.subarray(21)))
}

export class SimulatedTransactionalProducer {
  readonly #client: SimulatedKafkaClient
  readonly #forOffsets: SimulatedKafkaClient
  readonly #plan: PlanKafkaTransactions
  readonly #ledger: KafkaTransactionLedger
  readonly #sequences = new Map<number, number>()
  #identity: KafkaProducer
  #hasEpoch = false
  /**
   * After it gives up on a TxnOffsetCommit, the producer sends no offset until this time. A newer offset would
   * overwrite the late one, and so hide it from the checker.
   */
  #offsetsFromMs = 0

  constructor(
    clients: ProducerClients,
    transactionalId: string,
    plan: PlanKafkaTransactions,
    ledger: KafkaTransactionLedger,
  ) {
    this.#client = clients.main
    this.#forOffsets = clients.forOffsets
    this.#plan = plan
    this.#ledger = ledger
    this.#identity = { transactionalId, producerId: -1, producerEpoch: -1 }
  }

  /** Runs transactions while the faults last. `pauseMs` is the average pause between two of them. */
  *run(pauseMs: number): Task {
    const client = this.#client
    for (;;) {
      yield* sleep(client.draw('pause', 2 * pauseMs))
      if (client.stage.isCalm) return
      yield* this.transact()
    }
  }

  /** Runs one transaction, and returns true if it is known to be committed. */
  *transact(): Task<boolean> {
    const client = this.#client
    if (!this.#hasEpoch && !(yield* this.#initialize())) return false
    const attempt = this.#ledger.begin(this.#identity)
    const status = yield* this.#fill(attempt)
    if (this.#happens('stall', this.#plan.stallPerMille / 4))
      yield* sleep(this.#plan.timeoutMs - 50 + client.draw('stall-for', 100))
    else if (this.#plan.endPauseMs) yield* sleep(client.draw('end-pause', this.#plan.endPauseMs))
    const committed = status === 'NONE' && !this.#happens('abort', this.#plan.abortPerMille)
    attempt.state = committed ? 'committing' : 'aborted'
    const ended = yield* this.#untilAnswered(client, function* (connection) {
      const response = yield* client.request(connection, 'EndTxn', {
        ...attempt.producer,
        committed,
      })
      return client.groupStatus('EndTxn', response?.errorCode, ...fencingErrorsOf(client))
    })
    if (ended !== 'NONE') this.#hasEpoch = false
    else if (committed) attempt.state = 'committed'
    client.stage.count(`transactions ${attempt.state}`)
    return attempt.state === 'committed'
  }

  #happens(purpose: string, perMille: number): boolean {
    return !this.#client.stage.isCalm && this.#client.draw(purpose, 1_000) < perMille
  }

  /** Asks the coordinator to bump the epoch. If that is refused, the next call starts as a new producer. */
  *#initialize(): Task<boolean> {
    const client = this.#client
    const body = { ...this.#identity, transactionTimeoutMs: this.#plan.timeoutMs }
    let given = { producerId: -1, producerEpoch: -1 }
    const status = yield* this.#untilAnswered(client, function* (connection) {
      const response = yield* client.request(connection, 'InitProducerId', body)
      given = response ?? given
      return client.groupStatus('InitProducerId', response?.errorCode, ...fencingErrorsOf(client))
    })
    this.#identity = {
      transactionalId: body.transactionalId,
      producerId: given.producerId,
      producerEpoch: given.producerEpoch,
    }
    this.#sequences.clear()
    this.#hasEpoch = status === 'NONE'
    if (this.#hasEpoch) this.#ledger.initialized(this.#identity)
    return this.#hasEpoch
  }

  /** Sends the records and the offset of a transaction, and returns the first error that ends it. */
  *#fill(attempt: KafkaAttempt): Task<KafkaStatus> {
    const client = this.#client
    for (let left = 1 + client.draw('steps', 3); left > 0; left -= 1) {
      const partition = client.draw('partition', transactionTopic.partitions)
      const added = yield* this.#untilAnswered(client, function* (connection) {
        const topics = [{ name: topic, partitions: [partition] }]
        const response = yield* client.request(connection, 'AddPartitionsToTxn', {
          ...attempt.producer,
          topics,
        })
        return client.groupStatus(
          'AddPartitionsToTxn',
          response?.results[0]?.partitions[0]?.errorCode,
          ...fencingErrorsOf(client),
        )
      })
      // A producer that pauses here can wake up as a zombie, while its successor has added the same partition.
      if (this.#happens('stall', this.#plan.stallPerMille))
        yield* sleep(client.draw('stall-for', this.#plan.timeoutMs))
      const status = added === 'NONE' ? yield* this.#produce(attempt, partition) : added
      if (status === 'NONE') continue
      this.#hasEpoch = false
      return status
    }
    const sendsOffset =
      client.draw('offsets', 4) > 0 && client.host.monotonicMs() >= this.#offsetsFromMs
    return sendsOffset ? yield* this.#sendOffset(attempt) : 'NONE'
  }

  /**
   * Sends up to three batches in pipelined requests. If it sends none, the partition gets an empty share. The producer
   * retries a batch even after it was fenced, as a zombie with more batches in its queue would.
   */
  *#produce(attempt: KafkaAttempt, partition: number): Task<KafkaStatus> {
    const client = this.#client
    let pending = Array.from({ length: client.draw('batches', 4) }, (): TransactionalBatch => {
      const sequence = this.#sequences.get(partition) ?? 0
      const length = 1 + client.draw('records', 2)
      this.#sequences.set(partition, sequence + length)
      return {
        sequence,
        records: Array.from({ length }, () => this.#ledger.newRecord(attempt, partition)),
      }
    })
    for (let left = sendsMax; left > 0 && pending.length > 0; left -= 1) {
      if (left < sendsMax) yield* sleep(backoffMs)
      const address = [...(yield* client.leaders())].find(([, led]) => led.includes(partition))?.[0]
      if (address === undefined) continue
      const connection = yield* client.connect(address)
      const statuses = yield* all(
        pending.map((batch) => this.#send(connection, attempt, partition, batch)),
      )
      pending = pending.filter((_batch, at) => statuses[at] !== 'NONE')
    }
    return pending.length === 0 ? 'NONE' : 'REQUEST_TIMED_OUT'
  }

  *#send(
    connection: BrokerConnection,
    { producer }: KafkaAttempt,
    index: number,
    { sequence, records }: TransactionalBatch,
  ): Task<KafkaStatus> {
    const client = this.#client
    const timestampMs = Math.floor(client.host.wallMs())
    const batch = encodeBatch(
      records.map(({ value }) => ({ key: null, value: Buffer.from(value), timestampMs })),
      {
        producerId: producer.producerId,
        producerEpoch: producer.producerEpoch,
        baseSequence: sequence,
      },
    )
    markTransactional(batch)
    const topicData = [{ name: topic, partitionData: [{ index, records: chunksOf(batch) }] }]
    const response = yield* client.request(connection, 'Produce', {
      ...producer,
      acks: -1,
      timeoutMs: 30_000,
      topicData,
    })
    const result = response?.responses[0]?.partitionResponses[0]
    const handled: KafkaStatus[] = [
      'REQUEST_TIMED_OUT',
      'NOT_ENOUGH_REPLICAS',
      'INVALID_PRODUCER_EPOCH',
    ]
    const { producersMax, kafkaTransactionalIdsMax } = client.stage.cluster.plan.settings
    // A resend gets a sequence error if its producer was evicted after the original.
    if (producersMax !== undefined) handled.push('OUT_OF_ORDER_SEQUENCE_NUMBER')
    if (kafkaTransactionalIdsMax !== undefined)
      handled.push('INVALID_PRODUCER_ID_MAPPING', 'UNKNOWN_PRODUCER_ID')
    // After a batch is refused for its epoch, the sequence numbers of the following batches are out of order.
    if (!this.#hasEpoch) handled.push('OUT_OF_ORDER_SEQUENCE_NUMBER', 'UNKNOWN_PRODUCER_ID')
    const status = client.leaderStatus('Produce', result?.errorCode, ...handled)
    if (status === 'INVALID_PRODUCER_EPOCH') this.#hasEpoch = false
    if (result !== undefined && status === 'NONE')
      for (const [at, record] of records.entries()) record.provisional = result.baseOffset + at
    return status
  }

  /** Commits the attempt's number as an offset. After a lost connection, it may give up, which aborts the transaction. */
  *#sendOffset(attempt: KafkaAttempt): Task<KafkaStatus> {
    const [client, forOffsets] = [this.#client, this.#forOffsets]
    const body = {
      ...attempt.producer,
      groupId: groupOfTransactionalId(attempt.producer.transactionalId),
    }
    const added = yield* this.#untilAnswered(client, function* (connection) {
      const response = yield* client.request(connection, 'AddOffsetsToTxn', body)
      return client.groupStatus('AddOffsetsToTxn', response?.errorCode, ...fencingErrorsOf(client))
    })
    if (added !== 'NONE') return added
    const topics = [
      { name: topic, partitions: [{ partitionIndex: 0, committedOffset: attempt.number }] },
    ]
    const givesUp = this.#happens('give-up', 500)
    const status = yield* this.#untilAnswered(forOffsets, function* (connection) {
      const response = yield* forOffsets.request(connection, 'TxnOffsetCommit', { ...body, topics })
      const result = forOffsets.groupStatus(
        'TxnOffsetCommit',
        response?.topics[0]?.partitions[0]?.errorCode,
        ...fencingErrorsOf(client),
      )
      return result === 'DISCONNECTED' && givesUp ? 'REQUEST_TIMED_OUT' : result
    })
    if (status === 'REQUEST_TIMED_OUT') this.#offsetsFromMs = client.host.monotonicMs() + lateMsMax
    attempt.isOffsetAcked = status === 'NONE'
    return status
  }

  /** Repeats a request at the coordinator until it has succeeded, or has failed for good. */
  *#untilAnswered(
    client: SimulatedKafkaClient,
    ask: (connection: BrokerConnection) => Task<KafkaStatus>,
  ): Task<KafkaStatus> {
    for (let pauseMs = quickRetryMs; ; pauseMs = Math.min(2 * pauseMs, 10 * backoffMs)) {
      const status = yield* ask(yield* client.coordinator(this.#identity.transactionalId))
      if (status !== 'DISCONNECTED' && !status.includes('COORDINATOR')) return status
      yield* sleep(pauseMs)
    }
  }
}
