// A stored batch that has been decompressed and indexed (record-index.ts), so that a leader can deliver its records one
// by one.
import { type Chunks, joinChunks, sliceChunks } from '../bytes/chunks.ts'
import { skipField, VarintReader } from '../bytes/varint.ts'
import { maxBatchBytes, maxStoredBatchBytes, maxStoredLargeBytes } from '../common/limits.ts'
import { decompress } from '../compression/compression.ts'
import { neverMs } from './expiry.ts'
import {
  appendTimestampOf,
  batchHeaderBytes,
  holdsLetters,
  nativeBatchBytesMax,
  readBatchHeader,
} from './record-batch.ts'
import { type DecodedRecord, readRecord } from './record-codec.ts'
import { RecordIndex, skipToHeaders } from './record-index.ts'

/** Tests one header, given the positions of its name and value in `bytes`. */
export type HeaderTest = (
  bytes: Uint8Array,
  nameFrom: number,
  nameTo: number,
  valueFrom: number,
  valueTo: number,
) => boolean

export class WalkedBatch {
  readonly baseOffset: number
  readonly baseTimestampMs: number
  /** The timestamp of all records, if the leader has replaced the producer's. */
  readonly appendTimestampMs: number | undefined
  /** The decompressed records. */
  readonly bytes: Uint8Array
  /** Two numbers for each record, its position in `bytes` and its key hash, followed by the end of the last record. */
  readonly #index: Int32Array
  readonly #reader: VarintReader
  readonly #recordBytesMax: number
  /** The expiry of each record. It is undefined if no record expires. */
  readonly #expiries: Float64Array | undefined

  /**
   * Decompresses and indexes a batch whose CRC the caller has checked. Throws QUORATE_CORRUPT_BATCH or
   * QUORATE_UNSUPPORTED. `begun` is for the broker, which may have done some of that work already.
   */
  constructor(batch: Chunks, begun?: RecordIndex) {
    const header = readBatchHeader(batch)
    const { baseOffset, baseTimestampMs, compression } = header
    this.#recordBytesMax = nativeBatchBytesMax(header)
    this.baseOffset = baseOffset
    this.baseTimestampMs = baseTimestampMs
    this.appendTimestampMs = appendTimestampOf(header)
    const index =
      begun ??
      new RecordIndex(
        header,
        decompress(joinChunks(sliceChunks(batch, batchHeaderBytes)), compression),
      )
    while (!index.step());
    this.bytes = index.bytes
    this.#index = index.entries
    this.#expiries = holdsLetters(header) ? undefined : index.expiries
    this.#reader = new VarintReader(this.bytes)
  }

  /** Returns a record's position in `bytes`. For the offset after the batch, it returns the end. */
  positionOf(offset: number): number {
    return this.#index[2 * (offset - this.baseOffset)]!
  }

  byteLengthOf(offset: number): number {
    return this.positionOf(offset + 1) - this.positionOf(offset)
  }

  /** Returns true if the decompressed record is too large for a group, unless its topic allows large records. */
  isTooLarge(offset: number): boolean {
    return this.byteLengthOf(offset) > this.#recordBytesMax
  }

  /**
   * Returns false if the decompressed record can be neither delivered nor copied into a dead letter, whatever its topic
   * allows. Only the key and the value of a record may be large, because reading millions of headers would stall a node.
   */
  isCopyable(offset: number): boolean {
    const byteLength = this.byteLengthOf(offset)
    if (byteLength <= maxStoredBatchBytes) return true
    return byteLength <= maxStoredLargeBytes && this.headerBytesOf(offset) <= maxBatchBytes
  }

  /** Returns the size of a record without its key and value. */
  headerBytesOf(offset: number): number {
    const { key, value } = this.recordAt(offset, 0)
    return this.byteLengthOf(offset) - (key?.length ?? 0) - (value?.length ?? 0)
  }

  /**
   * Returns a record's key hash, which is 0 only if it has no key. Hashes are persisted, so the algorithm must not
   * change.
   */
  keyHashOf(offset: number): number {
    return this.#index[2 * (offset - this.baseOffset) + 1]!
  }

  /** Returns a record. With `headersMax`, the headers after that many are left out. */
  recordAt(offset: number, headersMax?: number): DecodedRecord {
    this.#reader.position = this.positionOf(offset)
    const record = readRecord(this.#reader, this.baseOffset, this.baseTimestampMs, headersMax)
    const timestampMs = this.appendTimestampMs
    return timestampMs === undefined ? record : { ...record, timestampMs }
  }

  /** Returns the base that gives a record its timestamp when the delta that is stored in the record is added. */
  baseTimestampOf(offset: number): number {
    if (this.appendTimestampMs === undefined) return this.baseTimestampMs
    const reader = this.#reader
    reader.position = this.positionOf(offset)
    reader.varint()
    reader.byte()
    const baseMs = this.appendTimestampMs - reader.varlong()
    // No base can make up for a delta of about 285,000 years, so such a record keeps the producer's timestamp.
    return Number.isSafeInteger(baseMs) ? baseMs : this.baseTimestampMs
  }

  /** Returns a record's expiry. A dead letter never expires, although it keeps the original header. */
  expiryOf(offset: number): number {
    return this.#expiries?.[offset - this.baseOffset] ?? neverMs
  }

  hasHeader(offset: number, test: HeaderTest): boolean {
    const reader = this.#reader
    reader.position = this.positionOf(offset)
    for (let left = skipToHeaders(reader); left > 0; left -= 1) {
      const nameFrom = skipField(reader)
      const nameTo = reader.position
      const valueFrom = skipField(reader)
      if (valueFrom >= 0 && test(this.bytes, nameFrom, nameTo, valueFrom, reader.position))
        return true
    }
    return false
  }
}
