// Reads a shard's log from memory (the cache or the ring buffer), or else from the WAL or a
// segment through the gate for background IO. The header, payload and chain of every entry from
// disk are verified, so damage never spreads to a peer or a reader. A read returns entries from
// memory or from a single file, so it may return fewer than were requested.
import {
  allocate,
  type Chunks,
  chunksOf,
  emptyChunks,
  QuorateError,
  sliceChunks,
} from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { invariant, required } from '../../observe/invariants.ts'
import type { IoGate } from '../../scheduling/io-gate.ts'
import { type DiskFile, ofDisk } from '../disk/disk.ts'
import type { OpenFiles } from '../disk/open-files.ts'
import type { Pending } from '../disk/pending.ts'
import type { LogHole } from '../log/damage.ts'
import { encodeEntries, entryHeaderBytes, entryOf, verifyEntry } from '../log/entry-format.ts'
import { EntryScanner } from '../log/entry-scanner.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type {
  EncodedEntries,
  MemoryLoan,
  ReadDone,
  ReadFrom,
  ReadLimit,
  TimedOffset,
  TimeRange,
} from '../log/log-view.ts'
import type { Segment } from '../log-files/segment.ts'
import { type IndexRow, indexBlockType } from '../log-files/segment-format.ts'
import type { WalFile } from '../log-files/wal-file.ts'
import {
  beginOf,
  damageAt,
  foundInSegment,
  foundInWal,
  holeError,
  mayBeDamage,
  notInside,
  type ReadDamage,
  RepairableDamage,
} from './read-damage.ts'
import type { ShardLogState } from './shard-log.ts'
import type { TailRecord } from './tail.ts'

/** The maximum size of one background read. Kafka's consumers ask for 1 MiB of a partition by default. */
const readPieceBytes = 1024 * 1024 + entryHeaderBytes
/** The smaller read size that is used to retry after a read has failed. */
const carefulPieceBytes = 4096
/** The preferred minimum size of a read, which is about the distance between two index rows. */
const smallestPieceBytes = 128 * 1024
/** The fraction of its limit that a scan leaves unused, if filling it would take another read. */
const spareShare = 1 / 4

/** Describes a scan of a file: its byte range, the entries that it wants, and its limits. */
interface Scan {
  readonly path: string
  readonly from: number
  /** The position at which the scan must stop, exclusive. */
  readonly end: number
  readonly previous: LogPoint
  readonly wanted: (entry: LogEntry) => boolean
  readonly limit: ReadLimit
  /** Receives the place of the first entry that was left out because of `limit.bytes`. */
  readonly stopped?: ((row: IndexRow) => void) | undefined
}

export class LogReader {
  readonly #gate: IoGate
  readonly #files: OpenFiles
  readonly #pending: Pending

  constructor(gate: IoGate, files: OpenFiles, pending: Pending) {
    this.#gate = gate
    this.#files = files
    this.#pending = pending
  }

  read(log: ShardLogState, from: ReadFrom, limit: ReadLimit, done: ReadDone): void {
    if (log.dropped) done(closed(log), log.start, [])
    else if ('offset' in from) this.#readFrom(log, from, limit, notInside(log, from.offset, done))
    else this.#readFrom(log, from, limit, done)
  }

  readRecent(
    log: ShardLogState,
    index: number,
    limit: ReadLimit,
    loan?: MemoryLoan,
  ): EncodedEntries {
    const isReadable =
      !log.dropped && index >= log.firstIndex && log.damaged.at(index) === undefined
    const first = isReadable && log.isInMemory(index) ? log.tail.get(index) : undefined
    if (first === undefined || index > limit.index || first.sizeBytes > limit.bytes)
      return { bytes: emptyChunks, count: 0 }
    const { copies, cached } = selectInMemory(log, index, limit)
    const fromRing = log.owner.ring.readEncoded(copies, loan, limit.allocate)
    const bytes = chunksOf(...fromRing, ...encodeEntries(cached).pieces)
    return { bytes, count: copies.length + cached.length }
  }

  #readFrom(log: ShardLogState, from: ReadFrom, limit: ReadLimit, done: ReadDone): void {
    const index = 'index' in from ? from.index : indexOfOffset(log, from.offset)
    const below = 'index' in from ? from.index < log.firstIndex : from.offset < log.start.endOffset
    if (below) {
      const where = 'index' in from ? `index ${from.index}` : `offset ${from.offset}`
      done(
        new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', `${where} is below log start`),
        log.start,
        [],
      )
      return
    }
    if (index !== undefined && (index > log.lastIndex || index > limit.index)) {
      done(undefined, log.pointAt(index - 1) ?? log.base, [])
      return
    }
    const hole = index === undefined ? undefined : log.damaged.at(index)
    const record = index === undefined ? undefined : log.tail.get(index)
    if (hole !== undefined) done(holeError(hole), log.base, [])
    else if (index !== undefined && log.isInMemory(index)) readMemory(log, index, limit, done)
    else if (record?.file !== undefined) this.#readWal(log, record, record.file, limit, done)
    else this.#readSegment(log, from, limit, done)
  }

  /**
   * Checks a suspect range of a segment by reading one entry: the first that is not already in a hole. If that entry is
   * unreadable, the read records a hole for repair. It always reads the file, because a copy in memory would hide the damage.
   */
  findHoles(log: ShardLogState, firstIndex: number, lastIndex: number): void {
    let index = firstIndex
    for (let hole = log.damaged.at(index); hole !== undefined; hole = log.damaged.at(index)) {
      index = hole.lastIndex + 1
    }
    if (log.dropped || index < log.firstIndex || index > lastIndex) return
    this.#readSegment(log, { index }, { index, bytes: 1 }, () => {})
  }

  /**
   * Rereads the entries of a hole, for which `isPlaceKnown` must be true. `done` receives the entries, or no
   * argument if they are still damaged.
   */
  reread(log: ShardLogState, hole: LogHole, done: (entries?: readonly LogEntry[]) => void): void {
    const { file: path, before, firstIndex, lastIndex, to: end } = hole
    invariant(before !== undefined, 'a hole that is reread follows a known entry')
    const limit = { index: lastIndex, bytes: Number.POSITIVE_INFINITY }
    const from = beginOf(hole)
    const scan: Scan = { path, from, end, previous: before, wanted: () => true, limit }
    const read = (file: DiskFile, release: () => void): void =>
      this.#scanFile(file, scan, (damage, _previous, entries) => {
        release()
        done(damage === undefined ? entries : undefined)
      })
    if (hole.where === 'segment') {
      this.#files.acquire(path, (error, file, release) => {
        if (error === undefined) read(file, release)
        else done()
      })
      return
    }
    const file = required(log.tail.at(firstIndex).file, 'a hole that is reread is in a WAL file')
    file.readers += 1
    const ended = this.#pending.begin()
    read(file.file, () => {
      file.readers -= 1
      ended()
    })
  }

  offsetAtTime(
    log: ShardLogState,
    timeMs: number,
    limitIndex: number,
    done: (error: QuorateError | undefined, found: TimedOffset | undefined) => void,
  ): void {
    const { before } = log.tail
    const segment = log.segmentList.find((each) => each.last.appendTimeMs >= timeMs)
    // Search a segment only if the wanted entry may be older than the tail. Otherwise search the tail.
    if (segment !== undefined && before.appendTimeMs >= timeMs && before.index > log.start.index) {
      this.#timeInSegment(log, segment, timeMs, limitIndex, done)
      return
    }
    let index = log.tail.indexAtTime(timeMs)
    for (; index !== undefined && index <= Math.min(limitIndex, log.lastIndex); index += 1) {
      const record = log.tail.at(index)
      const before = log.markBefore(index).endOffset
      if (record.endOffset > before) {
        done(undefined, { offset: before, appendTimeMs: record.appendTimeMs })
        return
      }
    }
    done(undefined, undefined)
  }

  #timeInSegment(
    log: ShardLogState,
    segment: Segment,
    timeMs: number,
    limitIndex: number,
    done: (error: QuorateError | undefined, found: TimedOffset | undefined) => void,
  ): void {
    const row = segment.rowOfTime(timeMs)
    if (row === undefined) {
      const hole = required(log.damaged.at(segment.firstIndex), 'a segment without rows is a hole')
      done(holeError(hole), undefined)
      return
    }
    const scan = scanOf(segment, row, { index: limitIndex, bytes: 1 }, (entry) => {
      return entry.appendTimeMs >= timeMs && entry.nextOffset > entry.baseOffset
    })
    this.#scan(log, segment, scan, (error, _previous, entries) => {
      const entry = entries[0]
      if (error !== undefined) done(error, undefined)
      else if (entry !== undefined) {
        done(undefined, { offset: entry.baseOffset, appendTimeMs: entry.appendTimeMs })
      } else if (segment.last.index >= limitIndex) done(undefined, undefined)
      // The rest of this segment has no records, so continue with the first entry that was appended
      // after this segment's last.
      else this.offsetAtTime(log, segment.last.appendTimeMs + 1, limitIndex, done)
    })
  }

  #readWal(
    log: ShardLogState,
    first: TailRecord,
    file: WalFile,
    limit: ReadLimit,
    done: ReadDone,
  ): void {
    const ranges = spanFrom(log, first, limit)
    const lastAdjacent = ranges.findIndex(({ to }, at) => ranges[at + 1]?.from !== to)
    file.readers += 1
    const ended = this.#pending.begin()
    const scan: Scan = {
      path: file.path,
      from: first.position,
      end: required(ranges[lastAdjacent], 'the last range has no adjacent successor').to,
      previous: log.markBefore(first.index),
      wanted: () => true,
      limit: { index: first.index + lastAdjacent, bytes: limit.bytes },
    }
    const scanned: ScanDone = (damage, previous, entries) => {
      file.readers -= 1
      ended()
      if (damage !== undefined && log.isInMemory(damage.before.index + 1)) {
        // The damaged entry is in memory, and may not even be written yet. It must not become a hole, so stop before it.
        this.read(log, { index: first.index }, { ...limit, index: damage.before.index }, done)
        return
      }
      if (damage !== undefined) foundInWal(log, damage)
      done(damage?.error, previous, entries)
    }
    if (lastAdjacent === ranges.length - 1) this.#scanFile(file.file, scan, scanned)
    else {
      readSpan(this.#gate, file.file, ranges, scan.previous, (entries) => {
        if (entries.length > lastAdjacent) scanned(undefined, scan.previous, entries)
        else this.#scanFile(file.file, scan, scanned)
      })
    }
  }

  #readSegment(log: ShardLogState, from: ReadFrom, limit: ReadLimit, done: ReadDone): void {
    const segment = log.segmentList.find((each) =>
      'index' in from ? each.last.index >= from.index : each.last.endOffset > from.offset,
    )
    if (segment === undefined) {
      // This should not happen, because segments hold everything before the tail.
      done(damaged(`${log.key} holds nothing at ${JSON.stringify(from)}`), log.base, [])
      return
    }
    // Only the rows of the sparse index are kept in step with the holes.
    const resumed = log.holes().length === 0 ? segment.bookmarks.take(from) : undefined
    const row =
      resumed ??
      ('index' in from ? segment.rowOfIndex(from.index) : segment.rowOfOffset(from.offset))
    // Stop at the next known hole, so that the entries before it can still be returned.
    const next = log.damaged.after((row?.index ?? segment.firstIndex) - 1)
    if (row === undefined || (next !== undefined && next.firstIndex <= row.index)) {
      done(holeError(required(next, 'a segment without rows is a hole')), log.base, [])
      return
    }
    const wanted =
      'index' in from
        ? (entry: LogEntry) => entry.index >= from.index
        : (entry: LogEntry) => entry.nextOffset > from.offset
    const end = next === undefined || next.firstIndex > segment.last.index ? undefined : next
    const capped =
      end === undefined ? limit : { ...limit, index: Math.min(limit.index, end.firstIndex - 1) }
    this.#scan(log, segment, scanOf(segment, row, capped, wanted), (error, previous, entries) => {
      const isEmpty = error === undefined && entries.length === 0 && end !== undefined
      const isAtHole = isEmpty && limit.index >= end.firstIndex
      done(isAtHole ? holeError(end) : error, previous, entries)
    })
  }

  #scan(log: ShardLogState, segment: Segment, scan: Scan, done: ReadDone): void {
    const damagedAt = (damage: ReadDamage): void => {
      foundInSegment(log, segment, damage)
      // A repair may have replaced the segment while it was being read.
      const isReplaced = !log.segmentList.includes(segment)
      done(isReplaced ? new RepairableDamage(damage.error.detail) : damage.error, scan.previous, [])
    }
    this.#files.acquire(scan.path, (error, file, release) => {
      if (error !== undefined) {
        if (log.dropped) done(closed(log), scan.previous, [])
        else if (!mayBeDamage(error)) done(ofDisk(error), scan.previous, [])
        else damagedAt(damageAt(scan, scan.previous, scan.from, error.message))
        return
      }
      this.#scanFile(file, scan, (damage, previous, entries) => {
        release()
        if (damage === undefined) done(undefined, previous, entries)
        else damagedAt(damage)
      })
    })
  }

  #scanFile(file: DiskFile, scan: Scan, done: ScanDone): void {
    const scanner = new EntryScanner(scan.from)
    const collector = new Collector(scan)
    let position = scan.from
    let pieceBytes = readPieceBytes
    const blocks: Uint8Array[] = []
    const end = (damage: ReadDamage | undefined): void => {
      if (damage === undefined) scan.limit.verified?.(collector.storedIn(blocks))
      done(damage, collector.previous, collector.entries)
    }
    const next = (): void => {
      if (position >= scan.end) {
        end(collector.atEnd(scanner.position))
        return
      }
      // Also read the next header, which tells whether its entry still fits into the limit.
      const neededBytes = Math.max(
        scanner.missingBytes,
        collector.roomBytes - (position - scanner.position),
      )
      const wished = Math.max(
        neededBytes + entryHeaderBytes,
        collector.entries.length === 0 ? smallestPieceBytes : carefulPieceBytes,
      )
      // End a small read at the device's block boundary, because the next block may be the bad one.
      const pieceEnd = pieceBytes - (pieceBytes === carefulPieceBytes ? position % pieceBytes : 0)
      const length = Math.min(wished, pieceEnd)
      this.#gate.run((release) => {
        // The buffer is allocated only now, because thousands of reads may be waiting at the gate.
        const into = (scan.limit.allocate ?? allocate)(Math.min(length, scan.end - position))
        file.read(into, position, (error, read) => {
          release()
          if (error !== undefined && into.byteLength > carefulPieceBytes) {
            // Retry with small reads, so that one bad block does not make its neighbours unreadable.
            pieceBytes = carefulPieceBytes
            next()
            return
          }
          // Unreadable bytes become zeros, so that they fail verification.
          into.fill(0, error === undefined ? read : 0)
          position += into.byteLength
          scanner.feed(into)
          if (scan.limit.verified !== undefined) blocks.push(into)
          const outcome = collector.collect(scanner)
          if (typeof outcome === 'object') done(outcome, collector.previous, [])
          else if (outcome === undefined || collector.stopsNearLimit(scanner)) end(undefined)
          else next()
        })
      }, position > scan.from)
    }
    next()
  }
}

type ScanDone = (
  damage: ReadDamage | undefined,
  previous: LogPoint,
  entries: readonly LogEntry[],
) => void

/** Takes verified entries from a scanner until the limits of the scan are reached. */
class Collector {
  readonly entries: LogEntry[] = []
  /**
   * Identifies the entry before the first collected one. While nothing is collected, this is the
   * last skipped entry.
   */
  previous: LogPoint
  #last: LogPoint
  #bytes = 0
  /** Where the collected entries are in the file. Adjacent entries share a range, and an index block ends it. */
  readonly #ranges: { readonly from: number; to: number }[] = []
  readonly #scan: Scan

  constructor(scan: Scan) {
    this.#scan = scan
    this.previous = scan.previous
    this.#last = scan.previous
  }

  /** The bytes that may still be collected. */
  get roomBytes(): number {
    return this.#scan.limit.bytes - this.#bytes
  }

  /** Returns undefined when finished, `more` if the scanner needs bytes, or the damage it found. */
  collect(scanner: EntryScanner): ReadDamage | 'more' | undefined {
    const { limit, wanted } = this.#scan
    for (;;) {
      if (this.#last.index >= limit.index) return undefined
      if (this.#stopsAt(scanner)) return undefined
      const scanned = scanner.next()
      if (scanned === undefined) return 'more'
      if (scanned === 'damaged') return this.damaged(scanner.position, 'entry header')
      if (scanned.header.type === indexBlockType) continue
      const entry = entryOf(scanned.header, scanned.payload)
      const fault = verifyEntry(this.#last, entry)
      if (fault !== undefined) return this.damaged(scanned.position, fault, entry)
      if (this.entries.length > 0 || wanted(entry)) {
        this.entries.push(entry)
        this.#bytes += entry.sizeBytes
        const range = this.#ranges.at(-1)
        if (range?.to === scanned.position) range.to = scanner.position
        else this.#ranges.push({ from: scanned.position, to: scanner.position })
      } else this.previous = entry
      this.#last = entry
    }
  }

  /** Returns the bytes of the collected entries. `blocks` must be all that the scan has read. */
  storedIn(blocks: readonly Uint8Array[]): Chunks {
    const byteLength = blocks.reduce((sum, block) => sum + block.byteLength, 0)
    const start = this.#scan.from
    const pieces = this.#ranges.flatMap(
      ({ from, to }) =>
        sliceChunks({ pieces: blocks, byteLength }, from - start, to - start).pieces,
    )
    return { pieces, byteLength: this.#bytes }
  }

  /** Returns true if the header of the scanner's next entry shows that it exceeds the limit. */
  #stopsAt(scanner: EntryScanner): boolean {
    const header = this.entries.length > 0 ? scanner.peek() : undefined
    if (typeof header !== 'object' || header.type === indexBlockType) return false
    if (header.sizeBytes <= this.roomBytes) return false
    this.#markStop(scanner.position, header.appendTimeMs)
    return true
  }

  /**
   * Returns true if a large scan is so near its limit that the rest is not worth another read. A first read of the limit's
   * size falls a little short whenever it includes an index block.
   */
  stopsNearLimit(scanner: EntryScanner): boolean {
    const last = this.entries.at(-1)
    if (last === undefined || this.#bytes < smallestPieceBytes) return false
    if (this.roomBytes >= this.#scan.limit.bytes * spareShare) return false
    this.#markStop(scanner.position, last.appendTimeMs)
    return true
  }

  /** Tells the scan where the next entry, or an index block before it, begins. */
  #markStop(position: number, appendTimeMs: number): void {
    const offsetBefore = this.entries.findLast(({ nextOffset }) => nextOffset >= 0)?.nextOffset
    if (offsetBefore === undefined) return
    const { index, term, chain } = this.#last
    const previous = { index, term, chain }
    this.#scan.stopped?.({ index: index + 1, position, appendTimeMs, previous, offsetBefore })
  }

  atEnd(position: number): ReadDamage | undefined {
    return position === this.#scan.end ? undefined : this.damaged(position, 'cut off')
  }

  damaged(position: number, what: string, entry?: LogEntry): ReadDamage {
    return damageAt(this.#scan, this.#last, position, what, entry)
  }
}

/**
 * Returns what a read from memory includes: the entries that are in the ring buffer, and then the cached ones. All entries
 * from `index` on must be in one of them. Like a read from a file, it stops before a hole.
 */
function selectInMemory(
  log: ShardLogState,
  index: number,
  limit: ReadLimit,
): { readonly copies: TailRecord[]; readonly cached: LogEntry[] } {
  const copies: TailRecord[] = []
  const cached: LogEntry[] = []
  let bytes = 0
  const end = log.damaged.after(index)?.firstIndex ?? log.lastIndex + 1
  for (let each = index; each < end && each <= limit.index; each += 1) {
    const record = log.tail.at(each)
    bytes += record.sizeBytes
    if (each > index && bytes > limit.bytes) break
    if (each >= log.cachedFrom) cached.push(log.tail.entryAt(each))
    else copies.push(record)
  }
  return { copies, cached }
}

function readMemory(log: ShardLogState, index: number, limit: ReadLimit, done: ReadDone): void {
  const { copies, cached } = selectInMemory(log, index, limit)
  const entries =
    copies.length === 0 ? cached : log.owner.ring.read(copies, limit.allocate).concat(cached)
  done(undefined, log.markBefore(index), entries)
}

/**
 * Returns the index of the log entry that holds the offset, or undefined if that entry is older
 * than `log.tail` and must be found in a segment.
 */
function indexOfOffset(log: ShardLogState, offset: number): number | undefined {
  if (offset < log.tail.before.endOffset) return undefined
  return log.tail.indexOfOffset(offset) ?? log.lastIndex + 1
}

/** Returns the exact append time of a record in the tail, and the times of the nearest index rows for an older one. */
export function storedBetween(log: ShardLogState, offset: number): TimeRange {
  const index = indexOfOffset(log, offset)
  const timeMs = index === undefined ? undefined : log.tail.get(index)?.appendTimeMs
  if (timeMs !== undefined) return { earliestMs: timeMs, latestMs: timeMs }
  const segment = log.segmentList.find((each) => each.last.endOffset > offset)
  const later = segment?.rowAfterOffset(offset) ?? segment?.last
  return {
    earliestMs: segment?.rowOfOffset(offset)?.appendTimeMs ?? 0,
    latestMs: later?.appendTimeMs ?? Number.MAX_SAFE_INTEGER,
  }
}

function scanOf(
  segment: Segment,
  row: IndexRow,
  limit: ReadLimit,
  wanted: (entry: LogEntry) => boolean,
): Scan {
  const { path, sizeBytes, last, bookmarks } = segment
  const { position, previous } = row
  const index = Math.min(limit.index, last.index)
  return {
    path,
    from: position,
    end: sizeBytes,
    previous,
    wanted,
    limit: { ...limit, index },
    stopped: (next) => bookmarks.add(next),
  }
}

function closed(log: ShardLogState): QuorateError {
  return new QuorateError('QUORATE_CLOSED', `replica ${log.replicaId} is dropped`)
}

function damaged(detail: string): QuorateError {
  return new QuorateError('QUORATE_STORAGE_DAMAGED', detail)
}

/** The byte range of an entry in its file. */
export interface EntryRange {
  readonly from: number
  readonly to: number
}

/**
 * The maximum size of one read of nearby WAL entries, including the gaps between them. A read of
 * contiguous entries is allowed to exceed it.
 */
const spanBytesMax = 256 * 1024

/**
 * Returns the byte ranges of `first` and of the following entries that are close to it in the same
 * WAL file, so that one read fetches them all. With a separate read for each entry, a lagging
 * replica might never catch up with the leader's writes.
 */
function spanFrom(log: ShardLogState, first: TailRecord, limit: ReadLimit): EntryRange[] {
  let end = first.position + first.sizeBytes
  const ranges = [{ from: first.position, to: end }]
  let bytes = first.sizeBytes
  for (let index = first.index + 1; index <= Math.min(limit.index, log.lastIndex); index += 1) {
    const { file, position, sizeBytes, isMissing } = log.tail.at(index)
    const to = position + sizeBytes
    bytes += sizeBytes
    if (file !== first.file || position < end || isMissing) break
    if (bytes > limit.bytes || to - first.position > Math.max(bytes, spanBytesMax)) break
    ranges.push({ from: position, to })
    end = to
  }
  return ranges
}

/** Fetches several WAL entries with one read. `done` gets the entries before the first damaged one. */
function readSpan(
  gate: IoGate,
  file: DiskFile,
  ranges: readonly EntryRange[],
  previous: LogPoint,
  done: (entries: readonly LogEntry[]) => void,
): void {
  const [first, last] = [ranges[0], ranges.at(-1)]
  invariant(first !== undefined && last !== undefined, 'a span has an entry')
  gate.run((release) => {
    const span = new Uint8Array(last.to - first.from)
    file.read(span, first.from, (error) => {
      release()
      done(error === undefined ? intactIn(span, first.from, ranges, previous) : [])
    })
  })
}

/**
 * Verifies the entries in `span`, and returns those before the first damaged one. They are copied,
 * so that the bytes between them are not kept in memory.
 */
function intactIn(
  span: Uint8Array,
  start: number,
  ranges: readonly EntryRange[],
  previous: LogPoint,
): LogEntry[] {
  const entries: LogEntry[] = []
  for (const { from, to } of ranges) {
    const scanner = new EntryScanner(from)
    scanner.feed(span.slice(from - start, to - start))
    const scanned = scanner.next()
    if (typeof scanned !== 'object') break
    const entry = entryOf(scanned.header, scanned.payload)
    if (verifyEntry(entries.at(-1) ?? previous, entry) !== undefined) break
    entries.push(entry)
  }
  return entries
}
