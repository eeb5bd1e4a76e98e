// Measures how much memory the process really needs. Resident memory cannot tell that: it includes garbage, and free
// memory that the allocator keeps for reuse, so it may stay high long after the load has gone.
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { measureMemory } from 'node:vm'
import type { MemoryMeter, MemoryUse } from './memory-meter.ts'

/** The memory that V8 does not report: the code of Node.js, the stacks of its threads and its own allocations. */
export const nativeBytes: number = 80 * 1024 * 1024
/** V8 frees dead buffers on another thread after a collection, and has finished by this time. */
const sweepMs = 100
const refreshIntervalMs = 10_000

export class ProcessMemoryMeter implements MemoryMeter {
  #live = this.allocated()
  /** The time at which the last full collection began, ended or was asked for. */
  #collectedMs = Number.NEGATIVE_INFINITY

  constructor() {
    new PerformanceObserver((list) => {
      const kinds = list.getEntries().map(kindOf)
      // A request during a collection would make V8 finish that collection in one long pause.
      if (kinds.includes(constants.NODE_PERFORMANCE_GC_INCREMENTAL))
        this.#collectedMs = performance.now()
      if (kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) this.#collected()
    }).observe({ type: 'gc' })
  }

  allocated(): MemoryUse {
    const { used_heap_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics()
    return { processBytes: nativeBytes + heapBytes + bufferBytes, heapBytes }
  }

  live(): MemoryUse {
    this.#live = least(this.#live, this.allocated())
    return this.#live
  }

  refresh(): void {
    if (performance.now() - this.#collectedMs < refreshIntervalMs) return
    this.#collectedMs = performance.now()
    startCollection()
  }

  #collected(): void {
    this.#collectedMs = performance.now()
    const survived = this.allocated()
    setTimeout(() => {
      this.#live = least(survived, this.allocated())
    }, sweepMs).unref()
  }
}

/** Starts an incremental full collection. If one is running, V8 first finishes it in one pause. */
export function startCollection(): void {
  // This call is the only way to start an incremental collection. `gc()` would stop the event loop for so long that
  // other nodes start elections. Its result is not needed, and its warning would not help an operator.
  withoutWarnings(() => void measureMemory({ execution: 'eager' }))
}

/** Calls an experimental function of Node.js without printing its warning. */
export function withoutWarnings<Result>(call: () => Result): Result {
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    return call()
  } finally {
    process.emitWarning = emitWarning
  }
}

export function kindOf(entry: PerformanceEntry): number {
  return Reflect.get(entry, 'detail').kind
}

function least(one: MemoryUse, other: MemoryUse): MemoryUse {
  return {
    processBytes: Math.min(one.processBytes, other.processBytes),
    heapBytes: Math.min(one.heapBytes, other.heapBytes),
  }
}
