// Backups, salvage and restores keep the committed offsets of Kafka groups, and the cursors that mirror them. They
// keep each Kafka transaction whole, or report it.

import { summaryOf } from '@quorate/cli/backup/list'
import { kafkaErrors } from '@quorate/node/api/kafka-errors'
import { expect, test } from 'vitest'
import { MixedRig } from '../../../node/test/kafka/mixed-rig.ts'
import { TopicsClient } from '../../../node/test/kafka/topics-rig.ts'
import { Brokers, TestProducer } from '../../../node/test/kafka/transactions-rig.ts'
import { settle, WireConsumer } from '../../../node/test/kafka/wire-consumer.ts'
import { TestCluster } from '../../../node/test/node/cluster.ts'
import { changeLimits } from '../../../node/test/node/per-test.ts'
import { backupIds, openBackup } from '../../src/files/reader.ts'
import { matchTransactions } from '../../src/replay/matching.ts'
import { replayMetadata } from '../../src/replay/replay.ts'
import { reportIn } from '../../src/replay/report.ts'
import { verifyBackup } from '../../src/replay/verify.ts'
import { verified } from '../online-rig.ts'
import { recordsOf, restore, salvageAll } from '../restore-rig.ts'
import { takeBackup } from '../take-backup.ts'

test('a restore brings back the committed offsets but not the members, and lag never includes the gap', () => {
  const rig = new MixedRig(3)
  const { cluster } = rig
  const member = rig.join('my.app')
  rig.commit('my.app', [4, 10], member)
  const { backup } = takeBackup(cluster)
  expect(verified(backup, '$kafka')).toBeDefined()
  expect(summaryOf(backup.manifest)).toMatchObject({ topics: 1, partitions: 2 })
  rig.commit('my.app', [9, 10], member)
  rig.commit('later', [1])

  restore(cluster, backup, 1)
  expect(rig.names()).toEqual(['my.app'])
  expect(rig.committed('my.app')).toEqual([4, 10])
  expect(rig.describe('my.app')).toMatchObject({ protocol: 'kafka', members: 0, lag: 6 })
  expect(rig.commit('my.app', [9], member)).toBe(kafkaErrors.UNKNOWN_MEMBER_ID)
  expect(rig.native().call('status', undefined).reducedTopics).toMatchObject([{ topic: 'orders' }])

  // A consumer that has run through the restore may commit an offset from the lost history.
  rig.send(0, 3)
  rig.commit('my.app', [15])
  expect(rig.describe('my.app').lag).toBe(3)
  expect(rig.committed('my.app')).toEqual([15, 10])
})

test('after a restore, a member of the consumer protocol must join again, and finds its offsets', () => {
  const rig = new MixedRig()
  const connect = () => new TopicsClient(rig.cluster, rig.coordinator())
  const [member, lost] = [new WireConsumer(connect(), 'a'), new WireConsumer(connect(), 'b')]
  settle(member, lost)
  rig.commit('g', [4], member.membership)
  const { backup } = takeBackup(rig.cluster)
  expect(verifyBackup(backup, backup.manifest.id).problems).toEqual([])

  restore(rig.cluster, backup, 1)
  member.client = connect()
  expect(member.beat()).toBe('UNKNOWN_MEMBER_ID')
  expect(rig.commit('g', [9], member.membership)).toBe(kafkaErrors.UNKNOWN_MEMBER_ID)
  member.memberEpoch = 0
  expect(settle(member)).toEqual([['orders/0', 'orders/1']])
  expect(rig.committed('g')).toEqual([4, -1])
})

test('a backup keeps committed offsets after retention has deleted their entries from the log of $kafka', () => {
  const rig = new MixedRig(1, { partitions: 32 })
  rig.commit('early', [4, 5])
  const partitions = Array.from({ length: 32 }, (_, partitionIndex) => ({
    partitionIndex,
    committedOffset: 1,
    committedMetadata: 'x'.repeat(4000),
  }))
  const client = rig.kafka()
  for (let at = 0; at < 200; at += 1)
    client.request('OffsetCommit', {
      groupId: 'busy',
      memberId: '',
      topics: [{ name: 'orders', partitions }],
    })
  rig.cluster.pass(20_000)
  const { backup } = takeBackup(rig.cluster)
  expect(verified(backup, '$kafka')!.start.index).toBeGreaterThan(0)
  restore(rig.cluster, backup, 1)
  expect(rig.committed('early')).toEqual([4, 5])
})

test('a salvaged node keeps the offsets, and $kafka gets three replicas in a larger cluster', () => {
  const rig = new MixedRig()
  const { cluster } = rig
  rig.commit('g', [4, 5])
  const folder = salvageAll(cluster)
  expect(verifyBackup(folder, backupIds(folder).at(-1)!).problems).toEqual([])
  restore(cluster, folder, 3)
  expect(rig.cursors('g')).toEqual([4, 5])
  cluster.pass(15_000)
  cluster.crash(rig.coordinator())
  cluster.pass(2000)
  expect(rig.committed('g')).toEqual([4, 5])
})

test('a restore keeps committed Kafka transactions, aborts open ones, and forgets all transactional ids', () => {
  const { cluster } = new MixedRig()
  cluster.client('n1').create('out', { partitions: 2 })
  const brokers = new Brokers(cluster)
  const producer = TestProducer.started(brokers, 'payments', 5000)
  producer.add(1)
  producer.send(0, 'committed')
  producer.offset(1)
  producer.end('commit')
  producer.send(0, 'open')
  producer.offset(2)
  const { backup } = takeBackup(cluster)
  expect(verifyBackup(backup, backup.manifest.id).problems).toEqual([])
  expect(producer.end('commit')).toBe('NONE')

  restore(cluster, backup, 1)
  producer.control = brokers.coordinator()
  expect(producer.end('commit')).toBe('INVALID_PRODUCER_ID_MAPPING')
  expect(brokers.committed()).toBe(1)
  const { producerId } = producer.identity
  expect(producer.init()).toBe('NONE')
  expect(producer.identity.producerId).toBeGreaterThan(producerId)
  producer.send(0, 'new')
  producer.end('commit')
  cluster.pass(5000)
  expect(recordsOf(cluster, 'out').map(({ value }) => value)).toEqual(['committed', 'new'])
  expect(brokers.undecided()).toBe(0)
})

test('a restore aborts a transaction with a timeout of an hour without waiting for that hour', () => {
  const { cluster } = new MixedRig()
  cluster.client('n1').create('out', { partitions: 2, segmentMs: 10_000, retentionMs: 10_000 })
  const brokers = new Brokers(cluster)
  const [late, open] = ['late', 'open'].map((id) => TestProducer.started(brokers, id, 3_600_000))
  late!.send(0, 'late')
  open!.send(1, 'open')
  cluster.pass(120_000)
  expect(late!.end('commit')).toBe('NONE')
  cluster.pass(60_000)
  const { backup } = takeBackup(cluster)
  expect(verifyBackup(backup, backup.manifest.id).problems).toEqual([])
  restore(cluster, backup, 1)
  cluster.pass(5000)
  expect([brokers.undecided(), recordsOf(cluster, 'out', 1)]).toEqual([0, []])
})

test('salvage reports a missing share of a prolonged transaction, although its deadline is before the log start', () => {
  const cluster = TestCluster.ready('kafka-salvage', 3, { kafka: true })
  const options = { partitions: 3, replicas: 1, segmentMs: 1000, retentionMs: 1000 }
  cluster.client('n1').create('out', options)
  const brokers = new Brokers(cluster)
  changeLimits({ kafkaDeadlineMsMax: 500 })
  const long = TestProducer.started(brokers, 'long', 3_600_000)
  const other = TestProducer.started(brokers, 'other')
  const partition = [0, 1, 2].find(
    (each) => brokers.leaderNode(each) !== brokers.coordinatorNode(),
  )!
  long.add(partition)
  for (let round = 0; round < 3; round += 1) {
    other.send(partition, 'retired')
    other.end('commit')
    cluster.pass(11_000)
  }
  // No log says whether the transaction had records in the part of this partition's log that is missing.
  cluster.crash(brokers.leaderNode(partition))
  expect(long.end('commit')).toBe('NONE')
  const folder = salvageAll(cluster)
  const backup = openBackup(folder, backupIds(folder).at(-1)!)
  expect(reportIn(backup.manifest)!.transactions).toMatchObject([
    { problem: 'unconfirmed', lacking: [{ topic: 'out', partition }] },
  ])
})

test('a Kafka transaction with an undecided share passes in a consistent backup, and is unconfirmed in a salvaged one', () => {
  const cluster = TestCluster.ready('kafka-salvage', 3, { kafka: true })
  cluster.client('n1').create('out', { partitions: 3, replicas: 1 })
  const brokers = new Brokers(cluster)
  const producer = TestProducer.started(brokers)
  const partition = [0, 1, 2].find(
    (each) => brokers.leaderNode(each) !== brokers.coordinatorNode(),
  )!
  producer.send(partition, 'a')
  producer.offset(1)
  cluster.crash(brokers.leaderNode(partition))
  expect(producer.end('commit')).toBe('NONE')
  const folder = salvageAll(cluster)
  const backup = openBackup(folder, backupIds(folder).at(-1)!)
  expect(reportIn(backup.manifest)!.transactions).toMatchObject([
    {
      kind: 'kafka-transaction',
      problem: 'unconfirmed',
      lacking: [{ topic: 'out', partition }],
      having: [{ topic: '$kafka' }],
    },
  ])
  const options = { isConsistent: true, mismatchesMax: 10 }
  expect(matchTransactions(backup, replayMetadata(backup), options).mismatches).toEqual([])
  restore(cluster, folder, 1)
  expect(recordsOf(cluster, 'out', partition)).toMatchObject([{ value: 'a' }])
  expect(brokers.committed()).toBe(1)
})
