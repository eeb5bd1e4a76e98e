// Tracks cluster time, the time that the nodes agree on. It is kept as an offset from the monotonic
// clock, so a wrong wall clock on this machine changes no deadline. Only a cluster that supports
// transactions reports its time. Waiting for cluster time therefore also checks that the nodes support
// transactions, delays and similar features.
import { type ClockReply, type NodeAddress, QuorateError, transactionId } from '@quorate/protocol'
import { furtherAheadMs, furthestDeadlineMs, matches, operations } from '@quorate/protocol/private'
import type { CoreEnvironment } from '../base/environment.ts'
import { Waiters } from '../base/waiters.ts'
import { type Calls, callApi } from './calls.ts'
import { LevelCheck } from './cluster-level.ts'
import type { Connections } from './connections.ts'

interface Waiter {
  readonly untilMs: number
  readonly done: (error?: QuorateError) => void
}

export const clockLimits = {
  /** A reading of cluster time that is older than this is refreshed when it is next used. */
  clockAgeMs: 30_000,
  /**
   * The tolerated error in the client's estimate of cluster time. The time is read again if the request for
   * it took longer than this, or if the local wall clock and monotonic clock have drifted apart by more than
   * this.
   */
  clockErrorMs: 1_000,
} as const

export class ClusterClock {
  /** The nodes of the cluster, as of the last reading of the clock. */
  nodes: readonly NodeAddress[] = []
  /** Whether the clock has been read at least once, which proves that the cluster supports held records. */
  isSupported = false
  readonly #environment: CoreEnvironment
  readonly #connections: Connections
  readonly #calls: Calls
  readonly #waiters: Waiters<Waiter>
  readonly #level: LevelCheck
  /** The monotonic times at which the last reading was requested and at which it arrived. */
  #sentMs = 0
  #readMs = 0
  /**
   * What to add to the monotonic clock to get cluster time (`#offsetMs`) and wall-clock time
   * (`#wallOffsetMs`). Both were measured when cluster time was last read.
   */
  #offsetMs = 0
  #wallOffsetMs = 0
  /** No deadline is set before this monotonic time. See `laterDeadlineMs`. */
  #deadlineMinMs = Number.NEGATIVE_INFINITY
  #isDoubted = true
  #isReading = false

  constructor(environment: CoreEnvironment, connections: Connections, calls: Calls) {
    this.#environment = environment
    this.#connections = connections
    this.#calls = calls
    this.#level = new LevelCheck(calls)
    this.#waiters = new Waiters(environment.host, ({ done }) => {
      const detail = 'no node has reported the cluster time'
      done(new QuorateError('QUORATE_TIMEOUT', detail, { outcome: 'not-applied' }))
    })
  }

  /** Calls `done` as soon as cluster time is known, or with an error by the monotonic time `untilMs`. */
  whenKnown(untilMs: number, done: (error?: QuorateError) => void): void {
    const { host } = this.#environment
    const nowMs = host.monotonicMs()
    // The monotonic clock stops while a machine sleeps. A jump of the wall clock reveals that.
    const partedMs = Math.abs(host.wallMs() - nowMs - this.#wallOffsetMs)
    this.#isDoubted ||= partedMs > clockLimits.clockErrorMs
    if (this.#isDoubted || nowMs - this.#readMs >= clockLimits.clockAgeMs) this.#read()
    if (this.#isDoubted) this.#waiters.add({ untilMs, done })
    else done()
  }

  /**
   * Works like `whenKnown`, but waits for a new reading if the last one was slow and began before the monotonic time
   * `sinceMs`. `latestMs` would otherwise be too far ahead for a delay that counts from `sinceMs`, and nodes would
   * refuse a delay that equals the topic's limit. A slow reading that began later does no such harm, because the time
   * that it took has already passed when the nodes check the delay.
   */
  whenKnownSince(sinceMs: number, untilMs: number, done: (error?: QuorateError) => void): void {
    this.whenKnown(untilMs, (error) => {
      const isSlow = this.#roundTripMs > clockLimits.clockErrorMs
      if (error === undefined && isSlow && this.#sentMs < sinceMs) {
        this.doubt()
        this.whenKnownSince(sinceMs, untilMs, done)
      } else done(error)
    })
  }

  /** See `LevelCheck.when`. */
  whenLevel(level: number, untilMs: number, done: (error?: QuorateError) => void): void {
    this.#level.when(level, untilMs, done)
  }

  /**
   * Returns an estimate of cluster time, which lags by the network delay of the reply that reported it.
   * `whenKnown` must have succeeded.
   */
  nowMs(): number {
    return this.#environment.host.monotonicMs() + this.#offsetMs
  }

  /** Works like `nowMs`, but errs towards a later time, so that a delay that counts from it is never too short. */
  latestMs(): number {
    return this.nowMs() + this.#roundTripMs
  }

  /**
   * Returns a transaction id whose deadline is the monotonic time `untilMs`. `whenKnown` must have succeeded.
   */
  newId(untilMs: number): string {
    return transactionId(Math.floor(untilMs + this.#offsetMs), this.#draw)
  }

  /** Returns the deadline, in monotonic time, for the id of a transaction that times out at `untilMs`. */
  deadlineMs(untilMs: number): number {
    return Math.max(untilMs, this.#deadlineMinMs)
  }

  /**
   * Returns the next deadline to try after a partition has refused `refusedMs` as passed, or undefined if none is left.
   * A partition never reopens a deadline, so after the cluster's clocks were set back it refuses those of the next
   * minutes.
   */
  laterDeadlineMs(refusedMs: number): number | undefined {
    const { clockErrorMs } = clockLimits
    const nowMs = this.#environment.host.monotonicMs()
    const aheadMs = Math.max(refusedMs - nowMs, clockErrorMs)
    if (aheadMs >= furthestDeadlineMs - clockErrorMs) return undefined
    return nowMs + furtherAheadMs(aheadMs)
  }

  /** Gives no later transaction a deadline before this one, which came from `laterDeadlineMs`. */
  keepDeadline(deadlineMs: number): void {
    this.#deadlineMinMs = this.deadlineMs(deadlineMs)
  }

  /**
   * Makes the next `whenKnown` wait for a new reading of cluster time. Called when a node has refused a
   * deadline, which suggests that the last reading is wrong.
   */
  doubt(): void {
    this.#isDoubted = true
  }

  /**
   * Makes the next `whenKnown` wait for a new reading of cluster time if the last one is very old. A stale
   * reading could give records a wrong expiry time, which nodes cannot detect.
   */
  doubtIfOld(): void {
    const ageMs = this.#environment.host.monotonicMs() - this.#readMs
    if (ageMs >= 2 * clockLimits.clockAgeMs) this.doubt()
  }

  /** How long the last reading took. The estimate of cluster time lags by at most this much. */
  get #roundTripMs(): number {
    return this.#readMs - this.#sentMs
  }

  readonly #draw = (): number => this.#environment.random.integer('client/transaction-id', 2 ** 32)

  #read(isRepeated = false): void {
    if (this.#isReading) return
    this.#isReading = true
    const { host, limits } = this.#environment
    const sentMs = host.monotonicMs()
    callApi(this.#calls, { verb: 'clock', body: {} }, limits.callDeadlineMs, (error, reply) => {
      this.#isReading = false
      const isSlow = host.monotonicMs() - sentMs > clockLimits.clockErrorMs
      if (error?.retriable) {
        if (this.#waiters.size > 0) this.#read()
      } else if (!matches(operations.clock.reply, reply)) this.#tell(refusal(error))
      else if (isSlow && !isRepeated) this.#read(true)
      else this.#set(reply, sentMs)
    })
  }

  #set({ nowMs, nodes }: ClockReply, sentMs: number): void {
    const { host } = this.#environment
    this.#readMs = host.monotonicMs()
    this.#sentMs = sentMs
    this.#offsetMs = nowMs - this.#readMs
    this.#wallOffsetMs = host.wallMs() - this.#readMs
    this.#isDoubted = false
    this.isSupported = true
    this.nodes = nodes
    this.#connections.learn(nodes)
    this.#tell()
  }

  #tell(error?: QuorateError): void {
    for (const waiter of this.#waiters.list()) if (this.#waiters.delete(waiter)) waiter.done(error)
  }
}

function refusal(cause: QuorateError | undefined): QuorateError {
  const options = { cause, outcome: 'not-applied' } as const
  if (cause === undefined) {
    return new QuorateError('QUORATE_INTERNAL', 'the reply to `clock` contains no time', options)
  }
  if (cause.code !== 'QUORATE_UNKNOWN_SUBJECT' && cause.code !== 'QUORATE_UNSUPPORTED') {
    return new QuorateError(cause.code, cause.detail, options)
  }
  const what = 'transactions, half messages, delays, ttl and idempotency keys'
  return new QuorateError(
    'QUORATE_UNSUPPORTED',
    `${what} need a newer version on every node`,
    options,
  )
}

/** How long a `Gate` reuses a permanent refusal before it asks the cluster again. */
const refusalMs = 1_000

/** Lets synchronous code poll a condition for which it may have to wait. */
class Gate {
  readonly #environment: CoreEnvironment
  readonly #wake: () => void
  #isWaiting = false
  #refusal: { readonly error: QuorateError; readonly untilMs: number } | undefined

  constructor(environment: CoreEnvironment, wake: () => void) {
    this.#environment = environment
    this.#wake = wake
  }

  /** Returns true if `wait` ends synchronously. Otherwise it returns undefined, and calls `wake` when the wait ends. */
  poll(wait: (untilMs: number, done: Waiter['done']) => void): true | QuorateError | undefined {
    if (this.#isWaiting) return undefined
    const { host, limits } = this.#environment
    const askedMs = host.monotonicMs()
    if (this.#refusal !== undefined && askedMs < this.#refusal.untilMs) return this.#refusal.error
    let isLater = false
    this.#isWaiting = true
    wait(askedMs + limits.callDeadlineMs, (error) => {
      this.#isWaiting = false
      if (error?.retriable === false)
        this.#refusal = { error, untilMs: host.monotonicMs() + refusalMs }
      if (isLater) this.#wake()
    })
    isLater = true
    return this.#isWaiting ? undefined : true
  }
}

/**
 * Gives producers and streams synchronous access to cluster time and to the feature level. While the answer is
 * unknown, the methods return undefined, and `wake` is called when the caller should ask again.
 */
export class ClockGate {
  readonly #clock: ClusterClock
  readonly #time: Gate
  readonly #level: Gate

  constructor(environment: CoreEnvironment, clock: ClusterClock, wake: () => void) {
    this.#clock = clock
    this.#time = new Gate(environment, wake)
    this.#level = new Gate(environment, wake)
  }

  /** Returns cluster time like `nowMs`, but does not wait for a new reading, however old the last one is. */
  roughMs(): number | QuorateError | undefined {
    return this.#clock.isSupported ? this.#clock.nowMs() : this.nowMs()
  }

  /** Returns cluster time, or the error with which the cluster refused to report it. */
  nowMs(): number | QuorateError | undefined {
    const known = this.#time.poll((untilMs, done) => {
      this.#clock.doubtIfOld()
      this.#clock.whenKnown(untilMs, done)
    })
    return known === true ? this.#clock.nowMs() : known
  }

  /** Returns true if the cluster has this feature level, or the error that says why it does not. */
  hasLevel(level: number): true | QuorateError | undefined {
    return this.#level.poll((untilMs, done) => this.#clock.whenLevel(level, untilMs, done))
  }
}
