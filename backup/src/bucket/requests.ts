// Sends requests to an object store, and retries those that fail for a transient reason.
import { BucketError } from '../files/bucket-access.ts'
import type { ObjectStore, StoreOutcome, StoreReplies, StoreRequest } from './object-store.ts'

/** A request with its retries. */
export interface BucketCall<Value> {
  /** The value or the final error. It is undefined until the call has ended. */
  outcome: { readonly value: Value } | { readonly error: BucketError } | undefined
  /** The caller sets this once it no longer needs the result, which prevents further attempts. */
  isAbandoned: boolean
}

/** How long a request is retried. For an upload, whose first attempt can take longer, it counts from the first failure. */
const giveUpMs = 60_000
/** A request gets this many attempts in any case, because one attempt of a large upload can outlast `giveUpMs`. */
const attemptsMin = 3
const firstDelayMs = 100
const delayMsMax = 5000

const verbs = { put: 'write', get: 'read', delete: 'delete', list: 'list' } as const

export class BucketRequests {
  readonly store: ObjectStore
  /** The URL of the bucket, without a prefix. */
  readonly root: string
  readonly #waiting: ((obstacle: string, waitedMs: number) => void) | undefined

  constructor(
    store: ObjectStore,
    root: string,
    waiting?: (obstacle: string, waitedMs: number) => void,
  ) {
    this.store = store
    this.root = root
    this.#waiting = waiting
  }

  /** Starts a call. `ended` is called once its outcome is set, which may be during another call's `finish`. */
  start<Request extends StoreRequest>(
    request: Request,
    ended?: () => void,
  ): BucketCall<StoreReplies[Request['kind']]> {
    const call: BucketCall<StoreReplies[Request['kind']]> = {
      outcome: undefined,
      isAbandoned: false,
    }
    const sinceMs = this.store.monotonicMs()
    let retriedSinceMs = sinceMs
    let attempts = 0
    const answered = (outcome: StoreOutcome): void => {
      attempts += 1
      if ('value' in outcome) call.outcome = outcome as { value: StoreReplies[Request['kind']] }
      else {
        const { reason, advice, isTransient } = outcome.failure
        const nowMs = this.store.monotonicMs()
        if (attempts === 1 && request.kind === 'put') retriedSinceMs = nowMs
        const hasTime = attempts < attemptsMin || nowMs - retriedSinceMs < giveUpMs
        if (isTransient && hasTime && !call.isAbandoned) {
          this.#waiting?.(`${this.root}: ${reason}`, nowMs - sinceMs)
          this.store.send(
            request,
            Math.min(firstDelayMs * 2 ** (attempts - 1), delayMsMax),
            answered,
          )
          return
        }
        const tries = attempts > 1 ? ` in ${attempts} attempts` : ''
        const detail = `cannot ${verbs[request.kind]} ${this.root}/${request.key}${tries}: ${reason}`
        call.outcome = { error: new BucketError(detail, advice) }
      }
      ended?.()
    }
    this.store.send(request, 0, answered)
    return call
  }

  /** Blocks until the call has ended. Returns its value, or throws its error. */
  finish<Value>(call: BucketCall<Value>): Value {
    while (call.outcome === undefined) this.store.wait()
    if ('error' in call.outcome) throw call.outcome.error
    return call.outcome.value
  }
}
