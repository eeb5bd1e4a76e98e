// Wakes the replicas whose periodic maintenance has stopped because it had nothing to do (maintenance-timer.ts). Work can
// reach such a replica in three ways: by a message, which wakes it directly, by the passing of time, or by a change to
// the metadata or the clock. One timer watches the last two for the whole node, at a cost that does not depend on the
// number of replicas.
import type { Clock, Host } from '@quorate/actors'

export interface IdleReplica {
  /** Restarts the replica's maintenance. It must call `IdleReplicas.remove`. */
  resume(): void
}

export interface IdleReplicasOptions {
  readonly host: Pick<Host, 'setTimer'>
  readonly clusterClock: Clock & { trustedWallMs(): number | undefined }
  /** Returns the `settingsIndex` of this node's metadata. */
  metadataIndex(): number
}

const checkMs = 500
/** If cluster time moves against the monotonic clock by more than this, leaders must check for a jump (log-clock.ts). */
const clockStepMs = 1000

export class IdleReplicas {
  readonly #options: IdleReplicasOptions
  /** The cluster time at which each replica must be woken. */
  readonly #untilMs = new Map<IdleReplica, number>()
  /** Invariant: it is at most the lowest value in `#untilMs`. */
  #firstMs = Number.POSITIVE_INFINITY
  /** The state in which all idle replicas have found nothing to do. It is undefined while no timer is set. */
  #seen: { readonly metadataIndex: number; readonly clockOffsetMs: number } | undefined

  constructor(options: IdleReplicasOptions) {
    this.#options = options
  }

  /** Adds a replica that has no work for the next `forMs` of cluster time, unless something changes. */
  add(replica: IdleReplica, forMs: number): void {
    const { host, clusterClock } = this.#options
    if (this.#seen === undefined) host.setTimer(() => this.#check(), checkMs)
    this.#wakeAllIfChanged()
    const untilMs = clusterClock.wallMs() + forMs
    this.#untilMs.set(replica, untilMs)
    this.#firstMs = Math.min(this.#firstMs, untilMs)
  }

  remove(replica: IdleReplica): void {
    this.#untilMs.delete(replica)
  }

  #check(): void {
    const { host, clusterClock } = this.#options
    if (this.#untilMs.size === 0) {
      this.#seen = undefined
      return
    }
    host.setTimer(() => this.#check(), checkMs)
    this.#wakeAllIfChanged()
    // Without a trusted clock nothing is known about the future, so every replica is due.
    const nowMs = clusterClock.trustedWallMs() ?? Number.POSITIVE_INFINITY
    if (nowMs >= this.#firstMs) this.#wakeUntil(nowMs)
  }

  #wakeAllIfChanged(): void {
    const { clusterClock } = this.#options
    const metadataIndex = this.#options.metadataIndex()
    const clockOffsetMs = clusterClock.wallMs() - clusterClock.monotonicMs()
    const seen = this.#seen
    const isSame =
      seen?.metadataIndex === metadataIndex &&
      Math.abs(seen.clockOffsetMs - clockOffsetMs) <= clockStepMs
    if (isSame) return
    this.#seen = { metadataIndex, clockOffsetMs }
    this.#wakeUntil(Number.POSITIVE_INFINITY)
  }

  #wakeUntil(nowMs: number): void {
    this.#firstMs = Number.POSITIVE_INFINITY
    for (const [replica, untilMs] of this.#untilMs) {
      if (untilMs <= nowMs) replica.resume()
      else this.#firstMs = Math.min(this.#firstMs, untilMs)
    }
  }
}
