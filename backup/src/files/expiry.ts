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

/**
 * Returns the backups that remain. `backups` and the result are in the order of their ids. The newest consistent backup
 * always remains, so that salvaged ones never displace the last backup that is known to be whole.
 */
export function keptOf<Each extends DatedBackup>(backups: readonly Each[], keep: Keep): Each[] {
  const newestBase = backups.findLast(({ isBase }) => isBase)
  const first = typeof keep === 'number' ? backups.length - keep : firstNeeded(backups, keep)
  return backups.filter((backup, position) => position >= first || backup === newestBase)
}

/** Returns the position of the backup that the start of the period needs, which is the last consistent one before it. */
function firstNeeded(backups: readonly DatedBackup[], keep: Exclude<Keep, number>): number {
  // The newest backup was just taken, so its time is the cluster's present.
  const clocks = [backups.at(-1)?.timeMs ?? 0, keep.nowMs()]
  const sinceMs = Math.min(...clocks) - keep.durationMs
  let first = 0
  let reachedMs = 0
  for (const [position, { timeMs, isBase }] of backups.entries()) {
    // A backup that is dated in the future or before an earlier one says nothing about where the period starts.
    if (timeMs > Math.max(...clocks) || timeMs < reachedMs) continue
    if (timeMs > sinceMs) break
    if (isBase) first = position
    reachedMs = timeMs
  }
  return first
}
