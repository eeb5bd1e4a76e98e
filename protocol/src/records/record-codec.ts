// Encodes records into a batch for producers, and decodes them for readers. record-batch.ts handles
// the batch header. Keys, values and header values are opaque bytes.
//
//   record = length:varint attributes:int8(0) timestamp-delta:varlong offset-delta:varint
//            key value header-count:varint *( header-name value )
//   key, value  = length:varint bytes, length -1 for null
//   header-name = length:varint UTF-8

import { allocate } from '../bytes/bytes.ts'
import { type Chunks, joinChunks } from '../bytes/chunks.ts'
import { readUtf8, utf8ByteLength, writeUtf8 } from '../bytes/utf8.ts'
import {
  skipField,
  VarintReader,
  varintByteLength,
  varlongByteLength,
  writeVarint,
  writeVarlong,
} from '../bytes/varint.ts'
import {
  maxBatchBytes,
  maxBatchRecords,
  maxDecompressedBytes,
  maxStoredLargeBytes,
} from '../common/limits.ts'
import {
  type Compression,
  compress,
  compressionNumber,
  decompress,
} from '../compression/compression.ts'
import { QuorateError } from '../errors/error.ts'
import { EncodedHeaders, headerCount } from './encoded-headers.ts'
import {
  appendTimestampOf,
  type BatchHeader,
  batchHeaderBytes,
  holdsLetters,
  sealBatch,
  validateBatch,
  writeBatchHeader,
} from './record-batch.ts'

/** One header of a record: its name in `key`, and its value as bytes or `null`. */
export interface RecordHeader {
  readonly key: string
  readonly value: Uint8Array | null
}

export interface RecordInput {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers?: readonly RecordHeader[]
  /** Milliseconds since 1970, at least 0. */
  readonly timestampMs: number
}

/** A record that copies a stored one. Its timestamp may be negative, as those of Kafka producers can be. */
export interface CopiedRecord extends RecordInput {
  readonly isCopy?: boolean | undefined
}

/** The header fields that a producer sets. All three numbers are -1 if it needs no deduplication. */
export interface BatchFields {
  readonly producerId: number
  /** The producer's epoch, an int16. */
  readonly producerEpoch: number
  /** The sequence number of the first record, an int32. */
  readonly baseSequence: number
  /** How the records are compressed. The default is `none`. */
  readonly compression?: Compression
}

export interface DecodedRecord {
  readonly offset: number
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

const noHeaders: readonly RecordHeader[] = []

/**
 * Encodes one batch with base offset 0 and leader epoch -1, which the leader replaces. Throws
 * QUORATE_RECORD_TOO_LARGE or QUORATE_BATCH_TOO_LARGE if the batch exceeds `maxBatchBytes`, and
 * QUORATE_INVALID_ARGUMENT for values that the format cannot represent.
 */
export function encodeBatch(records: readonly RecordInput[], fields: BatchFields): Uint8Array {
  const bytesMax = holdsLetters(fields) ? maxStoredLargeBytes : maxBatchBytes
  return encodeBatchWithin(records, fields, bytesMax)
}

/** Works like `encodeBatch`, for a topic that accepts batches of up to `bytesMax` bytes. */
export function encodeBatchWithin(
  records: readonly RecordInput[],
  fields: BatchFields,
  bytesMax: number,
): Uint8Array {
  checkFields(records, fields)
  const baseTimestampMs = records[0]!.timestampMs
  const bodyLengths = new Array<number>(records.length)
  let recordBytes = 0
  let maxTimestampMs = baseTimestampMs
  for (let index = 0; index < records.length; index++) {
    const record = records[index]!
    checkTimestamp(record)
    maxTimestampMs = Math.max(maxTimestampMs, record.timestampMs)
    const length = bodyByteLength(record, index, record.timestampMs - baseTimestampMs)
    bodyLengths[index] = length
    recordBytes += varintByteLength(length) + length
  }
  const compression = fields.compression ?? 'none'
  const plainBytesMax = compression === 'none' ? bytesMax : maxDecompressedBytes
  checkSize(records, batchHeaderBytes + recordBytes, plainBytesMax)

  const prefix = compression === 'none' ? batchHeaderBytes : 0
  const plain = allocate(prefix + recordBytes)
  let position = prefix
  for (let index = 0; index < records.length; index++) {
    position = writeVarint(plain, position, bodyLengths[index]!)
    const record = records[index]!
    position = writeBody(plain, position, record, index, record.timestampMs - baseTimestampMs)
  }
  const batch = compression === 'none' ? plain : behindHeader(compress(plain, compression))
  checkSize(records, batch.byteLength, bytesMax)
  writeBatchHeader(batch, {
    baseOffset: 0,
    byteLength: batch.byteLength,
    leaderEpoch: -1,
    attributes: compressionNumber(compression),
    lastOffsetDelta: records.length - 1,
    baseTimestampMs,
    maxTimestampMs,
    producerId: fields.producerId,
    producerEpoch: fields.producerEpoch,
    baseSequence: fields.baseSequence,
    recordCount: records.length,
  })
  sealBatch(batch)
  return batch
}

function behindHeader(records: Uint8Array): Uint8Array {
  const batch = allocate(batchHeaderBytes + records.byteLength)
  batch.set(records, batchHeaderBytes)
  return batch
}

function checkFields(records: readonly RecordInput[], fields: BatchFields): void {
  if (records.length === 0) throw invalid('a batch needs at least one record')
  if (records.length > maxBatchRecords) {
    throw new QuorateError(
      'QUORATE_BATCH_TOO_LARGE',
      `it has ${records.length} records, and the limit is ${maxBatchRecords}`,
    )
  }
  const { producerId, producerEpoch, baseSequence } = fields
  if (!Number.isSafeInteger(producerId) || producerId < -1)
    throw invalid(`the producer id must be an integer of at least -1, not ${producerId}`)
  if (!isInteger(producerEpoch, -1, 0x7fff))
    throw invalid(`the producer epoch must be an integer from -1 to 32767, not ${producerEpoch}`)
  if (!isInteger(baseSequence, -1, 0x7fff_ffff))
    throw invalid(`the sequence number must be an integer from -1 to 2^31 - 1, not ${baseSequence}`)
}

function isInteger(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max
}

function checkTimestamp({ timestampMs, isCopy }: CopiedRecord): void {
  if (!Number.isSafeInteger(timestampMs) || (timestampMs < 0 && isCopy !== true))
    throw invalid(`a timestamp must be whole milliseconds since 1970, not ${timestampMs}`)
}

/** Throws if the size exceeds `maxBytes`: QUORATE_RECORD_TOO_LARGE for one record, else QUORATE_BATCH_TOO_LARGE. */
function checkSize(records: readonly RecordInput[], byteLength: number, maxBytes: number): void {
  if (byteLength <= maxBytes) return
  const code = records.length === 1 ? 'QUORATE_RECORD_TOO_LARGE' : 'QUORATE_BATCH_TOO_LARGE'
  throw new QuorateError(code, `it has ${byteLength} bytes, and the limit is ${maxBytes}`)
}

function bodyByteLength(record: RecordInput, offsetDelta: number, timestampDelta: number): number {
  return (
    1 +
    varlongByteLength(timestampDelta) +
    varintByteLength(offsetDelta) +
    contentByteLength(record)
  )
}

/** Returns the size of key, value and headers, which does not depend on the position in the batch. */
function contentByteLength(record: RecordInput): number {
  const headers = record.headers ?? noHeaders
  let byteLength =
    fieldByteLength(record.key) +
    fieldByteLength(record.value) +
    varintByteLength(headerCount(headers))
  for (const header of headers) {
    if (header instanceof EncodedHeaders) {
      byteLength += header.value.byteLength
      continue
    }
    const nameBytes = utf8ByteLength(header.key)
    byteLength += varintByteLength(nameBytes) + nameBytes + fieldByteLength(header.value)
  }
  return byteLength
}

function fieldByteLength(field: Uint8Array | null): number {
  return field === null ? 1 : varintByteLength(field.byteLength) + field.byteLength
}

function writeBody(
  bytes: Uint8Array,
  start: number,
  record: RecordInput,
  offsetDelta: number,
  timestampDelta: number,
): number {
  bytes[start] = 0
  let position = writeVarlong(bytes, start + 1, timestampDelta)
  position = writeVarint(bytes, position, offsetDelta)
  position = writeField(bytes, position, record.key)
  position = writeField(bytes, position, record.value)
  const headers = record.headers ?? noHeaders
  position = writeVarint(bytes, position, headerCount(headers))
  for (const header of headers) {
    if (header instanceof EncodedHeaders) {
      bytes.set(header.value, position)
      position += header.value.byteLength
      continue
    }
    position = writeVarint(bytes, position, utf8ByteLength(header.key))
    position = writeUtf8(bytes, position, header.key)
    position = writeField(bytes, position, header.value)
  }
  return position
}

function writeField(bytes: Uint8Array, start: number, field: Uint8Array | null): number {
  if (field === null) return writeVarint(bytes, start, -1)
  const position = writeVarint(bytes, start, field.byteLength)
  bytes.set(field, position)
  return position + field.byteLength
}

/** The maximum combined size of a record's length, timestamp delta, offset delta and attributes. */
const recordOverheadBytes = 5 + 8 + 5 + 1

/**
 * Returns an upper bound for the record's size in any batch. A record is sure to fit into a batch
 * of its own if this size plus `batchHeaderBytes` is at most `maxBatchBytes`.
 */
export function recordByteLength(record: RecordInput): number {
  return recordOverheadBytes + contentByteLength(record)
}

/**
 * Validates and decompresses one batch, and returns its records. Values refer to the batch's buffer or to the
 * decompressed one, so copy any value that you keep for long. Keys and headers are already copies. Throws
 * QUORATE_CORRUPT_BATCH, or QUORATE_UNSUPPORTED for zstd on a version of Node.js that lacks it.
 */
export function decodeBatch(bytes: Chunks | Uint8Array): DecodedRecord[] {
  const header = validateBatch(bytes, true)
  return decodeRecords(header, plainRecordsOf(bytes, header))
}

/** Returns the decompressed records of a batch. */
export function plainRecordsOf(bytes: Chunks | Uint8Array, header: BatchHeader): Uint8Array {
  const joined = bytes instanceof Uint8Array ? bytes : joinChunks(bytes)
  return decompress(joined.subarray(batchHeaderBytes), header.compression)
}

export function decodeRecords(header: BatchHeader, plain: Uint8Array): DecodedRecord[] {
  const reader = new VarintReader(plain)
  const records: DecodedRecord[] = []
  const timestampMs = appendTimestampOf(header)
  for (let index = 0; index < header.recordCount; index++) {
    const record = readRecord(reader, header.baseOffset, header.baseTimestampMs)
    const offsetDelta = record.offset - header.baseOffset
    if (offsetDelta !== index) throw corrupt(`record ${index} has offset delta ${offsetDelta}`)
    records.push(timestampMs === undefined ? record : { ...record, timestampMs })
  }
  if (reader.remaining !== 0) throw corrupt(`${reader.remaining} bytes after the last record`)
  return records
}

/**
 * Reads the record at the reader's position, with at most `headersMax` of its headers. Throws QUORATE_CORRUPT_BATCH if it
 * is malformed.
 */
export function readRecord(
  reader: VarintReader,
  baseOffset: number,
  baseTimestampMs: number,
  headersMax: number = Number.POSITIVE_INFINITY,
): DecodedRecord {
  const length = reader.varint()
  if (length < 0 || length > reader.remaining) throw corrupt(`record of ${length} bytes`)
  const end = reader.position + length
  reader.byte() // attributes: unused in v2
  const timestampMs = baseTimestampMs + reader.varlong()
  const index = reader.varint()
  if (!Number.isSafeInteger(timestampMs)) throw corrupt(`record ${index} has no valid timestamp`)
  const key = copyField(reader)
  const value = readField(reader)
  const headers = readHeaders(reader, headersMax)
  if (headers.length === headersMax) reader.position = end
  if (reader.position !== end) throw corrupt(`record ${index} is not as long as it says`)
  return { offset: baseOffset + index, timestampMs, key, value, headers }
}

function readField(reader: VarintReader): Uint8Array | null {
  const from = skipField(reader)
  return from < 0 ? null : reader.bytes.subarray(from, reader.position)
}

/** Up to this length, copying in a loop is faster than creating a view to copy from. */
const loopCopyBytesMax = 32

/** Reads a field into memory of its own. `slice` would not do, because on a Buffer it returns a view. */
function copyField(reader: VarintReader): Uint8Array | null {
  const from = skipField(reader)
  if (from < 0) return null
  const { bytes, position } = reader
  if (position - from > loopCopyBytesMax) return new Uint8Array(bytes.subarray(from, position))
  const copy = new Uint8Array(position - from)
  for (let at = 0; at < copy.length; at += 1) copy[at] = bytes[from + at]!
  return copy
}

function readHeaders(reader: VarintReader, headersMax: number): readonly RecordHeader[] {
  const count = Math.min(reader.varint(), headersMax)
  if (count === 0) return noHeaders
  if (count < 0) throw corrupt(`${count} headers`)
  if (count > headerObjectsMax) return readRepeatedHeaders(reader, count)
  const headers: RecordHeader[] = []
  for (let index = 0; index < count; index++) headers.push(readHeader(reader))
  return headers
}

/**
 * The most objects that are created for the headers of one record, which take about 130 MiB. No uncompressed batch has
 * room for more headers.
 */
export const headerObjectsMax: number = 2 ** 19

/** Decodes headers that a reader has kept as bytes. */
export function decodeHeaders({ value, count }: EncodedHeaders): RecordHeader[] {
  return readRepeatedHeaders(new VarintReader(value), count)
}

/** Reads headers of which there may be millions. Equal ones share an object. */
function readRepeatedHeaders(reader: VarintReader, count: number): RecordHeader[] {
  if (2 * count > reader.remaining) throw corrupt(`${count} headers`)
  const bytes = Buffer.from(reader.bytes.buffer, reader.bytes.byteOffset, reader.bytes.byteLength)
  const known = new Map<string, RecordHeader>()
  const headers = new Array<RecordHeader>(count)
  for (let index = 0; index < count; index++) {
    const from = reader.position
    skipField(reader)
    skipField(reader)
    const encoded = bytes.toString('latin1', from, reader.position)
    let header = known.get(encoded)
    if (header === undefined) {
      if (known.size === headerObjectsMax)
        throw corrupt(`a record has more than ${headerObjectsMax} different headers`)
      reader.position = from
      header = readHeader(reader)
      known.set(encoded, header)
    }
    headers[index] = header
  }
  return headers
}

export function readHeader(reader: VarintReader): RecordHeader {
  const nameFrom = skipField(reader)
  if (nameFrom < 0) throw corrupt('header without a name')
  const key = readUtf8(reader.bytes, nameFrom, reader.position)
  if (!key.includes('\ufffd')) return { key, value: copyField(reader) }
  const keyBytes = new Uint8Array(reader.bytes.subarray(nameFrom, reader.position))
  return Object.defineProperty({ key, value: copyField(reader) }, storedName, { value: keyBytes })
}

const storedName = Symbol('stored name')

/** Returns the original bytes of a header's name. If they are not valid UTF-8, the string `key` cannot represent them. */
export function storedNameOf(header: RecordHeader): Uint8Array {
  return (header as { [storedName]?: Uint8Array })[storedName] ?? Buffer.from(header.key)
}

function corrupt(detail: string): QuorateError {
  return new QuorateError('QUORATE_CORRUPT_BATCH', detail)
}

function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}
