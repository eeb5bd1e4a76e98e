// Keeps failures of background work from harming the node. An exception ends only the current attempt. It is reported
// and counted under the name of the work. Periodic work is then skipped for a delay that grows with each failure. Work
// that has its own actor is restarted by the actor runtime, and is only reported here.
import { Backoff, type Clock } from '@quorate/actors'
import type { NodeProbe, nodeProbes } from './probes.ts'

type Site = keyof typeof nodeProbes.provoke

/** The name of a kind of background work, as it appears in the log event and the metric for its failures. */
export type WorkName = Site extends infer Each
  ? Each extends `background.${infer Work}`
    ? Work
    : never
  : never

export interface WorkFailure {
  readonly work: WorkName
  readonly error: unknown
  /** The shard that the work was for, if any. */
  readonly group?: string
}

/** A failure that a simulation injects to check that the node tolerates it. */
export class ProvokedFailure extends Error {
  constructor(work: WorkName) {
    super(`provoked: ${work}`)
    this.name = 'ProvokedFailure'
  }
}

/** Converts any thrown value to an Error. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** Lets a simulation inject a failure at this point. Call it in the middle of the work. */
export function mayFail(probe: NodeProbe, work: WorkName): void {
  if (probe.provoke(`background.${work}`)) throw new ProvokedFailure(work)
}

const pauseMs = { restartDelayMs: 100, restartDelayMaxMs: 10_000 }

/** The backoff after a failure. It grows with each failure and resets after a period without one. */
export class FailurePause {
  untilMs = 0
  readonly #backoff: Backoff

  constructor(restartDelayMaxMs = pauseMs.restartDelayMaxMs) {
    this.#backoff = new Backoff({ ...pauseMs, restartDelayMaxMs })
  }

  /** Starts the backoff delay after a failure, and returns its length in milliseconds. */
  begin(nowMs: number): number {
    const delayMs = this.#backoff.nextDelayMs(nowMs)
    this.untilMs = nowMs + delayMs
    this.#backoff.started(this.untilMs)
    return delayMs
  }

  /** Returns true if the last failure is old enough for this backoff state to be discarded. */
  isOver(nowMs: number): boolean {
    return nowMs - this.untilMs >= pauseMs.restartDelayMaxMs
  }
}

export class BackgroundWork {
  readonly #clock: Clock
  readonly #probe: NodeProbe
  readonly #told: (failure: WorkFailure) => void
  readonly #counts = new Map<WorkName, number>()
  /** The backoff state of each kind of work that has failed recently, by work name and shard. */
  readonly #pauses = new Map<string, FailurePause>()

  constructor(clock: Clock, probe: NodeProbe, told: (failure: WorkFailure) => void) {
    this.#clock = clock
    this.#probe = probe
    this.#told = told
  }

  /** The number of failures of each kind of work. */
  get counts(): ReadonlyMap<WorkName, number> {
    return this.#counts
  }

  /**
   * Runs the work, unless it failed recently and its backoff has not elapsed. Retries are not scheduled, so the caller
   * must call this periodically.
   */
  attempt(work: WorkName, run: () => void, shard?: string): void {
    const key = shard === undefined ? work : `${work} ${shard}`
    const pause = this.#pauses.size === 0 ? undefined : this.#pauses.get(key)
    const nowMs = pause === undefined ? 0 : this.#clock.monotonicMs()
    if (pause !== undefined && nowMs < pause.untilMs) return
    try {
      mayFail(this.#probe, work)
      run()
      if (pause?.isOver(nowMs) === true) this.#pauses.delete(key)
    } catch (error) {
      const failed = pause ?? new FailurePause()
      this.#pauses.set(key, failed)
      failed.begin(this.#clock.monotonicMs())
      this.failed(shard === undefined ? { work, error } : { work, error, group: shard })
    }
  }

  /**
   * Runs the work and reports a failure, but starts no backoff. Use it for work that runs so rarely that a backoff
   * would only make it miss its next run.
   */
  once(work: WorkName, run: () => void): void {
    try {
      mayFail(this.#probe, work)
      run()
    } catch (error) {
      this.failed({ work, error })
    }
  }

  /** Reports and counts a failure. Use it for work that handles its own retries. */
  failed(failure: WorkFailure): void {
    this.count(failure.work)
    this.#told(failure)
  }

  /** Counts a failure without reporting it, for work that logs its own event. */
  count(work: WorkName): void {
    this.#counts.set(work, (this.#counts.get(work) ?? 0) + 1)
  }
}
