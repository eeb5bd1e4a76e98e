// Routes this node's metadata requests and linearizable reads to the metadata leader. They are served locally if this
// replica leads, and forwarded otherwise. A request is retried until its deadline unless the error is not retriable,
// and a read is retried after any error. Retries are safe because the metadata machine deduplicates requests by their
// id.

import { QuorateError } from '@quorate/protocol'
import type { CallResult, Respond } from '../api/request.ts'
import { limits } from '../limits/limits.ts'
import type { ProposalResult } from './metadata-message.ts'
import { encodeMetadataRequest, type MetadataRequest } from './metadata-request.ts'

export interface MetadataForwarder {
  /**
   * Sends the request once to the leader's node. `request` is a result of `encodeMetadataRequest`. The leader drops the
   * request if its turn has not come within `withinMs`. `done` is called exactly once, and never synchronously.
   */
  propose(node: string, request: object, withinMs: number, done: Respond<ProposalResult>): void
  read(node: string, done: Respond<number>): void
}

export interface RouterDependencies {
  readonly node: string
  readonly forwarder: MetadataForwarder
  leaderNode(): string | undefined
  applied(): number
  nowMs(): number
  /** Schedules one call of `retryDue`. */
  retryLater(delayMs: number): void
  /** Runs the callback inside the metadata actor, as a message in its mailbox. */
  inTurn(run: () => void): void
  proposeHere(request: MetadataRequest, deadlineMs: number, respond: Respond<ProposalResult>): void
  readHere(respond: Respond<number>): void
}

interface PendingProposal {
  readonly kind: 'propose'
  readonly request: MetadataRequest
  readonly deadlineMs: number
  readonly respond: Respond<ProposalResult>
  /** True while an attempt is in flight, at this replica or at the leader's node. */
  attempted: boolean
  /** True once an attempt has had an unknown outcome. Any later error must then have the outcome `unknown` too. */
  doubtful: boolean
}

interface PendingRead {
  readonly kind: 'read'
  readonly deadlineMs: number
  readonly respond: Respond<number>
  attempted: boolean
  /**
   * The index that this node must apply before it answers. It is set once the leader has confirmed the read.
   */
  index: number | undefined
}

const retryMs = 50
/**
 * The maximum number of proposals in flight. To deduplicate retries, the metadata state keeps a limited number of
 * replies per node. This limit is half that number, so that a retry still finds the reply to its earlier attempt.
 */
const attemptsMax = Math.floor(limits.rememberedRequestsMax / 2)
/**
 * The maximum number of read attempts in flight to the leader. Further reads wait and then share one attempt. Without
 * this limit, thousands of reads could queue ahead of the heartbeats and cause an election. The limit is above 1 so that
 * a lost attempt does not delay all later reads until its timeout.
 */
const readAttemptsMax = 8

export class RequestRouter {
  readonly #dependencies: RouterDependencies
  readonly #pending = new Set<PendingProposal | PendingRead>()
  /** The number of proposals that have an attempt in flight. */
  #attempts = 0
  /** The pending reads that the next read attempt will serve. */
  readonly #queuedReads = new Set<PendingRead>()
  /** The read attempts in flight to the current leader. Attempts to a former leader, which may be frozen, do not count. */
  #readAttempts: { readonly leader: string; count: number } | undefined
  #retryArmed = false

  constructor(dependencies: RouterDependencies) {
    this.#dependencies = dependencies
  }

  get waiting(): number {
    return this.#pending.size
  }

  propose(request: MetadataRequest, deadlineMs: number, respond: Respond<ProposalResult>): void {
    const begun = { attempted: false, doubtful: false }
    this.#admit({ kind: 'propose', request, deadlineMs, respond, ...begun })
  }

  read(deadlineMs: number, respond: Respond<number>): void {
    this.#admit({ kind: 'read', deadlineMs, respond, attempted: false, index: undefined })
  }

  retryDue(): void {
    this.#retryArmed = false
    this.retry()
  }

  /**
   * Answers, expires or retries each waiting request. Called on a timer and when the leader or state changes.
   */
  retry(): void {
    const nowMs = this.#dependencies.nowMs()
    this.#queuedReads.clear()
    for (const pending of [...this.#pending]) {
      if (pending.kind === 'read' && this.#settleRead(pending)) continue
      if (pending.deadlineMs <= nowMs) {
        this.#pending.delete(pending)
        pending.respond({ error: lateError(pending) })
      } else if (!pending.attempted) this.#sendOrQueue(pending)
    }
    this.#attemptReads()
    this.#armRetry()
  }

  /** Fails all waiting requests, because the actor is stopping. */
  close(): void {
    const open = [...this.#pending]
    this.#pending.clear()
    this.#queuedReads.clear()
    for (const pending of open) {
      const code = isDoubtful(pending) ? 'QUORATE_UNKNOWN_OUTCOME' : 'QUORATE_SHUTTING_DOWN'
      pending.respond({ error: new QuorateError(code, 'metadata') })
    }
  }

  #admit(pending: PendingProposal | PendingRead): void {
    if (this.#pending.size >= limits.metadataRequestsMax) {
      pending.respond({ error: new QuorateError('QUORATE_OVERLOADED', 'metadata') })
      return
    }
    this.#pending.add(pending)
    this.#sendOrQueue(pending)
    this.#attemptReads()
    this.#armRetry()
  }

  #sendOrQueue(pending: PendingProposal | PendingRead): void {
    if (pending.kind === 'propose') this.#attemptProposal(pending)
    else this.#queuedReads.add(pending)
  }

  #armRetry(): void {
    if (this.#retryArmed || this.#pending.size === 0) return
    this.#retryArmed = true
    this.#dependencies.retryLater(retryMs)
  }

  #attemptProposal(pending: PendingProposal): void {
    const { node, forwarder, leaderNode, nowMs, proposeHere } = this.#dependencies
    const leader = leaderNode()
    if (leader === undefined || this.#attempts >= attemptsMax) return
    this.#attempts += 1
    pending.attempted = true
    const settle = (outcome: CallResult<ProposalResult>) => this.#settleProposal(pending, outcome)
    const { request, deadlineMs } = pending
    if (leader === node) proposeHere(request, deadlineMs, settle)
    else {
      const withinMs = Math.max(0, Math.ceil(deadlineMs - nowMs()))
      forwarder.propose(leader, encodeMetadataRequest(request), withinMs, this.#inTurn(settle))
    }
  }

  /**
   * Makes one attempt for all queued reads. A read never joins an attempt that is already in flight, because the answer
   * to that attempt could miss a change that was committed before the read began.
   */
  #attemptReads(): void {
    const { node, forwarder, leaderNode, readHere, inTurn } = this.#dependencies
    const leader = leaderNode()
    if (leader === undefined || this.#queuedReads.size === 0) return
    if (this.#readAttempts?.leader !== leader) this.#readAttempts = { leader, count: 0 }
    const attempts = this.#readAttempts
    if (attempts.count >= readAttemptsMax) return
    attempts.count += 1
    const reads = [...this.#queuedReads]
    this.#queuedReads.clear()
    for (const pending of reads) pending.attempted = true
    const settle = (outcome: CallResult<number>): void => {
      attempts.count -= 1
      for (const pending of reads) this.#confirmRead(pending, outcome)
      // The next attempt needs its own mailbox message, because this callback may run inside a Raft step.
      if (this.#queuedReads.size > 0) inTurn(() => this.#attemptReads())
    }
    if (leader === node) readHere(settle)
    else forwarder.read(leader, this.#inTurn(settle))
  }

  #inTurn<Value>(settle: Respond<Value>): Respond<Value> {
    return (outcome) => this.#dependencies.inTurn(() => settle(outcome))
  }

  #settleProposal(pending: PendingProposal, outcome: CallResult<ProposalResult>): void {
    this.#attempts -= 1
    pending.attempted = false
    if ('error' in outcome) {
      const { error } = outcome
      pending.doubtful ||= error.outcome === 'unknown'
      if (error.retriable) return
      if (!this.#pending.delete(pending)) return
      pending.respond({ error: pending.doubtful ? doubted(error) : error })
    } else if (this.#pending.delete(pending)) pending.respond(outcome)
  }

  #confirmRead(pending: PendingRead, outcome: CallResult<number>): void {
    if ('error' in outcome) {
      pending.attempted = false
      return
    }
    pending.index = outcome.value
    this.#settleRead(pending)
  }

  #settleRead(pending: PendingRead): boolean {
    const applied = this.#dependencies.applied()
    if (pending.index === undefined || pending.index > applied) return false
    if (this.#pending.delete(pending)) pending.respond({ value: applied })
    return true
  }
}

function isDoubtful(pending: PendingProposal | PendingRead): boolean {
  return pending.kind === 'propose' && (pending.attempted || pending.doubtful)
}

/**
 * Returns the error for a missed deadline. A proposal gets the outcome `not-applied` only if none of its attempts
 * can have taken effect.
 */
function lateError(pending: PendingProposal | PendingRead): QuorateError {
  const code =
    pending.kind === 'propose' && !isDoubtful(pending) ? 'QUORATE_NO_LEADER' : 'QUORATE_TIMEOUT'
  // handlers/no-quorum.ts recognizes this error by its detail, 'metadata'.
  return new QuorateError(code, 'metadata')
}

function doubted(error: QuorateError): QuorateError {
  return new QuorateError(error.code, error.detail, { outcome: 'unknown' })
}
