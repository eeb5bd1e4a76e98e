// Runs a producer's `cancel` calls for delayed records. Each call waits for cluster time and then for the
// leader's verdict. A flush waits for these calls too, so closing the producer does not interrupt one. A
// timer's name is first resolved to an id, so that a retry never removes a timer that was set in the meantime.
import { QuorateError } from '@quorate/protocol'
import { type DelayedName, parseDelayedId, timersLevel } from '@quorate/protocol/private'
import { callApi } from '../cluster/calls.ts'
import type { Submission, TargetPartition } from '../transact/sender.ts'
import type { TransactionParts } from '../transact/transaction.ts'
import type { FlushSpans } from './flush-spans.ts'

/** Reports the result of a cancellation. True means that the record will never be delivered. */
export type Cancelled = (result: boolean | QuorateError) => void

export interface TimerName {
  readonly topic: string
  readonly timer: string
}

export class Cancellations {
  readonly #parts: TransactionParts
  readonly #spans: FlushSpans
  /** For each open call, the function that ends it with QUORATE_CLOSED. */
  readonly #open = new Set<() => void>()
  #closed = false

  constructor(parts: TransactionParts, spans: FlushSpans) {
    this.#parts = parts
    this.#spans = spans
  }

  /** Starts a cancellation, and returns a function that abandons it without calling `done`. */
  add(name: DelayedName | TimerName, timeoutMs: number | undefined, done: Cancelled): () => void {
    const { clock, line, environment } = this.#parts
    const untilMs =
      environment.host.monotonicMs() + (timeoutMs ?? environment.limits.callDeadlineMs)
    const span = this.#spans.current
    let submission: Submission | undefined
    let stopLookUp: (() => void) | undefined
    const end = (result?: boolean | QuorateError): void => {
      if (!this.#open.delete(cutOff)) return
      stopLookUp?.()
      if (submission !== undefined) line.withdraw(submission)
      span.unsettled -= 1
      if (result !== undefined) done(result)
      this.#spans.release()
    }
    const cutOff = (): void => {
      const outcome = submission && line.withdraw(submission) ? 'unknown' : 'not-applied'
      end(new QuorateError('QUORATE_CLOSED', 'producer', { outcome }))
    }
    const submit = ({ number, ...target }: DelayedName): void => {
      submission = line.submit(target, { kind: 'cancel', number }, untilMs, (result) => {
        if (typeof result === 'string') end(result === 'aborted')
        else end(this.#meaningOf(result, target))
      })
    }
    const begin = (error?: QuorateError): void => {
      if (error !== undefined || !this.#open.has(cutOff)) end(error)
      else if ('timer' in name) stopLookUp = this.#lookUp(name, untilMs, submit, end)
      else submit(name)
    }
    span.unsettled += 1
    this.#open.add(cutOff)
    if (this.#closed) cutOff()
    else if ('timer' in name) clock.whenLevel(timersLevel, untilMs, begin)
    else clock.whenKnown(untilMs, begin)
    return () => end()
  }

  /** Calls `found` if the timer is pending, and otherwise `done`. Returns a function that abandons the look-up. */
  #lookUp(
    { topic, timer }: TimerName,
    untilMs: number,
    found: (name: DelayedName) => void,
    done: Cancelled,
  ): () => void {
    const request = { verb: 'cancel', topic, body: { timer, dryRun: true } } as const
    const leftMs = Math.max(1, untilMs - this.#parts.environment.host.monotonicMs())
    return callApi(this.#parts.calls, request, leftMs, (error, reply) => {
      if (error?.code === 'QUORATE_UNKNOWN_TOPIC') done(false)
      else if (error !== undefined)
        done(new QuorateError(error.code, error.detail, { outcome: 'not-applied' }))
      else if (reply?.id === undefined) done(reply?.cancelled === true)
      else found(parseDelayedId(reply.id))
    })
  }

  #meaningOf(error: QuorateError, { topic, topicId }: TargetPartition): false | QuorateError {
    if (error.code === 'QUORATE_UNKNOWN_TOPIC') return false
    const known = this.#parts.routing.route(topic)?.topicId ?? topicId
    if (error.code !== 'QUORATE_NO_LEADER' || known === topicId) return error
    const detail = `the id belongs to a different topic named ${topic}; check that it comes from this cluster`
    return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }

  /** Refuses further cancellations. Those that have begun continue. */
  close(): void {
    this.#closed = true
  }

  destroy(): void {
    this.close()
    for (const cutOff of this.#open) cutOff()
  }
}
