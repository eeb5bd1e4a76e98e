// Chooses the ids of the transactions that a leader starts itself, to move dead letters or to forward records. An id
// contains its deadline. After the cluster's clocks were set back, partitions treat the deadlines of the next minutes
// as passed. The leader then tries later deadlines, as a client does.
import { deadlineOf, transactionId } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { LeaderContext } from '../leader/leader-service.ts'
import { commits } from '../parts/commits.ts'
import type { PassedDeadlines } from '../parts/passed-deadlines.ts'

const timeoutMs = 10_000
/** The deadline grows in steps, because participants keep an abandoned transaction's batches until then. */
const growth = 4
/** The furthest deadline. The margin allows for a participant whose clock is slightly behind. */
const aheadMsMax = limits.deadlineAheadMsMax - 5000

export class OwnTransactionIds {
  readonly #leadership: LeaderContext
  /** No new transaction gets an earlier deadline than this, unless the clock has gone back since it was set. */
  #deadlineMinMs = 0

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  /** Returns the id for a new transaction. `draw` returns 32 random bits. */
  next(draw: () => number): string {
    const { nowMs, spans } = this.#passed()
    if (this.#deadlineMinMs > nowMs + aheadMsMax) this.#deadlineMinMs = 0
    let deadlineMs = Math.max(nowMs + timeoutMs, this.#deadlineMinMs)
    // Skip the deadlines that this partition would refuse. Those of a participant show only in its refusals.
    for (const [fromMs, toMs] of spans) {
      if (fromMs <= deadlineMs && deadlineMs <= toMs) deadlineMs = toMs + 1
    }
    // If none is left, the attempt will fail, and a short deadline frees the participants sooner.
    return transactionId(deadlineMs > nowMs + aheadMsMax ? nowMs + timeoutMs : deadlineMs, draw)
  }

  /** Records that a partition has aborted the transaction. If its deadline is still ahead, the next one is later. */
  aborted(id: string): void {
    const { nowMs } = this.#passed()
    this.#deadlineMinMs = nowMs + Math.min(growth * (deadlineOf(id) - nowMs), aheadMsMax)
  }

  #passed(): PassedDeadlines {
    const { passed } = this.#leadership.machine.part(commits)
    return passed.at(this.#leadership.clusterTimeMs())
  }
}
