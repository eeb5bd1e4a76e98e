// Commits the acks of one consumer atomically with the records that its handler has sent. Each such ack is a
// transaction. Its coordinator is the partition of the acknowledged message, or the group's dead-letter queue
// if the message is a replayed dead letter. The transaction begins once the earlier messages with the same key
// are settled, and later messages start only after it has ended. The records sent for one key therefore stay in
// order.

import {
  decodeLetterCopy,
  keptError,
  letterTopicName,
  QuorateError,
  replayPartition,
} from '@quorate/protocol'
import { Waiters } from '../base/waiters.ts'
import type { TargetPartition } from '../transact/sender.ts'
import type { TransactionRecord } from '../transact/shares.ts'
import { retriedTimeoutMs, Transaction, type TransactionParts } from '../transact/transaction.ts'
import type { ConsumerListener, ConsumerSettings } from './consumer-settings.ts'
import { isCommitting, type Lease, type Verdict, type Work } from './lease.ts'
import type { PrefetchBuffer } from './prefetch-buffer.ts'
import { isDeploymentFault, type RefusedSends } from './refused-sends.ts'

interface Commit {
  readonly lease: Lease
  /** The deadline by which `supply` must provide the records. */
  readonly untilMs: number
  records: readonly TransactionRecord[] | undefined
  transaction: Transaction | undefined
  /** The monotonic time at which the first transaction began. */
  beganMs?: number
}

export class AckCommits {
  readonly #parts: TransactionParts
  readonly #group: string
  readonly #timeoutMs: number
  readonly #buffer: PrefetchBuffer
  readonly #refused: RefusedSends
  readonly #listener: ConsumerListener
  /** The commits in progress. Invariant: the keys are exactly the leases in the state `committing`. */
  readonly #open = new Map<Lease, Commit>()
  readonly #withoutRecords: Waiters<Commit>
  readonly #due = new Set<Lease>()
  /** Handler calls that have returned but are still committing. They keep counting against `concurrency`. */
  readonly #returned = new Set<Work>()

  constructor(
    parts: TransactionParts,
    { group, timeoutMs }: ConsumerSettings,
    buffer: PrefetchBuffer,
    refused: RefusedSends,
    listener: ConsumerListener,
  ) {
    this.#buffer = buffer
    this.#refused = refused
    this.#parts = parts
    this.#group = group
    this.#timeoutMs = timeoutMs
    this.#listener = listener
    this.#withoutRecords = new Waiters(parts.environment.host, ({ lease }) => {
      const detail = `a schema did not finish validating the records that the handler sent within ${timeoutMs} ms`
      this.#failWith(lease, new QuorateError('QUORATE_HANDLER_TIMEOUT', detail))
    })
  }

  add(lease: Lease, records: readonly TransactionRecord[] | 'later'): void {
    const untilMs = lease.work!.startedMs + this.#timeoutMs
    const commit: Commit = { lease, untilMs, records: undefined, transaction: undefined }
    lease.state = 'committing'
    this.#open.set(lease, commit)
    if (records === 'later') this.#withoutRecords.add(commit)
    else this.supply(lease, records)
  }

  supply(lease: Lease, records: readonly TransactionRecord[]): void {
    const commit = this.#open.get(lease)
    if (commit === undefined) return
    this.#withoutRecords.delete(commit)
    commit.records = records
    this.advance(lease)
  }

  /** Fails the attempt of a message whose transaction has stored nothing. */
  fail(lease: Lease, verdict: Verdict, thrown: unknown): void {
    if (!this.#remove(lease)) return
    const { done } = lease
    lease.done = undefined
    this.#buffer.decide(lease, verdict)
    done?.(false, { thrown })
    this.#listener.notCommitted?.(lease, thrown)
  }

  /**
   * Called when a handler returns. Returns true if one of its transactions is still committing. In that case,
   * `takeEnded` returns `work` once they have all ended.
   */
  keeps(work: Work): boolean {
    if (this.#open.size === 0 || !isCommitting(work)) return false
    this.#returned.add(work)
    return true
  }

  takeEnded(): Work[] {
    return [...this.#returned].filter((work) => !isCommitting(work) && this.#returned.delete(work))
  }

  /**
   * Schedules the lease's transaction. `beginDue` begins it only if no earlier record of the
   * same key is unsettled.
   */
  advance(lease: Lease | undefined): void {
    if (lease?.state !== 'committing') return
    this.#due.add(lease)
    lease.run.member.owner.wake()
  }

  /**
   * Begins the transactions that `advance` has scheduled. They are deferred to the next event loop iteration,
   * so that earlier acks are sent first.
   */
  beginDue(): void {
    for (const lease of this.#due) {
      this.#due.delete(lease)
      const commit = this.#open.get(lease)
      if (commit?.records === undefined || commit.transaction !== undefined) continue
      if (lease.run.first === lease) this.#begin(commit, commit.records)
    }
  }

  /** Abandons the transaction of a lease that was lost or given back. */
  cancel(lease: Lease): void {
    this.#open.get(lease)?.transaction?.abandon()
    this.#remove(lease)
  }

  #begin(commit: Commit, records: readonly TransactionRecord[]): void {
    const { lease } = commit
    const { member, term, token, offset } = lease
    const { session } = lease.run.member
    const { host, limits } = this.#parts.environment
    const message = {
      home: this.#homeOf(lease),
      ack: { session: session.id, member, term, token, offset },
    }
    const nowMs = host.monotonicMs()
    commit.beganMs ??= nowMs
    const timeoutMs = retriedTimeoutMs(limits, records, nowMs - commit.beganMs)
    const untilMs = nowMs + this.#parts.line.timeoutWithQuotaMs(timeoutMs, records)
    const request = { records, compression: 'none', untilMs, message } as const
    commit.transaction = new Transaction(this.#parts, request, (error) => this.#ended(lease, error))
    commit.transaction.begin()
  }

  #homeOf({ run, partition, taken }: Lease): TargetPartition {
    const { topic, topicId } = run.member.joined
    if (partition !== replayPartition) return { topic, topicId, partition }
    const { homeId } = decodeLetterCopy(taken.record)
    return { topic: letterTopicName(this.#group), topicId: homeId, partition: 0 }
  }

  #ended(lease: Lease, error: QuorateError | undefined): void {
    if (error === undefined) {
      this.#remove(lease)
      this.#listener.committed?.(lease)
      this.#buffer.committed(lease)
      this.advance(lease.run.first)
    } else if (error.code === 'QUORATE_LEASE_LOST' || error.outcome === 'unknown') {
      // Give the record back instead of failing it. The leader then also ends the leases of later records
      // with the same key, whether or not the transaction committed.
      this.#buffer.giveBack(
        lease,
        error.detail ?? "the partition's leader no longer knows this lease",
      )
    } else if (isDeploymentFault(error)) {
      this.#refused.wait(lease, error, () => this.#retry(lease))
    } else this.#failWith(lease, error)
  }

  #retry(lease: Lease): void {
    const commit = this.#open.get(lease)
    if (commit !== undefined) commit.transaction = undefined
    this.advance(lease)
  }

  #failWith(lease: Lease, error: QuorateError): void {
    this.fail(lease, { kind: 'fail', error: keptError(`${error.code}: ${error.message}`) }, error)
  }

  #remove(lease: Lease): boolean {
    const commit = this.#open.get(lease)
    if (commit === undefined) return false
    this.#withoutRecords.delete(commit)
    this.#refused.end(lease)
    lease.run.member.owner.wake()
    return this.#open.delete(lease)
  }
}
