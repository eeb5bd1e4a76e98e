// Faults of the backup directory's disk: a crash at every operation, a full disk, and damage to every file.

import { DiskCrash } from '@quorate/laboratory/simulator/devices/crash-points'
import type { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { describe, expect, test } from 'vitest'
import { manifestPath } from '../../src/files/layout.ts'
import { backupIds, openBackup } from '../../src/files/reader.ts'
import {
  damagedFiles,
  failureOf,
  filesIn,
  folder,
  indexesIn,
  newDisk,
  on,
  range,
  SourceCluster,
} from '../source-logs.ts'

const early = new SourceCluster(1).add(3)
/** The same cluster later. Retention has removed what `early` has, so pruning has data files to delete. */
const late = new SourceCluster(1).add(9)
late.first.startAt(3, late.rule)

function diskWith(backups: number, seed?: string): SimulatedDisk {
  const disk = newDisk(seed)
  for (let count = 0; count < backups; count += 1) early.backUp(on(disk))
  return disk
}

/** Backs `late` up with `--keep 1`, and returns false if the process crashed. */
function survives(disk: SimulatedDisk): boolean {
  try {
    late.backUp(on(disk), { keep: 1 })
  } catch (error) {
    if (!(error instanceof DiskCrash)) throw error
  }
  return !disk.crashPoints.clear()
}

/** Checks that every listed backup is whole, and that earlier ones are gone only if the new one exists. */
function expectUnharmed(from: ReturnType<typeof on>, earlier: number, where: string): void {
  const sequences = backupIds(from).map((id) => Number.parseInt(id, 10))
  if (!sequences.includes(earlier + 1)) expect(sequences, where).toEqual(range(1, earlier))
  if (sequences.length > 0) expect(damagedFiles(from), where).toEqual([])
}

function expectNextRunWorks(disk: SimulatedDisk, where: string): void {
  const { manifest } = late.backUp(on(disk), { keep: 1 })
  disk.crash('power')
  const from = on(disk)
  expect(indexesIn(openBackup(from, manifest.id)), where).toEqual(range(4, 9))
  expect([backupIds(from), damagedFiles(from)], where).toEqual([[manifest.id], []])
}

describe.each([0, 2])('with %i earlier backups', (earlier) => {
  test.each(['kill', 'power'] as const)(
    'a %s failure at any operation of a backup and its pruning harms no backup',
    (kind) => {
      let operation = 1
      for (; ; operation += 1) {
        const where = `${kind} at operation ${operation}`
        const disk = diskWith(earlier, where)
        disk.crashPoints.set({ operation, when: 'after' }, () => disk.crash(kind))
        if (survives(disk)) break
        expectUnharmed(on(disk), earlier, where)
        // A power failure keeps a random part of what is not synced. This is the case in which it keeps nothing.
        expectUnharmed({ disk: disk.syncedView(), folder }, earlier, `${where}, synced`)
        expectNextRunWorks(disk, where)
      }
      expect(operation).toBeGreaterThan(30)
    },
  )

  test('a disk that fills at any point gives a named error, and the next run completes', () => {
    let freeBytes = 0
    for (; ; freeBytes += 512) {
      const disk = diskWith(earlier)
      disk.capacityBytes = disk.usedBytes() + freeBytes
      const failure = failureOf(() => late.backUp(on(disk), { keep: 1 }))
      if (failure === 'no error') break
      expect(failure).toMatch(/^QUORATE_BACKUP_DISK_FULL: .*cannot write \/backups\//)
      expect(disk.open.size).toBe(0)
      expectUnharmed(on(disk), earlier, `${freeBytes} bytes free`)
      disk.capacityBytes = Number.POSITIVE_INFINITY
      expectNextRunWorks(disk, `${freeBytes} bytes free`)
    }
    expect(freeBytes).toBeGreaterThan(2048)
  })
})

test('data files are deleted only after the removal of their manifests is durable', () => {
  const disk = diskWith(2)
  disk.fail({ operation: 'name', path: /\/data\//, code: 'EIO' })
  expect(failureOf(() => late.backUp(on(disk), { keep: 1 }))).toMatch(/^QUORATE_STORAGE_FAILED/)
  expect(filesIn({ disk: disk.syncedView(), folder }, 'manifests')).toHaveLength(1)
})

test.each([/\/tmp\//, /\/data$/])('nothing is published after a failed fsync of %s', (path) => {
  const disk = diskWith(1)
  disk.fail({ operation: 'sync', path, code: 'EIO' })
  expect(failureOf(() => late.backUp(on(disk)))).toMatch(/^QUORATE_STORAGE_FAILED/)
  expect([backupIds(on(disk)).length, damagedFiles(on(disk))]).toEqual([1, []])
})

describe('verify', () => {
  const filled = (seed?: string): SimulatedDisk => {
    const disk = diskWith(1, seed)
    late.backUp(on(disk))
    return disk
  }
  const dataFiles = filesIn(on(filled()), 'data')
  const paths = [`${folder}/catalog`, ...filesIn(on(filled()), 'manifests'), ...dataFiles]

  test.each(['flip', 'truncate', 'delete'] as const)(
    'names exactly the file after a %s',
    (kind) => {
      expect(paths).toHaveLength(8)
      for (const path of paths) {
        for (const seed of ['a', 'b', 'c']) {
          const disk = filled(seed + path)
          expect(disk.damage.apply({ kind, path })).toBeDefined()
          expect(damagedFiles(on(disk))).toEqual([path])
        }
      }
    },
  )

  test('names every damaged file in one run, even without the metadata', () => {
    const disk = filled()
    for (const path of dataFiles) disk.damage.apply({ kind: 'flip', path })
    expect(damagedFiles(on(disk))).toEqual(dataFiles)
  })

  test('names a file that the disk cannot read', () => {
    const disk = filled()
    const path = dataFiles[0]!
    disk.fail({ operation: 'read', path: new RegExp(path), code: 'EIO', times: 9 })
    expect(damagedFiles(on(disk))).toEqual([path])
  })

  test('a lost or damaged latest manifest never makes an older backup the latest', () => {
    for (const kind of ['flip', 'delete'] as const) {
      const disk = filled()
      const [older, latest] = backupIds(on(disk))
      const path = manifestPath(on(disk), latest!)
      disk.damage.apply({ kind, path })
      expect(failureOf(() => openBackup(on(disk)))).toMatch(
        new RegExp(`^QUORATE_BACKUP_DAMAGED.*${path}`),
      )
      expect(indexesIn(openBackup(on(disk), older))).toEqual([1, 2, 3])
    }
  })

  test('a lost catalog does not prevent a restore, and the next backup writes it again', () => {
    const disk = filled()
    disk.damage.apply({ kind: 'delete', path: `${folder}/catalog` })
    expect(indexesIn(openBackup(on(disk)))).toEqual(range(4, 9))
    late.backUp(on(disk))
    expect([backupIds(on(disk)).length, damagedFiles(on(disk))]).toEqual([3, []])
  })
})
