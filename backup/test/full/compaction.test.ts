// Backups, salvage and restores keep the records that have survived compaction, although their segments are gone.
import { apiSubject, chunksOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { TableRig } from '../../../node/test/compaction/table-rig.ts'
import { backupIds } from '../../src/files/reader.ts'
import { verifyBackup } from '../../src/replay/verify.ts'
import { salvageNode } from '../../src/salvage/salvage.ts'
import { verified } from '../online-rig.ts'
import { recordsOf, restore, salvageAll } from '../restore-rig.ts'
import { backupDisk, takeBackup } from '../take-backup.ts'

function compactedRig(nodes: number): TableRig {
  const rig = new TableRig(nodes)
  rig.write([
    ['cold', 'old'],
    [null, 'no key'],
    ['cold', 'new'],
  ])
  rig.churn(15)
  return rig
}

const tableOf = ({ cluster }: TableRig) => recordsOf(cluster, 'table')

test('a restore brings back exactly the survivors, and later passes cross the gap', () => {
  const rig = compactedRig(1)
  const { cluster } = rig
  const first = takeBackup(cluster).backup
  rig.churn(15)
  const { backup } = takeBackup(cluster, { disk: first.disk, folder: first.folder })
  expect(verified(backup, 'table')!.start.endOffset).toBeGreaterThan(150)
  const table = tableOf(rig)
  expect(table.slice(0, 2)).toEqual([
    { offset: 1, value: 'no key' },
    { offset: 2, value: 'new' },
  ])

  restore(cluster, backup, 3)
  expect(tableOf(rig)).toEqual(table)
  rig.client.call('alter', 'table', { segmentMs: 1000 })
  const { client } = rig
  client.wait(
    client.ask(apiSubject('send', 'table'), chunksOf(Buffer.from('newer')), { 'q-key': 'cold' }),
  )
  cluster.pass(20_000)
  const values = tableOf(rig).map(({ value }) => value.replaceAll('.', ''))
  expect(values).toEqual(['no key', ...Array(10).fill('14'), 'newer'])
})

test('a salvaged node keeps the survivors', () => {
  const rig = compactedRig(1)
  const table = tableOf(rig)
  expect(table.length).toBeLessThan(rig.written.length)
  const folder = salvageAll(rig.cluster)
  expect(verifyBackup(folder, backupIds(folder).at(-1)!).problems).toEqual([])
  restore(rig.cluster, folder, 1)
  expect(tableOf(rig)).toEqual(table)
})

// Guarantee 79.
test('a replica that has a snapshot, but not yet the copies of the survivors, is not salvaged as whole', () => {
  const rig = compactedRig(3)
  const { cluster } = rig
  const away = rig.state().node === 'n3' ? 'n2' : 'n3'
  cluster.crash(away)
  rig.churn(15)
  cluster.pass(15_000)
  // A leader could otherwise send the deleted entries from its cache.
  for (const name of cluster.names) if (name !== away) cluster.stop(name)
  for (const name of cluster.names) cluster.start(name)
  cluster.until(
    'a snapshot is installed',
    () => cluster.events(away, 'snapshot.installed').length > 0,
  )
  for (const name of cluster.names) if (name !== away) cluster.network.cut(away, name)
  cluster.pass(500)
  cluster.crash(away)
  const data = { disk: cluster.node(away).disk.process(), folder: '/data' }
  const options = {
    disk: backupDisk(cluster),
    folder: '/backup',
    data,
    lock: { isHeld: () => true },
  }
  expect(() => salvageNode(options)).toThrow(
    expect.objectContaining({ code: 'QUORATE_BACKUP_INCOMPLETE' }),
  )
  expect(salvageNode({ ...options, partial: true }).report.partitions).toMatchObject([
    { topic: 'table', state: 'missing', reason: expect.stringContaining('lacks the copies') },
  ])
})
