// Reads, validates, stamps and splits batches in Kafka's RecordBatch v2 format. A batch travels from
// the producer to the reader unchanged, except that the leader stamps its base offset and leader
// epoch, and its append time if the topic asks for that. This file handles only the header, and record-codec.ts handles the records.
//
//   batch        = base-offset:int64 batch-length:int32 leader-epoch:int32 magic:int8(2)
//                  crc:uint32 attributes:int16 last-offset-delta:int32 base-timestamp:int64
//                  max-timestamp:int64 producer-id:int64 producer-epoch:int16
//                  base-sequence:int32 record-count:int32 records           ; big-endian
//   batch-length = bytes after this field
//   crc          = CRC-32C from attributes to the end: base offset and leader epoch are outside
//   attributes   = bits 0-2 compression, 3 log append time, 4 transactional, 5 control,
//                  6 delete horizon; the rest is 0
//   records      = *record, compressed as one run

import { allocate, readInt64, viewOf, writeInt64 } from '../bytes/bytes.ts'
import { ChunkCursor } from '../bytes/chunk-cursor.ts'
import { type Chunks, copyHead, sliceChunks } from '../bytes/chunks.ts'
import { crc32c, crc32cBetween, crc32cOfRange } from '../bytes/crc32c.ts'
import { shortList } from '../bytes/short-list.ts'
import {
  maxBatchBytes,
  maxBatchRecords,
  maxKafkaBatchBytes,
  maxLetterBatchBytes,
  maxStoredLargeBytes,
} from '../common/limits.ts'
import { compressionOfNumber, type StoredCompression } from '../compression/compression.ts'
import { isLz77Format } from '../compression/lz77/decode.ts'
import { QuorateError } from '../errors/error.ts'
import { RecordIndex } from './record-index.ts'

export interface BatchHeader {
  readonly baseOffset: number
  /** The size of the whole batch, which is `batch-length` plus the first 12 bytes. */
  readonly byteLength: number
  /** The term of the leader that stamped the batch, or -1 if it is not stamped yet. */
  readonly leaderEpoch: number
  readonly crc: number
  readonly attributes: number
  readonly compression: StoredCompression
  readonly lastOffsetDelta: number
  readonly baseTimestampMs: number
  readonly maxTimestampMs: number
  /** The producer's id. With -1, the batch is not deduplicated, and epoch and sequence are ignored. */
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly recordCount: number
}

export const batchHeaderBytes: number = 61
/** The position of the first byte that the CRC covers. */
export const batchCrcFrom: number = 21
/** The smallest size of an encoded record: one byte for its length and one for each of its six fields. */
const minRecordBytes = 7
const magic = 2
const compressionMask = 0x07
const appendTimeFlag = 0x08
const transactionalFlag = 0x10
/** The names of attribute bits 3 to 6, for error messages. A native producer may set none of these bits. */
const attributeNames = ['log append time', 'transactional', 'control', 'delete horizon']

/** Positions of the fields, in bytes from the start of the batch. */
const at = {
  baseOffset: 0,
  batchLength: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  recordCount: 57,
} as const

/**
 * Reads the header at `position` without checking the CRC or the records. Throws
 * QUORATE_CORRUPT_BATCH for an invalid field.
 */
export function readBatchHeader(bytes: Chunks | Uint8Array, position = 0): BatchHeader {
  if (position + batchHeaderBytes > bytes.byteLength) throw corrupt('header is cut off')
  copyHead(bytes, position, scratch)
  return parseHeader(scratchView)
}

/** A header is read and stamped in this buffer, because copying its 61 bytes costs less than creating views of them. */
const scratch = new Uint8Array(batchHeaderBytes)
const scratchView = viewOf(scratch)

function parseHeader(view: DataView): BatchHeader {
  if (view.getInt8(at.magic) !== magic) throw corrupt(`magic ${view.getInt8(at.magic)}`)
  const attributes = view.getInt16(at.attributes)
  const header: BatchHeader = {
    baseOffset: int64(view, at.baseOffset),
    byteLength: view.getInt32(at.batchLength) + at.leaderEpoch,
    leaderEpoch: view.getInt32(at.leaderEpoch),
    crc: view.getUint32(at.crc),
    attributes,
    compression: compressionOfNumber(attributes & compressionMask),
    lastOffsetDelta: view.getInt32(at.lastOffsetDelta),
    baseTimestampMs: timestamp(view, at.baseTimestamp),
    maxTimestampMs: timestamp(view, at.maxTimestamp),
    producerId: int64(view, at.producerId),
    producerEpoch: view.getInt16(at.producerEpoch),
    baseSequence: view.getInt32(at.baseSequence),
    recordCount: view.getInt32(at.recordCount),
  }
  if (header.byteLength < batchHeaderBytes) throw corrupt(`length ${header.byteLength}`)
  if (header.baseOffset < 0) throw corrupt(`base offset ${header.baseOffset}`)
  if (header.recordCount < 0) throw corrupt(`${header.recordCount} records`)
  if (header.lastOffsetDelta < header.recordCount - 1) {
    throw corrupt(`${header.recordCount} records in ${header.lastOffsetDelta + 1} offsets`)
  }
  if (!Number.isSafeInteger(header.baseOffset + header.lastOffsetDelta + 1)) {
    throw corrupt('offset above 2^53 - 1')
  }
  return header
}

function timestamp(view: DataView, position: number): number {
  try {
    return readInt64(view, position)
  } catch {
    // The value is rounded, which is enough to recognize its unit.
    const value = view.getInt32(position) * 2 ** 32 + view.getUint32(position + 4)
    throw corrupt(`the timestamp ${value} is out of range; give it in milliseconds since 1970`)
  }
}

function int64(view: DataView, position: number): number {
  try {
    return readInt64(view, position)
  } catch (cause) {
    throw new QuorateError('QUORATE_CORRUPT_BATCH', `field at ${position} above 2^53 - 1`, {
      cause,
    })
  }
}

/**
 * Checks that the bytes are exactly one batch that may be appended to a log. It verifies the CRC, the lengths, the
 * counts and the producer fields, and refuses attributes that only a broker may set. It does not decode the
 * records. With `isOfNode`, it accepts every batch that a log can hold, including dead letters and the batches of
 * Kafka producers.
 */
export function validateBatch(bytes: Chunks | Uint8Array, isOfNode = false): BatchHeader {
  if (isOfNode)
    return checkBatch(bytes, readBatchHeader(bytes), maxStoredLargeBytes, appendTimeFlag)
  return validateNativeBatch(bytes, maxBatchBytes)
}

/** Works like `validateBatch` for a batch of the client library, whose topic accepts up to `bytesMax` bytes. */
export function validateNativeBatch(bytes: Chunks | Uint8Array, bytesMax: number): BatchHeader {
  const header = readProducedHeader(bytes)
  if (isLz77Format(header.compression)) {
    const detail = `${header.compression} compression; use gzip or zstd`
    throw new QuorateError('QUORATE_UNSUPPORTED', detail)
  }
  return checkBatch(bytes, header, bytesMax)
}

/**
 * Works like `validateBatch` for a Kafka producer, which may use every compression. It also validates the records of an
 * uncompressed batch of up to `maxKafkaBatchBytes`. The caller must check those of other batches, which can take long.
 * Throws QUORATE_BATCH_TOO_LARGE or QUORATE_CORRUPT_BATCH. Do not rely on `maxTimestampMs`, which some producers leave
 * at -1.
 */
export function validateKafkaBatch(
  batch: Chunks,
  isTransactional = false,
  bytesMax: number = maxKafkaBatchBytes,
): BatchHeader {
  const flags = isTransactional ? transactionalFlag : 0
  const header = checkBatch(batch, readProducedHeader(batch), bytesMax, flags)
  if (isTransactional && ((header.attributes & flags) === 0 || header.producerId < 0))
    throw corrupt('a request with a transactional id has a batch that is not transactional')
  if (header.compression === 'none' && header.byteLength <= maxKafkaBatchBytes) {
    const records = new RecordIndex(header, joinTemporarily(batch).subarray(batchHeaderBytes))
    while (!records.step());
  }
  return header
}

/** Clears the transactional flag of a validated batch, and recomputes its CRC. Only the header is copied. */
export function withoutTransactionalFlag(batch: Chunks): Chunks {
  return withoutFlag(batch, transactionalFlag)
}

/** Gives the records of a batch from `withAppendTime` their producer's timestamps again. Only the header is copied. */
export function withoutAppendTime(batch: Chunks): Chunks {
  return withoutFlag(batch, appendTimeFlag)
}

function withoutFlag(batch: Chunks, flag: number): Chunks {
  const cleared = stampBatch(batch, 0, -1)
  const view = viewOf(cleared.pieces[0]!)
  view.setInt16(at.attributes, view.getInt16(at.attributes) & ~flag)
  view.setUint32(at.crc, crc32c(sliceChunks(cleared, batchCrcFrom)))
  return cleared
}

/**
 * Gives all records of a valid batch one timestamp, as Kafka's `LogAppendTime` does, and recomputes the CRC. Only the
 * header is copied. The records still contain the producer's timestamps, which readers must then ignore.
 */
export function withAppendTime(batch: Chunks, timestampMs: number): Chunks {
  const stamped = stampBatch(batch, 0, -1)
  const view = viewOf(stamped.pieces[0]!)
  view.setInt16(at.attributes, appendTimeAttributes(view.getInt16(at.attributes)))
  writeInt64(view, at.maxTimestamp, timestampMs)
  view.setUint32(at.crc, crc32c(sliceChunks(stamped, batchCrcFrom)))
  return stamped
}

/** Returns a batch's attributes with the flag that makes `maxTimestampMs` the timestamp of all its records. */
export function appendTimeAttributes(attributes: number): number {
  return attributes | appendTimeFlag
}

/** Returns the timestamp that the leader has given all records of a batch, or undefined if they keep their own. */
export function appendTimestampOf({ attributes, maxTimestampMs }: BatchHeader): number | undefined {
  return (attributes & appendTimeFlag) === 0 ? undefined : maxTimestampMs
}

let joinBuffer: Uint8Array | undefined

/**
 * Returns a batch as one contiguous array, which is valid only until the next call. All calls share one buffer, because
 * allocating a new one would cost more than the copy itself.
 */
function joinTemporarily({ pieces, byteLength }: Chunks): Uint8Array {
  if (pieces.length === 1) return pieces[0]!
  joinBuffer ??= allocate(maxKafkaBatchBytes)
  let position = 0
  for (const piece of pieces) {
    joinBuffer.set(piece, position)
    position += piece.byteLength
  }
  return joinBuffer.subarray(0, byteLength)
}

function readProducedHeader(bytes: Chunks | Uint8Array): BatchHeader {
  const header = readBatchHeader(bytes)
  if (holdsLetters(header)) throw corrupt('only nodes make batches of dead letters')
  return header
}

function checkBatch(
  bytes: Chunks | Uint8Array,
  header: BatchHeader,
  bytesMax: number,
  allowedFlags = 0,
): BatchHeader {
  if (header.byteLength !== bytes.byteLength) {
    throw corrupt(`${bytes.byteLength} bytes instead of ${header.byteLength}`)
  }
  if (header.byteLength > bytesMax) {
    throw new QuorateError(
      'QUORATE_BATCH_TOO_LARGE',
      `it has ${header.byteLength} bytes, and the limit is ${bytesMax}`,
    )
  }
  if ((header.attributes & ~(compressionMask | allowedFlags)) !== 0) {
    const names = attributeNames.filter((_name, bit) => header.attributes & (8 << bit)).join(', ')
    const bits = (header.attributes & 0xffff).toString(16)
    throw corrupt(`attributes 0x${bits} (${names || 'unknown'}) are not supported`)
  }
  if (header.recordCount === 0) throw corrupt('no records')
  if (header.recordCount > maxBatchRecords) {
    const detail = `it has ${header.recordCount} records, and the limit is ${maxBatchRecords}`
    throw new QuorateError('QUORATE_BATCH_TOO_LARGE', detail)
  }
  if (header.lastOffsetDelta !== header.recordCount - 1) {
    throw corrupt(`${header.recordCount} records in ${header.lastOffsetDelta + 1} offsets`)
  }
  const recordBytes = header.byteLength - batchHeaderBytes
  if (header.compression === 'none' && header.recordCount * minRecordBytes > recordBytes) {
    throw corrupt(`${header.recordCount} records in ${recordBytes} bytes`)
  }
  checkProducer(header)
  const crc =
    bytes instanceof Uint8Array
      ? crc32cOfRange(bytes, batchCrcFrom, bytes.length)
      : crc32cBetween(bytes, batchCrcFrom, bytes.byteLength)
  if (crc !== header.crc)
    throw corrupt(`CRC ${crc.toString(16)} instead of ${header.crc.toString(16)}`)
  return header
}

type ProducerFields = Pick<BatchHeader, 'producerId' | 'producerEpoch' | 'baseSequence'>

/**
 * The header values that mark a batch of dead letters. The epoch and the sequence number are free for this purpose,
 * because they are ignored when `producerId` is -1.
 */
export const letterBatchFields: ProducerFields = {
  producerId: -1,
  producerEpoch: 0x2464,
  baseSequence: 0x6c71_2e31,
}

export function holdsLetters({ producerId, producerEpoch, baseSequence }: ProducerFields): boolean {
  const mark = letterBatchFields
  return (
    producerId === -1 && producerEpoch === mark.producerEpoch && baseSequence === mark.baseSequence
  )
}

/** Returns the size of the largest batch of this kind that every version of the client can read. */
export function nativeBatchBytesMax(fields: ProducerFields): number {
  return holdsLetters(fields) ? maxLetterBatchBytes : maxBatchBytes
}

function checkProducer({ producerId, producerEpoch, baseSequence }: BatchHeader): void {
  if (producerId === -1) return
  if (producerId < -1 || producerEpoch < 0 || baseSequence < 0) {
    throw corrupt(`producer ${producerId}, epoch ${producerEpoch}, sequence ${baseSequence}`)
  }
}

/** Sets the base offset and leader epoch, which the CRC does not cover. Only the header is copied. */
export function stampBatch(bytes: Chunks, baseOffset: number, leaderEpoch: number): Chunks {
  const { byteLength } = bytes
  if (byteLength < batchHeaderBytes) throw new RangeError(`a batch of ${byteLength} bytes`)
  copyHead(bytes, 0, scratch)
  stampInPlace(scratchView, 0, baseOffset, leaderEpoch)
  const header = allocate(batchHeaderBytes)
  header.set(scratch)
  const pieces = shortList<Uint8Array>()
  pieces.push(header)
  let skipped = batchHeaderBytes
  for (const piece of bytes.pieces) {
    if (skipped < piece.length) pieces.push(skipped === 0 ? piece : piece.subarray(skipped))
    skipped = Math.max(skipped - piece.length, 0)
  }
  return { pieces, byteLength }
}

/** Like `stampBatch`, but modifies the batch at `position`. The caller must own the bytes. */
export function stampInPlace(
  view: DataView,
  position: number,
  baseOffset: number,
  leaderEpoch: number,
): void {
  writeInt64(view, position + at.baseOffset, baseOffset)
  view.setInt32(position + at.leaderEpoch, leaderEpoch)
}

export interface SplitBatch {
  readonly header: BatchHeader
  readonly bytes: Chunks
}

/** Splits the batches of a fetch reply without checking their CRCs. Throws if one is truncated. */
export function splitBatches(bytes: Chunks | Uint8Array): SplitBatch[] {
  const cursor = new ChunkCursor(bytes)
  const batches: SplitBatch[] = []
  while (cursor.remaining > 0) {
    if (cursor.remaining < batchHeaderBytes) throw corrupt('header is cut off')
    const header = readBatchHeader(cursor.peekJoined(batchHeaderBytes))
    if (header.byteLength > cursor.remaining) {
      throw corrupt(`${cursor.remaining} bytes instead of ${header.byteLength}`)
    }
    batches.push({ header, bytes: cursor.take(header.byteLength) })
  }
  return batches
}

/** Writes the header of a batch, except for the CRC, which `sealBatch` writes. */
export function writeBatchHeader(
  bytes: Uint8Array,
  header: Omit<BatchHeader, 'crc' | 'compression'>,
): void {
  const view = viewOf(bytes)
  writeInt64(view, at.baseOffset, header.baseOffset)
  view.setInt32(at.batchLength, header.byteLength - at.leaderEpoch)
  view.setInt32(at.leaderEpoch, header.leaderEpoch)
  view.setInt8(at.magic, magic)
  view.setInt16(at.attributes, header.attributes)
  view.setInt32(at.lastOffsetDelta, header.lastOffsetDelta)
  writeInt64(view, at.baseTimestamp, header.baseTimestampMs)
  writeInt64(view, at.maxTimestamp, header.maxTimestampMs)
  writeProducerFields(view, header)
  view.setInt32(at.recordCount, header.recordCount)
}

/** Writes the producer's id, epoch and sequence number into the header. The CRC covers them. */
export function writeProducerFields(view: DataView, fields: ProducerFields): void {
  writeInt64(view, at.producerId, fields.producerId)
  view.setInt16(at.producerEpoch, fields.producerEpoch)
  view.setInt32(at.baseSequence, fields.baseSequence)
}

/** Computes the CRC of a complete batch and writes it into the header. */
export function sealBatch(bytes: Uint8Array): void {
  viewOf(bytes).setUint32(at.crc, crc32c(bytes.subarray(batchCrcFrom)))
}

function corrupt(detail: string): QuorateError {
  return new QuorateError('QUORATE_CORRUPT_BATCH', detail)
}
