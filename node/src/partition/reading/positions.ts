// Finds a partition's first offset, its end, or the offset at a time, in the leader's applied state.
// ../position-service.ts makes such an answer linearizable.

import type { ErrorCode } from '@quorate/protocol'
import type { OffsetGap } from '@quorate/protocol/private'
import { kept } from '../parts/kept.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import { firstThat } from '../tables/first-that.ts'
import { readFailure, readRange } from './log-reads.ts'
import { firstOffsetOf } from './packed-records.ts'
import { findTimestamp } from './timestamp-search.ts'

/** A time is that of the append, or with `byTimestamp` the record's own. `highest` is the record with the highest timestamp. */
export type OffsetPosition =
  | 'earliest'
  | 'latest'
  | 'highest'
  | { readonly timeMs: number; readonly byTimestamp?: boolean | undefined }

export type OffsetsAnswer =
  | { readonly offset: number; readonly timestampMs?: number; readonly gaps?: readonly OffsetGap[] }
  /** The error is also `QUORATE_NOT_LEADER` if Raft could not confirm the read, or if part of the log is damaged. */
  | { readonly error: ErrorCode }

/**
 * Resolves `earliest`, `latest` or a time to an offset, according to the applied state. The result is the offset of a
 * record, or else the position directly after the last one. If a gap ends the log, that is the gap's start: a reader
 * that stops at `latest` waits for a batch that reaches it, and no batch would reach the gap's end.
 * After a search by record timestamp, the answer has a `timestampMs` exactly if a record has matched.
 *
 * With `includesDeleted`, a search by append time covers what a native group reads: the survivors below the log start, and
 * all original entries, including records that a client or compaction has removed.
 */
export function findPosition(
  leadership: LeaderContext,
  at: OffsetPosition,
  done: (answer: OffsetsAnswer) => void,
  { includesDeleted = false } = {},
): void {
  const { host, machine, runLater } = leadership
  const answerFrom = (offset: number, timestampMs?: number): void => {
    const { gaps, logStart, readableFrom, nextOffset } = machine
    // Storage may still have records that are below the log start.
    const start = includesDeleted ? Math.min(logStart.offset, readableFrom) : readableFrom
    const first = gaps.after(Math.max(offset, start))
    const position = first < nextOffset ? first : gaps.before(nextOffset)
    const time = timestampMs === undefined ? {} : { timestampMs }
    done({ offset: position, ...time, ...gaps.asField() })
  }
  if (at === 'highest' || (typeof at === 'object' && at.byTimestamp === true)) {
    // Without a match, the result is the end that the search has reached. A record that arrives meanwhile may match.
    const { nextOffset } = machine
    findTimestamp(leadership, at === 'highest' ? at : at.timeMs, (answer) => {
      if ('error' in answer) done(answer)
      else answerFrom(answer.found?.offset ?? nextOffset, answer.found?.timestampMs)
    })
    return
  }
  const { ranges } = machine.part(kept)
  const range =
    typeof at === 'object'
      ? ranges[firstThat(ranges, (each) => each.lastStoredMs >= at.timeMs)]
      : undefined
  const survivorsEnd = includesDeleted ? machine.logStart.offset : Infinity
  const searchOriginals = (timeMs: number): void =>
    host.log.offsetAtTime(timeMs, host.applied, (error, found) => {
      runLater(() => {
        const offset = machine.gaps.after(found?.offset ?? machine.nextOffset)
        if (error !== undefined) done({ error: readFailure(error, host) })
        else if (found === undefined || offset >= machine.nextOffset) answerFrom(offset)
        else if (offset === found.offset) answerFrom(offset, found.appendTimeMs)
        else answerFrom(offset, host.log.storedBetween(offset).earliestMs)
      })
    })
  if (at === 'earliest') answerFrom(0)
  else if (at === 'latest') answerFrom(machine.nextOffset)
  else if (range !== undefined && range.firstOffset < survivorsEnd) {
    readRange(leadership, range, (outcome) => {
      const found =
        'value' in outcome && outcome.value.find(({ storedMs }) => storedMs >= at.timeMs)
      if (found && found.offset >= survivorsEnd) searchOriginals(at.timeMs)
      else if (found) answerFrom(firstOffsetOf(found), found.storedMs)
      else if ('error' in outcome && ranges.includes(range)) done({ error: outcome.error.code })
      else findPosition(leadership, at, done, { includesDeleted })
    })
  } else searchOriginals(at.timeMs)
}
