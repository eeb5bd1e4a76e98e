import { expect, test, vi } from 'vitest'
import { MetadataMachine } from '../../../src/metadata/machine.ts'
import { TestCluster } from '../../node/cluster.ts'

/** Replaces n3, and returns when the first of 200 partitions has reported its new replica to the metadata log. */
function beginReplacement(seed: string) {
  const cluster = TestCluster.ready(seed, 3)
  const client = cluster.client('n2')
  client.create('wide', { partitions: 200 })
  const moving = (): number =>
    cluster
      .client()
      .call('describe', 'wide')
      .partitionStates.filter(({ removing }: { removing?: unknown[] }) => removing?.length).length
  cluster.crash('n3', 'power')
  cluster.pass(5000)
  cluster.join('node-replace', 'n3', client)
  // With slow disks, a metadata commit takes about 100 ms. One commit for each of the 200 partitions would take 20 s.
  for (const name of cluster.names) cluster.node(name).disk.slow(100)
  for (let steps = 0; steps < 600 && moving() === 200; steps += 1) cluster.pass(100)
  expect(moving()).toBeGreaterThan(100)
  return { cluster, client, moving }
}

test('the metadata log records the replacement of many replicas in few writes, and serves clients meanwhile', () => {
  const { cluster, client, moving } = beginReplacement('many-reports')
  using applied = vi.spyOn(MetadataMachine.prototype, 'apply')
  const askedMs = cluster.simulation.nowMs
  client.call('create', 'other', { partitions: 1 })
  expect(cluster.simulation.nowMs - askedMs).toBeLessThan(1000)
  cluster.pass(3000)
  expect(moving()).toBe(0)
  // The reports must not fill n2's table of stored replies, which deduplicates its retried requests.
  const { requests } = (applied.mock.contexts.at(-1) as MetadataMachine).state
  expect(requests.get('n2')?.length).toBeLessThan(10)
  expect(cluster.defects).toEqual([])
})

test('a replacement finishes although the metadata leader restarts while it commits the reports', () => {
  const { cluster, client, moving } = beginReplacement('interrupted-reports')
  const leader = client.call('status', undefined).metadataLeader
  cluster.crash(leader)
  cluster.start(leader)
  cluster.untilReady()
  for (let seconds = 0; seconds < 30 && moving() > 0; seconds += 1) cluster.pass(1000)
  expect(moving()).toBe(0)
  expect(cluster.defects).toEqual([])
})

test('the nodes stay ready while they create the replicas of a new topic', () => {
  const cluster = TestCluster.ready('ready-while-creating', 3)
  const client = cluster.client('n2')
  const unready = new Set<string>()
  const pending = client.askJson('create', 'orders', { partitions: 20 })
  for (let ms = 0; ms < 500; ms += 1) {
    cluster.pass(1)
    for (const name of cluster.names) if (!cluster.isReady(name)) unready.add(name)
  }
  expect(JSON.parse(client.wait(pending).text)).toMatchObject({ partitions: 20 })
  expect([...unready]).toEqual([])
})
