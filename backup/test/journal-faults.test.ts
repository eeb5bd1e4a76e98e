// The journal under faults that last: it must go on afterwards, fall silent, or exit, but never report a lost point.
import { simulatedEpochMs } from '@quorate/actors/testing'
import { SimulatedBucket } from '@quorate/laboratory/simulator/devices/simulated-bucket'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { CancellableScope } from '@quorate/node/scheduling/cancellable-scope'
import { runTask } from '@quorate/node/scheduling/task'
import { makeEntry } from '@quorate/node/storage/log/entry-format'
import { EntryType } from '@quorate/node/storage/log/log-entry'
import { emptyChunks } from '@quorate/protocol'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import type { TestClient } from '../../node/test/node/client.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { BackupSchedule } from '../src/continuous/backup-schedule.ts'
import { JournalWriter } from '../src/continuous/journal-writer.ts'
import type { BackupFolder } from '../src/files/layout.ts'
import { lastPointName, objectPath, timeOfName } from '../src/journal/names.ts'
import { readPoint } from '../src/journal/points.ts'
import { fill, Gate } from './online-rig.ts'
import { startJournal, verifiedPoint } from './take-journal.ts'

let cluster: TestCluster
let client: TestClient
let device: SimulatedDisk
let bucket: SimulatedBucket
let gate: Gate

beforeEach(() => {
  cluster = TestCluster.ready('journal-faults', 1)
  client = cluster.client('n1')
  client.create('orders')
  fill(client, 'orders', 3)
  const { simulation } = cluster
  const shared = { scheduler: simulation, random: simulation.random }
  device = new SimulatedDisk({ name: 'backups', ...shared })
  bucket = new SimulatedBucket({ name: 'acme', ...shared })
  gate = new Gate()
})
afterEach(() => expect(cluster.defects).toEqual([]))

const requests = (verb: string): number => gate.seen.filter((each) => each.verb === verb).length

const recordsIn = (from: BackupFolder): number | undefined =>
  verifiedPoint(cluster, from).manifest.shards.find(({ topic }) => topic === 'orders')?.end
    .endOffset

test('a round leaves no task or timer behind', () => {
  const { whenCancelled } = CancellableScope.prototype
  const open = new Set<() => void>()
  const spy = vi.spyOn(CancellableScope.prototype, 'whenCancelled')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(function (this: CancellableScope, run) {
    const forget = whenCancelled.call(this, run)
    open.add(forget)
    return () => {
      open.delete(forget)
      forget()
    }
  })
  const journal = startJournal(cluster)
  const [early, late] = [10, 110].map((rounds) => {
    cluster.until('the rounds have ended', () => journal.rounds === rounds, 200_000)
    return open.size
  })
  expect(late).toBe(early)
})

test('the command fails after five minutes if its disk hangs', () => {
  const journal = startJournal(cluster, { disk: device.process() })
  journal.nextPoint()
  device.stall(3_600_000)
  fill(client, 'orders', 1)
  cluster.pass(295_000)
  expect(journal.outcome).toBeUndefined()
  cluster.pass(20_000)
  expect(journal.finish).toThrow('/backup has not responded for 5 minutes')
})

test('a bucket that refuses uploads stops the reads, and leaves one object waiting', () => {
  const { store, ...to } = bucket.process('prod')
  const journal = startJournal(cluster, { ...to, around: gate.around })
  journal.nextPoint()
  bucket.faults = { outage: 'refused' }
  fill(client, 'orders', 1)
  cluster.pass(3000)
  gate.seen.length = 0
  cluster.pass(100_000)
  expect({ waiting: store.spool.size, requests: gate.seen.length }).toEqual({
    waiting: 1,
    requests: 0,
  })
  bucket.faults = {}
  journal.nextPoint()
  expect(recordsIn(journal)).toBe(4)
})

test.each(['emptied', 'without its last object'])(
  'a bucket that is %s gets a full backup before the next report',
  (loss) => {
    const to = bucket.process('prod')
    const journal = startJournal(cluster, { ...to, around: gate.around, reportEveryMs: 10_000 })
    journal.nextPoint()
    fill(client, 'orders', 1)
    cluster.until('the second report is sent', () => requests('backup-done') === 2)
    if (loss === 'emptied') bucket.objects.clear()
    else to.disk.removeSync(objectPath(to, journal.objects.at(-1)!))
    fill(client, 'orders', 1)
    cluster.until('the third report is sent', () => requests('backup-done') === 3, 60_000)
    expect(recordsIn(bucket.process('prod'))).toBe(5)
    expect(journal.warnings).toContainEqual(
      expect.stringContaining('is missing, and new restore points'),
    )
    cluster.pass(30_000)
    expect(journal.backups).toBe(2)
  },
)

test('the command fails if its last point builds on an object that is lost', () => {
  const journal = startJournal(cluster, bucket.process('prod'))
  journal.nextPoint()
  bucket.objects.clear()
  expect(journal.finish).toThrow('is missing')
})

test('an object that pruning has removed is not taken for lost', () => {
  const journal = startJournal(cluster, { keep: 1, backupEveryMs: 4000, reportEveryMs: 10_000 })
  for (let point = 0; point < 12; point += 1) {
    fill(client, 'orders', 1)
    journal.nextPoint()
  }
  expect(journal.warnings).toEqual([])
})

test('a cluster clock that was ahead for a while does not misdate later points', () => {
  const wallMs = () => simulatedEpochMs + cluster.simulation.nowMs
  const journal = startJournal(cluster, { wallMs })
  for (const jumpMs of [3_600_000, -3_600_000]) {
    journal.nextPoint()
    cluster.node('n1').host!.jumpWall(jumpMs)
    fill(client, 'orders', 1)
  }
  cluster.pass(61_000)
  fill(client, 'orders', 1)
  expect(Math.abs(journal.nextPoint() - wallMs())).toBeLessThan(3000)
  expect([...new Set(journal.warnings)]).toEqual([expect.stringContaining('a minute ahead')])
})

test('the command warns if both clocks were ahead, and have misdated its points', () => {
  const journal = startJournal(cluster)
  for (const jumpMs of [3_600_000, -3_600_000]) {
    journal.nextPoint()
    expect(journal.warnings).toEqual([])
    cluster.node('n1').host!.jumpWall(jumpMs)
    fill(client, 'orders', 1)
  }
  journal.nextPoint()
  expect(journal.warnings).toContainEqual(expect.stringContaining('clock has gone back'))
})

test('a journal that keeps outgrowing its backup causes one backup an hour', () => {
  let [nowMs, backups] = [0, 0]
  const taken = () => ({ timeMs: nowMs, sizeBytes: 1, isPruningBlocked: false })
  const schedule = new BackupSchedule(
    {
      takeBackup(done) {
        backups += 1
        done({ value: taken() })
      },
      warn: expect.unreachable,
    },
    { monotonicMs: () => nowMs },
    taken(),
  )
  for (; nowMs <= 86_400_000; nowMs += 5000) {
    schedule.addJournalBytes(100 * 1024 ** 2)
    schedule.startIfDue(nowMs)
  }
  expect(backups).toBe(24)
})

test('a long interval does not count as time without progress', () => {
  const journal = startJournal(cluster, { everyMs: 400_000, around: gate.around })
  cluster.until('the first round has ended', () => journal.rounds === 1)
  // After a slow round, the next one begins with a listing.
  gate.isHeld = ({ verb }) => verb === 'backup-read'
  fill(client, 'orders', 1)
  cluster.pass(400_000)
  gate.at(cluster, () => cluster.pass(2000))
  cluster.pass(390_000)
  cluster.crash('n1')
  cluster.pass(120_000)
  cluster.start('n1')
  cluster.until('a point is stored', () => journal.rounds === 3 || !!journal.outcome, 60_000)
  expect(journal.outcome).toBeUndefined()
})

test('the last point counts even if the report about it gets no answer', () => {
  const journal = startJournal(cluster, { around: gate.around })
  journal.nextPoint()
  fill(client, 'orders', 1)
  gate.isHeld = ({ verb }) => verb === 'backup-done'
  journal.finish()
  expect(recordsIn(journal)).toBe(4)
})

/** Stores a point with one more entry of `orders`, as if the cluster had lost that entry afterwards. */
function storeLostEntry(to: BackupFolder): void {
  const previous = lastPointName(to)!
  const point = readPoint(to, previous)
  const writer = new JournalWriter(
    { ...to, clusterId: point.clusterId, runId: '00000000' },
    { ...point, previous, timeMs: timeOfName(previous) },
  )
  const [metadata, orders] = [point.logs[0]!, point.logs[1]!]
  const { term, appendTimeMs } = orders.end
  const log = writer.log(orders.shard)
  log.append([
    makeEntry(orders.end, { term, type: EntryType.termStart, appendTimeMs, payload: emptyChunks }),
  ])
  const scope = { host: { monotonicMs: () => 0, after() {} }, failed: expect.unreachable }
  const stored = vi.fn()
  const logs = [metadata, { ...orders, end: log.last }]
  runTask(scope as never, writer.store({ ...point, logs }), stored)
  cluster.until('the object is stored', () => stored.mock.calls.length > 0)
}

test.each([
  [
    'is still shorter',
    0,
    'the journal has entries of partition 0 of orders that the cluster lacks',
  ],
  ['has become longer', 5, 'does not continue the journal'],
])('the command asks for a new prefix if a rolled-back log %s', (_case, records, cause) => {
  const first = startJournal(cluster)
  first.nextPoint()
  fill(client, 'orders', 1)
  first.finish()
  storeLostEntry(first)
  fill(client, 'orders', records)
  const second = startJournal(cluster, { disk: first.disk })
  cluster.pass(3000)
  expect(() => second.finish()).toThrow(
    `${cause}; if the cluster was rolled back to copies of its disks, back up to a new directory or prefix`,
  )
  expect(second.objects).toEqual([])
})
