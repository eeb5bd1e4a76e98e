// Implements one call of `send`: checks its options, encodes the record and settles the promise. The bytes
// are copied when the call is made, so changing the value afterwards has no effect. `ProducerCore` holds the
// record until it is settled.

import { isDate } from 'node:util/types'
import {
  expiryHeader,
  expiryOf,
  neverMs,
  type QuorateError,
  type RecordHeader,
  type RecordInput,
} from '@quorate/protocol'
import {
  delayedId,
  idempotencyHashes,
  type Recurrence,
  relativeDelay,
  type SendTerms,
  type StoredForm,
  storedForm,
  timerKey,
  ttlMsOf,
} from '@quorate/protocol/private'
import {
  checkSignal,
  invalid,
  isGiven,
  isObject,
  shown,
  timeMs,
  wholeNumber,
} from '../common/arguments.ts'
import { type Duration, durationMs } from '../common/duration.ts'
import { checkOptions, type KnownOptions } from '../common/options.ts'
import { warnOnce } from '../common/warning.io.ts'
import type { Entry, PendingRecord, TopicReceipt } from '../core/producer/batch.ts'
import type { ProducerCore } from '../core/producer/producer-core.ts'
import { releaseBytes, takeBytes } from '../records/bytes.ts'
import { encodeValue, isTombstoneCodec } from '../records/codec.ts'
import { isPassedOn } from '../records/passed-on-headers.ts'
import type { Key, Topic } from '../records/topic.ts'

/** Options of `producer.send`. */
export interface SendOptions {
  /**
   * The record's key, which overrides the topic's `key` function. Records with the same key go to the
   * same partition, and stay in order.
   */
  readonly key?: Key
  /** Sends the record to this partition, whatever its key. By default the key selects the partition. */
  readonly partition?: number
  /** The record's timestamp, as a `Date` or in milliseconds since 1970. Default: the current time. */
  readonly timestamp?: Date | number
  /**
   * The record's headers. You may pass on the headers of a record that you have read. Those that the
   * library added to that record (`q-expires-at`, `q-origin` and `q-dead-…`) are left out, so only
   * `ttl` sets a new expiry. A `q-expires-at` in any other object than the record's own `headers`
   * causes a process warning, because the client cannot know whether you have copied or set it.
   */
  readonly headers?: Readonly<Record<string, string | Uint8Array>>
  /**
   * Deduplicates sends: only one record is stored for each idempotency key, whichever process sends it.
   * A repeated send resolves with the first record's position and `duplicate: true`. If its value or
   * key differs, it rejects with QUORATE_IDEMPOTENCY_MISMATCH.
   *
   * The record's partition remembers the idempotency key for the topic's `idempotencyWindow`, counted
   * from the first send or from the end of its delay. Repeated sends do not extend that time.
   */
  readonly idempotencyKey?: string
  /**
   * The record's time to live, counted from the send or from the end of its delay. An expired record is
   * not delivered. By default a record never expires.
   */
  readonly ttl?: Duration
  /**
   * Aborting this signal rejects the call with the signal's reason. If the reason is an object, it gets
   * an `outcome` field: `'not-applied'` if the record was withdrawn, or `'unknown'` if it is in a batch
   * that may still be stored.
   */
  readonly signal?: AbortSignal
}

/** The position at which `producer.send` has stored a record. */
export interface SendResult {
  /** The partition that holds the record. */
  readonly partition: number
  /**
   * The record's offset in its partition. It is -1 if the record is stored but its offset is no longer
   * known, or if the send is a duplicate of a delayed record that has no offset yet.
   */
  readonly offset: number
  /** True if an earlier send with the same idempotency key had already stored the record. */
  readonly duplicate: boolean
}

/** Options of `producer.send` for a record that is delivered later. */
export interface DelayedSendOptions extends SendOptions {
  /**
   * Hides the record from readers for this long, or until this `Date` on the cluster's clock. The delay
   * can be up to 10 years, whatever the topic's retention. A `Date` in the past makes the record due immediately.
   */
  readonly delay: Duration | Date
  /**
   * Names the delayed record, in up to 256 bytes, so that you can replace, look up and cancel it by that name. The
   * send replaces a pending timer of the same name in the topic. The name is also the record's key, so `timer`
   * cannot be combined with `partition`, `idempotencyKey` or a different `key`.
   */
  readonly timer?: string
}

/** The result of a `producer.send` with a `delay`, or of `producer.schedule`. The record has no offset until it is due. */
export interface DelayedSendResult {
  /** The id to pass to `producer.cancel`. It has a different format from the `id` of a message. */
  readonly id: string
  /** The time at which the record becomes visible to readers, on the cluster's clock. For a schedule, its next tick. */
  readonly deliverAt: Date
  /**
   * True if an earlier send with the same idempotency key had already stored the record, or if the schedule already
   * had this definition.
   */
  readonly duplicate: boolean
}

const known: KnownOptions<DelayedSendOptions> = {
  key: true,
  partition: true,
  timestamp: true,
  headers: true,
  signal: true,
  delay: true,
  idempotencyKey: true,
  ttl: true,
  timer: 'exact',
}
const noHeaders: readonly RecordHeader[] = []

/** The validated name and recurrence of a schedule. */
export interface ScheduleTerms {
  readonly timer: string
  readonly recurrence: Recurrence
}

export class EncodedRecord {
  readonly topic: string
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  /** Tracing may replace the headers before the record is given to the core. */
  headers: readonly RecordHeader[]
  declare tracedHeaders?: readonly RecordHeader[]
  readonly timestampMs: number
  readonly partition: number | undefined
  readonly terms: SendTerms | undefined
  readonly isCopy: boolean

  constructor(
    topic: Topic<never, unknown>,
    value: unknown,
    options: SendOptions,
    nowMs: number,
    schedule?: ScheduleTerms,
  ) {
    const { partition, timestamp, headers } = options
    const stored = (options as { readonly [storedForm]?: StoredForm })[storedForm]
    this.isCopy = stored !== undefined
    this.topic = topic.name
    const timer = schedule?.timer ?? timerOf(options)
    this.key =
      timer === undefined ? keyBytes(topic, value, options.key) : keyOfTimer(timer, options)
    if (value === null && this.key === null && isTombstoneCodec(topic.codec) && !this.isCopy)
      throw invalid(`a tombstone for ${topic.name} needs a key; pass it as the option \`key\``)
    this.value = valueBytes(topic, value)
    this.headers =
      stored?.headers ?? (isGiven(headers) ? headerList(headers, topic.name, options) : noHeaders)
    this.timestampMs = stored?.timestampMs ?? timeMs('timestamp', timestamp ?? nowMs)
    this.partition = isGiven(partition) ? wholeNumber('partition', partition) : undefined
    this.terms = schedule ?? sendTerms(options, this, timer)
    if (this.headers.length > 0) warnIfExpired(this, nowMs)
  }
}

export class Send extends EncodedRecord implements PendingRecord {
  #resolve: (result: SendResult | DelayedSendResult) => void
  #reject: (error: unknown) => void
  /** Removes the abort listener. It is undefined for a send without a signal, to save allocating a closure. */
  readonly #unlisten: (() => void) | undefined
  #core: ProducerCore | undefined
  #entry: Entry | undefined
  #ended = false

  constructor(
    topic: Topic<never, unknown>,
    value: unknown,
    options: SendOptions,
    nowMs: number,
    resolve: (result: SendResult | DelayedSendResult) => void,
    reject: (error: unknown) => void,
    schedule?: ScheduleTerms,
  ) {
    super(topic, value, options, nowMs, schedule)
    this.#resolve = resolve
    this.#reject = reject
    if (isGiven(options.signal)) this.#unlisten = this.#listen(options.signal)
  }

  /** Calls one of the two functions just before the promise of the send is settled. They must not throw. */
  observe(
    resolving: (result: SendResult | DelayedSendResult) => void,
    rejecting: (error: unknown) => void,
  ): void {
    const [resolve, reject] = [this.#resolve, this.#reject]
    this.#resolve = (result) => {
      resolving(result)
      resolve(result)
    }
    this.#reject = (error) => {
      rejecting(error)
      reject(error)
    }
  }

  start(core: ProducerCore): void {
    if (this.#ended) return
    this.#core = core
    this.#entry = core.send(this)
  }

  settled(
    error: QuorateError | undefined,
    partition: number,
    offset: number,
    receipt?: TopicReceipt,
  ): void {
    if (!this.#end()) return
    // Only now is the core done with the bytes. It may still encode a record whose send was aborted.
    releaseBytes(this.key)
    releaseBytes(this.value)
    for (const { value } of this.headers) releaseBytes(value)
    if (error !== undefined) this.#reject(error)
    else this.#resolve(this.#result(partition, offset, receipt))
  }

  #result(
    partition: number,
    offset: number,
    receipt: TopicReceipt | undefined,
  ): SendResult | DelayedSendResult {
    if (receipt === undefined) return { partition, offset, duplicate: false }
    const { topicId, number, dueMs, duplicate } = receipt
    if ((this.terms?.delay ?? this.terms?.recurrence) === undefined)
      return { partition, offset, duplicate }
    const id = delayedId({ topic: this.topic, topicId, partition, number })
    return { id, deliverAt: new Date(dueMs), duplicate }
  }

  fail(error: unknown): void {
    if (this.#end()) this.#reject(error)
  }

  #listen(signal: AbortSignal): () => void {
    const onAbort = (): void => {
      const takenBack = this.#entry === undefined || this.#core!.cancel(this.#entry)
      this.fail(abortReason(signal, takenBack))
    }
    signal.addEventListener('abort', onAbort, { once: true })
    return () => signal.removeEventListener('abort', onAbort)
  }

  /** Marks the send as ended. Returns false if it had already ended. */
  #end(): boolean {
    if (this.#ended) return false
    this.#ended = true
    this.#unlisten?.()
    return true
  }
}

export function checkSendOptions(options: SendOptions): void {
  checkOptions('send', options, known)
  checkSignal('send', options.signal)
}

/**
 * Returns the error for an aborted send: the signal's own reason, so that callers recognise it, with an
 * `outcome` field added. One signal may abort many sends, so once `outcome` is `'unknown'` for one of them,
 * it remains `'unknown'`.
 */
export function abortReason(signal: AbortSignal, takenBack: boolean): unknown {
  const reason = signal.reason as { outcome?: unknown } | null | undefined
  if (typeof reason === 'object' && reason !== null) {
    const outcome = takenBack && reason.outcome !== 'unknown' ? 'not-applied' : 'unknown'
    Reflect.set(reason, 'outcome', outcome)
  }
  return reason
}

/** Returns the name of the timer that a send sets. Without a delay the name is ignored, as in released versions. */
function timerOf({ timer, delay }: Partial<DelayedSendOptions>): string | undefined {
  if (!isGiven(timer)) return undefined
  if (isGiven(delay)) return timer
  const text = "send ignores the option 'timer' without 'delay', and sends the record at once"
  warnOnce(text, 'QUORATE_INVALID_ARGUMENT', text)
  return undefined
}

function keyOfTimer(timer: string, { key, partition, idempotencyKey }: SendOptions): Uint8Array {
  const given = isGiven(key) ? takeBytes('key', key) : null
  const bytes = timerKey(timer, { key: given, partition, idempotencyKey })
  releaseBytes(given)
  return bytes
}

function keyBytes(
  topic: Topic<never, unknown>,
  value: unknown,
  given: Key | undefined,
): Uint8Array | null {
  let key: unknown = given
  if (!isGiven(key)) {
    if (topic.key === undefined) return null
    try {
      key = topic.key(value as never)
    } catch (cause) {
      throw invalid(`the key function of ${topic.name} threw: ${textOf(cause)}`, cause)
    }
  }
  return isGiven(key) ? takeBytes('key', key) : null
}

function valueBytes(topic: Topic<never, unknown>, value: unknown): Uint8Array | null {
  let encoded: Uint8Array | string | null
  try {
    encoded = encodeValue(topic.codec, value)
  } catch (cause) {
    throw invalid(`cannot encode the value for ${topic.name}: ${textOf(cause)}`, cause)
  }
  if (encoded === null) return null
  return takeBytes(`the result of the codec of ${topic.name}`, encoded)
}

const textOf = (cause: unknown): string => (cause instanceof Error ? cause.message : String(cause))

function headerList(
  headers: Readonly<Record<string, string | Uint8Array>>,
  topic: string,
  { ttl }: SendOptions,
): RecordHeader[] {
  if (!isObject(headers)) {
    const detail = `headers are ${shown(headers)}, not an object whose values are strings or bytes`
    throw invalid(detail)
  }
  const list: RecordHeader[] = []
  for (const [key, value] of Object.entries<unknown>(headers)) {
    if (value === undefined) continue
    const header = { key, value: value === null ? null : takeBytes(`header '${key}'`, value) }
    if (!isPassedOn(header, headers, topic, isGiven(ttl))) list.push(header)
  }
  return list
}

/**
 * Warns if an expiry header that the program has set makes the record expire before it is due. With `ttl`
 * there is no warning, because `ttl` replaces that header.
 */
function warnIfExpired({ topic, headers, terms }: EncodedRecord, nowMs: number): void {
  const expiryMs = expiryOf(headers)
  if (expiryMs === neverMs || terms?.ttlMs !== undefined) return
  const delay = terms?.delay ?? { afterMs: 0 }
  const dueMs = 'atMs' in delay ? Math.max(delay.atMs, nowMs) : nowMs + delay.afterMs
  if (expiryMs > dueMs) return
  warnOnce(
    `expired ${topic}`,
    'QUORATE_INVALID_ARGUMENT',
    `a record for ${topic} expires before it is due, so nobody will receive it: its header ` +
      `${expiryHeader} is ${expiryMs} (${new Date(expiryMs).toJSON()}). ` +
      'Remove the header, or use the option `ttl`.',
  )
}

type Payload = Pick<RecordInput, 'key' | 'value'>

/** Returns the delay, name, idempotency and TTL of a send, or undefined if it has none of them. */
function sendTerms(
  options: Partial<DelayedSendOptions>,
  payload: Payload,
  timer: string | undefined,
): SendTerms | undefined {
  const { delay, idempotencyKey, ttl } = options
  if (!isGiven(delay) && !isGiven(idempotencyKey) && !isGiven(ttl)) return undefined
  return {
    delay: isGiven(delay) ? delayOf(delay) : undefined,
    timer,
    idempotency: isGiven(idempotencyKey) ? idempotencyHashes(idempotencyKey, payload) : undefined,
    ttlMs: isGiven(ttl) ? ttlMsOf(ttl, durationMs) : undefined,
  }
}

function delayOf(delay: Duration | Date): SendTerms['delay'] {
  if (isDate(delay)) {
    if (Number.isNaN(delay.getTime())) throw invalid('delay is an invalid Date')
    return { atMs: Math.max(delay.getTime(), 0) }
  }
  return relativeDelay(delay, durationMs)
}
