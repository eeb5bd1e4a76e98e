// The message that a handler or loop receives. `signal` and functions such as `send` are getters, so nothing is
// allocated for them unless they are read. The functions also work after destructuring.
import type { Clock } from '@quorate/actors'
import { messageIdOf, QuorateError, type RecordHeader, reportLimits } from '@quorate/protocol'
import { invalid } from '../common/arguments.ts'
import { captureContext } from '../common/callback.ts'
import type { Lease, Settled } from '../core/group/lease.ts'
import { aborted } from '../core/transact/transaction.ts'
import { Collector, type TransactionalSend } from '../producer/collector.ts'
import { transactionSpans } from '../producer/send-spans.ts'
import { streamRecord, type TopicRecord } from '../stream/stream-record.ts'

/**
 * A record that is delivered to a member of a consumer group.
 *
 * `signal`, `send` and `step` are getters, so that `structuredClone` and `JSON.stringify` of a message
 * see only its data. `{ ...message }` leaves them out too, although the compiler assumes otherwise. Add
 * the ones you need, as in `{ ...message, send: message.send }`.
 */
export interface Message<Value> extends TopicRecord<Value> {
  /**
   * The topic, partition and offset, as in `'orders/3/17'`. It stays the same across retries and
   * replays. A topic that is deleted and created again reuses the ids of the old one.
   */
  readonly id: string
  /** The number of this attempt, starting at 1. The broker keeps the count, so it survives crashes. */
  readonly attempt: number
  /**
   * Aborted when the result of this attempt can no longer count: it has timed out, its lease is lost,
   * or `close` has stopped waiting. Pass it to calls such as `fetch`. In a `for await` loop, still call `ack`
   * or `fail` after an abort. Otherwise the message blocks its key and a `concurrency` slot for 30 seconds.
   */
  readonly signal: AbortSignal
  /**
   * Sends a record in one transaction with the acknowledgement of this message, so that it is stored
   * exactly once. There is nothing to await: the record is sent when the handler returns, and discarded
   * if it throws. You can destructure the function, as in `async ({ value, send }) => …`.
   */
  readonly send: TransactionalSend
  /**
   * Labels what the handler does next, as in `step('charge the card')`. If the handler hangs there,
   * `quorate doctor` and `quorate group stacks` show the label. The call itself makes no request.
   */
  readonly step: (label: string) => void
}

/**
 * A message that you can settle yourself with `ack` or `fail`, in a `for await` loop or a batch
 * handler.
 */
export interface ManualMessage<Value> extends Message<Value> {
  /**
   * Acknowledges the message, so that the group does not receive it again. Resolves when the
   * acknowledgement is committed, and is safe to call twice. You need not await it, because an ignored
   * rejection does not crash the process.
   *
   * Rejects with QUORATE_LEASE_LOST or QUORATE_HANDLER_TIMEOUT if the message may be delivered again,
   * for example after a failover. If records from `send` are invalid, it rejects with the cause, and
   * the attempt fails. If a grant or space is missing, it waits until they are accepted. In a batch
   * with `orderBy: 'partition'`, it waits until the earlier messages are settled.
   */
  readonly ack: () => Promise<void>
  /**
   * Fails this attempt, as if a handler had thrown `error`. The message is retried, or becomes a dead
   * letter after its last attempt or a `TerminalError`. In a batch with `orderBy: 'partition'`, the
   * failure counts only if the earlier messages are acknowledged, and the call does not wait for them.
   */
  readonly fail: (error: unknown) => Promise<void>
}

/** Abort listeners run in this context, so that they never see the context of another message's handler. */
const outsideHandlers = captureContext()

const lastDigits = Array.from({ length: 1000 }, (_, number) => String(number).padStart(3, '0'))
let idStart = { topic: '', partition: 0, thousands: 0, text: '' }

/**
 * Returns the same text as `messageIdOf`. Neighbouring records share all but its last three digits, which saves
 * converting each offset to a string.
 */
export function idOf(topic: string, partition: number, offset: number): string {
  const thousands = Math.floor(offset / 1000)
  if (thousands <= 0) return messageIdOf({ topic, partition, record: { offset } })
  if (
    idStart.thousands !== thousands ||
    idStart.partition !== partition ||
    idStart.topic !== topic
  ) {
    const text = messageIdOf({ topic, partition, record: { offset: thousands } })
    idStart = { topic, partition, thousands, text }
  }
  return idStart.text + lastDigits[offset - 1000 * thousands]!
}

export class GivenMessage<Value> implements Message<Value> {
  readonly id: string
  value: Value
  readonly key: string | null
  readonly keyBytes: Uint8Array | null
  readonly headers: Readonly<Record<string, string>>
  readonly rawHeaders: readonly RecordHeader[]
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: Date
  readonly attempt: number
  readonly #lease: Lease
  readonly #clock: Clock
  #collector: Collector | undefined
  #controller: AbortController | undefined

  /** `value` stays undefined until `AttemptSteps.decode` sets it. */
  constructor(lease: Lease, clock: Clock) {
    const { original } = lease
    const record = streamRecord(original.record, original.topic, original.partition, undefined)
    this.id = idOf(original.topic, original.partition, record.offset)
    this.value = undefined as Value
    this.key = record.key
    this.keyBytes = record.keyBytes
    this.headers = record.headers
    this.rawHeaders = record.rawHeaders
    this.topic = record.topic
    this.partition = record.partition
    this.offset = record.offset
    this.timestamp = record.timestamp
    this.attempt = lease.taken.attempt
    this.#lease = lease
    this.#clock = clock
    // When a store reruns the handler, a new message object is created. It keeps the abort signal of the
    // previous one.
    if (lease.message instanceof GivenMessage) {
      this.#controller = lease.message.#controller
      lease.message.#collector?.spans?.end({ thrown: aborted('the store runs the handler again') })
    }
    lease.message = this
  }

  /**
   * Aborts the message's signal in a microtask, so that user listeners never run while the consumer is
   * updating its state.
   */
  static abort(lease: Lease): void {
    GivenMessage.traceFailure(lease, lease.abortReason)
    // The span ends once no message of the attempt is being handled. It cannot wait for the handler, which may never
    // return.
    if (lease.work?.span && !lease.work.leases.some(isRunning)) lease.work.span.end()
    const controller = (lease.message as GivenMessage<unknown>).#controller
    if (controller === undefined) return
    queueMicrotask(() => outsideHandlers(() => controller.abort(lease.abortReason)))
  }

  /** Records a failed attempt in its consumer span, and ends the spans of its sends. Does nothing without tracing. */
  static traceFailure(lease: Lease, thrown: unknown): void {
    lease.work?.span?.failed(thrown)
    GivenMessage.collectorOf(lease)?.spans?.end({ thrown })
  }

  /** Returns the `Collector` that holds the records from `message.send`, or undefined if none has been created. */
  static collectorOf(lease: Lease): Collector | undefined {
    return lease.message instanceof GivenMessage ? lease.message.#collector : undefined
  }

  static collecting(message: GivenMessage<unknown>): Collector {
    message.#collector ??= new Collector(
      message.#clock,
      transactionSpans(message.#lease.run.member.owner.tracing),
    )
    return message.#collector
  }

  get send(): TransactionalSend {
    return (topic, value, options) => {
      const { state, abortReason } = this.#lease
      // If the attempt was aborted, `send` has no effect but does not throw. Otherwise a failover could end
      // the program's `for await` loop.
      if (state !== 'started' && abortReason === undefined) {
        const after = `the handler of ${this.id} returned, or after its ack() or fail()`
        const detail = `send was called after ${after}: is an \`await\` missing?`
        throw new QuorateError('QUORATE_TRANSACTION_ENDED', detail)
      }
      GivenMessage.collecting(this).send(topic, value, options)
      if (abortReason !== undefined) GivenMessage.traceFailure(this.#lease, abortReason)
    }
  }

  get step(): (label: string) => void {
    return (label) => {
      const { work, run } = this.#lease
      work!.step = {
        label: String(label).slice(0, reportLimits.stepLength),
        sinceMs: this.#clock.monotonicMs(),
        stack: run.member.owner.callStack(),
      }
    }
  }

  get signal(): AbortSignal {
    const { abortReason } = this.#lease
    this.#controller ??= new AbortController()
    if (abortReason !== undefined) this.#controller.abort(abortReason)
    return this.#controller.signal
  }
}

/** Acknowledges or fails a message. Returns false, without calling `done`, if the attempt has already ended. */
export type Settle = (
  lease: Lease,
  failure: { readonly thrown: unknown } | undefined,
  done: Settled,
) => boolean

export class GivenManualMessage<Value> extends GivenMessage<Value> implements ManualMessage<Value> {
  readonly #lease: Lease
  readonly #settle: Settle
  #call: 'ack' | 'fail' | undefined
  #outcome: Promise<void> | undefined

  constructor(lease: Lease, clock: Clock, settle: Settle) {
    super(lease, clock)
    this.#lease = lease
    this.#settle = settle
  }

  get ack(): () => Promise<void> {
    return () => this.#decide('ack', undefined)
  }

  get fail(): (error: unknown) => Promise<void> {
    return (thrown) => this.#decide('fail', { thrown })
  }

  #decide(call: 'ack' | 'fail', failure: Parameters<Settle>[1]): Promise<void> {
    const lease = this.#lease
    this.#call ??= call
    if (call !== this.#call) {
      const detail = `${call}() of ${this.id} was called after its ${this.#call}(); only the first call counts`
      return handled(Promise.reject(invalid(detail)))
    }
    this.#outcome ??= handled(
      new Promise((resolve, reject) => {
        const done: Settled = (committed, refusal) => {
          if (committed) resolve()
          else reject(refusal?.thrown ?? new QuorateError('QUORATE_LEASE_LOST', this.id))
        }
        if (this.#settle(lease, failure, done)) return
        const late = `${call}() of ${this.id} was called after its handler ended: is an \`await\` missing?`
        reject(lease.abortReason ?? invalid(late))
      }),
    )
    return this.#outcome
  }
}

const isRunning = ({ state, abortReason }: Lease): boolean => state === 'started' && !abortReason
const ignore = (): void => {}

function handled(promise: Promise<void>): Promise<void> {
  promise.catch(ignore)
  return promise
}
