// Tunes V8's garbage collector and compilers for a node.
//
// Records are stored in array buffers outside V8's heap, and a busy node
// receives about 100 MiB of them each second. A minor collection frees the buffers that have died young in a few
// milliseconds, whereas a full one visits the whole heap. The caches therefore drop records early, and these flags make
// a minor collection come before a full one.
import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'

const flags = [
  // By default, V8 starts a full collection for every 64 MiB of new buffers, however large the heap is. These two flags
  // count the buffers together with the heap, and let the total double before the next full collection.
  '--external-memory-accounted-in-global-limit',
  '--heap-growing-percent=100',
  // V8 starts a minor collection when young buffers take twice this size. Once the heap exists, the flag does nothing else.
  '--scavenger-max-new-space-capacity-mb=20',
  // A write passes once through several hundred short functions, which by default stay in the mid-tier compiler for more
  // than 10,000 writes. That compiler does not inline stores to private fields, so the top tier takes its place.
  '--no-maglev',
  '--invocation-count-for-turbofan=400',
  // Optimized code is discarded when the last object of a shape that it uses is gone, for example between two groups.
  '--retain-maps-for-n-gc=100',
] as const

/** The size at which each half of the young generation stops growing. V8 would let it reach 64 MiB. */
const semiSpaceBytesMax = 8 * 1024 * 1024

/** V8's flags are not a stable interface, so they are set only on Node.js 24, where their effect was measured. */
const measuredVersion = /^24\./

export function setV8Flags(): void {
  if (!measuredVersion.test(process.versions.node)) return
  for (const flag of flags) setFlagsFromString(flag)
  const options = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ')
  if (!/semi[-_]space/.test(options)) limitYoungGeneration()
}

/**
 * Has the effect of `--max-semi-space-size`, which V8 reads only when the process starts. Growth cannot be turned off
 * permanently, because V8 shrinks the young generation of an idle node.
 */
function limitYoungGeneration(): void {
  let factor = 2
  const review = (): void => {
    const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')
    if (young === undefined) return
    const capacityBytes = young.space_used_size + young.space_available_size
    const wanted = capacityBytes < 0.75 * semiSpaceBytesMax ? 2 : 1
    if (wanted !== factor) setFlagsFromString(`--semi-space-growth-factor=${wanted}`)
    factor = wanted
  }
  review()
  new PerformanceObserver(review).observe({ type: 'gc' })
}
