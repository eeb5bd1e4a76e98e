// Sends small JSON requests, such as those for producer ids, offsets and administration, to any node. It tries
// one node after another until a deadline. A request that is not idempotent is not repeated if a node may have
// applied it, for example after a timeout. Its error then has the outcome `unknown`.
import type { TimerHandle } from '@quorate/actors'
import { apiSubject, QuorateError, type Verb } from '@quorate/protocol'
import {
  operations,
  type ReplyOf,
  type RequestBody,
  type RequestOf,
} from '@quorate/protocol/private'
import type { LinkMessage, RequestFailure } from '../../transport/link.ts'
import { RetryBackoff } from '../base/backoff.ts'
import type { CoreEnvironment } from '../base/environment.ts'
import { byTimestampRefusal } from './by-timestamp.ts'
import type { Connections } from './connections.ts'
import { errorOfReply, jsonBytes, parseJson } from './reply.ts'

export interface CallOptions {
  readonly deadlineMs: number
  /** Whether the request is idempotent. */
  readonly repeatable: boolean
  /** The timeout of the first attempt, which doubles for each further one. Default: `callAttemptMs`. */
  readonly attemptMs?: number
}

export type CallDone = (error: QuorateError | undefined, reply: unknown) => void

/**
 * Names the operation and the target of a request. The protocol's `operations` table says whether that
 * operation may be retried.
 */
interface ApiTarget<Each extends Verb> {
  readonly verb: Each
  readonly topic?: string
  readonly group?: string
  /** Allows retries of a request that is safe to repeat, such as a dry run, even if its operation normally is not. */
  readonly repeatable?: boolean
  /** Gives each attempt the longer timeout that is otherwise used for operations that involve every node. */
  readonly slow?: boolean
}

export type VerbCall<Each extends Verb> = ApiTarget<Each> & RequestBody<RequestOf<Each>>

/** The operations whose reply waits until every node has confirmed the change, or has had several seconds to do so. */
export const confirmedVerbs: ReadonlySet<Verb> = new Set([
  'user-set',
  'user-remove',
  'default-quota',
  'lock',
  'secret',
])

/**
 * Sends a request, and returns a function that cancels it without calling `done`. The reply is typed as
 * `ReplyOf<Each>`, but is not validated: it can be any JSON that a node sent.
 */
export function callApi<Each extends Verb>(
  calls: Pick<Calls, 'call' | 'environment'>,
  request: VerbCall<Each>,
  deadlineMs: number,
  done: (error: QuorateError | undefined, reply: ReplyOf<Each> | undefined) => void,
): () => void {
  const { verb, topic, group, body, repeatable = false, slow = false } = request
  const { retry, servedBy } = operations[verb]
  const { callAttemptMs, gatheringAttemptMs, confirmingAttemptMs } = calls.environment.limits
  const attemptMs = slow || servedBy === 'all' ? gatheringAttemptMs : callAttemptMs
  const options = {
    deadlineMs,
    repeatable: repeatable || retry === 'safe',
    attemptMs: confirmedVerbs.has(verb) ? confirmingAttemptMs : attemptMs,
  }
  const checked: CallDone = (error, reply) => {
    const refusal = byTimestampRefusal(verb, body, error, reply)
    if (refusal === undefined) done(error, reply as ReplyOf<Each> | undefined)
    else done(refusal, undefined)
  }
  return calls.call(apiSubject(verb, topic, group), body, options, checked)
}

interface Call {
  readonly subject: string
  readonly payload: Uint8Array
  readonly repeatable: boolean
  readonly deadlineMs: number
  readonly backoff: RetryBackoff
  /**
   * The timeout of the next attempt. It starts short, so that the call quickly moves on from a silent node. It
   * doubles, so that a node which is itself waiting for a silent peer eventually has time to answer. A request
   * that is not repeatable ignores it and waits until the deadline.
   */
  attemptMs: number
  done: CallDone | undefined
  timer: TimerHandle | undefined
  deadline: TimerHandle | undefined
  /** Whether the call is waiting for a link to open. */
  parked: boolean
  /** The address of the node at which the last attempt failed. The next attempt prefers another node. */
  avoid: string | undefined
  lastError: QuorateError | undefined
  /** Whether `lastError` came from a node. A later timeout is less informative and does not replace it. */
  isTold: boolean
  /** Whether a node may have applied the request, because an attempt is in flight or was never answered. */
  uncertain: boolean
  /** Whether an attempt ended without a reply. If so, `uncertain` stays true even if a later attempt is refused. */
  unheard: boolean
}

export class Calls {
  readonly environment: CoreEnvironment
  readonly #connections: Connections
  readonly #open = new Set<Call>()
  #closed = false

  constructor(environment: CoreEnvironment, connections: Connections) {
    this.environment = environment
    this.#connections = connections
  }

  /** Sends a request, and returns a function that cancels it without calling `done`. */
  call(subject: string, body: unknown, options: CallOptions, done: CallDone): () => void {
    const { host, random, limits } = this.environment
    const call: Call = {
      subject,
      payload: body === undefined ? new Uint8Array(0) : jsonBytes(body),
      repeatable: options.repeatable,
      deadlineMs: host.monotonicMs() + options.deadlineMs,
      backoff: new RetryBackoff(random, 'client/call', limits.retryMs),
      attemptMs: options.attemptMs ?? limits.callAttemptMs,
      done,
      timer: undefined,
      deadline: undefined,
      parked: false,
      avoid: undefined,
      lastError: undefined,
      isTold: false,
      uncertain: false,
      unheard: false,
    }
    if (this.#closed) {
      host.nextTurn(() => call.done?.(new QuorateError('QUORATE_CLOSED', 'client'), undefined))
      return () => this.#end(call)
    }
    this.#open.add(call)
    call.deadline = host.setTimer(() => this.#expire(call), options.deadlineMs)
    this.#attempt(call)
    return () => this.#end(call)
  }

  /** Resumes the calls that were waiting for a link. Called when a link opens or closes. */
  resume(): void {
    for (const call of this.#open) if (call.parked) this.#attempt(call)
  }

  /** Fails the calls that are waiting for a link or a retry, because no node of the cluster is left. */
  fail(error: QuorateError): void {
    for (const call of this.#open) {
      if (!call.parked && call.timer === undefined) continue
      const outcome = call.uncertain ? 'unknown' : 'not-applied'
      this.#finish(call, new QuorateError(error.code, error.detail, { outcome }))
    }
  }

  close(): void {
    this.#closed = true
    for (const call of this.#open) {
      const outcome = call.uncertain ? ('unknown' as const) : undefined
      this.#finish(call, new QuorateError('QUORATE_CLOSED', 'client', { outcome }))
    }
  }

  #attempt(call: Call): void {
    const { host } = this.environment
    const address = this.#connections.any(call.avoid) ?? this.#connections.any()
    call.parked = address === undefined
    if (address === undefined) return
    const remainingMs = Math.max(call.deadlineMs - host.monotonicMs(), 1)
    // A request that cannot be repeated gets all the remaining time for this attempt.
    const timeoutMs = call.repeatable ? Math.min(call.attemptMs, remainingMs) : remainingMs
    call.attemptMs *= 2
    call.uncertain = true
    this.#connections.request(address, call.subject, call.payload, timeoutMs, (failure, reply) => {
      if (call.done === undefined) return
      if (failure !== undefined) this.#failed(call, failure, address)
      else this.#replied(call, reply!, address, remainingMs)
    })
  }

  /** Handles a reply. `remainingMs` is the time that the call had left when this attempt began. */
  #replied(call: Call, reply: LinkMessage, address: string, remainingMs: number): void {
    const error = errorOfReply(reply)
    if (error === undefined) {
      const body = parseJson(reply.payload)
      if (body === undefined) {
        const text = `${address} answered ${call.subject} with invalid JSON`
        this.#finish(call, new QuorateError('QUORATE_INTERNAL', text))
      } else this.#finish(call, undefined, body)
      return
    }
    const undone = error.outcome === 'not-applied' || error.outcome === 'none'
    const { host, limits } = this.environment
    const leftMs = call.deadlineMs - host.monotonicMs()
    // Do not retry a non-idempotent request just before the deadline. The retry would probably time out,
    // which would turn a definite refusal into an unknown outcome.
    const isLast = !call.repeatable && leftMs < Math.min(remainingMs - leftMs, limits.callAttemptMs)
    if (error.retriable && !isLast && (undone || call.repeatable)) {
      call.uncertain = call.unheard
      call.lastError = error
      call.isTold = true
      this.#again(call, address)
    } else if (error.code === 'QUORATE_PERMISSION' && call.unheard) {
      // A node closes the connections of a user who loses a right, so it may have applied an earlier attempt.
      this.#finish(call, new QuorateError(error.code, error.detail, { outcome: 'unknown' }))
    } else this.#finish(call, error)
  }

  #failed(call: Call, failure: RequestFailure, address: string): void {
    if (failure === 'no-responders') {
      call.uncertain = call.unheard
      const text = `${address} does not answer ${call.subject}: is it a quorate node?`
      this.#unanswered(call, new QuorateError('QUORATE_CONNECTION_FAILED', text), address)
      return
    }
    call.unheard = true
    const text = `${address} ${failure === 'closed' ? 'closed the connection' : 'did not answer'}`
    const error = new QuorateError('QUORATE_TIMEOUT', `${call.subject}: ${text}`)
    if (call.repeatable) this.#unanswered(call, error, address)
    else this.#finish(call, error)
  }

  #unanswered(call: Call, error: QuorateError, address: string): void {
    if (!call.isTold) call.lastError = error
    this.#again(call, address)
  }

  #again(call: Call, address: string): void {
    call.avoid = address
    this.#connections.reachFurther()
    call.timer = this.environment.host.setTimer(() => {
      call.timer = undefined
      this.#attempt(call)
    }, call.backoff.next())
  }

  #expire(call: Call): void {
    call.deadline = undefined
    const { lastError: cause } = call
    if (call.uncertain && (cause === undefined || !call.repeatable)) {
      this.#finish(call, new QuorateError('QUORATE_TIMEOUT', call.subject, { cause }))
    } else if (cause !== undefined) {
      const outcome = call.uncertain ? 'unknown' : cause.outcome
      this.#finish(call, new QuorateError(cause.code, cause.detail, { outcome }))
    } else {
      const unreachable = new QuorateError('QUORATE_CONNECTION_FAILED', 'no node is reachable')
      this.#finish(call, this.#connections.refusedLogin ?? unreachable)
    }
  }

  #finish(call: Call, error: QuorateError | undefined, reply?: unknown): void {
    const { done } = call
    this.#end(call)
    done?.(error, reply)
  }

  #end(call: Call): void {
    const { host } = this.environment
    call.done = undefined
    this.#open.delete(call)
    if (call.timer !== undefined) host.clearTimer(call.timer)
    if (call.deadline !== undefined) host.clearTimer(call.deadline)
  }
}
