// Decides how fast entries move from the WAL to segments. A move shares the disk and the event loop with new records,
// so under light load it pauses between its writes, and the moves of many logs start one after the other. Under heavy
// load they keep up with the WAL instead. The pacer runs in the segment actor (segment-writer.ts), which asks it before
// each move. segment-move.ts asks it before and after each write.

import { blockBytes, blocksFor } from '../log-files/wal-format.ts'

export interface MovePacerOptions {
  /** Returns the number of bytes that the WAL has written so far. */
  readonly walBytes: () => number
  readonly monotonicMs: () => number
  /** Returns true if finishing the move matters more than the latency of new records. */
  readonly isUrgent: () => boolean
  /** Runs a function inside the segment actor after a delay. */
  readonly runAfter: (delayMs: number, run: () => void) => void
}

/** The size of one write under light load. A write of the WAL may have to wait until the disk has stored this much. */
export const movePieceBytes: number = 128 * 1024
/** The size of one write under heavy load. */
export const movePieceBytesMax: number = 2 * 1024 * 1024
/** How many bytes a move writes at once for each byte that the WAL wrote during one of the move's waits. */
const piecePerWalByte = 2
/** The longest pause after a write. It lets one move write about 6 MiB per second on an idle node. */
const pauseMaxMs = 20
/** The longest time between the starts of two moves of a job. */
const stepMsMax = 50
/** The interval at which a paused move checks whether it must continue. */
const checkEveryMs = 10
/** The moves of one job must all have started when the WAL has written this fraction of a file, or after this time. */
const jobSpanMax = { walFileShare: 7 / 8, ms: 5000 }

export class MovePacer {
  readonly #options: MovePacerOptions
  /** The most that the WAL wrote during the latest write of a move, or between two checks of the pause after it. */
  #walStepBytes = 0

  constructor(options: MovePacerOptions) {
    this.#options = options
  }

  /** True if moves must run at full speed, without pauses and with only one fsync for each file. */
  get isUrgent(): boolean {
    return this.#options.isUrgent()
  }

  /**
   * The size of the next write, in whole blocks. It grows with the load, because each write takes at least one turn of
   * the event loop. A move that falls behind no longer finds its entries in memory, and must read them from the WAL.
   */
  get pieceBytes(): number {
    if (this.isUrgent) return movePieceBytesMax
    const wantedBytes = blocksFor(piecePerWalByte * this.#walStepBytes) * blockBytes
    return Math.min(Math.max(wantedBytes, movePieceBytes), movePieceBytesMax)
  }

  /** Runs `next` after the event loop has had a turn. */
  nextTurn(next: () => void): void {
    this.#options.runAfter(1, next)
  }

  /**
   * Registers the start of a job with `moveCount` moves, and returns a function that runs `start` when the next move is
   * due. The move after that is due once the WAL has written another `bytes` bytes, or after `stepMsMax`. If all moves
   * ran at once, each write of the WAL would wait behind their fsyncs for as long as the job lasts.
   */
  beginJob(moveCount: number, walFileBytes: number): (bytes: number, start: () => void) => void {
    const { walBytes, monotonicMs, runAfter } = this.#options
    const stepBytesMax = (jobSpanMax.walFileShare * walFileBytes) / moveCount
    const stepMs = Math.min(stepMsMax, jobSpanMax.ms / moveCount)
    let next = { bytes: walBytes(), ms: monotonicMs() }
    return (bytes, start) => {
      const due = next
      next = { bytes: due.bytes + Math.min(bytes, stepBytesMax), ms: due.ms + stepMs }
      const check = (): void => {
        if (walBytes() >= due.bytes || monotonicMs() >= due.ms || this.isUrgent) start()
        else runAfter(checkEveryMs, check)
      }
      check()
    }
  }

  /**
   * Registers the start of a write of `bytes` bytes, and returns a function to call after that write. The function
   * runs `next` once the WAL has written half as many bytes, so that a move can be twice as fast as new records
   * arrive. It waits no longer than `pauseMaxMs`.
   */
  beginWrite(bytes: number): (next: () => void) => void {
    const { walBytes, runAfter } = this.#options
    let seenBytes = walBytes()
    const dueBytes = seenBytes + bytes / 2
    const check = (pausedMs: number, next: () => void): void => {
      const stepBytes = walBytes() - seenBytes
      seenBytes += stepBytes
      if (pausedMs === 0 || stepBytes > this.#walStepBytes) this.#walStepBytes = stepBytes
      if (pausedMs >= pauseMaxMs || seenBytes >= dueBytes || this.isUrgent) next()
      else runAfter(checkEveryMs, () => check(pausedMs + checkEveryMs, next))
    }
    return (next) => check(0, next)
  }
}
