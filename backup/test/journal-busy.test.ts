// The journal of a busy cluster reads between its cuts and during its uploads, so that it keeps up.
import { eventClass, simulatedEpochMs } from '@quorate/actors/testing'
import { DiskError } from '@quorate/node/storage/disk/disk'
import { QuorateError } from '@quorate/protocol'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { TestClient } from '../../node/test/node/client.ts'
import { TestCluster } from '../../node/test/node/cluster.ts'
import { timeOfName } from '../src/journal/names.ts'
import { fill, Gate, kib } from './online-rig.ts'
import { backupDisk } from './take-backup.ts'
import { startJournal, type TestJournal, verifiedPoint } from './take-journal.ts'

let cluster: TestCluster
let client: TestClient
let gate: Gate

beforeEach(() => {
  cluster = TestCluster.ready('journal-busy', 1)
  client = cluster.client('n1')
  client.create('orders')
  gate = new Gate()
})
afterEach(() => expect(cluster.defects).toEqual([]))

const requests = (verb: string): number => gate.seen.filter((each) => each.verb === verb).length

const recordsIn = (journal: TestJournal, atMs?: number): number =>
  verifiedPoint(cluster, journal, atMs).manifest.shards.find(({ topic }) => topic === 'orders')!.end
    .endOffset

/** Starts a journal for which storing an object takes `storeMs`, like an upload. `failure` can make that fail. */
function slowJournal(storeMs: number, options = {}) {
  const disk = backupDisk(cluster)
  const rename = disk.rename.bind(disk)
  const seen = {
    /** The time from each cut until its point was stored. */
    delaysMs: [] as number[],
    /** The number of reads during each attempt to store an object. */
    readsWhileStoring: [] as number[],
    failure: undefined as DiskError | undefined,
  }
  disk.rename = (from, to, done) => {
    const [before, { simulation }] = [requests('backup-read'), cluster]
    simulation.at(simulation.nowMs + storeMs, eventClass.timer, () => {
      seen.readsWhileStoring.push(requests('backup-read') - before)
      const { failure } = seen
      seen.failure = undefined
      if (failure === undefined) rename(from, to, done)
      else done(failure)
    })
  }
  const points: number[] = []
  const journal = startJournal(cluster, {
    disk,
    everyMs: 5000,
    bytesPerSecond: 1024 * kib,
    around: gate.around,
    stored({ name }, cut) {
      if (cut === undefined) return
      points.push(timeOfName(name))
      seen.delaysMs.push(simulatedEpochMs + cluster.simulation.nowMs - cut.timeMs)
    },
    ...options,
  })
  return { journal, seen, points }
}

/** Sends ten records a second, at half of the rate limit. Copying the records of a round then takes 2.5 s. */
function load(seconds: number): void {
  for (let step = 0; step < 10 * seconds; step += 1) {
    fill(client, 'orders', 1, 50 * kib)
    cluster.pass(100)
  }
}

test('a slow copy is done ahead of the cut, so that the point follows the cut quickly', () => {
  const { journal, seen } = slowJournal(0)
  load(20)
  journal.stop()
  expect(seen.delaysMs.at(-1)).toBeLessThan(500)
})

test('the journal keeps up although reading and uploading together take longer than the interval', () => {
  const { journal, seen, points } = slowJournal(4000)
  load(30)
  journal.stop()
  expect(points.at(-1)! - points.at(-2)!).toBeLessThan(5100)
  expect(seen.delaysMs.at(-1)).toBeLessThan(4500)
})

test('what was read during a failed upload is read again, and every point is whole', () => {
  const { journal, seen, points } = slowJournal(2000)
  load(12)
  const attempts = seen.readsWhileStoring.length
  seen.failure = new DiskError('OTHER', '/backup', 'the share is gone')
  load(12)
  expect(seen.failure).toBeUndefined()
  expect(seen.readsWhileStoring[attempts]).toBeGreaterThan(0)
  journal.finish()
  expect(points.map((atMs) => recordsIn(journal, atMs)).at(-1)).toBe(240)
  expect(journal.disk.listSync('/backup/journal').filter((name) => name.endsWith('.tmp'))).toEqual(
    [],
  )
})

test('a journal that catches up fills the next object while it stores one', () => {
  const { journal, seen } = slowJournal(1000, { objectBytesMax: 1500 * kib })
  journal.nextPoint()
  const before = seen.readsWhileStoring.length
  fill(client, 'orders', 200, 50 * kib)
  journal.finish()
  const parts = seen.readsWhileStoring.slice(before, -1)
  expect(parts.length).toBeGreaterThan(2)
  expect(parts).not.toContain(0)
  expect(recordsIn(journal)).toBe(200)
})

test('a cluster that has become quiet is no longer listed between the cuts', () => {
  const { journal } = slowJournal(0)
  load(12)
  expect(requests('backup-logs')).toBeGreaterThan(10)
  journal.nextPoint()
  gate.seen.length = 0
  cluster.pass(30_000)
  journal.stop()
  expect(requests('backup-logs')).toBe(0)
})

/** Adds a record to each of 60 partitions while the journal waits for a listing, and returns how many reads it then sends at once. */
function readsAtOnce(sizeBytes: number): number {
  let count = 0
  gate.isHeld = ({ verb }) => verb === 'backup-logs'
  gate.at(cluster, () => {
    fillWide(sizeBytes)
    gate.seen.length = 0
  })
  gate.isHeld = ({ verb }) => verb === 'backup-read'
  gate.at(cluster, () => {
    cluster.pass(50)
    count = requests('backup-read')
  })
  return count
}

function fillWide(sizeBytes: number): void {
  for (let partition = 0; partition < 60; partition += 1)
    client.produce('wide', 'x'.repeat(sizeBytes), { 'q-partition': `${partition}` })
}

test.each([
  ['a sixteenth of an object', { objectBytesMax: 16 * 256 * kib }],
  ['one second of the rate limit', { objectBytesMax: 16 * 1024 * kib, bytesPerSecond: 256 * kib }],
])('a pass sends many reads at once, unless its entries exceed %s', (_limit, options) => {
  client.create('wide', { partitions: 60 })
  const journal = startJournal(cluster, { around: gate.around, everyMs: 20_000, ...options })
  journal.nextPoint(60_000)
  // A large round makes the journal divide the next one into passes.
  const { rounds } = journal
  fillWide(32 * kib)
  cluster.until('the round is stored', () => journal.rounds > rounds, 60_000)
  expect([8 * kib, kib, 8 * kib, kib].map(readsAtOnce)).toEqual([2, 48, 2, 48])
  journal.finish()
  verifiedPoint(cluster, journal)
})

test('the journal goes on with few reads at a time if a node closes the connection after many', () => {
  client.create('wide', { partitions: 60 })
  const node = { inFlight: 0, isClosed: false, closes: 0 }
  // The node acts as if the replies of more than ten reads exceeded what it queues for a connection.
  const around: typeof gate.around = (request) => (sent, done) => {
    if (sent.verb !== 'backup-read') return request(sent, done)
    node.inFlight += 1
    if (node.inFlight > 10 && !node.isClosed) node.closes += 1
    node.isClosed ||= node.inFlight > 10
    request(sent, (error, reply) => {
      const { isClosed } = node
      node.inFlight -= 1
      node.isClosed &&= node.inFlight > 0
      if (isClosed) done(new QuorateError('QUORATE_CONNECTION_FAILED', 'closed'), undefined)
      else done(error, reply)
    })
  }
  const options = { everyMs: 20_000, objectBytesMax: 16 * 256 * kib }
  const journal = startJournal(cluster, {
    ...options,
    around: (request) => gate.around(around(request)),
  })
  journal.nextPoint(60_000)
  const { rounds } = journal
  fillWide(32 * kib)
  cluster.until('the round is stored', () => journal.rounds > rounds, 60_000)
  // The first listing still includes the large records, so only the second pass is expected to be small.
  for (let pass = 0; pass < 2; pass += 1) {
    gate.isHeld = ({ verb }) => verb === 'backup-logs'
    gate.at(cluster, () => fillWide(kib))
  }
  journal.finish()
  expect(node.closes).toBeGreaterThan(0)
  const { shards } = verifiedPoint(cluster, journal).manifest
  expect(shards.filter(({ topic }) => topic === 'wide').map(({ end }) => end.endOffset)).toEqual(
    Array(60).fill(3),
  )
})
