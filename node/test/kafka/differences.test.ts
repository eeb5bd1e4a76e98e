// Checks how a node treats the Kafka features that it refuses or ignores, and how its own features appear to Kafka clients.
import { chunksOf, decodeBatch, viewOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { kafkaErrors as errors } from '../../src/api/kafka-errors.ts'
import { readRequest } from '../../src/doors/kafka/wire/reader.ts'
import { batchOf } from '../node/client.ts'
import { checkedCluster } from '../node/per-test.ts'
import { kafkaBatch, withAttributes } from './batches.ts'
import { KafkaTestClient } from './support.ts'

const batch = () => batchOf({ values: ['a', 'b'] })

function start(topicOptions: object = {}) {
  const cluster = checkedCluster('kafka-differences', 1, { kafka: true })
  const native = cluster.client('n1')
  native.create('t', topicOptions)
  cluster.pass(200)
  return { cluster, native, kafka: new KafkaTestClient(cluster) }
}

test('a Fetch opens no session, and ignores its isolation level and leader epoch', () => {
  const { kafka } = start()
  kafka.produce('t', batch())
  const partitions = [
    { partition: 0, fetchOffset: 0, partitionMaxBytes: 1e6, currentLeaderEpoch: 99 },
  ]
  const options = {
    maxWaitMs: 30_000,
    minBytes: 1,
    maxBytes: 1e6,
    isolationLevel: 1,
    sessionEpoch: 0,
  }
  const pending = kafka.ask('Fetch', { ...options, topics: [{ topic: 't', partitions }] }, 12)
  expect(kafka.fetched(pending, 50)).toMatchObject([{ values: ['a', 'b'], lastStableOffset: 2 }])
  expect(pending.response).toMatchObject({ errorCode: errors.NONE, sessionId: 0 })
})

test('a Kafka consumer receives an expired record, with the time of its expiry', () => {
  const { cluster, kafka, native } = start()
  native.wait(native.ask('$Q.1.send.t', chunksOf(Buffer.from('a')), { 'q-ttl': '1s' }))
  cluster.pass(2000)
  const [record] = decodeBatch(kafka.fetch('t', [0])[0]!.records!)
  expect(record!.headers).toMatchObject([{ key: 'q-expires-at' }])
})

test("a Kafka group's lag counts towards maxBacklog, and the producer gets a retriable error", () => {
  const { cluster, kafka } = start({ maxBacklog: 2 })
  const commit = (committedOffset: number) => {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset }] }]
    kafka.request('OffsetCommit', { groupId: 'g', memberId: '', topics })
    cluster.pass(3000)
  }
  kafka.request('FindCoordinator', { coordinatorKeys: ['g'] })
  kafka.produce('t', batch())
  commit(0)
  expect(kafka.produce('t', batch()).errorCode).toBe(errors.NOT_ENOUGH_REPLICAS)
  commit(2)
  expect(kafka.produce('t', batch())).toMatchObject({ errorCode: errors.NONE, baseOffset: 2 })
})

test.each([1, 7, 8])(
  'a consumer without a group id finds no offsets with version %i of OffsetFetch, and cannot commit',
  (version) => {
    const { kafka } = start()
    kafka.request('FindCoordinator', { coordinatorKeys: [''] })
    const partitions = [{ partitionIndex: 0, committedOffset: 1 }]
    const commit = { groupId: '', memberId: '', topics: [{ name: 't', partitions }] }
    expect(kafka.request('OffsetCommit', commit).topics[0]!.partitions).toMatchObject([
      { errorCode: errors.INVALID_GROUP_ID },
    ])
    const asked = { groupId: '', topics: [{ name: 't', partitionIndexes: [0] }] }
    const response = kafka.request('OffsetFetch', { ...asked, groups: [asked] }, version)
    expect(response.groups[0] ?? response).toMatchObject({
      errorCode: errors.NONE,
      topics: [{ name: 't', partitions: [{ committedOffset: -1, errorCode: errors.NONE }] }],
    })
  },
)

test.each([27, 35])('the refusal of a timestamp in nanoseconds at byte %i says why', (position) => {
  const { kafka } = start()
  const bytes = kafkaBatch([{ value: 'a' }])
  viewOf(bytes).setBigInt64(position, 1_800_000_000_000_000_000n)
  expect(kafka.produce('t', chunksOf(withAttributes(bytes, 0)))).toMatchObject({
    errorCode: errors.INVALID_RECORD,
    errorMessage: expect.stringMatching(/timestamp 1800000000000000000 .* milliseconds/),
  })
})

test('the metrics of a topic count the records of Kafka producers', () => {
  const { cluster, kafka } = start()
  kafka.produce('t', batch())
  expect(cluster.node('n1').broker!.metrics.render()).toContain(
    'quorate_topic_produced_records_total{topic="t"} 2\n',
  )
})

test.each([
  ['7fffffffffffffff', Number.MAX_SAFE_INTEGER],
  ['8000000000000000', Number.MIN_SAFE_INTEGER],
])(
  'the reader skips unknown tagged fields, and reads 0x%s as the nearest safe integer',
  (int64, producerId) => {
    // There is one tagged field, which has the tag 9 and two bytes.
    const tags = '01 09 02 abcd'
    const header = `0016 0004 00000001 0000 ${tags}`
    const frame = Buffer.from(
      `${header} 00 000003e8 ${int64} 0007 ${tags}`.replaceAll(' ', ''),
      'hex',
    )
    const { body } = readRequest({ api: 'InitProducerId', version: 4 }, chunksOf(frame))
    expect(body).toMatchObject({ transactionTimeoutMs: 1000, producerId, producerEpoch: 7 })
  },
)
