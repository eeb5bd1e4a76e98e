import { afterAll, beforeAll, expect, test } from 'vitest'
import { TestCluster } from '../node/cluster.ts'
import { checkedCluster } from '../node/per-test.ts'
import { configsOf, errorIn, type NewTopic, TopicsClient } from './topics-rig.ts'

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
  [option('message.timestamp.type', 'logappendtime'), 'INVALID_CONFIG', '"LogAppendTime"'],
  [option('max.message.bytes', '-1'), 'INVALID_CONFIG', 'at least 0'],
  [option('min.insync.replicas', 'all'), 'INVALID_CONFIG', 'a whole number'],
  [option('message.format.version', '3'.repeat(33)), 'INVALID_CONFIG', 'at most 32'],
])('creating or validating %j fails with %s', (topic, error, words) => {
  for (const validateOnly of [true, false]) {
    const result = client.create('refused', {}, topic, validateOnly)
    expect([errorIn(result), result.errorMessage]).toEqual([error, expect.stringContaining(words)])
  }
})

test("values outside of Kafka's ranges are accepted, as in earlier releases", () => {
  const given = { 'compression.type': 'none', 'min.insync.replicas': '0', 'segment.ms': '0' }
  expect(errorIn(client.create('lenient', given))).toBe('NONE')
  expect(client.overrides('lenient')).toEqual(given)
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

test('options read back as they were set, even if they are clamped, equal their default or have no effect', () => {
  const given = {
    'cleanup.policy': 'delete, compact',
    'max.message.bytes': '2147483647',
    'message.timestamp.type': 'CreateTime',
    'min.cleanable.dirty.ratio': '0.50',
    'min.insync.replicas': '1',
    'retention.bytes': '1',
    'retention.ms': '9223372036854775807',
    'segment.bytes': '52428800',
    'segment.ms': '1',
    unsettled: 'keep',
  }
  const { configs } = client.create('ranged', given)
  expect(new TopicsClient(cluster, 'n2').overrides('ranged')).toEqual(given)
  expect(client.describe('ranged').configs).toMatchObject(configs ?? {})
  expect(client.describe('ranged', 2, ['min.insync.replicas', 'none']).configs).toMatchObject([
    {
      synonyms: [
        { value: '1', source: 1 },
        { value: '2', source: 5 },
      ],
    },
  ])
  const { kafkaOptions, ...native } = described('ranged')
  expect(native).toMatchObject({ cleanupPolicy: 'compact,delete', retentionMs: -1, segmentMs: 250 })
  expect(kafkaOptions).toMatchObject([
    { name: 'cleanup.policy', value: 'delete, compact', effect: 'full' },
    { name: 'max.message.bytes', effect: 'adjusted', usedValue: '17825792' },
    { name: 'message.timestamp.type', effect: 'full' },
    { name: 'min.cleanable.dirty.ratio', effect: 'none' },
    { name: 'min.insync.replicas', effect: 'none' },
    { name: 'retention.bytes', effect: 'adjusted', usedValue: '65536' },
    { name: 'retention.ms', effect: 'adjusted', usedValue: '-1' },
    { name: 'segment.bytes', effect: 'adjusted', usedValue: '65536' },
    { name: 'segment.ms', effect: 'adjusted', usedValue: '250' },
    { name: 'unsettled', effect: 'full' },
  ])
  expect(JSON.stringify(cluster.client('n1').call('list', undefined))).not.toContain('kafkaOptions')
})

test('every described value can be set, and AlterConfigs without options unsets them all', () => {
  const all = client.describe('taken').configs
  client.create('copy', {}, { configs: all })
  expect(client.overrides('copy')).toEqual(
    Object.fromEntries(all.map((each) => [each.name, each.value])),
  )
  client.replaceConfigs('copy', {})
  expect(client.describe('copy').configs).toEqual(all)
  expect(described('copy').kafkaOptions).toBeUndefined()
})

test('an option without an effect is stored even if it is the only one', () => {
  client.create('tuned', { 'compression.type': 'zstd' })
  expect(client.overrides('tuned')).toEqual({ 'compression.type': 'zstd' })
  client.replaceConfigs('tuned', { 'flush.ms': '5' })
  expect(client.overrides('tuned')).toEqual({ 'flush.ms': '5' })
})

test('a native change replaces the text of a Kafka option only if it changes its value', () => {
  const kept = {
    'retention.ms': '9223372036854775807',
    'segment.bytes': '1000000',
    'flush.ms': '5',
  }
  client.create('shared', { ...kept, 'segment.ms': '1', 'delete.retention.ms': '5' })
  const alter = (changes: object) => cluster.client('n1').call('alter', 'shared', changes)
  const changes = { retentionMs: -1, segmentMs: 9000, deleteRetentionMs: 86_400_000 }
  expect(alter({ ...changes, retentionBytes: 500_000 }).segmentBytes).toBe(500_000)
  expect(client.overrides('shared')).toEqual({
    ...kept,
    'segment.ms': '9000',
    'retention.bytes': '500000',
  })
  expect(alter({ retentionBytes: -1 }).segmentBytes).toBe(1_000_000)
})

test('concurrent changes of different options through different brokers are all kept', () => {
  client.create('raced')
  const given = { 'flush.ms': '1', 'flush.messages': '2', 'retention.ms': '3' }
  const brokers = cluster.names.map((name) => new TopicsClient(cluster, name))
  const pending = configsOf(given).map((config, at) => {
    const resource = {
      resourceType: 2,
      resourceName: 'raced',
      configs: [{ ...config, configOperation: 0 }],
    }
    return brokers[at]!.ask('IncrementalAlterConfigs', {
      resources: [resource],
      validateOnly: false,
    })
  })
  for (const each of pending) client.wait(each)
  expect(client.overrides('raced')).toEqual(given)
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
  expect(client.overrides('steps')['cleanup.policy']).toBe('delete,compact')
  client.alter('steps', 'subtract', { 'cleanup.policy': 'delete' })
  const throttled = 'leader.replication.throttled.replicas'
  client.alter('steps', 'append', { [throttled]: '1:2,0:1' })
  client.alter('steps', 'append', { [throttled]: '0:1,0:3' })
  client.alter('steps', 'subtract', { [throttled]: '0:1' })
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
    'segment.bytes': '1000000',
    [throttled]: '1:2,0:3',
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

test('below feature level 8, options take effect without their texts, and LogAppendTime is refused', () => {
  const old = checkedCluster('old-topics', 1, { kafka: true, level: 7, levelMax: 7 })
  const kafka = new TopicsClient(old)
  const given = { 'retention.ms': '1', 'max.message.bytes': '5', 'flush.ms': '5' }
  expect(errorIn(kafka.create('t', given))).toBe('NONE')
  expect(kafka.overrides('t')).toEqual({ 'retention.ms': '1000' })
  kafka.replaceConfigs('t', { 'retention.bytes': '100000', 'segment.bytes': '200000' })
  expect(kafka.overrides('t')).toEqual({ 'retention.bytes': '100000', 'segment.bytes': '100000' })
  expect(kafka.alter('t', 'set', { 'message.timestamp.type': 'LogAppendTime' })).toMatchObject({
    errorMessage: expect.stringContaining('feature level 8'),
  })
})
