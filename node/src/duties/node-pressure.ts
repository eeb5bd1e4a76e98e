// Detects whether this node has reached a limit at which the cluster degrades automatically: free disk space, memory,
// or the lag of a group on an important topic. It checks only while some topic has low or high importance. Pressure on
// disk or memory ends only once usage is clearly back within the limit, so that the state does not flap. node-watch.ts
// calls `tick`, and the result goes to partition/intake/degrading.ts on every node.
import type { DegradeLimits } from '../config/node-environment.ts'
import type { MetadataMachine } from '../metadata/machine.ts'
import type { LedGroup, LocalGroups } from '../partition/delivery/local-groups.ts'
import type { Degrading } from '../partition/intake/degrading.ts'
import type { ResourcePressure } from '../replication/leader-gossip.ts'
import { roughDurationText, roughSizeText } from '../text/units.ts'

export interface PressureDependencies {
  /** Reacts when the free disk space falls below the reserve itself. */
  readonly fullDisk: { tick(): void }
  /** Reacts when the node comes close to running out of memory. */
  readonly memory: { tick(): void }
  readonly limits: DegradeLimits
  readonly groups: Pick<LocalGroups, 'ledOf'>
  readonly degrading: Pick<Degrading, 'isGiven'>
  metadata(): MetadataMachine
  freeDiskBytes(): number | undefined
  memoryBytes(): number | undefined
  /**
   * Reports resource pressure on every tick while it lasts, and once more when it ends. `isNews` is true if the
   * pressure has begun, ended or changed in severity.
   */
  tell(pressure: ResourcePressure | undefined, isNews: boolean): void
}

export const defaultLagMs = 60_000
/**
 * By default, a node is under disk pressure when its free space falls below this multiple of `--disk-reserve-bytes`.
 */
export const diskReserves = 4
/** Resource pressure is severe once a limit is exceeded by this factor. */
const severe = { disk: 2, memory: 1.125 }
const spare = 1.1

export class NodePressure {
  readonly #dependencies: PressureDependencies
  #pressure: ResourcePressure | undefined

  constructor(dependencies: PressureDependencies) {
    this.#dependencies = dependencies
  }

  tick(): void {
    this.#dependencies.fullDisk.tick()
    this.#dependencies.memory.tick()
    const { degrading } = this.#dependencies
    const before = this.#pressure
    const matters = degrading.isGiven('low') || degrading.isGiven('high')
    const all = matters ? [this.#ofDisk(), this.#ofMemory(), this.#ofLag()] : []
    const pressure = all.find((each) => each?.severe) ?? all.find((each) => each !== undefined)
    this.#pressure = pressure
    if ((pressure ?? before) !== undefined)
      this.#dependencies.tell(pressure, pressure?.severe !== before?.severe)
  }

  /**
   * Returns the pressure on one resource, if any. `share` says how close the resource is to its limit, and is above
   * 1 once the limit is crossed. Above `severeShare`, the pressure is severe.
   */
  #at(share: number, severeShare: number, cause: string): ResourcePressure | undefined {
    const before = this.#pressure
    if (!(share * (before ? spare : 1) > 1)) return undefined
    return { severe: share * (before?.severe ? spare : 1) > severeShare, cause }
  }

  #ofDisk(): ResourcePressure | undefined {
    const freeBytes = this.#dependencies.freeDiskBytes()
    if (freeBytes === undefined) return undefined
    const share = this.#dependencies.limits.freeDiskBytes / freeBytes
    return this.#at(share, severe.disk, `only ${roughSizeText(freeBytes)} of disk is free`)
  }

  #ofMemory(): ResourcePressure | undefined {
    const { memoryBytes: limit } = this.#dependencies.limits
    const usedBytes = limit > 0 ? this.#dependencies.memoryBytes() : undefined
    if (usedBytes === undefined) return undefined
    return this.#at(
      usedBytes / limit,
      severe.memory,
      `the process uses ${roughSizeText(usedBytes)} of memory`,
    )
  }

  /**
   * Returns pressure if a group cannot keep up with a topic of high importance. Paused groups are skipped, because
   * refusing sends to other topics would not help them.
   */
  #ofLag(): ResourcePressure | undefined {
    const { groups, degrading, limits, metadata } = this.#dependencies
    if (limits.lagMs === 0 || !degrading.isGiven('high')) return undefined
    const important = metadata()
      .topics()
      .filter(({ config }) => config.importance === 'high')
    for (const topic of important) {
      for (const { id, name, paused, protocol } of metadata().groupsOfTopic(topic.id)) {
        // Kafka groups never cause load shedding, because even one that keeps up shows lag until its next commit.
        if (protocol === 'kafka') continue
        const behindMs = Math.max(0, ...groups.ledOf(id).map((led) => slowMsOf(led, limits.lagMs)))
        if (paused || behindMs === 0) continue
        return {
          severe: false,
          cause: `group ${name} has not kept up with topic ${topic.name} for ${roughDurationText(behindMs)}`,
        }
      }
    }
    return undefined
  }
}

/**
 * Returns how long the group has been falling behind, if that is at least `leastMs` and the group is merely slow.
 * Otherwise it returns 0. A stalled or failing group does not count. Its handler may be sending to a topic that refuses
 * sends because the cluster is degraded, and counting that group would keep the cluster degraded forever.
 */
function slowMsOf(led: LedGroup, leastMs: number): number {
  const inspection = led.inspect()
  const { behindMs, now } = inspection.flow()
  if (behindMs < leastMs || now === undefined || now.settle <= now.failure) return 0
  const { lag = 0, leased = 0 } = led.state()
  const { failing, behindFailing, behindStuck } = inspection.obstacles(leastMs)
  return lag - leased - failing - behindFailing - behindStuck > now.arrival ? behindMs : 0
}
