// Runs a part of the comparison in cluster-tests/kafka/suites. The nightly workflow runs all of it. The suites need
// an idle machine, because they have short time limits, such as 10 seconds for the whole of ClientCompatibilityTest.
import { resolve } from 'node:path'
import { runCommand } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { needs } from '../../support/needs.ts'

const main = resolve(import.meta.dirname, '../../../src/kafka/suites/main.ts')
const timeout = 400_000

test.for([
  ['franz-go', '^Test(GroupETL|GroupSimple|SCRAM.*)$'],
  ['tools', '^compatibility$'],
  ['tools', '^(topic-options|append-time)$'],
  ['tools', '^(topics|configs|offsets|groups|verifiable-cooperative)$'],
  [
    'kafka-go',
    '^TestClient(Fetch|Produce|RawProduce|Metadata|ListOffsets|OffsetCommit|DeleteOffset)',
  ],
] as const)(
  '%s passes as on Kafka, except for the published exceptions: %s',
  { ...needs('kafka', 'network'), timeout },
  async ([suite, pattern]) => {
    const { exitCode, stdout, stderr } = await runCommand(
      process.execPath,
      [main, suite, '--run', pattern],
      { timeoutMs: timeout },
    )
    expect(exitCode, stdout + stderr).toBe(0)
    expect(stdout).toMatch(/ [1-9]\d* of \d+ passed, \d+ excepted, 0 unexpected/)
  },
)
