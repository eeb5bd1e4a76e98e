// A counting semaphore. Waiters are served in arrival order, and urgent ones before all others.
import { QuorateError } from '@quorate/protocol'
import { abortable } from '../common/abort.ts'
import type { StoreCaller } from './caller.ts'
import { storeLimits } from './store-limits.ts'

export class Turns {
  #size: number
  #taken = 0
  /** The two queues of waiters. Invariant: both are empty while the semaphore has a free permit. */
  readonly #urgent = new Set<() => void>()
  readonly #waiting = new Set<() => void>()

  constructor(size: number) {
    this.#size = size
  }

  get size(): number {
    return this.#size
  }

  get idle(): boolean {
    return this.#taken === 0
  }

  resize(size: number): void {
    this.#size = size
    this.#grant()
  }

  /**
   * Acquires a permit, which the caller must return with `give`. Resolves with false if none became
   * free within `waitMs`.
   */
  take({ host, signal }: StoreCaller, waitMs?: number, urgent = false): Promise<boolean> {
    return abortable<boolean>(signal, (resolve, reject) => {
      const line = urgent ? this.#urgent : this.#waiting
      let timer: unknown
      const leave = (): void => {
        line.delete(grant)
        if (timer !== undefined) host.clearTimer(timer)
      }
      const end = (granted: boolean): void => {
        leave()
        if (granted) this.#taken += 1
        resolve(granted)
      }
      const grant = (): void => end(true)
      if (this.#taken < this.#size) grant()
      else if (line.size >= storeLimits.waiting) {
        reject(
          new QuorateError(
            'QUORATE_OVERLOADED',
            `${line.size} transactions are waiting for the store`,
          ),
        )
      } else {
        line.add(grant)
        if (waitMs !== undefined) timer = host.setTimer(() => end(false), waitMs)
      }
      return leave
    })
  }

  give(): void {
    this.#taken -= 1
    this.#grant()
  }

  #grant(): void {
    while (this.#taken < this.#size) {
      const [grant] = this.#urgent.size > 0 ? this.#urgent : this.#waiting
      if (grant === undefined) return
      grant()
    }
  }
}
