// The most recent part of one shard's log. It has a `TailRecord` for each entry, with the entry's
// position in the WAL and, while it is cached, the entry itself. Invariant: there are no gaps from
// `firstIndex` to `lastIndex`, and `before` describes the entry just before `firstIndex`.
import type { Chain } from '@quorate/raft'
import { required } from '../../observe/invariants.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import type { WalFile } from '../log-files/wal-file.ts'
import { notInRing } from './entry-ring.ts'

/** The position of an entry for which its WAL file has only a reference to a segment file. */
export const inSegment = -1

export class TailRecord implements LogMark {
  /** The entry, or undefined once it is evicted. It must then be read from the ring, the WAL or a segment. */
  entry: LogEntry | undefined
  /** The position of the evicted entry's copy in the ring, which may have been overwritten since. */
  ringPosition: number = notInRing
  /** The repaired entry that will replace a missing one, while it is being written. */
  coming: LogEntry | undefined
  readonly index: number
  readonly term: number
  /** The entry's chain hash. It may be unknown for a missing entry. */
  chain: Chain
  sizeBytes: number
  /** The entry's append time. For an unreadable entry it is only a lower bound. */
  appendTimeMs: number
  /**
   * The offset after the last record at or before this entry. From an unreadable entry until the
   * next readable entry with records, it is only a lower bound.
   */
  endOffset: number
  /** An upper bound for the timestamps of the entry's records, once a search has read them. */
  maxTimestampMs: number | undefined = undefined
  /**
   * The WAL file with the entry. It is undefined before the write and after the move to a segment.
   */
  file: WalFile | undefined
  /** The entry's position in `file`, or `inSegment`. */
  position = 0

  constructor(entry: LogEntry, before: LogMark) {
    this.entry = entry
    this.coming = undefined
    this.index = entry.index
    this.term = entry.term
    this.chain = entry.chain
    this.sizeBytes = entry.sizeBytes
    this.appendTimeMs = entry.missing === true ? before.appendTimeMs : entry.appendTimeMs
    this.endOffset = entry.nextOffset < 0 ? before.endOffset : entry.nextOffset
    this.file = undefined
  }

  get isMissing(): boolean {
    return this.entry?.missing === true
  }

  /** Replaces a missing entry with the repaired one. */
  fill(entry: LogEntry): void {
    this.file?.changeLive(0, entry.sizeBytes - this.sizeBytes)
    this.sizeBytes = entry.sizeBytes
    this.entry = entry
    this.coming = undefined
    this.chain = entry.chain
    this.appendTimeMs = entry.appendTimeMs
  }

  /**
   * Records where the entry is stored in the WAL, and updates the files' counts of live entries.
   * Pass undefined once the entry no longer needs the WAL.
   */
  place(file: WalFile | undefined, position: number): void {
    if (this.file !== undefined) this.file.changeLive(-1, -this.sizeBytes)
    if (file !== undefined) file.changeLive(1, this.sizeBytes)
    this.file = file
    this.position = position
  }
}

/** Copies only the `LogMark` fields, so that a tail record and its entry can be garbage collected. */
function markOf({ index, term, chain, endOffset, appendTimeMs }: LogMark): LogMark {
  return { index, term, chain, endOffset, appendTimeMs }
}

/** The number of records that must have been removed from the front of `#records` before it is compacted. */
const compactFrom = 1024

export class Tail {
  before: LogMark
  #records: (TailRecord | undefined)[] = []
  /** The number of records at the front of `#records` that have been removed. Their slots are empty. */
  #removed = 0

  constructor(before: LogMark) {
    this.before = before
  }

  get firstIndex(): number {
    return this.before.index + 1
  }

  get lastIndex(): number {
    return this.before.index + this.#records.length - this.#removed
  }

  get last(): LogMark {
    return this.get(this.lastIndex) ?? this.before
  }

  get(index: number): TailRecord | undefined {
    const position = index - this.before.index - 1
    return position < 0 ? undefined : this.#records[this.#removed + position]
  }

  /** Works like `get` for an index that must lie between `firstIndex` and `lastIndex`. */
  at(index: number): TailRecord {
    return required(this.get(index), 'the index lies within the tail of the log')
  }

  /** Returns the entry at `index`, or its placeholder. It must not have been evicted. */
  entryAt(index: number): LogEntry {
    return required(this.at(index).entry, 'the entry is still in memory')
  }

  append(entry: LogEntry): TailRecord {
    const { last } = this
    if (entry.index !== last.index + 1) throw new Error(`entry ${entry.index} after ${last.index}`)
    const record = new TailRecord(entry, last)
    this.#records.push(record)
    return record
  }

  /** Removes and returns the records above the index, oldest first. */
  truncateAfter(index: number): TailRecord[] {
    const keep = Math.max(index - this.before.index, 0)
    return this.#records.splice(this.#removed + keep).filter((record) => record !== undefined)
  }

  /** Recomputes the end offsets from `from` on, after missing entries have been filled. */
  carryOffsets(from: number): void {
    let before = this.get(from - 1) ?? this.before
    for (let index = Math.max(from, this.firstIndex); index <= this.lastIndex; index += 1) {
      const record = this.at(index)
      const { entry } = record
      const endOffset =
        entry !== undefined && entry.nextOffset >= 0 ? entry.nextOffset : before.endOffset
      if (record.endOffset > endOffset) return
      record.endOffset = endOffset
      if (record.isMissing) record.appendTimeMs = before.appendTimeMs
      before = record
    }
  }

  /** Removes all tail records, but remembers the last entry's position, so `lastIndex` does not change. */
  clear(): void {
    this.before = markOf(this.last)
    this.#records = []
    this.#removed = 0
  }

  removeFirst(): void {
    this.before = markOf(this.at(this.firstIndex))
    this.#records[this.#removed] = undefined
    this.#removed += 1
    if (this.#removed >= compactFrom && this.#removed * 2 >= this.#records.length) {
      this.#records = this.#records.slice(this.#removed)
      this.#removed = 0
    }
  }

  /** Returns the index of the entry that contains `offset`, or undefined if the tail ends before that offset. */
  indexOfOffset(offset: number): number | undefined {
    return this.#firstThat(({ endOffset }) => endOffset > offset)
  }

  /** Returns the index of the first entry that was appended at or after `timeMs`, if there is one. */
  indexAtTime(timeMs: number): number | undefined {
    return this.#firstThat(({ appendTimeMs }) => appendTimeMs >= timeMs)
  }

  /** Returns the index of the first record for which `holds` is true. It must be true for all later records too. */
  #firstThat(holds: (record: TailRecord) => boolean): number | undefined {
    let low = this.firstIndex
    let high = this.lastIndex + 1
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      if (holds(this.at(middle))) high = middle
      else low = middle + 1
    }
    return low > this.lastIndex ? undefined : low
  }
}
