// Limits the time that TLS handshakes with client certificates take from the event loop. The client chooses the keys
// whose signatures the node must check, so one handshake can cost a hundred times as much as another, and a limit on
// their number is not enough. Their work is measured instead, and gets half of the time at most.

import type { Host } from '@quorate/actors'
import { FairQueue } from '../scheduling/fair-queue.ts'

/** The work that may be done without a pause. */
const burstMs = 20
/** It is above the number of unfinished handshakes that `Handshakes` allows, each of which has one step here. */
const waitingMax = 1024

export interface HandshakeStep {
  run(): void
  /** Called instead of `run` if too many steps are waiting. */
  abort(): void
}

export class HandshakePace {
  readonly #host: Pick<Host, 'monotonicMs' | 'setTimer'>
  readonly #waiting = new FairQueue<HandshakeStep>(waitingMax)
  /** The time at which the work so far has been matched by an equally long pause. */
  #restedMs = 0
  /** True while steps run, and during a pause. */
  #isBusy = false

  constructor(host: Pick<Host, 'monotonicMs' | 'setTimer'>) {
    this.#host = host
  }

  /** Runs the step, possibly before it returns. Sources are served in turn. */
  add(source: string, step: HandshakeStep): void {
    this.#waiting.add(source, step)?.abort()
    if (!this.#isBusy) this.#serve()
  }

  cancel(step: HandshakeStep): void {
    this.#waiting.delete(step)
  }

  #serve(): void {
    this.#isBusy = true
    for (let step = this.#waiting.take(); step !== undefined; step = this.#waiting.take()) {
      const startMs = this.#host.monotonicMs()
      step.run()
      const endMs = this.#host.monotonicMs()
      this.#restedMs = Math.max(this.#restedMs, startMs) + 2 * (endMs - startMs)
      if (this.#restedMs - endMs < burstMs) continue
      this.#host.setTimer(() => this.#serve(), this.#restedMs - endMs)
      return
    }
    this.#isBusy = false
  }
}
