// The lag of Kafka groups that have not committed, which counts from the offset at which their consumers began to fetch.

import { expect, test } from 'vitest'
import { MixedRig } from '../../kafka/mixed-rig.ts'
import { changeLimits } from '../../node/per-test.ts'

const leaderOf = (rig: MixedRig): string =>
  rig.native().call('route', 'orders').partitions[1].leader

/** Fetches partition 1, which `MixedRig.join` assigns, from each of these offsets over one connection. */
function fetchFrom(rig: MixedRig, ...offsets: number[]): void {
  const client = rig.fromMemberHost(leaderOf(rig))
  for (const offset of offsets) expect(client.fetch('orders', [10, offset])[1]!.errorCode).toBe(0)
}

function lagOf(rig: MixedRig, group: string): number | undefined {
  rig.cluster.pass(3000)
  return rig.describe(group).lag
}

test('a consumer that hangs at its first record has lag, and doctor reports it, also after failovers', () => {
  const rig = new MixedRig(3)
  const member = rig.join('g')
  fetchFrom(rig, 0, 10)
  expect(lagOf(rig, 'g')).toBe(10)
  expect(rig.cursors('g')).toEqual([undefined, undefined])
  expect(rig.cluster.node(leaderOf(rig)).broker!.metrics.render()).toContain(
    'quorate_group_lag_records{group="g",topic="orders",partition="1"} 10',
  )
  expect(rig.committed('g')).toEqual([-1, -1])

  for (const node of rig.cluster.names) {
    rig.cluster.crash(node)
    rig.cluster.pass(2000)
    rig.cluster.start(node)
    rig.cluster.untilReady()
  }
  fetchFrom(rig, 10)
  rig.cluster.pass(130_000)
  expect(rig.diagnose('g')).toMatchObject({ verdict: 'stuck-handler', evidence: { lag: 10 } })

  rig.commit('g', [10, 7], member)
  expect([rig.cursors('g'), lagOf(rig, 'g')]).toEqual([[10, 7], 3])
})

test('a consumer that starts at the end has no lag, even beside another one with its client id', () => {
  const rig = new MixedRig()
  fetchFrom(rig, 0)
  rig.cluster.pass(5000)
  rig.join('g')
  expect(lagOf(rig, 'g')).toBe(0)
  fetchFrom(rig, 10)
  rig.cluster.pass(100_000)
  expect(rig.diagnose('g')).toMatchObject({ verdict: 'healthy', evidence: { lag: 0 } })
  rig.send(1, 2)
  expect(rig.describe('g').partitions[1]).toMatchObject({ lag: 2, recordsWithoutCommit: 10 })
})

test('new members do not inherit the lag of earlier ones, and a group that never commits disappears', () => {
  const rig = new MixedRig()
  const first = rig.join('g')
  fetchFrom(rig, 0)
  expect(lagOf(rig, 'g')).toBe(10)
  rig.leave(first)
  const second = rig.join('g')
  fetchFrom(rig, 8)
  expect(lagOf(rig, 'g')).toBe(2)
  rig.leave(second)
  expect(lagOf(rig, 'g')).toBe(0)
  rig.cluster.pass(70_000)
  expect(rig.names()).toEqual([])
})

test('a group that never commits holds back neither producers nor retention, and loses nothing', () => {
  const rig = new MixedRig(1, { segmentBytes: 16_384, retentionMs: 30_000, maxBacklog: 4 })
  rig.join('g')
  fetchFrom(rig, 0)
  expect(lagOf(rig, 'g')).toBe(10)
  rig.send(1, 6, 'x'.repeat(16_384))
  rig.cluster.pass(60_000)
  const { offset } = rig.native().call('offsets', 'orders', { partition: 1, at: 'earliest' })
  expect(offset).toBeGreaterThan(10)
  expect(rig.describe('g')).toMatchObject({ lag: 16 - offset, lost: 0 })
  expect(rig.cluster.events('n1', 'group.records-lost')).toEqual([])
})

test('a group that has not committed gets no offset in an added partition', () => {
  const rig = new MixedRig()
  rig.join('g')
  expect(lagOf(rig, 'g')).toBe(0)
  rig.native().call('alter', 'orders', { partitions: 3, force: true })
  expect(rig.kafka().request('OffsetFetch', { groupId: 'g' }, 7).topics).toEqual([])
})

test('only a group that commits holds back the producers of an added partition', () => {
  const rig = new MixedRig(1, { maxBacklog: 60 })
  rig.join('g')
  rig.commit('commits', [10, 10])
  fetchFrom(rig, 10)
  expect(lagOf(rig, 'g')).toBe(0)
  rig.native().call('alter', 'orders', { partitions: 3, force: true })
  expect(rig.cursors('g')).toEqual([undefined, undefined, undefined])
  expect(rig.cursors('commits')).toEqual([10, 10, 0])
  expect(rig.call('group-delete', 'commits').error).toBeUndefined()
  rig.cluster.pass(2000)
  rig.send(2, 30)
})

test('a group that has not committed gives its registration to one that needs it', () => {
  changeLimits({ groupsMax: 2 })
  const rig = new MixedRig()
  for (const name of ['listed', 'unlisted']) {
    rig.join(name)
    rig.cluster.pass(2000)
  }
  expect(rig.names()).toEqual(['listed'])
  expect([rig.commit('one', [1]), rig.commit('other', [1])]).toEqual([0, 0])
  rig.cluster.pass(5000)
  expect(rig.names()).toEqual(['one', 'other'])
})
