import { expect, test } from 'vitest'
import { TestCluster } from './cluster.ts'

test('nodes that stop at the same time do not keep passing their leaderships to each other', () => {
  const cluster = TestCluster.ready('together', 3)
  cluster.client('n1').create('orders', { partitions: 6 })
  cluster.pass(1000)
  const fromMs = cluster.simulation.nowMs
  const running = new Set(cluster.names)
  for (const name of cluster.names) {
    cluster.node(name).broker!.stop(() => running.delete(name))
    cluster.pass(30)
  }
  cluster.until('all nodes have stopped', () => running.size === 0)
  expect(cluster.simulation.nowMs - fromMs).toBeLessThan(2000)
  expect(cluster.defects).toEqual([])
})
