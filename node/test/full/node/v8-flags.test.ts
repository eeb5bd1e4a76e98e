import { execFile, execFileSync } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const source = new URL('../../../src/assembly/v8-flags.io.ts', import.meta.url)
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

/** Reports a heap that has grown by 64 MB, works for the given share of six seconds, and prints whether a collection was requested. */
const growingScript = (replicas: number, busyShare: number) => `
  import { setV8Flags, tuneForReplicas } from '${source}'
  const use = (heapBytes) => () => ({ heapBytes, processBytes: 2 * heapBytes })
  let requests = 0
  setV8Flags({ live: use(100e6), allocated: use(164e6), refresh: () => requests++ }, 2 ** 30)
  tuneForReplicas(${replicas})
  setInterval(() => {
    for (const endMs = performance.now() + 100 * ${busyShare}; performance.now() < endMs; );
  }, 100)
  setTimeout(() => process.exit(console.log(String(requests > 0))), 6100)
`

test.concurrent.for([
  { replicas: 1000, busyShare: 0, collects: true },
  { replicas: 1000, busyShare: 0.3, collects: false },
  { replicas: 100, busyShare: 0, collects: false },
])(
  'a node with $replicas replicas that works $busyShare of the time collects early: $collects',
  async ({ replicas, busyShare, collects }, { expect }) => {
    const args = ['--input-type=module', '-e', growingScript(replicas, busyShare)]
    const { stdout } = await promisify(execFile)(process.execPath, args)
    expect(JSON.parse(stdout)).toBe(collects)
  },
)

test('with many replicas, optimized code stays, and other code reaches the top tier only if it stays hot', () => {
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--no-warnings']
  const output = execFileSync(process.execPath, [...flags, '--input-type=module', '-e', script])
  expect(JSON.parse(output.toString())).toEqual([true, [true, false], true, true])
})
