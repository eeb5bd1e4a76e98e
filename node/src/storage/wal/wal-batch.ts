// Encodes the requests that wal.ts has queued as one WAL batch: directory blocks, entry headers,
// payloads and padding. Consecutive entries of the same shard and term share one directory record.
// To keep allocation low, headers are written into a reused slab, and large payloads are passed by
// reference. wal-format.ts has the layout.

import { shortList } from '@quorate/protocol/private'
import { outOfBounds, required } from '../../observe/invariants.ts'
import { Gatherer } from '../disk/gather.ts'
import { emptyChain } from '../log/chain.ts'
import { entryHeaderBytes, writeEntryHeader } from '../log/entry-format.ts'
import { type LogEntry, type ShardId, sizeOfEntries } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import { isMissing, type MissingEntry } from '../log/missing-entry.ts'
import {
  type BatchKind,
  blockBytes,
  blocksFor,
  type DirectoryRecord,
  directoryBlocks,
  type PreviousBatch,
  RecordKind,
  writeDirectory,
} from '../log-files/wal-format.ts'

/** The changes that one request adds to a batch. They apply in the order of these fields. */
export interface WalWork {
  readonly shard: ShardId
  readonly replicaId: number
  readonly drop: boolean
  /** Resets the log to be empty after this mark. */
  readonly reset?: LogMark | undefined
  readonly truncateAfter: number | undefined
  /** The entries to write. They are either all readable, or all placeholders for the same lost byte range. */
  readonly entries: readonly LogEntry[]
  /** True if the entries are copied forward from an older batch, or fill a hole. */
  readonly copied: boolean
  /** Where the entries are already synced, one after the other. The batch then stores only a reference to them. */
  readonly stored: SegmentPlace | undefined
}

export interface SegmentPlace {
  /** The first index of the segment file. */
  readonly segmentIndex: number
  readonly position: number
}

/** The maximum number of directory records in a batch. Only a batch with a single request is allowed to exceed it. */
const recordsMax = 1_000

/**
 * Returns true if the entries directly continue those of the batch's last directory record, so that
 * this record can be extended instead of adding one.
 */
function continues(work: WalWork, first: LogEntry, last: DirectoryRecord): boolean {
  return (
    last.kind === RecordKind.append &&
    last.copied === work.copied &&
    last.replicaId === work.replicaId &&
    last.shard.topicId === work.shard.topicId &&
    last.shard.partition === work.shard.partition &&
    last.term === first.term &&
    last.index + last.count === first.index
  )
}

const padding = new Uint8Array(blockBytes)

function plainRecord({ shard, replicaId }: WalWork, kind: RecordKind): DirectoryRecord {
  return {
    kind,
    copied: false,
    begun: false,
    shard,
    replicaId,
    index: 0,
    term: 0,
    count: 0,
    position: 0,
    byteLength: 0,
    chain: emptyChain,
    lostFile: 0,
    segmentIndex: 0,
    endOffset: 0,
    appendTimeMs: 0,
  }
}

export class WalBatch {
  records: DirectoryRecord[] = []
  payloadBytes = 0
  readonly #payload = new Gatherer()
  #directory = new Uint8Array(blockBytes)

  get isEmpty(): boolean {
    return this.records.length === 0
  }

  reset(): void {
    this.records = shortList()
    this.payloadBytes = 0
    this.#payload.reset()
  }

  /** Returns true if the batch stays within all of its limits after adding this work. */
  hasRoomFor(work: WalWork, previousRecords: number, freeBytes: number, bytesMax: number): boolean {
    if (this.sizeWith(work, previousRecords) > freeBytes) return false
    if (this.isEmpty) return true
    let pieces = 0
    // At worst, an entry's header adds one buffer to the vectored write, and each piece of its payload adds two.
    if (work.stored === undefined)
      for (const entry of work.entries) pieces += 1 + 2 * entry.payload.pieces.length
    return (
      this.#recordsWith(work) <= recordsMax &&
      this.#payloadBytesWith(work) <= bytesMax &&
      this.#payload.hasRoomFor(pieces)
    )
  }

  /** Returns an upper bound for the size of the batch in its file after adding this work. */
  sizeWith(work: WalWork, previousRecords: number): number {
    const directory = directoryBlocks(this.#recordsWith(work), previousRecords)
    return (directory + blocksFor(this.#payloadBytesWith(work))) * blockBytes
  }

  /** In the worst case, every entry has a different term, and so needs its own directory record. */
  #recordsWith({ entries }: WalWork): number {
    return this.records.length + entries.length + 2
  }

  #payloadBytesWith({ entries, stored }: WalWork): number {
    return this.payloadBytes + (stored === undefined ? sizeOfEntries(entries) : 0)
  }

  /** Adds one request's changes to the batch, and calls `placed` with the position of each entry that is in the payload. */
  add(work: WalWork, placed: (entry: LogEntry, position: number) => void): void {
    const { truncateAfter, entries } = work
    if (work.drop) this.#addMark(work, RecordKind.dropReplica, 0)
    if (work.reset !== undefined) this.#addReset(work, work.reset)
    if (truncateAfter !== undefined) this.#addMark(work, RecordKind.truncateAfter, truncateAfter)
    if (work.stored !== undefined) {
      this.#addReferences(work, work.stored)
      return
    }
    const [first] = entries
    if (first !== undefined && isMissing(first)) {
      this.#addMissing(work, first, placed)
      return
    }
    for (let from = 0; from < entries.length;) from = this.#addRun(work, from, placed)
  }

  #addMark(work: WalWork, kind: RecordKind, index: number): void {
    this.records.push({ ...plainRecord(work, kind), index })
  }

  #addReset(work: WalWork, { index, term, chain, endOffset, appendTimeMs }: LogMark): void {
    const record = plainRecord(work, RecordKind.resetToSnapshot)
    this.records.push({ ...record, index, term, chain, endOffset, appendTimeMs })
  }

  /** Adds the entries from `from` on that have the same term, and returns the position after them. */
  #addRun(
    work: WalWork,
    from: number,
    placed: (entry: LogEntry, position: number) => void,
  ): number {
    const start = this.payloadBytes
    const first = work.entries[from] ?? outOfBounds()
    let { chain } = first
    let to = from
    for (; to < work.entries.length; to += 1) {
      const entry = work.entries[to] ?? outOfBounds()
      if (entry.term !== first.term) break
      placed(entry, this.payloadBytes)
      writeEntryHeader(this.#payload.reserve(entryHeaderBytes), entry)
      for (const piece of entry.payload.pieces) this.#payload.add(piece)
      this.payloadBytes += entry.sizeBytes
      chain = entry.chain
    }
    const last = this.records.at(-1)
    if (last !== undefined && continues(work, first, last)) {
      const count = last.count + to - from
      const byteLength = last.byteLength + this.payloadBytes - start
      this.records[this.records.length - 1] = { ...last, count, byteLength, chain }
      return to
    }
    this.records.push({
      kind: RecordKind.append,
      copied: work.copied,
      begun: false,
      shard: work.shard,
      replicaId: work.replicaId,
      index: first.index,
      term: first.term,
      count: to - from,
      position: start,
      byteLength: this.payloadBytes - start,
      chain,
      lostFile: 0,
      segmentIndex: 0,
      endOffset: 0,
      appendTimeMs: 0,
    })
    return to
  }

  /** Adds one reference for each term among the entries. */
  #addReferences(work: WalWork, { segmentIndex, position: start }: SegmentPlace): void {
    const { entries } = work
    let position = start
    for (let from = 0; from < entries.length;) {
      const { index, term } = entries[from] ?? outOfBounds()
      let count = 0
      let byteLength = 0
      for (let entry = entries[from]; entry?.term === term; entry = entries[from + count]) {
        count += 1
        byteLength += entry.sizeBytes
      }
      from += count
      const { chain } = entries[from - 1] ?? outOfBounds()
      const record = plainRecord(work, RecordKind.reference)
      this.records.push({
        ...record,
        index,
        term,
        count,
        position,
        byteLength,
        chain,
        segmentIndex,
      })
      position += byteLength
    }
  }

  #addMissing(
    work: WalWork,
    { index, term, loss }: MissingEntry,
    placed: (entry: LogEntry, position: number) => void,
  ): void {
    for (const entry of work.entries) placed(entry, this.payloadBytes)
    this.records.push({
      ...plainRecord(work, RecordKind.missing),
      copied: work.copied,
      begun: loss.evidence === 'begun',
      index,
      term,
      count: work.entries.length,
      position: loss.from,
      byteLength: loss.to - loss.from,
      chain: required(work.entries.at(-1), 'a lost range has an entry').chain,
      lostFile: loss.fileNumber,
    })
  }

  /**
   * Returns the size of the finished batch, and that of its directory, which precedes the payload.
   */
  measure(previousRecords: number): { sizeBytes: number; directoryBytes: number } {
    const directoryBytes = directoryBlocks(this.records.length, previousRecords) * blockBytes
    return { sizeBytes: directoryBytes + blocksFor(this.payloadBytes) * blockBytes, directoryBytes }
  }

  /** Returns the pieces to write and the directory's CRC. The pieces are valid until `reset`. */
  finish(
    kind: BatchKind,
    batchNumber: number,
    previous: PreviousBatch,
    file: { readonly number: number; readonly salt: number },
  ): { pieces: readonly Uint8Array[]; crc: number } {
    const { directoryBytes } = this.measure(previous.records.length)
    if (this.#directory.byteLength !== directoryBytes) {
      this.#directory = new Uint8Array(directoryBytes)
    }
    const directory = this.#directory
    const crc = writeDirectory(
      directory,
      {
        kind,
        fileNumber: file.number,
        batchNumber,
        payloadBytes: this.payloadBytes,
        records: this.records,
        previous,
      },
      file.salt,
    )
    const missing = blocksFor(this.payloadBytes) * blockBytes - this.payloadBytes
    const payload = this.#payload.finish()
    const pieces = shortList<Uint8Array>()
    pieces.push(directory)
    for (const piece of payload) pieces.push(piece)
    if (missing > 0) pieces.push(padding.subarray(0, missing))
    return { pieces, crc }
  }
}
