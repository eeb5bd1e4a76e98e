// A node catches up on many partitions over a link that is slower than its peers' disks.
import { expect, test } from 'vitest'
import { TestCluster } from '../../node/cluster.ts'

const partitions = 96
const values = Array.from({ length: 2 }, () => 'x'.repeat(100_000))
const batchesEach = 6
const bytesPerMs = 20_000

test('the leaders read no more than their links carry, and keep the links busy', () => {
  const cluster = TestCluster.ready('catch-up', 3)
  const client = cluster.client('n1')
  const topicId = client.create('bulk', { partitions })
  cluster.crash('n3')
  cluster.pass(3000)
  const states = () => client.call('describe', 'bulk').partitionStates
  const clients: Record<string, typeof client> = { n1: client, n2: cluster.client('n2') }
  for (const { partition, leader } of states())
    for (let batch = 0; batch < batchesEach; batch += 1) {
      cluster.pass(20)
      expect(clients[leader]!.write({ topicId, partition, values })[0]).not.toHaveProperty('error')
    }
  const ofLinksToN3 = (metric: string) =>
    ['n1', 'n2'].map((name) => {
      const line = new RegExp(`^${metric}{peer="n3",channel="bulk"} (\\d+)`, 'm')
      return Number(line.exec(cluster.node(name).broker!.metrics.render())![1])
    })

  for (const name of ['n1', 'n2']) cluster.network.slow(name, 'n3', bytesPerMs)
  cluster.start('n3')
  const { nowMs: startMs } = cluster.simulation
  const hasCaughtUp = ({ replicas }: { replicas: { endOffset: number }[] }) =>
    replicas.every(({ endOffset }) => endOffset === batchesEach * values.length)
  let queuedBytes = 0
  while (!states().every(hasCaughtUp) && cluster.simulation.nowMs < startMs + 30_000) {
    cluster.pass(100)
    queuedBytes = Math.max(queuedBytes, ...ofLinksToN3('quorate_mesh_queued_bytes'))
  }

  const totalBytes = partitions * batchesEach * values.join('').length
  const sentBytes = ofLinksToN3('quorate_mesh_bytes_total')
  expect(queuedBytes).toBeLessThan(8 * 1024 * 1024)
  expect((sentBytes[0]! + sentBytes[1]!) / totalBytes).toBeCloseTo(1, 1)
  const busyMs = Math.max(...sentBytes) / bytesPerMs
  expect(cluster.simulation.nowMs - startMs).toBeLessThan(1.2 * busyMs)
  expect(cluster.defects).toEqual([])
})
