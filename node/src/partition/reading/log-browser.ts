// Gives a request that reads many partitions direct access to the committed records of one leader. The request can
// then compare the partitions by what is in memory, and read only those that have the records that it wants.

import type { OffsetGaps } from '@quorate/protocol/private'
import { required } from '../../observe/invariants.ts'
import type { ReadLimit, TimeRange } from '../../storage/log/log-view.ts'
import { kept } from '../parts/kept.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { AppendWatcher, AppendWatchers } from './append-watchers.ts'
import { type BatchesRead, readBatches, readBefore } from './kept-reads.ts'
import { findPosition, type OffsetPosition, type OffsetsAnswer } from './positions.ts'

export class LogBrowser {
  readonly #leadership: LeaderContext
  readonly #watchers: AppendWatchers | undefined

  /** The leader must be ready to serve. The browser stays safe to use after the leadership has ended. */
  constructor(leadership: LeaderContext, watchers?: AppendWatchers) {
    this.#watchers = watchers
    this.#leadership = leadership
  }

  get startOffset(): number {
    return this.#leadership.machine.readableFrom
  }

  /** The offset after the last committed record. */
  get endOffset(): number {
    return this.#leadership.machine.nextOffset
  }

  /** Below this offset, compaction may have removed records. */
  get compactedTo(): number {
    return this.#leadership.machine.part(kept).end
  }

  /** Counts the records from `from` up to `to`. It counts all survivors of a range that these offsets only overlap. */
  recordsBetween(from: number, to: number): number {
    const { compactedTo, gaps } = this
    const coveredTo = Math.min(to, compactedTo)
    const survivors = this.#leadership.machine.part(kept).recordsBetween(from, coveredTo)
    return (
      Math.min(survivors, gaps.recordsBetween(from, coveredTo)) +
      gaps.recordsBetween(Math.max(from, compactedTo), to)
    )
  }

  get gaps(): OffsetGaps {
    return this.#leadership.machine.gaps
  }

  get decoder(): LeaderContext['decoder'] {
    return this.#leadership.decoder
  }

  /** Returns the times between which a record was stored, without reading it. */
  storedBetween(offset: number): TimeRange {
    const { host, machine } = this.#leadership
    const part = machine.part(kept)
    if (offset >= part.end) return host.log.storedBetween(offset)
    // The offset may have no record. The result must then include the nearest records on both sides.
    const at = part.positionOf(offset)
    const [before, range] = [part.ranges[at - 1], part.ranges[at]]
    const isInside = range !== undefined && range.firstOffset <= offset
    return {
      earliestMs: isInside ? range.firstStoredMs : (before?.lastStoredMs ?? 0),
      latestMs: range?.lastStoredMs ?? machine.lastAppendTimeMs,
    }
  }

  /** Reports what is committed from now on, until the returned function is called. The browser must have `watchers`. */
  watch(watcher: AppendWatcher): () => void {
    return required(this.#watchers, 'the leader has created the browser').add(watcher)
  }

  /** Finds the first record at or after a time. `done` may be called synchronously. */
  offsetAt(at: OffsetPosition, done: (answer: OffsetsAnswer) => void): void {
    findPosition(this.#leadership, at, done)
  }

  /**
   * Reads about `bytes` of batches, starting with the one that has the offset, or with the next one if compaction has
   * removed that record. `done` is called later.
   */
  read(offset: number, bytes: number, done: BatchesRead, allocate?: ReadLimit['allocate']): void {
    readBatches(this.#leadership, offset, bytes, done, allocate)
  }

  /** Reads the last batches before a position that is not above `compactedTo`. `done` is called later. */
  readBefore(position: number, done: BatchesRead): void {
    readBefore(this.#leadership, position, done)
  }
}
