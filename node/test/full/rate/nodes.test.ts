// Guarantee 60. The rate for plain NATS consumers, and while a cluster moves to feature level 6.
import { chunksOf } from '@quorate/protocol'
import { afterEach, expect, test } from 'vitest'
import { groupSettingsLevel } from '../../../src/limits/level.ts'
import type { TestClient } from '../../node/client.ts'
import { GroupRig, utf8 } from '../../node/raw-member.ts'
import { slackNeededMs } from '../../rate/support/bound.ts'
import { expectWithinRate } from '../../rate/support/rated.ts'

let rig: GroupRig
afterEach(() => expect(rig.cluster.defects).toEqual([]))

const keys = (count: number): string[] => Array.from({ length: count }, (_, each) => `k${each}`)

/** Asks with `next` for that long, and returns the time at which each record arrived. */
function poll(client: TestClient, forMs: number, pauseMs = 0): number[] {
  const { simulation } = rig.cluster
  const timesMs: number[] = []
  for (const untilMs = simulation.nowMs + forMs; simulation.nowMs < untilMs;) {
    const { reply } = client.wait(client.ask('$Q.1.next.g.jobs', chunksOf()))
    if (reply !== undefined) {
      timesMs.push(simulation.nowMs)
      client.ask(reply, chunksOf(utf8('+ACK')))
    }
    rig.cluster.pass(pauseMs)
  }
  return timesMs
}

test('a plain NATS consumer gets the whole rate from one of six partitions', () => {
  rig = new GroupRig({ rate: '5/s' }, { nodes: 3, topic: { partitions: 6 } })
  rig.send(keys(50))
  const timesMs = poll(rig.any(), 5000)
  expect(timesMs.length).toBeGreaterThanOrEqual(24)
  expectWithinRate(timesMs, 200)
})

test('a plain NATS consumer that asks only now and then misses no turn of a slow rate', () => {
  rig = new GroupRig({ rate: '12/m' }, { nodes: 3, topic: { partitions: 3 } })
  rig.send(keys(20))
  const timesMs = poll(rig.any(), 27_000, 7000)
  expect(timesMs).toHaveLength(4)
  expectWithinRate(timesMs, 5000)
})

test.each([
  ['50/s', 20, 0],
  ['5/s', 200, 0],
  ['30/m', 2000, 500],
] as const)('a plain NATS consumer gets most of %s from three nodes', (rate, stepMs, pauseMs) => {
  rig = new GroupRig({ rate }, { nodes: 3, topic: { partitions: 3 } })
  const client = rig.any()
  for (const key of keys(120)) client.produce('jobs', '', { 'q-key': key })
  const timesMs = poll(client, 40 * stepMs, pauseMs)
  expect(timesMs.length).toBeGreaterThanOrEqual(0.8 * 40)
  expectWithinRate(timesMs, stepMs)
})

test('partitions keep their fixed shares until the last node is upgraded, and then pool them', () => {
  const old = groupSettingsLevel - 1
  const options = { nodes: 3, level: old, levelMax: old, topic: { partitions: 3 } }
  rig = new GroupRig({ rate: '30/s' }, options)
  const { cluster } = rig
  const upgrade = (name: string): void => {
    cluster.stop(name)
    cluster.start(name, { levelMax: groupSettingsLevel })
  }
  for (const name of ['n1', 'n2']) {
    upgrade(name)
    cluster.untilReady()
  }
  rig.send(keys(500))
  const client = cluster.client('n1')
  const before = poll(client, 2000)
  upgrade('n3')
  const during = poll(client, 7000)
  const after = poll(client, 2000)
  expect(before.length).toBeGreaterThan(10)
  expect(before.length).toBeLessThanOrEqual(22)
  expect(after.length).toBeGreaterThan(45)
  expect(slackNeededMs([...before, ...during, ...after], 1000 / 30)).toBeLessThanOrEqual(55)
})
