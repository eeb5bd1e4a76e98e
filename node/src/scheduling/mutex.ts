// Lets tasks take turns, in the order in which they ask. A task that is cancelled gives up its turn or its place.

import { Signal, type Task } from './task.ts'

export class Mutex {
  /** One signal for each task that has asked, oldest first. The first has the turn. */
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
