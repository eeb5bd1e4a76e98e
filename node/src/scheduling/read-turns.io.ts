// Limits the slices of input that all HTTP connections together get in one turn of the event loop. Sources take turns.
// The slices are counted instead of timed by time-shares.ts, because node:http may parse one after `read` has returned.

import { FairQueue } from './fair-queue.ts'

const slicesPerTurn = 4

export class ReadTurns {
  /** The limit on connections bounds this queue, because each has at most one entry. */
  readonly #waiting = new FairQueue<() => void>(Number.POSITIVE_INFINITY)
  #isScheduled = false

  request(source: string, read: () => void): void {
    this.#waiting.add(source, read)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      for (let slice = 0; slice < slicesPerTurn; slice++) this.#waiting.take()?.()
      this.#schedule()
    })
  }
}
