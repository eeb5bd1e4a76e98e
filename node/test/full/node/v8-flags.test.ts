import { execFileSync } from 'node:child_process'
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

test('with many replicas, optimized code stays, and other code reaches the top tier only if it stays hot', () => {
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--no-warnings']
  const output = execFileSync(process.execPath, [...flags, '--input-type=module', '-e', script])
  expect(JSON.parse(output.toString())).toEqual([true, [true, false], true, true])
})
