// Delivers the records of a topic as an AsyncIterable, without a group. The stream takes batches from
// `ReaderCore` when the loop asks for a record, decodes and validates their records one by one, skips expired
// records, and ends with the first error.
import { isMap } from 'node:util/types'
import { type DecodedRecord, neverMs, QuorateError } from '@quorate/protocol'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import {
  checkOneOf,
  checkSignal,
  invalid,
  isGiven,
  shown,
  timePosition,
  wholeNumber,
} from '../common/arguments.ts'
import { DecodeFailedError } from '../common/errors.ts'
import { checkOptions, type KnownOptions } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import { ClockGate } from '../core/cluster/cluster-clock.ts'
import { PatternReader } from '../core/pattern-reader.ts'
import type { FetchedBatch } from '../core/reader/partition-reader.ts'
import type { BatchSource, ReaderListener, ReaderSettings } from '../core/reader/reader.ts'
import type { StartFrom } from '../core/reader/start-finder.ts'
import { takeBytes } from '../records/bytes.ts'
import { isLater, isPattern, issuesText, type Key, type Topic } from '../records/topic.ts'
import { type BatchRecords, batchRecordsOf, noRecords } from './batch-records.ts'
import { streamRecord, type TopicRecord } from './stream-record.ts'

/** Where a stream without a group starts to read. */
export type StreamFrom =
  | 'earliest'
  /** Starts with the records that are sent after `ready()` has resolved. */
  | 'latest'
  /**
   * Starts in each partition at the first record that was appended at or after this time. With `byTimestamp: true`,
   * it starts at the first record whose own timestamp is at or after this time. Later records may have older timestamps.
   */
  | { readonly time: Date; readonly byTimestamp?: boolean }
  /** Reads only this partition, starting at this offset. */
  | { readonly partition: number; readonly offset: number }
  /**
   * Starts at the given offset in each partition. Partitions that are not listed start at their
   * earliest record.
   */
  | { readonly offsets: ReadonlyMap<number, number> | Readonly<Record<number, number>> }

/** Options of `client.stream` without a group. */
export interface StreamOptions {
  /**
   * Where the stream starts: `'earliest'`, the default, `'latest'`, `{ time }`, `{ offsets }` with an
   * offset for each partition, or `{ partition, offset }` to read only that partition.
   */
  readonly from?: StreamFrom
  /** The numbers of the partitions to read. Not available for a pattern. Default: all, including those added later. */
  readonly partitions?: readonly number[]
  /**
   * Yields only the records with this key, in order. The client fetches the key's whole partition, or
   * the partitions that you name, and filters the records itself. Default: all keys.
   */
  readonly key?: Key
  /**
   * With `'end'`, the stream ends after the records that each partition held when the stream started. By
   * default it waits for new records, and never ends by itself.
   */
  readonly until?: 'end'
  /**
   * What happens when retention deletes records that the stream has not read yet. `'fail'`, the
   * default, ends the stream with an `OffsetOutOfRangeError`. `'skip'` continues with the oldest
   * remaining record.
   */
  readonly overtaken?: 'fail' | 'skip'
  /**
   * How many bytes the stream prefetches, at least 65,536. Fetches in flight and a single large batch
   * can exceed it. Default: 8,388,608 (8 MiB).
   */
  readonly maxBufferedBytes?: number
  /** Aborting this signal ends the stream, and the loop throws the signal's reason. */
  readonly signal?: AbortSignal
}

type Result<Value> = IteratorResult<TopicRecord<Value>, undefined>

interface Waiter<Value> {
  readonly resolve: (result: Result<Value>) => void
  readonly reject: (error: unknown) => void
}

/**
 * The records of a topic, as returned by `client.stream` without a group. Read it with `for await`.
 * Leaving the loop closes the stream, and so does its first error.
 */
export class RecordStream<Value>
  implements AsyncIterableIterator<TopicRecord<Value>, undefined>, AsyncDisposable
{
  readonly #topic: Topic<never, Value>
  readonly #reader: BatchSource
  readonly #key: Uint8Array | undefined
  readonly #expiry: ExpiryFilter | undefined
  readonly #signal: AbortSignal | undefined
  readonly #gone: () => void
  readonly #waiters: Waiter<Value>[] = []
  readonly #starts: { readonly resolve: () => void; readonly reject: (error: unknown) => void }[] =
    []
  #records: BatchRecords = noRecords
  #next = 0
  #batch: FetchedBatch | undefined
  /** True while an asynchronous schema validates the record at `#next - 1`. */
  #checking = false
  #started = false
  #ended = false
  /** The error that the next call of `next` throws. */
  #error: { readonly thrown: unknown } | undefined

  constructor(
    core: ClientCore,
    topic: Topic<never, Value>,
    settings: ReaderSettings,
    signal: AbortSignal | undefined,
    gone: (stream: RecordStream<Value>) => void,
  ) {
    this.#topic = topic
    this.#signal = signal
    this.#gone = () => gone(this)
    this.#key = settings.key
    if (!settings.givesExpired) this.#expiry = new ExpiryFilter(core, () => this.#pump())
    const listener: ReaderListener = {
      started: () => this.#start(),
      ready: () => this.#pump(),
      failed: (error) => this.fail(error),
    }
    this.#reader = isPattern(settings.topic)
      ? new PatternReader(core, settings, listener)
      : core.reader(settings, listener)
    if (signal?.aborted) this.#onAbort()
    else signal?.addEventListener('abort', this.#onAbort, { once: true })
  }

  /**
   * Resolves when the stream has its start position in every partition, so that it reads every record
   * sent afterwards. Rejects if the stream fails or is closed before that.
   */
  ready(): Promise<void> {
    if (this.#started) return Promise.resolve()
    if (this.#error !== undefined) return Promise.reject(this.#error.thrown)
    if (this.#ended) return Promise.reject(new QuorateError('QUORATE_CLOSED', 'stream'))
    return new Promise((resolve, reject) => {
      this.#starts.push({ resolve, reject })
    })
  }

  /**
   * Resolves with the next record, and waits for one if necessary. A `for await` loop calls it for you.
   */
  next(): Promise<Result<Value>> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject })
      this.#pump()
    })
  }

  /** Closes the stream. A `for await` loop calls it when you leave the loop. */
  return(): Promise<Result<Value>> {
    this.#end()
    return Promise.resolve({ done: true, value: undefined })
  }

  /** Stops fetching, discards the prefetched records, and ends the loop without an error. */
  close(): Promise<void> {
    this.#end()
    return Promise.resolve()
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Returns the stream itself, which means that a stream can be iterated only once. */
  [Symbol.asyncIterator](): this {
    return this
  }

  /** Ends the stream with an error, which the loop throws once. */
  fail(thrown: unknown): void {
    if (this.#ended) return
    const waiter = this.#waiters.shift()
    if (waiter === undefined) this.#error = { thrown }
    else waiter.reject(thrown)
    for (const start of this.#starts.splice(0)) start.reject(thrown)
    this.#end()
  }

  readonly #onAbort = (): void => {
    this.fail(this.#signal!.reason)
  }

  #start(): void {
    this.#started = true
    for (const start of this.#starts.splice(0)) start.resolve()
  }

  #end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#signal?.removeEventListener('abort', this.#onAbort)
    this.#reader.close()
    this.#records = noRecords
    this.#next = 0
    const closed = new QuorateError('QUORATE_CLOSED', 'stream')
    for (const start of this.#starts.splice(0)) start.reject(closed)
    this.#pump()
    this.#gone()
  }

  /** Resolves pending `next` calls with records, until no call is pending or no record is available. */
  #pump(): void {
    while (this.#waiters.length > 0 && !this.#checking) {
      if (this.#ended) {
        this.#giveEnd(this.#waiters.shift()!)
        continue
      }
      const record = this.#take()
      if (record === 'later') return
      if (record !== undefined) this.#give(record)
      else if (this.#reader.ended && !this.#ended) this.#end()
      else return
    }
  }

  #giveEnd(waiter: Waiter<Value>): void {
    const error = this.#error
    this.#error = undefined
    if (error === undefined) waiter.resolve({ done: true, value: undefined })
    else waiter.reject(error.thrown)
  }

  #take(): DecodedRecord | 'later' | undefined {
    for (;;) {
      const record = this.#records.at(this.#next)
      if (record !== undefined) {
        const passes =
          this.#isWanted(record) &&
          (this.#expiry === undefined ||
            this.#expiry.passes(this.#batch!.topic, this.#records.expiryOf(record)))
        if (passes === undefined) return 'later'
        this.#next += 1
        if (passes) return record
        continue
      }
      const batch = this.#reader.take()
      if (batch === undefined) return undefined
      this.#batch = batch
      this.#next = 0
      this.#records = noRecords
      try {
        this.#records = batchRecordsOf(batch.bytes)
      } catch (error) {
        this.fail(this.#decodeError(batch.header.baseOffset, error))
        return undefined
      }
    }
  }

  #isWanted({ offset, key }: DecodedRecord): boolean {
    if (offset < this.#batch!.fromOffset || offset >= this.#batch!.endOffset) return false
    const wanted = this.#key
    if (wanted === undefined) return true
    return key?.length === wanted.length && key.every((byte, at) => byte === wanted[at])
  }

  #give(record: DecodedRecord): void {
    try {
      const value = record.value === null ? null : this.#topic.codec.decode(record.value)
      const checked = this.#topic.schema?.['~standard'].validate(value)
      if (checked === undefined) this.#resolve(record, value as Value)
      else if (isLater(checked)) this.#giveLater(record, checked)
      else this.#giveChecked(record, checked)
    } catch (error) {
      this.fail(this.#decodeError(record.offset, error))
    }
  }

  #giveChecked(record: DecodedRecord, checked: StandardSchemaV1.Result<Value>): void {
    if (checked.issues === undefined) this.#resolve(record, checked.value)
    else this.fail(this.#decodeError(record.offset, new Error(issuesText(checked.issues))))
  }

  #giveLater(record: DecodedRecord, checking: PromiseLike<StandardSchemaV1.Result<Value>>): void {
    this.#checking = true
    const done = (finish: () => void) => {
      this.#checking = false
      if (!this.#ended) finish()
      this.#pump()
    }
    checking.then(
      (checked) => done(() => this.#giveChecked(record, checked)),
      (error: unknown) => done(() => this.fail(this.#decodeError(record.offset, error))),
    )
  }

  #resolve(record: DecodedRecord, value: Value): void {
    const { topic, partition } = this.#batch!
    this.#waiters
      .shift()!
      .resolve({ done: false, value: streamRecord(record, topic, partition, value) })
  }

  #decodeError(offset: number, cause: unknown): DecodeFailedError {
    return new DecodeFailedError(this.#batch!.topic, this.#batch!.partition, offset, cause)
  }
}

const known: KnownOptions<StreamOptions> = {
  from: true,
  partitions: true,
  key: true,
  until: true,
  overtaken: true,
  maxBufferedBytes: true,
  signal: true,
}

/** Validates the options of a stream, and fills in the defaults. */
export function readerSettings(topic: string, options: StreamOptions): ReaderSettings {
  checkOptions('stream', options, known)
  checkSignal('stream', options.signal)
  const { from, until, overtaken, partitions, key } = options
  if (isGiven(until)) checkOneOf('until', until, ['end'])
  if (isGiven(overtaken)) checkOneOf('overtaken', overtaken, ['fail', 'skip'])
  const start = startFrom(isGiven(from) ? from : 'earliest')
  const isOne = typeof from === 'object' && from !== null && 'partition' in from
  if (isOne && isGiven(partitions))
    throw invalid('from already names a partition, so leave `partitions` out')
  if (isPattern(topic) && (start.kind === 'offsets' || isGiven(partitions))) {
    throw invalid(
      `${topic} is a pattern, but partitions and offsets can be given only for a single topic`,
    )
  }
  return {
    topic,
    key: isGiven(key) ? takeBytes('key', key) : undefined,
    from: start,
    partitions: isOne ? [...offsetsOf(start).keys()] : partitionList(partitions),
    untilEnd: until === 'end',
    skipsOvertaken: overtaken === 'skip',
    maxBufferedBytes: wholeNumber('maxBufferedBytes', options.maxBufferedBytes ?? 2 ** 23, 65_536),
  }
}

/**
 * Validates a list of partition numbers. Returns undefined, meaning all partitions, if none was given.
 */
export function partitionList(partitions: unknown): readonly number[] | undefined {
  if (!isGiven(partitions)) return undefined
  if (!Array.isArray(partitions) || partitions.length === 0) {
    const wanted =
      'not a list of partition numbers such as [0, 1]; leave it out to select all partitions'
    throw invalid(`partitions is ${shown(partitions)}, ${wanted}`)
  }
  return partitions.map((partition) => wholeNumber('partitions', partition))
}

const offsetsOf = (start: StartFrom): ReadonlyMap<number, number> =>
  start.kind === 'offsets' ? start.offsets : new Map()

function startFrom(from: StreamFrom): StartFrom {
  if (from === 'earliest' || from === 'latest') return { kind: from }
  const given = from as Partial<Record<'time' | 'partition' | 'offset' | 'offsets', unknown>>
  if (typeof from === 'object' && 'time' in given) {
    return { kind: 'time', ...timePosition('from', given) }
  }
  if (typeof from === 'object' && 'partition' in given) {
    const partition = wholeNumber('from.partition', given.partition)
    const offset = wholeNumber('from.offset', given.offset)
    return { kind: 'offsets', offsets: new Map([[partition, offset]]) }
  }
  const { offsets } = given
  if (typeof from !== 'object' || typeof offsets !== 'object' || offsets === null) {
    const shapes = "'earliest', 'latest', { time }, { partition, offset } or { offsets }"
    throw invalid(`from is ${shown(from)}, not ${shapes}`)
  }
  const entries: Iterable<readonly [unknown, unknown]> = isMap(offsets)
    ? offsets
    : Object.entries(offsets)
  const found = [...entries].map(([partition, offset]): [number, number] => [
    wholeNumber('a partition in from.offsets', partition),
    wholeNumber(`from.offsets of partition ${shown(partition)}`, offset),
  ])
  return { kind: 'offsets', offsets: new Map(found) }
}

/**
 * Decides by cluster time whether a record has expired. It does not request that time until it sees a record
 * with an expiry. If the nodes run a version that cannot report the time, nothing expires.
 */
class ExpiryFilter {
  readonly #core: ClientCore
  readonly #gate: ClockGate
  #wasRefused = false

  constructor(core: ClientCore, wake: () => void) {
    this.#core = core
    this.#gate = new ClockGate(core.environment, core.clock, wake)
  }

  /**
   * Whether the record has not expired yet. Returns undefined while the cluster time is unknown. The
   * constructor's `wake` is called once the time is known.
   */
  passes(topic: string, expiryMs: number): boolean | undefined {
    // Copies in a dead-letter topic keep their expiry header, but must stay readable for an operator.
    if (expiryMs === neverMs || topic.startsWith('$')) return true
    if (this.#wasRefused && !this.#core.clock.isSupported) return true
    const nowMs = this.#gate.nowMs()
    if (nowMs === undefined) return undefined
    if (typeof nowMs === 'number') return nowMs < expiryMs
    this.#wasRefused = true
    return true
  }
}
