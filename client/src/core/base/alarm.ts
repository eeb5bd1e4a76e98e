// One timer that fires at the earliest of many requested times. The callback must handle everything
// that is due and request the remaining times again, so a time that is no longer needed does not
// have to be cancelled.
import type { Host, TimerHandle } from '@quorate/actors'

export class Alarm {
  readonly #host: Host
  readonly #ring: (dueMs: number) => void
  #timer: TimerHandle | undefined
  #dueMs = Number.POSITIVE_INFINITY

  constructor(host: Host, ring: (dueMs: number) => void) {
    this.#host = host
    this.#ring = ring
  }

  at(dueMs: number): void {
    // A producer calls this for every record, and merely entering `#set` allocates room for its closure.
    if (dueMs < this.#dueMs) this.#set(dueMs)
  }

  #set(dueMs: number): void {
    this.clear()
    this.#dueMs = dueMs
    const fire = (): void => {
      this.#timer = undefined
      this.clear()
      this.#ring(dueMs)
    }
    this.#timer = this.#host.setTimer(fire, Math.max(dueMs - this.#host.monotonicMs(), 1))
  }

  clear(): void {
    if (this.#timer !== undefined) this.#host.clearTimer(this.#timer)
    this.#timer = undefined
    this.#dueMs = Number.POSITIVE_INFINITY
  }
}
