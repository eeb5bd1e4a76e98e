// How the backup commands wait for a cluster or a bucket, and what they print while they do.
import type { BackupRunOptions } from '@quorate/backup/online/run'
import { printable } from '../common/text.ts'
import { progressBar } from './progress.ts'

/** A wait shorter than this is usually an election or a single retry, and is not mentioned. */
const quietMs = 3000
/** An obstacle that lasts is printed again after this time. */
const repeatMs = 30_000
/** At most this many obstacles are printed within `repeatMs`, because a server may word each of its errors differently. */
const notesMax = 3

export const timerHost: BackupRunOptions['host'] = {
  monotonicMs: () => performance.now(),
  setTimer: (fire, delayMs) => setTimeout(fire, delayMs),
  clearTimer: (timer) => clearTimeout(timer as NodeJS.Timeout),
}

/** Prints `waiting:` and the obstacle on standard error, but only if a wait lasts. */
export class WaitingNotes {
  /** The obstacles that have been printed since `#printedSinceMs`. */
  readonly #printed = new Set<string>()
  #printedSinceMs = Number.NEGATIVE_INFINITY
  #waitingSinceMs: number | undefined
  #isWaitPrinted = false

  /** Reports an obstacle. Without `waitedMs`, the wait began with the first such call since `endWait`. */
  waiting(obstacle: string, waitedMs?: number): void {
    const nowMs = performance.now()
    if (waitedMs === undefined) this.#waitingSinceMs ??= nowMs
    if ((waitedMs ?? nowMs - (this.#waitingSinceMs ?? nowMs)) < quietMs) return
    if (nowMs - this.#printedSinceMs >= repeatMs) {
      this.#printed.clear()
      this.#printedSinceMs = nowMs
    }
    if (this.#printed.has(obstacle) || this.#printed.size >= notesMax) return
    this.#printed.add(obstacle)
    this.#isWaitPrinted = true
    progressBar().clear()
    process.stderr.write(`waiting: ${printable(obstacle)}\n`)
  }

  /** Reports that the command has made progress. Returns true if an obstacle has been printed since the last call. */
  endWait(): boolean {
    const wasPrinted = this.#isWaitPrinted
    this.#waitingSinceMs = undefined
    this.#isWaitPrinted = false
    return wasPrinted
  }
}

/** The cluster and the bucket share these notes, so that a continuous backup can announce the end of either's outage. */
export const waitingNotes: WaitingNotes = new WaitingNotes()
