// Chooses the ids of the transactions that a leader starts itself, to move dead letters or to forward records. An id
// contains its deadline. After the cluster's clocks were set back, partitions treat the deadlines of the next minutes
// as passed. The leader then tries later deadlines, as a client does.

import { deadlineOf, transactionId } from '@quorate/protocol'
import { furtherAheadMs, furthestDeadlineMs, transferMs } from '@quorate/protocol/private'
import { commits } from '../parts/commits.ts'
import type { PassedDeadlines } from '../parts/passed-deadlines.ts'
import type { LeaderContext } from '../service/leader-service.ts'

const timeoutMs = 10_000

export class OwnTransactionIds {
  readonly #leadership: LeaderContext
  /** No new transaction gets an earlier deadline than this, unless the clock has gone back since it was set. */
  #deadlineMinMs = 0

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  /** Returns the id for a new transaction whose batches have `byteLength`. `draw` returns 32 random bits. */
  next(draw: () => number, byteLength: number): string {
    const { nowMs, spans } = this.#passed()
    const shortestMs = nowMs + timeoutMs + transferMs(byteLength)
    if (this.#deadlineMinMs > nowMs + furthestDeadlineMs) this.#deadlineMinMs = 0
    let deadlineMs = Math.max(shortestMs, this.#deadlineMinMs)
    // Skip the deadlines that this partition would refuse. If another partition refuses the deadline, `aborted` makes
    // the next one later.
    for (const [fromMs, toMs] of spans) {
      if (fromMs <= deadlineMs && deadlineMs <= toMs) deadlineMs = toMs + 1
    }
    // If this partition refuses every allowed deadline, the transaction will fail. It then gets the shortest one, so
    // that the participants discard its batches soon.
    return transactionId(deadlineMs > nowMs + furthestDeadlineMs ? shortestMs : deadlineMs, draw)
  }

  /** Records that a partition has aborted the transaction. If its deadline is still ahead, the next one is later. */
  aborted(id: string): void {
    const { nowMs } = this.#passed()
    this.#deadlineMinMs = nowMs + furtherAheadMs(deadlineOf(id) - nowMs)
  }

  #passed(): PassedDeadlines {
    const { passed } = this.#leadership.machine.part(commits)
    return passed.at(this.#leadership.clusterTimeMs())
  }
}
