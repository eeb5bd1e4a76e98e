// Which backups `--keep` retains if it is a duration, also while the cluster's clock or the command's is wrong.
import { expect, test } from 'vitest'
import { backupIds } from '../src/files/reader.ts'
import { damagedFiles, newDisk, on, range, SourceCluster } from './source-logs.ts'

const dayMs = 86_400_000
const firstMs = Date.UTC(2026, 0, 1)

interface Day {
  /** The number of days by which each clock is ahead. */
  readonly cluster?: number
  readonly command?: number
  readonly kind?: 'salvaged'
}

/** Takes one backup a day with `--keep 60h`, and returns the sequence numbers that remain after each. */
function keptAfterEach(days: readonly Day[]): number[][] {
  const to = on(newDisk())
  const source = new SourceCluster(1)
  return days.map(({ cluster = 0, command = 0, kind = 'consistent' as const }, day) => {
    source.add(2).first.startAt(day * 2 + 1, source.rule)
    const keep = { durationMs: 2.5 * dayMs, nowMs: () => firstMs + (day + command) * dayMs }
    source.backUp(to, { kind, keep, timeMs: firstMs + (day + cluster) * dayMs })
    expect(damagedFiles(to)).toEqual([])
    return backupIds(to).map((id) => Number.parseInt(id, 10))
  })
}

const plain = (count: number): Day[] => new Array(count).fill({})

test('the backups within the duration remain, and so does the last one before it', () => {
  expect(keptAfterEach(plain(6)).slice(3)).toEqual([range(1, 4), range(2, 5), range(3, 6)])
})

test('the last backup before the duration must be a consistent one', () => {
  const kept = keptAfterEach([{}, {}, { kind: 'salvaged' }, ...plain(4)])
  expect(kept.slice(5)).toEqual([range(2, 6), range(4, 7)])
})

test('the newest consistent backup never expires', () => {
  const kept = keptAfterEach([{}, ...new Array(6).fill({ kind: 'salvaged' })])
  expect(kept.at(-1)).toContain(1)
})

test.each([{ cluster: 400 }, { cluster: -400 }, { command: 400 }, { command: -400 }])(
  'a jump of one clock removes nothing early, and delays pruning only for a while: %o',
  (jump) => {
    const kept = keptAfterEach([...plain(5), jump, ...plain(6)])
    for (const [day, sequences] of kept.entries())
      expect(sequences).toEqual(expect.arrayContaining(range(Math.max(1, day - 2), day + 1)))
    expect(kept.at(-1)).toEqual(range(9, 12))
  },
)
