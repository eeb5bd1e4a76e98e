// Pruning a directory or a bucket that has a journal. Each test checks that the points within `--keep` stay restorable.
import { createHash } from 'node:crypto'
import { Simulation } from '@quorate/actors/testing'
import { DiskCrash } from '@quorate/laboratory/simulator/devices/crash-points'
import {
  BucketUserKilled,
  SimulatedBucket,
} from '@quorate/laboratory/simulator/devices/simulated-bucket'
import { replaceFileSync } from '@quorate/node/storage/folder/checked-text'
import { encodeEntries } from '@quorate/node/storage/log/entry-format'
import { joinChunks, QuorateError } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import type { BackupFolder } from '../src/files/layout.ts'
import type { Keep, Pruned } from '../src/files/prune.ts'
import { backupIds, openBackup } from '../src/files/reader.ts'
import { encodeHeader } from '../src/journal/header.ts'
import {
  hourOf,
  hourPath,
  journalHours,
  journalNames,
  journalPath,
  objectName,
  objectPath,
} from '../src/journal/names.ts'
import { choosePoint } from '../src/journal/points.ts'
import { JournalPruning } from '../src/journal/pruning.ts'
import { verifyPoint } from '../src/replay/verify.ts'
import {
  damagedFiles,
  newDisk,
  on,
  plan,
  SourceCluster,
  type SourceLog,
  writerOf,
} from './source-logs.ts'

const hourMs = 3_600_000
const firstMs = Date.UTC(2027, 0, 1)

/** The end of a chain of journal objects. */
interface Chain {
  readonly runId: string
  readonly clusterId?: string
  previous?: string
  readonly indexes: Map<SourceLog, number>
}

/** A cluster with a journal, in which each step takes 8 hours. A day has two points and one backup. */
class Archive {
  readonly source = new SourceCluster(1)
  /** The real time of each stored point, by its name. */
  readonly points = new Map<string, number>()
  readonly open: () => BackupFolder
  readonly bucket: SimulatedBucket | undefined
  readonly disk = newDisk()
  readonly chain: Chain
  nowMs = firstMs
  /** The time by which each clock is ahead. */
  readonly aheadMs = { cluster: 0, command: 0 }
  keep: Keep = { durationMs: 36 * hourMs, nowMs: () => this.nowMs + this.aheadMs.command }

  constructor(kind: 'directory' | 'bucket', seed = 'archive') {
    const simulation = new Simulation(seed)
    const options = { name: 'acme', scheduler: simulation, random: simulation.random }
    this.bucket = kind === 'bucket' ? new SimulatedBucket(options) : undefined
    this.open = () => this.bucket?.process('prod') ?? on(this.disk)
    this.backUp()
    this.chain = this.newChain('aaaaaaaa')
  }

  get names(): string[] {
    return [...journalNames(this.open())]
  }

  newChain(runId: string): Chain {
    const logs = [this.source.metadataLog, ...this.source.partitions]
    return { runId, indexes: new Map(logs.map((log) => [log, log.entries.length])) }
  }

  pass(): this {
    this.nowMs += 8 * hourMs
    if (this.bucket !== undefined) this.bucket.clockOffsetMs += 8 * hourMs
    this.source.add(1)
    return this
  }

  /** Stores the new entries as a point, or as a part with the given time. */
  store(chain = this.chain, partMs?: number): string {
    const timeMs = partMs ?? this.nowMs + this.aheadMs.cluster
    const name = objectName(timeMs, chain.runId, partMs === undefined)
    const logs = [...chain.indexes].map(([log, index]) => {
      const [before, end] = [log.markAt(index), log.markAt(log.entries.length)]
      const bytes = joinChunks(encodeEntries(log.entries.slice(index)))
      chain.indexes.set(log, end.index)
      return { shard: log.shard, end, bytes, range: { shard: log.shard, before, last: end } }
    })
    const changed = logs.filter(({ bytes }) => bytes.byteLength > 0)
    const body = Buffer.concat(changed.map(({ bytes }) => bytes))
    const { clusterId = plan.clusterId } = chain
    const cut = { timeMs, level: 1, plan: { ...plan, clusterId }, logs }
    const header = encodeHeader({
      name,
      clusterId,
      previous: chain.previous,
      firstMetadataIndex: 0,
      ranges: changed.map(({ range }) => range),
      sections: changed.map(({ range, bytes }) => ({ range, sizeBytes: bytes.byteLength })),
      bodySha256: createHash('sha256').update(body).digest('hex'),
      cut: partMs === undefined ? cut : undefined,
    })
    this.write(name, Buffer.concat([body, header]))
    chain.previous = name
    if (partMs === undefined) this.points.set(name, this.nowMs)
    return name
  }

  write(name: string, bytes: Uint8Array): void {
    const to = this.open()
    for (const path of [journalPath(to), hourPath(to, hourOf(name))]) {
      if (!to.disk.existsSync(path)) to.disk.makeFolderSync(path)
    }
    replaceFileSync(to.disk, objectPath(to, name), bytes)
    for (const path of [to.folder, journalPath(to)]) to.disk.syncFolderSync(path)
  }

  backUp(to = this.open()): Pruned {
    const writer = writerOf(to, { hasJournal: true })
    try {
      const timeMs = this.nowMs + this.aheadMs.cluster
      writer.publish({ ...this.source.contents(writer), timeMs })
      return writer.prune(this.keep, new JournalPruning(to))
    } finally {
      writer.close()
    }
  }

  /** Stores the two points of a day, and lets the time pass until its backup is due. */
  untilBackup(): this {
    this.pass().store()
    this.pass().store()
    return this.pass()
  }

  days(count: number): this {
    for (let day = 0; day < count; day += 1) this.untilBackup().backUp()
    return this
  }

  /** Verifies every backup, and every point of the last 36 hours. */
  expectRestorable(where = ''): void {
    const from = this.open()
    expect(damagedFiles(from), where).toEqual([])
    const recent = [...this.points].filter(([, timeMs]) => timeMs >= this.nowMs - 36 * hourMs)
    expect(recent.length).toBeGreaterThan(1)
    for (const [name] of recent)
      expect(verifyPoint(from, name, on(newDisk())).problems, `${where} ${name}`).toEqual([])
  }
}

describe.each(['directory', 'bucket'] as const)('in a %s', (kind) => {
  test('the journal before the oldest backup is removed, and the rest stays restorable', () => {
    const archive = new Archive(kind).days(4)
    const pruned = archive.untilBackup().backUp()
    expect(pruned).toMatchObject({ removedBackups: { length: 1 }, removedJournalObjects: 2 })
    expect(pruned.removedBytes).toBeGreaterThan(1000)
    expect(archive.names).toEqual([...archive.points.keys()].slice(-4))
    expect(journalHours(archive.open())).toEqual(archive.names.map(hourOf))
    archive.expectRestorable()
  })

  test('with a count, the points from the oldest remaining backup on stay restorable', () => {
    const archive = new Archive(kind)
    archive.keep = 3
    archive.days(5).expectRestorable()
    expect(archive.names).toHaveLength(4)
  })

  test('an early part of a second chain stays while a later point needs it, and an orphaned one goes', () => {
    const archive = new Archive(kind)
    const [slow, killed] = [archive.newChain('bbbbbbbb'), archive.newChain('cccccccc')]
    archive.pass()
    const orphan = archive.store(killed, firstMs + 1)
    archive.days(4).pass()
    const part = archive.store(slow, firstMs + 2)
    archive.pass().store(slow)
    archive.days(1).expectRestorable()
    expect(archive.names).toContain(part)
    expect(archive.names).not.toContain(orphan)
    expect(archive.days(2).names).not.toContain(part)
  })

  test('damaged objects do not block pruning, and go only when a backup includes a later point', () => {
    const archive = new Archive(kind).days(2)
    const damaged = archive.names.slice(1)
    for (const name of damaged) archive.write(name, Uint8Array.of(1, 2, 3))
    expect(archive.days(1).names).toEqual(expect.arrayContaining(damaged))
    archive.days(2).expectRestorable()
    expect(archive.names).toHaveLength(4)
  })

  test("another cluster's object is neither removed, nor does it block pruning", () => {
    const archive = new Archive(kind)
    const [ahead, behind] = [new SourceCluster(1).add(100), new SourceCluster(1)]
    const foreign = [behind, ahead].map(({ first }, position) => {
      const chain = { runId: 'ffffffff', clusterId: 'f'.repeat(16), indexes: new Map([[first, 0]]) }
      return archive.store(chain, firstMs + position)
    })
    archive.days(5).expectRestorable()
    expect(archive.names).toEqual([...foreign, ...[...archive.points.keys()].slice(-4)])
  })

  test('--at accepts the gap that pruning has left, but names the lost first object after a backup', () => {
    const archive = new Archive(kind).days(5)
    const from = archive.open()
    const [first] = archive.names as [string]
    const atMs = archive.points.get(first)!
    expect(choosePoint(from, { atMs: atMs - 1 }).base.manifest.id).toBe(backupIds(from)[0])
    from.disk.removeSync(objectPath(from, first))
    expect(() => choosePoint(from, { atMs })).toThrow(`${first} is missing`)
  })

  test.each([
    ['cluster', 400 * 24],
    ['cluster', -400 * 24],
    ['cluster', -20],
    ['command', 400 * 24],
    ['command', -400 * 24],
  ] as const)(
    "a backup while the %s's clock is %i hours ahead removes no recent point",
    (clock, hours) => {
      const archive = new Archive(kind).days(3).untilBackup()
      archive.aheadMs[clock] = hours * hourMs
      archive.backUp()
      archive.aheadMs[clock] = 0
      for (let day = 0; day < 4; day += 1) {
        archive.expectRestorable(`day ${day}`)
        archive.days(1)
      }
      expect([backupIds(archive.open()).length, archive.names.length]).toEqual([3, 4])
    },
  )
})

test('--at names a lost point although the parts of the next one lie before the given time', () => {
  const archive = new Archive('directory')
  const round = (): string => {
    const partMs = archive.nowMs + 1
    archive.pass().store(archive.chain, partMs)
    return archive.store()
  }
  const [first, lost] = [round(), round(), round()] as const
  const from = archive.open()
  from.disk.removeSync(objectPath(from, lost))
  const atMs = archive.points.get(lost)! + hourMs
  expect(() => choosePoint(from, { atMs })).toThrow(`${lost} is missing`)
  expect(choosePoint(from, { atMs: archive.points.get(first)! }).journal?.name).toBe(first)
})

test('the points of a kept backup are restorable again once its lost file has been put back', () => {
  const archive = new Archive('bucket')
  archive.keep = 5
  // Retention deletes the first entries, so that no later backup needs their file or writes it again.
  const { first, rule } = archive.source
  archive.days(1)
  const [file] = openBackup(archive.open()).manifest.shards[1]!.files
  archive.days(1)
  first.startAt(first.entries.length, rule)
  archive.days(1)
  const { objects } = archive.bucket!
  const key = `prod/data/${file!.sha256}`
  const object = objects.get(key)!
  objects.delete(key)
  archive.days(2)
  objects.set(key, object)
  const kept = [...archive.points.keys()].slice(2)
  expect(archive.names).toEqual(kept)
  for (const name of kept)
    expect(verifyPoint(archive.open(), name, on(newDisk())).problems).toEqual([])
})

test('the points of a kept backup stay after its manifest has been copied back into the bucket', () => {
  const archive = new Archive('bucket')
  archive.keep = 5
  archive.days(3)
  const bucket = archive.bucket!
  const key = `prod/manifests/${backupIds(archive.open())[0]}`
  bucket.objects.set(key, { ...bucket.objects.get(key)!, storedAtMs: bucket.nowMs })
  expect(archive.days(1).names).toEqual([...archive.points.keys()])
})

test.each(['kill', 'power'] as const)(
  'a %s failure at any disk operation harms no point',
  (kind) => {
    let operation = 1
    for (; ; operation += 1) {
      const archive = new Archive('directory').days(2).untilBackup()
      const { disk } = archive
      disk.crashPoints.set({ operation, when: 'after' }, () => disk.crash(kind))
      try {
        archive.backUp()
      } catch (error) {
        if (!(error instanceof DiskCrash)) throw error
      }
      if (!disk.crashPoints.clear()) break
      archive.expectRestorable(`operation ${operation}`)
      expect(archive.days(1).names).toHaveLength(4)
    }
    expect(operation).toBeGreaterThan(20)
  },
)

test('a run that is killed at any request to a bucket harms no point', () => {
  let count = 1
  for (; ; count += 1) {
    const archive = new Archive('bucket', `kill ${count}`).days(2).untilBackup()
    const to = archive.bucket!.process('prod')
    to.store.killAtRequest(count)
    try {
      archive.backUp(to)
      break
    } catch (error) {
      if (!(error instanceof BucketUserKilled)) throw error
    }
    archive.expectRestorable(`request ${count}`)
  }
  expect(count).toBeGreaterThan(30)
})

test('a run that pauses for days at any request to a bucket harms no point', () => {
  let count = 1
  for (let left = 0; left <= 0; count += 1) {
    const archive = new Archive('bucket').days(2).untilBackup()
    const bucket = archive.bucket!
    left = count
    bucket.beforeEffect = () => {
      left -= 1
      if (left === 0) archive.days(3)
    }
    try {
      archive.backUp()
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
    }
    bucket.beforeEffect = undefined
    archive.expectRestorable(`request ${count}`)
  }
  expect(count).toBeGreaterThan(30)
})

test('the unfinished object of a command stays until that command has long been silent', () => {
  const archive = new Archive('directory').days(1).untilBackup()
  const { disk, folder } = archive.open()
  const [own, other] = ['aaaaaaaa', 'bbbbbbbb'].map((run) => `${folder}/journal/${run}-7.tmp`)
  for (const path of [own!, other!]) disk.openSync(path, 'create').close()
  archive.keep = 1
  archive.backUp()
  expect([disk.existsSync(own!), disk.existsSync(other!)]).toEqual([true, true])
  archive.pass().pass().pass().backUp()
  expect([disk.existsSync(own!), disk.existsSync(other!)]).toEqual([false, true])
  expect(archive.names).toEqual([archive.chain.previous])
})
