// A cluster that was restored into fewer nodes names the topics that lost replicas, and gets the replicas back.

import { needsAttention, statusLines } from '@quorate/cli/cluster/cluster'
import { expect, test } from 'vitest'
import type { TestCluster } from '../../../node/test/node/cluster.ts'
import { GroupRig } from '../../../node/test/node/raw-member.ts'
import { recordsOf, restore } from '../restore-rig.ts'
import { takeBackup } from '../take-backup.ts'

function untilSettled(cluster: TestCluster): void {
  const client = cluster.client('n1')
  const isSettled = (): boolean => {
    cluster.pass(1000)
    const { rebalancing, movesCount, underReplicatedCount } = client.call('status', undefined)
    return !rebalancing && movesCount + underReplicatedCount === 0
  }
  cluster.until('the moves have ended', isSettled, 120_000)
}

test('a rebalance gives topics and dead-letter queues the replicas that they had before the restore', () => {
  const rig = new GroupRig({}, { nodes: 3, topic: { partitions: 1 } })
  const { cluster } = rig
  const status = () => cluster.client('n1').call('status', undefined)
  const replicasOf = (topic: string): number[] =>
    cluster
      .client('n1')
      .call('describe', topic)
      .partitionStates.map(({ replicas }: { replicas: unknown[] }) => replicas.length)
  const failIn = (group: string): void => {
    const member = rig.member(rig.call('join', { topic: 'jobs' }, group).topics[0])
    rig.send(['k'], { value: new TextEncoder().encode(group) })
    member.settle(member.take(), { kind: 'terminal' })
    cluster.pass(3000)
  }
  failIn('g')
  for (const [name, replicas] of Object.entries({ wide: 3, chosen: 3, single: 1 }))
    rig.any().create(name, { partitions: 2, replicas })
  restore(cluster, takeBackup(cluster).backup, 1)
  // A second restore still knows the original numbers, and so does a queue that is created afterwards.
  restore(cluster, takeBackup(cluster).backup, 1)
  failIn('late')
  rig.any().call('alter', 'wide', { retentionMs: 3_600_000 })

  const names =
    '5 topics have fewer replicas than before the restore: jobs (1 of 3), $dlq.g (1 of 3), wide (1 of 3), chosen (1 of 3), $dlq.late (1 of 3)'
  expect(statusLines(status()).slice(1)).toEqual([
    `~ ${names}; add nodes, and then run quorate cluster rebalance`,
  ])

  cluster.join('node-add', 'n2', cluster.client('n1'))
  cluster.untilReady()
  expect(statusLines(status())).toContain(
    `! ${names}; run quorate cluster rebalance while all nodes are up`,
  )
  rig.any().call('alter', 'chosen', { replicas: 1 })
  const { moves } = rig.any().call('rebalance', undefined)
  expect(moves).toHaveLength(5)
  expect(moves[0]).toEqual({ topic: 'jobs', partition: 0, from: ['n1'], to: ['n1', 'n2'] })
  untilSettled(cluster)
  expect(status().reducedTopics).toMatchObject(
    Array(4).fill({ replicas: 2, replicasBeforeRestore: 3 }),
  )

  cluster.join('node-add', 'n3', cluster.client('n1'))
  cluster.untilReady()
  // A rebalance that cannot place the replicas must not make the status forget them.
  cluster.crash('n3')
  cluster.pass(10_000)
  expect(cluster.client('n1').call('rebalance', undefined).moves).toEqual([])
  cluster.pass(5000)
  expect(status()).toMatchObject({ rebalancing: false, reducedTopicsCount: 4 })
  cluster.start('n3')
  cluster.untilReady()
  rig.any().call('rebalance', undefined)
  untilSettled(cluster)
  expect(['jobs', '$dlq.g', '$dlq.late', 'wide'].flatMap(replicasOf)).toEqual([3, 3, 3, 3, 3])
  expect(['chosen', 'single'].flatMap(replicasOf)).toEqual([1, 1, 1, 1])
  expect(status()).not.toHaveProperty('reducedTopics')
  expect(needsAttention(status())).toBe(false)
  expect(recordsOf(cluster, 'jobs').map(({ value }) => value)).toEqual(['g', 'late'])
  expect(cluster.defects).toEqual([])
})
