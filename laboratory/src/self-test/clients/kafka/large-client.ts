// A simulated Kafka client of the topic with large records. Each producer has one batch for a partition, which it sends
// alone or in a transaction. Only an idempotent producer sends its batch a second time.

import { sleep, type Task } from '@quorate/node/scheduling/task'
import { type Compression, chunksOf, decodeBatch, splitBatches } from '@quorate/protocol'
import {
  encodeBatchWithin,
  type KafkaProducer,
  maxLargeBatchBytes,
  noProducer,
} from '@quorate/protocol/private'
import { largeTopic, mebibyte } from '../../../simulator/plan/plan-large.ts'
import {
  type LargeRecordLedger,
  type SizedRecord,
  type SizedSend,
  sizedValue,
} from '../../checkers/large-ledger.ts'
import { backoffMs, type KafkaStatus, type SimulatedKafkaClient } from './client.ts'
import { fencingErrorsOf, markTransactional } from './transactional-producer.ts'

type Producer = Omit<KafkaProducer, 'transactionalId'> & { readonly transactionalId?: string }

const { name: topic } = largeTopic
const transactionTimeoutMs = 10_000
const fetchWaitMs = 500
/** The errors after which a batch may have been stored. */
const unknownOutcomes: readonly KafkaStatus[] = ['DISCONNECTED', 'REQUEST_TIMED_OUT']

const resendMsMax = 2_000

/** How the records of one send are produced, and who learns about the responses. */
export interface Producing {
  readonly compression: Compression
  /** Whether a batch outside a transaction is sent twice, as if its first response had been lost. */
  readonly resends: boolean
  timestampMs(): number
  acknowledged(record: SizedRecord, logAppendTimeMs: number, isResend: boolean): void
  refusedAsTooLarge(record: SizedRecord): void
}

/** Sends the only record of `send`, and sets its outcome. */
export function* produceLarge(client: SimulatedKafkaClient, send: SizedSend, how: Producing): Task {
  const record = send.records[0]!
  const producer = how.resends ? yield* idempotentProducer(client, record.partition) : undefined
  const statuses = [yield* produce(client, record, how, producer)]
  if (producer) {
    yield* sleep(client.draw('resend', resendMsMax))
    statuses.push(yield* produce(client, record, how, producer, true))
  }
  if (statuses.includes('NONE')) send.outcome = 'acked'
  else if (!statuses.some((status) => unknownOutcomes.includes(status)))
    send.outcome = 'not-applied'
}

/** Returns a new producer id with its epoch, or undefined if the node gives none. */
function* idempotentProducer(
  client: SimulatedKafkaClient,
  partition: number,
): Task<Producer | undefined> {
  const connection = yield* client.connect(yield* leaderOf(client, partition))
  const body = { transactionalId: null, transactionTimeoutMs }
  const given = yield* client.request(connection, 'InitProducerId', body)
  if (given === undefined || client.groupStatus('InitProducerId', given.errorCode) !== 'NONE')
    return undefined
  return { producerId: given.producerId, producerEpoch: given.producerEpoch }
}

/** Sends records to different partitions in one transaction, and sets the outcome of `send`. */
export function* transactLarge(
  client: SimulatedKafkaClient,
  send: SizedSend,
  how: Producing,
): Task {
  const transactionalId = client.name
  const fenced = fencingErrorsOf(client)
  const connection = yield* client.coordinator(transactionalId)
  send.outcome = 'not-applied'
  const given = yield* client.request(connection, 'InitProducerId', {
    transactionalId,
    transactionTimeoutMs,
  })
  const status = client.groupStatus('InitProducerId', given?.errorCode, ...fenced)
  if (given === undefined || status !== 'NONE') return
  const producer = {
    transactionalId,
    producerId: given.producerId,
    producerEpoch: given.producerEpoch,
  }
  const topics = [{ name: topic, partitions: send.records.map(({ partition }) => partition) }]
  const added = yield* client.request(connection, 'AddPartitionsToTxn', { ...producer, topics })
  const code = added?.results[0]?.partitions[0]?.errorCode
  const isOpen = client.groupStatus('AddPartitionsToTxn', code, ...fenced) === 'NONE'
  let committed = isOpen
  for (const record of send.records)
    committed &&= (yield* produce(client, record, how, producer)) === 'NONE'
  if (committed) send.outcome = 'unknown'
  const ended = yield* client.request(connection, 'EndTxn', { ...producer, committed })
  // As in Kafka, aborting a transaction that has never begun is an error.
  const expected = isOpen ? fenced : [...fenced, 'INVALID_TXN_STATE' as const]
  if (client.groupStatus('EndTxn', ended?.errorCode, ...expected) === 'NONE' && committed)
    send.outcome = 'acked'
}

/**
 * Reads one partition until the client is closed, and keeps its position in `positions`. It asks for less than a large record, which
 * the node must return all the same.
 */
export function* fetchLarge(
  client: SimulatedKafkaClient,
  ledger: LargeRecordLedger,
  partition: number,
  positions: number[],
): Task {
  const minBytes = client.stage.plan.fetchMinBytes ?? 1
  for (;;) {
    const connection = yield* client.connect(yield* leaderOf(client, partition))
    const from = positions[partition]!
    const partitions = [{ partition, fetchOffset: from, partitionMaxBytes: mebibyte }]
    const topics = [{ topic, topicId: client.topicId, partitions }]
    const body = { maxWaitMs: fetchWaitMs, minBytes, maxBytes: mebibyte, topics }
    const response = yield* client.request(connection, 'Fetch', body, fetchWaitMs)
    const result = response?.responses[0]?.partitions[0]
    if (client.leaderStatus('Fetch', result?.errorCode, 'UNKNOWN_TOPIC_ID') !== 'NONE')
      yield* sleep(backoffMs)
    for (const { bytes } of result?.records ? splitBatches(result.records) : []) {
      for (const record of decodeBatch(bytes).filter(({ offset }) => offset >= from))
        positions[partition] = ledger.read(client.name, partition, positions[partition]!, record)
    }
  }
}

function* produce(
  client: SimulatedKafkaClient,
  record: SizedRecord,
  how: Producing,
  producer?: Producer,
  isResend = false,
): Task<KafkaStatus> {
  const connection = yield* client.connect(yield* leaderOf(client, record.partition))
  const timestampMs = how.timestampMs()
  const batch = encodeBatchWithin(
    [{ key: Buffer.from(record.key), value: sizedValue(record), timestampMs }],
    { ...(producer ? { ...producer, baseSequence: 0 } : noProducer), compression: how.compression },
    maxLargeBatchBytes,
  )
  if (producer?.transactionalId) markTransactional(batch)
  const partitionData = [{ index: record.partition, records: chunksOf(batch) }]
  const body = {
    ...producer,
    acks: -1,
    timeoutMs: 30_000,
    topicData: [{ name: topic, partitionData }],
  }
  const response = yield* client.request(connection, 'Produce', body)
  const result = response?.responses[0]?.partitionResponses[0]
  const fenced = producer ? [...fencingErrorsOf(client), 'UNKNOWN_PRODUCER_ID' as const] : []
  const handled = ['REQUEST_TIMED_OUT', 'NOT_ENOUGH_REPLICAS', 'MESSAGE_TOO_LARGE'] as const
  const status = client.leaderStatus('Produce', result?.errorCode, ...handled, ...fenced)
  if (result && status === 'NONE') how.acknowledged(record, result.logAppendTimeMs, isResend)
  if (status === 'MESSAGE_TOO_LARGE') how.refusedAsTooLarge(record)
  return status
}

function* leaderOf(client: SimulatedKafkaClient, partition: number): Task<string> {
  for (;;) {
    for (const [address, led] of yield* client.leaders())
      if (led.includes(partition)) return address
    yield* sleep(backoffMs)
  }
}
