// A Fetch with `min_bytes`.
import { expect, test, vi } from 'vitest'
import { LogBrowser } from '../../src/partition/reading/log-browser.ts'
import { batchOf } from '../node/client.ts'
import { checkedCluster } from '../node/per-test.ts'
import { KafkaTestClient } from './support.ts'
import { errorIn } from './topics-rig.ts'

const batch = batchOf({ values: ['x'.repeat(100)] })
const size = batch.byteLength

function start(nodes = 1, partitions = 2) {
  const cluster = checkedCluster('fetch-minimum', nodes, { kafka: true })
  cluster.client('n1').create('t', { partitions })
  cluster.pass(500)
  const leader = cluster.client('n1').leaderOf('t')
  const [consumer, producer] = [0, 1].map(() => new KafkaTestClient(cluster, leader))
  const send = (partition = 0) => expect(producer!.produce('t', batch, partition).errorCode).toBe(0)
  return { cluster, leader, consumer: consumer!, send }
}

const counts = (results: { values: string[] }[]) => results.map(({ values }) => values.length)

test('a fetch waits until its partitions have the minimum together, and does not read after each append', () => {
  const { cluster, consumer, send } = start()
  send(0)
  const reads = vi.spyOn(LogBrowser.prototype, 'read')
  const pending = consumer.askFetch('t', [0, 0], { maxWaitMs: 30_000, minBytes: 20 * size })
  cluster.pass(100)
  for (let count = 1; count < 19; count += 1) send(count % 2)
  cluster.pass(100)
  expect(pending.response).toBeUndefined()
  send(1)
  expect(counts(consumer.fetched(pending, 50))).toEqual([10, 10])
  expect(reads).toHaveBeenCalledTimes(3)
  reads.mockRestore()
})

test('a fetch returns what it has when its wait ends, which counts from its arrival', () => {
  const { cluster, consumer, send } = start()
  const pending = consumer.askFetch('t', [0, 0], { maxWaitMs: 1000, minBytes: size + 1 })
  cluster.pass(600)
  send()
  cluster.pass(300)
  expect(pending.response).toBeUndefined()
  expect(counts(consumer.fetched(pending, 150))).toEqual([1, 0])
})

test('a fetch does not wait if it has enough, has an error, or can take no more from a partition', () => {
  const { cluster, consumer, send } = start()
  for (let count = 0; count < 3; count += 1) send()
  const ask = (offsets: number[], limits: object) =>
    consumer.askFetch('t', offsets, { maxWaitMs: 30_000, minBytes: 1e6, ...limits })
  const atOnce = (offsets: number[], limits: object) => consumer.fetched(ask(offsets, limits), 50)
  expect(counts(atOnce([0, 0], { minBytes: 3 * size }))).toEqual([3, 0])
  expect(counts(atOnce([0, 0], { partitionMaxBytes: size + 1 }))).toEqual([1, 0])
  expect(counts(atOnce([0, 0], { maxBytes: size + 1 }))).toEqual([1, 0])
  expect(atOnce([0, 9], {}).map(errorIn)).toEqual(['NONE', 'OFFSET_OUT_OF_RANGE'])
  const filling = ask([2, 0], { partitionMaxBytes: size + 1 })
  cluster.pass(100)
  expect(filling.response).toBeUndefined()
  send()
  expect(counts(consumer.fetched(filling, 50))).toEqual([1, 0])
})

test('a fetch that waits for its minimum is answered when the node stops leading', () => {
  const { cluster, leader, consumer, send } = start(3, 1)
  send()
  const pending = consumer.askFetch('t', [0], { maxWaitMs: 30_000, minBytes: 1e6 })
  cluster.pass(100)
  for (const other of cluster.names) if (other !== leader) cluster.network.cut(leader, other)
  expect(errorIn(consumer.wait(pending, 10_000))).toBe('NOT_LEADER_OR_FOLLOWER')
})
