// Backups in a bucket, which has no lock: what a run requests, and what survives if runs are killed, paused or late.
import { Simulation } from '@quorate/actors/testing'
import {
  BucketUserKilled,
  SimulatedBucket,
} from '@quorate/laboratory/simulator/devices/simulated-bucket'
import { QuorateError } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { readCatalog } from '../src/files/catalog.ts'
import type { BackupFolder } from '../src/files/layout.ts'
import { filesOf } from '../src/files/manifest.ts'
import { type Backup, backupIds, openBackup } from '../src/files/reader.ts'
import { choosePoint } from '../src/journal/points.ts'
import {
  type BackUpOptions,
  damagedFiles,
  failureOf,
  indexesIn,
  range,
  SourceCluster,
  writerOf,
} from './source-logs.ts'

const dayMs = 86_400_000

/** A bucket, and a cluster with one partition that is backed up to it. */
class Site {
  readonly bucket: SimulatedBucket
  readonly source = new SourceCluster(1)

  constructor(seed = 'bucket') {
    const simulation = new Simulation(seed)
    const { random } = simulation
    this.bucket = new SimulatedBucket({ name: 'acme', scheduler: simulation, random })
  }

  /** Returns the bucket as a new process sees it. */
  get folder(): ReturnType<SimulatedBucket['process']> {
    return this.bucket.process('prod')
  }

  get dataKeys(): string[] {
    return [...this.bucket.objects.keys()].filter((key) => key.startsWith('prod/data/')).sort()
  }

  /** Lets time pass, in which the cluster appends entries, and retention deletes all but the last `retained`. */
  pass(days: number, retained = 4): this {
    this.bucket.clockOffsetMs += days * dayMs
    const { first, rule } = this.source.add(2)
    first.segmentEnds.push(first.entries.length)
    if (first.entries.length > retained) first.startAt(first.entries.length - retained, rule)
    return this
  }

  backUp(options: BackUpOptions = {}, to: BackupFolder = this.folder): Backup {
    return this.source.backUp(to, { keep: 1, timeMs: this.bucket.nowMs, ...options })
  }

  daily(days: number): this {
    for (let day = 0; day < days; day += 1) this.pass(1).backUp()
    return this
  }

  /** Backs up, and calls `meanwhile` just before the run's `count`-th request takes effect. Returns false if it has fewer. */
  backUpWithPause(count: number, meanwhile: () => void): boolean {
    let left = count
    this.bucket.beforeEffect = () => {
      left -= 1
      if (left > 0) return
      this.bucket.beforeEffect = undefined
      meanwhile()
    }
    try {
      this.backUp()
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      expect(error.code).toMatch(/^QUORATE_BACKUP_(INCOMPLETE|DAMAGED)$/)
      this.failures += 1
    }
    this.bucket.beforeEffect = undefined
    return left <= 0
  }

  /** The number of paused runs that have failed. */
  failures = 0

  /** Checks that every backup is intact, and that the latest one has at least the entries up to `index`. */
  expectWhole(index: number, where: string): void {
    expect(damagedFiles(this.folder), where).toEqual([])
    expect(indexesIn(openBackup(this.folder)).at(-1), where).toBeGreaterThanOrEqual(index)
  }
}

function sequencesIn(from: BackupFolder): number[] {
  return backupIds(from).map((id) => Number.parseInt(id, 10))
}

describe('one run at a time', () => {
  test('the number of requests does not grow with the number of reused files, and none is downloaded', () => {
    const requests = [10, 200].map((entries) => {
      const site = new Site()
      site.source.add(entries)
      site.backUp()
      const read: string[] = []
      site.bucket.beforeEffect = ({ kind, key }) => void (kind === 'get' && read.push(key))
      const to = site.pass(1, 1000).folder
      site.backUp({}, to)
      expect(site.source.read).toEqual([[entries + 1, entries + 2]])
      expect(read.filter((key) => key.includes('/data/'))).toEqual([])
      return to.store.requests
    })
    expect(requests[1]).toBe(requests[0])
  })

  test('pruning spares the last two days, and removes everything else that has expired', () => {
    const site = new Site().daily(8)
    expect(sequencesIn(site.folder)).toEqual([6, 7, 8])
    const listed = backupIds(site.folder).flatMap((id) =>
      openBackup(site.folder, id).manifest.shards.flatMap(filesOf),
    )
    expect(site.dataKeys).toEqual([...new Set(listed.map((f) => `prod/data/${f.sha256}`))].sort())
  })

  test.each(['deleted', 'truncated'])(
    'a file that was %s is copied again, which repairs the earlier backup',
    (how) => {
      const site = new Site().daily(3)
      const key = `prod/data/${openBackup(site.folder).manifest.shards[1]!.files.at(-1)!.sha256}`
      const object = site.bucket.objects.get(key)!
      if (how === 'deleted') site.bucket.objects.delete(key)
      else site.bucket.objects.set(key, { ...object, bytes: object.bytes.subarray(1) })
      site.daily(1).expectWhole(8, how)
      expect(site.source.read).toEqual([range(5, 8)])
    },
  )

  test('the loss of the newest manifest is noticed', () => {
    const site = new Site().daily(2)
    site.bucket.objects.delete(`prod/manifests/${backupIds(site.folder).at(-1)}`)
    expect(failureOf(() => openBackup(site.folder))).toMatch(/^QUORATE_BACKUP_DAMAGED.*is missing/)
  })

  test('a run that is killed at any request harms no backup, and the next run completes', () => {
    let count = 1
    for (; ; count += 1) {
      const where = `killed at request ${count}`
      const site = new Site(where).daily(3).pass(1)
      const to = site.folder
      to.store.killAtRequest(count)
      try {
        site.backUp({}, to)
        break
      } catch (error) {
        if (!(error instanceof BucketUserKilled)) throw error
      }
      site.expectWhole(6, where)
      site.daily(1).expectWhole(10, where)
    }
    expect(count).toBeGreaterThan(25)
  })

  test('uploads and deletions that take effect days late harm no backup', () => {
    for (const seed of range(1, 8)) {
      const site = new Site(`late ${seed}`)
      for (const day of range(1, 9)) {
        site.bucket.faults = { lateShare: 0.2, lostReplyShare: 0.1, shufflesListings: true }
        site.daily(1).bucket.faults = {}
        if (day % 3 === 0) site.bucket.applyLateChanges()
        site.expectWhole(day * 2, `seed ${seed}, day ${day}`)
      }
    }
  })

  test.each([400, -400])("a jump of the store's clock by %i days harms no backup", (days) => {
    const site = new Site().daily(4)
    site.pass(days).backUp()
    site.pass(-days)
    for (const day of range(7, 11)) site.daily(1).expectWhole(day * 2, `day ${day}`)
    expect(backupIds(site.folder)).toHaveLength(3)
  })
})

describe('two runs at once', () => {
  /** Pauses a run at each of its requests, and returns the number of pauses after which it has failed. */
  function pauseAtEachRequest(earlierDays: number, meanwhile: (site: Site) => void): number {
    let failures = 0
    for (let count = 1; ; count += 1) {
      const site = new Site().daily(earlierDays).pass(1)
      if (!site.backUpWithPause(count, () => meanwhile(site))) {
        expect(count).toBeGreaterThan(25)
        return failures
      }
      site.expectWhole(site.source.first.entries.length, `paused at request ${count}`)
      failures += site.failures
    }
  }

  test.each([0, 3])(
    'after %i backups, a run completes although it pauses for hours while others back up and prune',
    (earlier) => {
      const failures = pauseAtEachRequest(earlier, (site) => {
        for (const _ of range(1, 3)) site.pass(0.1).backUp()
      })
      expect(failures).toBe(0)
    },
  )

  test('a run that pauses for days leaves no damaged backup, and never becomes the latest', () => {
    expect(pauseAtEachRequest(3, (site) => site.daily(4))).toBeGreaterThan(0)
  })

  test('a run whose manifest arrives days late withdraws it', () => {
    const site = new Site().daily(1).pass(1)
    const writer = writerOf(site.folder)
    const contents = { ...site.source.contents(writer), timeMs: site.bucket.nowMs }
    site.bucket.beforeEffect = ({ kind, key }) => {
      if (kind !== 'put' || !key.includes('/manifests/')) return
      site.bucket.beforeEffect = undefined
      site.daily(4)
    }
    expect(failureOf(() => writer.publish(contents))).toMatch(/^QUORATE_BACKUP_INCOMPLETE/)
    expect([sequencesIn(site.folder), damagedFiles(site.folder)]).toEqual([[3, 4, 5], []])
  })

  test('a run may take days, unless another one has overtaken it by more than a day', () => {
    for (const isOvertaken of [false, true]) {
      const site = new Site().daily(1).pass(1)
      const writer = writerOf(site.folder)
      const contents = { ...site.source.contents(writer), timeMs: site.bucket.nowMs }
      site.daily(isOvertaken ? 1 : 0).pass(5)
      expect(failureOf(() => writer.publish(contents))).toMatch(
        isOvertaken
          ? /^QUORATE_BACKUP_INCOMPLETE.*stored 000002-\S+ more than a day ago/
          : 'no error',
      )
    }
  })

  test("pruning spares a run's files if the store's clock has gone back, until the run is overtaken", () => {
    for (const publishes of [true, false]) {
      const site = new Site().daily(2).pass(-0.1)
      const before = site.dataKeys
      const writer = writerOf(site.folder)
      const contents = { ...site.source.contents(writer), timeMs: site.bucket.nowMs }
      writer.disk.syncFolderSync(`${writer.folder}/data`)
      const uploaded = site.dataKeys.filter((key) => !before.includes(key))
      site.pass(3).backUp()
      expect(uploaded).not.toEqual([])
      expect(site.dataKeys).toEqual(expect.arrayContaining(uploaded))
      if (publishes) {
        writer.publish(contents)
        site.expectWhole(8, 'after both runs')
      } else expect(site.daily(4).dataKeys.filter((key) => uploaded.includes(key))).toEqual([])
    }
  })

  test('a delayed deletion does not hit a file that another run has uploaded again', () => {
    // The backups in between lack the partition's files, so pruning deletes them and the last run uploads them again.
    const site = new Site()
    site.source.add(4)
    site.backUp()
    const empty = new SourceCluster(1)
    const backUpEmpty = (): void => {
      site.bucket.clockOffsetMs += 3 * dayMs
      empty.backUp(site.folder, { keep: 1, timeMs: site.bucket.nowMs })
    }
    backUpEmpty()
    site.bucket.faults = { lateShare: 0.7, only: ({ kind }) => kind === 'delete' }
    backUpEmpty()
    expect(site.bucket.counters.faults).toBeGreaterThan(0)
    site.bucket.faults = {}
    site.backUp()
    site.bucket.applyLateChanges()
    site.expectWhole(4, 'after the deletions')
  })

  test('two runs with the same sequence number and time keep both backups', () => {
    const site = new Site().daily(1).pass(1)
    const writer = writerOf(site.folder)
    const first = site.backUp()
    const second = writer.publish({
      ...site.source.add(1).contents(writer),
      timeMs: site.bucket.nowMs,
    })
    expect(openBackup(site.folder, first.manifest.id).sha256).toBe(first.sha256)
    expect(openBackup(site.folder).sha256).toBe(second.sha256)
  })

  test.each([
    ['lie in the same second', 0],
    ['are dated in the wrong order', 5000],
  ])(
    'the later of two cuts that %s is restored, although the other is published last',
    (_, aheadMs) => {
      const site = new Site().daily(1).pass(1)
      const writer = writerOf(site.folder)
      const contents = { ...site.source.contents(writer), timeMs: site.bucket.nowMs + aheadMs }
      const later = site.pass(0).backUp()
      const earlier = writer.publish(contents)
      expect(backupIds(site.folder).at(-1)).toBe(earlier.manifest.id)
      expect(choosePoint(site.folder).base.sha256).toBe(later.sha256)
    },
  )

  test('a run that began first but took the latest cut is restored, although its number is lower', () => {
    const site = new Site().daily(1).pass(1)
    const writer = writerOf(site.folder)
    site.backUp()
    const earlier = site.pass(0.1).backUp()
    const later = writer.publish({
      ...site.pass(0.1).source.contents(writer),
      timeMs: site.bucket.nowMs,
    })
    expect(backupIds(site.folder).at(-1)).toBe(earlier.manifest.id)
    expect(choosePoint(site.folder).base.sha256).toBe(later.sha256)
  })

  test.each(['before it publishes', 'while its manifest is on its way'])(
    'a run whose id is taken is overtaken like any other, if days pass %s',
    (when) => {
      const site = new Site().daily(1).pass(1)
      const writer = writerOf(site.folder)
      const contents = { ...site.source.contents(writer), timeMs: site.bucket.nowMs }
      const { id } = site.backUp().manifest
      if (when === 'before it publishes') site.pass(3)
      else {
        site.bucket.beforeEffect = ({ kind, key }) => {
          if (kind === 'put' && key.includes('/manifests/')) site.pass(3)
        }
      }
      expect(failureOf(() => writer.publish(contents))).toMatch(
        new RegExp(`^QUORATE_BACKUP_INCOMPLETE.*stored ${id} more than a day ago`),
      )
      expect(sequencesIn(site.folder)).toEqual([1, 2])
    },
  )

  test('a slow run does not remove the mark of a journal', () => {
    for (let count = 1; ; count += 1) {
      const site = new Site().daily(1).pass(1)
      const beginJournal = (): void => {
        writerOf(site.folder, { hasJournal: true }).close()
        site.bucket.objects.set('prod/journal/20270101T00/x', {
          bytes: new Uint8Array(),
          storedAtMs: 0,
        })
      }
      if (!site.backUpWithPause(count, beginJournal)) break
      expect(readCatalog(site.folder), `request ${count}`).toMatchObject({ hasJournal: true })
    }
  })

  test('of two clusters that both find the bucket empty, only one publishes', () => {
    const site = new Site().pass(1)
    const writer = writerOf(site.folder)
    site.bucket.objects.clear()
    writerOf(site.folder, { clusterId: 'ffffffffffffffff' }).close()
    const publish = () => writer.publish(site.source.contents(writer))
    expect(failureOf(publish)).toMatch(/^QUORATE_BACKUP_FOREIGN/)
    expect(backupIds(site.folder)).toEqual([])
  })
})
