// Decides how many of a log's oldest segments the leader can delete. The function is pure, and returns at most one
// log-start entry to propose. Storage deletes the files after that entry is committed.
//
// A log can start only at the end of a segment for which the leader has a checkpoint on disk. Replicas that are
// catching up delay retention for a limited time. Replicas that are down do not delay it, and receive a snapshot when
// they return.
import type { ReplicaId } from '@quorate/raft'
import { required } from '../observe/invariants.ts'
import type { RollPoint } from './log-progress.ts'
import type { LogStart } from './log-start.ts'

/** Records from `offset` on must be kept, regardless of the retention limits. */
export interface KeptRecords {
  readonly offset: number
  /** The name of the group that needs the records. */
  readonly by: string
}

/** The times against which ages are measured. */
export interface RetentionTime {
  /** The cluster time, or undefined if it cannot be trusted. Nothing is then deleted by age. */
  readonly nowMs: number | undefined
  /**
   * The append time that a new entry would get. If a record's append time is later than `nowMs`, its age is measured
   * against this time instead.
   */
  readonly logTimeMs: number
}

export interface RetentionInput extends RetentionTime {
  /** The leader's state machine. */
  readonly machine: {
    readonly logStart: RollPoint
    readonly rolls: readonly RollPoint[]
    readonly lastRoll: RollPoint
    readonly nextOffset: number
    readonly logBytes: number
    readonly lastRecordsTimeMs: number
    readonly lastAppendTimeMs: number
  }
  /** The indexes of the checkpoints on this replica's disk. */
  readonly checkpoints: readonly number[]
  /** The replicas that may delay retention, each with the last index known to be on its disk. */
  readonly replicas: readonly { readonly replicaId: ReplicaId; readonly match: number }[]
  readonly kept?: KeptRecords | undefined
  /** The age limit, or -1 for none. */
  readonly retentionMs: number
  /** The size limit, or -1 for none. */
  readonly retentionBytes: number
  /**
   * The offset below which a client has deleted the records. Their segments can be removed whatever their age or size.
   */
  readonly deletedBelow?: number
  /** The segments up to this index can be removed, because compaction has copied their surviving records. */
  readonly compactedIndex?: number
  /**
   * The open segment ends after this much time without an entry, even if it has no records. Set it only if the segment
   * would then end at its next entry anyway.
   */
  readonly idleMsMax?: number | undefined
}

type Limits = Omit<RetentionInput, 'checkpoints' | 'replicas'>

export type RetentionDecision =
  /** The leader should propose this log start. */
  | { readonly kind: 'advance'; readonly logStart: LogStart }
  | {
      readonly kind: 'held'
      readonly reason:
        | 'held-back-by-replica'
        | 'held-back-by-checkpoint'
        | `held-back-by-group: ${string}`
      /** The lagging replicas that delay retention. Empty unless `reason` is `held-back-by-replica`. */
      readonly replicas: readonly ReplicaId[]
      /** The index at which the log would start if nothing delayed retention. */
      readonly wantedIndex: number
    }
  | { readonly kind: 'none' }

export function decideRetention(input: RetentionInput): RetentionDecision {
  const { kept } = input
  const wanted = dueRolls(input)
  const last = wanted.at(-1)
  if (last === undefined) return rollIfOld(input)
  const due = wanted.filter(({ offset }) => kept === undefined || offset <= kept.offset)
  const [first] = due
  if (first === undefined) {
    const { by } = required(kept, 'only a group keeps a segment that is due')
    const reason = `held-back-by-group: ${by}` as const
    return { kind: 'held', reason, replicas: [], wantedIndex: last.index }
  }
  const saved = new Set(input.checkpoints)
  const behind = (index: number) => input.replicas.filter(({ match }) => match < index)
  const allowed = due.findLast(({ index }) => saved.has(index) && behind(index).length === 0)
  if (allowed !== undefined) {
    const { index, offset, chain } = allowed
    return { kind: 'advance', logStart: { index, offset, chain } }
  }
  const waitsFor = behind(first.index)
  return {
    kind: 'held',
    reason: waitsFor.length > 0 ? 'held-back-by-replica' : 'held-back-by-checkpoint',
    replicas: waitsFor.map(({ replicaId }) => replicaId),
    wantedIndex: last.index,
  }
}

/** Returns true if the limits call for deleting a segment, or for ending the open one. */
export function isRetentionDue(input: Limits): boolean {
  return dueRolls(input).length > 0 || rollIfOld(input).kind !== 'none'
}

/** Returns the ends of the segments that exceed the retention limits. These are always the oldest segments. */
export function dueRolls(input: Limits): readonly RollPoint[] {
  const { rolls } = input.machine
  const firstKept = rolls.findIndex((roll) => !isDue(input, roll))
  return rolls.slice(0, firstKept === -1 ? rolls.length : firstKept)
}

/**
 * Returns true if retention may delete the segment that ends at `roll`: either all its records are compacted,
 * deleted or older than `retentionMs`, or the log after it has at least `retentionBytes`.
 */
function isDue(input: Limits, roll: RollPoint): boolean {
  const { machine, retentionBytes, compactedIndex = 0 } = input
  if (roll.index <= compactedIndex) return true
  if (retentionBytes >= 0 && machine.logBytes - roll.logBytes >= retentionBytes) return true
  return isOld(input, roll.recordsTimeMs) || isDeletedUpTo(input, roll.offset)
}

/**
 * Returns true if a client has deleted the records below `offset`, and the log still has some deleted ones. Without the
 * second condition, segments that contain only held batches would be due, and those would be copied again and again.
 */
function isDeletedUpTo({ machine, deletedBelow = 0 }: Limits, offset: number): boolean {
  return offset <= deletedBelow && machine.logStart.offset < deletedBelow
}

/**
 * Proposes ending the open segment once its records have expired, so that they can be deleted. In an idle partition the
 * segment would otherwise stay open forever. A segment without records ends by `idleMsMax`, because the proposed entry then
 * finds it older than the topic's segment time.
 */
function rollIfOld(input: Limits): RetentionDecision {
  const { machine } = input
  const holdsRecords = machine.nextOffset > machine.lastRoll.offset
  const hasExpired =
    isOld(input, machine.lastRecordsTimeMs) || isDeletedUpTo(input, machine.nextOffset)
  const isIdle = isOlder(input, machine.lastAppendTimeMs, input.idleMsMax ?? -1)
  if (holdsRecords ? !hasExpired : !isIdle) return { kind: 'none' }
  const { index, offset, chain } = machine.logStart
  return { kind: 'advance', logStart: { index, offset, chain, roll: true } }
}

function isOld(input: Limits, recordsTimeMs: number): boolean {
  return isOlder(input, recordsTimeMs, input.retentionMs)
}

/** Returns true if this append time is known to be more than `ageMs` ago. Nothing is older than an age of -1. */
export function isOlder(
  { nowMs, logTimeMs }: RetentionTime,
  timeMs: number,
  ageMs: number,
): boolean {
  if (nowMs === undefined || ageMs < 0) return false
  const isAhead = timeMs > nowMs
  return (isAhead ? logTimeMs : nowMs) - timeMs > ageMs
}
