// A token bucket that limits the rate at which this node sends snapshots and repair data, across all shards and peers.
// It prevents a peer that returns after a long outage from using up the bandwidth that writes need. A refusal pauses a
// snapshot transfer for an election timeout. The bucket holds one second's worth of bytes, so the allowance that
// accrues during that pause is not lost. Backups do not count against the limit, but yield to the transfers that do.
import type { Clock } from '@quorate/actors'
import { limits } from '../limits/limits.ts'

/** A repair or snapshot counts as running for this long after it has asked to send a piece. */
const repairingMs = 1000
/** During a repair, backups may send this share of what repairs may. That lets a continuous backup keep up with most clusters. */
const backupShare = 1 / 4

/** Holds at most one second's worth of bytes. The balance may become negative, so that small pieces cannot starve a large one. */
class TokenBucket {
  readonly #clock: Clock
  readonly #perSecond: () => number
  #balance: number
  #atMs: number

  constructor(clock: Clock, perSecond: () => number) {
    this.#clock = clock
    this.#perSecond = perSecond
    this.#balance = perSecond()
    this.#atMs = clock.monotonicMs()
  }

  hasBalance(): boolean {
    const [nowMs, perSecond] = [this.#clock.monotonicMs(), this.#perSecond()]
    const gained = ((nowMs - this.#atMs) * perSecond) / 1000
    this.#balance = Math.min(perSecond, this.#balance + gained)
    this.#atMs = nowMs
    return this.#balance > 0
  }

  spend(bytes: number): void {
    this.#balance -= bytes
  }
}

export class SnapshotPacer {
  readonly #clock: Clock
  readonly #repairs: TokenBucket
  readonly #backups: TokenBucket
  /** When a repair or snapshot last asked to send. */
  #repairAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
    this.#repairs = new TokenBucket(clock, () => limits.snapshotBytesPerSecond)
    this.#backups = new TokenBucket(clock, () => limits.snapshotBytesPerSecond * backupShare)
  }

  admits(bytes: number): boolean {
    this.#repairAtMs = this.#clock.monotonicMs()
    if (!this.#repairs.hasBalance()) return false
    this.#repairs.spend(bytes)
    return true
  }

  /** Replaces an estimate that `admits` has counted with the number of bytes that were really sent. */
  correct(estimatedBytes: number, sentBytes: number): void {
    this.#repairs.spend(sentBytes - estimatedBytes)
  }

  /**
   * Returns true if a piece of a backup may be sent now. While a repair or snapshot is running, backups have a lower limit
   * of their own, so that even a repair that never ends cannot stop them.
   */
  admitsBackup(): boolean {
    return !this.#isRepairing() || this.#backups.hasBalance()
  }

  /** Counts a piece that `admitsBackup` has admitted, once its size is known. */
  backupSent(bytes: number): void {
    if (this.#isRepairing()) this.#backups.spend(bytes)
  }

  #isRepairing(): boolean {
    return this.#clock.monotonicMs() - this.#repairAtMs < repairingMs
  }
}
