// Limits the time that the long tasks of a node's leaders, such as scans, get in one turn of the event loop. A task
// cannot pause by sending its actor a message, because the scheduler runs many messages before it reads the clock.

import type { Host } from '@quorate/actors'
import { type Payer, TimeShares } from '../../access/time-shares.ts'

const allTasks: Payer = { login: undefined, door: 'mesh', peer: 'long tasks' }

export class Pacer {
  /** The tasks do not share their time with the doors, because busy clients would then leave them none. */
  readonly #shares: TimeShares

  constructor(host: Pick<Host, 'monotonicMs' | 'nextTurn'>) {
    this.#shares = new TimeShares(host)
  }

  /** Runs `step` now if the turn has time left, and otherwise through `later` in a turn that has. */
  run(step: () => void, later: (run: () => void) => void): void {
    if (this.#shares.isSpent) this.#shares.run(allTasks, () => later(() => this.run(step, later)))
    else this.#shares.measure(step)
  }
}
