// Decides when a replica does its periodic maintenance: every `limits.maintainIntervalMs` while it is in use or has work,
// and not at all while it is idle. idle-replicas.ts wakes an idle replica before work can fall due.
import type { Clock } from '@quorate/actors'
import { limits } from '../limits/limits.ts'
import type { NodeProbe } from '../observe/probes.ts'
import type { IdleReplica, IdleReplicas } from './idle-replicas.ts'

export interface MaintenanceTimerOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly probe: NodeProbe
  /** If it is absent, the maintenance never stops. */
  readonly idle: Pick<IdleReplicas, 'add' | 'remove'> | undefined
  /** Schedules the next maintenance. */
  maintainAfter(delayMs: number): void
  /** Returns true if maintenance may find work within `aheadMs` of cluster time, even if nothing else happens. */
  hasWorkWithin(aheadMs: number): boolean
}

/** Maintenance runs this many times after the last use, because it frees a cache only on finding it unused twice. */
const runsAfterUse = 2
const idleMsMin = 20_000
/**
 * The periods for which a replica may stay idle, from 20 seconds to 8 months. It takes the longest one without work, so
 * it wakes a few dozen times on its way to a deadline, and no kind of work has to compute its exact due time.
 */
const idlePeriodsMs = Array.from({ length: 11 }, (_, power) => idleMsMin * 4 ** power)

export class MaintenanceTimer implements IdleReplica {
  readonly #options: MaintenanceTimerOptions
  #runsLeft = runsAfterUse
  /** The time of the last maintenance while the replica is idle, and otherwise undefined. */
  #idleSinceMs: number | undefined

  constructor(options: MaintenanceTimerOptions) {
    this.#options = options
  }

  /** Called after each maintenance. Schedules the next one, or returns true if the replica is idle from now on. */
  maintained(): boolean {
    const { clock, probe, idle, maintainAfter } = this.#options
    this.#runsLeft = probe.provoke('replica.idle-early') ? 0 : Math.max(0, this.#runsLeft - 1)
    const forMs = idle === undefined || this.#runsLeft > 0 ? 0 : this.#idlePeriodMs()
    if (forMs === 0) {
      maintainAfter(limits.maintainIntervalMs)
      return false
    }
    this.#idleSinceMs = clock.monotonicMs()
    // Waking one interval early lets the next maintenance run before the period ends.
    idle?.add(this, forMs - limits.maintainIntervalMs)
    return true
  }

  #idlePeriodMs(): number {
    const isFree = (periodMs: number): boolean => !this.#options.hasWorkWithin(periodMs)
    // Most replicas have work either at once or not for days, so the shortest period is tried first, and then the longest.
    return isFree(idleMsMin) ? (idlePeriodsMs.findLast(isFree) ?? 0) : 0
  }

  /** Records that something has happened to the replica. */
  used(): void {
    this.#runsLeft = runsAfterUse
    this.resume()
  }

  /** The next maintenance keeps the replica's rhythm, so that replicas that wake together do not all run at once. */
  resume(): void {
    if (this.#idleSinceMs === undefined) return
    const { clock, maintainAfter } = this.#options
    const idleMs = clock.monotonicMs() - this.#idleSinceMs
    this.end()
    maintainAfter(limits.maintainIntervalMs - (idleMs % limits.maintainIntervalMs))
  }

  /** Leaves the node's idle replicas. Call it when the replica stops. */
  end(): void {
    this.#idleSinceMs = undefined
    this.#options.idle?.remove(this)
  }
}
