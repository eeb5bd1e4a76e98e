// Spreads a node's part of a report over several turns of the event loop. Such work visits thousands of replicas, and
// sends and Raft messages would otherwise wait for all of it. Reports do not share their time with the doors, because
// a node with many busy clients would then answer too late, and be reported as down.

import type { Host } from '@quorate/actors'
import { limits } from '../limits/limits.ts'
import { finished, type Steps } from './steps.ts'
import type { Task } from './task.ts'
import { type Payer, TimeShares } from './time-shares.ts'

/** A peer request does not say who has asked, so all reports have one account. */
const allReports: Payer = { login: undefined, door: 'mesh', peer: 'all reports' }
/** The most reports that are paced at once. Further reports are computed without a pause, which bounds the queue. */
export const pacedReportsMax = 32

/** The usual time for a report. It must outlast a full garbage collection, during which all steps are much slower. */
const reportMs = limits.peerQuestionTimeoutMs / 2
/** The deadline of `continued`, measured from the arrival of the request. After it, the remaining steps run at once. */
const allPartsMs = 1.25 * reportMs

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
   * Takes the steps as time allows, and returns their result. Even the first step waits if the turn is spent. After
   * `withinMs`, the remaining steps are taken at once, so that the node that has asked does not time out.
   */
  *paced<Result>(steps: Steps<Result>, withinMs: number = reportMs): Task<Result> {
    if (this.#unfinished >= pacedReportsMax) return finished(steps)
    this.#unfinished += 1
    try {
      const dueMs = this.#host.monotonicMs() + withinMs
      return yield* this.#shares.unhurried(allReports, this.#pausingUntil(dueMs, steps))
    } finally {
      this.#unfinished -= 1
    }
  }

  /** Works like `paced` for a later part of a report whose request arrived at `arrivedMs`. */
  continued<Result>(steps: Steps<Result>, arrivedMs: number): Task<Result> {
    return this.paced(steps, arrivedMs + allPartsMs - this.#host.monotonicMs())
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
