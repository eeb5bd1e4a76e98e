// A cursor is a group's replicated progress in one partition. This file defines it, and the pure functions
// that return a new cursor for each kind of change. Cursors know nothing of members or leases. The state
// machine stores them in ../parts/cursors.ts.
import { OffsetGaps } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import { invariant } from '../../observe/invariants.ts'
import { type Endings, noEndings, reopenedFrom, withMark } from './endings.ts'
import { type Failure, Failures } from './failures.ts'
import { countIn, OffsetSet, offsetsOf, type Ranges, rangesOf } from './offset-set.ts'
import { pageHolesMax } from './spans.ts'

export interface Cursor {
  readonly groupId: number
  /**
   * The offsets of the records that are settled, dead letters or parked, and of the unsettled records that
   * `cuts` tracks. Invariant: it includes the offsets of `gaps`, so that they count as settled.
   */
  readonly passed: OffsetSet
  /** The partition's ranges of offsets that restores have skipped. */
  readonly gaps: OffsetGaps
  /**
   * Contains every offset except those that an operator has parked, so its `floor` is the first parked
   * offset. Invariant: no parked record is also tracked by `cuts`.
   */
  readonly unparked: OffsetSet
  /**
   * Contains every offset except the displaced ones. A record is displaced, that is parked automatically, if
   * the group's filter rejects it but a protected filter (an earlier one) matches it, or if it was protected by a reset.
   * Displaced records do not block retention. Invariant: no record is both displaced and parked by an
   * operator.
   */
  readonly undisplaced: OffsetSet
  /**
   * Contains every offset except the unsettled records that were replayed from parking. The ttl and the
   * filter do not apply to those.
   */
  readonly unreplayed: OffsetSet
  /**
   * Contains every offset except the unsettled records that were parked or dead letters until a reset. If the ttl or the
   * filter keeps such a record from being delivered, it is displaced instead of dropped.
   */
  readonly unprotected: OffsetSet
  readonly failures: Failures
  readonly cuts: readonly Cut[]
  /** The log time at which the group was last recorded as having a member. */
  readonly seenMs: number
  /** The number of records that retention deleted before they were settled. */
  readonly lost: number
  /** The number of dead letters that have moved to `$dlq.<group>`. A reset does not change it. */
  readonly moved: number
  readonly resets: Resets
  /** Why records left the group unhandled. Undefined until the cursor starts to track this, at feature level 6. */
  readonly endings: Endings | undefined
  /**
   * True if checkpoints store the cursor's sets in the sparse form (set-rows.ts). A log entry sets it, from feature
   * level 8 on, because the stored size decides where segments end and must therefore be the same on all replicas.
   */
  readonly isSparse: boolean
  /**
   * The end of the last cut at the time when the cursor became sparse, or 0 if a reset has removed the cuts since.
   * Large records below it belong to no cut. ../leases/large-records.ts says why.
   */
  readonly olderCutsEnd: number
}

/**
 * Counts the resets that moved the group back over settled records. A consumer that deduplicates through a
 * store handles a record again if the record arrives with a new count.
 */
export interface Resets {
  readonly count: number
  /** The end of the log at the last such reset. No record at or after this offset was repeated. */
  readonly endOffset: number
}

/**
 * The first reset after a restore advances the count by this much. Consumers' stores may still have the counts of
 * resets that were lost with the history after the backup, and would skip the records that this reset repeats.
 */
const resetsSkipped = 1000

export const noResets: Resets = { count: 0, endOffset: 0 }

/**
 * A cut is a range of offsets, from `from` up to `to`, in which all records of one key are unsettled. It
 * tracks a key that has too many unsettled records to keep them all in the window, or to list them as gaps in
 * `passed`. The records are settled in order, so settling one only advances `from`.
 */
export interface Cut {
  readonly keyHash: number
  readonly from: number
  /** One past the last record of the cut. The cut has ended when `from >= to`. */
  readonly to: number
  /**
   * The number of unsettled records in the range, for the lag. It is an estimate once retention or a filter
   * has removed some.
   */
  readonly count: number
}

/** The reasons why a record can leave a group unhandled. Log entries encode a reason by its index in this list. */
export const endKinds = [
  'filtered',
  'expired',
  'unreadable',
  'lost',
  'forwarded',
  'displaced',
] as const
export type EndKind = (typeof endKinds)[number]
export type Ended = Readonly<Partial<Record<EndKind, Ranges>>>

/** The changes that a leader has gathered for one group. They are committed together, never split. */
export interface CursorProgress {
  /** The acknowledged records. While `Cursor.endings` is undefined, unhandled records are listed here too. */
  readonly settled: Ranges
  readonly ended?: Ended
  /**
   * The records that were left out of the window because their key has too many. Each is tracked by its key's
   * `Cut`.
   */
  readonly deferred: Ranges
  readonly failures: readonly Failure[]
  /** The new value of each `Cut` (a range of one key's unsettled records) that has changed. */
  readonly cuts: readonly Cut[]
  /** The ids of the ended sessions that caused some of the failures. */
  readonly endedSessions: readonly string[]
}

/** The cursor change for unsettled records that an operator parks or forwards. Delivery is suspended meanwhile. */
export interface Removal {
  /** The records that leave the group. It is used instead of `ended` while `Cursor.endings` is undefined. */
  readonly settled: Ranges
  /** The records that were forwarded, and those found to be filtered, displaced or expired. */
  readonly ended?: Ended
  readonly parked: Ranges
  /** The records that are removed from a `Cut` but stay unsettled. They become gaps in `passed` again. */
  readonly uncut: Ranges
  /** The new value of each `Cut` (a range of one key's unsettled records) that has changed. */
  readonly cuts: readonly Cut[]
}

const beyondOffsets = 2 ** 52

export const everyOffset: OffsetSet = new OffsetSet(beyondOffsets)

export function cursorAt(
  groupId: number,
  offset: number,
  seenMs: number,
  gaps: OffsetGaps = OffsetGaps.none,
): Cursor {
  const passed = withGaps(new OffsetSet(offset), gaps)
  const failures = Failures.none
  const parking = { unparked: everyOffset, undisplaced: everyOffset }
  const sets = { ...parking, unreplayed: everyOffset, unprotected: everyOffset }
  const nothingYet = { cuts: [], lost: 0, moved: 0, resets: noResets, endings: undefined }
  return {
    groupId,
    passed,
    gaps,
    failures,
    seenMs,
    ...sets,
    ...nothingYet,
    isSparse: false,
    olderCutsEnd: 0,
  }
}

/** Returns the cursor after its change to the sparse form. */
export function madeSparse(cursor: Cursor): Cursor {
  if (cursor.isSparse) return cursor
  const olderCutsEnd = cursor.cuts.reduce((end, { to }) => Math.max(end, to), 0)
  return { ...cursor, isSparse: true, olderCutsEnd }
}

function withGaps(passed: OffsetSet, gaps: OffsetGaps): OffsetSet {
  return gaps.all.reduce((set, { from, to }) => set.with([from, to]), passed)
}

/** Returns the cursor after a restore has added a gap to the partition. */
export function afterRestore(cursor: Cursor, gaps: OffsetGaps): Cursor {
  return { ...cursor, gaps, passed: withGaps(cursor.passed, gaps) }
}

/** Returns one past the last record in `passed`. Unlike `passed.end`, it ignores the gaps that follow that record. */
export function passedEnd({ passed, gaps }: Cursor): number {
  return gaps.all.reduceRight(
    (end, { from, to }) => (end === to ? passed.endBelow(from) : end),
    passed.end,
  )
}

/**
 * Returns the cursor's `endings`, which say why records were not handled. If it has none yet, returns new ones
 * in which the outcomes of earlier records are unknown.
 */
export function endingsOf(cursor: Cursor, startOffset = 0): Endings {
  const { endings, lost } = cursor
  return (
    endings ?? {
      ...noEndings,
      counts: { ...noEndings.counts, lost },
      knownFrom: passedEnd(cursor),
      startOffset,
    }
  )
}

/**
 * Returns the cursor after a reset to `offset` that discards all parked records and dead letters. Leaders write such a
 * reset only below feature level 8. At most `skippedMax` records count as skipped.
 */
export function afterReset(
  cursor: Cursor,
  offset: number,
  endOffset: number,
  skippedMax = Infinity,
): Cursor {
  const skipped = Math.min(neededBelow(cursor, offset), skippedMax)
  const endings = endingsBelow(cursor, offset, 'skipped', skipped)
  return {
    ...cursorAt(cursor.groupId, offset, cursor.seenMs, cursor.gaps),
    moved: cursor.moved,
    isSparse: cursor.isSparse,
    resets: resetsAfter(cursor, offset, endOffset),
    endings: endings && reopenedFrom(endings, offset),
  }
}

/**
 * Returns the cursor after a reset to `offset` that loses no parked record and no dead letter. Those below the offset
 * stay as they are, and the others become unsettled and protected.
 */
export function afterKeepingReset(
  cursor: Cursor,
  offset: number,
  endOffset: number,
  skippedMax?: number,
): Cursor {
  const { unparked, undisplaced, unreplayed, unprotected, failures } = cursor
  const withoutKept = {
    ...cursor,
    unparked: everyOffset,
    undisplaced: everyOffset,
    failures: Failures.none,
  }
  const dead = rangesOf(failures.dead.map((failure) => failure.offset))
  const setAside = [unparked, undisplaced, unprotected].map((set) => set.with([0, offset]))
  return {
    ...afterReset(withoutKept, offset, endOffset, skippedMax),
    unparked: unparked.with([offset, beyondOffsets]),
    undisplaced: undisplaced.with([offset, beyondOffsets]),
    failures: Failures.none.with(failures.dead.filter((failure) => failure.offset < offset)),
    unreplayed: unreplayed.with([0, offset]),
    unprotected: setAside.reduce(intersection).without(dead).with([0, offset]),
  }
}

/** Intersects two sets that lack few offsets. It visits only the pages of the set that lacks fewer. */
function intersection(one: OffsetSet, other: OffsetSet): OffsetSet {
  const [fuller, emptier] = one.size > other.size ? [one, other] : [other, one]
  return emptier.without(fuller.gapsBetween(fuller.floor, beyondOffsets))
}

/**
 * Returns the cursor after the group has started at `offset`, or after the leader has rewound the group to it.
 * Records that are parked below that offset stay parked.
 */
export function afterStart(cursor: Cursor, offset: number): Cursor {
  const { groupId, seenMs, moved, resets, unreplayed, unprotected, endings, isSparse } = cursor
  const unparked = cursor.unparked.with([offset, beyondOffsets])
  const undisplaced = cursor.undisplaced.with([offset, beyondOffsets])
  const kept = { moved, resets, unparked, undisplaced, unreplayed, unprotected, isSparse }
  return {
    ...cursorAt(groupId, offset, seenMs, cursor.gaps),
    ...kept,
    endings: endings && reopenedFrom(endings, offset),
  }
}

/**
 * Returns the cursor's `endings` after the `count` records that the group still needed below `offset` were
 * skipped or lost.
 */
function endingsBelow(
  cursor: Cursor,
  offset: number,
  reason: 'skipped' | 'lost',
  count: number,
): Endings | undefined {
  const { passed, unparked, undisplaced, failures, cuts, endings } = cursor
  if (endings === undefined) return undefined
  const dead = failures.dead.map((failure) => failure.offset).filter((each) => each < offset)
  let after = withMark(endings, reason, rangesOf(dead), count)
  // A `Cut` does not list which offsets in its range belong to its key, so the outcomes in that range become unknown.
  const unknown = cuts.filter(({ from }) => from < offset).map(({ to }) => Math.min(to, offset))
  for (const set of [passed, unparked, undisplaced]) {
    // Only the last `markedSpansMax` spans are marked, because `withMark` would drop older ones anyway.
    const ends: number[] = []
    for (const span of set.plainSpans()) {
      if (span.from >= offset) break
      ends.push(span.to)
    }
    const from = ends.at(-limits.markedSpansMax - 1) ?? 0
    after = withMark(after, reason, set.gapsBetween(from, offset), 0)
    unknown.push(from)
  }
  return { ...after, knownFrom: unknown.reduce((most, to) => Math.max(most, to), after.knownFrom) }
}

/**
 * Returns `resets`, incremented if this reset repeats settled records. A reset that only skips is not counted:
 * it redelivers the records in flight, and a consumer's store must still recognise those as duplicates.
 */
function resetsAfter(cursor: Cursor, offset: number, endOffset: number): Resets {
  const { resets, gaps } = cursor
  const repeats = gaps.recordsBetween(offset, passedEnd(cursor)) > 0
  const isFirstSinceRestore = resets.endOffset < (gaps.all.at(-1)?.to ?? 0)
  const count = resets.count + (isFirstSinceRestore ? resetsSkipped : 1)
  return repeats ? { count, endOffset } : resets
}

/**
 * Returns the lowest offset from which a consumer's store can find the mark of every settled record. Below it, a record's
 * mark has the count of whichever reset last repeated that record, and the cursor keeps only the latest count.
 */
export function marksKnownFrom({ resets }: Cursor): number {
  return resets.endOffset
}

export function resetsAt({ resets }: Cursor, offset: number): number {
  return offset < resets.endOffset ? resets.count : 0
}

export function progressed(cursor: Cursor, progress: CursorProgress, seenMs: number): Cursor {
  const { settled, deferred } = progress
  const dead = progress.failures.filter(({ dead }) => dead).map(({ offset }) => offset)
  const passed = cursor.passed.with(settled).with(deferred).with(rangesOf(dead))
  const failures = cursor.failures.with(progress.failures).without(settled)
  const unreplayed = withAll(cursor.unreplayed, settled, rangesOf(dead))
  const unprotected = withAll(cursor.unprotected, settled, rangesOf(dead))
  const cuts = cutsAfter(cursor.cuts, progress.cuts)
  const after = { ...cursor, passed, unreplayed, unprotected, failures, cuts, seenMs }
  return afterEnding(after, progress.ended)
}

/** Adds both lists of ranges to the set, and skips the work if the set already contains every offset. */
function withAll(inverse: OffsetSet, one: Ranges, other: Ranges = []): OffsetSet {
  return inverse.floor === beyondOffsets ? inverse : inverse.with(one).with(other)
}

function afterEnding(cursor: Cursor, ended: Ended | undefined): Cursor {
  if (ended === undefined) return cursor
  let { passed, undisplaced, unreplayed, unprotected, failures } = cursor
  let endings = endingsOf(cursor)
  for (const kind of endKinds) {
    const ranges = ended[kind]
    if (ranges === undefined) continue
    passed = passed.with(ranges)
    unreplayed = withAll(unreplayed, ranges)
    unprotected = withAll(unprotected, ranges)
    failures = failures.without(ranges)
    if (kind === 'displaced') undisplaced = undisplaced.without(ranges)
    else endings = withMark(endings, kind, ranges)
  }
  const lost = cursor.lost + countIn(ended.lost ?? [])
  return { ...cursor, passed, undisplaced, unreplayed, unprotected, failures, lost, endings }
}

function cutsAfter(cuts: readonly Cut[], changed: readonly Cut[]): readonly Cut[] {
  if (changed.length === 0) return cuts
  const byKey = new Map(cuts.concat(changed).map((cut) => [cut.keyHash, cut]))
  return [...byKey.values()].filter(({ from, to }) => from < to)
}

export function afterRemoval(cursor: Cursor, removal: Removal): Cursor {
  const { settled, parked, uncut, cuts, ended } = removal
  const after = {
    ...cursor,
    passed: cursor.passed.with(settled).with(parked).without(uncut),
    unparked: cursor.unparked.without(parked),
    unreplayed: withAll(cursor.unreplayed, settled, parked),
    unprotected: withAll(cursor.unprotected, settled, parked),
    failures: cursor.failures.without(settled).without(parked),
    cuts: cutsAfter(cursor.cuts, cuts),
  }
  return afterEnding(after, ended)
}

/** Replays (if `opens`) or drops those records in `ranges` that are still parked. */
export function afterUnparking(cursor: Cursor, ranges: Ranges, opens: boolean): Cursor {
  const { passed, unreplayed, endings } = cursor
  const parked = rangesOf([...offsetsOf(ranges)].filter((offset) => isParked(cursor, offset)))
  const unparked = withAll(cursor.unparked, parked)
  const after = { ...cursor, unparked, undisplaced: withAll(cursor.undisplaced, parked) }
  if (!opens) return { ...after, endings: endings && withMark(endings, 'dropped', parked) }
  return {
    ...after,
    passed: passed.without(parked),
    unreplayed: endings === undefined ? unreplayed : unreplayed.without(parked),
  }
}

export function isParked({ unparked, undisplaced }: Cursor, offset: number): boolean {
  return !unparked.has(offset) || !undisplaced.has(offset)
}

/** Returns the first parked or displaced offset at or after `offset`. */
export function nextParked({ unparked, undisplaced }: Cursor, offset: number): number {
  return Math.min(unparked.nextMissing(offset), undisplaced.nextMissing(offset))
}

/** Returns the number of parked records, whether an operator or a filter change has parked them. */
export function parkedCount({ unparked, undisplaced }: Cursor): number {
  return beyondOffsets - unparked.size + (beyondOffsets - undisplaced.size)
}

/**
 * Returns the stored size of one of the cursor's sets, in pages. A sparse cursor lists offsets that lie far apart, and
 * `pageHolesMax` of those take as much room as one page.
 */
function storedPages({ isSparse }: Cursor, { pages, bitmaps, holes }: OffsetSet): number {
  return isSparse ? bitmaps + holes / pageHolesMax : pages
}

/** Returns the size of the cursor's list of unsettled records, for `limits.partlySettledPagesMax`. */
export function partlySettledPages(cursor: Cursor): number {
  return storedPages(cursor, cursor.passed)
}

/** Returns the size of the cursor's lists of parked records, in pages. */
export function parkedPages(cursor: Cursor): number {
  return storedPages(cursor, cursor.unparked) + storedPages(cursor, cursor.undisplaced)
}

/**
 * Returns the size of the cursor's sets of unsettled records. A replayed or protected record takes room in `passed` and
 * in one more set, so only the largest set counts.
 */
export function openPages(cursor: Cursor): number {
  return Math.max(
    partlySettledPages(cursor),
    storedPages(cursor, cursor.unreplayed),
    storedPages(cursor, cursor.unprotected),
  )
}

/** Returns the size of all the cursor's sets. */
export function scatteredPages(cursor: Cursor): number {
  return openPages(cursor) + parkedPages(cursor)
}

/** Returns the cursor after these dead letters have moved to `$dlq.<group>`. */
export function afterMove(cursor: Cursor, ranges: Ranges): Cursor {
  const failures = cursor.failures.without(ranges)
  const moved = cursor.moved + cursor.failures.dead.length - failures.dead.length
  return {
    ...cursor,
    failures,
    moved,
    endings: cursor.endings && withMark(cursor.endings, 'moved', ranges),
  }
}

/**
 * The initial offset of a replay cursor, which tracks replayed dead letters in `$dlq.<group>`. A group has
 * one for each of its topics. It starts after every possible offset, so only replayed records are unsettled
 * and block retention. A replay cursor has no `cuts`.
 */
export const replaysStart: number = beyondOffsets

export function isOfReplays({ passed }: Cursor): boolean {
  return passed.end === replaysStart
}

/** Returns the cursor after retention has deleted all records below `offset`, `lost` of them unsettled. */
export function overtaken(cursor: Cursor, offset: number, lost: number): Cursor {
  const cuts = cursor.cuts
    .filter(({ to }) => to > offset)
    .map((cut) => {
      return {
        ...cut,
        from: Math.max(cut.from, offset),
        count: cut.count - cutBelow(cut, offset, cursor.gaps),
      }
    })
  const passed = cursor.passed.with([0, offset])
  const failures = cursor.failures.without([0, offset])
  const sets = {
    unparked: cursor.unparked.with([0, offset]),
    undisplaced: cursor.undisplaced.with([0, offset]),
    unreplayed: cursor.unreplayed.with([0, offset]),
    unprotected: cursor.unprotected.with([0, offset]),
  }
  const endings = endingsBelow(cursor, offset, 'lost', lost)
  return { ...cursor, passed, ...sets, failures, cuts, lost: cursor.lost + lost, endings }
}

/** Throws if the sets, failures and cuts of a cursor contradict each other. */
export function checkCursor(cursor: Cursor): void {
  const { passed, unparked, undisplaced, unreplayed, unprotected, failures, cuts } = cursor
  for (const set of [passed, unparked, undisplaced, unreplayed, unprotected]) set.checkInvariants()
  let previous = -1
  for (const { offset, dead } of failures.all) {
    invariant(previous < offset, 'failures rise by offset')
    invariant(!dead || passed.has(offset), 'a dead letter is not open')
    previous = offset
  }
  // Checks only the first parked record of each kind, because checking all would visit every offset.
  for (const first of [unparked.floor, undisplaced.floor]) {
    if (first === beyondOffsets) continue
    invariant(passed.has(first), 'a parked record is not open')
    invariant(unparked.has(first) || undisplaced.has(first), 'no record is parked in both ways')
  }
  for (const { from, to } of cursor.gaps.all)
    invariant(passed.nextMissing(from) >= to, 'a gap counts as settled')
  for (const { from, to } of cuts) invariant(from < to, 'a cut is not empty')
  const keys = new Set(cuts.map(({ keyHash }) => keyHash))
  invariant(keys.size === cuts.length, 'a key has at most one cut')
}

/** Returns the lowest offset that may still have to be delivered. */
export function firstOpen({ passed, cuts, gaps }: Cursor): number {
  return cuts.reduce((first, { from }) => Math.min(first, gaps.after(from)), passed.floor)
}

/** Returns the lowest offset that may still be delivered, or whose dead letter has not moved to `$dlq.<group>` yet. */
export function firstUnsettled(cursor: Cursor): number {
  return Math.min(firstOpen(cursor), cursor.failures.dead[0]?.offset ?? Number.POSITIVE_INFINITY)
}

/** Returns the lowest offset that the group pins against retention: unsettled, or parked by an operator. */
export function firstNeeded(cursor: Cursor): number {
  return Math.min(firstUnsettled(cursor), cursor.unparked.floor)
}

/**
 * Returns the lowest offset whose deletion would lose a record for the group. Unlike `firstNeeded`, it
 * includes the records that a filter change has parked.
 */
export function firstAtRisk(cursor: Cursor): number {
  return Math.min(firstNeeded(cursor), cursor.undisplaced.floor)
}

/** Counts the records below `offset` that still have to be delivered or acknowledged. */
export function openBelow({ passed, cuts, gaps }: Cursor, offset: number): number {
  const missing = offset >= passed.end ? offset - passed.size : passed.missingBelow(offset)
  return cuts.reduce((sum, cut) => sum + cutBelow(cut, offset, gaps), missing)
}

/** Counts the records below `offset` that are unsettled, parked, or dead letters not yet moved to `$dlq.<group>`. */
export function neededBelow(cursor: Cursor, offset: number): number {
  const { deadLetters, parked } = setAsideBelow(cursor, offset)
  return openBelow(cursor, offset) + deadLetters + parked
}

/** Counts the records below `offset` that are parked, and the dead letters not yet moved to `$dlq.<group>`. */
export function setAsideBelow(
  { failures, unparked, undisplaced }: Cursor,
  offset: number,
): { readonly deadLetters: number; readonly parked: number } {
  return {
    deadLetters: failures.dead.filter((failure) => failure.offset < offset).length,
    parked: unparked.missingBelow(offset) + undisplaced.missingBelow(offset),
  }
}

function cutBelow({ from, to, count }: Cut, offset: number, gaps: OffsetGaps): number {
  if (offset >= to) return count
  return Math.floor((count * gaps.recordsBetween(from, offset)) / gaps.recordsBetween(from, to))
}
