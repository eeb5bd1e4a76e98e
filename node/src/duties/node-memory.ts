// Keeps a node's buffers and tables together inside the limits of its container and its heap. It compares the memory
// that survives garbage collection with both limits, and tells all leaders when to refuse work. Measuring covers every
// table, whereas the limits of single tables apply to each partition and do not add up.
//
// The refusals come in two steps. Delayed records go first, because they can occupy memory for months, and other sends
// should not have to wait for that long. Acknowledgements and administration are never refused, because they free memory.
import type { MemoryLimits } from '../limits/memory-shares.ts'
import type { EventLog } from '../observe/log.ts'
import type { MemoryMeter, MemoryUse } from '../observe/memory-meter.ts'
import type { NodeProbe } from '../observe/probes.ts'
import type { MemoryShortage } from '../replication/leader-gossip.ts'

export interface MemoryDependencies {
  readonly limits: MemoryLimits
  /** A simulated node has no meter, and runs short of memory only when its probe provokes that. */
  readonly meter: MemoryMeter | undefined
  readonly probe: NodeProbe
  readonly log: EventLog
  /** Called whenever the shortage begins, changes or ends. */
  tell(shortage: MemoryShortage | undefined): void
}

/** The live memory in bytes, and the amount at which the node begins to refuse. */
export interface MemoryGauge {
  readonly used: number
  readonly limit: number
}

/**
 * The fractions of the limits at which each shortage begins. The rest is for garbage, and for what arrives before all
 * leaders know. The fractions of the heap are lower, because V8 gives up when its old generation stays 80% full.
 */
const thresholds: Readonly<Record<MemoryShortage, MemoryUse>> = {
  short: { processBytes: 0.7, heapBytes: 0.6 },
  full: { processBytes: 0.8, heapBytes: 0.7 },
}
/** A shortage ends only below this fraction of its threshold, so that it does not flap. */
const relief = 0.95
const nothing: MemoryUse = { processBytes: 0, heapBytes: 0 }

export class NodeMemory {
  readonly #dependencies: MemoryDependencies
  #shortage: MemoryShortage | undefined

  constructor(dependencies: MemoryDependencies) {
    this.#dependencies = dependencies
  }

  get shortage(): MemoryShortage | undefined {
    return this.#shortage
  }

  usage(): { readonly process: MemoryGauge; readonly heap: MemoryGauge } {
    const { limits, meter } = this.#dependencies
    const live = meter?.live() ?? nothing
    const gauge = (kind: keyof MemoryUse): MemoryGauge => ({
      used: live[kind],
      limit: Math.floor(thresholds.short[kind] * limits[kind]),
    })
    return { process: gauge('processBytes'), heap: gauge('heapBytes') }
  }

  tick(): void {
    const { limits, meter, log, tell } = this.#dependencies
    // Garbage alone is no reason to refuse, and an idle node would not notice that its tables have shrunk.
    if (this.#shortageAt(meter?.allocated() ?? nothing) !== undefined) meter?.refresh()
    const live = meter?.live() ?? nothing
    const shortage = this.#provoked() ?? this.#shortageAt(live)
    if (shortage === this.#shortage) return
    this.#shortage = shortage
    tell(shortage)
    const fields = {
      usedBytes: live.processBytes,
      limitBytes: limits.processBytes,
      heapBytes: live.heapBytes,
      heapLimitBytes: limits.heapBytes,
    }
    if (shortage === undefined) log.info('memory.relieved', fields)
    else log.warn('memory.short', { severe: shortage === 'full', ...fields })
  }

  #shortageAt(use: MemoryUse): MemoryShortage | undefined {
    const { limits } = this.#dependencies
    const reaches = (shortage: MemoryShortage, isOngoing: boolean): boolean =>
      (['processBytes', 'heapBytes'] as const).some(
        (kind) => use[kind] >= (isOngoing ? relief : 1) * thresholds[shortage][kind] * limits[kind],
      )
    if (reaches('full', this.#shortage === 'full')) return 'full'
    return reaches('short', this.#shortage !== undefined) ? 'short' : undefined
  }

  /** Asks the probe twice, so that a simulated node is seldom full. One full node stops most partitions. */
  #provoked(): MemoryShortage | undefined {
    const { probe } = this.#dependencies
    return probe.provoke('memory.full') && probe.provoke('memory.full') ? 'full' : undefined
  }
}
