// Runs one suite against a new cluster of Kafka or quorate, and prints how its outcomes compare.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setUpKafka, setUpQuorate } from './brokers.ts'
import {
  addToBaseline,
  compareOutcomes,
  readBaseline,
  readExceptions,
  topLevelOf,
} from './comparison.ts'
import type { KafkaSuite, TestOutcome, TestOutcomes } from './suite.ts'

export interface SuiteRun {
  readonly onKafka: boolean
  /** Selects top-level tests by name. */
  readonly pattern: RegExp
  /** The directory for the brokers' data and for the log of each test. */
  readonly folder: string
}

/** Most tests spend their time waiting, so this need not depend on the number of cores. */
const concurrentTests = 3

/** Adds the tests that pass to the baseline. It removes none, because some tests pass on Kafka only in some runs. */
export async function recordOnKafka(suite: KafkaSuite, run: SuiteRun): Promise<void> {
  const tests = (await suite.list()).filter((test) => run.pattern.test(test))
  const outcomes = await runTests(suite, tests, run)
  const passed: string[] = []
  for (const [test, outcome] of outcomes) {
    if (outcome === 'passed') passed.push(test)
    else console.log(`${suite.name}: ${outcome} on Kafka: ${test}`)
  }
  addToBaseline(suite.name, passed)
  console.log(`${suite.name}: ${passed.length} of ${outcomes.size} passed on Kafka`)
}

/** Runs the tests of the baseline, and returns whether all outcomes are the expected ones. */
export async function compareWithKafka(suite: KafkaSuite, run: SuiteRun): Promise<boolean> {
  const baseline = readBaseline(suite.name).filter((test) => run.pattern.test(topLevelOf(test)))
  const outcomes = await runTests(suite, [...new Set(baseline.map(topLevelOf))], run)
  const passed = (test: string) => outcomes.get(test) === 'passed'
  const exceptions = readExceptions().flatMap(({ tests }) => tests[suite.name] ?? [])
  const problems = compareOutcomes(baseline, exceptions, outcomes)
  for (const problem of problems) console.log(`${suite.name}: ${problem}`)
  const excepted = baseline.filter((test) => exceptions.includes(test))
  console.log(
    `${suite.name}: ${baseline.filter(passed).length} of ${baseline.length} passed, ${excepted.length} excepted, ${problems.length} unexpected`,
  )
  return problems.length === 0
}

async function runTests(
  suite: KafkaSuite,
  tests: readonly string[],
  run: SuiteRun,
): Promise<TestOutcomes> {
  if (tests.length === 0) throw new Error(`No test of ${suite.name} matches ${run.pattern}.`)
  const folder = join(run.folder, suite.name)
  mkdirSync(folder)
  await using cleanup = new AsyncDisposableStack()
  await (run.onKafka ? setUpKafka(folder, cleanup) : setUpQuorate(folder, cleanup, suite))
  const target = { folder, brokers: run.onKafka ? 1 : suite.nodes }
  const outcomes = new Map<string, TestOutcome>()
  const waiting = tests.values()
  const work = async (): Promise<void> => {
    for (const test of waiting) {
      const report = await suite.run(test, target)
      writeFileSync(join(folder, `${test}.log`), report.log)
      for (const [name, outcome] of report.outcomes) outcomes.set(name, outcome)
    }
  }
  await Promise.all(Array.from({ length: concurrentTests }, work))
  return outcomes
}
