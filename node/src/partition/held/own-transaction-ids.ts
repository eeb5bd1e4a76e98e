// Chooses the ids of the transactions that a leader starts itself, to move dead letters or to forward records. An id
// contains its deadline. After the cluster's clocks were set back, partitions treat the deadlines of the next minutes
// as passed. The leader then tries later deadlines, as a client does. It also allows more time for large batches if they
// have been slow to store.

import { deadlineOf, maxBatchBytes, type TransactResult, transactionId } from '@quorate/protocol'
import { furtherAheadMs, furthestDeadlineMs, transferMs } from '@quorate/protocol/private'
import { commits } from '../parts/commits.ts'
import type { PassedDeadlines } from '../parts/passed-deadlines.ts'
import type { LeaderContext } from '../service/leader-service.ts'

const timeoutMs = 10_000

/** One attempt at a transaction. */
export interface OwnTransaction {
  readonly id: string
  /** The size of its batches. */
  readonly byteLength: number
  /** The time that is allowed for storing its batches, in addition to the usual timeouts. */
  readonly extraMs: number
  /** The monotonic time at which it began. */
  readonly beganMs: number
}

export class OwnTransactionIds {
  readonly #leadership: LeaderContext
  /** No new transaction gets an earlier deadline than this, unless the clock has gone back since it was set. */
  #deadlineMinMs = 0
  /** The time per byte that the last large transaction took. Until one succeeds, it is the longest such time. */
  #msPerByte = 0

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  /**
   * Begins a transaction whose batches have `byteLength`. A large one may take twice as long as the last one suggests,
   * so the allowed time at least doubles after each timeout. `draw` returns 32 random bits.
   */
  next(draw: () => number, byteLength: number): OwnTransaction {
    const measuredMs = byteLength > maxBatchBytes ? Math.ceil(this.#msPerByte * byteLength) : 0
    const wantedMs = Math.max(transferMs(byteLength), 2 * measuredMs)
    const extraMs = Math.min(wantedMs, furthestDeadlineMs - timeoutMs)
    const beganMs = this.#leadership.clock.monotonicMs()
    return { id: this.#newId(draw, extraMs), byteLength, extraMs, beganMs }
  }

  /** Records the result of a transaction, and how long it took. A quick failure says nothing about the speed of the path. */
  ended({ id, byteLength, beganMs }: OwnTransaction, result: TransactResult): void {
    if (result === 'aborted') this.#aborted(id)
    if (byteLength <= maxBatchBytes) return
    const isCommitted = result === 'committed' || result === 'releasing'
    const msPerByte = (this.#leadership.clock.monotonicMs() - beganMs) / byteLength
    this.#msPerByte = isCommitted ? msPerByte : Math.max(this.#msPerByte, msPerByte)
  }

  #newId(draw: () => number, extraMs: number): string {
    const { nowMs, spans } = this.#passed()
    const shortestMs = nowMs + timeoutMs + extraMs
    if (this.#deadlineMinMs > nowMs + furthestDeadlineMs) this.#deadlineMinMs = 0
    let deadlineMs = Math.max(shortestMs, this.#deadlineMinMs)
    // Skip the deadlines that this partition would refuse. If another partition refuses the deadline, `#aborted` makes
    // the next one later.
    for (const [fromMs, toMs] of spans) {
      if (fromMs <= deadlineMs && deadlineMs <= toMs) deadlineMs = toMs + 1
    }
    // If this partition refuses every allowed deadline, the transaction will fail. It then gets the shortest one, so
    // that the participants discard its batches soon.
    return transactionId(deadlineMs > nowMs + furthestDeadlineMs ? shortestMs : deadlineMs, draw)
  }

  /** Records that a partition has aborted the transaction. If its deadline is still ahead, the next one is later. */
  #aborted(id: string): void {
    const { nowMs } = this.#passed()
    this.#deadlineMinMs = nowMs + furtherAheadMs(deadlineOf(id) - nowMs)
  }

  #passed(): PassedDeadlines {
    const { passed } = this.#leadership.machine.part(commits)
    return passed.at(this.#leadership.clusterTimeMs())
  }
}
