// Manages the `transaction` calls of one producer. It runs each callback once, watches for callbacks
// that do not return, and tracks what `flush` and `close` must wait for. collector.ts gathers the
// records, and core/producer/transaction-queue.ts commits them.
import { heldLimits, QuorateError } from '@quorate/protocol'
import { checkSignal, invalid, shown } from '../common/arguments.ts'
import { refuseGenerator } from '../common/callback.ts'
import { durationMs, durationText } from '../common/duration.ts'
import { type CallSettings, checkOptions } from '../common/options.ts'
import { Waiters } from '../core/base/waiters.ts'
import type { FlushSpan } from '../core/producer/batch.ts'
import { FlushSpans } from '../core/producer/flush-spans.ts'
import type { Queued, TransactionQueue } from '../core/producer/transaction-queue.ts'
import { transactLimits } from '../core/transact/transact-limits.ts'
import { aborted } from '../core/transact/transaction.ts'
import { isLater } from '../records/topic.ts'
import { Collector, type TransactionalSend } from './collector.ts'
import { abortReason } from './send.ts'
import { transactionSpans } from './send-spans.ts'

type Collect = (send: TransactionalSend) => unknown

interface Call {
  readonly collector: Collector
  readonly span: FlushSpan
  readonly signal: AbortSignal | undefined
  readonly onAbort: () => void
  readonly resolve: (result: unknown) => void
  readonly reject: (error: unknown) => void
  /**
   * The monotonic time of the callback's next deadline. At the first deadline it counts as slow, and at the
   * second the transaction fails.
   */
  untilMs: number
  isSlow: boolean
  result: unknown
  queued: Queued | undefined
}

const { slowCallbackMs, callbackMs } = transactLimits

export class ProducerTransactions {
  readonly #queue: TransactionQueue
  readonly #admission: () => Promise<void> | undefined
  readonly #open = new Set<Call>()
  readonly #collecting: Waiters<Call>
  readonly #spans = new FlushSpans()
  #isClosed = false
  #hasWarned = false

  /** `admission` returns a promise while an asynchronous schema is still validating earlier sends. */
  constructor(queue: TransactionQueue, admission: () => Promise<void> | undefined) {
    this.#queue = queue
    this.#admission = admission
    this.#collecting = new Waiters(queue.environment.host, (call) => this.#overdue(call))
  }

  run(collect: Collect, options: CallSettings): Promise<unknown> {
    const spans = transactionSpans(this.#queue.environment.tracing)
    const outcome = new Promise((resolve, reject) => {
      const { host, limits } = this.#queue.environment
      const timeoutMs = checkTransaction(collect, options, limits.callDeadlineMs)
      if (this.#isClosed) throw new QuorateError('QUORATE_CLOSED', 'producer')
      const { signal } = options
      const call: Call = {
        collector: new Collector(host, spans),
        span: this.#spans.current,
        signal,
        onAbort: () => this.#giveUp(call, (isCertain) => abortReason(signal!, isCertain)),
        resolve,
        reject,
        untilMs: host.monotonicMs() + slowCallbackMs,
        isSlow: false,
        result: undefined,
        queued: undefined,
      }
      this.#open.add(call)
      call.span.unsettled += 1
      signal?.addEventListener('abort', call.onAbort, { once: true })
      this.#collect(call, collect, timeoutMs).catch((error: unknown) => this.#fail(call, error))
    })
    return spans?.endWith(outcome) ?? outcome
  }

  /** Resolves when all transactions that have begun so far have ended. */
  flush(): Promise<void> {
    return new Promise((resolve) => this.#spans.close(resolve))
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.flush()
  }

  destroy(): void {
    const reason = (isCertain: boolean): QuorateError =>
      new QuorateError('QUORATE_CLOSED', 'producer', {
        outcome: isCertain ? 'not-applied' : 'unknown',
      })
    for (const call of this.#open) this.#giveUp(call, reason)
  }

  async #collect(call: Call, collect: Collect, timeoutMs: number): Promise<void> {
    const returned = collect(call.collector.send)
    call.result = isLater(returned) ? await this.#watched(call, returned) : returned
    const collected = call.collector.end()
    const records = isLater(collected) ? await this.#watched(call, collected) : collected
    const admission = this.#admission()
    if (admission !== undefined) await this.#watched(call, admission)
    this.#collecting.delete(call)
    if (records.length === 0) this.#succeed(call)
    if (!this.#open.has(call)) return
    call.queued = this.#queue.add(records, timeoutMs, (error) => {
      if (error === undefined) this.#succeed(call)
      else this.#fail(call, error)
    })
  }

  #watched<Awaited>(call: Call, awaited: Awaited): Awaited {
    if (this.#open.has(call)) this.#collecting.add(call)
    return awaited
  }

  #overdue(call: Call): void {
    if (call.isSlow) {
      this.#fail(call, aborted(`its callback has not returned after ${callbackMs} ms`))
      return
    }
    call.isSlow = true
    call.untilMs += callbackMs - slowCallbackMs
    this.#collecting.add(call)
    if (this.#hasWarned) return
    this.#hasWarned = true
    const slow = `the callback of a transaction has not returned after ${slowCallbackMs} ms`
    const next = `flush() and close() wait for it, and it is aborted after ${callbackMs} ms`
    this.#queue.environment.warn?.('QUORATE_TIMEOUT', `${slow}; ${next}`)
  }

  /**
   * Stops waiting for a transaction, and rejects its call. If the transaction is known to be committed, the
   * call resolves instead, because an error would make the program repeat it.
   */
  #giveUp(call: Call, reason: (isCertain: boolean) => unknown): void {
    const outcome = call.queued && this.#queue.abandon(call.queued)
    if (outcome === 'applied') this.#succeed(call)
    else this.#fail(call, reason(outcome !== 'unknown'))
  }

  #succeed(call: Call): void {
    call.resolve(call.result)
    this.#end(call)
  }

  #fail(call: Call, error: unknown): void {
    call.collector.close('the transaction had failed')
    call.reject(error)
    this.#end(call)
  }

  #end(call: Call): void {
    if (!this.#open.delete(call)) return
    this.#collecting.delete(call)
    call.signal?.removeEventListener('abort', call.onAbort)
    call.span.unsettled -= 1
    this.#spans.release()
  }
}

/**
 * Validates the arguments of `transaction`, and returns its timeout. Also throws if the signal is
 * aborted.
 */
export function checkTransaction(
  callback: unknown,
  options: CallSettings,
  defaultMs: number,
): number {
  if (typeof callback !== 'function') {
    throw invalid(`transaction takes a function, (send) => { … }, not ${shown(callback)}`)
  }
  refuseGenerator('the callback of transaction', callback)
  checkOptions('transaction', options, { timeout: true, signal: true })
  checkSignal('transaction', options.signal)
  if (options.signal?.aborted) throw abortReason(options.signal, true)
  const timeoutMs = durationMs('timeout', options.timeout ?? defaultMs)
  if (timeoutMs >= 1 && timeoutMs <= heldLimits.timeoutMs) return timeoutMs
  throw invalid(
    `timeout is ${shown(options.timeout)}, but must be from '1ms' to '${durationText(heldLimits.timeoutMs)}'`,
  )
}
