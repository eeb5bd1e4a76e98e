// One call of `send`: the encoded record, and the way back to the promise. Its bytes are taken when
// the call is made, so that changing the value afterwards changes nothing. Made in producer.ts,
// held by core/producer-core.ts until it is settled.
import type { QuorateError, RecordHeader } from '@quorate/protocol'
import { checkSignal, invalid, isGiven, shown, timeMs, wholeNumber } from './arguments.ts'
import { takeBytes } from './bytes.ts'
import { givesNewMemory } from './codec.ts'
import type { Entry, PendingRecord } from './core/batch.ts'
import type { ProducerCore } from './core/producer-core.ts'
import type { KnownOptions } from './options.ts'
import { checkOptions } from './options.ts'
import type { Key, Topic } from './topic.ts'

export interface SendOptions {
  /** Overrides the key function of the topic. Records of one key go to one partition, in order. */
  readonly key?: Key
  /** Overrides the key's partition. */
  readonly partition?: number
  /** Default now. */
  readonly timestamp?: Date | number
  readonly headers?: Readonly<Record<string, string | Uint8Array>>
  /**
   * Gives the call up: it rejects with the signal's reason. If that is an object, its `outcome` says
   * what became of the record: `'not-applied'` when it was taken back, `'unknown'` when it is in a
   * batch that may still be stored.
   */
  readonly signal?: AbortSignal
}

export interface SendResult {
  readonly partition: number
  /** -1 if the record is in the log and its offset is not known any more. */
  readonly offset: number
  /** An earlier `send` with the same idempotency key had stored the record. */
  readonly duplicate: boolean
}

const known: KnownOptions<SendOptions> = {
  key: true,
  partition: true,
  timestamp: true,
  headers: true,
  signal: true,
}
const noHeaders: readonly RecordHeader[] = []

export class EncodedRecord {
  readonly topic: string
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
  readonly timestampMs: number
  readonly partition: number | undefined

  constructor(topic: Topic<never, unknown>, value: unknown, options: SendOptions, nowMs: number) {
    const { partition, timestamp, headers } = options
    this.topic = topic.name
    this.key = keyBytes(topic, value, options.key)
    this.value = valueBytes(topic, value)
    this.headers = isGiven(headers) ? headerList(headers) : noHeaders
    this.timestampMs = timeMs('timestamp', timestamp ?? nowMs)
    this.partition = isGiven(partition) ? wholeNumber('partition', partition) : undefined
  }
}

export class Send extends EncodedRecord implements PendingRecord {
  readonly #resolve: (result: SendResult) => void
  readonly #reject: (error: unknown) => void
  readonly #signal: AbortSignal | undefined
  #core: ProducerCore | undefined
  #entry: Entry | undefined
  #ended = false

  constructor(
    topic: Topic<never, unknown>,
    value: unknown,
    options: SendOptions,
    nowMs: number,
    resolve: (result: SendResult) => void,
    reject: (error: unknown) => void,
  ) {
    super(topic, value, options, nowMs)
    this.#resolve = resolve
    this.#reject = reject
    this.#signal = options.signal ?? undefined
    this.#signal?.addEventListener('abort', this.#onAbort, { once: true })
  }

  start(core: ProducerCore): void {
    if (this.#ended) return
    this.#core = core
    this.#entry = core.send(this)
  }

  settled(error: QuorateError | undefined, partition: number, offset: number): void {
    if (error !== undefined) this.fail(error)
    else if (this.#end()) this.#resolve({ partition, offset, duplicate: false })
  }

  fail(error: unknown): void {
    if (this.#end()) this.#reject(error)
  }

  readonly #onAbort = (): void => {
    const takenBack = this.#entry === undefined || this.#core!.cancel(this.#entry)
    this.fail(abortReason(this.#signal!, takenBack))
  }

  /** False when the promise is settled already. */
  #end(): boolean {
    if (this.#ended) return false
    this.#ended = true
    this.#signal?.removeEventListener('abort', this.#onAbort)
    return true
  }
}

/** What `send` is given, before anything is done with it. */
export function checkSendOptions(options: SendOptions): void {
  checkOptions('send', options, known)
  checkSignal('send', options.signal)
}

/**
 * The reason itself, so that callers know it again, with the outcome as every error of `send` has
 * it. One signal may end many sends: then it is unknown as soon as it is for one of them.
 */
export function abortReason(signal: AbortSignal, takenBack: boolean): unknown {
  const reason = signal.reason as { outcome?: unknown } | null | undefined
  if (typeof reason === 'object' && reason !== null) {
    const outcome = takenBack && reason.outcome !== 'unknown' ? 'not-applied' : 'unknown'
    Reflect.set(reason, 'outcome', outcome)
  }
  return reason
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
      throw invalid(`key of a value for ${topic.name}: ${textOf(cause)}`, cause)
    }
  }
  return isGiven(key) ? takeBytes('key', key) : null
}

function valueBytes(topic: Topic<never, unknown>, value: unknown): Uint8Array | null {
  let encoded: Uint8Array | null
  try {
    encoded = topic.codec.encode(value)
  } catch (cause) {
    throw invalid(`value for ${topic.name}: ${textOf(cause)}`, cause)
  }
  if (encoded === null || givesNewMemory(topic.codec)) return encoded
  return takeBytes(`value for ${topic.name}: what the codec gives`, encoded)
}

const textOf = (cause: unknown): string => (cause instanceof Error ? cause.message : String(cause))

function headerList(headers: Readonly<Record<string, string | Uint8Array>>): RecordHeader[] {
  const isPlain = Object.prototype.toString.call(headers) === '[object Object]'
  if (!isPlain) {
    const detail = `headers are ${shown(headers)}, not an object of names with text or bytes`
    throw invalid(detail)
  }
  const list: RecordHeader[] = []
  for (const [key, value] of Object.entries<unknown>(headers)) {
    if (value === undefined) continue
    list.push({ key, value: value === null ? null : takeBytes(`header '${key}'`, value) })
  }
  return list
}
