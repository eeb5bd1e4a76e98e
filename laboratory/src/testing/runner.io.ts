// Loads node:test on demand. Loading throws under vitest, because vitest would never report the tests that
// are registered with node:test.
import { invalid } from './invalid.ts'

type Test = (name: string, run: () => Promise<void>) => unknown

export function nodeTestRunner(): Test {
  if (process.env['VITEST'] === 'true') {
    throw invalid('under vitest, pass its `test` function: chaosTest(name, scenario, { test })')
  }
  return process.getBuiltinModule('node:test').test
}
