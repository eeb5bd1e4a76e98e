// Encodes and decodes the binary `write` and `fetch` requests and their replies. The small fields come
// first and the record batches follow by reference, so a node never joins or copies batches.
// Integers are big-endian, and reserved bytes are 0. A decoder throws QUORATE_INVALID_REQUEST for an
// unknown version, kind or flag.
//
//   write-request = version:uint8(1) 0:uint8 count:uint16 *item *batch   ; batches in item order
//   item          = kind:uint8(1 batch, 2 bundle) 0:uint24 partition:uint32 topic-id:uint64 length:uint32
//   write-reply   = version:uint8(1) 0:uint8 count:uint16 *result        ; in request order
//   result        = flags:uint8(1 duplicate, 2 leader, 4 detail, 8 receipts) 0:uint8 error:uint16
//                   partition:uint32 topic-id:uint64 offset:int64 [leader] [detail] [receipts]
//   receipts      = count:uint16 *receipt retention-ms:int64 window-ms:uint64   ; bundle-codec.ts
//   fetch-request = version:uint8(1) 0:uint24 partition:uint32 topic-id:uint64 offset:uint64
//                   max-bytes:uint32 wait-ms:uint32
//   fetch-reply   = version:uint8(1) flags:uint8(2 leader, 4 detail) error:uint16
//                   optional-length:uint32 high-watermark:int64 log-start:int64
//                   [leader] [detail] *batch                 ; optional-length counts these two
//   leader        = term:uint64 node:string address:string
//   detail        = string
//   string        = length:uint16 UTF-8
//   error         = 0 for none, else the number of the error table

import type { LeaderHint } from '../bodies/topic-bodies.ts'
import { ChunkCursor } from '../bytes/chunk-cursor.ts'
import type { Chunks } from '../bytes/chunks.ts'
import { FieldReader, FieldWriter } from '../bytes/fields.ts'
import { shortList } from '../bytes/short-list.ts'
import { maxDetailLength, maxWriteItems } from '../common/limits.ts'
import type { ErrorCode } from '../errors/error.ts'
import { errorByCode, errorByNumber, QuorateError } from '../errors/error.ts'
import { type Receipt, readReceipt, writeReceipt } from './bundle-codec.ts'

export interface WriteItem {
  readonly topicId: number
  readonly partition: number
  /** One encoded record batch, not yet validated. */
  readonly batch: Chunks
  /**
   * Set if `batch` is an encoded bundle (see bundle-codec.ts). A cluster accepts bundles only if it also supports
   * the `clock` operation.
   */
  readonly bundle?: true
}

export interface BundleResult {
  /**
   * One receipt for each record. The list is empty if this is a retry and the partition no longer has the original
   * receipts.
   */
  readonly receipts: readonly Receipt[]
  /** The topic's retention. The client quotes it and `idempotencyWindowMs` in error messages. */
  readonly retentionMs: number
  readonly idempotencyWindowMs: number
}

export interface WriteResult {
  readonly topicId: number
  readonly partition: number
  readonly error?: ErrorCode
  /** Offset of the batch's first record; -1 when unknown or refused. */
  readonly offset: number
  /** True if an earlier attempt had already stored the batch. */
  readonly duplicate: boolean
  /** The leader to which the batch should be sent instead. */
  readonly leader?: LeaderHint
  readonly detail?: string
  /** The results of a bundle's records. It is absent if `error` is set. */
  readonly bundle?: BundleResult
}

export interface FetchRequest {
  readonly topicId: number
  readonly partition: number
  /** The first offset to read. The reply starts with the batch that contains it. */
  readonly offset: number
  /** The size limit of the reply. The first batch is returned whole, even if it is larger. */
  readonly maxBytes: number
  /** How long the node waits for a record if none is available. With 0, it answers immediately. */
  readonly waitMs: number
}

export interface FetchReply {
  readonly error?: ErrorCode
  readonly detail?: string
  /** The offset after the last record that is visible to readers. */
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly leader?: LeaderHint
  /** Whole record batches, exactly as they are stored. Each one's header contains its leader epoch. */
  readonly batches: Chunks
}

const version = 1
const kindBatch = 0x100_0000
const kindBundle = 0x200_0000
const itemBytes = 20
const fetchRequestBytes = 32
const fetchReplyBytes = 24
const flagDuplicate = 1
const flagLeader = 2
const flagDetail = 4
const flagReceipts = 8

export function encodeWriteRequest(items: readonly WriteItem[]): Chunks {
  if (items.length > maxWriteItems) {
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      `a write has at most ${maxWriteItems} batches, not ${items.length}`,
    )
  }
  const head = new FieldWriter(4 + items.length * itemBytes)
  head.uint8(version)
  head.uint8(0)
  head.uint16(items.length)
  for (const { topicId, partition, batch, bundle } of items) {
    head.uint32(bundle ? kindBundle : kindBatch)
    head.uint32(partition)
    head.uint64(topicId)
    head.uint32(batch.byteLength)
  }
  const pieces = shortList<Uint8Array>()
  pieces.push(head.finish())
  let { byteLength } = head
  for (const { batch } of items) {
    for (const piece of batch.pieces) pieces.push(piece)
    byteLength += batch.byteLength
  }
  return { pieces, byteLength }
}

/** Decodes a `write` request, or throws QUORATE_INVALID_REQUEST. The batches are views of `bytes`, not copies. */
export function decodeWriteRequest(bytes: Chunks | Uint8Array): WriteItem[] {
  const cursor = new ChunkCursor(bytes)
  const count = readCount(readerOf(cursor, 4))
  const fields = readerOf(cursor, count * itemBytes)
  const bodyBytes = cursor.remaining
  const items = shortList<WriteItem>()
  let batchBytes = 0
  for (let index = 0; index < count; index++) {
    const kind = fields.uint32()
    if (kind !== kindBatch && kind !== kindBundle) throw invalid('unknown kind of item')
    const partition = fields.uint32()
    const topicId = fields.uint64()
    const byteLength = fields.uint32()
    batchBytes += byteLength
    if (batchBytes > bodyBytes) continue
    const item = { topicId, partition, batch: cursor.take(byteLength) }
    items.push(kind === kindBundle ? { ...item, bundle: true } : item)
  }
  if (batchBytes !== bodyBytes)
    throw invalid(`${bodyBytes} bytes of batches instead of ${batchBytes}`)
  return items
}

export function encodeWriteReply(results: readonly WriteResult[]): Chunks {
  const fields = new FieldWriter(4 + results.length * 24)
  fields.uint8(version)
  fields.uint8(0)
  fields.uint16(results.length)
  for (const result of results) {
    const flags = (result.duplicate ? flagDuplicate : 0) | (result.bundle ? flagReceipts : 0)
    fields.uint8(flags | optionalFlags(result))
    fields.uint8(0)
    fields.uint16(errorNumber(result.error))
    fields.uint32(result.partition)
    fields.uint64(result.topicId)
    fields.int64(result.offset)
    writeOptional(fields, result)
    if (result.bundle === undefined) continue
    fields.list(result.bundle.receipts, writeReceipt)
    fields.int64(result.bundle.retentionMs)
    fields.uint64(result.bundle.idempotencyWindowMs)
  }
  const only = fields.finish()
  return { pieces: [only], byteLength: only.byteLength }
}

/** Decodes the reply to `write`. Throws QUORATE_INVALID_REQUEST if it is malformed. */
export function decodeWriteReply(bytes: Chunks | Uint8Array): WriteResult[] {
  const fields = readerOf(new ChunkCursor(bytes), bytes.byteLength)
  const count = readCount(fields)
  const results = shortList<WriteResult>()
  for (let index = 0; index < count; index++) {
    const flags = fields.uint8()
    readZero(fields.uint8())
    const number = fields.uint16()
    const partition = fields.uint32()
    const topicId = fields.uint64()
    const offset = fields.int64()
    const duplicate = (flags & flagDuplicate) !== 0
    if (number === 0 && (flags & ~flagDuplicate) === 0) {
      results.push({ topicId, partition, offset, duplicate })
      continue
    }
    const optional = readOptional(fields, flags & ~(flagDuplicate | flagReceipts), number)
    const result = { topicId, partition, offset, duplicate, ...optional }
    results.push(flags & flagReceipts ? { ...result, bundle: readBundleResult(fields) } : result)
  }
  if (fields.remaining !== 0) throw invalid('bytes after the last result')
  return results
}

function readBundleResult(fields: FieldReader): BundleResult {
  const receipts = fields.list(readReceipt)
  return { receipts, retentionMs: fields.int64(), idempotencyWindowMs: fields.uint64() }
}

export function encodeFetchRequest(request: FetchRequest): Chunks {
  const fields = new FieldWriter(fetchRequestBytes)
  fields.uint32(version * 0x100_0000)
  fields.uint32(request.partition)
  fields.uint64(request.topicId)
  fields.uint64(request.offset)
  fields.uint32(request.maxBytes)
  fields.uint32(request.waitMs)
  const only = fields.finish()
  return { pieces: [only], byteLength: only.byteLength }
}

/** Decodes a `fetch` request. Throws QUORATE_INVALID_REQUEST if it is malformed. */
export function decodeFetchRequest(bytes: Chunks | Uint8Array): FetchRequest {
  const fields = readerOf(new ChunkCursor(bytes), bytes.byteLength)
  readVersion(fields)
  readZero(fields.uint8() | fields.uint16())
  const partition = fields.uint32()
  const topicId = fields.uint64()
  const offset = fields.uint64()
  const maxBytes = fields.uint32()
  const waitMs = fields.uint32()
  if (fields.remaining !== 0) throw invalid('bytes after the request')
  return { topicId, partition, offset, maxBytes, waitMs }
}

export function encodeFetchReply(reply: FetchReply): Chunks {
  const optional = new FieldWriter(reply.leader || reply.detail ? 64 : 0)
  writeOptional(optional, reply)
  const optionalBytes = optional.finish()
  const head = new FieldWriter(fetchReplyBytes + optionalBytes.byteLength)
  head.uint8(version)
  head.uint8(optionalFlags(reply))
  head.uint16(errorNumber(reply.error))
  head.uint32(optionalBytes.byteLength)
  head.int64(reply.highWatermark)
  head.int64(reply.logStartOffset)
  head.bytes(optionalBytes)
  const first = head.finish()
  return {
    pieces: [first, ...reply.batches.pieces],
    byteLength: first.byteLength + reply.batches.byteLength,
  }
}

/** Decodes the reply to `fetch`, or throws QUORATE_INVALID_REQUEST. The batches are unvalidated views of `bytes`. */
export function decodeFetchReply(bytes: Chunks | Uint8Array): FetchReply {
  const cursor = new ChunkCursor(bytes)
  const head = readerOf(cursor, fetchReplyBytes)
  readVersion(head)
  const flags = head.uint8()
  const number = head.uint16()
  const optionalFields = readerOf(cursor, head.uint32())
  const highWatermark = head.int64()
  const logStartOffset = head.int64()
  const optional = readOptional(optionalFields, flags, number)
  if (optionalFields.remaining !== 0) throw invalid('bytes after the detail')
  return { highWatermark, logStartOffset, ...optional, batches: cursor.take(cursor.remaining) }
}

interface Optional {
  readonly error?: ErrorCode
  readonly leader?: LeaderHint
  readonly detail?: string
}

function optionalFlags({ leader, detail }: Optional): number {
  return (leader === undefined ? 0 : flagLeader) | (detail === undefined ? 0 : flagDetail)
}

function writeOptional(fields: FieldWriter, { leader, detail }: Optional): void {
  if (leader !== undefined) {
    fields.uint64(leader.term)
    fields.string(leader.node)
    fields.string(leader.address)
  }
  if (detail !== undefined) fields.string(detail.slice(0, maxDetailLength))
}

function readOptional(fields: FieldReader, flags: number, number: number): Optional {
  if ((flags & ~(flagLeader | flagDetail)) !== 0) throw invalid(`flags ${flags}`)
  const leader = (flags & flagLeader) === 0 ? undefined : readLeader(fields)
  const stated = (flags & flagDetail) === 0 ? undefined : fields.string()
  const known = errorByNumber(number)
  const error = number === 0 ? undefined : (known ?? 'QUORATE_INTERNAL')
  const detail = number === 0 || known ? stated : `error ${number} ${stated ?? ''}`.trimEnd()
  return {
    ...(error === undefined ? {} : { error }),
    ...(leader === undefined ? {} : { leader }),
    ...(detail === undefined ? {} : { detail }),
  }
}

function readLeader(fields: FieldReader): LeaderHint {
  const term = fields.uint64()
  return { term, node: fields.string(), address: fields.string() }
}

function errorNumber(code: ErrorCode | undefined): number {
  return code === undefined ? 0 : errorByCode(code).number
}

/** Returns a reader for the next bytes, after checking that the message really has that many. */
function readerOf(cursor: ChunkCursor, byteLength: number): FieldReader {
  if (byteLength > cursor.remaining) throw invalid('message is cut off')
  return new FieldReader(cursor.takeJoined(byteLength))
}

function readVersion(fields: FieldReader): void {
  const found = fields.uint8()
  if (found !== version) throw invalid(`version ${found}`)
}

function readCount(fields: FieldReader): number {
  readVersion(fields)
  readZero(fields.uint8())
  return fields.uint16()
}

function readZero(value: number): void {
  if (value !== 0) throw invalid('a reserved byte is not 0')
}

function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_REQUEST', detail)
}
