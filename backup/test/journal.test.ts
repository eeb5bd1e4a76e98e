// The journal of a simulated cluster: its restore points, and what happens when the command or its directory fails.
import { restoreSnapshot, snapshotOf } from '@quorate/laboratory/simulator/devices/disk-snapshot'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { chunksOf, joinChunks } from '@quorate/protocol'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { TestClient } from '../../node/test/node/client.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { findJournalStart } from '../src/continuous/chain-end.ts'
import { readEntries } from '../src/files/data-file.ts'
import { type BackupFolder, manifestPath } from '../src/files/layout.ts'
import { type Backup, backupIds, openBackup } from '../src/files/reader.ts'
import { readHeader } from '../src/journal/header.ts'
import { isPointName, journalNames, objectPath } from '../src/journal/names.ts'
import { choosePoint, timeOfPoint } from '../src/journal/points.ts'
import { unpackPoint } from '../src/journal/unpack.ts'
import { fill, Gate, kib } from './online-rig.ts'
import { formatAll, recordsOf, restore, restorePlan, scratchOf, startAll } from './restore-rig.ts'
import { takeBackup } from './take-backup.ts'
import {
  startJournal,
  type TestJournal,
  type TestJournalOptions,
  verifiedPoint,
} from './take-journal.ts'

let cluster: TestCluster
let client: TestClient
let device: SimulatedDisk

beforeEach(() => {
  cluster = TestCluster.ready('journal', 1)
  client = cluster.client('n1')
  client.create('orders', { segmentBytes: 16 * kib })
  fill(client, 'orders', 3)
  const { simulation } = cluster
  device = new SimulatedDisk({ name: 'backups', scheduler: simulation, random: simulation.random })
})
afterEach(() => expect(cluster.defects).toEqual([]))

const logOf = ({ manifest }: Backup, topic = 'orders') =>
  manifest.shards.find((log) => log.topic === topic)!

const recordsAt = (from: BackupFolder, atMs?: number, topic?: string): number =>
  logOf(verifiedPoint(cluster, from, atMs), topic).end.endOffset

/** Returns the time of a point with `count` more records. */
function pointWith(journal: TestJournal, count: number): number {
  fill(client, 'orders', count)
  return journal.nextPoint()
}

test('a restore has exactly the records of the last point at or before the chosen time', () => {
  const journal = startJournal(cluster)
  const first = journal.nextPoint()
  const second = pointWith(journal, 20)
  client.create('later')
  fill(client, 'later', 2)
  const third = pointWith(journal, 5)
  client.call('delete', 'orders')
  journal.finish()
  expect([first, second, third].map((atMs) => recordsAt(journal, atMs))).toEqual([3, 23, 28])
  expect(timeOfPoint(choosePoint(journal, { atMs: third - 1 }))).toBeLessThan(third)
  expect(logOf(verifiedPoint(cluster, journal))).toBeUndefined()
  expect(() => choosePoint(journal, { atMs: 1000 })).toThrow(
    /no restore point at or before 1970.*its oldest is/,
  )
  restore(cluster, journal, 3, third)
  expect([recordsOf(cluster, 'orders').length, recordsOf(cluster, 'later').length]).toEqual([28, 2])
})

test('an idle cluster gets one point a minute, and its metric stays fresh', () => {
  const gate = new Gate()
  const journal = startJournal(cluster, { around: gate.around, everyMs: 5000 })
  cluster.pass(170_000)
  const reports = gate.seen.filter(({ verb }) => verb === 'backup-done') as { timeMs?: number }[]
  expect(reports).toHaveLength(3)
  expect(Math.round((reports[2]!.timeMs! - reports[1]!.timeMs!) / 1000)).toBe(60)
  expect(journal.objects).toHaveLength(3)
  expect(journal.backups).toBe(1)
})

test('the last point has everything that was acknowledged before the command was told to finish', () => {
  const gate = new Gate()
  const journal = startJournal(cluster, { around: gate.around })
  journal.nextPoint()
  gate.isHeld = ({ verb }) => verb === 'backup-read'
  fill(client, 'orders', 1)
  gate.at(cluster, () => fill(client, 'orders', 4))
  expect(recordsAt(journal, journal.finish())).toBe(8)
})

test('a large round is stored in several objects, of which only the last is a point', () => {
  const journal = startJournal(cluster, { objectBytesMax: 20 * kib, everyMs: 10_000 })
  journal.nextPoint(30_000)
  const before = journal.objects.length
  fill(client, 'orders', 20, 8 * kib)
  journal.finish()
  const added = journal.objects.slice(before)
  expect(added.length).toBeGreaterThan(3)
  expect(added.filter(isPointName)).toEqual(added.slice(-1))
  expect(recordsAt(journal)).toBe(23)
})

test.each(['kill', 'power'] as const)(
  'after a %s, the next command continues the chain without a backup',
  (kind) => {
    const first = startJournal(cluster, { disk: device.process() })
    pointWith(first, 2)
    device.crash(kind)
    first.stop()
    fill(client, 'orders', 4)
    const second = startJournal(cluster, { disk: device.process() })
    second.nextPoint()
    expect(second.backups).toBe(0)
    expect(readHeader(second, second.objects[0]!).previous).toBe(first.objects.at(-1))
    expect(recordsAt(second)).toBe(9)
  },
)

test('two commands write two valid chains', () => {
  const one = startJournal(cluster)
  one.nextPoint()
  const other = startJournal(cluster, { disk: one.disk })
  const points = [one, other, one, other].map((journal) => pointWith(journal, 2))
  expect(points.map((atMs) => recordsAt(one, atMs))).toEqual([5, 7, 9, 11])
  expect(other.objects.length).toBeGreaterThan(3)
})

test('a point that one command has dated in the future does not hide the later points of another', () => {
  const yearMs = 365 * 86_400_000
  const sound = startJournal(cluster)
  sound.nextPoint()
  const misled = startJournal(cluster, {
    disk: sound.disk,
    takeBackup: () => {},
    around: (request) => (attempt, done) =>
      request(attempt, (error, reply) => {
        if (attempt.verb !== 'backup-cut' || error !== undefined) return done(error, reply)
        const cut = JSON.parse(Buffer.from(joinChunks(reply!)).toString())
        const dated = JSON.stringify({ ...cut, timeMs: cut.timeMs + yearMs })
        done(undefined, chunksOf(Buffer.from(dated)))
      }),
  })
  expect(pointWith(misled, 2)).toBeGreaterThan(sound.pointMs + yearMs / 2)
  misled.stop()
  pointWith(sound, 4)
  expect(recordsAt(sound)).toBe(9)
})

test('the points of a command whose clock is hours behind are not hidden by those of another', () => {
  const hourMs = 3_600_000
  let aheadMs = 0
  const around: TestJournalOptions['around'] = (request) => (attempt, done) =>
    request(attempt, (error, reply) => {
      if (attempt.verb !== 'backup-cut' || error !== undefined) return done(error, reply)
      const cut = JSON.parse(Buffer.from(joinChunks(reply!)).toString())
      done(
        undefined,
        chunksOf(Buffer.from(JSON.stringify({ ...cut, timeMs: cut.timeMs + aheadMs }))),
      )
    })
  const sound = startJournal(cluster, { around })
  const stoppedMs = sound.nextPoint()
  const late = startJournal(cluster, { disk: sound.disk, around, wallMs: () => stoppedMs })
  for (let hours = 1; hours <= 4; hours += 1) {
    aheadMs = hours * hourMs
    pointWith(sound, 1)
  }
  sound.stop()
  pointWith(late, 2)
  expect(recordsAt(late)).toBe(9)
})

test('a command makes the backup durable on which it builds, because a killed run may not have', () => {
  const first = startJournal(cluster, { disk: device.process() })
  first.nextPoint()
  first.stop()
  const { disk, folder } = first
  const path = manifestPath(first, backupIds(first)[0]!)
  disk.renameSync(path, `${path}.aside`)
  disk.syncFolderSync(`${folder}/manifests`)
  disk.renameSync(`${path}.aside`, path)
  pointWith(startJournal(cluster, { disk }), 2)
  expect(recordsAt({ disk: device.syncedView(), folder })).toBe(5)
})

test('a point builds on the newest backup that does not end after it', () => {
  const journal = startJournal(cluster, { backupEveryMs: 10_000 })
  const early = pointWith(journal, 2)
  fill(client, 'orders', 2)
  cluster.until('a second backup exists', () => backupIds(journal).length === 2)
  const late = pointWith(journal, 2)
  journal.stop()
  const bases = [early, late].map((atMs) => choosePoint(journal, { atMs }).base.manifest.id)
  expect(bases).toEqual(backupIds(journal))
  expect([recordsAt(journal, early), recordsAt(journal, late)]).toEqual([5, 9])
})

test('a backup that is later than the journal is the latest point, and the next command starts from it', () => {
  const first = startJournal(cluster)
  pointWith(first, 1)
  first.stop()
  fill(client, 'orders', 30)
  takeBackup(cluster, { disk: first.disk })
  expect(choosePoint(first).journal).toBeUndefined()
  const second = startJournal(cluster, { disk: first.disk })
  pointWith(second, 1)
  expect(readHeader(second, second.objects[0]!).previous).toBeUndefined()
  expect(recordsAt(second)).toBe(35)
})

test('the longer journal of a history that was rolled back does not hide later backups and points', () => {
  const node = cluster.node('n1')
  cluster.crash('n1')
  const copy = snapshotOf(node.disk, '/data')!
  const start = (): void => {
    startAll(cluster)
    client = cluster.client('n1')
  }
  start()
  const lost = startJournal(cluster)
  lost.nextPoint()
  for (const topic of ['a', 'b', 'c']) client.create(topic)
  pointWith(lost, 30)
  lost.stop()
  cluster.crash('n1')
  restoreSnapshot(node.disk, '/data', copy)
  start()
  fill(client, 'orders', 1)
  takeBackup(cluster, { disk: lost.disk })
  expect(recordsAt(lost)).toBe(4)
  pointWith(startJournal(cluster, { disk: lost.disk }), 1)
  expect(recordsAt(lost)).toBe(5)
})

test('a new command knows how large the journal has become since the last backup', () => {
  client.create('logs')
  const journal = startJournal(cluster)
  journal.nextPoint()
  for (let count = 0; count < 40; count += 1) {
    client.produce('logs', 'x'.repeat(20 * kib))
    cluster.pass(1000)
  }
  journal.finish()
  const { clusterId } = verifiedPoint(cluster, journal).manifest
  const { journalBytes } = findJournalStart(journal, clusterId, () => {})!
  expect(journalBytes / (40 * 20 * kib)).toBeCloseTo(1.05, 0.5)
})

test('the expiry of an idle partition causes no warning, because no record is skipped', () => {
  client.create('logs', { retentionMs: 60_000 })
  client.produce('logs', 'the only record')
  const journal = startJournal(cluster, { everyMs: 20_000 })
  cluster.pass(140_000)
  const { manifest } = verifiedPoint(cluster, journal)
  expect(manifest.shards.find(({ topic }) => topic === 'logs')?.start.endOffset).toBe(1)
  expect(journal.warnings).toEqual([])
})

test('a log that retention has overtaken restarts with its state, and the command warns', () => {
  client.create('logs', { retentionBytes: 64 * kib, segmentBytes: 16 * kib })
  const first = startJournal(cluster)
  first.nextPoint()
  first.stop()
  fill(client, 'logs', 30, 8 * kib)
  cluster.pass(15_000)
  const { offset } = client.call('offsets', 'logs', { partition: 0, at: 'earliest' })
  const journal = startJournal(cluster, { disk: first.disk })
  journal.nextPoint()
  fill(client, 'logs', 1)
  journal.finish()
  expect(journal.warnings).toEqual([expect.stringContaining('records of partition 0 of logs')])
  expect(logOf(verifiedPoint(cluster, journal), 'logs').start.endOffset).toBe(offset)
  restore(cluster, journal, 1)
  expect(recordsOf(cluster, 'logs').at(-1)?.offset).toBe(30)
})

test('a full disk delays the points, which are not reported meanwhile, and then catch up', () => {
  const gate = new Gate()
  const journal = startJournal(cluster, { disk: device.process(), around: gate.around })
  journal.nextPoint()
  device.fail({ operation: 'write', path: /journal/, code: 'ENOSPC', times: 1000 })
  fill(client, 'orders', 5)
  gate.seen.length = 0
  cluster.pass(100_000)
  expect(gate.seen.map(({ verb }) => verb)).not.toContain('backup-done')
  device.clearFaults()
  expect(recordsAt(journal, journal.nextPoint())).toBe(8)
  expect(gate.seen.map(({ verb }) => verb)).toContain('backup-done')
  expect(journal.disk.listSync('/backup/journal').filter((name) => name.endsWith('.tmp'))).toEqual(
    [],
  )
})

test('the command fails after five minutes without a point, and when its last point cannot be stored', () => {
  const journal = startJournal(cluster, { disk: device.process() })
  const other = startJournal(cluster, { disk: device.process(), folder: '/other' })
  journal.nextPoint()
  device.fail({ operation: 'write', path: /journal/, code: 'ENOSPC', times: 10_000 })
  fill(client, 'orders', 1)
  expect(other.finish).toThrow(/no last restore point was stored within 25 seconds: .*is full/)
  cluster.pass(270_000)
  expect(journal.outcome).toBeUndefined()
  cluster.pass(10_000)
  expect(journal.finish).toThrow(/no restore point was stored for 5 minutes: .*is full/)
  const time = new Date(verifiedPoint(cluster, journal).manifest.timeMs).toISOString()
  expect(journal.finish).toThrow(`; the newest restore point is ${time}`)
})

test('the journal outlives failed backups, but falls silent once the last one is too old', () => {
  const first = startJournal(cluster)
  first.nextPoint()
  first.stop()
  const gate = new Gate()
  const reports = () => gate.seen.filter(({ verb }) => verb === 'backup-done').length
  const journal = startJournal(cluster, {
    disk: first.disk,
    around: gate.around,
    backupEveryMs: 24_000,
    reportEveryMs: 5000,
    takeBackup: (done) => done({ error: new Error('killed') }),
  })
  cluster.pass(49_000)
  const before = reports()
  expect(before).toBeGreaterThan(7)
  cluster.pass(20_000)
  expect(reports()).toBe(before)
  expect(journal.warnings).toContainEqual(expect.stringContaining('the full backup has failed'))
  expect(journal.warnings).toContainEqual(expect.stringContaining('shows the backup as stalled'))
  expect(recordsAt(journal, pointWith(journal, 1))).toBe(4)
})

test('the directory of another cluster is refused', () => {
  const first = startJournal(cluster)
  first.nextPoint()
  first.stop()
  restore(cluster, first, 1)
  expect(() => startJournal(cluster, { disk: first.disk }).nextPoint()).toThrow(
    'holds backups of cluster',
  )
})

test('a node refuses the directory of another cluster than its plan restores', () => {
  const first = startJournal(cluster)
  first.nextPoint()
  first.stop()
  restore(cluster, first, 1)
  const { plan } = restorePlan(cluster, takeBackup(cluster).backup, 1)
  expect(() => formatAll(cluster, first, plan)).toThrow('but the plan restores cluster')
})

test('a reader that has a part of a log gets the rest, or the whole log if the journal does not reach back', () => {
  const journal = startJournal(cluster)
  const early = logOf(verifiedPoint(cluster, journal, pointWith(journal, 2)))
  pointWith(journal, 2)
  takeBackup(cluster, { disk: journal.disk })
  pointWith(journal, 2)
  journal.stop()
  const key = shardKey(early.shard)
  const options = {
    scratch: scratchOf(cluster),
    wanted: new Set([key]),
    known: new Map([[key, early.end]]),
  }
  const offsets = (): number[] => {
    const backup = unpackPoint(choosePoint(journal), options)
    return [...readEntries(backup, logOf(backup))]
      .map(({ baseOffset }) => baseOffset)
      .filter((offset) => offset >= 0)
  }
  expect(offsets()).toEqual([5, 6, 7, 8])
  const { timeMs } = openBackup(journal).manifest
  const covered = choosePoint(journal, { atMs: timeMs - 1 }).journal!.name
  for (const name of journalNames(journal))
    if (name <= covered) journal.disk.removeSync(objectPath(journal, name))
  expect(offsets()).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8])
  expect(
    unpackPoint(choosePoint(journal), { ...options, wanted: new Set([metadataKey]) }).manifest
      .shards,
  ).toHaveLength(1)
})
