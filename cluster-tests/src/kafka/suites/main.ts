// The command `npm run kafka-suites`, which cluster-tests/kafka/suites/README.md describes. The suites connect to fixed
// ports and delete topics, so the command moves into a new network namespace, where they reach only its own brokers.
import { rmSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { temporaryFolder } from 'quorate/laboratory'
import { isKafkaInstalled } from '../apache-kafka.ts'
import { goSuites } from './go-suites.ts'
import { compareWithKafka, recordOnKafka } from './run-suite.ts'
import { toolsSuite } from './tools-suite.ts'

const suites = [...goSuites, toolsSuite]
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    kafka: { type: 'boolean', default: false },
    run: { type: 'string', default: '' },
    'in-namespace': { type: 'boolean', default: false },
  },
})

function refuse(message: string): never {
  console.error(message)
  process.exit(2)
}

function suiteNamed(given: string) {
  const names = suites.map(({ name }) => name).join(', ')
  return (
    suites.find(({ name }) => name === given) ??
    refuse(`Unknown suite '${given}'. Choose from ${names}.`)
  )
}

const chosen = positionals.length === 0 ? suites : positionals.map(suiteNamed)
if (!isKafkaInstalled()) refuse('The suites are not installed. Run .ci/install kafka.')

if (!values['in-namespace']) {
  const script = 'PATH="$PATH:/usr/sbin" ip link set lo up && exec "$0" "$@" --in-namespace'
  process.execve?.(
    '/usr/bin/env',
    ['env', 'unshare', '--net', 'sh', '-c', script, ...process.argv],
    process.env,
  )
  refuse('The suites need a network namespace. Run them as root on Linux.')
}

const folder = temporaryFolder('kafka-suites')
const run = { onKafka: values.kafka, pattern: new RegExp(values.run), folder }
for (const suite of chosen) {
  if (run.onKafka) await recordOnKafka(suite, run)
  else if (!(await compareWithKafka(suite, run))) process.exitCode = 1
}
if (process.exitCode === 1 || process.env['KEEP_DATA'] === '1')
  console.log(`The logs are in ${folder}.`)
else rmSync(folder, { recursive: true })
