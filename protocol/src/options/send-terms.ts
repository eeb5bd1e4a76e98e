// The rules for a record's delay, name, time to live and idempotency key. The client library and the operation `send`
// both apply them, so that it makes no difference which of the two has sent a record.
import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import type { BundledRecord, IdempotencyHashes } from '../codecs/bundle-codec.ts'
import { heldLimits } from '../common/held-limits.ts'
import { maxBatchBytes } from '../common/limits.ts'
import { invalid, lastTimeMs, shown } from '../errors/arguments.ts'
import { QuorateError } from '../errors/error.ts'
import { expiryHeaderBytes, withExpiry } from '../records/expiry.ts'
import { batchHeaderBytes } from '../records/record-batch.ts'
import { type RecordInput, recordByteLength } from '../records/record-codec.ts'

/** The options of a send that need cluster time: a delay, an idempotency key or a time to live. */
export interface SendTerms extends Omit<BundledRecord, 'batch'> {
  readonly ttlMs?: number | undefined
}

/**
 * The size limit of a bundle that contains a delayed record. A larger record gets a bundle of its own. The
 * limit is small because the leader reads the whole bundle each time one of its records falls due.
 */
export const delayedBundleBytesMax: number = 32 * 1024

/** The longest delay. It is ten years including their leap days, so that the same date in ten years is allowed. */
export const delayMsMax: number = 3653 * 86_400_000

/**
 * A timer that a transaction sends with this due time cancels the timer of its name at the commit, and is itself never
 * delivered. No delay reaches this time, and nodes that do not know its meaning refuse it as too long.
 */
export const cancellingDueMs: number = Number.MAX_SAFE_INTEGER

/** Converts the option `name` to milliseconds, or throws QUORATE_INVALID_ARGUMENT. */
export type ToMs<Duration> = (name: string, duration: Duration) => number

export function ttlMsOf<Duration>(ttl: Duration, toMs: ToMs<Duration>): number {
  const ttlMs = toMs('ttl', ttl)
  if (ttlMs > 0) return ttlMs
  throw invalid(
    'ttl is 0, so the record would expire at once; leave ttl out if it should never expire',
  )
}

export function relativeDelay<Duration>(delay: Duration, toMs: ToMs<Duration>): SendTerms['delay'] {
  // A delay that does not fit into a request is clamped. It still exceeds `delayMsMax`, so
  // the leader refuses it.
  if (Number.isFinite(delay) && Number(delay) > lastTimeMs) return { afterMs: lastTimeMs }
  return { afterMs: Math.min(toMs('delay', delay), lastTimeMs) }
}

export interface TimedRecord {
  readonly record: RecordInput
  readonly delay: SendTerms['delay']
}

/**
 * Converts a record's time to live into its expiry header. `nowMs` is cluster time, and `ageMs` is how long ago the
 * record was sent.
 */
export function timedRecord(
  record: RecordInput,
  terms: SendTerms | undefined,
  nowMs: number,
  ageMs: number,
): TimedRecord {
  const delay = terms?.delay
  const ttlMs = terms?.ttlMs
  if (ttlMs === undefined) return { record, delay }
  if (delay === undefined) return { record: withExpiry(record, nowMs - ageMs + ttlMs), delay }
  // Convert the delay to an absolute time. The leader counts a relative delay from the record's arrival,
  // which retries can postpone, so the record could expire before it is due.
  const dueMs = 'atMs' in delay ? delay.atMs : nowMs + delay.afterMs
  const atMs = Math.ceil(Math.max(dueMs, nowMs))
  return { record: withExpiry(record, atMs + ttlMs), delay: { atMs } }
}

/** Returns the record's size, including the header that will carry its time to live. */
export function sizeOf(record: RecordInput & { readonly terms?: SendTerms | undefined }): number {
  const ttlMs = record.terms?.ttlMs ?? record.terms?.recurrence?.ttlMs
  return recordByteLength(record) + (ttlMs === undefined ? 0 : expiryHeaderBytes)
}

/** Returns an error if a record of this size does not fit into a batch of `bytesMax`. */
export function sizeRefusal(
  sizeBytes: number,
  bytesMax: number = maxBatchBytes,
): QuorateError | undefined {
  const most = bytesMax - batchHeaderBytes
  if (sizeBytes <= most) return undefined
  return new QuorateError(
    'QUORATE_RECORD_TOO_LARGE',
    `it needs ${sizeBytes} bytes, and the limit is ${most}`,
  )
}

/** The advice for a record that is too large for HTTP or a plain NATS request, whatever its topic allows. */
export const largeRecordAdvice =
  'only the Node.js client library, the quorate command and Kafka clients can send records above 960 KiB'

const hashDigits = 32

/**
 * Hashes an idempotency key and the record's content. Never change these hashes: partitions store both,
 * and the hash of the key can select the partition.
 */
export function idempotencyHashes(
  name: string,
  { key, value }: Pick<RecordInput, 'key' | 'value'>,
): IdempotencyHashes {
  const payload = createHash('sha256').update(`${key?.length ?? -1} ${value?.length ?? -1} `)
  if (key !== null) payload.update(key)
  if (value !== null) payload.update(value)
  return {
    key: idempotencyKeyHash(name),
    payload: payload.digest('hex').slice(0, hashDigits),
  }
}

export function idempotencyKeyHash(name: string): string {
  return hashOf(checkedName('idempotencyKey', name))
}

function checkedName(option: string, name: unknown): string {
  if (typeof name !== 'string' || name === '')
    throw invalid(`${option} is ${shown(name)}, not a non-empty string`)
  // UTF-8 encodes every unpaired surrogate as the same bytes, so two different names would collide.
  if (/\p{Surrogate}/u.test(name)) {
    throw invalid(
      `${option} ${shown(name)} contains an unpaired surrogate, so it is not valid Unicode`,
    )
  }
  return name
}

function hashOf(name: string): string {
  return createHash('sha256').update(name).digest('hex').slice(0, hashDigits)
}

/** Returns the name of a timer, or throws QUORATE_INVALID_ARGUMENT if `given` is not a valid one. */
export function timerName(given: unknown): string {
  const name = checkedName('timer', given)
  const sizeBytes = Buffer.byteLength(name)
  if (sizeBytes <= heldLimits.timerNameBytes) return name
  throw invalid(
    `timer ${shown(name)} has ${sizeBytes} bytes, but a name can have at most ${heldLimits.timerNameBytes}`,
  )
}

/** Returns the hash under which a partition indexes a timer's name. Never change it, because partitions store it. */
export function timerHash(name: string): string {
  return hashOf(name)
}

/** The options of a send that could conflict with a timer's name. Null means that an option is not given. */
interface KeyOptions {
  readonly key?: Uint8Array | null | undefined
  readonly partition?: unknown
  readonly idempotencyKey?: unknown
}

const encoder = new TextEncoder()

/**
 * Returns the key of a timer's record, which is its name. Throws QUORATE_INVALID_ARGUMENT if the name is invalid or
 * conflicts with another option.
 */
export function timerKey(given: unknown, options: KeyOptions): Uint8Array {
  const name = timerName(given)
  const { key, partition, idempotencyKey } = options
  if ((partition ?? undefined) !== undefined)
    throw invalid('timer cannot be combined with partition, because the name selects the partition')
  if ((idempotencyKey ?? undefined) !== undefined) {
    throw invalid(
      'timer cannot be combined with idempotencyKey, because a repeated send replaces the timer',
    )
  }
  const bytes = encoder.encode(name)
  if (!key || Buffer.compare(key, bytes) === 0) return bytes
  throw invalid(
    `timer ${shown(name)} is also the record's key, so it cannot be combined with a different key`,
  )
}

/**
 * Returns the partition of a record that has an idempotency key but no key. Every send with the same idempotency key
 * must reach the partition that remembers it.
 */
export function partitionForIdempotency({ key }: IdempotencyHashes, partitions: number): number {
  return Number.parseInt(key.slice(-8), 16) % partitions
}
