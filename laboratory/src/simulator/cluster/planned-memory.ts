// The memory meter of a simulated node in a fault plan with `memoryShortMs`. It reports the use that the plan asks for,
// and the node's own thresholds decide what follows from that.
import { recommendedMemory } from '@quorate/node/limits/memory-shares'
import type { MemoryMeter, MemoryUse } from '@quorate/node/observe/memory-meter'
import type { Plan } from '../plan/plan.ts'

interface MeteredCluster {
  readonly plan: Plan
  readonly nodeNames: readonly string[]
  readonly simulation: { readonly nowMs: number }
  readonly probes: { readonly isStopped: boolean }
}

/** This use is above the threshold for delayed records, and below the one for all sends. */
const short: MemoryUse = { processBytes: 0.75 * recommendedMemory.processBytes, heapBytes: 0 }
const plenty: MemoryUse = { processBytes: 0, heapBytes: 0 }

/** Returns the node's meter, or undefined if the fault plan asks for no shortage. */
export function plannedMemory(cluster: MeteredCluster, node: string): MemoryMeter | undefined {
  const { memoryShortMs } = cluster.plan.settings
  if (memoryShortMs === undefined) return undefined
  const use = (): MemoryUse => {
    const { nodeNames, simulation, probes } = cluster
    const turn = Math.floor(simulation.nowMs / memoryShortMs) % (2 * nodeNames.length)
    return turn === 2 * nodeNames.indexOf(node) + 1 && !probes.isStopped ? short : plenty
  }
  return { allocated: use, live: use, refresh: () => {} }
}
