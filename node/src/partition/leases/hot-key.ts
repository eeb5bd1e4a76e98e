// Finds the key that limits how soon a group can finish a partition, so that hand-out.ts can serve it first.
import type { Run } from './leases.ts'
import { none, type Window } from './window.ts'

const hotRecordsMin = 16
/** The minimum fraction of the window's records that a key must have waiting in order to become the hot key. */
const hotShareMin = 1 / 8

/**
 * Tracks the hot key: the key of a partition that has by far the most unsettled records. Only one handler can
 * work on it, so the group finishes no sooner than that handler does. The hot key is therefore served before
 * other keys, and if its member has a single handler, that member gets nothing else. This applies only while
 * the group has more handlers than its topic has partitions, so that some are always left for the other keys.
 */
export class HotKey {
  readonly #window: Window
  #run: Run | undefined
  /** The hash of the most recent hot key. It lets the key stay hot when it moves to another member. */
  #hash: number | undefined
  #isAllowed = false

  constructor(window: Window) {
    this.#window = window
  }

  /** The current lease on the hot key, or undefined once it has ended or has no more records to hand out. */
  get run(): Run | undefined {
    if (this.#run?.ended || this.#run?.next === none) this.#run = undefined
    return this.#run
  }

  /**
   * True if the window has few records of the hot key left, so the log must be read even though other keys are
   * ready.
   */
  get runsShort(): boolean {
    const { run } = this
    const window = this.#window
    if (run === undefined || 4 * window.size >= window.room) return false
    return window.countOf(run.key) - run.leased < 2 * hotRecordsMin
  }

  allow(isAllowed: boolean): void {
    this.#isAllowed = isAllowed
    if (!isAllowed) this.#run = undefined
  }

  /** Makes `run.key` the hot key if enough of its records are waiting, and returns whether it did. */
  consider(run: Run): boolean {
    if (!this.#isAllowed || run.ended || run.member.isDedicated) return false
    const window = this.#window
    const behind = window.countOf(run.key) - run.leased
    if (behind < hotRecordsMin) return false
    if (window.hashOf(run.key) !== this.#hash && behind < hotShareMin * window.size) return false
    if (this.run !== undefined && behind < 2 * window.countOf(this.run.key)) return false
    this.#run = run
    this.#hash = window.hashOf(run.key)
    run.wasHot = true
    const { concurrency, batch = 1 } = run.member.told
    if (concurrency * batch === 1) run.member.hotKey = this
    return true
  }
}
