// Topics for which two replicas are requested, and what Kafka's reassignment APIs say about them.
import { expect, test } from 'vitest'
import { batchOf } from '../node/client.ts'
import type { TestCluster } from '../node/cluster.ts'
import { checkedCluster } from '../node/per-test.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'
import { Brokers } from './transactions-rig.ts'

const diagnosis = (cluster: TestCluster, name: string) =>
  cluster.client().call('diagnose', undefined, { name }).diagnoses[0]

test('a Kafka request for two replicas gets three, so every partition survives a failure', () => {
  const cluster = checkedCluster('two-replicas', 3, { kafka: true })
  const kafka = new TopicsClient(cluster)
  for (const validateOnly of [true, false])
    expect(
      kafka.create('t', {}, { numPartitions: 3, replicationFactor: 2 }, validateOnly),
    ).toMatchObject({ errorCode: 0, replicationFactor: 3 })
  expect(diagnosis(cluster, 't')).toMatchObject({ verdict: 'healthy', also: [] })
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, replicas: [1, 2] }] }]
  expect(kafka.request('AlterPartitionReassignments', { topics }).errorMessage).toContain(
    'three replicas if two are requested',
  )
  cluster.crash('n3')
  cluster.pass(4000)
  for (const partition of [0, 1, 2]) {
    const leader = new Brokers(cluster, 't').leader(partition)
    expect(errorIn(leader.produce('t', batchOf({ values: ['a'] }), partition))).toBe('NONE')
  }
})

test('a native request gets its two replicas, and doctor says how to add the third', () => {
  const cluster = checkedCluster('two-native', 3, { kafka: true })
  const native = cluster.client('n1')
  native.create('t', { replicas: 2 })
  cluster.pass(500)
  expect(diagnosis(cluster, 't')).toMatchObject({
    verdict: 'two-replicas',
    advice: expect.stringMatching(/^run `quorate topic alter t --replicas 3`/),
  })
  const kafka = new TopicsClient(cluster)
  const moves = () => kafka.request('ListPartitionReassignments', {}).topics
  expect(moves()).toEqual([])
  native.call('alter', 't', { replicas: 3 })
  cluster.until('the third replica is being added', () => moves().length > 0)
  cluster.until('the third replica has been added', () => moves().length === 0)
  expect(kafka.topic('t').partitions[0]!.replicaNodes).toHaveLength(3)
  expect(diagnosis(cluster, 't').verdict).toBe('healthy')
})

test('a cluster of two nodes gives two replicas, which doctor only remarks on', () => {
  const cluster = checkedCluster('two-nodes', 2, { kafka: true })
  expect(
    new TopicsClient(cluster).create('t', {}, { replicationFactor: 2 }).replicationFactor,
  ).toBe(2)
  expect(diagnosis(cluster, 't')).toMatchObject({
    verdict: 'healthy',
    also: [{ verdict: 'two-replicas', advice: expect.stringContaining('add a third node') }],
  })
})
