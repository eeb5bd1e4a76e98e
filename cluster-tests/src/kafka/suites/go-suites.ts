// Runs the tests of franz-go and kafka-go. Each top-level test gets a process of its own, because a panic or a timeout
// ends a Go test binary and would hide the outcomes of all later tests.
import { join } from 'node:path'
import { runCommand } from 'quorate/laboratory'
import { kafkaFolder, kafkaVersion } from '../apache-kafka.ts'
import { passwords, plainAddress, saslAddress } from './brokers.ts'
import type { KafkaSuite, TestOutcome, TestOutcomes, TestReport } from './suite.ts'

const folder = join(kafkaFolder, 'suites')
const timeoutMs = 180_000

export const goSuites: readonly KafkaSuite[] = [
  { ...goSuite('franz-go', 'kgo.test'), nodes: 3 },
  goSuite('kafka-go', 'kafka-go.test'),
  { ...goSuite('kafka-go-compress', 'compress.test'), login: 'unused' },
  { ...goSuite('kafka-go-sasl', 'sasl.test'), login: 'required' },
]

function goSuite(name: string, binary: string): KafkaSuite {
  const file = join(folder, binary)
  return {
    name,
    nodes: 1,
    login: 'optional',
    // The pattern leaves out examples, benchmarks and fuzz targets.
    list: async () => (await runCommand(file, ['-test.list=^Test'])).stdout.trim().split('\n'),
    run: (test, { brokers }) => runWithSubtests(file, test, brokers),
  }
}

/** Runs a test. If one subtest panics, the subtests that it has interrupted run again, each in its own process. */
async function runWithSubtests(file: string, test: string, brokers: number): Promise<TestReport> {
  const whole = await runProcess(file, test, brokers)
  if (!whole.log.includes('panic: runtime error')) return whole
  const outcomes = new Map(whole.outcomes)
  let log = whole.log
  for (const [subtest, outcome] of whole.outcomes) {
    if (outcome !== 'failed' || whole.log.includes(`--- FAIL: ${subtest} `)) continue
    const alone = await runProcess(file, subtest, brokers)
    outcomes.set(subtest, alone.outcomes.get(subtest) ?? 'failed')
    log += alone.log
  }
  return { outcomes, log }
}

async function runProcess(file: string, test: string, brokers: number): Promise<TestReport> {
  const pattern = test
    .split('/')
    .map((part) => `^\\Q${part}\\E$`)
    .join('/')
  const args = [
    '-test.v',
    `-test.run=${pattern}`,
    `-test.timeout=${timeoutMs}ms`,
    '-test.parallel=4',
  ]
  const options = { folder, environment: environmentFor(brokers), timeoutMs: 2 * timeoutMs }
  const { exitCode, stdout, stderr } = await runCommand(file, args, options)
  return { outcomes: parseGoOutput(stdout, exitCode), log: stdout + stderr }
}

function environmentFor(brokers: number): Record<string, string> {
  return {
    KGO_SEEDS: plainAddress,
    KGO_TEST_RF: String(brokers),
    KGO_TEST_RECORDS: process.env['KGO_TEST_RECORDS'] ?? '20000',
    KGO_TEST_SCRAM: `adminscram256:${passwords.adminscram256}`,
    KGO_TEST_SCRAM_SEEDS: saslAddress,
    KAFKA_VERSION: kafkaVersion(),
    // kafka-go's README demands this for all brokers since Kafka 2.3.1.
    KAFKA_SKIP_NETTEST: '1',
  }
}

/** Reads the verbose output of one top-level test. A test that began and reported no result has failed. */
export function parseGoOutput(stdout: string, exitCode: number | null): TestOutcomes {
  const outcomes = new Map<string, TestOutcome>()
  for (const [, result, name = ''] of stdout.matchAll(/(?:=== RUN +|--- (PASS|SKIP): )(\S+)/g)) {
    if (result === undefined) outcomes.set(name, 'failed')
    else if (exitCode === 0 || name.includes('/'))
      outcomes.set(name, result === 'PASS' ? 'passed' : 'skipped')
  }
  return outcomes
}
