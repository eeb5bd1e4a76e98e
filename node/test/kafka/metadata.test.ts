import { afterEach, expect, test } from 'vitest'
import { restore } from '../../../backup/test/restore-rig.ts'
import { startBackup } from '../../../backup/test/take-backup.ts'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { kafkaLevel } from '../../src/limits/level.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { bytesOf, MetadataBuilder, restored } from '../metadata/metadata-builder.ts'
import { TestCluster, type TestClusterOptions } from '../node/cluster.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'

let cluster: TestCluster
afterEach(() => expect(cluster?.defects ?? []).toEqual([]))

function start(nodes: number, options: TestClusterOptions = {}): TopicsClient {
  cluster = TestCluster.ready('kafka-metadata', nodes, { kafka: true, ...options })
  return new TopicsClient(cluster)
}

function brokerIds(client: TopicsClient): Record<string, number> {
  const { brokers } = client.request('Metadata', { topics: [] })
  return Object.fromEntries(brokers.map(({ host, nodeId }) => [`n${host.at(-1)}`, nodeId]))
}

test('broker ids follow the order of names, never change, and are never reused', () => {
  const built = new MetadataBuilder(4).raiseTo(kafkaLevel - 1)
  const named = (nodeId: string) => ({
    requestId: built.requestId(),
    nodeId,
    incarnation: built.machine.nodeById(nodeId)!.incarnation,
  })
  const report = (nodeId: string, address: string) => {
    built.request({ kind: 'set-kafka-address', ...named(nodeId), address })
    return built.machine.nodeById(nodeId)!.kafka?.brokerId
  }
  expect(() => report('n2', 'a:1')).toThrow('feature level 7')
  built.raiseTo(kafkaLevel)
  expect([report('n1', ''), report('n2', 'a:1'), report('n2', ''), report('n4', 'b:1')]).toEqual([
    undefined,
    2,
    2,
    4,
  ])
  const old = named('n2')
  built.replaceNode('n2', 'b000000000000002')
  expect(
    built.request({ kind: 'set-kafka-address', ...old, address: 'a:2' }).reply?.error?.code,
  ).toBe('QUORATE_WRONG_NODE')
  expect(report('n2', 'c:1')).toBe(2)
  built.request({ kind: 'set-zone', ...named('n2'), zone: 'west' })
  expect(bytesOf(restored(built.machine))).toBe(bytesOf(built.machine))
  built.machine.state.nodes.delete('n4')
  expect(report('n1', 'd:1')).toBe(1)
  for (const [at, nodeId] of ['a-10', 'a-9'].entries()) {
    const node = { nodeId, incarnation: `c00000000000000${at}`, address: `${nodeId}:1` }
    built.request({ kind: 'add-node', requestId: built.requestId(), ...node })
  }
  expect([report('a-10', 'e:1'), report('a-9', 'f:1')]).toEqual([6, 5])
})

test('a node that restarts without a Kafka port is not listed as a broker, and its partitions have no leader', () => {
  cluster = new TestCluster('kafka-no-door', 3)
  const open = (name: string) =>
    cluster.start(name, { zone: name, kafka: { listen: cluster.node(name).kafkaAddress } })
  for (const name of cluster.names) open(name)
  cluster.untilReady()
  const client = new TopicsClient(cluster)
  client.create('orders', {}, { numPartitions: 3, replicationFactor: 1 })
  const { n3, ...others } = brokerIds(client)
  expect(client.request('Metadata', {}).brokers).toContainEqual({
    nodeId: n3,
    host: '10.0.0.3',
    port: 9092,
    rack: 'n3',
  })
  cluster.stop('n3')
  cluster.start('n3')
  cluster.pass(3000)
  expect(brokerIds(client)).toEqual(others)
  expect(client.topic('orders').partitions.filter(({ errorCode }) => errorCode)).toMatchObject([
    { errorCode: kafkaErrors.LEADER_NOT_AVAILABLE, leaderId: -1, offlineReplicas: [n3] },
  ])
  expect(
    cluster
      .client('n1')
      .call('status', undefined)
      .nodes.map(({ kafka }: { kafka?: string }) => kafka),
  ).toEqual(['10.0.0.1:9092', '10.0.0.2:9092', undefined])
  cluster.stop('n3')
  expect(cluster.client('n1').call('status', undefined).nodes).toMatchObject([
    { brokerId: 1 },
    { brokerId: 2 },
    { brokerId: 3, up: false },
  ])
  open('n3')
  cluster.untilReady()
  expect(brokerIds(new TopicsClient(cluster, 'n3'))).toEqual({ n3, ...others })
})

test('Metadata answers at once throughout the loss of the metadata leader, and epochs never go back', () => {
  start(3).create('orders', {}, { numPartitions: 3 })
  const lost: string = cluster.client('n1').call('status', undefined).metadataLeader
  const client = new TopicsClient(
    cluster,
    cluster.names.find((name) => name !== lost),
  )
  const lonely = new TopicsClient(cluster, lost)
  const { [lost]: lostId, ...left } = brokerIds(client)
  for (const name of Object.keys(left)) cluster.network.cut(lost, name)
  const epochs = [0, 0, 0]
  for (let round = 0; round < 60; round++) {
    const askedMs = cluster.simulation.nowMs
    for (const { partitionIndex, leaderId, leaderEpoch } of client.topic('orders').partitions) {
      if (leaderId !== -1) expect(leaderEpoch).toBeGreaterThanOrEqual(epochs[partitionIndex]!)
      epochs[partitionIndex] = Math.max(leaderEpoch, epochs[partitionIndex]!)
    }
    expect(cluster.simulation.nowMs - askedMs).toBeLessThan(20)
    cluster.pass(100)
  }
  const { controllerId, topics } = client.request('Metadata', {})
  expect(controllerId).toBe(Math.min(...Object.values(left)))
  for (const partition of topics[0]!.partitions) {
    expect(partition).toMatchObject({
      errorCode: 0,
      offlineReplicas: [lostId],
      isrNodes: { length: 2 },
    })
    expect(partition.isrNodes).toContain(partition.leaderId)
  }

  // The node that is cut off reports no topic as unknown. It lists all brokers and disconnects, so the client moves on.
  client.create('new')
  const answer = lonely.request('Metadata', { topics: [{ name: 'new' }, { name: 'orders' }] })
  expect(errorIn(answer.topics[0])).toBe('LEADER_NOT_AVAILABLE')
  expect(answer.topics[1]!.partitions.map(({ leaderId }) => leaderId)).toEqual([-1, -1, -1])
  expect(answer.brokers).toHaveLength(3)
  cluster.until('the connection is closed', () => lonely.closed, 100)
})

test.each(['is killed', 'is cut off from the leader', 'stays down after both have crashed'])(
  'no node names a leader of a partition with two replicas whose follower %s',
  (fate: string) => {
    start(5)
    cluster.client('n1').create('orders', { replicas: 2 })
    cluster.pass(500)
    const { leader, replicas } = cluster.client('n1').call('route', 'orders').partitions[0]
    const follower: string = replicas.find((name: string) => name !== leader)
    const others = cluster.names.filter((name) => !replicas.includes(name))
    const hasLeader = (name: string): boolean[] => [
      new TopicsClient(cluster, name).topic('orders').partitions[0]!.leaderId !== -1,
      cluster.client(name).call('describe', 'orders').partitionStates[0].leader !== null,
    ]
    if (fate.includes('cut')) cluster.network.cut(follower, leader)
    else cluster.crash(follower)
    if (fate.includes('both')) {
      cluster.crash(leader)
      cluster.start(leader)
    }
    cluster.pass(7000)
    expect(others.flatMap(hasLeader)).not.toContain(true)
    expect(errorIn(new TopicsClient(cluster, leader).topic('orders'))).toBe('LEADER_NOT_AVAILABLE')
    if (fate.includes('cut')) cluster.network.healAll()
    else cluster.start(follower)
    cluster.pass(4000)
    expect(cluster.names.flatMap(hasLeader)).not.toContain(false)
  },
)

test('DescribeCluster agrees with Metadata, and refuses to list controllers', () => {
  const client = start(3)
  const { clusterId, controllerId, brokers } = client.request('Metadata', { topics: [] })
  const request = { includeClusterAuthorizedOperations: true }
  expect(client.request('DescribeCluster', request)).toMatchObject({
    errorCode: 0,
    clusterId,
    controllerId,
    brokers: brokers.map(({ nodeId, ...broker }) => ({ brokerId: nodeId, ...broker })),
  })
  const ofControllers = client.request('DescribeCluster', { ...request, endpointType: 2 })
  expect(errorIn(ofControllers)).toBe('MISMATCHED_ENDPOINT_TYPE')
})

test('a broker that has gone stays listed for several heartbeats of a consumer, and is then left out', () => {
  const client = start(3)
  const { n3, ...others } = brokerIds(client)
  cluster.stop('n3')
  cluster.pass(7000)
  expect(brokerIds(client)).toEqual({ n3, ...others })
  cluster.pass(4000)
  expect(brokerIds(client)).toEqual(others)
  const fenced = (includeFencedBrokers: boolean) =>
    client
      .request('DescribeCluster', {
        includeClusterAuthorizedOperations: false,
        includeFencedBrokers,
      })
      .brokers.map(({ isFenced }) => isFenced)
  expect(fenced(false)).toEqual([false, false])
  expect(fenced(true)).toEqual([false, false, true])
})

test('a topic is created only if both the node and the request allow it', () => {
  expect(errorIn(start(1).topic('orders', true))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  const client = start(1, { autoCreateTopics: true })
  expect(errorIn(client.topic('orders'))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  expect(errorIn(client.topic('__dlq.billing', true))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  for (const name of ['', 'a..b', 'a.*', '$kafka', '$dlq.billing'])
    expect(errorIn(client.topic(name, true))).toBe('INVALID_TOPIC_EXCEPTION')
  expect(errorIn(client.topic('orders', true))).toBe('NONE')
  expect(cluster.client('n1').call('list', undefined).topics).toMatchObject([
    { topic: 'orders', partitions: 6, unsettled: 'expire' },
  ])
  expect(client.request('Metadata', { topics: [] }, 0).topics).toHaveLength(1)
  expect(client.request('Metadata', { topics: [] }, 1).topics).toHaveLength(0)
  expect(
    client.request('Metadata', { topics: [{ name: 'orders' }, { name: 'orders' }] }).topics,
  ).toHaveLength(1)
})

test('a dead-letter queue is an internal topic until a real topic takes its name, and $kafka is never listed', () => {
  const rig = new RightsRig(1, { kafka: true })
  cluster = rig.cluster
  const client = new TopicsClient(cluster)
  client.create('orders')
  client.request('FindCoordinator', { coordinatorKeys: ['readers'] })
  rig.join('billing', 'orders')
  rig.bury('billing', 'orders')
  const queue = client.topic('__dlq.billing')
  expect(queue.isInternal).toBe(true)
  const topics = Array.from({ length: 50 }, (_, id) => ({
    topicId: queue.topicId.slice(0, 30) + id.toString(16).padStart(2, '0'),
  }))
  const byUuid = () =>
    client
      .request('Metadata', { topics })
      .topics.filter((topic) => errorIn(topic) !== 'UNKNOWN_TOPIC_ID')
  expect(byUuid()).toEqual([client.topic('orders'), queue])
  expect(errorIn(client.remove('__dlq.billing'))).toBe('INVALID_TOPIC_EXCEPTION')
  expect(errorIn(client.deleteRecords('__dlq.billing', -1))).toBe('INVALID_TOPIC_EXCEPTION')
  rig.create('__dlq.billing')
  expect(client.names()).toEqual(['__dlq.billing', 'orders'])
  expect(byUuid()).toMatchObject([{ name: 'orders' }, { name: '__dlq.billing', isInternal: false }])
})

test('a restore keeps UUIDs and deletions of records, raises leader epochs and assigns new broker ids', () => {
  const { topicId } = start(3).create('orders')
  const native = cluster.client('n1')
  for (const value of 'abc') native.produce('orders', value)
  const before = new TopicsClient(cluster, native.call('route', 'orders').partitions[0].leader)
  before.deleteRecords('orders', 2)
  const { leaderEpoch } = before.topic('orders').partitions[0]!
  const backup = startBackup(cluster)
  backup.finish()
  restore(cluster, backup, 1)
  const client = new TopicsClient(cluster)
  expect(brokerIds(client)).toEqual({ n1: 1 })
  expect(client.topic('orders').topicId).toBe(topicId)
  expect(client.topic('orders').partitions[0]!.leaderEpoch).toBeGreaterThan(leaderEpoch)
  expect(client.create('new').topicId.slice(0, 16)).toBe(cluster.plan.clusterId)
  expect(client.offsetAt('orders', -2).offset).toBe(2)

  // With all records before the restore gap deleted, a consumer at the old end goes on after the gap.
  expect(client.deleteRecords('orders', -1).lowWatermark).toBe(3)
  expect(errorIn(client.fetchAt({ topicId }, 3))).toBe('NONE')
  const { offset } = cluster.client('n1').produce('orders', 'd')
  expect(errorIn(client.fetchAt({ topicId }, 3))).toBe('NONE')
  expect(client.offsetAt('orders', -2).offset).toBe(offset)
})
