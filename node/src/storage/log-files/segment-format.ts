// The format of a segment file. It has a header block and then entries. Each group of entries that
// was written together is followed by an index block, padded to a 4 KiB boundary. An
// index block has an entry header of type 255, so that a scan can skip it, and points to the
// previous index block. Start-up normally reads only the header and the index blocks. The layout is
// in docs/reference/storage-format.md. segment-writer.ts writes segments, and segment.ts and
// log-reader.ts read them.
import { chunksOf, crc32c, readUint64, viewOf, writeUint64 } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { sizeLevel } from '../../limits/level.ts'
import { formatVersion } from '../folder/layout.ts'
import { type EntryHeader, entryHeaderBytes, writeEntryHeader } from '../log/entry-format.ts'
import type { ShardId } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import type { WalIdentity } from './wal-file.ts'
import { blockBytes, readHex, writeHex } from './wal-format.ts'

const segmentMagic = 0x5153_4547
const indexMagic = 0x5153_4958
/** The size of the header. The rest of its block is zeros. */
export const segmentHeaderBytes = 128
/** The value of `type` in the entry header of an index block. It is outside the range of EntryType. */
export const indexBlockType = 255
const indexRowBytes = 48
const indexPreludeBytes = 16
const timestampsMagic = 0x5153_5453
const holesMagic = 0x5153_484c

export interface SegmentHeader {
  readonly identity: WalIdentity
  readonly shard: ShardId
  readonly replicaId: number
  /** The log position just before the segment's first entry. */
  readonly previous: LogMark
}

/**
 * One row of a segment's sparse index. It has what a reader needs to start at this entry and to
 * verify the chain hash from there.
 */
export interface IndexRow {
  /** The log index of the entry that starts at `position`. */
  readonly index: number
  readonly position: number
  readonly appendTimeMs: number
  /** The index, term and chain hash of the previous entry. */
  readonly previous: LogPoint
  readonly offsetBefore: number
}

/** The index of the entries between two index blocks. */
export interface IndexRun {
  readonly rows: readonly IndexRow[]
  /**
   * The highest record timestamp of the entries before the first row, followed by that of each row's entries. It is
   * missing from the blocks that were written before feature level 8.
   */
  readonly maxTimestampsMs?: readonly number[] | undefined
  /** True if a rewrite has left unreadable entries in the run. It is stored only together with `maxTimestampsMs`. */
  readonly hasHoles?: boolean | undefined
}

export interface IndexBlock extends IndexRun {
  /** The position of the previous index block, or 0 if there is none. */
  readonly previousPosition: number
  /**
   * The index up to which the entries before an appended block were known to be committed. It is undefined for a block
   * that a move or a repair has written, because those write only committed entries.
   */
  readonly committedIndex?: number | undefined
}

/** Returns the index block of a run, with what a data directory of this feature level may store. */
export function indexBlockOf(run: IndexRun, previousPosition: number, level: number): IndexBlock {
  const maxTimestampsMs = level >= sizeLevel ? run.maxTimestampsMs : undefined
  return { previousPosition, rows: run.rows, maxTimestampsMs, hasHoles: run.hasHoles }
}

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const block = new Uint8Array(blockBytes)
  const view = viewOf(block)
  const { identity, shard, previous } = header
  view.setUint32(0, segmentMagic)
  view.setUint32(8, formatVersion)
  view.setUint32(12, segmentHeaderBytes)
  writeHex(view, 16, identity.clusterId)
  writeHex(view, 24, identity.incarnation)
  writeUint64(view, 32, shard.topicId)
  view.setUint32(40, shard.partition)
  view.setUint32(44, previous.chain.high)
  view.setUint32(48, previous.chain.low)
  writeUint64(view, 56, header.replicaId)
  writeUint64(view, 64, previous.index)
  writeUint64(view, 72, previous.term)
  writeUint64(view, 80, previous.endOffset)
  writeUint64(view, 88, previous.appendTimeMs)
  view.setUint32(4, crc32c(block.subarray(8, segmentHeaderBytes)))
  return block
}

/** Returns undefined for an invalid header, and `version` for another format version. */
export function decodeSegmentHeader(block: Uint8Array): SegmentHeader | 'version' | undefined {
  const view = viewOf(block)
  if (block.byteLength < segmentHeaderBytes || view.getUint32(0) !== segmentMagic) return undefined
  if (view.getUint32(4) !== crc32c(block.subarray(8, segmentHeaderBytes))) return undefined
  if (view.getUint32(8) !== formatVersion) return 'version'
  return {
    identity: { clusterId: readHex(view, 16), incarnation: readHex(view, 24) },
    shard: { topicId: readUint64(view, 32), partition: view.getUint32(40) },
    replicaId: readUint64(view, 56),
    previous: {
      index: readUint64(view, 64),
      term: readUint64(view, 72),
      chain: { high: view.getUint32(44), low: view.getUint32(48) },
      endOffset: readUint64(view, 80),
      appendTimeMs: readUint64(view, 88),
    },
  }
}

/**
 * Encodes the index block that starts at `position` and ends on a block boundary. Its header has
 * the index, term and chain hash of `last`, the entry before it, and has `committedIndex` in place of a
 * base offset. The payload has the magic `QSIX`,
 * the number of rows, the position of the previous index block (8 bytes, 0 for none), and a row for
 * about every 128 KiB. A row has an entry's index, position and append time, and the offset, term
 * and chain hash before that entry (8 bytes each). The rows may be followed by the magic `QSTS` and
 * `maxTimestampsMs`, as doubles, and those by the magic `QSHL` if the run has holes.
 */
export function encodeIndexBlock(position: number, last: LogPoint, block: IndexBlock): Uint8Array {
  const { maxTimestampsMs, hasHoles, committedIndex = -1 } = block
  const rowsEnd = entryHeaderBytes + indexPreludeBytes + block.rows.length * indexRowBytes
  const used =
    rowsEnd +
    (maxTimestampsMs === undefined ? 0 : 4 + 8 * maxTimestampsMs.length + (hasHoles ? 4 : 0))
  const end = Math.ceil((position + used) / blockBytes) * blockBytes
  const bytes = new Uint8Array(end - position)
  const view = viewOf(bytes)
  view.setUint32(entryHeaderBytes, indexMagic)
  view.setUint32(entryHeaderBytes + 4, block.rows.length)
  writeUint64(view, entryHeaderBytes + 8, block.previousPosition)
  block.rows.forEach((row, number) => {
    writeRow(view, entryHeaderBytes + indexPreludeBytes + number * indexRowBytes, row)
  })
  if (maxTimestampsMs !== undefined) {
    view.setUint32(rowsEnd, timestampsMagic)
    for (const [at, timestampMs] of maxTimestampsMs.entries())
      view.setFloat64(rowsEnd + 4 + 8 * at, timestampMs)
    if (hasHoles) view.setUint32(used - 4, holesMagic)
  }
  writeEntryHeader(bytes.subarray(0, entryHeaderBytes), {
    index: last.index,
    term: last.term,
    chain: last.chain,
    sizeBytes: bytes.byteLength,
    type: indexBlockType,
    appendTimeMs: 0,
    payloadCrc: crc32c(chunksOf(bytes.subarray(entryHeaderBytes))),
    baseOffset: committedIndex,
    nextOffset: committedIndex,
  })
  return bytes
}

/** Returns undefined unless the header and payload form an intact index block. */
export function decodeIndexBlock(header: EntryHeader, payload: Uint8Array): IndexBlock | undefined {
  if (header.type !== indexBlockType || crc32c(payload) !== header.payloadCrc) return undefined
  const view = viewOf(payload)
  if (view.getUint32(0) !== indexMagic) return undefined
  const count = view.getUint32(4)
  const rows: IndexRow[] = []
  for (let number = 0; number < count; number += 1) {
    rows.push(readRow(view, indexPreludeBytes + number * indexRowBytes))
  }
  const previousPosition = readUint64(view, 8)
  const rowsEnd = indexPreludeBytes + count * indexRowBytes
  if (rowsEnd + 4 > payload.byteLength || view.getUint32(rowsEnd) !== timestampsMagic)
    return { previousPosition, rows }
  const timestampAt = (_: unknown, at: number): number => view.getFloat64(rowsEnd + 4 + 8 * at)
  const maxTimestampsMs = Array.from({ length: count + 1 }, timestampAt)
  const end = rowsEnd + 4 + 8 * maxTimestampsMs.length
  const hasHoles = end + 4 <= payload.byteLength && view.getUint32(end) === holesMagic
  const block = { previousPosition, rows, maxTimestampsMs, hasHoles }
  return header.baseOffset < 0 ? block : { ...block, committedIndex: header.baseOffset }
}

function writeRow(view: DataView, position: number, row: IndexRow): void {
  writeUint64(view, position, row.index)
  writeUint64(view, position + 8, row.position)
  writeUint64(view, position + 16, row.appendTimeMs)
  writeUint64(view, position + 24, row.offsetBefore)
  writeUint64(view, position + 32, row.previous.term)
  view.setUint32(position + 40, row.previous.chain.high)
  view.setUint32(position + 44, row.previous.chain.low)
}

function readRow(view: DataView, position: number): IndexRow {
  const index = readUint64(view, position)
  return {
    index,
    position: readUint64(view, position + 8),
    appendTimeMs: readUint64(view, position + 16),
    offsetBefore: readUint64(view, position + 24),
    previous: {
      index: index - 1,
      term: readUint64(view, position + 32),
      chain: { high: view.getUint32(position + 40), low: view.getUint32(position + 44) },
    },
  }
}
