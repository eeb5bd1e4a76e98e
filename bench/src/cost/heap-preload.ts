// Lets the `cost` benchmark count a node's allocations and garbage collections. The nodes load this file with
// `--import`. On SIGWINCH, it writes the totals so far to a file.
import { writeFileSync } from 'node:fs'
import { GCProfiler, getHeapStatistics } from 'node:v8'

export interface HeapTotals {
  readonly allocatedBytes: number
  readonly youngCollections: number
  readonly fullCollections: number
}

const profiler = new GCProfiler()
let freedBytes = 0
let youngCollections = 0
let fullCollections = 0

profiler.start()
process.on('SIGWINCH', () => {
  const usedBytes = getHeapStatistics().used_heap_size
  for (const { gcType, beforeGC, afterGC } of profiler.stop().statistics) {
    freedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
    if (gcType === 'MarkSweepCompact') fullCollections += 1
    else if (gcType === 'Scavenge') youngCollections += 1
  }
  profiler.start()
  const allocatedBytes = freedBytes + usedBytes
  const totals: HeapTotals = { allocatedBytes, youngCollections, fullCollections }
  writeFileSync(process.env['HEAP_TOTALS_FILE']!, JSON.stringify(totals))
})
