// The mirror of committed offsets over long periods, and after the registration of a group and its offsets have diverged.

import { expect, test } from 'vitest'
import { kafkaDefaults } from '../../../src/handlers/kafka/topic-configs.ts'
import { MixedRig } from '../../kafka/mixed-rig.ts'
import { changeLimits } from '../../node/per-test.ts'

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

test('records that a client has deleted are no lag, and do not keep producers waiting', () => {
  const rig = new MixedRig(1, { maxBacklog: 10 })
  rig.commit('g', [2])
  expect(rig.describe('g').lag).toBe(8)
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 9 }] }]
  rig.kafka().request('DeleteRecords', { topics, timeoutMs: 5000 })
  rig.cluster.pass(5000)
  expect([rig.describe('g').lag, rig.committed('g')[0]]).toEqual([1, 2])
  rig.send(0, 1)
})

test('records that arrive below an offset that was committed beyond the end are no lag', () => {
  const rig = new MixedRig()
  rig.commit('g', [15])
  expect(rig.describe('g').lag).toBe(0)
  rig.send(0, 7)
  rig.cluster.pass(65_000)
  expect(rig.describe('g').lag).toBe(2)
})

test('a native group on a topic with the default of Kafka clients is told about the records that retention takes', () => {
  const rig = new MixedRig(1, { ...kafkaDefaults, retentionMs: 10_000 })
  rig.call('join', 'native', { topic: 'orders', from: 'earliest' })
  rig.cluster.pass(90_000)
  expect(rig.describe('native')).toMatchObject({ lag: 0, lost: 20 })
  expect(rig.diagnose('native').cause).toContain('lost 20 records')
  expect(rig.cluster.events('n1', 'group.records-lost')).toHaveLength(2)
})
