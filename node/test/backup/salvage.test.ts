import { expect, test } from 'vitest'
import { salvageNode } from '../../src/backup/salvage/salvage.ts'
import { verifyBackup } from '../../src/backup/replay/verify.ts'
import { TestCluster } from '../node/cluster.ts'
import { backupDisk } from './take-backup.ts'

test('a survivor gives a backup that verifies', () => {
  const cluster = TestCluster.ready('salvage', 3)
  const client = cluster.client('n1')
  client.create('orders', { segmentBytes: 16384, retentionBytes: 65536 })
  for (let at = 0; at < 30; at += 1) client.produce('orders', 'x'.repeat(4000))
  cluster.pass(5000)
  cluster.crash('n1')
  const data = { disk: cluster.node('n1').disk.process(), folder: '/data' }
  const lock = { isHeld: () => true }
  const { backup, report } = salvageNode({ disk: backupDisk(cluster), folder: '/b', data, lock })
  expect(backup.manifest.shards[1]!.start.index).toBeGreaterThan(0)
  expect(report.partitions).toMatchObject([{ lastOffset: 29, state: 'whole', node: 'n1' }])
  expect(verifyBackup(backup, backup.manifest.id).problems).toEqual([])
})
