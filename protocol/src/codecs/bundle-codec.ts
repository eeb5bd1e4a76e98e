// Encodes and decodes bundles. A bundle is one item of `write` whose records have a delay or an
// idempotency key. Each record is its own batch, because it may be held, cancelled or deduplicated
// alone. For ordering and retries, the bundle counts as one batch of its producer. Big-endian:
//
//   bundle  = producer-id:uint64 epoch:uint16 base-sequence:uint32 length:uint32 count:uint16 *record *batch
//   record  = flags:uint8(1 after, 2 at, 4 keyed, 8 named, 16 recurring) [time:uint64] [key-hash payload-hash]
//             [name:string] [recurrence] length:uint32
//   recurrence = ttl:uint64 every:uint64 [cron:string zone:string]   ; ttl 0 is none; the strings follow if every is 0
//   receipt = error:uint16 duplicate:uint8 offset:int64 number:uint64 due:uint64   ; hashes: 16 bytes
//
// A bundle without a producer has the epoch 0xffff, and 0 as its producer id and sequence number. Versions that do
// not know such bundles refuse that epoch.
import { viewOf } from '../bytes/bytes.ts'
import { ChunkCursor } from '../bytes/chunk-cursor.ts'
import type { Chunks } from '../bytes/chunks.ts'
import { FieldReader, FieldWriter } from '../bytes/fields.ts'
import { heldLimits } from '../common/held-limits.ts'
import { type ErrorCode, errorByCode, errorByNumber } from '../errors/error.ts'
import { invalid, takeStated } from './session-head.ts'

/** The producer fields of a batch or bundle that has no producer, and so is not deduplicated by sequence number. */
export const noProducer = { producerId: -1, producerEpoch: -1, baseSequence: -1 } as const
const noProducerOnWire = { producerId: 0, producerEpoch: 0xffff, baseSequence: 0 } as const

export interface Bundle {
  /**
   * The producer's id. With -1, the partition remembers neither the bundle nor its receipts, and stores none of the
   * records after the first one that it refuses.
   */
  readonly producerId: number
  readonly producerEpoch: number
  /** The sequence number of the first record. Every record consumes a sequence number, even if it is refused. */
  readonly baseSequence: number
  /** The records. Their batches together must not exceed the size limit of one batch. */
  readonly records: readonly BundledRecord[]
}

/** The hashes of a record's idempotency key and of its payload, each as 32 hexadecimal digits. */
export interface IdempotencyHashes {
  readonly key: string
  readonly payload: string
}

export interface BundledRecord {
  /** A batch with exactly one record and no producer id. */
  readonly batch: Chunks
  readonly delay?: { readonly afterMs: number } | { readonly atMs: number } | undefined
  readonly idempotency?: IdempotencyHashes | undefined
  /**
   * The name of the timer that this record sets, which is also the record's key. Invariant: a record with a name has
   * either `delay` or `recurrence`, and has no `idempotency`.
   */
  readonly timer?: string | undefined
  /** Makes the timer a schedule, which appends a copy of the record at each tick. */
  readonly recurrence?: Recurrence | undefined
}

/** Says when a schedule ticks, and for how long after its scheduled time each tick's record may be delivered. */
export type Recurrence = (
  | { readonly cron: string; readonly timeZone: string }
  | { readonly everyMs: number }
) & { readonly ttlMs?: number | undefined }

/** The result for one record of a bundle. A retry gets the same receipt. */
export interface Receipt {
  /** If set, the record was not stored and never will be. */
  readonly error: ErrorCode | undefined
  /** If true, the other fields describe an earlier send with the same idempotency key. */
  readonly duplicate: boolean
  /** The record's offset, or -1 while it is delayed. */
  readonly offset: number
  /** Identifies a delayed record in its partition. It is 0 if the record was never delayed. */
  readonly number: number
  /**
   * The time at which the record is due. For a record that was never delayed, it is the time at which it was
   * stored.
   */
  readonly dueMs: number
}

const [flagAfter, flagAt, flagKeyed, flagNamed, flagRecurring] = [1, 2, 4, 8, 16]
const headBytes = 18
export const receiptBytes: number = 27

export function encodeBundle(bundle: Bundle): Chunks {
  const fields = new FieldWriter(headBytes + 2 + 45 * bundle.records.length)
  const sender = bundle.producerId === -1 ? noProducerOnWire : bundle
  fields.uint64(sender.producerId)
  fields.uint16(sender.producerEpoch)
  fields.uint32(sender.baseSequence)
  fields.uint32(0)
  fields.list(bundle.records, writeRecord)
  const head = fields.finish()
  viewOf(head).setUint32(headBytes - 4, head.byteLength - headBytes)
  const pieces = [head, ...bundle.records.flatMap(({ batch }) => batch.pieces)]
  return { pieces, byteLength: pieces.reduce((sum, piece) => sum + piece.byteLength, 0) }
}

function writeRecord(fields: FieldWriter, record: BundledRecord): void {
  const { batch, delay, idempotency, timer, recurrence } = record
  const ofDelay = delay && ('afterMs' in delay ? flagAfter : flagAt)
  const ofTimer = (timer === undefined ? 0 : flagNamed) | (recurrence ? flagRecurring : 0)
  fields.uint8((ofDelay ?? 0) | (idempotency ? flagKeyed : 0) | ofTimer)
  if (delay !== undefined) fields.uint64('afterMs' in delay ? delay.afterMs : delay.atMs)
  if (idempotency !== undefined) {
    fields.hex128(idempotency.key)
    fields.hex128(idempotency.payload)
  }
  if (timer !== undefined) fields.string(timer)
  if (recurrence !== undefined) writeRecurrence(fields, recurrence)
  fields.uint32(batch.byteLength)
}

export function writeRecurrence(fields: FieldWriter, recurrence: Recurrence): void {
  fields.uint64(recurrence.ttlMs ?? 0)
  fields.uint64('everyMs' in recurrence ? recurrence.everyMs : 0)
  if ('everyMs' in recurrence) return
  fields.string(recurrence.cron)
  fields.string(recurrence.timeZone)
}

export function readRecurrence(fields: FieldReader): Recurrence {
  const [ttlMs, everyMs] = [fields.uint64() || undefined, fields.uint64()]
  if (everyMs > 0) return { everyMs, ttlMs }
  return { cron: fields.string(), timeZone: fields.string(), ttlMs }
}

/** Decodes a bundle, or throws QUORATE_INVALID_REQUEST. The batches are unvalidated views of `bytes`. */
export function decodeBundle(bytes: Chunks): Bundle {
  const cursor = new ChunkCursor(bytes)
  const head = FieldReader.of(takeStated(cursor, headBytes))
  const [producerId, producerEpoch, baseSequence] = [head.uint64(), head.uint16(), head.uint32()]
  const hasProducer =
    producerEpoch !== noProducerOnWire.producerEpoch || producerId + baseSequence > 0
  if (hasProducer && (producerEpoch > 0x7fff || baseSequence > 0x7fff_ffff))
    throw invalid('epoch or sequence of a bundle')
  const fields = FieldReader.of(takeStated(cursor, head.uint32()))
  const records = fields.list(() => readRecord(fields, cursor), heldLimits.bundleRecords)
  if (records.length === 0) throw invalid('a bundle without records')
  if (fields.remaining + cursor.remaining > 0)
    throw invalid('bytes after the last record of a bundle')
  return hasProducer
    ? { producerId, producerEpoch, baseSequence, records }
    : { ...noProducer, records }
}

function readRecord(fields: FieldReader, batches: ChunkCursor): BundledRecord {
  const flags = fields.uint8()
  const ofDelay = flags & ~(flagKeyed | flagNamed | flagRecurring)
  if (ofDelay > flagAt) throw invalid(`flags ${flags}`)
  let delay: BundledRecord['delay']
  if (ofDelay === flagAfter) delay = { afterMs: fields.uint64() }
  if (ofDelay === flagAt) delay = { atMs: fields.uint64() }
  const idempotency =
    flags & flagKeyed ? { key: fields.hex128(), payload: fields.hex128() } : undefined
  const timer = flags & flagNamed ? fields.string() : undefined
  const recurrence = flags & flagRecurring ? readRecurrence(fields) : undefined
  const isValid =
    timer === undefined
      ? recurrence === undefined
      : idempotency === undefined && (delay === undefined) !== (recurrence === undefined)
  if (!isValid) throw invalid(`flags ${flags}`)
  return { delay, idempotency, timer, recurrence, batch: takeStated(batches, fields.uint32()) }
}

export function writeReceipt(fields: FieldWriter, receipt: Receipt): void {
  fields.uint16(receipt.error === undefined ? 0 : errorByCode(receipt.error).number)
  fields.uint8(receipt.duplicate ? 1 : 0)
  fields.int64(receipt.offset)
  fields.uint64(receipt.number)
  fields.uint64(receipt.dueMs)
}

export function readReceipt(fields: FieldReader): Receipt {
  const error = fields.uint16()
  return {
    error: error === 0 ? undefined : (errorByNumber(error) ?? 'QUORATE_INTERNAL'),
    duplicate: fields.uint8() !== 0,
    offset: fields.int64(),
    number: fields.uint64(),
    dueMs: fields.uint64(),
  }
}
