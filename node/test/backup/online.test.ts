import { expect, test } from 'vitest'
import { verifyBackup } from '../../src/backup/replay/verify.ts'
import { TestCluster } from '../node/cluster.ts'
import { takeBackup } from './take-backup.ts'

test('a backup contains every acknowledged record, and a second one reads only what is new', () => {
  const cluster = TestCluster.ready('online-backup', 3)
  const client = cluster.client('n1')
  client.create('orders', { partitions: 2 })
  for (let at = 0; at < 10; at += 1)
    client.produce('orders', 'x'.repeat(1000), { 'q-partition': '0' })
  const { backup } = takeBackup(cluster)
  expect(verifyBackup(backup, backup.manifest.id).problems).toEqual([])
  expect(backup.manifest.shards.map(({ end }) => end.endOffset)).toEqual([0, 10, 0])
  expect(takeBackup(cluster, { disk: backup.disk }).readBytes).toBe(0)
})
