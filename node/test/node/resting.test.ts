// What idle partitions cost, and how they wake, in simulated time. replication/README.md lists the invariants.
import { SimulatedHost } from '@quorate/actors/testing'
import { apiSubject, chunksOf } from '@quorate/protocol'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { sizeLevel } from '../../src/limits/level.ts'
import { Mesh } from '../../src/mesh/mesh.ts'
import { ReplicaMeter } from '../../src/partition/activity/replica-meter.ts'
import { PartitionActor } from '../../src/partition/partition-actor.ts'
import { RaftHost } from '../../src/replication/raft-host.ts'
import { ReplicaMaintenance } from '../../src/replication/replica-maintenance.ts'
import { TestCluster, type TestClusterOptions } from './cluster.ts'

/** Starts three nodes with one topic, and waits until its partitions rest. Each node leads a third of them. */
function resting(partitions: number, topic: object = {}, options: TestClusterOptions = {}) {
  const cluster = TestCluster.ready('resting', 3, options)
  onTestFinished(() => {
    vi.restoreAllMocks()
    expect(cluster.defects).toEqual([])
  })
  const starts = vi.spyOn(RaftHost.prototype, 'start').mock
  const client = cluster.client('n1')
  const topicId = client.create('orders', { partitions, replicas: 3, ...topic })
  cluster.pass(25_000)
  const hosts = (starts.contexts as RaftHost[]).filter(({ shard }) => shard.topicId !== 0)
  const elections = (): number =>
    cluster.names
      .flatMap((name) => cluster.events(name, 'raft.leader-elected'))
      .filter(({ fields }) => fields['group'] !== '0-0').length
  /** Returns the time from the fault until `count` further elections are won. */
  const failoverMs = (count: number, fault: () => void): number => {
    const [before, fromMs] = [elections(), cluster.simulation.nowMs]
    fault()
    cluster.until('the partitions have new leaders', () => elections() >= before + count)
    return cluster.simulation.nowMs - fromMs
  }
  const pause = (name: string, forMs: number): void => {
    cluster.node(name).pause()
    cluster.pass(forMs)
    cluster.node(name).resume()
  }
  /** Counts the work of the next ten seconds. */
  const idleWork = () => {
    const spies = {
      timers: vi.spyOn(SimulatedHost.prototype, 'setTimer'),
      raftMessages: vi.spyOn(Mesh.prototype, 'sendRaft'),
      samples: vi.spyOn(ReplicaMeter.prototype, 'beginSample'),
      maintenance: vi.spyOn(ReplicaMaintenance.prototype, 'tick'),
    }
    for (const spy of Object.values(spies)) spy.mockClear()
    cluster.pass(10_000)
    const { timers, raftMessages, samples, maintenance } = spies
    return {
      timers: timers.mock.calls.length,
      raftMessages: raftMessages.mock.calls.length,
      samples: samples.mock.calls.length,
      maintenance: maintenance.mock.calls.length,
    }
  }
  return { cluster, client, topicId, hosts, elections, failoverMs, pause, idleWork }
}

describe('idle partitions', () => {
  test('send nothing, set no timer and are neither maintained nor sampled', () => {
    const few = resting(3).idleWork()
    // The three replicas of the metadata log are maintained every five seconds.
    expect(few).toMatchObject({ raftMessages: 0, maintenance: 6 })
    const many = resting(60).idleWork()
    expect(many).toMatchObject({ raftMessages: 0, samples: 0, maintenance: 6 })
    expect(many.timers).toBeLessThan(few.timers + 10)
  })

  test('get no message for a report, a new producer or the time of a backup', () => {
    const { cluster, client, idleWork } = resting(6)
    const received = vi.spyOn(PartitionActor.prototype, 'receive').mock
    expect(client.call('status', undefined)).toMatchObject({ underReplicatedCount: 0 })
    const roles = client
      .call('describe', 'orders')
      .partitionStates.map(({ replicas }: { replicas: { role: string }[] }) =>
        replicas.map(({ role }) => role).sort(),
      )
    expect(roles).toEqual(Array(6).fill(['follower', 'follower', 'leader']))
    const verbs = ['diagnose', 'partitions', 'usage', 'txn-list', 'schedule-list'] as const
    for (const verb of [...verbs, 'backup-logs', 'producer'] as const)
      expect(client.call(verb, undefined), verb).not.toHaveProperty('error')
    expect(client.call('backup-done', undefined, { timeMs: 1 })).toEqual({})
    expect(idleWork().samples).toBe(0)
    cluster.pass(10_000)
    expect(received.calls).toHaveLength(0)
  })

  test('stay at rest during the cut of a backup, except for one on each node', () => {
    const { cluster, client } = resting(150)
    const received = vi.spyOn(PartitionActor.prototype, 'receive').mock
    expect(client.call('backup-cut', undefined).topics[1]).toHaveLength(1 + 2 * 150)
    cluster.pass(10_000)
    // One leader on each node asks its quorum, and each of them has three replicas.
    expect(new Set(received.contexts).size).toBeLessThanOrEqual(3 * 3)
  })

  test('outside a page of the list are reported only by their leaders, unless they have none', () => {
    const { cluster, client, hosts } = resting(6)
    const inspected = vi.spyOn(RaftHost.prototype, 'inspect').mock
    const page = () => client.call('partitions', undefined, { limit: 2, after: 'orders/0' })
    expect(page()).toMatchObject({
      partitions: [{ partition: 1 }, { partition: 2 }],
      total: 6,
      leaderless: 0,
      next: 'orders/2',
    })
    const shards = (inspected.contexts as RaftHost[]).map(({ shard }) => shard)
    const partitions = shards.flatMap(({ topicId, partition }) => (topicId === 0 ? [] : partition))
    expect(partitions.sort()).toEqual([1, 1, 1, 2, 2, 2])

    // The followers of a frozen leader know it until they elect another.
    cluster.node('n3').pause()
    expect(page().leaderless).toBe(0)
    cluster.node('n3').resume()
    for (const host of hosts) if (host.shard.partition === 5) host.halt('for the test')
    expect(page().leaderless).toBe(1)
    cluster.defects.length = 0
  })

  test('rest again after a write, which every replica has applied by then', () => {
    const { cluster, client, hosts, idleWork } = resting(1)
    const before = hosts[0]!.applied
    client.produce('orders', 'one')
    cluster.pass(1000)
    expect(hosts.map(({ applied }) => applied)).toEqual([before + 1, before + 1, before + 1])
    expect(idleWork().raftMessages).toBe(0)
  })

  test('rest while a node is down, and catch it up and give it its leaderships back when it returns', () => {
    const { cluster, client, hosts, idleWork } = resting(6)
    cluster.crash('n3')
    cluster.pass(2000)
    client.produce('orders', 'missed')
    cluster.pass(30_000)
    expect(idleWork()).toMatchObject({ raftMessages: 0, maintenance: 4 })
    const starts = vi.spyOn(RaftHost.prototype, 'start').mockClear().mock
    cluster.start('n3')
    cluster.pass(20_000)
    const returned = (starts.contexts as RaftHost[]).filter(({ shard }) => shard.topicId !== 0)
    expect(returned.filter(({ role }) => role === 'leader')).toHaveLength(2)
    for (const { shard, applied } of returned) {
      const same = hosts.filter((host) => host.shard.partition === shard.partition)
      expect(applied).toBe(Math.max(...same.map((host) => host.applied)))
    }
  })

  test('lose their records when these grow too old', () => {
    const { cluster, client, hosts } = resting(1, { retentionMs: 300_000 })
    client.produce('orders', 'old')
    cluster.pass(295_000)
    expect(hosts.map(({ log }) => log.start.index)).toEqual([0, 0, 0])
    cluster.pass(20_000)
    for (const { log } of hosts) expect(log.start.index).toBeGreaterThan(0)
  })

  test('forget their idempotency keys when these have expired', () => {
    const { cluster, client, hosts } = resting(1, { idempotencyWindowMs: 60_000 })
    const value = chunksOf(Buffer.from('once'))
    client.wait(client.ask(apiSubject('send', 'orders'), value, { 'Nats-Msg-Id': 'order-1' }))
    cluster.pass(50_000)
    const before = hosts[0]!.applied
    cluster.pass(90_000)
    expect(hosts[0]!.applied).toBe(before + 1)
  })

  test('follow a change of their topic', () => {
    const { cluster, client, hosts } = resting(1)
    client.produce('orders', 'old')
    cluster.pass(30_000)
    client.call('alter', 'orders', { retentionMs: 10_000 })
    cluster.pass(20_000)
    for (const { log } of hosts) expect(log.start.index).toBeGreaterThan(0)
  })

  test('keep their own heartbeats until the cluster has the feature level', () => {
    const sends = vi.spyOn(Mesh.prototype, 'sendNodeHeartbeat').mock
    const { idleWork } = resting(1, {}, { level: sizeLevel - 1, levelMax: sizeLevel - 1 })
    expect(idleWork().raftMessages).toBeGreaterThan(0)
    expect(sends.calls).toEqual([])
  })
})

describe('a resting leader is replaced', () => {
  const faults: Record<string, readonly [(cluster: TestCluster) => void, number]> = {
    'is killed': [(cluster) => cluster.crash('n3'), 300],
    'is frozen': [(cluster) => cluster.node('n3').pause(), 950],
    'is cut off': [(cluster) => cluster.network.isolate('n3'), 950],
    'cannot send': [
      (cluster) => ['n1', 'n2'].map((peer) => cluster.network.cut('n3', peer, 'forward')),
      950,
    ],
    // The leader steps down after one election timeout, and its followers then wait for another.
    'cannot receive': [
      (cluster) => ['n1', 'n2'].map((peer) => cluster.network.cut(peer, 'n3', 'forward')),
      1550,
    ],
  }
  test.each(Object.entries(faults))(
    'in the usual time if its node %s',
    (_name, [fault, withinMs]) => {
      const { cluster, failoverMs } = resting(6)
      expect(failoverMs(2, () => fault(cluster))).toBeLessThan(withinMs)
    },
  )

  test('if it halts while its node lives, even if the first heartbeats that say so are lost', () => {
    const { cluster, hosts, failoverMs } = resting(6)
    const leader = hosts.find(({ role }) => role === 'leader')!
    const tookMs = failoverMs(1, () => {
      const sends = vi.spyOn(Mesh.prototype, 'sendNodeHeartbeat').mockImplementation(() => {})
      leader.halt('a test')
      cluster.pass(200)
      sends.mockRestore()
    })
    expect(tookMs).toBeLessThan(950)
    expect(cluster.defects.splice(0)).toEqual([expect.stringContaining('partition.halted')])
  })
})

test('a resting leader steps down if its followers halt while their nodes live', () => {
  const { cluster, hosts } = resting(1)
  for (const host of hosts) if (host.role !== 'leader') host.halt('a test')
  cluster.pass(650)
  expect(hosts.map(({ role }) => role)).not.toContain('leader')
  expect(cluster.defects.splice(0)).toHaveLength(2)
})

describe('a busy node', () => {
  test('whose pauses grow beyond the election timeout causes no election', () => {
    const { cluster, elections, pause } = resting(6)
    const before = elections()
    for (const forMs of [350, 350, 550, 550, 900, 900]) {
      pause('n3', forMs)
      cluster.pass(450)
    }
    expect(elections()).toBe(before)
  })

  test('whose messages wait longer than the election timeout keeps its leaders, and new partitions elect theirs', () => {
    const { cluster, client, elections } = resting(3)
    let waitMs = 200
    const hosts = cluster.names.map((name) => cluster.node(name).host!)
    for (const host of hosts)
      vi.spyOn(host, 'nextTurn').mockImplementation((run) => void host.setTimer(run, waitMs))
    const before = elections()
    client.askJson('create', 'more', { partitions: 6, replicas: 3 })
    cluster.pass(1000)
    waitMs = 700
    cluster.pass(60_000)
    expect(elections() - before).toBe(6)
  })

  test('does not mistake its backlog for a stalled disk', () => {
    const { cluster, client, elections } = resting(3)
    const host = cluster.node('n3').host!
    let waitMs = 0
    vi.spyOn(host, 'nextTurn').mockImplementation((run) => void host.setTimer(run, waitMs))
    const before = elections()
    for (let write = 0; write < 60; write += 1) {
      waitMs = Math.min(100 * write, 2500)
      client.askProduce('orders', 'value')
      cluster.pass(500)
    }
    expect(cluster.events('n3', 'disk.stalled')).toEqual([])
    expect(elections()).toBe(before)
  })

  test('whose Raft heartbeats are all lost keeps its leaderships', () => {
    const { cluster, client, elections } = resting(3)
    const before = elections()
    client.produce('orders', 'wakes a partition')
    vi.spyOn(Mesh.prototype, 'sendRaft').mockImplementation(() => {})
    cluster.pass(5000)
    expect(elections()).toBe(before)
  })

  test('that stands still for a second without warning keeps most of its idle partitions', () => {
    // The probe shrinks each wave to one partition, so these 20 stand for more than 2,000.
    const probe = { reached: () => {}, provoke: (site: string) => site === 'liveness.wave-small' }
    const { cluster, elections, pause } = resting(60, {}, { probe: () => probe })
    const before = elections()
    pause('n3', 1000)
    cluster.pass(900)
    expect(elections() - before).toBeGreaterThan(0)
    expect(elections() - before).toBeLessThanOrEqual(5)
  })
})
