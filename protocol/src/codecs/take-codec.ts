// Encodes and decodes `take`, the long poll with which a session gets records for all its members. The records come
// last in a reply, uncompressed, in the format of record-codec.ts. A failed request gets a JSON `ErrorBody` instead
// of the reply below. Integers are big-endian.
//
//   take-request = head received:uint64 wait-ms:uint32                 ; head: session-head.ts
//   take-reply   = version:uint8(1) answer:uint64 count:uint32 *ended
//                  length:uint32 *delivery *record                     ; length of the deliveries
//   ended        = member:uint32 partition:uint32 term:uint32 token:uint64
//   delivery     = flags:uint8(1 batch, 2 ordered, 4 last, 8 isolated, 16 dedicated, 32 resets, 64 identity)
//                  [batch] member:uint32 token:uint64 attempt:uint32 [key-hash:uint32] [resets:uint32]
//                  [identity:string]
//   batch        = partition:uint32 term:uint32 base-offset:uint64 base-timestamp:int64
//                                                                      ; applies until the next one
import { ChunkCursor } from '../bytes/chunk-cursor.ts'
import { type Chunks, chunksOf, joinChunks } from '../bytes/chunks.ts'
import { FieldReader, FieldWriter } from '../bytes/fields.ts'
import { VarintReader } from '../bytes/varint.ts'
import { type DecodedRecord, type RecordHeader, readRecord } from '../records/record-codec.ts'
import { RecordPieces } from '../records/record-pieces.ts'
import type { WalkedBatch } from '../records/record-walk.ts'
import {
  invalid,
  readHead,
  readVersion,
  type SessionHead,
  writeHead,
  writeVersion,
} from './session-head.ts'

export interface TakeRequest extends SessionHead {
  /** The client has received every reply to `take` up to this reply number. */
  readonly received: number
  /** How long the node waits for a record if none is available. */
  readonly waitMs: number
}

/**
 * Identifies a run: a sequence of records with the same key that are leased to one member. The run ends when the
 * key becomes available to other members again. Later runs have a higher (`term`, `token`) pair.
 */
export interface RunName {
  readonly member: number
  readonly partition: number
  readonly term: number
  readonly token: number
}

export interface DeliveryFields extends RunName {
  /** The number of this attempt, starting at 1. */
  readonly attempt: number
  /**
   * The hash by which the group orders records. Records of a partition with the same hash are handled one after
   * another. It is undefined if the record needs no order.
   */
  readonly keyHash: number | undefined
  /** True if the record becomes a dead letter when this attempt fails. */
  readonly last: boolean
  /** True if the record may have crashed a consumer, so the member must not handle other records at the same time. */
  readonly isolated: boolean
  /**
   * True if the node has dedicated this member to one key with a long backlog, while other members handle the other
   * keys. The member should then fetch this topic's records only from this node.
   */
  readonly dedicated?: boolean
  /**
   * How many times a group reset has caused this record to be redelivered. The default is 0. It is sent only to
   * members that set `marks`.
   */
  readonly resets?: number | undefined
  /** The record's identity, which record-identity.ts defines. It is sent only to members that set `identities`. */
  readonly identity?: string | undefined
}

export interface TakenRecord extends DeliveryFields {
  readonly record: DecodedRecord
  /** The number of bytes that the record counts against the member's prefetch credit. */
  readonly byteLength: number
}

export interface TakeReply {
  /** The number of this reply. A session's replies, including empty ones, are numbered from 1. */
  readonly answer: number
  /**
   * The leases that have ended. Each item names a run (see `RunName`), and cancels it and all earlier runs of the
   * same member in the same partition.
   */
  readonly ended: readonly RunName[]
  readonly records: readonly TakenRecord[]
}

const [flagBatch, flagOrdered, flagLast, flagIsolated, flagDedicated] = [1, 2, 4, 8, 16]
const [flagResets, flagIdentity] = [32, 64]
const deliveryBytesMax = 45
/** The sizes of a reply's fields before `ended`, and of one item of `ended`. */
const [replyHeadBytes, runNameBytes] = [13, 20]

export function encodeTakeRequest(request: TakeRequest): Uint8Array {
  const fields = new FieldWriter(64 + 16 * request.credits.length)
  writeHead(fields, request)
  fields.uint64(request.received)
  fields.uint32(request.waitMs)
  return fields.finish()
}

/** Decodes a `take` request. Throws QUORATE_INVALID_REQUEST if it is malformed. */
export function decodeTakeRequest(bytes: Chunks): TakeRequest {
  const fields = new FieldReader(joinChunks(bytes))
  const request = { ...readHead(fields), received: fields.uint64(), waitMs: fields.uint32() }
  if (fields.remaining !== 0) throw invalid('bytes after the request')
  return request
}

/** Builds one reply. Records that are adjacent in their batch are sent as one piece. */
export class TakeReplyWriter {
  readonly #deliveries = new FieldWriter(256)
  readonly #pieces: Uint8Array[] = []
  #batch: WalkedBatch | undefined
  #from = 0
  #to = 0
  #byteLength = 0
  #baseTimestampMs = 0

  /** An upper bound for the size of the deliveries and records added so far. */
  get byteLength(): number {
    return this.#byteLength
  }

  /**
   * Adds the record at `offset` to the reply. The caller may reuse `delivery` afterwards. All records of one batch
   * must have the same partition and term.
   */
  add(delivery: DeliveryFields, batch: WalkedBatch, offset: number): void {
    const fields = this.#deliveries
    const { keyHash, resets, identity } = delivery
    // A member adds each record's delta to the base. With append times, the base therefore changes within a batch.
    const baseTimestampMs = batch.baseTimestampOf(offset)
    const isNew = batch !== this.#batch || baseTimestampMs !== this.#baseTimestampMs
    this.#baseTimestampMs = baseTimestampMs
    const ofAttempt = (delivery.last ? flagLast : 0) | (delivery.isolated ? flagIsolated : 0)
    const ofKey =
      (keyHash === undefined ? 0 : flagOrdered) | (delivery.dedicated ? flagDedicated : 0)
    const ofMark = (resets ? flagResets : 0) | (identity ? flagIdentity : 0)
    fields.uint8((isNew ? flagBatch : 0) | ofKey | ofAttempt | ofMark)
    if (isNew) {
      fields.uint32(delivery.partition)
      fields.uint32(delivery.term)
      fields.uint64(batch.baseOffset)
      fields.int64(baseTimestampMs)
    }
    fields.uint32(delivery.member)
    fields.uint64(delivery.token)
    fields.uint32(delivery.attempt)
    if (keyHash !== undefined) fields.uint32(keyHash >>> 0)
    if (resets) fields.uint32(resets)
    if (identity) fields.string(identity)
    const from = batch.positionOf(offset)
    if (batch !== this.#batch || from !== this.#to) {
      this.#endPiece()
      this.#batch = batch
      this.#from = from
    }
    this.#to = batch.positionOf(offset + 1)
    const markBytes = (resets ? 4 : 0) + (identity ? 2 + identity.length : 0)
    this.#byteLength += deliveryBytesMax + markBytes + this.#to - from
  }

  finish(answer: number, ended: readonly RunName[]): Chunks {
    this.#endPiece()
    const deliveries = this.#deliveries.finish()
    const head = new FieldWriter(replyHeadBytes + runNameBytes * ended.length + 4)
    writeVersion(head)
    head.uint64(answer)
    head.uint32(ended.length)
    for (const run of ended) writeRunName(head, run)
    head.uint32(deliveries.byteLength)
    if (this.#batch === undefined) return chunksOf(head.finish())
    const pieces = [head.finish(), deliveries].concat(this.#pieces)
    return { pieces, byteLength: pieces.reduce((sum, piece) => sum + piece.byteLength, 0) }
  }

  #endPiece(): void {
    if (this.#batch !== undefined)
      this.#pieces.push(this.#batch.bytes.subarray(this.#from, this.#to))
  }
}

function writeRunName(fields: FieldWriter, run: RunName): void {
  fields.uint32(run.member)
  fields.uint32(run.partition)
  fields.uint32(run.term)
  fields.uint64(run.token)
}

/**
 * Decodes the reply to `take`, or throws a QuorateError. A record's value is a view of `bytes`, unless the record
 * spans several pieces.
 */
export function decodeTakeReply(bytes: Chunks | Uint8Array): TakeReply {
  const cursor = new ChunkCursor(bytes)
  const head = nextFields(cursor, replyHeadBytes)
  readVersion(head)
  const answer = head.uint64()
  const count = head.uint32()
  const fields = nextFields(cursor, count * runNameBytes + 4)
  const ended: RunName[] = []
  for (let left = count; left > 0; left -= 1) {
    const [member, partition] = [fields.uint32(), fields.uint32()]
    ended.push({ member, partition, term: fields.uint32(), token: fields.uint64() })
  }
  const length = fields.uint32()
  if (length > cursor.remaining) throw invalid('message is cut off')
  const deliveries = nextFields(cursor, length)
  const records = readRecords(deliveries, new RecordPieces(cursor.take(cursor.remaining)))
  return { answer, ended, records }
}

/** Returns a reader of the next `byteLength` bytes. If fewer remain, the reader throws at their end. */
function nextFields(cursor: ChunkCursor, byteLength: number): FieldReader {
  return FieldReader.of(cursor.take(Math.min(byteLength, cursor.remaining)))
}

interface BatchOfReply {
  readonly partition: number
  readonly term: number
  readonly baseOffset: number
  readonly baseTimestampMs: number
}

function readRecords(fields: FieldReader, pieces: RecordPieces): TakenRecord[] {
  const records: TakenRecord[] = []
  let batch: BatchOfReply | undefined
  while (fields.remaining > 0) {
    const flags = fields.uint8()
    if (flags >= 2 * flagIdentity) throw invalid(`flags ${flags}`)
    if ((flags & flagBatch) !== 0) {
      batch = {
        partition: fields.uint32(),
        term: fields.uint32(),
        baseOffset: fields.uint64(),
        baseTimestampMs: fields.int64(),
      }
    } else if (batch === undefined) throw invalid('a record without its batch')
    records.push(new ArrivedDelivery(flags, fields, batch, pieces.next()))
  }
  if (!pieces.isAtEnd) throw invalid('bytes after the last record')
  return records
}

/**
 * One delivery of a reply. It is a class, because V8 allocates an object literal in the old generation from the moment
 * that most of its instances survive a collection, as prefetched records can. There they would keep their buffers alive.
 */
class ArrivedDelivery implements TakenRecord {
  readonly partition: number
  readonly term: number
  readonly member: number
  readonly token: number
  readonly attempt: number
  readonly keyHash: number | undefined
  readonly resets: number | undefined
  readonly identity: string | undefined
  readonly last: boolean
  readonly isolated: boolean
  readonly dedicated: boolean
  readonly record: DecodedRecord
  readonly byteLength: number

  constructor(flags: number, fields: FieldReader, batch: BatchOfReply, stored: VarintReader) {
    const from = stored.position
    this.partition = batch.partition
    this.term = batch.term
    this.member = fields.uint32()
    this.token = fields.uint64()
    this.attempt = fields.uint32()
    this.keyHash = (flags & flagOrdered) === 0 ? undefined : fields.uint32() | 0
    this.resets = (flags & flagResets) === 0 ? undefined : fields.uint32()
    this.identity = (flags & flagIdentity) === 0 ? undefined : fields.string()
    this.last = (flags & flagLast) !== 0
    this.isolated = (flags & flagIsolated) !== 0
    this.dedicated = (flags & flagDedicated) !== 0
    const { baseOffset, baseTimestampMs } = batch
    const record = readRecord(stored, baseOffset, baseTimestampMs, manyHeaders)
    this.record =
      record.headers.length < manyHeaders
        ? new ArrivedRecord(record)
        : withLazyHeaders(record, stored.bytes, from)
    this.byteLength = stored.position - from
  }
}

/**
 * A record with this many headers decodes them each time they are read. A member limits the encoded size of what it
 * prefetches, and decoded headers take up to a hundred times as much.
 */
const manyHeaders = 256

function withLazyHeaders(record: DecodedRecord, bytes: Uint8Array, from: number): DecodedRecord {
  const { offset, timestampMs, key, value } = record
  return {
    ...{ offset, timestampMs, key, value },
    get headers() {
      return readRecord(new VarintReader(bytes, from), 0, 0).headers
    },
  }
}

/** The record of an `ArrivedDelivery`, which is a class for the same reason. */
class ArrivedRecord implements DecodedRecord {
  readonly offset: number
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]

  constructor(record: DecodedRecord) {
    this.offset = record.offset
    this.timestampMs = record.timestampMs
    this.key = record.key
    this.value = record.value
    this.headers = record.headers
  }
}
