// Shrinks a failing fault plan in a worker process. The caller can therefore show progress, stop
// early, and survive a plan that crashes the process.
import type { Plan } from '../../simulator/plan/plan.ts'
import type { ShrinkAnswer } from './worker-process.ts'
import { WorkerEnded, WorkerProcess } from './worker-process.ts'

export interface ShrinkOptions {
  readonly plan: Plan
  /** After this much real time, the smallest plan so far is returned. */
  readonly limitMs: number
  /** After an abort, the smallest plan so far is returned. */
  readonly signal?: AbortSignal | undefined
  /** Called with each smaller plan that still fails. */
  readonly onSmaller?: (answer: ShrinkAnswer) => void
}

/**
 * Shrinks a failing fault plan, and returns the smallest one that still fails. If the plan does not fail, or
 * the signal has already aborted, it returns the given plan with no violations.
 */
export async function shrinkFailing(request: ShrinkOptions): Promise<ShrinkAnswer> {
  const { plan, limitMs, signal, onSmaller = () => {} } = request
  if (signal?.aborted === true) return { plan, violations: [], tries: 0 }
  const worker = new WorkerProcess()
  const stop = (): void => worker.stop()
  signal?.addEventListener('abort', stop)
  let smallest: ShrinkAnswer | undefined
  try {
    return await worker.shrink(plan, limitMs, (answer) => {
      smallest = answer
      onSmaller(answer)
    })
  } catch (error) {
    if (!(error instanceof WorkerEnded)) throw error
    return smallest ?? { plan, violations: [error.message], tries: 1 }
  } finally {
    signal?.removeEventListener('abort', stop)
    worker.stop()
  }
}
