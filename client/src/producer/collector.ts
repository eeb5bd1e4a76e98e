// The `send` function that a transaction's callback gets. It validates and encodes each value immediately,
// and collects the records until the callback ends. One refused record fails the whole transaction,
// even if the program catches the error. core/transact/ commits the records.

import type { Clock } from '@quorate/actors'
import { heldLimits, QuorateError } from '@quorate/protocol'
import { cancellingDueMs, sizeOf, timerKey, timerName } from '@quorate/protocol/private'
import { invalid, isGiven, shown } from '../common/arguments.ts'
import type { Duration } from '../common/duration.ts'
import { checkOptions, type KnownOptions, refuseUnknown } from '../common/options.ts'
import { impossibleSize } from '../core/cluster/record-sizes.ts'
import { isDelayed, type TransactionRecord } from '../core/transact/shares.ts'
import { transactLimits } from '../core/transact/transact-limits.ts'
import { checkOneTopic, checkValid, isLater, type Topic } from '../records/topic.ts'
import { EncodedRecord, type SendOptions } from './send.ts'
import type { TransactionSpans } from './send-spans.ts'
import { checkSentValue } from './value-check.ts'

/**
 * Adds a record to a transaction. It only collects the record, so there is nothing to await. It throws
 * if the record is invalid, and the whole transaction then fails, even if you catch the error. A record that is too
 * large for its topic fails the transaction when the callback has ended. After the callback has ended, it throws QUORATE_TRANSACTION_ENDED.
 */
export type TransactionalSend = <Input>(
  topic: Topic<Input, unknown>,
  value: NoInfer<Input>,
  options?: TransactionalSendOptions,
) => void

/** Options of a `send` in a transaction. `idempotencyKey` is not available there. */
export type TransactionalSendOptions = Pick<
  SendOptions,
  'key' | 'partition' | 'timestamp' | 'headers' | 'ttl'
> & {
  /**
   * Hides the record from readers for this long after the end of the callback, or until this `Date` on the
   * cluster's clock. The record is never delivered before the commit. The delay can be up to 10
   * years, and a transaction can have up to 100 delayed records.
   */
  readonly delay?: Duration | Date
  /**
   * Names a record that has a `delay`, so that you can replace, look up and cancel it by that name. The commit
   * replaces a pending timer of the same name, and a rollback leaves it in place. The name is also the record's
   * key, so `timer` cannot be combined with `partition` or a different `key`.
   */
  readonly timer?: string
}

const known: KnownOptions<TransactionalSendOptions> = {
  key: true,
  partition: true,
  timestamp: true,
  headers: true,
  ttl: true,
  delay: 'exact',
  timer: 'exact',
}
const noOptions: TransactionalSendOptions = {}

/**
 * Marks the options of a `send` that `cancelTimer` makes, and holds its selector. Going through `send` lets the call
 * pass any function that wraps it. The symbol is registered, because a program may load two copies of this library.
 */
const cancels: unique symbol = Symbol.for('quorate.cancelTimer')

/**
 * Cancels a timer or a schedule as part of a transaction. `send` is the function that the callback of
 * `producer.transaction` or `producer.runOnce` gets, or `message.send`. The commit cancels the timer if it is still
 * pending, and a rollback leaves it in place. There is nothing to await, and errors are thrown as by `send`.
 *
 * The timer can fire just before the commit reaches its partition, so its handler must still check your own state.
 *
 * @example
 * await producer.transaction((send) => {
 *   send(payments, payment)
 *   cancelTimer(send, timeouts, { timer: payment.orderId })
 * })
 */
export function cancelTimer(
  send: TransactionalSend,
  topic: Topic<never, unknown>,
  selector: { readonly timer: string },
): void {
  if (typeof send !== 'function')
    throw invalid(
      `the first argument of cancelTimer is ${shown(send)}, not the \`send\` of a transaction`,
    )
  // A `send` that does not know the symbol refuses this delay, instead of storing a record.
  const options = { [cancels]: selector, delay: Number.NaN }
  send(topic, undefined as never, options)
}

export class Collector {
  /** The spans of the sends, if tracing is on. The owner of the collector must end them. */
  readonly spans: TransactionSpans | undefined
  readonly #clock: Clock
  readonly #records: TransactionRecord[] = []
  /** The delayed records. They join `#records` when the collector is closed, because their delays count from then. */
  #delayed: TransactionRecord[] | undefined
  #sizeBytes = 0
  /** The pending checks of asynchronous schemas. Invariant: none of them rejects. */
  #checks: PromiseLike<void>[] | undefined
  #failure: { readonly thrown: unknown } | undefined
  /**
   * Why the collector was closed, for the error message of a later `send`. It is undefined while the
   * collector is open.
   */
  #ended: string | undefined
  /** The topic of the previous send. It is cached to avoid validating the same topic name on every send. */
  #checked: Topic<never, unknown> | undefined

  constructor(clock: Clock, spans: TransactionSpans | undefined) {
    this.spans = spans
    this.#clock = clock
  }

  readonly send: TransactionalSend = (topic, value, options = noOptions) => {
    if (this.#ended !== undefined) {
      throw new QuorateError('QUORATE_TRANSACTION_ENDED', `send was called after ${this.#ended}`)
    }
    try {
      if (cancels in Object(options)) this.#cancel(topic, Reflect.get(options, cancels))
      else this.#add(topic, value, options)
    } catch (thrown) {
      this.#failure ??= { thrown }
      this.spans?.refused(topic, thrown)
      throw thrown
    }
  }

  /**
   * Makes further calls of `send` throw. `after` completes their error message: "send was called after …". If
   * `close` is called again, the first text is kept.
   */
  close(after = 'the callback returned: is an `await` missing?'): void {
    if (this.#ended !== undefined) return
    this.#ended = after
    if (this.#delayed === undefined) return
    const delayFromMs = this.#clock.monotonicMs()
    for (const record of this.#delayed) this.#records.push(Object.assign(record, { delayFromMs }))
  }

  /**
   * Closes the collector and returns its records, or throws the error of the first refused `send`. The
   * result is a promise only if a schema validates asynchronously.
   */
  end(): readonly TransactionRecord[] | Promise<readonly TransactionRecord[]> {
    this.close()
    this.spans?.writeHeaders(transactLimits.transactionBytes - this.#sizeBytes)
    if (this.#checks === undefined || this.#failure !== undefined) return this.#result()
    return Promise.all(this.#checks).then(() => this.#result())
  }

  #result(): readonly TransactionRecord[] {
    if (this.#failure !== undefined) throw this.#failure.thrown
    return this.#records
  }

  #add(topic: Topic<never, unknown>, value: unknown, options: TransactionalSendOptions): void {
    if (this.#checked === undefined || topic !== this.#checked) checkOneTopic('send', topic)
    this.#checked = topic
    if (options !== noOptions) checkTransactional(options)
    const validation = topic.schema?.['~standard'].validate(value)
    if (isLater(validation))
      this.#checkLater(Promise.resolve(validation).then((result) => checkValid(topic.name, result)))
    else checkValid(topic.name, validation)
    const nowMs = this.#clock.wallMs()
    const record = new EncodedRecord(topic, value, options, nowMs)
    checkSentValue(topic, value, record.value, validation, nowMs)
    const sizeBytes = sizeOf(record)
    const tooLarge = impossibleSize(sizeBytes)
    if (tooLarge !== undefined) throw tooLarge
    this.#sizeBytes += sizeBytes
    if (this.#sizeBytes > transactLimits.transactionBytes) {
      const detail = `a transaction can hold at most ${transactLimits.transactionBytes} bytes of records`
      throw new QuorateError('QUORATE_BATCH_TOO_LARGE', detail)
    }
    this.spans?.add(record)
    if (isDelayed(record)) this.#addDelayed(record)
    else this.#records.push(record)
  }

  #cancel(topic: Topic<never, unknown>, selector: { readonly timer: string }): void {
    checkOneTopic('cancelTimer', topic)
    refuseUnknown('cancelTimer', selector, ['timer'])
    const timer = timerName(selector.timer)
    this.#addDelayed({
      topic: topic.name,
      partition: undefined,
      key: timerKey(timer, {}),
      value: new Uint8Array(0),
      headers: [],
      timestampMs: Math.floor(this.#clock.wallMs()),
      terms: { timer, delay: { atMs: cancellingDueMs } },
      dueMs: cancellingDueMs,
    })
  }

  /** Adds a delayed record or a cancellation. It replaces an earlier one of this transaction for the same timer. */
  #addDelayed(record: TransactionRecord): void {
    const timer = record.terms?.timer
    this.#delayed = (this.#delayed ?? []).filter(
      ({ topic, terms }) => timer === undefined || terms?.timer !== timer || topic !== record.topic,
    )
    if (this.#delayed.push(record) <= heldLimits.delayedRecords) return
    const detail = `a transaction can have at most ${heldLimits.delayedRecords} records with a \`delay\`, including cancellations`
    throw new QuorateError('QUORATE_BATCH_TOO_LARGE', detail)
  }

  #checkLater(check: Promise<void>): void {
    this.#checks ??= []
    this.#checks.push(
      check.catch((thrown: unknown) => {
        this.#failure ??= { thrown }
      }),
    )
  }
}

function checkTransactional(options: TransactionalSendOptions): void {
  const { idempotencyKey } = Object(options) as Record<string, unknown>
  if (isGiven(idempotencyKey)) {
    const way = 'let its handler send a second record with `idempotencyKey: message.id`'
    throw invalid(
      `a record in a transaction cannot have an \`idempotencyKey\`: send it without one, and ${way}`,
    )
  }
  checkOptions('send', options, known)
}
