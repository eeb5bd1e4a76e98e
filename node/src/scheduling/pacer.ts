// Limits the time that the long tasks of a node's replicas, such as scans and replays, get in one turn of the event
// loop. A task cannot pause by sending its actor a message, because the scheduler runs many messages before it reads
// the clock.

import type { Host } from '@quorate/actors'
import { TimeShares, turnMs } from './time-shares.ts'

type PacerHost = Pick<Host, 'monotonicMs' | 'nextTurn' | 'setTimer'>

/** The longest pause after a step. It is capped because a step also seems long if the process was suspended in it. */
const pauseMsMax = 100

export class Pacer {
  readonly #host: PacerHost
  /** Measures the steps. The tasks do not share their time with the doors, because busy clients would leave them none. */
  readonly #shares: TimeShares
  /**
   * The waiting steps, oldest first. Each task has at most one, which bounds the list.
   * Invariant: a call of `#releaseFirst` is scheduled exactly while the list is not empty.
   */
  readonly #waiting: (() => void)[] = []
  /**
   * No step runs before this time. A step that takes longer than `turnMs` is followed by a pause, because a send needs
   * many turns of the event loop, and would take seconds if each turn had such a step.
   */
  #pausedUntilMs = Number.NEGATIVE_INFINITY

  constructor(host: PacerHost) {
    this.#host = host
    this.#shares = new TimeShares(host)
  }

  /**
   * Runs `step` now if the turn has time left and no other step waits. Otherwise it passes the step to `later` after
   * the earlier ones, one in each turn.
   */
  run(step: () => void, later: (run: () => void) => void): void {
    const measured = (): void => this.#measure(step)
    if (this.#waiting.length === 0 && !this.#shares.isSpent && this.#pauseMs <= 0) measured()
    else if (this.#waiting.push(() => later(measured)) === 1)
      this.#host.nextTurn(() => this.#releaseFirst())
  }

  get #pauseMs(): number {
    return this.#pausedUntilMs - this.#host.monotonicMs()
  }

  #measure(step: () => void): void {
    const fromMs = this.#host.monotonicMs()
    this.#shares.measure(step)
    const toMs = this.#host.monotonicMs()
    const excessMs = toMs - fromMs - turnMs
    if (excessMs > 0) this.#pausedUntilMs = toMs + Math.min(excessMs, pauseMsMax)
  }

  /**
   * Sends the oldest waiting step to its actor. The next step is released in the next turn even if this one has not run,
   * because an actor that stops would never run it.
   */
  #releaseFirst(): void {
    const pauseMs = this.#pauseMs
    if (pauseMs > 0) {
      this.#host.setTimer(() => this.#releaseFirst(), Math.ceil(pauseMs))
      return
    }
    const first = this.#waiting.shift()
    const hasMore = this.#waiting.length > 0
    // Send the step before scheduling the next release, so that the step runs first and can set its pause.
    first?.()
    if (hasMore) this.#host.nextTurn(() => this.#releaseFirst())
  }
}
