// The mirror of committed offsets over long periods, and after the registration of a group and its offsets have diverged.

import { expect, test } from 'vitest'
import { changeLimits, MixedRig } from '../../kafka/mixed-rig.ts'

test('a group with members holds retention back without committing, and an abandoned one does not', () => {
  changeLimits({ groupIdleMs: 650_000, groupSeenMs: 1000 })
  const rig = new MixedRig(1, { retentionMs: 60_000 })
  rig.commit('present', [2], rig.join('present'))
  rig.commit('abandoned', [10, 2])
  rig.cluster.pass(700_000)
  expect(rig.describe('present')).toMatchObject({ lag: 8, lost: 0 })
  expect(rig.describe('abandoned')).toMatchObject({ lag: 0, lost: 8 })
})

test('a group that commits while it is being deleted is registered again', () => {
  const rig = new MixedRig(3)
  const [one, other] = [rig.kafka(), rig.kafka()]
  const partitions = [{ partitionIndex: 0, committedOffset: 7, committedMetadata: '' }]
  // The commit must arrive between the deletion of the offsets and that of the registration.
  for (const delayMs of [0, 1, 2, 4, 8]) {
    rig.commit('g', [1])
    const deletion = one.ask('DeleteGroups', { groupNames: ['g'] })
    rig.cluster.pass(delayMs)
    other.request('OffsetCommit', {
      groupId: 'g',
      memberId: '',
      topics: [{ name: 'orders', partitions }],
    })
    expect(one.wait(deletion).results).toMatchObject([{ errorCode: 0 }])
    rig.cluster.pass(2000)
    expect(rig.call('group-describe', 'g').topics?.[0].partitions[0].offset ?? -1).toBe(
      rig.committed('g')[0],
    )
  }
})

test('a registration whose first commit has failed is removed', () => {
  changeLimits({ kafkaChangeBytesMax: 1 })
  const rig = new MixedRig()
  expect(rig.commit('g', [1])).not.toBe(0)
  expect(rig.names()).toEqual(['g'])
  rig.cluster.pass(610_000)
  expect(rig.names()).toEqual([])
})
