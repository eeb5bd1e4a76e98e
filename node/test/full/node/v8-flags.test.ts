import { execFile, execFileSync } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { nativeBytes } from '../../../src/observe/memory-meter.io.ts'
import { heapGrowingPercent } from '../../../src/runtime/v8-flags.io.ts'

const source = new URL('../../../src/runtime/v8-flags.io.ts', import.meta.url)
const meter = new URL('../../../src/observe/memory-meter.io.ts', import.meta.url)
const script = `
  import { setV8Flags, tuneForReplicas } from '${source}'
  import { ProcessMemoryMeter } from '${meter}'
  const [early, late] = [(number) => 2 * number, (number) => 3 * number]
  const isOptimized = (hot, calls = 10_000) => {
    for (let call = 0; call < calls; call += 1) hot(call)
    return %ActiveTierIsTurbofan(hot)
  }
  void %NeverOptimizeFunction(isOptimized)
  setV8Flags(new ProcessMemoryMeter(), 2 ** 30)
  tuneForReplicas(100)
  const before = isOptimized(early)
  tuneForReplicas(1000)
  const during = [isOptimized(early), isOptimized(late)]
  const isMidTier = %ActiveTierIsMaglev(late)
  console.log(JSON.stringify([before, during, isMidTier, isOptimized(late, 100_000)]))
`

const idleAndGrown = { replicas: 1000, busyShare: 0, liveMb: 100, allocatedMb: 180 }

/**
 * Returns a program that runs for eight seconds, and keeps its event loop busy for the fraction `busyShare` of that time.
 * It then prints whether a garbage collection was requested.
 */
const growingScript = ({ replicas, busyShare, liveMb, allocatedMb }: typeof idleAndGrown) => `
  import { setV8Flags, tuneForReplicas } from '${source}'
  const use = (mb) => () => ({ heapBytes: 1e6 * mb, processBytes: 2e6 * mb })
  let requests = 0
  setV8Flags({ live: use(${liveMb}), allocated: use(${allocatedMb}), refresh: () => requests++ }, 2 ** 31)
  tuneForReplicas(${replicas})
  setInterval(() => {
    for (const endMs = performance.now() + 100 * ${busyShare}; performance.now() < endMs; );
  }, 100)
  setTimeout(() => process.exit(console.log(String(requests > 0))), 8100)
`

test('only an idle node with many replicas and a grown heap collects early', async () => {
  const collects = async (change: Partial<typeof idleAndGrown>) => {
    const args = ['--input-type=module', '-e', growingScript({ ...idleAndGrown, ...change })]
    return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout)
  }
  const changes = [
    {},
    { busyShare: 0.2 },
    { replicas: 100 },
    { allocatedMb: 132 },
    { liveMb: 400, allocatedMb: 480 },
  ]
  expect(await Promise.all(changes.map(collects))).toEqual([true, false, false, false, false])
})

test('with many replicas, optimized code stays, and other code reaches the top tier only if it stays hot', () => {
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--no-warnings']
  const output = execFileSync(process.execPath, [...flags, '--input-type=module', '-e', script])
  expect(JSON.parse(output.toString())).toEqual([true, [true, false], true, true])
})

/** Keeps many objects of one allocation site alive, and prints whether the site's next object is in the young generation. */
const queueingScript = (setsFlags: boolean) => `
  import { setV8Flags } from '${source}'
  import { ProcessMemoryMeter } from '${meter}'
  if (${setsFlags}) setV8Flags(new ProcessMemoryMeter(), 2 ** 30)
  const write = (number) => ({ number, next: undefined })
  void %PrepareFunctionForOptimization(write)
  const queue = []
  for (let number = 0; number < 1_000_000; number += 1) queue.push(write(number))
  queue.length = 0
  void %OptimizeFunctionOnNextCall(write)
  console.log(%InYoungGeneration(write(0)))
`

test('after writes have queued up, later ones are still allocated in the young generation', () => {
  const flags = [
    '--allow-natives-syntax',
    '--no-warnings',
    '--min-semi-space-size=4',
    '--max-semi-space-size=4',
  ]
  const isYoung = (setsFlags: boolean) => {
    const args = [...flags, '--input-type=module', '-e', queueingScript(setsFlags)]
    return execFileSync(process.execPath, args).toString().trim()
  }
  expect([isYoung(false), isYoung(true)]).toEqual(['false', 'true'])
})

/** Grows the heap, collects it, and then does nothing for longer than V8 waits by default to shrink it. */
const restingScript = (setsFlags: boolean) => `
  import { setV8Flags } from '${source}'
  import { ProcessMemoryMeter } from '${meter}'
  if (${setsFlags}) setV8Flags(new ProcessMemoryMeter(), 2 ** 30)
  globalThis.kept = Array.from({ length: 1_000_000 }, (_unused, number) => ({ number }))
  gc()
  setTimeout(() => {}, 40_000)
`

test('a short rest does not start the collection that discards optimized code', {
  timeout: 90_000,
}, async () => {
  const shrinks = async (setsFlags: boolean) => {
    // The second flag leaves out the one such collection that V8 runs 30 seconds after the start, whatever the delay is.
    const flags = ['--trace-gc', '--no-memory-reducer-for-small-heaps', '--expose-gc']
    const args = [...flags, '--input-type=module', '-e', restingScript(setsFlags)]
    return (await promisify(execFile)(process.execPath, args)).stdout.includes('(reduce)')
  }
  expect(await Promise.all([shrinks(false), shrinks(true)])).toEqual([true, false])
})

test.each([
  { seenMib: 5, burstMib: 96 },
  { seenMib: 150, burstMib: 150 },
  { seenMib: 250, burstMib: 250 },
])(
  'if a burst of $burstMib MiB of buffers survives a collection, the room for garbage stays small',
  ({ seenMib, burstMib }) => {
    const mib = 1024 * 1024
    const heapBytes = 30 * mib
    const use = (bufferMib: number) => () => ({
      heapBytes,
      processBytes: nativeBytes + heapBytes + bufferMib * mib,
    })
    const meter = { live: use(5), allocated: use(seenMib), refresh: () => {} }
    const roomMib = (heapGrowingPercent(meter, 1024 * mib) / 100) * (30 + burstMib)
    expect(roomMib).toBeGreaterThan(64)
    expect(roomMib).toBeLessThanOrEqual(80)
  },
)

/** Starts a full collection that makes no progress by itself, reports new buffers, and prints whether it has finished. */
const stalledScript = (arrivedMb: number, heapMb: number) => `
  import { constants, PerformanceObserver } from 'node:perf_hooks'
  import { setV8Flags } from '${source}'
  import { kindOf, startCollection } from '${meter}'
  let [bufferMb, hasFinished] = [0, false]
  const use = () => ({ heapBytes: 1e6 * ${heapMb}, processBytes: 1e6 * (100 + ${heapMb} + bufferMb) })
  setV8Flags({ live: use, allocated: use, refresh: () => {} }, 2 ** 30)
  new PerformanceObserver((list) => {
    const kinds = list.getEntries().map(kindOf)
    if (bufferMb > 0 && kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) hasFinished = true
    if (kinds.includes(constants.NODE_PERFORMANCE_GC_INCREMENTAL)) setImmediate(() => { bufferMb = ${arrivedMb} })
  }).observe({ type: 'gc' })
  startCollection()
  let turns = 0
  setInterval(() => {
    if (hasFinished || ++turns === 60) process.exit(console.log(String(hasFinished)))
  }, 25)
`

test('a full collection of a small heap is finished at once when many buffers arrive', async () => {
  const finishes = async (arrivedMb: number, heapMb: number) => {
    const flags = ['--no-concurrent-marking', '--no-incremental-marking-task']
    const args = [...flags, '--input-type=module', '-e', stalledScript(arrivedMb, heapMb)]
    return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout)
  }
  const outcomes = await Promise.all([finishes(60, 40), finishes(20, 40), finishes(60, 200)])
  expect(outcomes).toEqual([true, false, false])
})
