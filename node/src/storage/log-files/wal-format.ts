// The format of the write-ahead log. A file is a header block followed by batches. A batch is one
// or more directory blocks, whose records describe the batch, followed by its entries and padding.
// Batches start at multiples of 4 KiB, so that no write touches a sector that holds synced data.
// The layout is in docs/reference/storage-format.md. wal-batch.ts encodes batches, and wal-scan.ts
// finds them.
import { crc32c, readUint64, viewOf, writeUint64 } from '@quorate/protocol'
import type { Chain } from '@quorate/raft'
import { formatVersion } from '../folder/layout.ts'
import type { ShardId } from '../log/log-entry.ts'

export const blockBytes = 4096
const walMagic = 0x5157_414c
const batchMagic = 0x5142_4154
const walHeaderBytes = 128

const directoryHeaderBytes = 64
const copiedFlag = 1
const begunFlag = 2
const directoryRecordBytes = 64

export function blocksFor(byteLength: number): number {
  return Math.ceil(byteLength / blockBytes)
}

export interface WalFileHeader {
  /** Increases with each file and is never reused, so stale data in a recycled file is detected. */
  readonly fileNumber: number
  readonly sizeBytes: number
  /** The cluster id and the incarnation are 16 hex digits each. */
  readonly clusterId: string
  readonly incarnation: string
  /**
   * The random seed of the CRCs of batch directories. Without knowing it, a client cannot craft a
   * payload that recovery would mistake for a directory.
   */
  readonly salt: number
}

export const RecordKind = {
  append: 1,
  truncateAfter: 2,
  resetToSnapshot: 3,
  dropReplica: 4,
  /** Lists log entries that are no longer readable. The batch holds no payload for them. */
  missing: 5,
  /** Appends entries that are already synced in a segment file. The batch holds no payload for them. Since feature level 8. */
  reference: 6,
} as const
export type RecordKind = (typeof RecordKind)[keyof typeof RecordKind]

/**
 * Describes one change that a WAL batch makes to one shard's log. A batch's directory lists these
 * records in the order in which they apply.
 */
export interface DirectoryRecord {
  readonly kind: RecordKind
  /**
   * True if the entries are already in the log, possibly as placeholders, and are only being
   * written again. If it is false, replaying the entries first removes any existing ones from
   * `index` on.
   */
  readonly copied: boolean
  /** For `missing`: true if there is no proof that the entries were ever synced. */
  readonly begun: boolean
  readonly shard: ShardId
  readonly replicaId: number
  /** The index of the first entry, or the index at which the log is truncated or reset. */
  readonly index: number
  /** The term shared by the entries that this record describes, or the snapshot's term for a reset. Otherwise 0. */
  readonly term: number
  /** The number of entries for `append`, `missing` and `reference`. Otherwise it is 0. */
  readonly count: number
  /**
   * For `append`, `position` and `byteLength` give the range of the entries, including their
   * headers, in the payload. For `reference`, they give that range in the segment file. For
   * `missing`, they give the lost range in the file `lostFile`.
   */
  readonly position: number
  readonly byteLength: number
  /** The chain hash after the last entry, or at the snapshot's index for a reset. */
  readonly chain: Chain
  /** For `missing`: the number of the file in which the entries were lost. Otherwise it is 0. */
  readonly lostFile: number
  /** For `reference`: the first index of the segment file, which is also its name. Otherwise it is 0. */
  readonly segmentIndex: number
  /** For `resetToSnapshot`, this field and the next are the log's end offset and append time at the snapshot. */
  readonly endOffset: number
  readonly appendTimeMs: number
}

/**
 * The kinds of WAL batches. A `seal` has no records and no payload, and only proves that the
 * previous batch was synced. `recovered` marks the first batch after a start-up that found batches
 * to be lost. That batch and the hard state record the effects of the losses, so later start-ups do
 * not evaluate them again.
 */
export const BatchKind = { data: 1, seal: 2, recovered: 3 } as const
export type BatchKind = (typeof BatchKind)[keyof typeof BatchKind]

/** The location and records of the previous batch. `fileNumber` is 0 if there is none. */
export interface PreviousBatch {
  readonly crc: number
  readonly fileNumber: number
  readonly position: number
  readonly payloadBytes: number
  readonly records: readonly DirectoryRecord[]
}

export interface BatchDirectory extends DirectoryFields {
  /** The CRC of the directory. It covers the entries' chain hashes, so it identifies the batch. */
  readonly crc: number
  /** The size of the whole batch: its directory blocks and its padded payload. */
  readonly sizeBytes: number
  readonly directoryBytes: number
}

export const noPreviousBatch: PreviousBatch = {
  crc: 0,
  fileNumber: 0,
  position: 0,
  payloadBytes: 0,
  records: [],
}

export function encodeWalFileHeader(header: WalFileHeader): Uint8Array {
  const block = new Uint8Array(blockBytes)
  const view = viewOf(block)
  view.setUint32(0, walMagic)
  view.setUint32(8, formatVersion)
  view.setUint32(12, walHeaderBytes)
  writeUint64(view, 16, header.fileNumber)
  writeUint64(view, 24, header.sizeBytes)
  writeHex(view, 32, header.clusterId)
  writeHex(view, 40, header.incarnation)
  view.setUint32(48, header.salt)
  view.setUint32(4, crc32c(block.subarray(8, walHeaderBytes)))
  return block
}

/** Returns undefined for an invalid header, and `version` for another format version. */
export function decodeWalFileHeader(block: Uint8Array): WalFileHeader | 'version' | undefined {
  if (block.byteLength < walHeaderBytes) return undefined
  const view = viewOf(block)
  if (view.getUint32(0) !== walMagic) return undefined
  if (view.getUint32(4) !== crc32c(block.subarray(8, walHeaderBytes))) return undefined
  if (view.getUint32(8) !== formatVersion) return 'version'
  return {
    fileNumber: readUint64(view, 16),
    sizeBytes: readUint64(view, 24),
    clusterId: readHex(view, 32),
    incarnation: readHex(view, 40),
    salt: view.getUint32(48),
  }
}

export function directoryBlocks(recordCount: number, previousRecordCount: number): number {
  return blocksFor(
    directoryHeaderBytes + (recordCount + previousRecordCount) * directoryRecordBytes,
  )
}

export interface DirectoryFields {
  readonly kind: BatchKind
  readonly fileNumber: number
  readonly batchNumber: number
  /** The size of the payload, without padding. */
  readonly payloadBytes: number
  readonly records: readonly DirectoryRecord[]
  readonly previous: PreviousBatch
}

/**
 * Encodes a directory and returns its CRC. `into` must be exactly `directoryBlocks` blocks long.
 */
export function writeDirectory(into: Uint8Array, fields: DirectoryFields, salt: number): number {
  const { records, previous } = fields
  into.fill(0)
  const view = viewOf(into)
  view.setUint32(0, batchMagic)
  view.setUint16(8, into.byteLength / blockBytes)
  view.setUint16(10, fields.kind)
  view.setUint16(12, records.length)
  view.setUint16(14, previous.records.length)
  writeUint64(view, 16, fields.fileNumber)
  writeUint64(view, 24, fields.batchNumber)
  view.setUint32(32, fields.payloadBytes)
  view.setUint32(36, previous.crc)
  writeUint64(view, 40, previous.fileNumber)
  writeUint64(view, 48, previous.position)
  view.setUint32(56, previous.payloadBytes)
  view.setUint32(60, salt)
  let position = directoryHeaderBytes
  for (const record of records) {
    writeRecord(view, position, record)
    position += directoryRecordBytes
  }
  for (const record of previous.records) {
    writeRecord(view, position, record)
    position += directoryRecordBytes
  }
  const crc = crc32c(into.subarray(8), salt)
  view.setUint32(4, crc)
  return crc
}

/** Returns true if the block still resembles this file's header, although it may be damaged. */
export function isLikeWalFileHeader(block: Uint8Array, fileNumber: number): boolean {
  const view = viewOf(block)
  return view.getUint32(0) === walMagic || view.getUint32(20) === fileNumber % 0x1_0000_0000
}

/**
 * Returns the WAL file number in the first block of a batch directory, without verifying its CRC.
 * Returns undefined if the block does not start a directory.
 */
export function announcedNumber(block: Uint8Array): number | undefined {
  const view = viewOf(block)
  if (view.getUint32(0) !== batchMagic) return undefined
  return view.getUint32(16) * 0x1_0000_0000 + view.getUint32(20)
}

/**
 * Returns the length in blocks of the batch directory that starts with this block. Returns
 * undefined if the block does not start a directory of the WAL file `fileNumber`.
 */
export function announcedBlocks(block: Uint8Array, fileNumber: number): number | undefined {
  if (block.byteLength < blockBytes) return undefined
  const view = viewOf(block)
  if (view.getUint32(0) !== batchMagic) return undefined
  // Avoid `readUint64`, because it throws if damaged bytes exceed the safe integer range.
  if (view.getUint32(16) * 0x1_0000_0000 + view.getUint32(20) !== fileNumber) return undefined
  const blocks = view.getUint16(8)
  const records = view.getUint16(12) + view.getUint16(14)
  return blocks === directoryBlocks(records, 0) ? blocks : undefined
}

/**
 * Returns the CRC salt that is stored in a batch directory. Use it only if the file's header is
 * unreadable, and only from the file's first batch, because a client's payload can never be stored
 * at that position, so the salt cannot be forged.
 */
export function statedSalt(block: Uint8Array): number {
  return viewOf(block).getUint32(60)
}

/** Decodes a batch directory. Returns undefined unless the bytes are exactly one intact directory of this WAL file. */
export function decodeDirectory(
  bytes: Uint8Array,
  fileNumber: number,
  salt: number,
): BatchDirectory | undefined {
  const blocks = announcedBlocks(bytes, fileNumber)
  if (blocks === undefined || bytes.byteLength !== blocks * blockBytes) return undefined
  const view = viewOf(bytes)
  const crc = view.getUint32(4)
  if (crc32c(bytes.subarray(8), salt) !== crc) return undefined
  const count = view.getUint16(12)
  const previousCount = view.getUint16(14)
  const payloadBytes = view.getUint32(32)
  return {
    kind: view.getUint16(10) as BatchKind,
    fileNumber,
    batchNumber: readUint64(view, 24),
    payloadBytes,
    records: readRecords(view, directoryHeaderBytes, count),
    previous: {
      crc: view.getUint32(36),
      fileNumber: readUint64(view, 40),
      position: readUint64(view, 48),
      payloadBytes: view.getUint32(56),
      records: readRecords(
        view,
        directoryHeaderBytes + count * directoryRecordBytes,
        previousCount,
      ),
    },
    crc,
    sizeBytes: bytes.byteLength + blocksFor(payloadBytes) * blockBytes,
    directoryBytes: bytes.byteLength,
  }
}

function writeRecord(view: DataView, position: number, record: DirectoryRecord): void {
  view.setUint8(position, record.kind)
  view.setUint8(position + 1, (record.copied ? copiedFlag : 0) | (record.begun ? begunFlag : 0))
  view.setUint32(position + 4, record.shard.partition)
  writeUint64(view, position + 8, record.shard.topicId)
  writeUint64(view, position + 16, record.replicaId)
  writeUint64(view, position + 24, record.index)
  writeUint64(view, position + 32, record.term)
  view.setUint32(position + 52, record.chain.high)
  view.setUint32(position + 56, record.chain.low)
  if (record.kind === RecordKind.resetToSnapshot) {
    writeUint64(view, position + 40, record.endOffset)
    view.setUint32(position + 48, Math.floor(record.appendTimeMs / 0x1_0000_0000))
    view.setUint32(position + 60, record.appendTimeMs >>> 0)
    return
  }
  view.setUint32(position + 40, record.count)
  view.setUint32(position + 44, record.position)
  view.setUint32(position + 48, record.byteLength)
  const isReference = record.kind === RecordKind.reference
  view.setUint32(position + 60, isReference ? record.index - record.segmentIndex : record.lostFile)
}

function readRecords(view: DataView, position: number, count: number): DirectoryRecord[] {
  const records: DirectoryRecord[] = []
  for (let number = 0; number < count; number += 1) {
    records.push(readRecord(view, position + number * directoryRecordBytes))
  }
  return records
}

function readRecord(view: DataView, position: number): DirectoryRecord {
  const kind = view.getUint8(position) as RecordKind
  const flags = view.getUint8(position + 1)
  const isReset = kind === RecordKind.resetToSnapshot
  const index = readUint64(view, position + 24)
  return {
    kind,
    copied: (flags & copiedFlag) !== 0,
    begun: (flags & begunFlag) !== 0,
    shard: { topicId: readUint64(view, position + 8), partition: view.getUint32(position + 4) },
    replicaId: readUint64(view, position + 16),
    index,
    term: readUint64(view, position + 32),
    count: isReset ? 0 : view.getUint32(position + 40),
    position: isReset ? 0 : view.getUint32(position + 44),
    byteLength: isReset ? 0 : view.getUint32(position + 48),
    chain: { high: view.getUint32(position + 52), low: view.getUint32(position + 56) },
    lostFile: kind === RecordKind.missing ? view.getUint32(position + 60) : 0,
    segmentIndex: kind === RecordKind.reference ? index - view.getUint32(position + 60) : 0,
    endOffset: isReset ? readUint64(view, position + 40) : 0,
    appendTimeMs: isReset
      ? view.getUint32(position + 48) * 0x1_0000_0000 + view.getUint32(position + 60)
      : 0,
  }
}

/** Writes 16 hex digits as 8 bytes. */
export function writeHex(view: DataView, position: number, text: string): void {
  view.setUint32(position, Number.parseInt(text.slice(0, 8), 16))
  view.setUint32(position + 4, Number.parseInt(text.slice(8, 16), 16))
}

export function readHex(view: DataView, position: number): string {
  const half = (at: number): string => view.getUint32(at).toString(16).padStart(8, '0')
  return half(position) + half(position + 4)
}
