// Chooses how long the nodes may pause for the cuts of a continuous backup, if the operator has not chosen. Nodes that keep
// missing the default pause are so busy or so far apart that their sends are slow anyway. A longer pause then does less
// harm than a backup that stands still.
import { limits } from '@quorate/node/limits/limits'

/** The pause grows when the nodes have missed it for this long, which is longer than a failover takes. */
const growAfterMs = 15_000
/** A grown pause is used for this long, and then the next shorter one is tried again. */
const keptMs = 300_000
/** The steps after the default. */
const longerMs: readonly number[] = [4 * limits.backupPauseMs, limits.backupPauseMsMax]

export class GrowingPause {
  /** The number of steps that the pause has grown. Invariant: it is at most `#stepsMax`. */
  #steps = 0
  #stepsMax = longerMs.length
  #changedMs = 0
  /** When the nodes first missed the current pause, unless a cut has succeeded since. */
  #missedSinceMs: number | undefined

  /** The pause for the next attempt, or undefined for the default. */
  get ms(): number | undefined {
    return longerMs[this.#steps - 1]
  }

  /** Records that a node was too late. With `isUrgent`, the pause grows at once. */
  missed(nowMs: number, isUrgent: boolean): void {
    this.#missedSinceMs ??= nowMs
    const isDue = isUrgent || nowMs - this.#missedSinceMs >= growAfterMs
    if (isDue && this.#steps < this.#stepsMax) this.#change(1, nowMs)
  }

  succeeded(nowMs: number): void {
    this.#missedSinceMs = undefined
    if (this.#steps > 0 && nowMs - this.#changedMs >= keptMs) this.#change(-1, nowMs)
  }

  /** Goes back to the default for good, because the cluster is too old for another pause. */
  refused(): void {
    this.#steps = 0
    this.#stepsMax = 0
  }

  #change(steps: number, nowMs: number): void {
    this.#steps += steps
    this.#changedMs = nowMs
    this.#missedSinceMs = undefined
  }
}
