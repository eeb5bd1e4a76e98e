// Packs the records that survive compaction, and turns them back into record batches for readers. They are not stored
// as batches, because a batch has no gaps in its offsets, and a header for each survivor could be larger than the record.
// Each delta is relative to the previous record of the range, or to 0 in the first record:
//
//   packed  = *(offset-delta:varlong stored-delta:varlong timestamp:varlong kept-time:varlong length:varint content)
//   content = key value header-count *header                    ; as in a record batch
//
// `stored` is the original append time, and `timestamp` is relative to it. `kept-time` is 0 unless the record is a
// tombstone.
import { allocate, batchHeaderBytes, chunksOf, type WalkedBatch } from '@quorate/protocol'
import {
  sealBatch,
  skipField,
  VarintReader,
  varintByteLength,
  varlongByteLength,
  writeBatchHeader,
  writeVarint,
  writeVarlong,
} from '@quorate/protocol/private'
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
  /** The time at which the record was originally appended. */
  readonly storedMs: number
  /** The steady time (see `Kept.jumpsMs`) at which a pass first copied this tombstone. Otherwise it is 0. */
  readonly keptMs: number
}

/** The usual size of a packed record's fields before its content. */
const usualHeadBytes = 6

/** Returns about how many bytes a record takes when it is packed. */
export function packedBytesOf({ contentFrom, contentTo }: RawRecord): number {
  return usualHeadBytes + contentTo - contentFrom
}

/** Reads a record's content, which begins at the reader's position, and leaves the reader after it. */
function readContent(
  reader: VarintReader,
  contentTo: number,
  offset: number,
  timestampMs: number,
  storedMs: number,
  keptMs: number,
): RawRecord {
  const { bytes, position: contentFrom } = reader
  const keyFrom = skipField(reader)
  const keyTo = reader.position
  const isTombstone = keyFrom >= 0 && reader.varint() === -1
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
    storedMs,
    keptMs,
  }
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
  for (let offset = from; offset < to; offset += 1) {
    const contentTo = reader.varint() + reader.position
    reader.byte()
    const timestampMs = batch.baseTimestampMs + reader.varlong()
    reader.varint()
    records.push(readContent(reader, contentTo, offset, timestampMs, storedMs, 0))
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
    const keptMs = reader.varlong()
    const contentTo = reader.varint() + reader.position
    records.push(readContent(reader, contentTo, offset, timestampMs, storedMs, keptMs))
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
    at = writeVarlong(bytes, at, keptMs)
    at = writeVarint(bytes, at, contentTo - contentFrom)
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
 * Builds uncompressed batches without a producer, one for each run of adjacent records that were appended together. It
 * stops after the batch that reaches `bytesMax`.
 */
export function batchesOfRecords(records: readonly RawRecord[], bytesMax: number): StoredBatch[] {
  const runs: { readonly records: RawRecord[]; byteLength: number }[] = []
  let totalBytes = 0
  for (const record of records) {
    let run = runs.at(-1)
    if (run === undefined || !continues(run.records, record)) {
      if (totalBytes >= bytesMax && run !== undefined) break
      run = { records: [], byteLength: batchHeaderBytes }
      runs.push(run)
      totalBytes += batchHeaderBytes
    }
    run.records.push(record)
    const bodyBytes = bodyBytesOf(record, run.records[0]!)
    run.byteLength += varintByteLength(bodyBytes) + bodyBytes
    totalBytes += varintByteLength(bodyBytes) + bodyBytes
  }
  const buffer = allocate(totalBytes)
  let position = 0
  return runs.map((run) => {
    position += run.byteLength
    return writeBatch(buffer.subarray(position - run.byteLength, position), run.records)
  })
}

function continues(run: readonly RawRecord[], record: RawRecord): boolean {
  const { offset, storedMs, timestampMs } = run[0]!
  return (
    record.offset === offset + run.length &&
    record.storedMs === storedMs &&
    Number.isSafeInteger(record.timestampMs - timestampMs)
  )
}

function bodyBytesOf(record: RawRecord, first: RawRecord): number {
  const deltaBytes =
    varlongByteLength(record.timestampMs - first.timestampMs) +
    varintByteLength(record.offset - first.offset)
  return 1 + deltaBytes + record.contentTo - record.contentFrom
}

function writeBatch(bytes: Uint8Array, records: readonly RawRecord[]): StoredBatch {
  const first = records[0]!
  let at = batchHeaderBytes
  let maxTimestampMs = first.timestampMs
  for (const record of records) {
    at = writeVarint(bytes, at, bodyBytesOf(record, first))
    bytes[at] = 0
    at = writeVarlong(bytes, at + 1, record.timestampMs - first.timestampMs)
    at = writeVarint(bytes, at, record.offset - first.offset)
    bytes.set(record.bytes.subarray(record.contentFrom, record.contentTo), at)
    at += record.contentTo - record.contentFrom
    maxTimestampMs = Math.max(maxTimestampMs, record.timestampMs)
  }
  writeBatchHeader(bytes, {
    baseOffset: first.offset,
    byteLength: bytes.byteLength,
    leaderEpoch: -1,
    attributes: 0,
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
