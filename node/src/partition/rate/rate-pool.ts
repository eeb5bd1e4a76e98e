// The pool for one rate limit on one node, shared by all partitions under that limit that the node leads. A
// delivery checks only the slots in memory. While partitions have to wait, the pool borrows slots in the
// background from the nodes that own them, including its own node. It wakes all waiting partitions together, so
// the dispatcher serves them round-robin.

import type { Host, TimerHandle } from '@quorate/actors'
import { murmur2 } from '@quorate/protocol'
import { BorrowerQueue, Demand, roundMs } from './demand.ts'
import { type Loan, Slots } from './slots.ts'

/** A rate limit, as this node's metadata describes it. */
export interface RateLimit {
  /** Identifies the limit and determines its other fields. Nodes exchange slots only if their keys match. */
  readonly key: string
  readonly stepMs: number
  /** The id of the group's registration at `topicId`. */
  readonly groupId: number
  /** The topic whose partitions own the slots. */
  readonly topicId: number
  /** The number of partitions that own slots. Partitions that were added to the topic own none, and borrow them. */
  readonly partitions: number
}

export interface LoanRequest {
  readonly key: string
  readonly node: string
  readonly count: number
  /**
   * The time since the borrower last delivered a record, or last finished a series of deliveries to polling
   * consumers.
   */
  readonly idleMs: number
}

export interface LoanAnswer {
  readonly loans: readonly Loan[]
  /** The lender's wall clock. */
  readonly nowMs: number
}

export interface RatePeers {
  readonly node: string
  /** Returns the reachable nodes that may lead partitions of the limit's topic. */
  lenders(limit: RateLimit): Iterable<string>
  /** Calls `done` once, without an answer if the request failed. */
  ask(node: string, request: LoanRequest, done: (answer: LoanAnswer | undefined) => void): void
}

export interface PoolDependencies {
  readonly host: Host
  readonly peers: RatePeers
  /** A leader keeps delivering for at most this long after it last heard from a quorum. */
  readonly contactMs: number
}

/** A group's delivery in one partition. */
export interface Waiter {
  /** Estimates how many records the partition could deliver if there were no limit. */
  backlog(): number
  /** True if the only consumers are plain NATS clients, which poll one node after another. */
  readonly isPolled: boolean
  wake(): void
}

/**
 * The minimum delay of the timer for the next slot. At a high rate, each wake-up therefore delivers several
 * records.
 */
const wakeMsMin = 5
/** A waiting partition is forgotten if it has not asked for a slot within this time plus the length of one slot. */
const waitingMs = 1000
const offsetMsMax = 60_000
const encoder = new TextEncoder()

export class RatePool {
  readonly limit: RateLimit
  readonly slots: Slots
  readonly #host: Host
  readonly #peers: RatePeers
  readonly #demand: Demand
  readonly #borrowers: BorrowerQueue
  /** The partitions that are waiting for a slot, each with the monotonic time at which `admits` last refused it. */
  readonly #waiters = new Map<Waiter, number>()
  /** The lenders whose answer is outstanding. Each gets one request at a time. */
  readonly #asked = new Set<string>()
  /** The monotonic time of the last delivery after which this node had to yield to others. It determines `idleMs`. */
  #deliveredMs: number
  #wake: { readonly atMs: number; readonly timer: TimerHandle } | undefined
  #round: TimerHandle | undefined

  constructor(limit: RateLimit, { host, peers, contactMs }: PoolDependencies) {
    this.limit = limit
    this.slots = new Slots(limit.stepMs, limit.partitions, contactMs)
    this.#host = host
    this.#peers = peers
    this.#demand = new Demand(this.slots.stepMs)
    this.#borrowers = new BorrowerQueue(this.slots.stepMs)
    // All nodes create their pools at the same time, so their idle times would be equal. A per-node offset
    // breaks the tie, so that all lenders serve the same borrower first.
    this.#deliveredMs =
      host.monotonicMs() - ((murmur2(encoder.encode(peers.node)) >>> 0) % offsetMsMax)
  }

  /** Returns whether one record may be delivered now. If not, `waiter` is woken when the rate limit allows it. */
  admits(waiter: Waiter): boolean {
    const waitMs = this.slots.waitMs(this.#host.wallMs())
    if (waitMs <= 0) {
      this.#waiters.delete(waiter)
      return true
    }
    this.#waiters.set(waiter, this.#host.monotonicMs())
    this.#wakeAfter(waitMs)
    this.#round ??= this.#host.setTimer(() => this.#borrow(), 0)
    return false
  }

  /** Counts the delivery that `admits` has just allowed. */
  use(): void {
    this.slots.use()
    this.#demand.used()
    if (this.#demand.endsTurn) this.#deliveredMs = this.#host.monotonicMs()
  }

  lend({ node, count, idleMs }: LoanRequest): readonly Loan[] {
    if (!this.#borrowers.enter(node, idleMs, this.#host.monotonicMs())) return []
    const { loans, isShort } = this.slots.lend(count, this.#host.wallMs())
    if (!isShort) this.#borrowers.leave(node)
    return loans
  }

  forget(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    if (this.#waiters.size > 0) return
    if (this.#wake !== undefined) this.#host.clearTimer(this.#wake.timer)
    if (this.#round !== undefined) this.#host.clearTimer(this.#round)
    this.#wake = undefined
    this.#round = undefined
  }

  #wakeAfter(waitMs: number): void {
    // The next round of borrowing checks again, so a longer wait needs no timer.
    if (waitMs > roundMs(this.slots.stepMs) || this.#waiters.size === 0) return
    const delayMs = waitMs <= 0 ? 0 : Math.max(Math.ceil(waitMs), wakeMsMin)
    const atMs = this.#host.monotonicMs() + delayMs
    if (this.#wake !== undefined) {
      if (this.#wake.atMs <= atMs) return
      this.#host.clearTimer(this.#wake.timer)
    }
    const timer = this.#host.setTimer(() => {
      this.#wake = undefined
      for (const waiter of this.#waiters.keys()) waiter.wake()
    }, delayMs)
    this.#wake = { atMs, timer }
  }

  #borrow(): void {
    const nowMs = this.#host.monotonicMs()
    const { stepMs } = this.slots
    this.#round = undefined
    let backlog = 0
    for (const [waiter, refusedMs] of this.#waiters) {
      if (nowMs - refusedMs > waitingMs + stepMs) this.#waiters.delete(waiter)
      else backlog += Math.max(1, waiter.backlog())
    }
    this.#demand.isPolled = backlog > 0 && [...this.#waiters.keys()].every((each) => each.isPolled)
    const held = this.slots.borrowed(this.#host.wallMs())
    const count = this.#demand.wanted(backlog, held)
    if (backlog === 0) return
    this.#round = this.#host.setTimer(() => this.#borrow(), roundMs(stepMs))
    if (count > 0) {
      const idleMs = nowMs - this.#deliveredMs
      const request = { key: this.limit.key, node: this.#peers.node, count, idleMs }
      for (const node of this.#peers.lenders(this.limit)) this.#ask(node, request)
    }
    // Wake the waiting partitions. Those that still have a consumer call `admits` again, and so stay in `#waiters`.
    this.#wakeAfter(0)
  }

  #ask(node: string, request: LoanRequest): void {
    if (this.#asked.has(node)) return
    this.#asked.add(node)
    const askedMs = this.#host.wallMs()
    this.#peers.ask(node, request, (answer) => {
      this.#asked.delete(node)
      if (answer === undefined || answer.loans.length === 0) return
      const nowMs = this.#host.wallMs()
      const before = this.slots.borrowed(nowMs)
      // The lender read its clock between our request and its answer, which gives a lower bound on the skew.
      const aheadMs = Math.max(0, askedMs - answer.nowMs) - Math.max(0, answer.nowMs - nowMs)
      this.slots.borrow(node, answer.loans, aheadMs)
      this.#demand.received(this.slots.borrowed(nowMs) - before)
      this.#wakeAfter(this.slots.waitMs(nowMs))
    })
  }
}
