// How soon a leader is replaced when its node falls silent during writes, in simulated time.
import { apiSubject, chunksOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import type { NodeOptions } from '../../src/config/node-environment.ts'
import { TestCluster } from './cluster.ts'

/** Starts three nodes with one partition, and waits until enough PINGs are answered to detect a silent node. */
function writing(options: Partial<NodeOptions> = {}) {
  const cluster = new TestCluster('silent-leader', 3)
  for (const name of cluster.names) cluster.start(name, options)
  cluster.untilReady()
  const client = cluster.client('n1')
  const topicId = client.create('orders', { partitions: 1, replicas: 3 })
  cluster.pass(2500)
  const leader: string = client.call('leader', undefined, { topicId, partition: 0 }).leader.node
  const elections = (): number =>
    cluster.names
      .flatMap((name) => cluster.events(name, 'raft.leader-elected'))
      .filter(({ fields }) => fields['group'] !== '0-0').length
  /** Writes a record, injects the fault, and returns the time until the next election is won. */
  const gapMs = (fault: () => void): number => {
    client.produce('orders', 'last')
    const [before, fromMs] = [elections(), cluster.simulation.nowMs]
    fault()
    cluster.until('a new leader is elected', () => elections() > before)
    return cluster.simulation.nowMs - fromMs
  }
  const pause = (name: string, forMs: number): void => {
    client.produce('orders', 'before a pause')
    cluster.node(name).pause()
    cluster.pass(forMs)
    cluster.node(name).resume()
    cluster.pass(100)
  }
  return { cluster, leader, elections, gapMs, pause }
}

test('a frozen leader is replaced within 400 ms', () => {
  const { cluster, leader, gapMs } = writing()
  expect(gapMs(() => cluster.node(leader).pause())).toBeLessThan(400)
})

test('a leader that is cut off is replaced within 400 ms', () => {
  const { cluster, leader, gapMs } = writing()
  expect(gapMs(() => cluster.network.isolate(leader))).toBeLessThan(400)
})

/** Injects a fault at the leader, and returns the time until a member gets a record from its successor. */
function deliveryGapMs(fault: (cluster: TestCluster, leader: string) => void): number {
  const { cluster, leader, gapMs } = writing()
  const member = cluster.client(cluster.names.find((name) => name !== leader)!)
  const receive = (waitMs: number) => {
    const body = chunksOf(Buffer.from(JSON.stringify({ waitMs })))
    const pending = member.ask(apiSubject('receive', 'orders', 'billing'), body)
    return JSON.parse(member.wait(pending).text).messages
  }
  expect(receive(0)).toEqual([])
  const electedMs = gapMs(() => fault(cluster, leader))
  const fromMs = cluster.simulation.nowMs
  cluster.pass(30)
  expect(receive(5000)).toMatchObject([{ value: 'last' }])
  return electedMs + cluster.simulation.nowMs - fromMs
}

test('the successor of a leader that is cut off hands out records only after that leader has stopped doing so', () => {
  const gapMs = deliveryGapMs((cluster, leader) => cluster.network.isolate(leader))
  expect(gapMs).toBeGreaterThanOrEqual(600)
  expect(gapMs).toBeLessThan(800)
})

test('the successor of a killed leader hands out records at once', () => {
  expect(deliveryGapMs((cluster, leader) => cluster.crash(leader))).toBeLessThan(300)
})

test('a fixed election timeout is waited for', () => {
  const { cluster, leader, gapMs } = writing({ mesh: { suspectAfterMs: 0 } })
  expect(gapMs(() => cluster.node(leader).pause())).toBeGreaterThan(590)
})

test('a leader that has paused briefly may then pause for longer without an election', () => {
  const { leader, elections, pause } = writing()
  const before = elections()
  pause(leader, 250)
  pause(leader, 450)
  expect(elections()).toBe(before)
})

test('a follower that was frozen itself suspects no peer', () => {
  const { cluster, leader, pause } = writing()
  const follower = cluster.names.find((name) => name !== leader)!
  pause(follower, 1000)
  expect(cluster.events(follower, 'mesh.peer-silent')).toEqual([])
})
