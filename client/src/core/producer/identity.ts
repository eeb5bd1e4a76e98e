// Obtains the producer id. It is requested when the first batch needs it, and again after the old id was
// discarded. The cluster hands out ids from ranges that it has durably reserved, so no two producers ever
// share one.
import type { QuorateError } from '@quorate/protocol'
import { matches, s } from '@quorate/protocol/private'
import { RetryBackoff } from '../base/backoff.ts'
import { type Calls, callApi } from '../cluster/calls.ts'

const replySchema = s.inline({ producerId: s.count })

export class ProducerIdentity {
  readonly #calls: Calls
  readonly #backoff: RetryBackoff
  readonly #ready: () => void
  readonly #refused: (error: QuorateError) => void
  #producerId: number | undefined
  /**
   * Cancels the request for an id, or the pause after a failed one. It is undefined if neither is running.
   */
  #cancel: (() => void) | undefined
  /** The error of the last failed request for an id. */
  lastError: Error | undefined

  /** `refused` is called if the user may not produce to any topic. The next `get` asks again. */
  constructor(calls: Calls, ready: () => void, refused: (error: QuorateError) => void) {
    const { random, limits } = calls.environment
    this.#calls = calls
    this.#backoff = new RetryBackoff(random, 'client/producer-id', limits.retryMs)
    this.#ready = ready
    this.#refused = refused
  }

  /**
   * Returns the current id. If there is none, it requests one, returns undefined, and later calls `ready` so
   * that the caller can try again.
   */
  get(): number | undefined {
    if (this.#producerId === undefined && this.#cancel === undefined) this.#ask()
    return this.#producerId
  }

  /** Discards an id that some partition can no longer use, so that the next `get` requests a new one. */
  discard(producerId: number): void {
    if (this.#producerId === producerId) this.#producerId = undefined
  }

  close(): void {
    this.#cancel?.()
    this.#cancel = () => {}
  }

  #ask(): void {
    const { callDeadlineMs } = this.#calls.environment.limits
    const request = { verb: 'producer', body: {} } as const
    this.#cancel = callApi(this.#calls, request, callDeadlineMs, (error, reply) => {
      if (error?.code === 'QUORATE_PERMISSION') {
        this.#cancel = undefined
        this.#refused(error)
        return
      }
      if (!matches(replySchema, reply)) {
        this.#failed(error ?? new Error('the reply contains no producer id'))
        return
      }
      this.#cancel = undefined
      this.#producerId = reply.producerId
      this.#backoff.reset()
      this.#ready()
    })
  }

  #failed(error: Error): void {
    const { host } = this.#calls.environment
    this.lastError = error
    const timer = host.setTimer(() => {
      this.#cancel = undefined
      this.#ready()
    }, this.#backoff.next())
    this.#cancel = () => host.clearTimer(timer)
  }
}
