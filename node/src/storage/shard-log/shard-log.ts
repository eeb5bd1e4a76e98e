// One shard's log. It consists of segments, which hold committed entries, followed by the tail,
// which is in the WAL and mostly in memory. Appended entries are visible immediately, and become
// durable later. storage.ts, wal.ts and segment-writer.ts change the log, and the replication host
// and the partition actor read it through the ShardLog interface.

import type { QuorateError } from '@quorate/protocol'
import type { Configuration, LogPoint } from '@quorate/raft'
import { outOfBounds, required } from '../../observe/invariants.ts'
import type { LogHole } from '../log/damage.ts'
import { entryHeaderBytes } from '../log/entry-format.ts'
import { type LogEntry, type ShardId, type ShardKey, shardKey } from '../log/log-entry.ts'
import type {
  EncodedEntries,
  LogMark,
  MemoryLoan,
  ReadDone,
  ReadFrom,
  ReadLimit,
  SegmentSummary,
  ShardLog,
  SpanQuery,
  SpanResult,
  TimedOffset,
  TimeRange,
  TimestampSpan,
} from '../log/log-view.ts'
import type { Segment } from '../log-files/segment.ts'
import { type EntryRing, notInRing } from './entry-ring.ts'
import { LogHoles } from './log-holes.ts'
import { type LogReader, storedBetween } from './log-reader.ts'
import { inSegment, Tail, type TailRecord } from './tail.ts'
import { findSpan, noteSpan } from './timestamp-spans.ts'

/**
 * The newest Raft configuration among a set of entries that are being moved to a segment or evicted
 * from memory, with the index and term of its entry.
 */
export interface MovedConfiguration {
  readonly index: number
  readonly term: number
  readonly configuration: Configuration
}

/** The services that a log needs from storage. */
export interface LogOwner {
  readonly reader: LogReader
  readonly ring: EntryRing
  /** Reports a newly found hole. */
  holeFound(log: ShardLogState, hole: LogHole): void
  /** Reports that more entries are committed or durable, so a move to a segment may be due. */
  committed(log: ShardLogState): void
  /** Calls `done` once all earlier requests for the log are on disk, even if its replica has been dropped since. */
  whenPersisted(done: () => void): void
  dropBelow(
    log: ShardLogState,
    index: number,
    done: (error: Error | undefined, startIndex: number) => void,
  ): void
}

export interface RestoredLog {
  readonly shard: ShardId
  readonly replicaId: number
  readonly folder: string
  readonly start: LogMark
  readonly segments: readonly Segment[]
  readonly checkpoints: readonly number[]
  /** The holes in segments. */
  readonly holes: readonly LogHole[]
}

/**
 * The memory overhead of one cached entry, in bytes, measured with entries that hold a single
 * 40-byte record. If it were not counted, such entries would use eight times the cache limit.
 */
const entryMemoryBytes = 1100

function memoryOf({ sizeBytes, missing }: LogEntry): number {
  return missing === true ? sizeBytes : sizeBytes + entryMemoryBytes
}

export class ShardLogState implements ShardLog {
  readonly shard: ShardId
  readonly key: ShardKey
  readonly replicaId: number
  /** The directory with the replica's files. */
  readonly folder: string
  tail: Tail
  readonly damaged: LogHoles
  /** Increases when the log is reset to a snapshot. Work from an earlier epoch is discarded. */
  epoch = 0
  /**
   * The index of the previous log start, after a reset to a snapshot that the manifest does not
   * record yet. After a crash, the log may start there again.
   */
  oldStartIndex: number | undefined
  /** The segments, oldest first. They follow `start` without gaps. */
  segmentList: Segment[]
  checkpointList: number[]
  /** The indexes at which future segments will end, in increasing order. */
  rolls: number[] = []
  commitIndex: number
  durableIndex: number
  dropped = false
  servesReads = false
  /** The first index of the oldest segment file that an appender is using, or undefined if the log has no appender. */
  appendingFrom: number | undefined
  /** The number of moves and repairs that have claimed the log's segments. No appender starts until it is 0. */
  segmentClaims = 0
  /** The newest configuration entry that was evicted from memory. */
  configuration: MovedConfiguration | undefined
  /** The memory that the cached entries use. */
  cachedBytes = 0
  #start: LogMark
  #settled: LogMark
  /** The first index in memory. Invariant: all entries from here to `lastIndex` are in memory. */
  #cachedFrom: number
  /**
   * The last index that was evicted without a copy in the ring buffer. Copies up to this index are ignored, so that they
   * cannot keep the tail from being trimmed. Invariant: the remaining copies are consecutive, and end just before `cachedFrom`.
   */
  #lastUncopied = 0
  /** The size of the entries after `#settled`. */
  #tailBytes = 0
  /** The arguments of the last call of `expectRoll`. */
  #appliedIndex = 0
  #segmentRoomBytes: number = Number.POSITIVE_INFINITY
  #owner: LogOwner | undefined

  constructor(restored: RestoredLog) {
    this.shard = restored.shard
    this.key = shardKey(restored.shard)
    this.replicaId = restored.replicaId
    this.folder = restored.folder
    this.#start = restored.start
    this.segmentList = [...restored.segments]
    this.checkpointList = [...restored.checkpoints]
    this.#settled = this.segmentList.at(-1)?.last ?? restored.start
    this.tail = new Tail(this.#settled)
    this.damaged = new LogHoles(this, restored.holes)
    this.#cachedFrom = this.tail.firstIndex
    this.commitIndex = this.#settled.index
    this.durableIndex = this.#settled.index
  }

  attach(owner: LogOwner): void {
    this.#owner = owner
  }

  get owner(): LogOwner {
    if (this.#owner === undefined) throw new Error(`the log of ${this.key} is not started`)
    return this.#owner
  }

  get start(): LogMark {
    return this.#start
  }
  /**
   * The last entry that is stored in a segment. Both copies of the manifest list it, unless an appender still keeps the
   * WAL files from which start-up would recover it.
   */
  get settled(): LogMark {
    return this.#settled
  }
  get firstIndex(): number {
    return this.#start.index + 1
  }
  get lastIndex(): number {
    return this.tail.lastIndex
  }
  get endOffset(): number {
    return this.tail.last.endOffset
  }
  get lastAppendTimeMs(): number {
    return this.tail.last.appendTimeMs
  }
  get cachedFrom(): number {
    return this.#cachedFrom
  }
  get base(): LogPoint {
    return this.markBefore(this.#cachedFrom)
  }
  get sizeBytes(): number {
    let bytes = this.#tailBytes
    for (const segment of this.segmentList) bytes += segment.sizeBytes
    return bytes
  }
  /** The size of the entries that are not yet in a segment. */
  get tailBytes(): number {
    return this.#tailBytes
  }

  pointAt(index: number): LogPoint | undefined {
    if (index === this.tail.before.index) return this.tail.before
    const record = this.tail.get(index)
    if (record !== undefined) return record
    if (index === this.#start.index) return this.#start
    return this.segmentList.find((segment) => segment.last.index === index)?.last
  }

  entriesFrom(index: number): readonly LogEntry[] {
    if (index < this.#cachedFrom) {
      throw new Error(
        `entry ${index} of ${this.key} is not in memory, which begins at ${this.#cachedFrom}`,
      )
    }
    const entries: LogEntry[] = []
    for (let each = index; each <= this.lastIndex; each += 1) {
      entries.push(this.tail.entryAt(each))
    }
    return entries
  }

  /** Throws if the truncation or the entries do not fit this log, which is a bug in the caller. */
  checkChange(truncateAfter: number | undefined, entries: readonly LogEntry[]): void {
    if (truncateAfter !== undefined && truncateAfter < this.#floor) {
      throw new Error(`${this.key}: truncation after ${truncateAfter}, committed is ${this.#floor}`)
    }
    const last = Math.min(truncateAfter ?? this.lastIndex, this.lastIndex)
    let { index, term } = this.tail.get(last) ?? this.tail.before
    for (const entry of entries) {
      if (entry.index !== index + 1 || entry.term < term) {
        const after = `${index} of term ${term}`
        throw new Error(`${this.key}: entry ${entry.index} of term ${entry.term} after ${after}`)
      }
      index = entry.index
      term = entry.term
    }
  }

  /** The highest index that must never be truncated. */
  get #floor(): number {
    return Math.max(this.#settled.index, this.commitIndex, this.checkpointList.at(-1) ?? 0)
  }

  /**
   * Appends entries in memory, and returns their size in bytes. The WAL calls `markDurable` once it has synced them.
   */
  append(entries: readonly LogEntry[]): number {
    const before = this.#tailBytes
    // Invalidate the cached holes, because the new entries can supply the chain hash for a hole at the end of the log.
    if (this.tail.get(this.lastIndex)?.isMissing === true) this.damaged.changed()
    for (const entry of entries) {
      this.tail.append(entry)
      this.cachedBytes += memoryOf(entry)
      this.#tailBytes += entry.sizeBytes
    }
    return this.#tailBytes - before
  }

  /**
   * Replaces the placeholders of unreadable entries with their repaired copies, once those are on
   * disk. Returns the number of bytes added to the cache.
   */
  fill(entries: readonly LogEntry[]): number {
    let bytes = 0
    for (const entry of entries) {
      const record = this.tail.get(entry.index)
      if (record?.coming !== entry) continue
      const { isMissing } = record
      this.#tailBytes += entry.sizeBytes - record.sizeBytes
      record.fill(entry)
      this.#keepConfiguration(entry)
      if (entry.index < this.#cachedFrom) record.entry = undefined
      else if (isMissing) bytes += memoryOf(entry)
    }
    this.tail.carryOffsets(required(entries[0], 'a repair has at least one entry').index)
    this.damaged.changed()
    this.cachedBytes += bytes
    return bytes
  }

  /**
   * Empties the log, so that the next entry follows `mark`. Returns the removed tail records, as
   * `truncateAfter` does.
   */
  resetTo(mark: LogMark): readonly TailRecord[] {
    const cut = this.tail.truncateAfter(this.tail.before.index)
    this.epoch += 1
    this.oldStartIndex ??= this.#start.index
    this.#start = mark
    this.#settled = mark
    this.segmentList = []
    this.rolls = []
    this.#segmentRoomBytes = Number.POSITIVE_INFINITY
    this.tail = new Tail(mark)
    this.#cachedFrom = mark.index + 1
    this.#tailBytes = 0
    this.cachedBytes = 0
    this.commitIndex = mark.index
    this.durableIndex = mark.index
    this.configuration = undefined
    this.damaged.clear()
    return cut
  }

  /**
   * Removes the entries after `index`, and returns their tail records. These keep their WAL files
   * in use until the truncation is on disk.
   */
  truncateAfter(index: number): readonly TailRecord[] {
    const cut = this.tail.truncateAfter(index)
    for (const record of cut) {
      if (record.entry !== undefined) this.cachedBytes -= memoryOf(record.entry)
      this.#tailBytes -= record.sizeBytes
    }
    this.durableIndex = Math.min(this.durableIndex, index)
    this.rolls = this.rolls.filter((roll) => roll <= index)
    if (cut.some((record) => record.isMissing)) this.damaged.changed()
    return cut
  }

  /** Returns the first index from `from` to `through` whose record passes the test, if any. */
  findRecord(
    from: number,
    through: number,
    test: (record: TailRecord) => boolean,
  ): number | undefined {
    for (let index = from; index <= Math.min(through, this.lastIndex); index += 1) {
      const record = this.tail.get(index)
      if (record !== undefined && test(record)) return index
    }
    return undefined
  }

  /** Returns the tail record that holds this exact entry object, or undefined if the entry was truncated or evicted. */
  recordOf(entry: LogEntry): TailRecord | undefined {
    const record = this.tail.get(entry.index)
    return record?.entry === entry || record?.coming === entry ? record : undefined
  }

  /** Records that the WAL has synced these entries, ignoring those truncated in the meantime. */
  markDurable(entries: readonly LogEntry[]): void {
    for (let position = entries.length - 1; position >= 0; position -= 1) {
      const entry = entries[position] ?? outOfBounds()
      if (entry.index <= this.durableIndex) return
      if (this.recordOf(entry) === undefined) continue
      this.durableIndex = entry.index
      const isAwaited = this.rolls.length > 0 || this.appendingFrom !== undefined
      if (this.commitIndex >= entry.index || isAwaited) this.#owner?.committed(this)
      return
    }
  }

  commit(index: number): void {
    if (index <= this.commitIndex) return
    if (index > this.lastIndex) {
      throw new Error(`${this.key}: commit ${index} is above the last index ${this.lastIndex}`)
    }
    this.commitIndex = index
    this.#owner?.committed(this)
  }

  roll(index: number): void {
    if (index <= this.#settled.index || this.rolls.includes(index)) return
    this.rolls.push(index)
    this.rolls.sort((one, other) => one - other)
  }

  expectRoll(appliedIndex: number, roomBytes: number): void {
    this.#appliedIndex = appliedIndex
    this.#segmentRoomBytes = roomBytes
  }

  /** Returns the index at which the first segment after `settled` is known or expected to end, or Infinity. */
  nextRoll(): number {
    const [known] = this.rolls
    if (known !== undefined) return known
    let roomBytes = this.#segmentRoomBytes
    const from = Math.max(this.#appliedIndex, this.#settled.index) + 1
    for (let index = from; index <= this.lastIndex; index += 1) {
      roomBytes -= this.tail.at(index).sizeBytes - entryHeaderBytes
      if (roomBytes <= 0) return index
    }
    return Number.POSITIVE_INFINITY
  }

  segmentEndFrom(index: number): number | undefined {
    const segment = this.segmentList.find(({ ended, last }) => ended && last.index >= index)
    return segment?.last.index ?? this.rolls.find((roll) => roll >= index)
  }

  /**
   * Records that the entries up to `mark` are now in segments and no longer keep their WAL files in use.
   * If the manifests do not list those segments yet, the caller must keep the files.
   */
  settle(mark: LogMark): void {
    for (let index = this.#settled.index + 1; index <= mark.index; index += 1) {
      const record = this.tail.at(index)
      record.place(undefined, 0)
      this.#tailBytes -= record.sizeBytes
      // A reader may have found the entry damaged in the WAL after the move had taken it from memory. It needs no repair.
      if (record.isMissing) this.damaged.removeInWal(index)
      record.coming = undefined
    }
    this.#settled = mark
    this.rolls = this.rolls.filter((roll) => roll > mark.index)
    this.trimTail()
  }

  /**
   * Evicts the oldest cached entry, and copies it into `ring` if one is given. Returns the memory freed, or 0 if the
   * entry cannot be evicted yet.
   */
  evictOldest(ring?: EntryRing): number {
    const index = this.#cachedFrom
    if (index > this.durableIndex || index > this.commitIndex) return 0
    const record = this.tail.at(index)
    if (record.isMissing || record.position === inSegment) return 0
    const entry = this.tail.entryAt(index)
    this.#keepConfiguration(entry)
    record.ringPosition = ring?.add(entry) ?? notInRing
    if (record.ringPosition === notInRing) this.#lastUncopied = index
    record.entry = undefined
    this.#cachedFrom += 1
    const freed = memoryOf(entry)
    this.cachedBytes -= freed
    this.trimTail()
    return freed
  }

  /**
   * Saves the Raft configuration of an entry that leaves memory. A restarted replica actor reads
   * only the entries in memory, and would otherwise miss it.
   */
  #keepConfiguration({ index, term, configuration }: LogEntry): void {
    if (configuration === undefined || index < (this.configuration?.index ?? 0)) return
    if (index <= this.#cachedFrom) this.configuration = { index, term, configuration }
  }

  /** Drops the tail's records for entries that are in a segment, and neither in the cache nor in the ring buffer. */
  trimTail(): void {
    const { tail } = this
    const keepFrom = Math.min(this.#settled.index + 1, this.#cachedFrom)
    while (tail.firstIndex < keepFrom && !this.isInRing(tail.at(tail.firstIndex)))
      tail.removeFirst()
  }

  /** Returns true if the entry is in the cache or the ring buffer, or has not been appended yet. */
  isInMemory(index: number): boolean {
    if (index >= this.#cachedFrom) return true
    const record = this.tail.get(index)
    return record !== undefined && this.isInRing(record)
  }

  /** Returns true if the record's entry has been evicted, and can be read from the ring. */
  isInRing({ index, ringPosition }: TailRecord): boolean {
    return index > this.#lastUncopied && this.#owner?.ring.has(ringPosition) === true
  }

  /** Advances the log start after whole segments have been removed from the manifest. */
  moveStart(start: LogMark, segments: Segment[]): void {
    this.#start = start
    this.segmentList = segments
    this.damaged.dropBelow(start.index)
    // The checkpoint may have been found damaged while the manifest was being written.
    if (!this.checkpointList.includes(start.index)) {
      this.owner.holeFound(this, this.damaged.checkpointLost())
    }
  }

  /**
   * Frees the entries of a dropped replica. Garbage collection is not enough, because the log
   * object may still be referenced, for example by the result of recovery.
   */
  discard(): void {
    this.dropped = true
    for (let index = this.tail.firstIndex; index <= this.lastIndex; index += 1) {
      this.tail.at(index).place(undefined, 0)
    }
    this.tail.clear()
    this.cachedBytes = 0
  }

  read(from: ReadFrom, limit: ReadLimit, done: ReadDone): void {
    this.owner.reader.read(this, from, limit, done)
  }

  readRecent(index: number, limit: ReadLimit, loan?: MemoryLoan): EncodedEntries {
    return this.owner.reader.readRecent(this, index, limit, loan)
  }

  storedBetween(offset: number): TimeRange {
    return storedBetween(this, offset)
  }

  offsetAtTime(
    timeMs: number,
    limitIndex: number,
    done: (error: QuorateError | undefined, found: TimedOffset | undefined) => void,
  ): void {
    this.owner.reader.offsetAtTime(this, timeMs, limitIndex, done)
  }

  findSpan(query: SpanQuery): SpanResult {
    return findSpan(this, query)
  }

  noteSpan(span: TimestampSpan, maxTimestampMs: number): void {
    noteSpan(this, span, maxTimestampMs)
  }

  dropBelow(index: number, done: (error: Error | undefined, startIndex: number) => void): void {
    this.owner.dropBelow(this, index, done)
  }

  holes(): readonly LogHole[] {
    return this.damaged.all()
  }

  get cleanThrough(): number {
    // A lost checkpoint at the log start does not count, because all entries are still readable.
    for (const hole of this.damaged.all())
      if (hole.where !== 'checkpoint') return hole.firstIndex - 1
    return Number.POSITIVE_INFINITY
  }

  checkpoints(): readonly number[] {
    return this.checkpointList
  }

  segments(): readonly SegmentSummary[] {
    return this.segmentList.map((segment) => segment.summary())
  }

  /** Returns the `LogMark` of the entry before `index`. `index` must be in the tail, or directly after its end. */
  markBefore(index: number): LogMark {
    return this.tail.get(index - 1) ?? this.tail.before
  }
}
