// What a journal adds to a salvaged backup, and pruning beside a running journal, in simulated clusters.
import { reportLines } from '@quorate/cli/backup/report-text'
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { replaceFileSync } from '@quorate/node/storage/folder/checked-text'
import { expect, test } from 'vitest'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { readWhole } from '../src/files/catalog.ts'
import { type BackupFolder, dataPath } from '../src/files/layout.ts'
import { openBackup } from '../src/files/reader.ts'
import { journalNames, lastPointName, objectPath } from '../src/journal/names.ts'
import { choosePoint } from '../src/journal/points.ts'
import { type SalvageResult, salvageNode } from '../src/salvage/salvage.ts'
import { createOn, fill, kib, verified } from './online-rig.ts'
import { recordsOf, restore, scratchOf } from './restore-rig.ts'
import { takeBackup } from './take-backup.ts'
import { startJournal, verifiedPoint } from './take-journal.ts'

/**
 * Returns a cluster whose topic has 2 records in the backup, 3 on n3, 5 at the point `middle`, and 7 at the point `last`.
 * The nodes n1 and n2 have one more.
 */
function lostSite() {
  const cluster = TestCluster.ready('journal-salvage', 3)
  const client = cluster.client('n1')
  createOn(cluster, client, 'orders', ['n1', 'n2', 'n3'])
  fill(client, 'orders', 2)
  const journal = startJournal(cluster)
  const pointWith = (count: number): string => {
    fill(client, 'orders', count)
    journal.nextPoint()
    return lastPointName(journal)!
  }
  journal.nextPoint()
  pointWith(1)
  cluster.crash('n3')
  const [middle, last] = [pointWith(2), pointWith(2)]
  journal.stop()
  fill(client, 'orders', 1)
  for (const name of ['n1', 'n2']) cluster.crash(name)
  const from = { disk: journal.disk, folder: journal.folder }
  const salvage = (node: string): SalvageResult & { readonly records: number } => {
    const data = { disk: cluster.node(node).disk.process(), folder: dataFolder }
    const lock = { isHeld: () => true }
    const result = salvageNode({ ...from, data, lock, keep: 1, scratch: scratchOf(cluster) })
    expect(choosePoint(from)).toEqual({ base: result.backup })
    return { ...result, records: verified(result.backup, 'orders')!.end.endOffset }
  }
  return { cluster, from, middle, last, salvage }
}

/** Changes one byte of a file, and returns the function that undoes that. */
function damage(from: BackupFolder, path: string, at: number): () => void {
  const bytes = readWhole(from, path)
  replaceFileSync(from.disk, path, bytes.with(at, bytes.at(at)! ^ 1))
  return () => replaceFileSync(from.disk, path, bytes)
}

test('a survivor that is behind gets the records of the latest point, and a further one adds its own', () => {
  const { cluster, from, last, salvage } = lostSite()
  const first = salvage('n3')
  expect(first).toMatchObject({ records: 7, journal: { point: last, problems: [] } })
  expect(reportLines(first.report).join('\n')).toMatch(/restore point 20\S+Z/)
  expect(salvage('n1')).toMatchObject({ records: 8, report: { nodes: ['n3', 'n1'] } })
  restore(cluster, from, 1)
  expect(recordsOf(cluster, 'orders')).toHaveLength(8)
})

test.each([
  ['body', 100],
  ['header', -1],
])(
  'after damage to the %s of an object, the last good point is used until it is repaired',
  (_, at) => {
    const { from, middle, last, salvage } = lostSite()
    const repair = damage(from, objectPath(from, last), at)
    expect(salvage('n3')).toMatchObject({
      records: 5,
      journal: { point: middle, problems: [expect.stringContaining(last)] },
    })
    repair()
    expect(salvage('n3')).toMatchObject({ records: 7, journal: { point: last, problems: [] } })
  },
)

test('a survivor is salvaged although the backup on which the journal builds lacks a file', () => {
  const { from, salvage } = lostSite()
  const { sha256 } = openBackup(from).manifest.shards[1]!.files[0]!
  from.disk.removeSync(dataPath(from, sha256))
  expect(salvage('n1')).toMatchObject({
    records: 8,
    journal: { problems: [expect.stringContaining(`${sha256} is missing`)] },
  })
})

test('a journal that ended before the latest backup is neither used nor reported', () => {
  const cluster = TestCluster.ready('journal-ended', 1)
  const client = cluster.client('n1')
  const journal = startJournal(cluster)
  journal.nextPoint()
  client.create('deleted')
  journal.finish()
  client.call('delete', 'deleted')
  const { disk, folder } = takeBackup(cluster, { disk: journal.disk, keep: 1 }).backup
  cluster.crash('n1')
  const data = { disk: cluster.node('n1').disk.process(), folder: dataFolder }
  const options = { disk, folder, data, lock: { isHeld: () => true }, scratch: scratchOf(cluster) }
  expect(salvageNode(options).journal).toEqual({ point: undefined, problems: [] })
})

test('a partial backup takes a lost partition from the journal, also after retention has overtaken that', () => {
  const cluster = TestCluster.ready('journal-partial', 3)
  const client = cluster.client('n1')
  client.create('orders', { replicas: 1, segmentBytes: 16 * kib, retentionBytes: 64 * kib })
  const holder = client.leaderOf('orders', 0)
  const first = startJournal(cluster)
  first.nextPoint()
  first.stop()
  const { disk, folder } = first
  fill(client, 'orders', 30, 8 * kib)
  cluster.pass(20_000)
  const second = startJournal(cluster, { disk })
  second.nextPoint()
  second.stop()
  expect(second.backups).toBe(0)
  cluster.crash(holder)
  cluster.pass(5000)
  const { backup, journal } = takeBackup(cluster, {
    disk,
    partial: true,
    scratch: scratchOf(cluster),
  })
  const { start, end } = verified(backup, 'orders')!
  expect([start.index > 0, end.endOffset]).toEqual([true, 30])
  expect(journal).toEqual({ point: lastPointName(first), problems: [] })
  expect(choosePoint({ disk, folder })).toEqual({ base: backup })
})

test('plain backups with --keep 1 prune the journal, also of a deleted topic, while it is being written', () => {
  const cluster = TestCluster.ready('journal-pruned', 1)
  const client = cluster.client('n1')
  client.create('orders')
  const journal = startJournal(cluster)
  journal.nextPoint()
  for (let round = 1; round <= 3; round += 1) {
    client.create('brief')
    for (const topic of ['brief', 'orders']) fill(client, topic, 1)
    journal.nextPoint()
    client.call('delete', 'brief')
    journal.nextPoint()
    takeBackup(cluster, { disk: journal.disk, keep: 1 })
    expect([...journalNames(journal)]).toHaveLength(1)
    fill(client, 'orders', 1)
    journal.nextPoint()
    expect(verifiedPoint(cluster, journal).manifest.shards[1]!.end.endOffset).toBe(2 * round)
  }
  expect(journal.warnings).toEqual([])
  journal.stop()
})
