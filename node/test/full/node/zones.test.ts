// Whole simulated nodes with zones: how a zone reaches the metadata, and what operators are told.

import { needsAttention, nodeRows, statusLines } from '@quorate/cli/cluster/cluster'
import { stopText } from '@quorate/cli/cluster/moves'
import { zoneLines } from '@quorate/cli/common/zone-lines'
import { afterEach, expect, test } from 'vitest'
import { KafkaTestClient } from '../../kafka/support.ts'
import { TestCluster } from '../../node/cluster.ts'

let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

function restart(name: string, zone?: string): void {
  cluster.stop(name)
  cluster.start(name, zone === undefined ? {} : { zone })
  cluster.untilReady()
}

test('a running cluster adopts zones node by node, names what is at risk, and is safe after a rebalance', () => {
  cluster = TestCluster.ready('adopt', 4)
  cluster.client('n1').create('orders', { partitions: 2, replicas: 3 })
  const status = () => cluster.client('n1').call('status', undefined)
  expect(status()).not.toHaveProperty('zoneRisks')
  expect(nodeRows(status().nodes)[0]).not.toHaveProperty('zone')

  restart('n1', 'a')
  expect(zoneLines(status())).toEqual([
    '! no zone is set for n2, n3, n4; start every node with --zone',
  ])
  for (const [name, zone] of Object.entries({ n2: 'a', n3: 'b', n4: 'c' })) restart(name, zone)
  const client = cluster.client('n1')
  const canStop = (zone: string) => client.call('can-stop-zone', undefined, { zone })
  cluster.until('only the partitions need zone a', () => canStop('a').count === 2)
  expect(status().metadataVoters).toEqual(['n1', 'n4', 'n3'])
  expect(zoneLines(status())).toEqual([
    '! 2 shards would not survive the loss of a zone: orders/0 (zone a), orders/1 (zone a); run quorate cluster rebalance while all nodes are up',
  ])
  expect(stopText(canStop('a'))).toBe(
    'zone a (n1, n2) cannot be stopped: 2 partitions would have no quorum',
  )
  expect(canStop('A').error.message).toContain('there is no zone A; the zones are a, b, c')

  client.call('rebalance', undefined, {})
  cluster.until('the rebalancing ends', () => !client.call('status', undefined).rebalancing)
  expect(needsAttention(status()), statusLines(status()).join('\n')).toBe(false)
  expect(['a', 'b', 'c'].map((zone) => canStop(zone).canStop)).toEqual([true, true, true])

  cluster.crash('n4')
  cluster.until('zone b is needed', () => !canStop('b').canStop)
  expect(nodeRows(status().nodes)[3]).toMatchObject({ node: 'n4', zone: 'c', up: false })

  // A node that returns without a zone has none. Two zones are a choice, which `--check` accepts.
  cluster.start('n4')
  cluster.untilReady()
  cluster.until('the zone is forgotten', () => canStop('c').error !== undefined)
  restart('n4', 'b')
  expect(zoneLines(status())).toEqual([
    expect.stringMatching(/^~ 3 shards .*: metadata \(zone b\), .*at least three zones$/),
  ])
  cluster.until('nothing needs attention', () => !needsAttention(client.call('status', undefined)))
})

test('only the two nodes that keep the quorum stay ready when a zone with three is cut off', () => {
  cluster = new TestCluster('unequal', 5, { kafka: true })
  const [large, small] = [cluster.names.slice(0, 3), cluster.names.slice(3)]
  for (const name of cluster.names) cluster.start(name, { zone: large.includes(name) ? 'a' : name })
  cluster.untilReady()
  const client = cluster.client('n4')
  client.create('orders', { partitions: 1, replicas: 3 })
  cluster.until(
    'zone a can be lost',
    () => client.call('can-stop-zone', undefined, { zone: 'a' }).canStop,
  )
  for (const one of large) for (const other of small) cluster.network.cut(one, other)
  cluster.pass(60_000)
  expect(cluster.names.filter((name) => cluster.isReady(name))).toEqual(small)

  // Kafka clients forget a broker that is not listed, so the side without a quorum must still list the other side.
  const brokersAt = (name: string) => {
    const kafka = new KafkaTestClient(cluster, name)
    return kafka.wait(kafka.ask('Metadata', { topics: [] }, 4)).brokers.length
  }
  expect([brokersAt('n1'), brokersAt('n4')]).toEqual([5, 2])
})

test('below its feature level a zone is only shown, and it is recorded once the cluster has the level', () => {
  cluster = new TestCluster('later', 3, { level: 5 })
  cluster.start('n1', { zone: 'a' })
  cluster.start('n2', { zone: 'b' })
  cluster.start('n3', { zone: 'c', levelMax: 5 })
  cluster.untilReady()
  const client = cluster.client('n1')
  const status = () => client.call('status', undefined)
  expect(status()).not.toHaveProperty('zoneRisks')
  expect(zoneLines(status())).toEqual([
    '~ zones take effect when the cluster reaches feature level 6',
  ])
  const canStop = (zone: string) => client.call('can-stop-zone', undefined, { zone })
  expect(canStop('a').error.code).toBe('QUORATE_UNSUPPORTED')
  restart('n3', 'c')
  cluster.until('the zones are recorded', () =>
    ['a', 'b', 'c'].every((zone) => canStop(zone).nodes),
  )
  expect(['a', 'b', 'c'].map((zone) => canStop(zone).nodes)).toEqual([['n1'], ['n2'], ['n3']])
})

test('a node has the zone of its cluster plan, unless it is started with another', () => {
  cluster = new TestCluster('planned', 3)
  const nodes = cluster.plan.nodes.map((node) => ({ ...node, zone: `of-${node.id}` }))
  cluster.plan = { ...cluster.plan, nodes }
  cluster.form('n1')
  cluster.form('n2', { zone: 'other' })
  cluster.until('two nodes are ready', () => cluster.isReady('n1') && cluster.isReady('n2'))
  const client = cluster.client('n1')
  const nodesIn = (zone: string) => client.call('can-stop-zone', undefined, { zone }).nodes
  expect(['of-n1', 'other', 'of-n3'].map(nodesIn)).toEqual([['n1'], ['n2'], ['n3']])
})

test('the status says that a cluster runs over a fabric', () => {
  cluster = TestCluster.ready('fabric', 1, { fabric: {} })
  expect(statusLines(cluster.client('n1').call('status', undefined))[0]).toMatch(/over a fabric$/)
})
