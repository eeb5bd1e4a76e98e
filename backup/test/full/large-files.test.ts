// Backups whose files span segments, with the sizes scaled down: segments of 16 KiB, and small files of 8 KiB.
import { SimulatedBucket } from '@quorate/laboratory/simulator/devices/simulated-bucket'
import { afterEach, expect, test } from 'vitest'
import type { TestClient } from '../../../node/test/node/client.ts'
import { TestCluster } from '../../../node/test/node/cluster.ts'
import { filesOfRun } from '../../src/files/file-sizes.ts'
import type { Backup } from '../../src/files/reader.ts'
import { standbyPass } from '../../src/standby/standby-pass.ts'
import { kib, verified } from '../online-rig.ts'
import { recordsOf, restore, restorePlan } from '../restore-rig.ts'
import { range } from '../source-logs.ts'
import { expectSameTakeover, Site } from '../standby-rig.ts'
import { startBackup, takeBackup } from '../take-backup.ts'

const fileBytesMax = 8 * kib
const recordBytes = 4 * kib

let cluster: TestCluster
let client: TestClient
let bucket: SimulatedBucket

afterEach(() => expect(cluster.defects).toEqual([]))

function begin(seed: string, topic: object): void {
  cluster = TestCluster.ready(seed, 1)
  client = cluster.client('n1')
  client.create('logs', { segmentBytes: 16 * kib, ...topic })
  const { simulation } = cluster
  bucket = new SimulatedBucket({ name: 'acme', scheduler: simulation, random: simulation.random })
}

/** Writes `count` records to each partition, and lets retention catch up. */
function write(partitions: number, count: number, label = ''): void {
  for (const partition of range(0, partitions - 1)) {
    for (const number of range(1, count)) {
      const value = `${label}/${partition}/${number}/`.padEnd(recordBytes, 'x')
      const reply = client.produce('logs', value, { 'q-partition': `${partition}` })
      expect(reply.error).toBeUndefined()
    }
  }
  cluster.pass(15_000)
}

const largestOf = ({ manifest }: Backup): number =>
  Math.max(...manifest.shards.flatMap(({ files }) => files.map(({ sizeBytes }) => sizeBytes)))

test('daily runs store a bounded number of objects while retention moves the log starts, and can be restored', () => {
  const [partitions, perDay] = [10, 110]
  const rule = { fileBytesMax, filesPerRun: 50 }
  const dayBytes = partitions * perDay * recordBytes
  begin('daily', { partitions, retentionBytes: Math.round(2.3 * perDay * recordBytes) })
  const site = new Site(cluster)
  let startIndex = 0
  for (const day of range(1, 5)) {
    write(partitions, perDay, `day ${day}`)
    const putsBefore = bucket.counters.put
    const to = bucket.process('prod')
    const { backup, readBytes, reusedBytes } = takeBackup(cluster, { ...to, ...rule, keep: 1 })
    // Small files would be at least 550 a day.
    expect(bucket.counters.put - putsBefore).toBeLessThanOrEqual(
      filesOfRun(dayBytes, partitions, rule),
    )
    expect(readBytes).toBeLessThan(1.3 * dayBytes)
    expect(to.store.spool.size).toBe(0)
    const { start } = verified(backup, 'logs')!
    if (day >= 3) {
      expect(start.index).toBeGreaterThan(startIndex)
      expect(reusedBytes).toBeGreaterThan(dayBytes)
    }
    startIndex = start.index
    if (day % 2 === 0) site.pass(backup)
    bucket.clockOffsetMs += 86_400_000
  }
  const from = bucket.process('prod')
  expectSameTakeover(cluster, site, from, restorePlan(cluster, from, 1).plan)
  const records = () => range(0, partitions - 1).map((each) => recordsOf(cluster, 'logs', each))
  const before = records()
  expect(before[9]!.at(-1)!.value).toMatch(/^day 5\/9\/110\//)
  restore(cluster, from, 1)
  expect(records()).toEqual(before)
})

test('the bound also holds for a slow run under load, which copies every log in four passes', () => {
  const rule = { fileBytesMax, filesPerRun: 50 }
  begin('passes', { partitions: 10, segmentBytes: 256 * kib })
  write(10, 100)
  const options = { ...bucket.process('prod'), ...rule, bytesPerSecond: 6 * kib }
  const running = startBackup(cluster, options)
  while (running.outcome === undefined) write(10, 1)
  const { backup, readBytes } = running.finish()
  verified(backup, 'logs')
  expect(readBytes).toBeGreaterThan(1.7 * 1000 * recordBytes)
  expect(bucket.counters.put).toBeLessThanOrEqual(filesOfRun(readBytes, 10, rule))
})

test('a small run after a large one copies the rest of a divided file once, in files that end with the segments', () => {
  begin('divided', { retentionBytes: 240 * recordBytes })
  write(1, 230)
  const first = takeBackup(cluster, { fileBytesMax, filesPerRun: 4 }).backup
  const fileRecords = largestOf(first) / recordBytes
  expect(fileRecords).toBeGreaterThan(50)
  const readRecords = range(1, 3).map(() => {
    write(1, 16)
    const { backup, readBytes } = takeBackup(cluster, { disk: first.disk, fileBytesMax })
    expect(verified(backup, 'logs')!.start.index).toBeGreaterThan(0)
    return readBytes / recordBytes
  })
  expect(readRecords[0]).toBeGreaterThan(16 + 20)
  expect(readRecords[0]).toBeLessThan(16 + fileRecords)
  expect(Math.max(...readRecords.slice(1))).toBeLessThan(18)
})

test('slow uploads neither block the copy nor silence its progress, and its files fit into the temporary space', () => {
  begin('space', { partitions: 20 })
  write(20, 60)
  bucket.faults = { stallShare: 1, stallMsMax: 19_000, only: ({ kind }) => kind === 'put' }
  const to = bucket.process('prod')
  to.store.spoolBytesMax = 16 * 32 * kib
  let spareBytesMin = Number.POSITIVE_INFINITY
  const blockedMs = new Set<number>()
  const timesMs: number[] = []
  const progress = (): void => {
    spareBytesMin = Math.min(spareBytesMin, to.store.spareSpoolBytes())
    blockedMs.add(to.store.blockedMs)
    timesMs.push(cluster.simulation.nowMs)
  }
  const { backup } = takeBackup(cluster, { ...to, fileBytesMax, filesPerRun: 4, progress })
  verified(backup, 'logs')
  expect(blockedMs.size).toBe(1)
  const pausesMs = timesMs.slice(1).map((timeMs, at) => timeMs - timesMs[at]!)
  expect(Math.max(...pausesMs)).toBeLessThan(1100)
  expect(Math.floor(largestOf(backup) / recordBytes)).toBe(8)
  // A file ends with the entry that fills it. The real store keeps space in reserve for that.
  expect(spareBytesMin).toBeGreaterThan(-16 * recordBytes)
})

test('a run without space for large files uses small ones', () => {
  begin('no-space', {})
  write(1, 60)
  const to = bucket.process('prod')
  to.store.spoolBytesMax = Number.NEGATIVE_INFINITY
  const { backup } = takeBackup(cluster, { ...to, fileBytesMax, filesPerRun: 4 })
  expect(largestOf(backup)).toBeLessThan(fileBytesMax + recordBytes)
})

test('a refused upload fails a run that is waiting for its uploads', () => {
  begin('refused', { partitions: 4 })
  write(4, 60)
  bucket.faults = {
    outage: 'refused',
    only: ({ kind, key }) => kind === 'put' && key.includes('/data/'),
  }
  const running = startBackup(cluster, { ...bucket.process('prod'), fileBytesMax, filesPerRun: 40 })
  expect(() => running.finish()).toThrow(/cannot write s3:.*access is denied/)
})

test('a standby can stop within a large file', () => {
  begin('stop', {})
  write(1, 200)
  const { backup } = takeBackup(cluster, { fileBytesMax, filesPerRun: 4 })
  const site = new Site(cluster)
  let doneBytes = 0
  const progress = (bytes: number): void => {
    doneBytes = bytes
  }
  const options = { disk: site.disk, folder: '/data', from: backup, stepBytes: 32 * kib, progress }
  for (const _ of standbyPass(options)) if (doneBytes > 0) break
  expect(doneBytes).toBeLessThan(40 * kib)
  expect(site.device.open.size).toBe(0)
  expectSameTakeover(cluster, site, backup, restorePlan(cluster, backup, 1).plan)
})

test('a standby with another history reads a large file once to find the last common segment', () => {
  begin('diverged', {})
  write(1, 20)
  const common = takeBackup(cluster).backup
  write(1, 100, 'lost')
  const site = new Site(cluster)
  site.pass(takeBackup(cluster).backup)
  restore(cluster, common, 1)
  client = cluster.client('n1')
  write(1, 200, 'new')
  const { backup } = takeBackup(cluster, { fileBytesMax, filesPerRun: 4 })
  site.reads.length = 0
  site.pass(backup)
  for (const { sha256 } of verified(backup, 'logs')!.files)
    expect(site.reads.filter((path) => path.endsWith(sha256)).length).toBeLessThanOrEqual(2)
  expectSameTakeover(cluster, site, backup, restorePlan(cluster, backup, 1).plan)
})
