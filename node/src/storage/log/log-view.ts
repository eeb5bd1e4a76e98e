// The interface through which the replication host and the partition actor use a shard's log.
// shard-log.ts implements it.

import type { Chunks, QuorateError } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { logBegin } from './chain.ts'
import type { LogHole } from './damage.ts'
import type { LogEntry, ShardId } from './log-entry.ts'

/** A position in the log, with the end offset and append time from which later entries continue. */
export interface LogMark extends LogPoint {
  /** Offset after the last record at or before this entry. */
  readonly endOffset: number
  readonly appendTimeMs: number
}

export const logBeginMark: LogMark = { ...logBegin, endOffset: 0, appendTimeMs: 0 }

export type ReadFrom = { readonly index: number } | { readonly offset: number }

export interface ReadLimit {
  /** The last index that the read is allowed to include. */
  readonly index: number
  /** The maximum number of bytes to read. The first entry is returned even if it is larger. */
  readonly bytes: number
  /**
   * Provides the memory for reading a segment or the ring buffer. Only the returned entries refer to it, so the caller may
   * reuse it later.
   */
  readonly allocate?: ((byteLength: number) => Uint8Array) | undefined
  /**
   * Receives the returned entries with their headers, as views of what was read, so that they need not be encoded again.
   * It is called just before the read ends, and only if the entries were read from a segment.
   */
  readonly verified?: ((bytes: Chunks) => void) | undefined
}

/** The callback of a log read. `previous` is the index, term and chain hash of the entry before `entries[0]`. */
export type ReadDone = (
  error: QuorateError | undefined,
  previous: LogPoint,
  entries: readonly LogEntry[],
) => void

/** `count` entries in their disk format. */
export interface EncodedEntries {
  readonly bytes: Chunks
  readonly count: number
}

/** Lets a read return views of the entry cache instead of copies. The cache keeps those bytes unchanged until the loan ends. */
export interface MemoryLoan {
  /** Returns true once the reader no longer uses the bytes. If that takes long, the cache must replace its buffer. */
  hasEnded(): boolean
}

export interface TimedOffset {
  readonly offset: number
  readonly appendTimeMs: number
}

/** Consecutive entries that a search by record timestamp reads together, including both ends. */
export interface TimestampSpan {
  readonly firstIndex: number
  readonly lastIndex: number
}

export interface SpanQuery {
  /** The spans that end before this index, or before `fromOffset`, are left out. */
  readonly fromIndex: number
  readonly fromOffset: number
  readonly timestampMs: number
}

export interface SpanResult {
  readonly span: TimestampSpan | undefined
  /** An upper bound for the timestamps in the spans that were passed. It is below the query's timestamp. */
  readonly passedMs: number
}

export interface SegmentSummary {
  readonly firstIndex: number
  readonly lastIndex: number
  readonly firstOffset: number
  /** Offset after the segment's last record. */
  readonly nextOffset: number
  readonly sizeBytes: number
  readonly firstAppendTimeMs: number
  readonly lastAppendTimeMs: number
}

export interface ShardLog {
  readonly shard: ShardId
  readonly replicaId: number
  /**
   * The index of the first entry that retention has not deleted. In an empty log, it is the index
   * that the next entry will have.
   */
  readonly firstIndex: number
  readonly lastIndex: number
  /** The highest index up to which all entries are synced to this node's disk. */
  readonly durableIndex: number
  /** The highest index that was passed to `commit`, or that is in a segment. */
  readonly commitIndex: number
  /** The log position just before `firstIndex`. Its `endOffset` is the first readable offset. */
  readonly start: LogMark
  /** The index, term and chain hash of the last entry before those in memory. All entries up to it are committed. */
  readonly base: LogPoint
  /** The offset after the last record, including uncommitted records. */
  readonly endOffset: number
  /** The append time of the last entry, or 0 if the log has never had one. */
  readonly lastAppendTimeMs: number
  /** The size of the segments plus that of the entries that are not yet in a segment. */
  readonly sizeBytes: number
  /**
   * The replication host sets this while the replica leads. Only then are new segments kept in the page cache, because
   * consumers never read from a follower.
   */
  servesReads: boolean
  /** Returns the damaged ranges in increasing order. */
  holes(): readonly LogHole[]
  /** The index before the first unreadable entry, or Infinity if there is none. */
  readonly cleanThrough: number
  /**
   * Returns the term and chain hash at an index. They are always known from `base` on, at the log
   * start and at the end of each segment. Elsewhere the result may be undefined.
   */
  pointAt(index: number): LogPoint | undefined
  /** Returns the entries in memory from `index` on. `index` must be above `base.index`. */
  entriesFrom(index: number): readonly LogEntry[]
  /**
   * Allows the committed entries up to `index` to move from the WAL to segments. Call it only after
   * applying them, because `roll` must already have been called for every segment boundary up to
   * `index`. An index lower than before is ignored.
   */
  commit(index: number): void
  /** Makes a segment end at this index. Every replica must roll at the same indexes. Repeating the call is harmless. */
  roll(index: number): void
  /**
   * Says that the open segment will probably end once entries with `roomBytes` of payload follow `appliedIndex`. Storage
   * then appends no later entries to that segment's file. A wrong guess costs some extra writes and one small segment.
   */
  expectRoll(appliedIndex: number, roomBytes: number): void
  /** Returns the first index from `index` on at which a segment ends, or undefined if that segment is still open. */
  segmentEndFrom(index: number): number | undefined
  /** Reads entries. `done` may be called synchronously, for example if the entries are in memory. */
  read(from: ReadFrom, limit: ReadLimit, done: ReadDone): void
  /**
   * Returns entries from memory, in their disk format. Unlike `read`, it returns none if the first entry is only on disk
   * or exceeds a limit. With a loan, the bytes are valid only until the loan ends.
   */
  readRecent(index: number, limit: ReadLimit, loan?: MemoryLoan): EncodedEntries
  /** Returns the times between which the record with this offset was appended. It reads nothing from disk. */
  storedBetween(offset: number): TimeRange
  /**
   * Finds the first record batch appended at or after `timeMs`, searching up to `limitIndex`. If a gap precedes that
   * batch, the result may be the gap's start.
   */
  offsetAtTime(
    timeMs: number,
    limitIndex: number,
    done: (error: QuorateError | undefined, found: TimedOffset | undefined) => void,
  ): void
  /**
   * Returns the first span that may have a record with the query's timestamp or a later one. It reads nothing from disk.
   * The span may include entries that are not committed.
   */
  findSpan(query: SpanQuery): SpanResult
  /** Remembers the highest record timestamp of committed entries, all of which the caller has read. */
  noteSpan(span: TimestampSpan, maxTimestampMs: number): void
  /**
   * Deletes the oldest segments, up to the last one that ends at or below `index` and has a
   * checkpoint at its last entry. `done` gets the new index of the log start.
   */
  dropBelow(index: number, done: (error: Error | undefined, startIndex: number) => void): void
  /** Returns the indexes of the checkpoints on disk, in increasing order. */
  checkpoints(): readonly number[]
  segments(): readonly SegmentSummary[]
}

/** A range of log times, including both ends. */
export interface TimeRange {
  readonly earliestMs: number
  readonly latestMs: number
}
