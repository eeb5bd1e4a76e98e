// Decides how fast entries move from the WAL to segments. A move shares the disk and the event loop with new records,
// so under light load it pauses between its writes. Under heavy load it keeps up with the WAL instead. It runs in the
// segment actor (segment-writer.ts), and segment-move.ts asks it before and after each write.

export interface MovePacerOptions {
  /** Returns the number of bytes that the WAL has written so far. */
  readonly walBytes: () => number
  /** Returns true if finishing the move matters more than the latency of new records. */
  readonly isUrgent: () => boolean
  /** Runs a function inside the segment actor after a delay. */
  readonly runAfter: (delayMs: number, run: () => void) => void
}

/** The longest pause after a write. It lets one move write about 10 MiB per second on an idle node. */
const pauseMaxMs = 50
/** The interval at which a paused move checks whether it must continue. */
const checkEveryMs = 10

export class MovePacer {
  readonly #options: MovePacerOptions

  constructor(options: MovePacerOptions) {
    this.#options = options
  }

  /** True if moves must run at full speed, without pauses and with only one fsync for each file. */
  get isUrgent(): boolean {
    return this.#options.isUrgent()
  }

  /**
   * Registers the start of a write of `bytes` bytes, and returns a function to call after that write. The function
   * runs `next` once the WAL has written half as many bytes, so that a move can be twice as fast as new records
   * arrive. It waits no longer than `pauseMaxMs`.
   */
  beginWrite(bytes: number): (next: () => void) => void {
    const { walBytes, runAfter } = this.#options
    const dueBytes = walBytes() + bytes / 2
    const check = (pausedMs: number, next: () => void): void => {
      if (pausedMs >= pauseMaxMs || walBytes() >= dueBytes || this.isUrgent) next()
      else runAfter(checkEveryMs, () => check(pausedMs + checkEveryMs, next))
    }
    return (next) => check(0, next)
  }
}
