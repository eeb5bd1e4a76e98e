// A token bucket that limits the rate at which this node sends snapshots and repair data, across all shards and peers.
// It prevents a peer that returns after a long outage from using up the bandwidth that writes need. A refusal pauses a
// snapshot transfer for an election timeout. The bucket holds one second's worth of bytes, so the allowance that
// accrues during that pause is not lost. Backups do not count against the limit, but yield to the transfers that do.
import type { Clock } from '@quorate/actors'
import { limits } from '../limits/limits.ts'

/** A repair or snapshot counts as running for this long after it has asked to send a piece. */
const repairingMs = 1000

export class SnapshotPacer {
  readonly #clock: Clock
  #available = limits.snapshotBytesPerSecond
  #atMs: number
  /** When a repair or snapshot last asked to send, and when a piece of a backup was last admitted. */
  #repairAtMs = Number.NEGATIVE_INFINITY
  #backupAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
    this.#atMs = clock.monotonicMs()
  }

  admits(bytes: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    const perSecond = limits.snapshotBytesPerSecond
    const gained = ((nowMs - this.#atMs) * perSecond) / 1000
    this.#available = Math.min(perSecond, this.#available + gained)
    this.#atMs = nowMs
    this.#repairAtMs = nowMs
    if (this.#available <= 0) return false
    // The balance may become negative, so that small pieces cannot starve a large one.
    this.#available -= bytes
    return true
  }

  /** Replaces an estimate that `admits` has counted with the number of bytes that were really sent. */
  correct(estimatedBytes: number, sentBytes: number): void {
    this.#available += estimatedBytes - sentBytes
  }

  /**
   * Returns true if a piece of a backup may be sent now. While a repair or snapshot is running, backups get one piece a
   * second, so that even a repair that never ends cannot stop them.
   */
  admitsBackup(): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - Math.min(this.#repairAtMs, this.#backupAtMs) < repairingMs) return false
    this.#backupAtMs = nowMs
    return true
  }
}
