// Tunes V8's garbage collector and compilers for a node.
//
// Records are stored in array buffers outside V8's heap, and a busy node
// receives about 100 MiB of them each second. A minor collection frees the buffers that have died young in a few
// milliseconds, whereas a full one visits the whole heap. The caches therefore drop records early, and these flags make
// a minor collection come before a full one.
import { availableParallelism } from 'node:os'
import { constants, PerformanceObserver, performance } from 'node:perf_hooks'
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { kindOf, nativeBytes, startCollection } from '../observe/memory-meter.io.ts'
import type { MemoryMeter } from '../observe/memory-meter.ts'
import { lowerHelperPriority } from './helper-priority.io.ts'

const mib = 1024 * 1024

/**
 * The range of the percentage by which memory may grow between two full collections. With less growth than `min`, a
 * nearly full node would do little but collect garbage.
 */
const growingPercent = { min: 10, max: 150 }

const flags = [
  // By default, V8 starts a full collection for every 64 MiB of new buffers, however large the heap is. This flag counts
  // the buffers together with the heap.
  '--external-memory-accounted-in-global-limit',
  // V8 has a separate cap on how much buffer memory may grow between two full collections, which is 30% by default. This
  // flag raises that cap, so that the percentage from `heapGrowingPercent` applies to the buffers too.
  `--external-memory-max-growing-factor=${1 + growingPercent.max / 100}`,
  // V8 allocates directly in the old generation where many earlier objects have survived, as they do while writes queue
  // up or thousands of replicas start. That decision lasts, so one stall would make a node keep all later records until
  // a full collection.
  '--no-allocation-site-pretenuring',
  // A write passes once through several hundred short functions, which by default stay in the mid-tier compiler for more
  // than 10,000 writes. That compiler does not inline stores to private fields, so the top tier takes its place.
  '--no-maglev --invocation-count-for-turbofan=400',
  // Optimized code is discarded when the last object of a shape that it uses is gone, for example between two groups.
  '--retain-maps-for-n-gc=100',
  // V8 takes a node under light load for idle, and shrinks its heap 8 seconds after a full collection. That ignores the
  // flag above, so hundreds of functions must be compiled again. It now waits for five minutes without a full collection.
  '--memory-reducer-delay-ms=300000',
] as const

/**
 * Limits the garbage collector to one helper thread. V8 uses four, however few cores there are, and the event loop then
 * gets only a fifth of the process's CPU time until a full collection ends.
 */
const oneHelperFlag = '--optimize-gc-for-battery'
/** The number of cores that a node needs to run its event loop and V8's four helper threads at the same time. */
const ampleCores = 5

/** The number of replicas from which `manyReplicasFlags` apply. */
const manyReplicas = 256
const manyReplicasFlags = [
  // A report, a backup or a failover calls hundreds of functions once for each replica, which makes them all look hot at
  // the same moment. The top-tier compiler would take more CPU time than the work itself, so it gets only functions that
  // stay hot. It must remain enabled, because mid-tier code that is compiled without it would never be replaced.
  '--maglev --invocation-count-for-turbofan=30000',
] as const

/** The size at which each half of the young generation stops growing. V8 would let it reach 64 MiB. */
const semiSpaceBytesMax = 8 * mib

/**
 * The room for garbage that even a small heap gets. If it could only double, the young buffers would use up most of that
 * room, and a busy node would run a full collection every second. More room would save a busy node up to a tenth of its
 * CPU time, but a node that catches up would then need more than half of a container of 1 GiB.
 */
const garbageBytes = 80 * mib
/** The entry cache and its ring buffer reach this size within a second when a node starts to catch up. */
const busyBufferBytes = 96 * mib
/** The fraction of the process's limit that live memory and garbage may fill. The rest is lost to fragmentation. */
const collectedShare = 0.75

/** A node with many replicas starts a full collection early if it is idle, and its heap has grown since the last one. */
const idleCollection = {
  checkEveryMs: 2000,
  /** The event loop counts as idle if it has worked for less than this fraction of the time since the last check. */
  utilizationMax: 0.1,
  /** The minimum growth of the old generation since the last full collection, as a fraction of the live heap. */
  grownShare: 0.25,
  /** The minimum growth in bytes, so that a small heap is not collected too often. */
  grownBytesMin: 32 * mib,
} as const

/** A full collection is finished at once if this many bytes of buffers arrive while it runs. */
const hurriedCollection = {
  arrivedBytes: 48 * mib,
  checkEveryMs: 25,
  /** Only a heap up to this size is collected at once, because the event loop is paused for longer the larger the heap is. */
  heapBytesMax: 96 * mib,
} as const

/** V8's flags are not a stable interface, so they are set only on Node.js 26, where their effect was measured. */
const measuredVersion = /^26\./

/**
 * Sets V8's flags, and keeps adjusting the garbage collector until the process exits. `processBytes` is the memory limit
 * of the process.
 */
export function setV8Flags(meter: MemoryMeter, processBytes: number): void {
  if (!measuredVersion.test(process.versions.node)) return
  for (const flag of flags) setFlagsFromString(flag)
  if (availableParallelism() < ampleCores) {
    setFlagsFromString(oneHelperFlag)
    lowerHelperPriority()
  }
  updateAfterCollections('--heap-growing-percent', () => heapGrowingPercent(meter, processBytes))
  collectWhenIdle(meter)
  hurryCollections(meter)
  const options = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ')
  if (/semi[-_]space/.test(options)) return
  updateAfterCollections('--semi-space-growth-factor', semiSpaceGrowthFactor)
}

/**
 * Stops the young generation from growing, in a command that reads many records. Buffers that have died are then freed
 * sooner too. Call it after the command's modules are loaded, when the young generation has a useful size.
 */
export function freezeYoungGeneration(): void {
  if (measuredVersion.test(process.versions.node))
    setFlagsFromString('--semi-space-growth-factor=1')
}

/**
 * Makes full collections rarer in a command that copies many records. Its heap is small, so V8 would collect all of it
 * for every 25 MB of buffers. Call it after the command's modules are loaded, because the compile cache is valid only
 * for the flags with which it was written.
 */
export function tuneForCopying(): void {
  if (!measuredVersion.test(process.versions.node)) return
  setFlagsFromString('--external-memory-accounted-in-global-limit')
  setFlagsFromString('--external-memory-max-growing-factor=4')
  setFlagsFromString('--heap-growing-percent=300')
  setFlagsFromString('--no-allocation-site-pretenuring')
}

let hasManyReplicas = false

/** Sets `manyReplicasFlags` for the rest of the process, once `count` is large. Code that is already optimized stays so. */
export function tuneForReplicas(count: number): void {
  if (hasManyReplicas || count < manyReplicas) return
  hasManyReplicas = true
  if (!measuredVersion.test(process.versions.node)) return
  for (const flag of manyReplicasFlags) setFlagsFromString(flag)
}

/**
 * Moves full collections of a large heap into idle periods. V8 would start them in a burst of work, such as a backup.
 * If its helper thread then lacks CPU time, V8 does part of the collection on the main thread, which delays sends by
 * hundreds of milliseconds.
 */
function collectWhenIdle(meter: MemoryMeter): void {
  const { checkEveryMs, utilizationMax, grownShare, grownBytesMin } = idleCollection
  let before = performance.eventLoopUtilization()
  let wasDue = false
  setInterval(() => {
    const { utilization } = performance.eventLoopUtilization(before)
    before = performance.eventLoopUtilization()
    if (!hasManyReplicas) return
    const liveBytes = meter.live().heapBytes
    const grownBytes = meter.allocated().heapBytes - youngSpace().usedBytes - liveBytes
    const hasGrown = grownBytes >= Math.max(grownBytesMin, grownShare * liveBytes)
    const isDue = hasGrown && utilization < utilizationMax
    // Two checks in a row are required, because the node still looks idle just after a burst of work has begun.
    if (isDue && wasDue) meter.refresh()
    wasDue = isDue
  }, checkEveryMs).unref()
}

/**
 * Limits the buffers that arrive during a full collection, because all of them survive it. If V8's helper thread lacks CPU
 * time, a collection can take a second, and a node that catches up receives hundreds of megabytes in that time.
 */
function hurryCollections(meter: MemoryMeter): void {
  const { arrivedBytes, checkEveryMs, heapBytesMax } = hurriedCollection
  let timer: NodeJS.Timeout | undefined
  const watch = (): void => {
    const atStart = meter.allocated()
    if (atStart.heapBytes > heapBytesMax) return
    timer = setInterval(() => {
      if (meter.allocated().processBytes - atStart.processBytes < arrivedBytes) return
      clearInterval(timer)
      startCollection()
    }, checkEveryMs).unref()
  }
  new PerformanceObserver((list) => {
    for (const kind of list.getEntries().map(kindOf)) {
      if (kind === constants.NODE_PERFORMANCE_GC_MINOR) continue
      clearInterval(timer)
      if (kind === constants.NODE_PERFORMANCE_GC_INCREMENTAL) watch()
    }
  }).observe({ type: 'gc' })
}

/** Sets a V8 flag to the result of `wantedValue`, and recomputes it after every garbage collection, and when a full one starts. */
function updateAfterCollections(flag: string, wantedValue: () => number): void {
  let value: number | undefined
  const update = (): void => {
    const wanted = wantedValue()
    if (wanted !== value) setFlagsFromString(`${flag}=${wanted}`)
    value = wanted
  }
  update()
  new PerformanceObserver(update).observe({ type: 'gc' })
}

/**
 * Returns by how much the heap and the buffers may grow between two full collections. The cost of a collection depends
 * on the heap alone, so large buffers and tables outside it earn no more room for garbage. V8 does not know that they
 * count against the container's limit, so the room also shrinks as that limit comes closer.
 *
 * V8 applies the percentage to what survives the next collection. A burst of records can multiply the live buffers until
 * then, so the calculation assumes that all present buffers will survive, and at least those of a busy node.
 */
export function heapGrowingPercent(meter: MemoryMeter, processBytes: number): number {
  const live = meter.live()
  const allocated = meter.allocated()
  const bufferBytes = allocated.processBytes - nativeBytes - allocated.heapBytes
  const wantedBytes = Math.max(garbageBytes, live.heapBytes)
  const roomBytes = Math.min(wantedBytes, collectedShare * processBytes - live.processBytes)
  // Rounding keeps the flag from changing after every collection.
  const percent =
    5 * Math.floor((20 * roomBytes) / (live.heapBytes + Math.max(bufferBytes, busyBufferBytes)))
  return Math.max(percent, growingPercent.min)
}

/**
 * Returns 2 while the young generation may still double, and 1 once it has reached its limit.
 *
 * This has the effect of `--max-semi-space-size`, which V8 reads only when the process starts. Growth cannot be turned off
 * permanently, because V8 shrinks the young generation of an idle node.
 */
function semiSpaceGrowthFactor(): number {
  return youngSpace().capacityBytes < 0.75 * semiSpaceBytesMax ? 2 : 1
}

function youngSpace(): { readonly usedBytes: number; readonly capacityBytes: number } {
  const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')
  const usedBytes = young?.space_used_size ?? 0
  return { usedBytes, capacityBytes: usedBytes + (young?.space_available_size ?? 0) }
}
