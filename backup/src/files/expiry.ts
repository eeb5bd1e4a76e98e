// Decides which backups `--keep` retains. The times of backups come from the cluster's clock, which can jump in both
// directions, so the order of backups is always that of their ids.

/** The number of backups that remain, or the period within which every backup and restore point stays restorable. */
export type Keep =
  | number
  | {
      readonly durationMs: number
      /** Reads the command's wall clock. */
      nowMs(): number
    }

/** What pruning must know about a backup. */
export interface DatedBackup {
  readonly id: string
  readonly timeMs: number
  /** True if the backup is consistent, so that restore points can build on it. */
  readonly isBase: boolean
}

/** The period within which no backup or restore point may be removed. */
export interface KeptPeriod {
  readonly sinceMs: number
  /** The current time by the cluster's clock or the command's, whichever is later. Anything after it was misdated. */
  readonly untilMs: number
}

/**
 * Returns the period to keep. It begins at the earlier of the times that the two clocks give, so that one wrong clock
 * removes nothing early. The newest backup was just taken, so its time stands for the cluster's clock.
 */
export function periodOf(backups: readonly DatedBackup[], keep: Exclude<Keep, number>): KeptPeriod {
  const clocks = [backups.at(-1)?.timeMs ?? 0, keep.nowMs()]
  return { sinceMs: Math.min(...clocks) - keep.durationMs, untilMs: Math.max(...clocks) }
}

/**
 * Returns the position of the backup that the start of the period needs, which is the last consistent one before it.
 * `backups` must be in the order of their ids.
 */
export function firstNeeded(
  backups: readonly DatedBackup[],
  { sinceMs, untilMs }: KeptPeriod,
): number {
  let first = 0
  let reachedMs = 0
  for (const [position, { timeMs, isBase }] of backups.entries()) {
    // A backup that is dated in the future or before an earlier one says nothing about where the period starts.
    if (timeMs > untilMs || timeMs < reachedMs) continue
    if (timeMs > sinceMs) break
    if (isBase) first = position
    reachedMs = timeMs
  }
  return first
}
