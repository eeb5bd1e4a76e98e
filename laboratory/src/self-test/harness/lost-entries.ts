// Checks what must hold when a committed entry is lost on every disk before retention removes it:
// - Its partition stops or refuses the range, so no reader receives or skips the entry's offset.
// - Some node reports a file and a range of indexes that contains the entry. Nodes find damage by reading, so this is
//   not demanded if the partition has no leader to read from, and another of its lost entries is reported.
// - Partitions that lost nothing keep working. This is checked only if `spoil-all` and `spoil-majority` were
//   the only damage.
// final-checks.ts calls these pure functions.
import type { DamageEvent } from '../../simulator/cluster/cluster.ts'
import type { LostEntry } from '../../simulator/cluster/damage.ts'
import type { Reading } from '../workloads/workload.ts'

export interface LossOutcome {
  /**
   * For each lost entry, what two readers received. One started at the lost offset, and the other at the
   * partition's start.
   */
  readonly attempts: readonly { readonly entry: LostEntry; readonly readings: readonly Reading[] }[]
  /** The partitions that accepted no write after healing. */
  readonly stopped: ReadonlySet<number>
  /** The partitions that have no leader after the attempts. */
  readonly leaderless: ReadonlySet<number>
  /**
   * The partitions in which every copy of some entry was lost, whether together or one after another. A
   * partition is included even if retention has since deleted that entry.
   */
  readonly hurt: ReadonlySet<number>
  /** Whether `spoil-all` and `spoil-majority` were the only damage in the run. */
  readonly only: boolean
  readonly events: readonly DamageEvent[]
}

/** Whether retention still keeps the entry. A loss below the partition's start does not matter. */
export function isRetained(
  { partition, baseOffset }: LostEntry,
  starts: ReadonlyMap<number, number>,
): boolean {
  return baseOffset >= (starts.get(partition) ?? 0)
}

export function checkLostEntries(outcome: LossOutcome): string[] {
  const { attempts, stopped, leaderless, hurt, only, events } = outcome
  const isStoppedByReportedLoss = (partition: number): boolean =>
    leaderless.has(partition) &&
    attempts.some(({ entry }) => entry.partition === partition && isNamed(entry, events))
  const violations: string[] = []
  for (const { entry, readings } of attempts) {
    const { group: shard, index, baseOffset } = entry
    const what = `entry ${index} of ${shard} (offset ${baseOffset}) is lost, and`
    if (!isNamed(entry, events) && !isStoppedByReportedLoss(entry.partition)) {
      violations.push(`${what} no node reports the file and range that held it`)
    }
    for (const { reader, records } of readings) {
      const served = records.find(({ offset }) => offset >= baseOffset)
      if (served !== undefined) violations.push(`${what} ${reader} was given ${served.offset}`)
    }
  }
  if (!only) return violations
  for (const partition of stopped) {
    if (hurt.has(partition)) continue
    violations.push(`partition ${partition} stopped although it has lost nothing`)
  }
  return violations
}

/** Whether some node has reported a file and a range of indexes that contains the entry. */
export function isNamed(
  entry: Pick<LostEntry, 'group' | 'index'>,
  events: readonly DamageEvent[],
): boolean {
  return events.some(
    ({ group: shard, file, firstIndex = Number.POSITIVE_INFINITY, lastIndex = -1 }) => {
      if (shard !== entry.group || file === undefined) return false
      return firstIndex <= entry.index && entry.index <= lastIndex
    },
  )
}
