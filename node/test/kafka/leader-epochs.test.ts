// Tests the leader epochs that consumers bring along from a deleted topic or from another cluster.
import { expect, test } from 'vitest'
import { kafkaErrors as errors } from '../../src/api/kafka-errors.ts'
import { batchOf } from '../node/client.ts'
import { checkedCluster } from '../node/per-test.ts'
import { KafkaTestClient } from './support.ts'

function start() {
  const cluster = checkedCluster('kafka-leader-epochs', 1, { kafka: true })
  cluster.client('n1').create('t')
  cluster.pass(200)
  const kafka = new KafkaTestClient(cluster)
  kafka.produce('t', batchOf({ values: ['a', 'b'] }))
  const { topics } = kafka.request('Metadata', { topics: [{ name: 't' }] })
  return { kafka, epoch: topics[0]!.partitions[0]!.leaderEpoch }
}

test('a position beyond the end is out of range, and is never reported as truncated', () => {
  const { kafka, epoch } = start()
  const position = 20
  for (const leaderEpoch of [epoch - 1, epoch, epoch + 1]) {
    const partitions = [{ partition: 0, currentLeaderEpoch: epoch, leaderEpoch }]
    const { topics } = kafka.request('OffsetForLeaderEpoch', {
      topics: [{ topic: 't', partitions }],
    })
    expect(topics[0]!.partitions).toMatchObject([{ errorCode: errors.NONE, leaderEpoch }])
    expect(topics[0]!.partitions[0]!.endOffset).toBeGreaterThanOrEqual(position)
  }
  expect(kafka.fetch('t', [position])).toMatchObject([{ errorCode: errors.OFFSET_OUT_OF_RANGE }])
})

test('a committed offset is returned without an epoch that its partition has not reached', () => {
  const { kafka, epoch } = start()
  kafka.request('FindCoordinator', { coordinatorKeys: ['g'] })
  const readBack = (committedLeaderEpoch: number) => {
    const partitions = [{ partitionIndex: 0, committedOffset: 1, committedLeaderEpoch }]
    const topics = [{ name: 't', partitions }]
    kafka.request('OffsetCommit', { groupId: 'g', memberId: '', topics })
    return kafka.request('OffsetFetch', { groupId: 'g', topics: null }, 7).topics[0]!.partitions[0]
  }
  expect([epoch, epoch + 1].map(readBack)).toMatchObject([
    { committedOffset: 1, committedLeaderEpoch: epoch },
    { committedOffset: 1, committedLeaderEpoch: -1 },
  ])
})
