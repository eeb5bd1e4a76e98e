// A first-in, first-out mutex for tasks. A task that is cancelled releases the mutex, or leaves its queue.

import { Signal, type Task } from './task.ts'

export class Mutex {
  /** One signal for each task in `run`, oldest first. The first task holds the mutex. */
  readonly #queue = new Set<Signal>();

  /** Runs `task` once all earlier ones have ended. */
  *run<Result>(task: Task<Result>): Task<Result> {
    const turn = new Signal()
    try {
      if (this.#queue.add(turn).size > 1) yield* turn.wait()
      return yield* task
    } finally {
      this.#queue.delete(turn)
      const [first] = this.#queue
      first?.fire()
    }
  }
}
