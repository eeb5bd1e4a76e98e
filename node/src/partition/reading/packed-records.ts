// Packs the records that survive compaction, and turns them back into record batches for readers. They are not stored
// as batches, because a batch has no gaps in its offsets, and a header for each survivor could be larger than the record.
// Each delta is relative to the previous record of the range, or to 0 in the first record:
//
//   packed  = *(offset-delta:varlong stored-delta:varlong timestamp:varlong kept-time:varlong length:varint content)
//   content = key value header-count *header                    ; as in a record batch
//           / key tombstone:varint(-1 or 0) batch               ; if `length` is negated, which needs feature level 8
//
// `stored` is the original append time, and `timestamp` is relative to it. `kept-time` is 0 unless the record is a
// tombstone. If the timestamp is a `LogAppendTime`, which needs feature level 8, -1 - `kept-time` is stored in its place.
// The second form of `content` is a *whole batch*, which readers get as it is. It holds either one record that
// is too large without compression, or records that cannot be decoded.

import {
  allocate,
  batchHeaderBytes,
  type Chunks,
  type Compression,
  chunksOf,
  joinChunks,
  readBatchHeader,
  type WalkedBatch,
} from '@quorate/protocol'
import {
  appendTimeAttributes,
  compressionNumber,
  sealBatch,
  skipField,
  VarintReader,
  varintByteLength,
  varlongByteLength,
  writeBatchHeader,
  writeVarint,
  writeVarlong,
} from '@quorate/protocol/private'
import { outOfBounds } from '../../observe/invariants.ts'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'

/** A record whose key is in `bytes` from `keyFrom` up to `keyTo`. `keyFrom` is -1 if it has no key. */
export interface KeyedRecord {
  readonly offset: number
  readonly bytes: Uint8Array
  readonly keyFrom: number
  readonly keyTo: number
}

/** A record whose key, value and headers stay encoded in `bytes`, from `contentFrom` up to `contentTo`. */
export interface RawRecord extends KeyedRecord {
  readonly contentFrom: number
  readonly contentTo: number
  readonly isTombstone: boolean
  readonly timestampMs: number
  /** True if the leader has replaced the producer's timestamp, as `LogAppendTime` demands. */
  readonly hasAppendTimestamp: boolean
  /** The time at which the record was originally appended. */
  readonly storedMs: number
  /** The steady time (see `Kept.jumpsMs`) at which a pass first copied this tombstone. Otherwise it is 0. */
  readonly keptMs: number
  /** The position at which a whole batch begins in the content, or -1. `offset` is then the batch's last offset. */
  readonly batchFrom: number
}

/** The usual size of a packed record's fields before its content. */
const usualHeadBytes = 6

/** Returns about how many bytes a record takes when it is packed. */
export function packedBytesOf({ contentFrom, contentTo }: RawRecord): number {
  return usualHeadBytes + contentTo - contentFrom
}

/** Returns the field `kept-time`. */
function keptFieldOf(keptMs: number, hasAppendTimestamp: boolean): number {
  return hasAppendTimestamp ? -1 - keptMs : keptMs
}

/** Reads a record's content, which begins at the reader's position, and leaves the reader after it. */
function readContent(
  reader: VarintReader,
  contentTo: number,
  offset: number,
  timestampMs: number,
  storedMs: number,
  keptField: number,
  isWholeBatch = false,
): RawRecord {
  const { bytes, position: contentFrom } = reader
  const keyFrom = skipField(reader)
  const keyTo = reader.position
  const isTombstone = reader.varint() === -1 && keyFrom >= 0
  const batchFrom = isWholeBatch ? reader.position : -1
  reader.position = contentTo
  return {
    offset,
    bytes,
    keyFrom,
    keyTo,
    contentFrom,
    contentTo,
    isTombstone,
    timestampMs,
    hasAppendTimestamp: keptField < 0,
    storedMs,
    keptMs: keptField < 0 ? -1 - keptField : keptField,
    batchFrom,
  }
}

/** Returns the survivor that stands for a whole batch. `record` is the batch's only record, if it can be decoded. */
export function wholeBatchRecord(batch: Chunks, storedMs: number, record?: RawRecord): RawRecord {
  const { baseOffset, lastOffsetDelta, maxTimestampMs } = readBatchHeader(batch)
  const keyField = record?.bytes.subarray(record.contentFrom, record.keyTo) ?? nullField
  const valueField = record?.isTombstone ? nullField : emptyField
  const bytes = joinChunks(chunksOf(keyField, valueField, ...batch.pieces))
  const highestMs = record?.timestampMs ?? maxTimestampMs
  const timestampMs = isPackable(highestMs, storedMs) ? highestMs : -1
  const offset = baseOffset + lastOffsetDelta
  return readContent(new VarintReader(bytes), bytes.length, offset, timestampMs, storedMs, 0, true)
}

const [nullField, emptyField] = [Uint8Array.of(1), Uint8Array.of(0)]

/** Returns false for the few timestamps that are too far from the append time to be stored relative to it. */
export function isPackable(timestampMs: number, storedMs: number): boolean {
  return Number.isSafeInteger(timestampMs - storedMs)
}

/** Returns a record as the only one of a batch, before compression. Its content is not copied. */
export function aloneInBatch(record: RawRecord): Chunks {
  const head = allocate(recordHeadBytesMax)
  const headBytes = writeHead(head, 0, record, record)
  const content = record.bytes.subarray(record.contentFrom, record.contentTo)
  return chunksOf(head.subarray(0, headBytes), content)
}

/** Builds a batch with one record. `compressed` is the record as `aloneInBatch` encodes it, after compression. */
export function compressedBatchOf(
  record: RawRecord,
  compression: Compression,
  compressed: Uint8Array,
): Chunks {
  const bytes = allocate(batchHeaderBytes + compressed.byteLength)
  bytes.set(compressed, batchHeaderBytes)
  return sealed(bytes, [record], compression).payload
}

/** Returns the records of a decoded batch with the offsets from `from` up to `to`. */
export function rawRecordsOf(
  batch: WalkedBatch,
  storedMs: number,
  from: number,
  to: number,
): RawRecord[] {
  const reader = new VarintReader(batch.bytes, batch.positionOf(from))
  const records: RawRecord[] = []
  const keptField = keptFieldOf(0, batch.appendTimestampMs !== undefined)
  for (let offset = from; offset < to; offset += 1) {
    const contentTo = reader.varint() + reader.position
    reader.byte()
    const ownMs = batch.baseTimestampMs + reader.varlong()
    const timestampMs = batch.appendTimestampMs ?? ownMs
    reader.varint()
    records.push(readContent(reader, contentTo, offset, timestampMs, storedMs, keptField))
  }
  return records
}

/** Returns the records of a range. They point into `packed`, which is not copied. */
export function unpackRecords(packed: Uint8Array): RawRecord[] {
  const reader = new VarintReader(packed)
  const records: RawRecord[] = []
  let [offset, storedMs] = [0, 0]
  while (reader.remaining > 0) {
    offset += reader.varlong()
    storedMs += reader.varlong()
    const timestampMs = storedMs + reader.varlong()
    const kept = reader.varlong()
    const length = reader.varint()
    const contentTo = reader.position + Math.abs(length)
    records.push(readContent(reader, contentTo, offset, timestampMs, storedMs, kept, length < 0))
  }
  return records
}

/** The largest size of a packed record's fields before its content. */
const headBytesMax = 4 * 8 + 5

/** Packs records into ranges, one range at a time. It copies each record, so the caller may reuse its buffer. */
export class RecordPacker {
  #bytes: Uint8Array = allocate(0)
  #byteLength = 0
  #offset = 0
  #storedMs = 0

  add(record: RawRecord, keptMs: number): void {
    const { offset, storedMs, timestampMs, contentFrom, contentTo } = record
    const bytes = this.#withRoomFor(headBytesMax + contentTo - contentFrom)
    let at = writeVarlong(bytes, this.#byteLength, offset - this.#offset)
    at = writeVarlong(bytes, at, storedMs - this.#storedMs)
    at = writeVarlong(bytes, at, timestampMs - storedMs)
    at = writeVarlong(bytes, at, keptFieldOf(keptMs, record.hasAppendTimestamp))
    at = writeVarint(bytes, at, (record.batchFrom < 0 ? 1 : -1) * (contentTo - contentFrom))
    bytes.set(record.bytes.subarray(contentFrom, contentTo), at)
    this.#byteLength = at + contentTo - contentFrom
    this.#offset = offset
    this.#storedMs = storedMs
  }

  /** Returns the packed records, which stay valid until the next call of `add`, and begins a new range. */
  finish(): Uint8Array {
    const packed = this.#bytes.subarray(0, this.#byteLength)
    this.#byteLength = 0
    this.#offset = 0
    this.#storedMs = 0
    return packed
  }

  #withRoomFor(byteLength: number): Uint8Array {
    if (this.#byteLength + byteLength > this.#bytes.byteLength) {
      const larger = allocate(2 * this.#byteLength + byteLength)
      larger.set(this.#bytes.subarray(0, this.#byteLength))
      this.#bytes = larger
    }
    return this.#bytes
  }
}

/**
 * Builds uncompressed batches without a producer, one for each run of adjacent records that were appended together. A
 * whole batch is returned as it is, without a copy. It stops after the batch that reaches `bytesMax`.
 */
export function batchesOfRecords(records: readonly RawRecord[], bytesMax: number): StoredBatch[] {
  const runs: { readonly records: RawRecord[]; byteLength: number }[] = []
  let [builtBytes, wholeBytes] = [0, 0]
  for (const record of records) {
    let run = runs.at(-1)
    if (run === undefined || !continues(run.records, record)) {
      if (builtBytes + wholeBytes >= bytesMax && run !== undefined) break
      run = { records: [], byteLength: record.batchFrom < 0 ? batchHeaderBytes : 0 }
      runs.push(run)
      builtBytes += run.byteLength
    }
    run.records.push(record)
    if (record.batchFrom >= 0) {
      wholeBytes += record.contentTo - record.batchFrom
      continue
    }
    const bodyBytes = bodyBytesOf(record, run.records[0] ?? outOfBounds())
    run.byteLength += varintByteLength(bodyBytes) + bodyBytes
    builtBytes += varintByteLength(bodyBytes) + bodyBytes
  }
  const buffer = allocate(builtBytes)
  let position = 0
  return runs.map((run) => {
    if (run.byteLength === 0) return wholeBatchOf(run.records[0] ?? outOfBounds())
    position += run.byteLength
    return writeBatch(buffer.subarray(position - run.byteLength, position), run.records)
  })
}

/** Returns the offset from which a reader gets all of a survivor. A whole batch may begin before its `offset`. */
export function firstOffsetOf(record: RawRecord): number {
  return record.batchFrom < 0 ? record.offset : wholeBatchOf(record).baseOffset
}

function wholeBatchOf({ bytes, batchFrom, contentTo, offset, storedMs }: RawRecord): StoredBatch {
  const payload = chunksOf(bytes.subarray(batchFrom, contentTo))
  const { baseOffset } = readBatchHeader(payload)
  return { baseOffset, nextOffset: offset + 1, payload, appendTimeMs: storedMs }
}

function continues(run: readonly RawRecord[], record: RawRecord): boolean {
  const { offset, storedMs, timestampMs, hasAppendTimestamp, batchFrom } = run[0] ?? outOfBounds()
  return (
    batchFrom < 0 &&
    record.batchFrom < 0 &&
    record.offset === offset + run.length &&
    record.storedMs === storedMs &&
    record.hasAppendTimestamp === hasAppendTimestamp &&
    (hasAppendTimestamp
      ? record.timestampMs === timestampMs
      : Number.isSafeInteger(record.timestampMs - timestampMs))
  )
}

function bodyBytesOf(record: RawRecord, first: RawRecord): number {
  const deltaBytes =
    varlongByteLength(record.timestampMs - first.timestampMs) +
    varintByteLength(record.offset - first.offset)
  return 1 + deltaBytes + record.contentTo - record.contentFrom
}

/** The largest size of a record's length, attributes and deltas in a batch. */
const recordHeadBytesMax = 5 + 1 + 8 + 5

/** Writes the fields that precede a record's content in a batch, and returns the position after them. */
function writeHead(bytes: Uint8Array, from: number, record: RawRecord, first: RawRecord): number {
  let at = writeVarint(bytes, from, bodyBytesOf(record, first))
  bytes[at] = 0
  at = writeVarlong(bytes, at + 1, record.timestampMs - first.timestampMs)
  return writeVarint(bytes, at, record.offset - first.offset)
}

function writeBatch(bytes: Uint8Array, records: readonly RawRecord[]): StoredBatch {
  let at = batchHeaderBytes
  for (const record of records) {
    at = writeHead(bytes, at, record, records[0] ?? outOfBounds())
    bytes.set(record.bytes.subarray(record.contentFrom, record.contentTo), at)
    at += record.contentTo - record.contentFrom
  }
  return sealed(bytes, records, 'none')
}

/** Writes the header and the CRC of a batch whose records are in place. */
function sealed(
  bytes: Uint8Array,
  records: readonly RawRecord[],
  compression: Compression,
): StoredBatch {
  const first = records[0] ?? outOfBounds()
  let maxTimestampMs = first.timestampMs
  for (const { timestampMs } of records) maxTimestampMs = Math.max(maxTimestampMs, timestampMs)
  const attributes = compressionNumber(compression)
  writeBatchHeader(bytes, {
    baseOffset: first.offset,
    byteLength: bytes.byteLength,
    leaderEpoch: -1,
    attributes: first.hasAppendTimestamp ? appendTimeAttributes(attributes) : attributes,
    lastOffsetDelta: records.length - 1,
    baseTimestampMs: first.timestampMs,
    maxTimestampMs,
    producerId: -1,
    producerEpoch: -1,
    baseSequence: -1,
    recordCount: records.length,
  })
  sealBatch(bytes)
  return {
    baseOffset: first.offset,
    nextOffset: first.offset + records.length,
    payload: chunksOf(bytes),
    appendTimeMs: first.storedMs,
  }
}
