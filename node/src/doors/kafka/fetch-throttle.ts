// Holds the Fetch requests of each user to its consume rate, and counts the bytes of the records that they return.
//
// The size of a response is known only after the read. If all connections of a user read as soon as its debt is paid, each
// would get a response, and together they would far exceed the rate. They therefore take turns, with one read at a time.
// A request that does not get its turn soon is answered without records and with a throttle time, as in Kafka, so it
// never times out and never holds back a heartbeat for long.

import type { Host } from '@quorate/actors'
import type { Quotas } from '../../access/quotas.ts'
import type { Caller } from '../../api/caller.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { KafkaResponse } from './wire/messages.ts'

type Response = KafkaResponse<'Fetch'>
type ThrottleHost = Pick<Host, 'nextTurn' | 'setTimer' | 'clearTimer'>

export interface ThrottledFetch {
  readonly caller: Caller
  /** Returns the time for which the caller's login is still valid. */
  remainingMs(): number
  /** Reads about `bytesMax` at most, and waits at most `waitMsMax` for new records. */
  read(bytesMax: number, waitMsMax: number): Task<Response>
}

/** The longest time for which a request waits for its turn. */
const turnWaitMs = 500
/**
 * Limits the size of a Fetch response, in milliseconds of the user's rate. A response may hold the bytes in the user's token
 * bucket plus `ahead`, but no more than `longest`. It always holds at least one batch. A consumer that fetches often therefore
 * gets small responses, and one with a long round trip gets larger ones, so that it still reaches its rate.
 */
const responseMs = { ahead: 50, longest: 250 }

export class FetchThrottle {
  readonly #quotas: Quotas
  readonly #host: ThrottleHost
  /** The queue of each user. Invariant: none is empty. */
  readonly #queues = new Map<string | undefined, TurnQueue>()

  constructor(quotas: Quotas, host: ThrottleHost) {
    this.#quotas = quotas
    this.#host = host
  }

  *serve(fetch: ThrottledFetch): Task<Response> {
    const { caller } = fetch
    const quotas = this.#quotas
    if (quotas.allows(caller, 'consume')) {
      const response = yield* fetch.read(this.#bytesMax(caller), fetch.remainingMs())
      // If another connection has used up the rate during the read, these records are discarded and read again later.
      if (recordBytes(response) === 0 || quotas.allows(caller, 'consume'))
        return this.#charged(caller, response)
    }
    if (caller.closed) return this.#empty(caller)
    const queue = this.#queueOf(caller)
    if (!(yield* queue.wait(caller))) return this.#empty(caller)
    try {
      if (fetch.remainingMs() <= 0) return this.#empty(caller)
      // The read must not wait for new records, because the user's other connections wait for it.
      return this.#charged(caller, yield* fetch.read(this.#bytesMax(caller), 0))
    } finally {
      queue.leave(caller)
    }
  }

  #bytesMax(caller: Caller): number {
    const bytesPerMs = this.#quotas.limitOf(caller, 'consumeRate') / 1000
    const bytes = this.#quotas.savedBytes(caller, 'consume') + bytesPerMs * responseMs.ahead
    return Math.floor(Math.min(bytes, bytesPerMs * responseMs.longest))
  }

  #charged(caller: Caller, response: Response): Response {
    const throttleTimeMs = this.#quotas.charge(caller, 'consume', recordBytes(response))
    if (throttleTimeMs === 0) return response
    return { ...response, throttleTimeMs: reportedThrottleMs(throttleTimeMs) }
  }

  /**
   * Returns the response for a request that has not had its turn. It reports half of the debt, so that the client is back
   * in time. Clients accept a response without partitions only if its throttle time is above 0.
   */
  #empty(caller: Caller): Response {
    const halfMs = Math.floor(this.#quotas.delayMs(caller, 'consume') / 2)
    return { throttleTimeMs: reportedThrottleMs(Math.max(1, halfMs)), responses: [] }
  }

  #queueOf({ login }: Caller): TurnQueue {
    const user = login?.user
    const queue =
      this.#queues.get(user) ??
      new TurnQueue(
        this.#host,
        (resume) => this.#quotas.whenAllowed({ login }, 'consume', resume),
        () => this.#queues.delete(user),
      )
    this.#queues.set(user, queue)
    return queue
  }
}

/** Converts a user's debt to the field `throttleTimeMs`, which has 32 bits. */
export function reportedThrottleMs(delayMs: number): number {
  return Math.min(delayMs, 0x7fffffff)
}

function recordBytes({ responses = [] }: Response): number {
  let bytes = 0
  for (const { partitions = [] } of responses)
    for (const { records } of partitions) bytes += records?.byteLength ?? 0
  return bytes
}

interface QueuedConnection {
  /** Ends the wait of the connection's request. It is undefined while no request waits. */
  resume: ((isItsTurn: boolean) => void) | undefined
  readonly stopWatching: () => void
}

/**
 * Gives the connections of one user their turns. A connection keeps its place until it has had a turn or closes, even while
 * none of its requests waits. Otherwise a consumer that is always a little late would never get records.
 */
class TurnQueue {
  readonly #host: ThrottleHost
  readonly #whenAllowed: (resume: () => void) => () => void
  readonly #emptied: () => void
  /** The connections in the order of their turns, including the one that is reading. */
  readonly #connections = new Map<Caller, QueuedConnection>()
  #reader: Caller | undefined
  /** Cancels the wait for the user's debt. It is set from the start of that wait until a turn begins. */
  #cancel: (() => void) | undefined

  constructor(
    host: ThrottleHost,
    whenAllowed: (resume: () => void) => () => void,
    emptied: () => void,
  ) {
    this.#host = host
    this.#whenAllowed = whenAllowed
    this.#emptied = emptied
  }

  /** Returns true when it is the caller's turn, which must then call `leave`. Returns false after `turnWaitMs`. */
  wait(caller: Caller): Task<boolean> {
    const queued: QueuedConnection = this.#connections.get(caller) ?? {
      resume: undefined,
      stopWatching: caller.whenClosed(() => this.leave(caller)),
    }
    this.#connections.set(caller, queued)
    return waitFor((resume) => {
      const timer = this.#host.setTimer(() => queued.resume?.(false), turnWaitMs)
      queued.resume = (isItsTurn) => {
        this.#host.clearTimer(timer)
        queued.resume = undefined
        resume(isItsTurn)
      }
      this.#awaitNextTurn()
    })
  }

  leave(caller: Caller): void {
    const queued = this.#connections.get(caller)
    if (queued === undefined) return
    queued.stopWatching()
    this.#connections.delete(caller)
    if (this.#reader === caller) this.#reader = undefined
    if (this.#connections.size === 0) {
      this.#cancel?.()
      this.#emptied()
    }
    // A read can end inside an actor, where the next one must not start.
    else this.#host.nextTurn(() => this.#awaitNextTurn())
  }

  #awaitNextTurn(): void {
    if (this.#reader !== undefined || this.#cancel !== undefined) return
    let isWaiting = true
    const cancel = this.#whenAllowed(() => {
      isWaiting = false
      this.#cancel = undefined
      this.#startTurn()
    })
    if (isWaiting) this.#cancel = cancel
  }

  #startTurn(): void {
    for (const [caller, { resume }] of this.#connections) {
      if (resume === undefined) continue
      this.#reader = caller
      resume(true)
      return
    }
  }
}
