// Thins the list of segment ends of a very long log. Retention can delete only up to an end that the replicas remember,
// so the list must cover the whole log however many segments it has. The segments between two remembered ends are
// deleted together. Thinning therefore delays a deletion by a small fraction of the log, and never makes it earlier.
import { limits } from '../limits/limits.ts'

interface Position {
  readonly recordsTimeMs: number
  readonly logBytes: number
}

/** The share of `rollPointsMax` at which a leader has the list thinned. It is below the share that raises an alert. */
const crowdedShare = 0.75

/**
 * Decides whether a log with `rollCount` segment ends must forget some of them. If so, it returns the argument `parts`
 * for `thinnedRolls`, with which at most about half of `rollPointsMax` remain.
 */
export function dueThinning(rollCount: number): number | undefined {
  const { rollPointsMax } = limits
  return rollCount >= crowdedShare * rollPointsMax ? Math.ceil(rollPointsMax / 8) : undefined
}

/**
 * Returns at most `4 * parts + 2` of the segment ends, including the first and the last. An end is left out only if the
 * segments that this joins span at most one part of the log, in both time and size. Replicas apply this function to a
 * log entry, so its results must never change.
 */
export function thinnedRolls<Roll extends Position>(rolls: readonly Roll[], parts: number): Roll[] {
  const [first, last] = [rolls[0], rolls.at(-1)]
  if (first === undefined || last === undefined) return []
  // The segments before the first record have no time.
  const firstTimeMs = rolls.find(({ recordsTimeMs }) => recordsTimeMs > 0)?.recordsTimeMs ?? 0
  const partMs = (last.recordsTimeMs - firstTimeMs) / parts
  const partBytes = (last.logBytes - first.logBytes) / parts
  const kept = [first]
  let from = first
  for (const [at, roll] of rolls.entries()) {
    if (at === 0) continue
    const to = rolls[at + 1]
    const isJoined =
      to !== undefined &&
      to.recordsTimeMs - Math.max(from.recordsTimeMs, firstTimeMs) <= partMs &&
      to.logBytes - from.logBytes <= partBytes
    if (isJoined) continue
    kept.push(roll)
    from = roll
  }
  return kept
}
