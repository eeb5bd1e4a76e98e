// Computes log time, with which a leader stamps new entries. Log time never goes back. If it is slightly
// ahead of the wall clock, it stands still until the wall clock catches up. If it is far ahead, for example
// because a machine started with its clock set years ahead, it advances from there at the rate of the
// monotonic clock, so that producers still expire and records still age.
//
// The monotonic clock also reveals when the wall clock jumps ahead while this replica leads. Log time ignores such a
// jump until `settle` is called. At that point, partition-leader.ts records the jump in the log, so that nothing
// expires early.
import type { Clock } from '@quorate/actors'
import { limits } from '../limits/limits.ts'

/** The source of cluster time. */
export interface ClusterTime extends Clock {
  /** Returns true while the local clock has not been compared with that of any other node. */
  isUnchecked?(): boolean
}

interface Moment {
  readonly logMs: number
  readonly atMonotonicMs: number
}

export class LogClock {
  readonly #clock: ClusterTime
  /** Returns the append time of the last entry in the log. */
  readonly #lastMs: () => number
  /** The log time and the monotonic time at which log time was found to be far ahead of the wall clock. */
  #ahead: Moment | undefined
  /** The most recent log time that was returned since this replica became the leader. */
  #before: Moment | undefined
  #jumpMs = 0

  constructor(clock: ClusterTime, lastMs: () => number) {
    this.#clock = clock
    this.#lastMs = lastMs
  }

  /**
   * Resets the detection of wall-clock jumps when this replica becomes the leader, because earlier jumps cannot be
   * detected. Returns the append time for the first entry of the term. A sole replica leads as soon as its node starts,
   * so that entry does not advance log time before the node's clock has been checked.
   */
  begin(): number {
    this.#before = undefined
    this.#jumpMs = 0
    const lastMs = this.#lastMs()
    return lastMs > 0 && this.#clock.isUnchecked?.() ? lastMs : this.settle()
  }

  nowMs(): number {
    return this.#read(this.#clock.monotonicMs())
  }

  #read(atMonotonicMs: number): number {
    const clusterTimeMs = this.#clusterTimeMs(atMonotonicMs)
    const expectedMs = this.#expectedMs(atMonotonicMs) ?? clusterTimeMs
    const jumpMs = clusterTimeMs - expectedMs
    this.#jumpMs = jumpMs > limits.retentionClockSkewMsMax ? jumpMs : 0
    const logMs = this.#jumpMs > 0 ? expectedMs : clusterTimeMs
    this.#before = { logMs, atMonotonicMs }
    return logMs
  }

  /** Returns how far the wall clock has jumped ahead of log time, or 0 if it has not jumped. */
  jumpMs(): number {
    this.nowMs()
    return this.#jumpMs
  }

  /** Accepts a pending jump of the wall clock, and returns the log time including that jump. */
  settle(): number {
    const atMonotonicMs = this.#clock.monotonicMs()
    const logMs = this.#read(atMonotonicMs) + this.#jumpMs
    this.#before = { logMs, atMonotonicMs }
    this.#jumpMs = 0
    return logMs
  }

  /** Returns the log time that is expected if the wall clock has not jumped since the previous reading. */
  #expectedMs(monotonicMs: number): number | undefined {
    if (this.#before === undefined) return undefined
    const { logMs, atMonotonicMs } = this.#before
    return Math.max(this.#lastMs(), logMs + monotonicMs - atMonotonicMs)
  }

  #clusterTimeMs(monotonicMs: number): number {
    const wallMs = this.#clock.wallMs()
    const lastMs = this.#lastMs()
    if (lastMs - wallMs <= limits.logTimeAheadMsMax) {
      this.#ahead = undefined
      return Math.max(wallMs, lastMs)
    }
    this.#ahead ??= {
      logMs: this.#expectedMs(monotonicMs) ?? lastMs,
      atMonotonicMs: monotonicMs,
    }
    const { logMs, atMonotonicMs } = this.#ahead
    return Math.max(lastMs, logMs + monotonicMs - atMonotonicMs)
  }
}
