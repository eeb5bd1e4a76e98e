// Spreads a node's part of a report over several turns of the event loop. Such work visits thousands of replicas, and
// sends and Raft messages would otherwise wait for all of it. Reports do not share their time with the doors, because
// a node with many busy clients would then answer too late, and be reported as down.

import type { Host } from '@quorate/actors'
import { type Payer, TimeShares } from '../../access/time-shares.ts'
import type { Task } from '../../api/task.ts'
import { limits } from '../../limits/limits.ts'
import { finished, type Steps } from '../../text/steps.ts'

/** A peer request does not say who has asked, so all reports have one account. */
const allReports: Payer = { login: undefined, door: 'mesh', peer: 'all reports' }
/** The most reports that are paced at once. Further reports are computed without a pause, which bounds the queue. */
export const pacedReportsMax = 32

type ReportHost = Pick<Host, 'monotonicMs' | 'nextTurn'>

export class ReportPacer {
  readonly #host: ReportHost
  readonly #shares: TimeShares
  #unfinished = 0

  constructor(host: ReportHost) {
    this.#host = host
    this.#shares = new TimeShares(host)
  }

  /**
   * Takes the steps as time allows, and returns their result. Even the first step waits if the turn is spent. After a
   * quarter of the `timeoutMs` of the node that has asked, the remaining steps are taken at once.
   */
  *paced<Result>(
    steps: Steps<Result>,
    timeoutMs: number = limits.peerQuestionTimeoutMs,
  ): Task<Result> {
    if (this.#unfinished >= pacedReportsMax) return finished(steps)
    this.#unfinished += 1
    try {
      const dueMs = this.#host.monotonicMs() + timeoutMs / 4
      return yield* this.#shares.unhurried(allReports, this.#pausingUntil(dueMs, steps))
    } finally {
      this.#unfinished -= 1
    }
  }

  *#pausingUntil<Result>(dueMs: number, steps: Steps<Result>): Steps<Result> {
    for (;;) {
      yield
      if (this.#host.monotonicMs() >= dueMs) return finished(steps)
      const step = steps.next()
      if (step.done) return step.value
    }
  }
}
