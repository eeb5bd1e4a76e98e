// Tests what Kafka UIs and exporters ask for: authorized operations, sizes, and Kafka's internal topics.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { aclBits } from '../../src/handlers/kafka/authorized-operations.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { batchOf } from '../node/client.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'

let rig: RightsRig
let admin: TopicsClient

function as(...rights: string[]): TopicsClient {
  const { name } = rig.as(rights)
  const client = new TopicsClient(rig.cluster)
  expect(client.logIn(name, name)).toBe(0)
  return client
}

beforeAll(() => {
  rig = new RightsRig(1, { kafka: true, autoCreateTopics: true }).lock()
  admin = as('admin')
  admin.create('orders', {}, { numPartitions: 2 })
  rig.join('billing', 'orders')
  rig.bury('billing', 'orders')
  admin.request('FindCoordinator', { coordinatorKeys: ['readers'] })
  rig.cluster.pass(1000)
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

const unknown = -(2 ** 31)

function namesOf(bits: number): string {
  const names = Object.entries(aclBits).flatMap(([name, bit]) => (bits & bit ? name : []))
  return names.join(' ')
}

function operationsOf(client: TopicsClient, topic: string, group: string): string[] {
  const include = { includeClusterAuthorizedOperations: true }
  const topics = { topics: [{ name: topic }], includeTopicAuthorizedOperations: true }
  const metadata = client.request('Metadata', { ...topics, ...include }, 10)
  const cluster = client.request('DescribeCluster', include).clusterAuthorizedOperations
  expect(metadata.clusterAuthorizedOperations).toBe(cluster)
  const { groups } = client.request('DescribeGroups', {
    groups: [group],
    includeAuthorizedOperations: true,
  })
  const onTopic = metadata.topics[0]!.topicAuthorizedOperations
  return [cluster, onTopic, groups[0]!.authorizedOperations].map(namesOf)
}

test.for([
  [
    'consume orders, group readers',
    'DESCRIBE_CONFIGS',
    'READ DESCRIBE DESCRIBE_CONFIGS',
    'READ DESCRIBE',
  ],
  ['produce orders', 'DESCRIBE_CONFIGS IDEMPOTENT_WRITE', 'WRITE DESCRIBE DESCRIBE_CONFIGS', ''],
  ['monitor', 'DESCRIBE DESCRIBE_CONFIGS', 'DESCRIBE DESCRIBE_CONFIGS', 'DESCRIBE'],
  [
    'operator',
    'CREATE DESCRIBE DESCRIBE_CONFIGS',
    'CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS',
    'DELETE DESCRIBE',
  ],
] as const)(
  'the authorized operations of a user with %s are those that it may do',
  ([rights, ...expected]) => {
    expect(operationsOf(as(...rights.split(', ')), 'orders', 'readers')).toEqual(expected)
  },
)

test('not even an admin is told that it may change a dead-letter queue or a native group', () => {
  expect(operationsOf(admin, '__dlq.billing', 'billing').slice(1)).toEqual([
    'READ DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS',
    'DESCRIBE',
  ])
})

test('authorized operations are unknown unless the request asks for them', () => {
  expect(admin.request('Metadata', { topics: [{ name: 'orders' }] }, 10)).toMatchObject({
    clusterAuthorizedOperations: unknown,
    topics: [{ topicAuthorizedOperations: unknown }],
  })
  expect(admin.request('DescribeGroups', { groups: ['readers'] }).groups).toMatchObject([
    { authorizedOperations: unknown },
  ])
})

test('DescribeLogDirs reports the sizes that topic describe shows, and hides $kafka', () => {
  admin.produce('orders', batchOf({ values: ['x'.repeat(5000)] }), 1)
  const [directory, ...others] = admin.request('DescribeLogDirs', { topics: null }).results
  expect(others).toEqual([])
  expect(directory!.topics.map(({ name }) => name).sort()).toEqual(['__dlq.billing', 'orders'])
  const { partitions } = directory!.topics.find(({ name }) => name === 'orders')!
  const { partitionStates } = rig.as(['admin']).call('describe.orders')
  for (const { partitionIndex, partitionSize } of partitions)
    expect(partitionSize).toBe(partitionStates[partitionIndex].replicas[0].sizeBytes)
  expect(partitions.map(({ partitionSize }) => partitionSize > 5000)).toEqual([false, true])
})

test('DescribeLogDirs reports each partition that was asked for once, if the node has it', () => {
  const topics = ['orders', 'orders', 'none', '$kafka'].map((topic) => ({
    topic,
    partitions: [1, 1, 7, -1],
  }))
  expect(admin.request('DescribeLogDirs', { topics }).results).toMatchObject([
    { errorCode: 0, topics: [{ name: 'orders', partitions: [{ partitionIndex: 1 }] }] },
  ])
})

test.for(['__consumer_offsets', '__transaction_state', '__share_group_state'])(
  'Kafka clients cannot create %s',
  (name) => {
    expect(errorIn(admin.topic(name, true))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    const refusal = admin.create(name)
    expect(errorIn(refusal)).toBe('INVALID_TOPIC_EXCEPTION')
    expect(refusal.errorMessage).toContain("Kafka's internal state")
    expect(admin.names()).not.toContain(name)
  },
)

test('a topic with such a name that a native client has created stays usable, and can be deleted', () => {
  rig.create('__consumer_offsets')
  expect(admin.topic('__consumer_offsets')).toMatchObject({ errorCode: 0, isInternal: false })
  expect(errorIn(admin.remove('__consumer_offsets'))).toBe('NONE')
})
