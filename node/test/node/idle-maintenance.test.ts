// When the maintenance of an idle replica goes on or starts again. replication/README.md lists the invariants, and
// resting.test.ts tests the others.
import { expect, onTestFinished, test, vi } from 'vitest'
import { RaftHost } from '../../src/replication/raft-host.ts'
import { ReplicaMaintenance } from '../../src/replication/replica-maintenance.ts'
import { TestCluster } from './cluster.ts'

/** Starts a cluster with one partition, sends two records with the same key, and waits until its maintenance stops. */
function idle(nodes: number, topic: object = {}) {
  const cluster = TestCluster.ready('idle', nodes, { diskReserveBytes: 2 ** 20 })
  onTestFinished(() => {
    vi.restoreAllMocks()
    expect(cluster.defects).toEqual([])
  })
  const starts = vi.spyOn(RaftHost.prototype, 'start').mock
  const ticks = vi.spyOn(ReplicaMaintenance.prototype, 'tick').mock
  cluster.pass(6000)
  const ofMetadata = new Set(ticks.contexts)
  const client = cluster.client('n1')
  client.create('orders', { partitions: 1, replicas: Math.min(nodes, 3), ...topic })
  for (const value of ['old', 'new']) client.produce('orders', value, { 'q-key': 'key' })
  cluster.pass(20_000)
  /** Returns how many replicas of the partition are maintained in the next six seconds. */
  const maintained = (): number => {
    const from = ticks.contexts.length
    cluster.pass(6000)
    return new Set(ticks.contexts.slice(from).filter((each) => !ofMetadata.has(each))).size
  }
  expect(maintained()).toBe(0)
  const hosts = (starts.contexts as RaftHost[]).filter(({ shard }) => shard.topicId !== 0)
  return { cluster, client, hosts, maintained }
}

test('an idle replica keeps no entries in its Raft core', () => {
  for (const host of idle(3).hosts) expect(host.inspect().firstIndex).toBe(host.applied + 1)
})

test('a step of the clock restarts the maintenance', () => {
  const { cluster, maintained } = idle(1)
  cluster.node('n1').jumpClock(60_000)
  expect(maintained()).toBe(1)
})

test('a change of another topic restarts the maintenance', () => {
  const { client, maintained } = idle(1)
  client.create('other', { partitions: 1 })
  expect(maintained()).toBe(2)
})

test('the maintenance goes on while the clock is disputed', () => {
  const { cluster, maintained } = idle(4)
  for (const name of ['n3', 'n4']) cluster.node(name).jumpClock(60_000)
  cluster.pass(20_000)
  expect(maintained()).toBe(3)
})

test('the maintenance goes on while a disk is full', () => {
  const { cluster, client, maintained } = idle(1)
  const { disk } = cluster.node('n1')
  disk.capacityBytes = disk.usedBytes() + 2 ** 19
  cluster.pass(6000)
  expect(client.produce('orders', 'refused').error?.code).toBe('QUORATE_DISK_FULL')
  cluster.pass(30_000)
  expect(maintained()).toBe(1)
})

test('an idle partition is compacted when its open segment has grown old', () => {
  const { cluster, hosts } = idle(1, { cleanupPolicy: 'compact', segmentMs: 120_000 })
  const { log } = hosts[0]!
  expect(log.start.index).toBe(0)
  cluster.pass(150_000)
  expect(log.start.index).toBeGreaterThan(0)
})

test('a resting leader reports when a follower has really answered last', () => {
  const { cluster, hosts } = idle(3)
  const leader = hosts.find(({ role }) => role === 'leader')!
  const node = cluster.names.find((name) =>
    cluster
      .events(name, 'raft.leader-elected')
      .some(({ fields }) => fields['group'] !== '0-0' && fields['term'] === leader.term),
  )!
  const silencesMs = (): number[] =>
    leader.inspect().progress.map(({ heardMs }) => cluster.node(node).host!.monotonicMs() - heardMs)
  expect(Math.max(...silencesMs())).toBeLessThan(250)
  cluster.node(cluster.names.find((name) => name !== node)!).pause()
  cluster.pass(300)
  expect(Math.max(...silencesMs())).toBeGreaterThanOrEqual(290)
})
