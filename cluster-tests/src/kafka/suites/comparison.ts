// Compares a suite's outcomes with the tests that pass on Kafka, and with the published exceptions.
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { TestOutcomes } from './suite.ts'

const folder = resolve(import.meta.dirname, '../../../kafka/suites')
const baselineFile = (suite: string): string => join(folder, 'passed-on-kafka', `${suite}.txt`)

/** Tests that pass on Kafka and not on quorate, for one reason. */
export interface SuiteException {
  /** The name of an entry in the manual's list of differences. */
  readonly difference: string
  readonly reason: string
  /** The exact names of the tests, by suite. */
  readonly tests: Readonly<Record<string, readonly string[]>>
}

export function readExceptions(): SuiteException[] {
  return JSON.parse(readFileSync(join(folder, 'exceptions.json'), 'utf8'))
}

/** Returns the names of the tests that pass on Kafka. */
export function readBaseline(suite: string): string[] {
  return readFileSync(baselineFile(suite), 'utf8').match(/.+/g) ?? []
}

export function addToBaseline(suite: string, tests: readonly string[]): void {
  const all = new Set([...readBaseline(suite), ...tests])
  writeFileSync(baselineFile(suite), `${[...all].sort().join('\n')}\n`)
}

export function topLevelOf(test: string): string {
  return test.replace(/\/.*/, '')
}

/** Returns a sentence for each test of `baseline` whose outcome is not the expected one. */
export function compareOutcomes(
  baseline: readonly string[],
  excepted: readonly string[],
  outcomes: TestOutcomes,
): string[] {
  return baseline.flatMap((test) => {
    // Go does not report the subtests of a skipped test.
    const outcome = outcomes.get(topLevelOf(test)) === 'skipped' ? 'skipped' : outcomes.get(test)
    if (outcome === undefined) return [`${test} did not run.`]
    if (outcome === 'passed')
      return excepted.includes(test) ? [`${test} passed, so remove it from exceptions.json.`] : []
    if (excepted.includes(test)) return []
    return [outcome === 'failed' ? `${test} failed.` : `${test} was skipped.`]
  })
}
