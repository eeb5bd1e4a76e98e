// Builds the contents of one index block, while the entries before it are written to a segment. Moves, repairs and
// restores all use it, so that they index entries in the same way.

import { required } from '../../observe/invariants.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import { noTimestamp, TimestampReader, unknownTimestamp } from '../log/record-timestamps.ts'
import type { IndexRow, IndexRun } from './segment-format.ts'

export class SegmentIndexer implements IndexRun {
  readonly rows: IndexRow[] = []
  readonly maxTimestampsMs: number[] = [noTimestamp]
  hasHoles = false
  readonly #intervalBytes: number
  readonly #timestamps: TimestampReader
  /** The next entry at or after this position gets a row. */
  #duePosition: number

  /** Pass `lastRowPosition` if the segment already has a row. */
  constructor(
    intervalBytes: number,
    lastRowPosition: number = Number.NEGATIVE_INFINITY,
    timestamps: TimestampReader = new TimestampReader(),
  ) {
    this.#intervalBytes = intervalBytes
    this.#timestamps = timestamps
    this.#duePosition = lastRowPosition + intervalBytes
  }

  /** Adds the entry that follows `previous` and starts at `position`, and returns the log position after it. */
  add(entry: LogEntry, previous: LogMark, position: number): LogMark {
    const { index, term, chain, appendTimeMs, nextOffset } = entry
    if (position >= this.#duePosition) {
      this.rows.push({ index, position, appendTimeMs, previous, offsetBefore: previous.endOffset })
      this.maxTimestampsMs.push(noTimestamp)
      this.#duePosition = position + this.#intervalBytes
    }
    const { maxTimestampsMs: highest, rows } = this
    const beforeMs = required(highest[rows.length], 'each span has a highest timestamp')
    highest[rows.length] = Math.max(beforeMs, this.#timestamps.highestIn(entry))
    const endOffset = nextOffset < 0 ? previous.endOffset : nextOffset
    return { index, term, chain, appendTimeMs, endOffset }
  }

  /** Adds the unreadable entries that follow `previous`. They get a row, and so does the entry after them. */
  addHole(previous: LogMark, position: number): void {
    const { index, appendTimeMs, endOffset: offsetBefore } = previous
    this.rows.push({ index: index + 1, position, appendTimeMs, previous, offsetBefore })
    this.maxTimestampsMs.push(unknownTimestamp)
    this.#duePosition = position
    this.hasHoles = true
  }
}
