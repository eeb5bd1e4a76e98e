import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'

const source = new URL('../../../src/assembly/v8-flags.io.ts', import.meta.url)
const meter = new URL('../../../src/observe/memory-meter.io.ts', import.meta.url)
const script = `
  import { mock } from 'node:test'
  import { postponeOptimization, setV8Flags } from '${source}'
  import { ProcessMemoryMeter } from '${meter}'
  const [early, late] = [(number) => 2 * number, (number) => 3 * number]
  const isOptimized = (hot, calls = 10_000) => {
    for (let call = 0; call < calls; call += 1) hot(call)
    return %ActiveTierIsTurbofan(hot)
  }
  void %NeverOptimizeFunction(isOptimized)
  mock.timers.enable({ apis: ['setTimeout'] })
  setV8Flags(new ProcessMemoryMeter(), 2 ** 30)
  const before = isOptimized(early)
  postponeOptimization()
  const during = [isOptimized(early), isOptimized(late)]
  const isMidTier = %ActiveTierIsMaglev(late)
  mock.timers.tick(2500)
  console.log(JSON.stringify([before, during, isMidTier, isOptimized(late, 100_000)]))
`

test('a postponement keeps optimized code, uses the mid-tier compiler for the rest, and ends by itself', () => {
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--no-warnings']
  const output = execFileSync(process.execPath, [...flags, '--input-type=module', '-e', script])
  expect(JSON.parse(output.toString())).toEqual([true, [true, false], true, true])
})
