// The coordinator of Kafka groups with snapshots and full disks.

import { expect, test } from 'vitest'
import { kafkaErrors } from '../../../src/api/kafka-errors.ts'
import { MixedRig } from '../../kafka/mixed-rig.ts'
import { batchOf } from '../../node/client.ts'

test('a replica that has caught up by a snapshot continues with a generation that fills an entry', () => {
  const rig = new MixedRig(3, { partitions: 32 })
  const { cluster } = rig
  const behind = cluster.names.findLast((name) => name !== rig.coordinator())!
  cluster.crash(behind)
  cluster.pass(2000)
  const assignment = Buffer.alloc(959 * 1024, 7)
  const member = rig.join('g', assignment)
  rig.commit('g', [4, 5], member)
  const partitions = Array.from({ length: 32 }, (_, partitionIndex) => ({
    partitionIndex,
    committedOffset: 1,
    committedMetadata: 'x'.repeat(4000),
  }))
  const [client, topics] = [rig.kafka(), [{ name: 'orders', partitions }]]
  for (let at = 0; at < 200; at += 1)
    client.request('OffsetCommit', { groupId: 'busy', memberId: '', topics })
  cluster.pass(20_000)
  cluster.start(behind)
  cluster.until('a snapshot', () => cluster.events(behind, 'snapshot.installed').length > 0)
  const replicas = [behind, ...cluster.names.filter((name) => name !== behind)]
  rig.native().call('move', '$kafka', { partition: 0, replicas })
  cluster.pass(45_000)
  expect(rig.coordinator()).toBe(behind)
  const [group] = rig.kafka().request('DescribeGroups', { groups: ['g'] }).groups
  expect(assignment.equals(group!.members[0]!.memberAssignment)).toBe(true)
  expect(rig.kafka().request('Heartbeat', member).errorCode).toBe(0)
  expect(rig.committed('g')).toEqual([4, 5])
})

test('the first group can form and commit on a full disk, so that retention can make room', () => {
  const rig = new MixedRig()
  const { cluster } = rig
  const { disk } = cluster.node('n1')
  cluster.stop('n1')
  cluster.start('n1', {
    storage: { walFileBytes: 2 ** 20, walBatchBytesMax: 2 ** 18, diskReserveBytes: 2 ** 26 },
  })
  cluster.untilReady()
  disk.capacityBytes = disk.usedBytes() + 2 ** 25
  cluster.pass(3000)
  expect(rig.native().produce('orders', 'value').error).toMatchObject({ code: 'QUORATE_DISK_FULL' })
  expect(rig.commit('g', [4, 5], rig.join('g'))).toBe(0)
  expect(rig.cursors('g')).toEqual([4, 5])
  const refused = rig.kafka().produce('orders', batchOf({ values: ['value'] }))
  expect(refused.errorCode).toBe(kafkaErrors.KAFKA_STORAGE_ERROR)
})
