import { Simulation } from '@quorate/actors/testing'
import type { Chunks } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { NodeLeadership } from '../../src/duties/node-leadership.ts'
import { decodeGossip } from '../../src/replication/leader-gossip.ts'

/** One node's leaderships, with peers that hold no replicas and only record what they are told. */
function leaderWith(peerCount: number) {
  const simulation = new Simulation('gossip')
  const host = simulation.host('n0')
  const sent: { peer: string; atMs: number; partitions: number[] }[] = []
  const send = (peer: string, _kind: string, [bytes]: Chunks[]): void => {
    const partitions = decodeGossip(bytes!, 'n0')!.hints.map(({ partition }) => partition)
    sent.push({ peer, atMs: simulation.nowMs, partitions })
  }
  const leadership = new NodeLeadership({
    nodeId: 'n0',
    environment: { host },
    open: { mesh: () => ({ send }) },
    background: { once: (_work: string, run: () => void) => run() },
    later: {
      reply: (due: { delayMs: number; run(): void }) => host.setTimer(due.run, due.delayMs),
    },
    machine: { membersOf: () => [{ nodeId: 'n0' }] },
    storage: { shards: new Map() },
    level: { has: () => true },
    shared: {
      fullDisks: { isFull: () => false },
      keyCapacity: { isFull: false },
      shortages: { ofNode: () => undefined },
    },
    addressOf: () => undefined,
    access: {},
    changes: { partitionLeader: () => {} },
  } as never)
  for (let peer = 1; peer <= peerCount; peer += 1) leadership.peersUp.add(`n${peer}`)
  /** Wins one election every 5 ms, and returns how long the announcement of each took to leave for `n1`. */
  const win = (elections: number): number[] => {
    const wonAtMs = Array.from({ length: elections }, (_, partition) => {
      const { nowMs } = simulation
      leadership.observe({ topicId: 1, partition, term: 1, node: 'n0' })
      simulation.runUntil(nowMs + 5)
      return nowMs
    })
    simulation.runUntil(simulation.nowMs + 1000)
    return sent
      .filter(({ peer }) => peer === 'n1')
      .flatMap(({ atMs, partitions }) => partitions.map((each) => atMs - wonAtMs[each]!))
  }
  /** Runs one period, and returns the peers that were reminded of a leadership. */
  const remind = (): string[] => {
    sent.length = 0
    leadership.tellTime()
    expect(sent, 'every peer gets the time').toHaveLength(peerCount)
    return sent.filter(({ partitions }) => partitions.length > 0).map(({ peer }) => peer)
  }
  return { sent, win, remind }
}

test('a node with 8 peers announces each election at once, and reminds all peers in every period', () => {
  const { sent, win, remind } = leaderWith(8)
  expect(Math.max(...win(50))).toBeLessThan(2)
  expect(sent).toHaveLength(50 * 8)
  expect([remind().length, remind().length]).toEqual([8, 8])
})

test('a node with 63 peers announces four elections at once, and later ones in batches within 110 ms', () => {
  const { sent, win } = leaderWith(63)
  const delaysMs = win(100)
  expect(delaysMs).toHaveLength(100)
  expect(Math.max(...delaysMs.slice(0, 4))).toBeLessThan(2)
  expect(Math.max(...delaysMs)).toBeLessThanOrEqual(111)
  expect(sent.length).toBeLessThanOrEqual(10 * 63)
})

test('a node with 63 peers reminds 8 of them in each period, and all within 8 periods', () => {
  const { win, remind } = leaderWith(63)
  win(1)
  const periods = Array.from({ length: 16 }, remind)
  expect(periods.map(({ length }) => length)).toEqual(Array(16).fill(8))
  expect(new Set(periods.slice(0, 8).flat()).size).toBe(63)
  expect(new Set(periods.slice(8).flat()).size).toBe(63)
})
