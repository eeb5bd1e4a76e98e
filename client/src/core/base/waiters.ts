// A set of waiters in arrival order, each with its own deadline. One timer serves all of them.
import type { Host } from '@quorate/actors'
import { Alarm } from './alarm.ts'

export class Waiters<Waiter extends { readonly untilMs: number }> {
  readonly #host: Host
  readonly #late: (waiter: Waiter) => void
  readonly #all = new Set<Waiter>()
  readonly #alarm: Alarm

  /** `late` is called with each waiter whose deadline has passed, after that waiter has been removed. */
  constructor(host: Host, late: (waiter: Waiter) => void) {
    this.#host = host
    this.#late = late
    this.#alarm = new Alarm(host, () => this.#expire())
  }

  get size(): number {
    return this.#all.size
  }

  /** Adds a waiter. Call it again if the waiter's deadline has changed. */
  add(waiter: Waiter): void {
    this.#all.add(waiter)
    this.#alarm.at(waiter.untilMs)
  }

  /** Removes a waiter. Returns false if it was not waiting. */
  delete(waiter: Waiter): boolean {
    const wasThere = this.#all.delete(waiter)
    if (this.#all.size === 0) this.#alarm.clear()
    return wasThere
  }

  /** Returns a copy of the waiters, so that the caller may add and remove some while iterating. */
  list(): Waiter[] {
    return [...this.#all]
  }

  #expire(): void {
    const nowMs = this.#host.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const waiter of this.list()) {
      if (waiter.untilMs > nowMs) nextMs = Math.min(nextMs, waiter.untilMs)
      else if (this.delete(waiter)) this.#late(waiter)
    }
    if (this.#all.size > 0) this.#alarm.at(nextMs)
  }
}
