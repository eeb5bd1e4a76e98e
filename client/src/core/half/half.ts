// Manages one half message. It asks all target partitions to hold their batches under one id, and later sends
// each of them the decision to commit or roll back. The caller runs its work between those two steps.
import type { Host } from '@quorate/actors'
import {
  type Compression,
  heldLimits,
  QuorateError,
  transactionIdOf,
  type Verdict,
} from '@quorate/protocol'
import type { CoreEnvironment } from '../base/environment.ts'
import { clockLimits } from '../cluster/cluster-clock.ts'
import type { Submission, TargetPartition } from '../transact/sender.ts'
import {
  keyHashesOf,
  type PartitionShare,
  partsOf,
  type TransactionRecord,
} from '../transact/shares.ts'
import type { TransactionParts } from '../transact/transaction.ts'

export interface HoldOptions {
  /**
   * How long the partitions may take to store the records. Sending the commit or rollback has a
   * timeout of the same length.
   */
  readonly timeoutMs: number
  /** Whether half messages with the same key become visible in the order in which they were stored. */
  readonly ordered: boolean
  readonly compression?: Compression
}

/**
 * The result of a commit. `pending` means that it was not confirmed in time, and will be resent or
 * resolved by a check. `rolled-back` and `failed` come with an error for the user. `failed` means
 * that the topic is gone or that the cluster has forgotten the message.
 */
export type CommitOutcome = 'committed' | 'pending' | 'rolled-back' | 'failed'
export type Committed = (outcome: CommitOutcome, error?: QuorateError) => void

/** What a half message needs from the producer group member that sends it. */
export interface HalfSender extends Pick<TransactionParts, 'clock' | 'placement' | 'line'> {
  readonly host: Host
  readonly producerGroup: string
  readonly name: string
  readonly warn: CoreEnvironment['warn']
  readonly isDestroyed: boolean
  /** Called once per half message, when the program's call has its result. Requests may still be in flight. */
  answered(): void
  /**
   * Called once per half message, after its last request. `mayBeHeld` means that a partition may not know the
   * decision, and may therefore still send a check.
   */
  ended(half: Half, mayBeHeld: boolean): void
}

const unordered: readonly number[] = []

export class Half {
  /** The random last part of `id`, by which checks are matched to this half message. */
  readonly key: string
  /**
   * The transaction id. It is empty until the records are sent, because it contains the
   * deadline for storing them.
   */
  id = ''
  decision: 'commit' | 'rollback' | undefined
  readonly #sender: HalfSender
  #timeoutMs = 0
  /** The deadline in the id, in monotonic time. */
  #deadlineMs = 0
  /** The partitions that may hold records of this half message. */
  #targets: readonly TargetPartition[] = []
  /** The hold operations, kept until all of them are answered. */
  #holds: Submission[] = []
  #isOver = false

  constructor(sender: HalfSender, key: string) {
    this.#sender = sender
    this.key = key
  }

  /**
   * Stores the records in their partitions, where they stay invisible until `commit`. Rolls back on any
   * error. `done` may be called synchronously, and is not called after `rollback`.
   */
  hold(
    records: readonly TransactionRecord[],
    options: HoldOptions,
    done: (error?: QuorateError) => void,
  ): void {
    const { host, line, placement } = this.#sender
    this.#timeoutMs = Math.min(options.timeoutMs, heldLimits.timeoutMs)
    const untilMs = host.monotonicMs() + line.timeoutWithQuotaMs(this.#timeoutMs, records)
    let missing = 0
    const answered = (result: Verdict | QuorateError): void => {
      const error = this.#refusal(result)
      missing -= 1
      if (error === undefined && missing > 0) return
      if (error !== undefined) this.rollback()
      this.#holds = []
      done(error)
    }
    placement.place(records, options.compression ?? 'none', untilMs, (shares) => {
      if (this.#isOver) return
      const error = Array.isArray(shares)
        ? this.#submit(shares, options, untilMs, answered)
        : shares
      missing = this.#holds.length
      if (missing === 0) answered(error ?? 'open')
    })
  }

  /**
   * Commits the half message after `hold` has succeeded. `confirmed` is called once all partitions have
   * answered, after which the cluster sends no more checks for this message.
   */
  commit(done: Committed, confirmed?: () => void): void {
    if (!this.#decide('commit')) return
    this.#release(this.#targets, confirmed, (outcome, error) => {
      done(outcome, error)
      this.#sender.answered()
    })
  }

  /** Rolls back, retrying until the timeout. A partition that has not received the rollback by then sends a check. */
  rollback(done?: () => void): void {
    if (!this.#decide('rollback')) {
      done?.()
      return
    }
    for (const submission of this.#holds) this.#sender.line.withdraw(submission)
    this.#tell('drop', this.#targets, (results) => {
      this.#sender.ended(
        this,
        results.some((result) => result !== 'aborted'),
      )
      done?.()
      this.#sender.answered()
    })
  }

  /**
   * Ends without a decision, so that the cluster resolves the half message with a check. Called after `hold`
   * if this process does not know whether the work succeeded.
   */
  leave(): void {
    if (!this.#decide(undefined)) return
    this.#sender.ended(this, true)
    this.#sender.answered()
  }

  #decide(decision: Half['decision']): boolean {
    if (this.#isOver) return false
    this.#isOver = true
    this.decision = decision
    return true
  }

  #submit(
    shares: readonly PartitionShare[],
    { ordered }: HoldOptions,
    untilMs: number,
    answered: (result: Verdict | QuorateError) => void,
  ): QuorateError | undefined {
    const { clock, host, line, producerGroup, name: sender } = this.#sender
    let hashes: number[][] | undefined
    try {
      hashes = ordered ? shares.map(keyHashesOf) : undefined
    } catch (error) {
      return error as QuorateError
    }
    this.#deadlineMs = clock.deadlineMs(untilMs)
    const aheadMs = this.#deadlineMs - host.monotonicMs()
    const id = transactionIdOf(Math.floor(clock.nowMs() + aheadMs), this.key)
    this.id = id
    this.#targets = shares.map((share, index) => {
      const { topic, topicId, partition } = share
      // Copy the target without its records, so that they can be garbage-collected while the caller's work
      // runs.
      const target = { topic, topicId, partition }
      const keyHashes = hashes?.[index] ?? unordered
      const ofShare = partsOf(share)
      for (const [part, { batch, delay }] of ofShare.entries()) {
        const operation = {
          kind: 'half',
          id,
          part,
          parts: ofShare.length,
          batch,
          delay,
          producerGroup,
          sender,
          keyHashes,
        } as const
        this.#holds.push(line.submit(target, operation, untilMs, answered))
      }
      return target
    })
    return undefined
  }

  /**
   * Returns an error if a partition did not store the records. The outcome is always `not-applied`, because
   * the sender will never commit this half message.
   */
  #refusal(result: Verdict | QuorateError): QuorateError | undefined {
    const outcome = 'not-applied'
    if (typeof result === 'object')
      return new QuorateError(result.code, explained(result), { outcome })
    if (this.#sender.isDestroyed) return new QuorateError('QUORATE_CLOSED', 'producer', { outcome })
    if (result === 'open' || isCommitted(result)) return undefined
    const { clock, host } = this.#sender
    clock.doubt()
    // Checks find a half message by its key, so it cannot restart under another id. The next one gets a later deadline.
    const isEarly = this.#deadlineMs - host.monotonicMs() > clockLimits.clockErrorMs
    const laterMs = isEarly ? clock.laterDeadlineMs(this.#deadlineMs) : undefined
    if (laterMs !== undefined) clock.keepDeadline(laterMs)
    const detail = 'the half message was rolled back, or arrived after its deadline in cluster time'
    return new QuorateError('QUORATE_TRANSACTION_ABORTED', detail)
  }

  #release(targets: readonly TargetPartition[], confirmed?: () => void, done?: Committed): void {
    const sender = this.#sender
    this.#tell('release', targets, (results, isLate) => {
      const silent = targets.filter((_target, index) => typeof results[index] === 'object')
      this.#timeoutMs = heldLimits.timeoutMs
      if (silent.length > 0 && isLate && !sender.isDestroyed) this.#release(silent, confirmed)
      else sender.ended(this, silent.length > 0)
      if (silent.length === 0) confirmed?.()
      this.#warnIfRefused(results)
      const error = this.#failure(targets, results, isLate)
      if (error === undefined) done?.(silent.length === 0 ? 'committed' : 'pending')
      else if (done === undefined)
        sender.warn?.(
          error.code,
          `${error.message}; the call had already resolved, because no node answered in time`,
        )
      else done(error.code === 'QUORATE_ROLLED_BACK' ? 'rolled-back' : 'failed', error)
    })
  }

  /**
   * Warns if the user lost the right to produce while its work ran. The call does not fail, because the program
   * would then repeat work that has succeeded.
   */
  #warnIfRefused(results: Results): void {
    const refusal = results.find(
      (each) => typeof each === 'object' && each.code === 'QUORATE_PERMISSION',
    )
    if (typeof refusal !== 'object') return
    const text = `the half message ${this.id} stays undecided until a producer that has the right answers its check`
    this.#sender.warn?.(refusal.code, `${refusal.message}; ${text}`)
  }

  #failure(
    targets: readonly TargetPartition[],
    results: Results,
    isLate: boolean,
  ): QuorateError | undefined {
    const index = results.findIndex((result) =>
      typeof result === 'string'
        ? !isCommitted(result)
        : result.code === 'QUORATE_UNKNOWN_TOPIC' && !isLate,
    )
    if (index === -1) return undefined
    const where = `${this.id} in ${targets[index]!.topic}/${targets[index]!.partition}`
    const outcome = results.every((result) => result === 'aborted') ? 'not-applied' : 'unknown'
    if (results[index] === 'aborted')
      return new QuorateError('QUORATE_ROLLED_BACK', where, { outcome })
    return typeof results[index] === 'object'
      ? new QuorateError(
          'QUORATE_UNKNOWN_TOPIC',
          `the topic was deleted together with the half message ${where}`,
          { outcome },
        )
      : new QuorateError(
          'QUORATE_UNKNOWN_OUTCOME',
          `${where} was decided so long ago that the cluster has forgotten the outcome`,
        )
  }

  /**
   * Sends the commit (`release`) or rollback (`drop`) to all targets, and passes their results to `done`.
   * `isLate` is true if a target did not answer before the deadline.
   */
  #tell(
    kind: 'release' | 'drop',
    targets: readonly TargetPartition[],
    done: (results: Results, isLate: boolean) => void,
  ): void {
    const { host, line } = this.#sender
    const untilMs = host.monotonicMs() + this.#timeoutMs
    const results: Results = []
    let missing = targets.length
    let isLate = false
    if (missing === 0) done(results, isLate)
    for (let index = 0; index < targets.length; index += 1) {
      line.submit(targets[index]!, { kind, id: this.id }, untilMs, (result) => {
        results[index] = result
        isLate ||= typeof result === 'object' && host.monotonicMs() >= untilMs
        missing -= 1
        if (missing === 0) done(results, isLate)
      })
    }
  }
}

type Results = (Verdict | QuorateError)[]

function isCommitted(verdict: Verdict): boolean {
  return verdict === 'committed' || verdict === 'releasing'
}

/** Returns the detail of a failed hold. The sender retries while there is no leader, so that error means a timeout. */
function explained({ code, detail }: QuorateError): string | undefined {
  if (code !== 'QUORATE_NOT_LEADER' && code !== 'QUORATE_NO_LEADER') return detail
  return `${detail}; no leader was found before the deadline, so check with \`quorate cluster status\` that a majority of the partition's replicas are up`
}
