// The producer that a program holds. It checks and encodes a value when `send` is called (send.ts),
// then gives the record to `ProducerCore`, which batches, sends and retries it. Records keep the order
// of the calls, even when a schema validates asynchronously.
import {
  type Compression,
  checkCompression,
  maxBatchBytes as largestBatchBytes,
} from '@quorate/protocol'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { abortable } from '../common/abort.ts'
import { checkOneOf, invalid, shown, wholeNumber } from '../common/arguments.ts'
import { type Duration, durationMs } from '../common/duration.ts'
import {
  type CallSettings,
  checkOptions,
  endingSignal,
  type KnownOptions,
} from '../common/options.ts'
import type { ProducerCore, ProducerSettings } from '../core/producer/producer-core.ts'
import { checkOneTopic, checkValid, isLater, type Topic } from '../records/topic.ts'
import type { Tracing } from '../tracing/tracing.ts'
import { cancelDelayed, type TimerSelector, type TopicArgument } from './cancel.ts'
import type { TransactionalSend } from './collector.ts'
import { type ScheduleOptions, scheduleTerms } from './schedule.ts'
import {
  abortReason,
  checkSendOptions,
  type DelayedSendOptions,
  type DelayedSendResult,
  Send,
  type SendOptions,
  type SendResult,
} from './send.ts'
import { traceRefusal, traceSend } from './send-spans.ts'
import { ProducerTransactions } from './transactions.ts'
import { checkSentValue } from './value-check.ts'

/** Options of `client.producer`. */
export interface ProducerOptions {
  /**
   * How long a record may wait for more records to join its batch. It must be less than
   * `deliveryTimeout`. Default: 0, which batches records only while a request for their partition is in
   * flight.
   */
  readonly linger?: Duration
  /**
   * The time limit for all attempts to send a record, counted from when it enters the buffer. At the
   * limit, `send` rejects with QUORATE_DELIVERY_TIMEOUT. The error's `outcome` is `'unknown'` if a
   * leader may have stored the record, and `'not-applied'` otherwise. Default: `'30s'`, and at least 1
   * ms.
   *
   * A record that a leader may have stored is retried for at most 30 minutes, because nodes can detect
   * duplicates only for a limited time.
   */
  readonly deliveryTimeout?: Duration
  /**
   * How long a `send` may wait for room in a full buffer before it rejects with QUORATE_OVERLOADED.
   * Default: `'unlimited'`.
   */
  readonly bufferTimeout?: Duration | 'unlimited'
  /**
   * How batches are compressed. They stay compressed on disk and on the way to readers. For `'zstd'`,
   * producers and readers need Node.js 22.15 or newer. Default: `'none'`.
   */
  readonly compression?: Compression
  /**
   * The size in bytes at which the producer starts a new batch, from 1,024 to 983,040. A larger record
   * is sent in a batch of its own. Default: 131,072 (128 KiB).
   */
  readonly maxBatchBytes?: number
  /**
   * The size in bytes of the buffer for unfinished sends. Each record counts as its size plus 256 bytes. When
   * the buffer is full, `send` waits (backpressure). The value must be at least `maxBatchBytes`. Default:
   * 33,554,432 (32 MiB).
   */
  readonly maxBufferedBytes?: number
}

/** Runs a producer's transactions. A producer with a store uses `DatabaseTransactions` here. */
type Transactions = Pick<ProducerTransactions, 'run' | 'flush' | 'close' | 'destroy'> & {
  runOnce?(options: never, work: never): Promise<unknown>
}
type Validation = StandardSchemaV1.Result<unknown>

/**
 * Sends records to any topic, with automatic batching and retries. `client.producer()` creates it. A
 * producer is always idempotent: its own retries never store a record twice.
 */
export class Producer implements AsyncDisposable {
  readonly #core: ProducerCore
  readonly #transactions: Transactions
  readonly #now: () => number
  readonly #tracing: Tracing | undefined
  readonly #gone: (producer: Producer) => void
  /**
   * A promise that is pending while an asynchronous schema validates a value. Later sends wait for it, so
   * that records stay in order.
   */
  #admission: Promise<void> | undefined

  /** The topic of the previous send. It is cached to avoid validating the same topic name on every send. */
  #checked: Topic<never, unknown> | undefined

  constructor(
    core: ProducerCore,
    now: () => number,
    gone: (producer: Producer) => void,
    transactions?: Transactions,
  ) {
    this.#core = core
    this.#transactions =
      transactions ?? new ProducerTransactions(core.transactions, () => this.#admission)
    this.#now = now
    this.#tracing = core.transactions.environment.tracing
    this.#gone = gone
  }

  /** The bytes that unfinished sends take up in the buffer, as counted against `maxBufferedBytes`. */
  get bufferedBytes(): number {
    return this.#core.bufferedBytes
  }

  /**
   * Sends a record, and resolves with its partition and offset once a quorum of replicas has fsynced
   * it. Records for one partition are stored in the order of the calls, so you need not await one send
   * before you start the next.
   *
   * The producer retries until `deliveryTimeout`. If the send fails, it rejects with a `QuorateError`
   * whose `outcome` says whether the record may still be stored. After `'not-applied'`, it is safe to
   * send it again. After `'unknown'`, sending it again may store it twice, unless it has an `idempotencyKey`.
   *
   * @example
   * const { partition, offset } = await producer.send(orders, { id: 'o1' }, { key: 'ada' })
   */
  send<Input, _Result extends DelayedSendResult = DelayedSendResult>(
    topic: Topic<Input, unknown>,
    value: NoInfer<Input>,
    options?: SendOptions & { readonly delay?: undefined },
  ): Promise<SendResult>
  /**
   * Sends a record that readers see only after `delay`. Resolves once a quorum of replicas has fsynced
   * it, with its delivery time and an `id` for `cancel`. If it rejects, the error's `outcome` says
   * whether the record may still be stored. With `timer`, it replaces the pending record of that name.
   *
   * @example
   * const { id } = await producer.send(reminders, { user: 'ada' }, { delay: '15m' })
   * await producer.send(reminders, cart, { delay: '24h', timer: 'cart-17' })
   */
  send<Input, Result extends DelayedSendResult = DelayedSendResult>(
    topic: Topic<Input, unknown>,
    value: NoInfer<Input>,
    options: DelayedSendOptions,
  ): Promise<NoInfer<Result>>
  // The overload for a send without `delay` is both the first and the last one. TypeScript picks the first for
  // options of type `any`, and the last for `ReturnType`. All three declare the same type parameters, so that
  // the argument types of a mock of `send` can be inferred. The delayed overload returns the type parameter
  // `Result` instead of a fixed type, so that a mock that returns a `SendResult` still compiles.
  /**
   * Sends a record, and resolves with its partition and offset once a quorum of replicas has fsynced
   * it. If it rejects, the error's `outcome` says whether the record may still be stored.
   */
  send<Input, _Result extends DelayedSendResult = DelayedSendResult>(
    topic: Topic<Input, unknown>,
    value: NoInfer<Input>,
    options?: SendOptions,
  ): Promise<SendResult>
  send<Input>(
    topic: Topic<Input, unknown>,
    value: Input,
    options: SendOptions = {},
  ): Promise<SendResult | DelayedSendResult> {
    return new Promise((resolve, reject) => {
      try {
        if (topic !== this.#checked) checkOneTopic('send', topic)
        this.#checked = topic
        checkSendOptions(options)
        const validation = validate(topic, value, options)
        const nowMs = this.#now()
        const send = new Send(topic, value, options, nowMs, resolve, reject)
        checkSentValue(topic, value, send.value, validation, nowMs)
        if (this.#tracing !== undefined) traceSend(this.#tracing, send)
        this.#admit(send, validation)
      } catch (error) {
        if (this.#tracing !== undefined) traceRefusal(this.#tracing, topic, error)
        throw error
      }
    })
  }

  /**
   * Sets a schedule: the cluster appends this record to the topic at each tick, exactly once. A tick's record has the
   * scheduled time as its timestamp, and the name `timer` as its key. The schedule lasts until you `cancel` it.
   *
   * Setting an identical definition changes nothing, so every instance can call this at startup, and the call is safe
   * to repeat. Another definition replaces the schedule of that name, after any overdue ticks.
   *
   * Resolves with the time of the next tick as `deliverAt`, and with `duplicate: true` if nothing has changed. Rejects
   * with QUORATE_INVALID_ARGUMENT if the expression or the time zone is invalid. A schedule that an operator has paused
   * stays paused, and its `deliverAt` is in the year 9999.
   *
   * @example
   * await producer.schedule(reports, {}, { timer: 'daily', cron: '30 2 * * *', timeZone: 'Europe/Berlin' })
   * await producer.schedule(polls, {}, { timer: 'poll', every: '10s' })
   */
  schedule<Input>(
    topic: Topic<Input, unknown>,
    value: NoInfer<Input>,
    options: ScheduleOptions,
  ): Promise<DelayedSendResult> {
    return new Promise<SendResult | DelayedSendResult>((resolve, reject) => {
      checkOneTopic('schedule', topic)
      const terms = scheduleTerms(options)
      const validation = validate(topic, value, options)
      const nowMs = this.#now()
      const send = new Send(topic, value, options, nowMs, resolve, reject, terms)
      checkSentValue(topic, value, send.value, validation, nowMs)
      // An inherited trace context would put all ticks into one endless trace.
      if (this.#tracing !== undefined) send.headers = this.#tracing.withoutContext(send.headers)
      this.#admit(send, validation)
    }) as Promise<DelayedSendResult>
  }

  /**
   * Cancels a delayed record, given the `id` that its `send` returned. Resolves with true if no reader
   * will ever see the record, and with false if it has already been delivered or does not exist.
   *
   * Any process can cancel a record, and the call is safe to repeat. A partition remembers its last
   * 100,000 cancellations for an hour. After that, a repeated call resolves with false.
   */
  cancel<_Target, _Selector extends TimerSelector>(
    id: string,
    options?: CallSettings,
  ): Promise<boolean>
  /**
   * Cancels the timer or schedule with this name. Resolves with true if it will never be delivered, and
   * with false if it has already been delivered or is unknown. If an undecided transaction sets this name,
   * the call waits for its decision.
   *
   * The call cancels the timer that is pending when it begins. If another send replaces that timer first,
   * the new one stays and the result is false. A repeated call resolves with true for an hour, unless the
   * name is set again or the partition has had 100,000 newer cancellations.
   *
   * @example
   * await producer.cancel(reminders, { timer: 'cart-17' })
   */
  cancel<Target, Selector extends TimerSelector>(
    topic: TopicArgument<Target>,
    timer: Selector,
    options?: CallSettings,
  ): Promise<boolean>
  // As with `send`, the overload for an id is both the first and the last one, and all three declare the same
  // type parameters. A mock that takes only an id therefore still compiles.
  /** Cancels a delayed record, given the `id` that its `send` returned. */
  cancel<_Target, _Selector extends TimerSelector>(
    id: string,
    options?: CallSettings,
  ): Promise<boolean>
  cancel(
    target: unknown,
    second?: CallSettings | TimerSelector,
    third?: CallSettings,
  ): Promise<boolean> {
    return cancelDelayed(this.#core.cancellations, target, second, third)
  }

  /**
   * Runs the callback once, and stores the records that it sends atomically: all of them or none, in
   * any topics. If the callback throws, nothing is stored, and the call rejects with that error.
   *
   * Resolves with the callback's result when readers can see the records. Records for a partition that
   * has no leader appear later. `timeout` starts when the callback returns, and is `'10s'` by default
   * and at most `'5m'`. QUORATE_UNDECIDED means that the commit got no answer, so repeating the
   * transaction may store all its records twice.
   *
   * @example
   * ```ts
   * await producer.transaction((send) => {
   *   send(bookings, { account: 'ada', cents: -500 })
   *   send(bookings, { account: 'bob', cents: 500 })
   * })
   * ```
   */
  transaction<Result>(
    collect: (send: TransactionalSend) => Result | Promise<Result>,
    options: CallSettings = {},
  ): Promise<Result> {
    return this.#transactions.run(collect, options) as Promise<Result>
  }

  /**
   * Only a producer with a store supports this call, so create the producer with `client.producer({ store })`.
   * Any other producer rejects with QUORATE_INVALID_ARGUMENT.
   */
  runOnce(options: never, work: never): Promise<unknown> {
    return (
      this.#transactions.runOnce?.(options, work) ??
      Promise.reject(invalid('producer.runOnce needs a store; use client.producer({ store })'))
    )
  }

  /**
   * Resolves when every send and transaction so far has either succeeded or failed. It does not report
   * their failures. Aborting `signal` rejects this call, but does not affect the sends.
   */
  async flush(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    const { signal } = endingSignal('flush', options)
    const transactions = this.#transactions.flush()
    await this.#admission
    await abortable<void>(signal, (resolve) => {
      this.#core.flush(() => void transactions.then(resolve))
    })
  }

  /**
   * Refuses further records, waits for the unfinished sends and transactions, and closes the producer.
   * Aborting `signal` closes it immediately. The call then rejects with the signal's reason, and
   * unfinished sends reject with QUORATE_CLOSED.
   */
  async close(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    const { signal } = endingSignal('close', options)
    const transactions = this.#transactions.close()
    try {
      await this.#admission
      await abortable<void>(signal, (resolve) => {
        this.#core.close(() => void transactions.then(resolve))
      })
    } finally {
      this.#transactions.destroy()
      this.#core.destroy()
      this.#gone(this)
    }
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #admit(send: Send, validation: Validation | PromiseLike<Validation> | undefined): void {
    if (isLater(validation) || this.#admission !== undefined) this.#admitLater(send, validation)
    else send.start(this.#core)
  }

  #admitLater(send: Send, validation: Validation | PromiseLike<Validation> | undefined): void {
    const admission = (this.#admission ?? Promise.resolve())
      .then(() => validation)
      .then((result) => {
        checkValid(send.topic, result)
        send.start(this.#core)
      })
      .catch((error: unknown) => send.fail(error))
      .finally(() => {
        if (this.#admission === admission) this.#admission = undefined
      })
    this.#admission = admission
  }
}

/** Starts to validate a value against the topic's schema. Throws if the call is aborted or the value is known to be invalid. */
function validate(
  topic: Topic<never, unknown>,
  value: unknown,
  { signal }: Pick<SendOptions, 'signal'>,
): Validation | PromiseLike<Validation> | undefined {
  if (signal?.aborted) throw abortReason(signal, true)
  const validation = topic.schema?.['~standard'].validate(value)
  if (!isLater(validation)) checkValid(topic.name, validation)
  return validation
}

const known: KnownOptions<ProducerOptions & { store: unknown }> = {
  linger: true,
  deliveryTimeout: true,
  bufferTimeout: true,
  compression: true,
  maxBatchBytes: true,
  maxBufferedBytes: true,
  store: true,
}

/** Validates the options of a producer, and fills in the defaults. */
export function producerSettings(options: ProducerOptions): ProducerSettings {
  checkOptions('producer', options, known)
  const compression = options.compression ?? 'none'
  const maxBatchBytes = wholeNumber(
    'maxBatchBytes',
    options.maxBatchBytes ?? 128 * 1024,
    1024,
    largestBatchBytes,
  )
  const maxBufferedBytes = wholeNumber('maxBufferedBytes', options.maxBufferedBytes ?? 2 ** 25, 1)
  if (maxBufferedBytes < maxBatchBytes) {
    throw invalid(
      `maxBufferedBytes is ${maxBufferedBytes}, but must be at least maxBatchBytes (${maxBatchBytes})`,
    )
  }
  checkOneOf('compression', compression, ['none', 'gzip', 'zstd'])
  checkCompression(compression)
  const deliveryTimeoutMs = durationMs('deliveryTimeout', options.deliveryTimeout ?? '30s')
  const lingerMs = durationMs('linger', options.linger ?? 0)
  if (deliveryTimeoutMs < 1) throw invalid('deliveryTimeout is 0, but must be at least 1 ms')
  if (lingerMs >= deliveryTimeoutMs)
    throw invalid(
      `linger is ${shown(options.linger)}, but must be less than deliveryTimeout, which is ${shown(options.deliveryTimeout ?? '30s')}`,
    )
  const wait = options.bufferTimeout ?? 'unlimited'
  const bufferTimeoutMs =
    wait === 'unlimited' ? Number.POSITIVE_INFINITY : durationMs('bufferTimeout', wait)
  return {
    lingerMs,
    deliveryTimeoutMs,
    bufferTimeoutMs,
    compression,
    maxBatchBytes,
    maxBufferedBytes,
  }
}
