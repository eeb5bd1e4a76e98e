// Spreads a node's part of a report over several turns of the event loop. Such work visits thousands of replicas, and
// sends and Raft messages would otherwise wait for all of it. Reports do not share their time with the doors, because
// a node with many busy clients would then answer too late, and be reported as down.

import type { Host } from '@quorate/actors'
import { type Payer, TimeShares } from '../../access/time-shares.ts'
import type { Task } from '../../api/task.ts'
import { finished, type Steps } from '../../text/steps.ts'

/** A peer request does not say who has asked, so all reports have one account. */
const allReports: Payer = { login: undefined, door: 'mesh', peer: 'all reports' }
/** Further reports are not paced. That bounds the queue, and slows down the nodes that ask. */
export const pacedReportsMax = 32

export class ReportPacer {
  readonly #shares: TimeShares
  #unfinished = 0

  constructor(host: Pick<Host, 'monotonicMs' | 'nextTurn'>) {
    this.#shares = new TimeShares(host)
  }

  /** Takes the steps as time allows, and returns their result. Even the first step waits if the turn is spent. */
  *paced<Result>(steps: Steps<Result>): Task<Result> {
    if (this.#unfinished >= pacedReportsMax) return finished(steps)
    this.#unfinished += 1
    try {
      return yield* this.#shares.unhurried(allReports, afterPause(steps))
    } finally {
      this.#unfinished -= 1
    }
  }
}

function* afterPause<Result>(steps: Steps<Result>): Steps<Result> {
  yield
  return yield* steps
}
