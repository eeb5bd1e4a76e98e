import { afterAll, beforeAll, expect, test } from 'vitest'
import { TestCluster } from '../node/cluster.ts'
import { errorIn, type NewTopic, TopicsClient } from './topics-rig.ts'

let cluster: TestCluster
let client: TopicsClient
beforeAll(() => {
  cluster = TestCluster.ready('kafka-topics', 3, { kafka: true })
  client = new TopicsClient(cluster)
  client.create('taken')
})
afterAll(() => expect(cluster.defects).toEqual([]))

const described = (topic: string) => cluster.client('n1').call('describe', topic)

test('every broker knows the leaders of a topic once it is created, and has forgotten it once it is deleted', () => {
  const brokers = cluster.names.map((name) => new TopicsClient(cluster, name))
  const created = client.create('orders', {}, { numPartitions: -1 })
  expect(created).toMatchObject({ errorCode: 0, numPartitions: 6, replicationFactor: 3 })
  for (const broker of brokers) expect(errorIn(broker.topic('orders'))).toBe('NONE')
  expect(described('orders').unsettled).toBe('expire')
  expect(client.remove(null, created.topicId)).toMatchObject({ errorCode: 0, name: 'orders' })
  for (const broker of brokers)
    expect(errorIn(broker.topic('orders'))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  client.create('orders')
  expect(errorIn(client.remove(null, created.topicId))).toBe('UNKNOWN_TOPIC_ID')
  const { responses } = client.request(
    'DeleteTopics',
    { topicNames: ['none', 'orders'], timeoutMs: 0 },
    1,
  )
  expect(responses.map(errorIn)).toEqual(['UNKNOWN_TOPIC_OR_PARTITION', 'NONE'])
})

const option = (name: string, value: string | null): NewTopic => ({ configs: [{ name, value }] })

test.each<[NewTopic, string, string]>([
  [{ name: 'taken' }, 'TOPIC_ALREADY_EXISTS', 'taken'],
  [{ name: 'a b' }, 'INVALID_TOPIC_EXCEPTION', 'a topic name must have'],
  [{ name: '$kafka' }, 'INVALID_TOPIC_EXCEPTION', 'a topic name must have'],
  [{ name: '__dlq.billing' }, 'INVALID_TOPIC_EXCEPTION', 'dead-letter queues'],
  [{ numPartitions: 0 }, 'INVALID_PARTITIONS', 'partitions is 0'],
  [{ numPartitions: 1025 }, 'INVALID_PARTITIONS', '1 to 1024'],
  [{ replicationFactor: -2 }, 'INVALID_REPLICATION_FACTOR', 'replicas is -2'],
  [{ replicationFactor: 4 }, 'INVALID_REPLICATION_FACTOR', 'has 3 nodes'],
  [
    { assignments: [{ partitionIndex: 0, brokerIds: [1] }] },
    'INVALID_REPLICA_ASSIGNMENT',
    'places replicas itself',
  ],
  [option('constructor', '1'), 'INVALID_CONFIG', 'no topic option "constructor"'],
  [option('retention.ms', null), 'INVALID_CONFIG', 'needs a value'],
  [option('retention.ms', '7d'), 'INVALID_CONFIG', 'a whole number'],
  [option('retention.ms', '-2'), 'INVALID_CONFIG', '-1 for unlimited'],
  [option('cleanup.policy', ''), 'INVALID_CONFIG', '"compact"'],
  [option('preallocate', 'yes'), 'INVALID_CONFIG', 'true or false'],
  [
    option('message.timestamp.type', 'LogAppendTime'),
    'INVALID_CONFIG',
    "the producer's timestamps",
  ],
])('creating or validating %j fails with %s', (topic, error, words) => {
  for (const validateOnly of [true, false]) {
    const result = client.create('refused', {}, topic, validateOnly)
    expect([errorIn(result), result.errorMessage]).toEqual([error, expect.stringContaining(words)])
  }
})

test('a request that only validates changes nothing', () => {
  const shape = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
  const topics = Array.from({ length: 41 }, (_, at) => ({ name: `dry${at % 40}`, ...shape }))
  const results = client.request('CreateTopics', { topics, validateOnly: true }).topics
  expect(results.map(errorIn)).toEqual(['INVALID_REQUEST', ...Array(39).fill('NONE')])
  expect(client.names()).not.toContain('dry1')
  expect(errorIn(client.replaceConfigs('taken', { 'retention.ms': '5000' }, true))).toBe('NONE')
  expect(client.overrides('taken')).toEqual({})
})

test('options are clamped to their ranges, and ignored options are described with fixed values', () => {
  client.create('ranged', {
    'retention.ms': '9223372036854775807',
    'retention.bytes': '1',
    'segment.bytes': '52428800',
    'segment.ms': '1',
    'max.message.bytes': '2147483647',
    'cleanup.policy': 'delete, compact',
    'min.insync.replicas': '1',
    'message.timestamp.type': 'CreateTime',
    unsettled: 'keep',
  })
  expect(client.overrides('ranged')).toEqual({
    'retention.ms': '-1',
    'retention.bytes': '65536',
    'segment.bytes': '65536',
    'segment.ms': '250',
    'max.message.bytes': '17825792',
    'cleanup.policy': 'compact,delete',
  })
  expect(
    client.describe('ranged', 2, ['min.insync.replicas', 'unsettled', 'none']).configs,
  ).toMatchObject([{ value: 'keep' }, { value: '2' }])
  const all = client.describe('ranged').configs
  client.create('copy', {}, { configs: all })
  expect(client.describe('copy').configs).toEqual(all)
})

test("AlterConfigs resets the other Kafka options, but none of quorate's own", () => {
  for (const unsettled of ['keep', 'expire']) {
    cluster
      .client('n1')
      .create(unsettled, { unsettled, maxBacklog: 9, segmentMs: 999, cleanupPolicy: 'compact' })
    client.replaceConfigs(unsettled, { 'retention.ms': '60000' })
    expect(client.overrides(unsettled)).toEqual({ 'retention.ms': '60000' })
    expect(described(unsettled)).toMatchObject({ unsettled, maxBacklog: 9, segmentMs: 15_000 })
  }
})

test('IncrementalAlterConfigs changes only the options that it names', () => {
  client.create('steps', { 'retention.ms': '60000', 'segment.bytes': '1000000' })
  client.alter('steps', 'append', { 'cleanup.policy': 'compact' })
  expect(described('steps').cleanupPolicy).toBe('compact,delete')
  client.alter('steps', 'subtract', { 'cleanup.policy': 'delete' })
  client.alter('steps', 'set', { 'retention.bytes': '500000' })
  client.alter('steps', 'delete', { 'retention.ms': null, 'option.of.a.later.kafka': null })
  expect(
    [
      client.alter('steps', 'subtract', { 'cleanup.policy': 'compact' }),
      client.alter('steps', 'append', { 'retention.ms': '1' }),
      client.alter('steps', 'multiply', { 'retention.ms': '1' }),
      client.alter('1', 'set', { 'log.retention.ms': '1' }, 4),
      client.alter('none', 'set', {}),
    ].map(errorIn),
  ).toEqual([
    'INVALID_CONFIG',
    'INVALID_CONFIG',
    'INVALID_REQUEST',
    'INVALID_REQUEST',
    'UNKNOWN_TOPIC_OR_PARTITION',
  ])
  expect(new TopicsClient(cluster, 'n3').overrides('steps')).toEqual({
    'cleanup.policy': 'compact',
    'retention.bytes': '500000',
    'segment.bytes': '500000',
  })
})

test('a broker has a few read-only settings', () => {
  expect(client.describe('2', 4, ['message.max.bytes']).configs).toMatchObject([
    { value: '1048588', readOnly: true },
  ])
  expect(client.describe('', 4)).toMatchObject({ errorCode: 0, configs: [] })
  for (const type of [4, 8]) expect(errorIn(client.describe('9', type))).toBe('INVALID_REQUEST')
})

test('retention deletes nothing until the cleanup policy includes delete', () => {
  const native = cluster.client('n1')
  native.create('table', { cleanupPolicy: 'compact', retentionMs: 1000, retentionBytes: 65_536 })
  for (let count = 0; count < 8; count++) native.produce('table', 'x'.repeat(20_000))
  const earliest = () => {
    cluster.pass(20_000)
    return native.call('offsets', 'table', { partition: 0, at: 'earliest' }).offset
  }
  expect(earliest()).toBe(0)
  expect(errorIn(client.deleteRecords('table', 1))).toBe('POLICY_VIOLATION')
  native.call('alter', 'table', { cleanupPolicy: 'compact,delete' })
  expect(earliest()).toBe(8)
})
