// A standby prepares a data directory pass by pass, and a format turns it into the same node as a plain restore.
import { SimulatedBucket } from '@quorate/laboratory/simulator/devices/simulated-bucket'
import { latestLevel } from '@quorate/node/limits/level'
import { encodeCheckedText, replaceFileSync } from '@quorate/node/storage/folder/checked-text'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { TestClient } from '../../node/test/node/client.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import type { BackupFolder } from '../src/files/layout.ts'
import { backupIds } from '../src/files/reader.ts'
import { objectPath } from '../src/journal/names.ts'
import { StallWatch, stallMs } from '../src/standby/stall-watch.ts'
import { fill, kib } from './online-rig.ts'
import { recordsOf, restore, restorePlan, salvageAll, startAll } from './restore-rig.ts'
import { failureOf } from './source-logs.ts'
import { expectSameTakeover, logsOf, preparedGroups, Site, takeOver } from './standby-rig.ts'
import { backupDisk, takeBackup } from './take-backup.ts'
import { startJournal, type TestJournal } from './take-journal.ts'

let cluster: TestCluster
let client: TestClient
let site: Site

beforeEach(() => {
  cluster = TestCluster.ready('standby', 1)
  client = cluster.client('n1')
  client.create('orders', { segmentBytes: 16 * kib })
  fill(client, 'orders', 5, 7 * kib)
  site = new Site(cluster)
})
afterEach(() => expect(cluster.defects).toEqual([]))

const planOf = (from: BackupFolder, atMs?: number, nodes = 1) =>
  restorePlan(cluster, from, nodes, { atMs }).plan
const expectSame = (from: BackupFolder, atMs?: number): Site =>
  expectSameTakeover(cluster, site, from, planOf(from, atMs))
const dataReads = ({ reads }: Site): string[] => reads.filter((path) => path.includes('/data/'))
const segments = (): string[] => site.files(preparedGroups).filter((path) => path.includes('/seg-'))

function pointWith(journal: TestJournal, count: number, topic = 'orders'): number {
  fill(client, topic, count, 7 * kib)
  return journal.nextPoint()
}

test('a standby follows a directory that has only backups, and the takeover reads none of their records', () => {
  const from = takeBackup(cluster).backup
  site.pass(from)
  fill(client, 'orders', 3, 7 * kib)
  const { manifest } = takeBackup(cluster, { disk: from.disk }).backup
  expect(site.pass(from)).toMatchObject({
    backupId: manifest.id,
    timeMs: manifest.timeMs,
    partitions: 1,
  })
  const ofMetadata = manifest.shards[0]!.files.map(({ sha256 }) => `/backup/data/${sha256}`)
  expect(dataReads(expectSame(from))).toEqual(ofMetadata)
})

describe('with a journal', () => {
  let journal: TestJournal
  let firstMs: number
  beforeEach(() => {
    journal = startJournal(cluster)
    firstMs = pointWith(journal, 1)
  })

  test('a pass reads only the new objects, and changes no file of an idle partition', () => {
    client.create('idle')
    pointWith(journal, 1, 'idle')
    site.pass(journal)
    const old = journal.objects.map((name) => objectPath(journal, name))
    const timeMs = pointWith(journal, 1)
    site.reads.length = 0
    const idle = /\/\d+-0/.exec(segments().at(-1)!)![0]
    for (const operation of ['write', 'sync', 'name'] as const)
      site.device.fail({ operation, path: new RegExp(idle), code: 'EIO' })
    site.device.fail({ operation: 'open', path: new RegExp(`groups${idle}`), code: 'EIO' })
    // Sizes are the only thing that a pass takes from older objects.
    for (const path of old) {
      const file = journal.disk.openSync(path, 'write')
      file.writeSync(new Uint8Array(file.sizeSync()), 0)
      file.close()
    }
    expect(site.pass(journal).timeMs).toBe(timeMs)
    expect(dataReads(site)).toEqual([])
  })

  test('a standby that is behind fetches the rest, and its cluster has every record', () => {
    site.pass(journal)
    client.create('later')
    fill(client, 'later', 2)
    pointWith(journal, 4)
    journal.stop()
    expect(dataReads(expectSame(journal))).toEqual([])
    takeOver(cluster, site, journal, planOf(journal, undefined, 3), 2)
    startAll(cluster)
    expect([recordsOf(cluster, 'orders').length, recordsOf(cluster, 'later').length]).toEqual([
      10, 2,
    ])
  })

  test('a standby that is ahead drops every segment beyond the point, and keeps those before it', () => {
    const times = [firstMs, pointWith(journal, 1), pointWith(journal, 1), pointWith(journal, 3)]
    client.create('later')
    pointWith(journal, 4)
    site.pass(journal)
    const first = site.files('/data.standby/data').find((path) => path.includes('/seg-'))!
    for (const atMs of times) expectSame(journal, atMs)
    const plan = planOf(journal, times[3])
    // The format would fail if it deleted the first segment.
    site.device.fail({ operation: 'name', path: new RegExp(first.slice(-20)), code: 'EIO' })
    site.format(journal, plan)
    expect(logsOf(site)).toHaveLength(2)
  })

  test('both paths delete what retention has deleted as they go, and an earlier point gets it back', () => {
    expect(client.call('alter', 'orders', { retentionBytes: 64 * kib }).error).toBeUndefined()
    site.pass(journal)
    for (let round = 0; round < 20; round += 1) {
      pointWith(journal, 4)
      cluster.pass(12_000)
    }
    journal.nextPoint()
    const plain = new Site(cluster)
    // The journal has 560 KiB of records, and each machine has room for less.
    plain.device.capacityBytes = site.device.capacityBytes = 400 * kib
    site.pass(journal, { stepBytes: 1 })
    plain.format(journal, planOf(journal), 'n1', { stepBytes: 1 })
    expect(segments().length).toBeLessThan(7)
    expect(logsOf(expectSame(journal))[1]!.start.index).toBeGreaterThan(30)
    expect(logsOf(expectSame(journal, firstMs))[1]!.start.index).toBe(0)
  })

  test('a deleted topic is deleted at the standby, and a restore of an earlier point has it', () => {
    site.pass(journal)
    client.call('delete', 'orders')
    journal.nextPoint()
    site.pass(journal)
    expect(site.files('/data.standby')).toEqual(['/data.standby/metadata', '/data.standby/standby'])
    expect(logsOf(expectSame(journal, firstMs))).toHaveLength(2)
  })

  test('a standby continues across a new backup, and after the journal before it has been pruned', () => {
    site.pass(journal)
    const late = site.copy()
    pointWith(journal, 2)
    fill(client, 'orders', 1)
    takeBackup(cluster, { disk: journal.disk, hasJournal: true })
    site.pass(journal)
    pointWith(journal, 2)
    expectSame(journal)
    for (const name of journal.objects.slice(0, 2))
      journal.disk.removeSync(objectPath(journal, name))
    expectSameTakeover(cluster, late, journal, planOf(journal))
  })

  test('damage in the journal is named, and the prepared files stay', () => {
    site.pass(journal)
    const before = site.files('/data.standby')
    pointWith(journal, 2)
    const lost = objectPath(journal, journal.objects.at(-1)!)
    pointWith(journal, 2)
    journal.disk.removeSync(lost)
    expect(failureOf(() => site.pass(journal))).toContain(`${lost} is missing`)
    expect(site.files('/data.standby')).toEqual(before)
  })

  test('a node keeps only its own partitions, and another plan can follow a failed format', () => {
    client.create('wide', { partitions: 3, replicas: 1 })
    journal.nextPoint()
    site.pass(journal)
    site.device.fail({ operation: 'open', path: /manifest/, code: 'ENOSPC' })
    expect(failureOf(() => site.format(journal, planOf(journal, undefined, 4), 'n2'))).toContain(
      'QUORATE_DISK_FULL',
    )
    expect(site.disk.listSync('/data.standby/data')).toEqual(['groups'])
    const taken = expectSameTakeover(cluster, site, journal, planOf(journal, undefined, 2), 'n1')
    expect([logsOf(taken).length, dataReads(taken)]).toEqual([3, []])
    pointWith(journal, 1)
    site.pass(journal)
    expect(dataReads(expectSame(journal))).toEqual([])
  })

  test('a pass that finds the disk full is continued by the next one', () => {
    pointWith(journal, 8)
    site.device.capacityBytes = 80 * kib
    expect(failureOf(() => site.pass(journal))).toMatch(/^QUORATE_DISK_FULL.*data\.standby/)
    expect(site.device.open.size).toBe(0)
    site.device.capacityBytes = Number.POSITIVE_INFINITY
    site.pass(journal)
    expectSame(journal)
  })

  test('a salvaged backup can be the source or the target', () => {
    site.pass(journal)
    journal.stop()
    fill(client, 'orders', 4, 7 * kib)
    salvageAll(cluster, journal)
    expectSame(journal)
    expect(site.pass(journal).isSalvaged).toBe(true)
    expectSame(journal)
    expectSame(journal, firstMs)
  })

  test('a standby follows a cluster that was restored from its own, and drops the lost history', () => {
    pointWith(journal, 9)
    site.pass(journal)
    journal.stop()
    restore(cluster, journal, 1, firstMs)
    client = cluster.client('n1')
    const next = startJournal(cluster)
    next.nextPoint()
    pointWith(next, 12)
    expectSame(next)
    site.pass(next)
    expectSame(next)
    expect(failureOf(() => site.pass(journal))).toContain('QUORATE_WRONG_CLUSTER')
  })
})

test('a standby follows a bucket whose requests fail and stall', () => {
  const { simulation } = cluster
  const bucket = new SimulatedBucket({
    name: 'acme',
    scheduler: simulation,
    random: simulation.random,
  })
  const journal = startJournal(cluster, bucket.process('prod'))
  pointWith(journal, 2)
  bucket.faults = {
    failShare: 0.2,
    lostReplyShare: 0.1,
    stallShare: 0.1,
    only: ({ kind }) => kind !== 'put',
  }
  site.pass(bucket.process('prod'))
  for (const count of [3, 1, 2]) pointWith(journal, count)
  expect(site.pass(bucket.process('prod'), { stepBytes: 1 }).timeMs).toBe(journal.pointMs)
  pointWith(journal, 1)
  expect(dataReads(expectSame(bucket.process('prod')))).toEqual([])
  expect(bucket.counters.faults).toBeGreaterThan(5)
})

describe('prepared files that cannot be used are refused and kept', () => {
  let from: BackupFolder
  beforeEach(() => {
    from = takeBackup(cluster).backup
    site.pass(from)
  })

  function expectRefusal(run: () => unknown, text: RegExp): void {
    const before = site.files('/data.standby')
    expect(failureOf(run)).toMatch(text)
    expect(site.files('/data.standby')).toEqual(before)
  }

  test('those of another cluster', () => {
    const other = TestCluster.ready('other', 1)
    const foreign = takeBackup(other).backup
    const text = new RegExp(
      `^QUORATE_WRONG_CLUSTER.*prepared from cluster ${cluster.plan.clusterId}`,
    )
    expectRefusal(() => site.pass(foreign), text)
    expectRefusal(() => site.format(foreign, restorePlan(other, foreign, 1).plan), text)
  })

  test('those of a newer version, but not those of an older one', () => {
    const mark = (fields: object) => {
      const marker = {
        magic: 'quorate-standby',
        formatVersion: 1,
        clusterId: cluster.plan.clusterId,
      }
      replaceFileSync(
        site.disk,
        '/data.standby/standby',
        encodeCheckedText({ ...marker, ...fields }),
      )
    }
    for (const fields of [{ level: latestLevel + 1 }, { formatVersion: 2 }]) {
      mark(fields)
      expectRefusal(() => site.pass(from), /^QUORATE_FORMAT_VERSION.*newer version/)
      expectRefusal(() => site.format(from, planOf(from)), /^QUORATE_FORMAT_VERSION.*newer version/)
    }
    mark({ level: latestLevel - 1 })
    expectSame(from)
  })

  test('those for a backup that is gone, a wrong node, or a data directory that is in use', () => {
    const plan = planOf(from)
    const empty = { disk: backupDisk(cluster), folder: '/backup' }
    expect(backupIds(empty)).toEqual([])
    expectRefusal(() => site.pass(empty), /^QUORATE_BACKUP_NOT_FOUND/)
    expectRefusal(() => site.format(empty, plan), /^QUORATE_BACKUP_NOT_FOUND/)
    expectRefusal(() => site.format(from, plan, 'n9'), /has no node n9/)
    for (const path of ['/data', '/data/wal']) site.disk.makeFolderSync(path)
    expectRefusal(() => site.pass(from), /^QUORATE_DATA_EXISTS/)
    expectRefusal(() => site.format(from, plan), /^QUORATE_DATA_EXISTS/)
  })
})

test("a user's directory that has the standby's name is neither used nor changed", () => {
  const from = takeBackup(cluster).backup
  site.disk.makeFolderSync('/data.standby')
  replaceFileSync(site.disk, '/data.standby/data', Uint8Array.of(1))
  expect(failureOf(() => site.pass(from))).toMatch(/^QUORATE_DATA_FOREIGN.*holds data/)
  site.format(from, planOf(from))
  expect(site.files('/data.standby')).toEqual(['/data.standby/data'])
})

test('a standby gives up after five minutes in which no pass has succeeded or come closer to its end', () => {
  const watch = new StallWatch(0)
  const never = Number.POSITIVE_INFINITY
  expect(watch.failed(stallMs - 1, never)).toBe(false)
  expect([watch.failed(stallMs, 900), watch.failed(2 * stallMs, 800)]).toEqual([false, false])
  expect([watch.failed(3 * stallMs - 1, 800), watch.failed(3 * stallMs, 850)]).toEqual([
    false,
    true,
  ])
  watch.succeeded(4 * stallMs)
  expect([watch.failed(5 * stallMs - 1, never), watch.failed(5 * stallMs, never)]).toEqual([
    false,
    true,
  ])
})
