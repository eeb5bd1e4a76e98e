// A group's position in one partition, as every replica has it, and what each change makes of it. Pure,
// and never changed in place. Knows nothing of members and leases. The rows of parts/cursors.ts.
import { type Failure, Failures } from './failures.ts'
import { OffsetSet, offsetsOf, type Ranges, rangesOf } from './offset-set.ts'

export interface Cursor {
  readonly groupId: number
  /** Settled, dead letters, parked, or left to the cut of their key. */
  readonly passed: OffsetSet
  /** Every offset but the parked ones, so its floor is the first of those. Invariant: none is in a cut. */
  readonly unparked: OffsetSet
  readonly failures: Failures
  readonly cuts: readonly Cut[]
  /** Log time at which the group had a member. */
  readonly seenMs: number
  /** Records that retention took before they were settled. */
  readonly lost: number
  /** Dead letters that have gone to `$dlq.<group>`; no reset changes it. */
  readonly moved: number
  readonly resets: Resets
}

/** Those that went back over settled records. Consumers with a store do their work again for a new count. */
export interface Resets {
  readonly count: number
  /** Of the log at the last one: no record from here on was repeated. */
  readonly endOffset: number
}

export const noResets: Resets = { count: 0, endOffset: 0 }

/**
 * A key with too many open records to give each a place in the window or a gap in `passed`: all its
 * records in this range are open. They are settled in order, so only `from` has to move.
 */
export interface Cut {
  readonly keyHash: number
  readonly from: number
  /** Behind the last one; a cut with `from` at or above it has ended. */
  readonly to: number
  /** For the lag. An estimate once retention or another filter has taken some of them. */
  readonly count: number
}

/** What a leader has gathered for one group. Its parts hold only together, so it is never split. */
export interface Progress {
  /** Acknowledged or filtered. */
  readonly settled: Ranges
  /** Left to cuts. */
  readonly deferred: Ranges
  readonly failures: readonly Failure[]
  /** Those that have changed. */
  readonly cuts: readonly Cut[]
  /** Sessions whose end is the cause of some of the failures. */
  readonly endedSessions: readonly string[]
}

/** Open records that an operator takes from a group, while it has no window. */
export interface Removal {
  /** Forwarded, or never to be handed out. */
  readonly settled: Ranges
  readonly parked: Ranges
  /** Left to a cut that now begins behind them, and open by themselves again. */
  readonly uncut: Ranges
  /** Those that have changed. */
  readonly cuts: readonly Cut[]
}

const beyondOffsets = 2 ** 52

export const everyOffset: OffsetSet = new OffsetSet(beyondOffsets)

export function cursorAt(groupId: number, offset: number, seenMs: number): Cursor {
  const passed = new OffsetSet(offset)
  const failures = Failures.none
  const nothingYet = { unparked: everyOffset, cuts: [], lost: 0, moved: 0, resets: noResets }
  return { groupId, passed, failures, seenMs, ...nothingYet }
}

/** A reset that only leaves out does not count: what is in hand comes again, and must find its mark. */
export function resetsAfter({ passed, resets }: Cursor, offset: number, endOffset: number): Resets {
  const repeats = passed.size > offset - passed.missingBelow(offset)
  return repeats ? { count: resets.count + 1, endOffset } : resets
}

export function resetsAt({ resets }: Cursor, offset: number): number {
  return offset < resets.endOffset ? resets.count : 0
}

export function progressed(cursor: Cursor, progress: Progress, seenMs: number): Cursor {
  const { settled, deferred } = progress
  const dead = progress.failures.filter(({ dead }) => dead).map(({ offset }) => offset)
  const passed = cursor.passed.with(settled).with(deferred).with(rangesOf(dead))
  const failures = cursor.failures.with(progress.failures).without(settled)
  return { ...cursor, passed, failures, cuts: cutsAfter(cursor.cuts, progress.cuts), seenMs }
}

function cutsAfter(cuts: readonly Cut[], changed: readonly Cut[]): readonly Cut[] {
  if (changed.length === 0) return cuts
  const byKey = new Map(cuts.concat(changed).map((cut) => [cut.keyHash, cut]))
  return [...byKey.values()].filter(({ from, to }) => from < to)
}

export function afterRemoval(cursor: Cursor, { settled, parked, uncut, cuts }: Removal): Cursor {
  return {
    ...cursor,
    passed: cursor.passed.with(settled).with(parked).without(uncut),
    unparked: cursor.unparked.without(parked),
    failures: cursor.failures.without(settled).without(parked),
    cuts: cutsAfter(cursor.cuts, cuts),
  }
}

/** Those of them that are still parked become open, or stay settled for good. */
export function afterUnparking(cursor: Cursor, ranges: Ranges, opens: boolean): Cursor {
  const { passed, unparked } = cursor
  const parked = rangesOf([...offsetsOf(ranges)].filter((offset) => !unparked.has(offset)))
  return {
    ...cursor,
    passed: opens ? passed.without(parked) : passed,
    unparked: unparked.with(parked),
  }
}

export function parkedCount({ unparked }: Cursor): number {
  return beyondOffsets - unparked.size
}

/** Their copies stand for these dead letters. */
export function afterMove(cursor: Cursor, ranges: Ranges): Cursor {
  const failures = cursor.failures.without(ranges)
  const moved = cursor.moved + cursor.failures.dead.length - failures.dead.length
  return { ...cursor, failures, moved }
}

/**
 * In `$dlq.<group>` the group has a cursor for each of its topics, which begins behind every offset: only
 * what is replayed is open there and holds the log, and no key is cut.
 */
export const replaysStart: number = beyondOffsets

export function isOfReplays({ passed }: Cursor): boolean {
  return passed.end === replaysStart
}

/** Retention takes what is below this offset. */
export function overtaken(cursor: Cursor, offset: number, lost: number): Cursor {
  const cuts = cursor.cuts
    .filter(({ to }) => to > offset)
    .map((cut) => {
      return { ...cut, from: Math.max(cut.from, offset), count: cut.count - cutBelow(cut, offset) }
    })
  const passed = cursor.passed.with([0, offset])
  const failures = cursor.failures.without([0, offset])
  const unparked = cursor.unparked.with([0, offset])
  return { ...cursor, passed, unparked, failures, cuts, lost: cursor.lost + lost }
}

/** No record below it is still to be handed out. */
export function firstOpen({ passed, cuts }: Cursor): number {
  return cuts.reduce((first, { from }) => Math.min(first, from), passed.floor)
}

/** The same, nor a dead letter that has yet to move. */
export function firstUnsettled(cursor: Cursor): number {
  return Math.min(firstOpen(cursor), cursor.failures.dead[0]?.offset ?? Number.POSITIVE_INFINITY)
}

/** The group needs the log from here on. */
export function firstNeeded(cursor: Cursor): number {
  return Math.min(firstUnsettled(cursor), cursor.unparked.floor)
}

/** A leader goes back by itself: what is parked before that offset stays so. */
export function unparkedAfterStart({ unparked }: Cursor, offset: number): OffsetSet {
  return unparked.with([offset, beyondOffsets])
}

/** Records below this offset that are still to be handed out. */
export function openBelow({ passed, cuts }: Cursor, offset: number): number {
  const missing = offset >= passed.end ? offset - passed.size : passed.missingBelow(offset)
  return cuts.reduce((sum, cut) => sum + cutBelow(cut, offset), missing)
}

/** The same, and dead letters and parked records. */
export function neededBelow(cursor: Cursor, offset: number): number {
  const dead = cursor.failures.dead.filter((failure) => failure.offset < offset)
  return openBelow(cursor, offset) + dead.length + cursor.unparked.missingBelow(offset)
}

function cutBelow({ from, to, count }: Cut, offset: number): number {
  return offset >= to ? count : Math.floor((count * Math.max(0, offset - from)) / (to - from))
}
