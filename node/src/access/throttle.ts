// Slows down the guessing of passwords. After five failures under one key, which stands for a name and an
// address, one attempt is checked every two seconds, until ten minutes have passed without a failure.

import { invariant, oldestKey } from '../observe/invariants.ts'

const failuresFree = 5
const intervalMs = 2000
const quietMs = 600_000
/** Pushing a count out of memory takes this many attempts, and gains only five guesses. */
const countsMax = 50_000

interface Count {
  failures: number
  lastMs: number
}

export class Throttle {
  /** The counts by key. The one whose last failure is oldest comes first. */
  readonly #counts = new Map<string, Count>()

  get size(): number {
    return this.#counts.size
  }

  /** Returns true if an attempt may be checked now. */
  allows(key: string, nowMs: number): boolean {
    const count = this.#counts.get(key)
    return (
      count === undefined || count.failures < failuresFree || nowMs - count.lastMs >= intervalMs
    )
  }

  /**
   * Counts an attempt as a failure before its result is known, so that neither parallel nor abandoned attempts escape
   * the limit. Returns a function that takes the failure back if the password turns out to be right.
   */
  charge(key: string, nowMs: number): () => void {
    invariant(this.allows(key, nowMs), 'a throttled attempt is not checked')
    const count = this.#counts.get(key) ?? { failures: 0, lastMs: nowMs }
    const beforeMs = count.lastMs
    count.failures = nowMs - beforeMs >= quietMs ? 1 : count.failures + 1
    count.lastMs = nowMs
    this.#counts.delete(key)
    this.#counts.set(key, count)
    if (this.#counts.size > countsMax) this.#counts.delete(oldestKey(this.#counts))
    return () => {
      count.failures -= 1
      if (count.lastMs === nowMs) count.lastMs = beforeMs
    }
  }
}
