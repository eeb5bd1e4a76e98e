// A simulated Kafka client of the topic with large records. It sends each batch once, alone or in a transaction, and so
// needs no sequence numbers to be stored at most once.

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

const { name: topic } = largeTopic
const transactionTimeoutMs = 10_000
const fetchWaitMs = 500
/** The errors after which a batch may have been stored. */
const unknownOutcomes: readonly KafkaStatus[] = ['DISCONNECTED', 'REQUEST_TIMED_OUT']

/** Sends the only record of `send`, and sets its outcome. */
export function* produceLarge(
  client: SimulatedKafkaClient,
  send: SizedSend,
  compression: Compression,
): Task {
  const status = yield* produce(client, send.records[0]!, compression)
  if (status === 'NONE') send.outcome = 'acked'
  else if (!unknownOutcomes.includes(status)) send.outcome = 'not-applied'
}

/** Sends records to different partitions in one transaction, and sets the outcome of `send`. */
export function* transactLarge(
  client: SimulatedKafkaClient,
  send: SizedSend,
  compression: Compression,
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
  let committed = client.groupStatus('AddPartitionsToTxn', code, ...fenced) === 'NONE'
  for (const record of send.records)
    committed &&= (yield* produce(client, record, compression, producer)) === 'NONE'
  if (committed) send.outcome = 'unknown'
  const ended = yield* client.request(connection, 'EndTxn', { ...producer, committed })
  if (client.groupStatus('EndTxn', ended?.errorCode, ...fenced) === 'NONE' && committed)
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
  for (;;) {
    const connection = yield* client.connect(yield* leaderOf(client, partition))
    const from = positions[partition]!
    const partitions = [{ partition, fetchOffset: from, partitionMaxBytes: mebibyte }]
    const topics = [{ topic, topicId: client.topicId, partitions }]
    const body = { maxWaitMs: fetchWaitMs, minBytes: 1, maxBytes: mebibyte, topics }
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
  compression: Compression,
  producer?: KafkaProducer,
): Task<KafkaStatus> {
  const connection = yield* client.connect(yield* leaderOf(client, record.partition))
  const timestampMs = Math.floor(client.host.wallMs())
  const batch = encodeBatchWithin(
    [{ key: Buffer.from(record.key), value: sizedValue(record), timestampMs }],
    { ...(producer ? { ...producer, baseSequence: 0 } : noProducer), compression },
    maxLargeBatchBytes,
  )
  if (producer) markTransactional(batch)
  const partitionData = [{ index: record.partition, records: chunksOf(batch) }]
  const body = {
    ...producer,
    acks: -1,
    timeoutMs: 30_000,
    topicData: [{ name: topic, partitionData }],
  }
  const response = yield* client.request(connection, 'Produce', body)
  const code = response?.responses[0]?.partitionResponses[0]?.errorCode
  const fenced = producer ? [...fencingErrorsOf(client), 'UNKNOWN_PRODUCER_ID' as const] : []
  return client.leaderStatus('Produce', code, 'REQUEST_TIMED_OUT', 'NOT_ENOUGH_REPLICAS', ...fenced)
}

function* leaderOf(client: SimulatedKafkaClient, partition: number): Task<string> {
  for (;;) {
    for (const [address, led] of yield* client.leaders())
      if (led.includes(partition)) return address
    yield* sleep(backoffMs)
  }
}
