// Limits the time that the long tasks of a node's leaders, such as scans, get in one turn of the event loop. A task
// cannot pause by sending its actor a message, because the scheduler runs many messages before it reads the clock.

import type { Host } from '@quorate/actors'
import { TimeShares } from '../../access/time-shares.ts'

export class Pacer {
  readonly #host: Pick<Host, 'nextTurn'>
  /** Measures the steps. The tasks do not share their time with the doors, because busy clients would leave them none. */
  readonly #shares: TimeShares
  /**
   * The waiting steps, oldest first. Each task has at most one, which bounds the list.
   * Invariant: a call of `#releaseFirst` is scheduled exactly while the list is not empty.
   */
  readonly #waiting: (() => void)[] = []

  constructor(host: Pick<Host, 'monotonicMs' | 'nextTurn'>) {
    this.#host = host
    this.#shares = new TimeShares(host)
  }

  /**
   * Runs `step` now if the turn has time left and no other step waits. Otherwise it passes the step to `later` after
   * the earlier ones, one in each turn.
   */
  run(step: () => void, later: (run: () => void) => void): void {
    const measured = (): void => this.#shares.measure(step)
    if (this.#waiting.length === 0 && !this.#shares.isSpent) measured()
    else if (this.#waiting.push(() => later(measured)) === 1)
      this.#host.nextTurn(() => this.#releaseFirst())
  }

  /**
   * Sends the oldest waiting step to its actor. The next step is released in the next turn even if this one has not run,
   * because an actor that stops would never run it.
   */
  #releaseFirst(): void {
    const first = this.#waiting.shift()
    if (this.#waiting.length > 0) this.#host.nextTurn(() => this.#releaseFirst())
    first?.()
  }
}
