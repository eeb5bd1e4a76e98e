// Finds out how much memory this process may use, from its container and from the JavaScript engine.
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import type { MemoryLimits } from '../limits/memory-shares.ts'

export function memoryLimits(): MemoryLimits {
  return {
    processBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
    heapBytes: Math.min(getHeapStatistics().heap_size_limit, oldGenerationBytes()),
  }
}

/**
 * Returns the value of `--max-old-space-size`, or Infinity without that flag. V8's own figure adds the young generation,
 * which holds no tables, and which on a large machine can be most of a small heap.
 */
function oldGenerationBytes(): number {
  const options = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')
  const mib = [...options.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]
  return Number(mib) * 1024 * 1024 || Number.POSITIVE_INFINITY
}
