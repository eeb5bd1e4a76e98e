// Limits how many log reads one request has in progress.

import { all, sleep, type Task, within } from '../../scheduling/task.ts'

const readsAtOnce = 16

/** Runs the reads in batches of `readsAtOnce`, until all have finished or `timeMs` has passed. */
export function* fewAtOnce(reads: readonly Task[], timeMs: number): Task {
  const left = [...reads]
  function* inBatches(): Task {
    while (left.length > 0) {
      yield* all(left.splice(0, readsAtOnce))
      if (left.length > 0) yield* sleep(0)
    }
  }
  yield* within(timeMs, inBatches())
  left.length = 0
}
