// One timer for the heartbeats of all shards that a node leads: leaders beat at the same times (raft's
// beat.ts), and a timer and a message for each of them would cost more than the heartbeats. It waits for
// no actor: a node with much to do must still say that it lives. Decides nothing: each host says itself
// when it is due, and beats or takes the tick to its actor.
import type { Host } from '@quorate/actors'

export interface Beating {
  /** The time has come that it asked for, or had asked for before it chose another one. */
  beat(dueMs: number): void
}

export class SharedBeat {
  readonly #host: Pick<Host, 'monotonicMs' | 'setTimer'>
  /** All have beaten: what they had to say is to leave. */
  readonly #beaten: () => void
  /** By the monotonic time at which they are due. */
  readonly #due = new Map<number, Beating[]>()

  constructor(host: Pick<Host, 'monotonicMs' | 'setTimer'>, beaten: () => void) {
    this.#host = host
    this.#beaten = beaten
  }

  /** Calls `beat` once at that time. */
  join(dueMs: number, beating: Beating): void {
    const others = this.#due.get(dueMs)
    if (others !== undefined) {
      others.push(beating)
      return
    }
    this.#due.set(dueMs, [beating])
    this.#host.setTimer(() => this.#beat(dueMs), Math.max(0, dueMs - this.#host.monotonicMs()))
  }

  #beat(dueMs: number): void {
    const all = this.#due.get(dueMs) ?? []
    this.#due.delete(dueMs)
    for (const beating of all) beating.beat(dueMs)
    this.#beaten()
  }
}
