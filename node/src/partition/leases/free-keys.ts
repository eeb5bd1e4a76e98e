// Queues the keys of a window that are not leased to any member. A key's queue depends mainly on its first
// record, which may be ready, wait for a backoff, or need delivery in isolation. leases.ts adds keys, and
// hand-out.ts takes them from each queue, oldest first.

import { outOfBounds } from '../../observe/invariants.ts'
import { firstThat } from '../tables/first-that.ts'
import type { GroupContext } from './group-context.ts'
import { needsIsolation } from './retry.ts'
import { none, type Window } from './window.ts'

export class KeyQueue {
  #keys: number[] = []
  #taken = 0

  get first(): number {
    return this.#taken < this.#keys.length ? (this.#keys[this.#taken] ?? outOfBounds()) : none
  }

  all(): number[] {
    return this.#keys.slice(this.#taken)
  }

  push(key: number): void {
    this.#keys.push(key)
  }

  shift(): void {
    this.#taken += 1
    if (this.#taken < 64 || 2 * this.#taken < this.#keys.length) return
    this.#keys = this.#keys.slice(this.#taken)
    this.#taken = 0
  }
}

interface Pause {
  readonly key: number
  readonly untilMs: number
  /** The queue that the key joins after the pause. Undefined if the pause ends because the record expires. */
  readonly next: KeyQueue | undefined
}

export class FreeKeys {
  readonly ready = new KeyQueue()
  /** The hot keys, and the keys whose backoff is over. They need not wait for the keys in `ready`. */
  readonly urgent = new KeyQueue()
  readonly isolated = new KeyQueue()
  /** The keys whose first record must be tested against a changed filter before its backoff continues. */
  readonly unchecked = new KeyQueue()
  readonly #context: GroupContext
  readonly #window: Window
  /** The keys that wait for a backoff, sorted by descending end time. */
  readonly #pauses: Pause[] = []
  #hasFilterChanged = false

  constructor(context: GroupContext, window: Window) {
    this.#context = context
    this.#window = window
  }

  /**
   * Queues a key that is no longer leased, or makes it wait for its backoff. `offset` is that of the key's
   * first record.
   */
  add(key: number, offset: number, isHot = false, isChecked = !this.#hasFilterChanged): void {
    const context = this.#context
    const failure = context.cursor.failures.at(offset)
    if (failure === undefined) {
      const queue = isHot ? this.urgent : this.ready
      queue.push(key)
      return
    }
    const next = needsIsolation(context.group.retry, failure) ? this.isolated : this.urgent
    const expiryMs = this.#window.expiryAt(this.#window.firstOf(key))
    const leftMs = expiryMs - context.clusterTimeMs()
    const pauseMs = Math.min(failure.timeMs - context.logTimeMs(), leftMs)
    if (pauseMs <= 0) {
      next.push(key)
      return
    }
    if (!isChecked) {
      this.unchecked.push(key)
      return
    }
    const untilMs = context.clock.monotonicMs() + pauseMs
    const at = firstThat(this.#pauses, (pause) => pause.untilMs <= untilMs)
    this.#pauses.splice(at, 0, { key, untilMs, next: pauseMs === leftMs ? undefined : next })
    context.wakeAt(untilMs)
  }

  all(): number[] {
    const paused = this.#pauses.map(({ key }) => key)
    return paused.concat(
      this.ready.all(),
      this.urgent.all(),
      this.isolated.all(),
      this.unchecked.all(),
    )
  }

  filterChanged(): void {
    this.#hasFilterChanged = true
    for (const { key } of this.#pauses.splice(0)) this.unchecked.push(key)
  }

  endPauses(nowMs: number): void {
    for (let pause = this.#pauses.at(-1); pause !== undefined; pause = this.#pauses.at(-1)) {
      if (pause.untilMs > nowMs) {
        this.#context.wakeAt(pause.untilMs)
        return
      }
      this.#pauses.pop()
      const { key, next } = pause
      // If the pause was timed to end when the record expires, let `add` check the expiry against cluster time.
      // Otherwise a timer that fired early would cause a retry before the backoff is over.
      if (next === undefined) this.add(key, this.#window.offsetAt(this.#window.firstOf(key)))
      else next.push(key)
    }
  }
}
