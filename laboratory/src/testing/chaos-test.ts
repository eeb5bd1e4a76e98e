// Registers a chaos run as a test. It uses the test runner that the caller passes in, or node:test by
// default, so this package does not depend on any runner.
import type { Duration } from '@quorate/client'
import { checkOptions, durationMs } from '@quorate/client/testing'
import { type ChaosOptions, chaosOptionNames, runScenario, type Scenario } from './chaos.ts'
import { writeFailurePage } from './failure-page.io.ts'
import { checkFunction } from './invalid.ts'
import { nodeTestRunner } from './runner.io.ts'

/** A function that registers a test by name, such as `test` from vitest or node:test. */
export type TestRunner = (name: string, run: () => Promise<void>, timeoutMs: number) => unknown

/** Options of `chaosTest`. */
export interface ChaosTestOptions extends ChaosOptions {
  /**
   * The function that registers the test. It defaults to `test` from node:test, and is required under
   * vitest.
   */
  readonly test?: TestRunner
  /**
   * The time limit of the test in real time, covering all runs and shrinking. It has an effect only if the
   * test runner accepts a timeout. Default: `'5m'`.
   */
  readonly timeout?: Duration
}

/**
 * Registers a test that runs the scenario many times under random faults, as `runChaos` does. The test
 * fails with a `ChaosFailure` that says how to reproduce it, and names a temporary HTML file with a
 * timeline of the failing run.
 *
 * @example
 * ```ts
 * chaosTest('every order is billed once', async (c, faults) => {
 *   await c.underFaults(faults, () => billOrders(c))
 *   assert.deepEqual(billed(), expected)
 * })
 * ```
 */
export function chaosTest(name: string, scenario: Scenario, options: ChaosTestOptions = {}): void {
  checkOptions('chaosTest', options, { ...chaosOptionNames, test: true, timeout: true })
  const { test = nodeTestRunner(), timeout = '5m', ...chaos } = options
  checkFunction('test', test)
  const run = async (): Promise<void> => {
    await runScenario(name, scenario, chaos, writeFailurePage)
  }
  test(name, run, durationMs('timeout', timeout))
}
