// A machine that is given the data folder of its neighbour, as when a disk is cloned, runs as a second
// process of that node.

import { restoreSnapshot, snapshotOf } from '@quorate/laboratory/simulator/devices/disk-snapshot'
import { expect, test } from 'vitest'
import { TestCluster } from './cluster.ts'

test('an older copy of a node that runs is refused, and the others serve', () => {
  const cluster = TestCluster.ready('copied-folder', 3)
  const client = cluster.client('n1')
  client.create('orders', { partitions: 1 })
  const offsets = (count: number) =>
    Array.from({ length: count }, () => client.produce('orders', 'a').offset)
  expect(offsets(2)).toEqual([0, 1])
  cluster.pass(15_000)
  const image = snapshotOf(cluster.node('n2').disk, '/data')!
  cluster.pass(25_000)
  expect(offsets(2)).toEqual([2, 3])

  cluster.crash('n3', 'power')
  restoreSnapshot(cluster.node('n3').disk, '/data', image)
  const listen = cluster.node('n3').address
  cluster.start('n3', { bind: () => ({ listen, advertise: undefined }) })
  cluster.pass(10_000)
  expect(cluster.names.filter((name) => cluster.isReady(name))).toEqual(['n1', 'n2'])
  expect(cluster.events('n3', 'mesh.link-up')).toEqual([])
  const [refusal] = cluster.events('n3', 'mesh.link-failed')
  expect(refusal!.fields).toMatchObject({ code: 'QUORATE_WRONG_NODE' })
  expect(offsets(2)).toEqual([4, 5])
  expect(cluster.defects).toEqual([])
})
