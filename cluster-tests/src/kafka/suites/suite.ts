// The types that describe a test suite of a Kafka client, whatever its language.

export type TestOutcome = 'passed' | 'failed' | 'skipped'

/** The outcomes of the tests that ran, by name. A subtest is named `parent/child`. */
export type TestOutcomes = ReadonlyMap<string, TestOutcome>

export interface TestReport {
  readonly outcomes: TestOutcomes
  readonly log: string
}

export interface SuiteTarget {
  readonly brokers: number
  /** A directory for the files of the tests. */
  readonly folder: string
}

export interface KafkaSuite {
  readonly name: string
  /** The size of the quorate cluster. Kafka always has one broker, as in the suites' own CI. */
  readonly nodes: 1 | 3
  /** Whether no, some or all tests log in. If all do, the quorate cluster is locked. */
  readonly login: 'unused' | 'optional' | 'required'
  /** Returns the names of the top-level tests. */
  list(): Promise<string[]>
  /** Runs one top-level test with its subtests. */
  run(test: string, target: SuiteTarget): Promise<TestReport>
}
