// Runs consecutive seeds on several worker processes. Results are reported in seed order, so the output does
// not depend on the number of workers. The run ends after a number of seeds, at a deadline, on abort, or,
// unless `keepGoing` is set, after the first violation.

import type { PlanKind } from '../draw/plan-kinds.ts'
import type { RunSummary } from '../harness/run-result.ts'
import { WorkerEnded, WorkerProcess } from './worker-process.ts'

export interface SeedRuns {
  readonly kind: PlanKind
  readonly firstSeed: number
  /** The number of seeds to run. By default, seeds run until the time is up. */
  readonly count?: number | undefined
  /** No seed is started after this `performance.now()` time. By default, there is no deadline. */
  readonly untilMs?: number | undefined
  /** The number of worker processes, each of which keeps one core busy. */
  readonly workers: number
  /** Whether to continue after a violation. Defaults to false. */
  readonly keepGoing?: boolean
  /** After an abort, the running seeds are finished and no new ones are started. */
  readonly signal?: AbortSignal | undefined
  /** Called once for each seed, in seed order. */
  readonly onResult: (result: SeedResult) => void
}

export interface SeedResult {
  readonly seed: number
  readonly counted: boolean
  readonly realMs: number
  /** The violations that were found, or none if the seed passed. The death of a worker counts as one. */
  readonly violations: readonly string[]
  /** The summary of the run, or undefined if the worker died instead of answering. */
  readonly summary: RunSummary | undefined
}

type SeedWorker = Pick<WorkerProcess, 'run'>

export async function runSeeds(runs: SeedRuns): Promise<void> {
  const workers = Array.from({ length: runs.workers }, () => new WorkerProcess())
  try {
    await runSeedsOn(workers, runs)
  } finally {
    for (const worker of workers) worker.stop()
  }
}

/**
 * Runs seeds on the given workers, which must be idle, and leaves them running. A worker that is
 * used again need not load and optimize the simulator again.
 */
export function runSeedsOn(
  workers: readonly SeedWorker[],
  runs: Omit<SeedRuns, 'workers'>,
): Promise<void> {
  return new SeedRun(workers, runs).run()
}

class SeedRun {
  readonly #runs: Omit<SeedRuns, 'workers'>
  readonly #workers: readonly SeedWorker[]
  /** The next seed to start. */
  #next: number
  /** The last seed to run and report. */
  #last: number
  /** The next seed to report. The results of later seeds wait in `#early`. */
  #due: number
  readonly #early = new Map<number, SeedResult>()

  constructor(workers: readonly SeedWorker[], runs: Omit<SeedRuns, 'workers'>) {
    this.#runs = runs
    this.#workers = workers
    this.#next = runs.firstSeed
    this.#due = runs.firstSeed
    this.#last = runs.firstSeed + (runs.count ?? Number.MAX_SAFE_INTEGER) - 1
  }

  async run(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => this.#work(worker)))
  }

  async #work(worker: SeedWorker): Promise<void> {
    for (let seed = this.#begin(); seed !== undefined; seed = this.#begin()) {
      this.#arrived(await this.#runSeed(worker, seed))
    }
  }

  #begin(): number | undefined {
    const { untilMs = Number.POSITIVE_INFINITY, signal } = this.#runs
    if (signal?.aborted === true || performance.now() >= untilMs) return undefined
    if (this.#next > this.#last) return undefined
    this.#next += 1
    return this.#next - 1
  }

  async #runSeed(worker: SeedWorker, seed: number): Promise<SeedResult> {
    const startMs = performance.now()
    try {
      const answer = await worker.run(this.#runs.kind, seed)
      return { seed, ...answer, violations: answer.summary.violations }
    } catch (error) {
      if (!(error instanceof WorkerEnded)) throw error
      const realMs = performance.now() - startMs
      return { seed, counted: false, realMs, violations: [error.message], summary: undefined }
    }
  }

  #arrived(result: SeedResult): void {
    const stops = result.violations.length > 0 && this.#runs.keepGoing !== true
    if (stops) this.#last = Math.min(this.#last, result.seed)
    this.#early.set(result.seed, result)
    for (let due = this.#take(); due !== undefined; due = this.#take()) this.#runs.onResult(due)
  }

  #take(): SeedResult | undefined {
    const result = this.#due <= this.#last ? this.#early.get(this.#due) : undefined
    if (result === undefined) return undefined
    this.#early.delete(this.#due)
    this.#due += 1
    return result
  }
}
