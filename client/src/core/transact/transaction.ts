// Runs the two-phase commit of one transaction, using callbacks. First the participants hold their records.
// Then the coordinator partition (`home`) commits, and is polled until all records are readable. Once the
// commit has been sent, the client tells the participants to drop their records only if the coordinator refuses
// the commit. If the client cannot find out whether the commit was applied, the transaction fails with
// QUORATE_UNDECIDED.
import {
  type CommitOperation,
  type Compression,
  type ErrorCode,
  emptyChunks,
  heldLimits,
  QuorateError,
  type TransactionAck,
  type TransactOperation,
  type Verdict,
} from '@quorate/protocol'
import { sizeOf, transferMs } from '@quorate/protocol/private'
import type { ClientLimits } from '../../common/limits.ts'
import { clockLimits } from '../cluster/cluster-clock.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { isLargeRecord } from '../cluster/record-sizes.ts'
import type { Placement } from './placement.ts'
import type { Submission, Submitted, TargetPartition, TransactSender } from './sender.ts'
import { type PartitionShare, partsOf, type TransactionRecord } from './shares.ts'

export interface TransactionParts extends CoreParts {
  readonly placement: Placement
  readonly line: TransactSender
}

export interface TransactionRequest {
  /** The records to commit. There must be at least one. */
  readonly records: readonly TransactionRecord[]
  readonly compression: Compression
  /** The deadline, in monotonic time. */
  readonly untilMs: number
  /** The consumed message that the transaction acknowledges, if any. */
  readonly message?: { readonly home: TargetPartition; readonly ack: TransactionAck }
  /** Calls `go` once the earlier sends to these partitions are settled. */
  readonly behind?: (shares: readonly PartitionShare[], go: () => void) => void
}

/**
 * Reports the result of a transaction. No error means that it committed. `readable` means that its records
 * are already visible in all partitions.
 */
export type TransactionDone = (error?: QuorateError, readable?: boolean) => void

/**
 * Errors that a stale route or a wrong reading of cluster time can cause. After one of them, the
 * transaction is restarted once.
 */
const ofOldKnowledge: readonly ErrorCode[] = ['QUORATE_UNKNOWN_TOPIC', 'QUORATE_INVALID_ARGUMENT']

export class Transaction {
  /**
   * The transaction id. It is empty until the records are assigned to partitions, and changes if the
   * transaction restarts.
   */
  id = ''
  readonly #parts: TransactionParts
  readonly #request: TransactionRequest
  /** The callback, or undefined once the transaction has ended. */
  #done: TransactionDone | undefined
  #step: 'placing' | 'holding' | 'committing' | 'releasing' = 'placing'
  #participants: PartitionShare[] = []
  /** The operations of the current step. */
  #submissions: Submission[] = []
  /** Whether a commit request whose result is unknown may have been applied. */
  #uncertain = false
  #hasBegunAgain = false
  /**
   * The deadline in the id, in monotonic time. It is later than the request's `untilMs` only if partitions refuse
   * earlier ones. The transaction still times out at `untilMs`.
   */
  #deadlineMs: number

  constructor(parts: TransactionParts, request: TransactionRequest, done: TransactionDone) {
    this.#parts = parts
    this.#request = request
    this.#deadlineMs = request.untilMs
    this.#done = done
  }

  /** Starts the transaction. `done` is called once, possibly before this returns. */
  begin(): void {
    const { records, compression, untilMs, behind } = this.#request
    this.#parts.placement.place(records, compression, untilMs, (shares) => {
      if (shares instanceof QuorateError) this.#end(notCommitted(shares))
      else if (behind === undefined) this.#hold(shares)
      else behind(shares, () => this.#hold(shares))
    })
  }

  /** Ends the transaction without calling `done`, and returns its outcome as far as it is known. */
  abandon(): 'applied' | 'not-applied' | 'unknown' {
    this.#done = undefined
    const isOut = this.#withdraw()
    if (this.#step === 'releasing') return 'applied'
    if (this.#step === 'committing') return isOut || this.#uncertain ? 'unknown' : 'not-applied'
    this.#drop()
    return 'not-applied'
  }

  #hold(shares: readonly PartitionShare[]): void {
    if (this.#done === undefined) return
    const { message } = this.#request
    const home = message?.home ?? shares.reduce(larger)
    const own = shares.find(
      (each) => each.topicId === home.topicId && each.partition === home.partition,
    )
    // The coordinator's first batch travels with the commit. Its other batches and its delayed records are held
    // like those of a participant.
    const batch = own?.batches.shift() ?? emptyChunks
    this.#deadlineMs = this.#parts.clock.deadlineMs(this.#deadlineMs)
    const id = this.#parts.clock.newId(this.#deadlineMs)
    const others = shares.filter(({ batches, delayed }) => batches.length + delayed.length > 0)
    const commit: CommitOperation = { kind: 'commit', id, others, ack: message?.ack, batch }
    this.id = id
    this.#step = 'holding'
    this.#participants = others
    let held = 0
    for (const share of others) {
      const ofShare = partsOf(share)
      const parts = ofShare.length
      for (const [part, content] of ofShare.entries()) {
        this.#submit(share, { kind: 'hold', id, home, part, parts, ...content }, (result) => {
          held += 1
          if (result !== 'open') this.#abort(share, result)
          else if (held === this.#submissions.length) this.#commit(home, commit, false)
        })
      }
    }
    if (others.length === 0) this.#commit(home, commit, false)
  }

  #commit(home: TargetPartition, commit: CommitOperation, pauses: boolean): void {
    const answered: Submitted = (result, uncertain) => {
      this.#uncertain ||= uncertain
      const isCommitted = result === 'committed' || result === 'releasing'
      if (isCommitted && this.#deadlineMs > this.#request.untilMs)
        this.#parts.clock.keepDeadline(this.#deadlineMs)
      if (result === 'open') this.#commit(home, commit, true)
      else if (result === 'committed') this.#end(undefined, true)
      else if (result === 'releasing') this.#ask(home)
      else if (result === 'aborted' || result === 'lease-lost') this.#abort(home, result)
      else if (this.#uncertain) this.#end(undecided(this.id, home, result))
      else this.#failed(home, result)
    }
    this.#step = 'committing'
    this.#submissions = []
    this.#submit(home, commit, answered, pauses)
  }

  #ask(home: TargetPartition): void {
    const answered: Submitted = (result) => {
      if (result === 'releasing') this.#ask(home)
      else this.#end(undefined, result === 'committed')
    }
    this.#step = 'releasing'
    this.#submissions = []
    this.#submit(home, { kind: 'ask', id: this.id }, answered, true)
  }

  /**
   * Drops the held records and fails. Call it only if no commit was sent or the coordinator has refused it.
   */
  #abort(at: TargetPartition, result: Verdict | QuorateError): void {
    this.#withdraw()
    this.#drop()
    this.#failed(at, result)
  }

  /** Restarts or fails the transaction. The caller must be sure that nothing was committed under the current id. */
  #failed(at: TargetPartition, result: Verdict | QuorateError): void {
    const { clock, environment } = this.#parts
    const leftMs = this.#request.untilMs - environment.host.monotonicMs()
    if (result === 'lease-lost') {
      this.#end(new QuorateError('QUORATE_LEASE_LOST', undefined, { outcome: 'not-applied' }))
      return
    }
    const isVerdict = typeof result === 'string'
    const isEarly = isVerdict && leftMs > clockLimits.clockErrorMs
    if (isVerdict || result.code === 'QUORATE_INVALID_ARGUMENT') clock.doubt()
    const wasMisled = isVerdict ? isEarly : ofOldKnowledge.includes(result.code) && leftMs > 0
    const laterMs = isEarly ? clock.laterDeadlineMs(this.#deadlineMs) : undefined
    if (wasMisled && !this.#hasBegunAgain) this.#beginAgain()
    else if (laterMs !== undefined) {
      // A new reading of cluster time has not helped, so the partition has already seen this deadline pass.
      this.#deadlineMs = laterMs
      this.#beginAgain()
    } else this.#end(isVerdict ? refusedDeadline(at, isEarly) : notCommitted(result))
  }

  #beginAgain(): void {
    this.#hasBegunAgain = true
    this.#step = 'placing'
    this.#uncertain = false
    this.#participants = []
    this.#submissions = []
    this.begin()
  }

  /**
   * Asks the participants to drop their held records, without waiting for replies. A participant that misses
   * this request drops them after the transaction's deadline.
   */
  #drop(): void {
    const { line, environment } = this.#parts
    const untilMs = environment.host.monotonicMs() + environment.limits.callAttemptMs
    for (const participant of this.#participants) {
      line.submit(participant, { kind: 'drop', id: this.id }, untilMs, () => {})
    }
    this.#participants = []
  }

  #submit(
    target: TargetPartition,
    operation: TransactOperation,
    done: Submitted,
    pauses = false,
  ): void {
    const { untilMs } = this.#request
    this.#submissions.push(this.#parts.line.submit(target, operation, untilMs, done, pauses))
  }

  #withdraw(): boolean {
    return this.#submissions.filter((each) => this.#parts.line.withdraw(each)).length > 0
  }

  #end(error: QuorateError | undefined, readable = false): void {
    const done = this.#done
    this.#done = undefined
    done?.(error, readable)
  }
}

/**
 * Returns the timeout of a transaction that the client itself retries. One with large records also gets the time that
 * its earlier attempts took, which is `spentMs`, so that it eventually succeeds on a slow path.
 */
export function retriedTimeoutMs(
  { callDeadlineMs }: ClientLimits,
  records: readonly TransactionRecord[],
  spentMs: number,
): number {
  const sizes = records.map((record) => sizeOf(record)).filter(isLargeRecord)
  if (sizes.length === 0) return callDeadlineMs
  const extraMs = transferMs(sizes.reduce((sum, size) => sum + size)) + Math.ceil(spentMs)
  return Math.min(callDeadlineMs + extraMs, heldLimits.timeoutMs)
}

function larger(one: PartitionShare, other: PartitionShare): PartitionShare {
  return other.sizeBytes > one.sizeBytes ? other : one
}

/**
 * Errors that are reported with their own code instead of QUORATE_TRANSACTION_ABORTED, because a retry may
 * not help until someone frees space or reduces the load.
 */
const full: readonly ErrorCode[] = [
  'QUORATE_HELD_FULL',
  'QUORATE_DISK_FULL',
  'QUORATE_DEGRADED',
  'QUORATE_BACKLOG_FULL',
  'QUORATE_DISK_QUOTA_EXCEEDED',
]

export function aborted(detail: string, cause?: unknown): QuorateError {
  return new QuorateError('QUORATE_TRANSACTION_ABORTED', detail, { cause })
}

function notCommitted(cause: QuorateError): QuorateError {
  if (cause.retriable && !full.includes(cause.code)) {
    return aborted(`it timed out; last error: ${cause.message}`, cause)
  }
  return new QuorateError(cause.code, cause.detail, { cause: cause.cause, outcome: 'not-applied' })
}

/**
 * Returns the error for a transaction that a partition has aborted. `isEarly` means that the transaction's
 * deadline had not passed yet.
 */
function refusedDeadline({ topic, partition }: TargetPartition, isEarly: boolean): QuorateError {
  const name = `${topic}/${partition}`
  if (!isEarly) return aborted(`it reached ${name} after its deadline`)
  return aborted(
    `${name} refused it before its deadline: its topic is being deleted, or a clock is wrong; see: quorate cluster status`,
  )
}

function undecided(
  id: string,
  home: TargetPartition,
  result: QuorateError | 'unknown',
): QuorateError {
  const cause = result === 'unknown' ? undefined : result
  const why = cause?.message ?? 'the coordinator no longer remembers the transaction'
  const unheard = `${home.topic}/${home.partition} has not said whether it committed ${id}`
  const detail = `${unheard}, so either all of its records will appear or none; last error: ${why}`
  return new QuorateError('QUORATE_UNDECIDED', detail, { cause })
}
