// The journal of a busy cluster reads between its cuts and during its uploads, so that it keeps up.
import { eventClass, simulatedEpochMs } from '@quorate/actors/testing'
import {
  decodeBackupPiece,
  encodeBackupPiece,
  encodeRecentPieces,
} from '@quorate/node/replication/backup-piece'
import { DiskError } from '@quorate/node/storage/disk/disk'
import { chunksOf, emptyChunks, joinChunks, QuorateError } from '@quorate/protocol'
import type { BackupReadRequest, BackupRecentRequest } from '@quorate/protocol/private'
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

/** Returns every read of a log that the gate has seen, whether it was sent alone or in a burst. */
const reads = () =>
  gate.seen.flatMap(({ address, logs, topicId, lastIndex }) => {
    const rows = logs ?? (topicId === undefined ? [] : [[topicId, 0, 0, lastIndex]])
    return rows.map((row) => ({ address, topicId: row[0], lastIndex: row[3] ?? undefined }))
  })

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
    const [before, { simulation }] = [reads().length, cluster]
    simulation.at(simulation.nowMs + storeMs, eventClass.timer, () => {
      seen.readsWhileStoring.push(reads().length - before)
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

test('a busy cluster is read between the cuts without being listed, and a quiet one is not read', () => {
  const { journal } = slowJournal(0)
  load(6)
  gate.seen.length = 0
  load(10)
  expect([requests('backup-cut'), requests('backup-logs')]).toEqual([2, 0])
  expect(reads().length).toBeGreaterThan(20)
  journal.nextPoint()
  cluster.pass(10_000)
  gate.seen.length = 0
  cluster.pass(30_000)
  journal.stop()
  expect(requests('backup-logs')).toBe(0)
  expect(reads().filter(({ topicId }) => topicId !== 0)).toEqual([])
})

function fillWide(sizeBytes: number): void {
  for (let partition = 0; partition < 60; partition += 1)
    client.produce('wide', 'x'.repeat(sizeBytes), { 'q-partition': `${partition}` })
}

const wideEnds = (journal: TestJournal): number[] =>
  verifiedPoint(cluster, journal)
    .manifest.shards.filter(({ topic }) => topic === 'wide')
    .map(({ end }) => end.endOffset)

/** Starts a journal, and gives it a large round in 60 partitions, so that it divides the next round into passes. */
function wideJournal(options: object): TestJournal {
  client.create('wide', { partitions: 60 })
  const defaults = { around: gate.around, everyMs: 20_000, objectBytesMax: 16 * 256 * kib }
  const journal = startJournal(cluster, { ...defaults, ...options })
  journal.nextPoint(60_000)
  const { rounds } = journal
  fillWide(32 * kib)
  cluster.until('the round is stored', () => journal.rounds > rounds, 60_000)
  return journal
}

test.each([
  ['a sixteenth of an object', { objectBytesMax: 16 * 256 * kib }],
  ['one second of the rate limit', { objectBytesMax: 16 * 1024 * kib, bytesPerSecond: 256 * kib }],
])('a pass reads all logs with one request, whose reply has at most %s', (_, options) => {
  let replyBytesMax = 0
  const around: typeof gate.around = (request) =>
    gate.around((sent, done) =>
      request(sent, (error, reply) => {
        if (sent.verb === 'backup-recent')
          replyBytesMax = Math.max(replyBytesMax, reply!.byteLength)
        done(error, reply)
      }),
    )
  const journal = wideJournal({ ...options, around })
  gate.seen.length = 0
  fillWide(kib)
  cluster.pass(8000)
  expect(new Set(gate.seen.map(({ logs }) => logs?.length))).toEqual(new Set([60]))
  fillWide(16 * kib)
  cluster.pass(8000)
  expect(replyBytesMax).toBeGreaterThan(230 * kib)
  expect(replyBytesMax).toBeLessThan(256 * kib)
  journal.finish()
  expect(wideEnds(journal)).toEqual(Array(60).fill(3))
})

test('bursts shrink while their replies are slow, and grow again afterwards', () => {
  let delayMs = 0
  const around: typeof gate.around = (request) =>
    gate.around((sent, done) => {
      const { simulation } = cluster
      const atMs = simulation.nowMs + (sent.verb === 'backup-recent' ? delayMs : 0)
      simulation.at(atMs, eventClass.timer, () => request(sent, done))
    })
  const journal = wideJournal({ around })
  const sizesOfBursts = (count: number): number[] => {
    gate.seen.length = 0
    cluster.until('the bursts are sent', () => requests('backup-recent') === count)
    return gate.seen.flatMap(({ sizeBytes }) => (sizeBytes === undefined ? [] : sizeBytes / kib))
  }
  delayMs = 2100
  expect(sizesOfBursts(2)).toEqual([256, 64])
  delayMs = 0
  expect(sizesOfBursts(3)).toEqual([16, 32, 64])
  journal.finish()
  expect(wideEnds(journal)).toEqual(Array(60).fill(1))
})

test('a pass divides its logs evenly among the nodes', () => {
  cluster = TestCluster.ready('journal-busy-spread', 3)
  client = cluster.client('n1')
  const journal = wideJournal({})
  gate.seen.length = 0
  cluster.until('a pass has begun', () => requests('backup-recent') > 0)
  const bursts = gate.seen.filter(({ logs }) => logs !== undefined)
  expect(new Set(bursts.map(({ address }) => address)).size).toBe(3)
  for (const { logs } of bursts) expect(Math.abs(logs!.length - 20)).toBeLessThan(3)
  journal.stop()
})

test.each([
  [1, 7],
  [3, 2],
])('the rate limits of %i nodes add up, so that a round needs %i passes', (nodes, passes) => {
  cluster = TestCluster.ready('journal-busy-rate', nodes)
  client = cluster.client('n1')
  const journal = wideJournal({ objectBytesMax: 16 * 1024 * kib, bytesPerSecond: 1024 * kib })
  gate.seen.length = 0
  cluster.until('the next cut is due', () => requests('backup-cut') > 0, 60_000)
  journal.stop()
  expect(requests('backup-recent')).toBe(nodes * passes)
})

test('a round that is too small for passes still reads its many logs with one request', () => {
  client.create('wide', { partitions: 60 })
  const journal = startJournal(cluster, { around: gate.around })
  journal.nextPoint(60_000)
  gate.seen.length = 0
  fillWide(kib)
  journal.finish()
  expect(gate.seen.filter(({ verb, topicId }) => verb === 'backup-read' && topicId)).toEqual([])
  expect(wideEnds(journal)).toEqual(Array(60).fill(1))
})

test('a pass also copies the records that are too large for its burst', () => {
  const journal = wideJournal({})
  fillWide(16 * kib)
  gate.isHeld = ({ verb }) => verb === 'backup-cut'
  gate.at(cluster, () => {
    gate.seen.length = 0
  })
  journal.nextPoint(60_000)
  journal.stop()
  // A read after a cut has a `lastIndex`. There must be none, because all records were copied before the cut.
  expect(reads().filter((read) => read.topicId && read.lastIndex !== undefined)).toEqual([])
  expect(wideEnds(journal)).toEqual(Array(60).fill(2))
})

test('the passes of a cluster at an older feature level read each log alone', () => {
  cluster = TestCluster.ready('journal-busy-older', 1, { level: 7, levelMax: 7 })
  client = cluster.client('n1')
  const journal = wideJournal({})
  gate.seen.length = 0
  fillWide(kib)
  cluster.pass(8000)
  expect([requests('backup-cut'), requests('backup-read') >= 60]).toEqual([0, true])
  journal.finish()
  expect(requests('backup-recent')).toBe(0)
  expect(wideEnds(journal)).toEqual(Array(60).fill(2))
})

test('the journal lists the logs again after a failed read, and misses nothing', () => {
  let failures = 0
  const around: typeof gate.around = (request) =>
    gate.around((sent, done) => {
      if (sent.verb !== 'backup-recent' || failures === 0) return request(sent, done)
      failures -= 1
      request(sent, () => done(new QuorateError('QUORATE_CONNECTION_FAILED', 'closed'), undefined))
    })
  const journal = wideJournal({ around })
  gate.seen.length = 0
  failures = 1
  fillWide(kib)
  cluster.pass(8000)
  expect([failures, requests('backup-cut'), requests('backup-logs')]).toEqual([0, 0, 1])
  journal.finish()
  expect(wideEnds(journal)).toEqual(Array(60).fill(2))
})

test('damaged entries in a burst cause one warning, and are read again', () => {
  let damagedReplies = 0
  const around: typeof gate.around = (request) =>
    gate.around((sent, done) =>
      request(sent, (error, reply) => {
        if (sent.verb !== 'backup-recent' || damagedReplies === 0) return done(error, reply)
        damagedReplies -= 1
        const text = Buffer.from(joinChunks(reply!)).toString('latin1')
        done(undefined, chunksOf(Buffer.from(text.replaceAll('xxxxxxxx', 'xxxxxxxy'), 'latin1')))
      }),
    )
  const journal = wideJournal({ around })
  gate.isHeld = ({ verb }) => verb === 'backup-recent'
  gate.at(cluster, () => {
    fillWide(kib)
    damagedReplies = 1
  })
  journal.finish()
  expect(journal.warnings).toEqual([
    expect.stringMatching(
      /^n1 sent damaged entries of partition 0 of wide, so they are read again: .*CRC/,
    ),
  ])
  expect(wideEnds(journal)).toEqual(Array(60).fill(2))
})

test('the passes do not read a topic that was deleted before the last cut', () => {
  const { journal } = slowJournal(0)
  client.create('gone')
  fill(client, 'gone', 3)
  load(11)
  const { topicId } = verifiedPoint(cluster, journal).manifest.shards.find(
    ({ topic }) => topic === 'gone',
  )!.shard
  gate.isHeld = ({ verb }) => verb === 'backup-cut'
  load(3)
  gate.at(cluster, () => {
    client.call('delete', 'gone')
    gate.seen.length = 0
  })
  load(4)
  journal.stop()
  expect(reads().length).toBeGreaterThan(3)
  expect(reads().filter((read) => read.topicId === topicId)).toEqual([])
})

test('a busy journal that has fallen behind goes on reading while it stores a full object', () => {
  const { journal, seen } = slowJournal(2000, {
    objectBytesMax: 3000 * kib,
    bytesPerSecond: Number.POSITIVE_INFINITY,
  })
  load(12)
  gate.isHeld = ({ verb }) => verb === 'backup-cut'
  gate.at(cluster, () => {})
  cluster.pass(300)
  // While the restore point is being uploaded, the journal reads these records until its next object is full.
  const before = seen.readsWhileStoring.length + 1
  fill(client, 'orders', 400, 50 * kib)
  cluster.pass(15_000)
  journal.finish()
  const parts = seen.readsWhileStoring.slice(before, before + 3)
  expect(parts.map((count) => count > 1)).toEqual([true, true, true])
  expect(recordsIn(journal)).toBe(520)
})

test('the passes turn to the other follower after a cut has found theirs behind', () => {
  cluster = TestCluster.ready('journal-busy-follower', 3)
  client = cluster.client('n1')
  client.create('orders', { replicas: 3 })
  let stuckAddress: string | undefined
  // This follower acts as if it had lost its entries, although it still answers the command.
  const around: typeof gate.around = (request) =>
    gate.around((sent, done) => {
      if (stuckAddress === undefined || sent.address !== stuckAddress) return request(sent, done)
      const { topicId, logs } = sent.body as Partial<BackupReadRequest & BackupRecentRequest>
      request(sent, (error, reply) => {
        const piece = { commitIndex: 1, data: emptyChunks }
        if (logs) done(undefined, encodeRecentPieces(logs.map(() => piece)))
        else if (topicId)
          done(
            undefined,
            encodeBackupPiece({ start: decodeBackupPiece(reply!)!.start, commitIndex: 1 }),
          )
        else if (sent.verb !== 'backup-logs') done(error, reply)
        else {
          const text = new TextDecoder().decode(joinChunks(reply!))
          const behind = text.replaceAll(/"commitIndex":\d+/g, '"commitIndex":1')
          done(undefined, chunksOf(new TextEncoder().encode(behind)))
        }
      })
    })
  const { journal } = slowJournal(0, { around })
  load(12)
  stuckAddress = gate.seen.findLast(({ logs }) => logs !== undefined)!.address
  load(10)
  gate.seen.length = 0
  load(5)
  const bursts = gate.seen.filter(({ logs }) => logs !== undefined)
  expect(bursts.length).toBeGreaterThan(3)
  expect(bursts.filter(({ address }) => address === stuckAddress)).toEqual([])
  journal.finish()
  expect(recordsIn(journal)).toBe(270)
})
