// `npm run bench -- WHAT [options]`: runs one benchmark on a cluster of its own, prints its tables
// and writes them with every single run below bench/results/.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type BackupOptions, backup } from './backup/backup.ts'
import { takeover } from './backup/takeover.ts'
import { cost } from './cost/cost.ts'
import { delay } from './delay/delay.ts'
import { timers } from './delay/timers.ts'
import { type GrowthOptions, growth } from './growth/growth.ts'
import { largeCluster } from './large-cluster/large-cluster.ts'
import { limit } from './limit.ts'
import { kafkaTools } from './peers/kafka-tools.ts'
import { type PeersOptions, peers } from './peers/peers.ts'
import { python } from './python/python.ts'
import { quotas } from './quotas/quotas.ts'
import { type BenchmarkResult, defaultFile, newReport, tableText, writeReport } from './report.ts'
import { security } from './security/security.ts'
import { steady } from './steady.ts'

const usage = `npm run bench -- WHAT [options]
  WHAT          cost (the default), peers, kafka, python, steady, security, quotas, backup, growth, delay,
                timers, takeover, large-cluster or limit
  --seconds N   of each single run (default 5, 0.2 for security, 2 for peers and cost, and 1 for growth)
  --rounds N    of cost and python (default 3), of growth (default 1), of peers and kafka (default 5),
                of backup (default 6), and of quotas (default 9)
  --minutes N   of steady (default 10) and security (default 4), and of each turn of peers' part tail (default 1)
  --records N   of delay and timers (default 1000000), of python (default 10000), and of kafka (default 200000)
  --nodes N, --partitions N
                of large-cluster (default 5 and 1000)
  --partitions N, --connections N, --groups N, --records N
                the larger sizes of growth (default 1000, 500, 100 and 100000)
  --gib N       backup: the size that is backed up and restored (default 10); it needs three times that on disk
                takeover: the larger of its two sizes (default 10); it needs a little over four times that on disk
  --rate SIZE   backup: the --rate of the backups under load (default: that of the command)
  --systems A,B peers: any of quorate, jetstream, kafka, kafka-flush, bullmq and limit (default all)
                kafka: any of quorate, kafka and kafka-flush (default all)
  --parts A,B   peers: any of latency, load, drain, kill, disk and tail (default: the first four)
                kafka: any of records and transactions (default all)
                cost: any of 200, 1000, load and drain (default all)
                python: any of drain and send (default all)
                quotas: any of send, batches, http, kafka-send, consume and kafka-consume (default all)
                growth: any of partitions, connections, groups and backlog (default all)
                backup: any of load, continuous, ages, shared-cores, interleaved, baseline and size (default all),
                or full-load, which is load without its turns at half of the rate
  --warm-up N   peers and cost: seconds of the workload that end each warm-up (default 10)
                kafka: the least number of seconds for which each system warms up (default 30)
                backup: seconds of sends before the first round (default 10)
  --kills N     peers: how often each system's leader is killed, at most once per round (default 3)
  --disk-rate N peers: the limit of each server's disk in the part disk, in MB/s (default 125)
  --checkout NAME=DIR
                peers, cost and python: also measure the quorate in DIR, with its own client; may be repeated
                kafka, and backup's load and full-load: also measure the nodes and the command in DIR
                security: compare its nodes with these, both locked
  --out FILE    the report's path without an extension (default bench/results/DATE-WHAT);
                if the default report exists, steady resumes it, and other benchmarks add a number to the name
`

const flags = {
  seconds: { type: 'string' },
  rounds: { type: 'string' },
  minutes: { type: 'string' },
  records: { type: 'string' },
  partitions: { type: 'string', default: '1000' },
  groups: { type: 'string', default: '100' },
  connections: { type: 'string', default: '500' },
  nodes: { type: 'string', default: '5' },
  gib: { type: 'string', default: '10' },
  rate: { type: 'string' },
  systems: { type: 'string' },
  parts: { type: 'string' },
  'warm-up': { type: 'string' },
  kills: { type: 'string', default: '3' },
  'disk-rate': { type: 'string' },
  checkout: { type: 'string', multiple: true },
  out: { type: 'string' },
  help: { type: 'boolean', default: false },
} as const

const takesCheckout = ['peers', 'cost', 'python', 'kafka', 'backup', 'security']

type Values = ReturnType<typeof parseArgs<{ options: typeof flags }>>['values']

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({ allowPositionals: true, options: flags })
  const [what = 'cost', ...more] = positionals
  if (values.help) {
    process.stderr.write(usage)
    return 0
  }
  const problem =
    more.length > 0 ? `Name one benchmark, not '${positionals.join(' ')}'.` : numberProblem(values)
  if (problem !== undefined) {
    process.stderr.write(`${problem}\n`)
    return 2
  }
  if (values.checkout !== undefined && !takesCheckout.includes(what)) {
    process.stderr.write(
      `--checkout is ignored, because only ${takesCheckout.join(', ')} use it.\n`,
    )
  }
  const { seconds, rounds, minutes } = runLengthOf(what, values)
  const startedAt = new Date()
  const file = values.out ?? defaultFile(what, startedAt)
  const dataFolder = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  const save = (outcome: BenchmarkResult) => writeReport(newReport(what, startedAt, outcome), file)
  const options = { seconds, rounds, dataFolder }
  const records = (normal: number): number => Math.ceil(Number(values.records ?? normal))
  const benchmarks: Readonly<Record<string, () => Promise<BenchmarkResult>>> = {
    limit: () => limit(seconds, dataFolder),
    security: () => security({ minutes, seconds, checkout: values.checkout?.[0] }),
    quotas: () => quotas({ ...options, parts: values.parts?.split(',') }),
    'large-cluster': async () =>
      largeCluster({ nodes: Number(values.nodes), partitions: Number(values.partitions) }),
    delay: () => delay(records(1_000_000)),
    python: () => python({ rounds, ...peersOptionsOf(values, 0), records: records(10_000) }),
    timers: () => timers(records(1_000_000)),
    backup: () => backup({ ...options, ...backupOptionsOf(values) }),
    takeover: () => takeover(Number(values.gib) * 1024 ** 3, dataFolder),
    growth: () => growth({ ...options, ...growthOptionsOf(values) }),
    peers: () => peers({ ...options, ...peersOptionsOf(values, 10) }),
    kafka: () =>
      kafkaTools({ ...options, ...peersOptionsOf(values, 30), records: records(200_000) }),
    cost: () => cost({ ...options, ...peersOptionsOf(values, 10) }),
    steady: () => steady({ minutes, reportFile: `${file.replace(/\.json$/, '')}.json`, save }),
  }
  const run = Object.hasOwn(benchmarks, what) ? benchmarks[what] : undefined
  if (run === undefined) {
    process.stderr.write(`There is no benchmark '${what}'.\n${usage}`)
    return 2
  }
  try {
    const outcome = await run()
    const { json, markdown } = save(outcome)
    process.stdout.write(outcome.tables.map(tableText).join('\n'))
    process.stdout.write(`\n${markdown}\n${json}\n`)
    return 0
  } finally {
    rmSync(dataFolder, { recursive: true, force: true })
  }
}

/** Returns a message about the first numeric option whose value is not a positive number. */
function numberProblem(values: Values): string | undefined {
  const lengths = ['seconds', 'rounds', 'minutes', 'warm-up', 'kills', 'disk-rate'] as const
  const sizes = ['records', 'partitions', 'groups', 'connections', 'nodes', 'gib'] as const
  const name = [...lengths, ...sizes].find((each) => !(Number(values[each] ?? 1) > 0))
  return name && `--${name} must be a number above 0, but got '${values[name]}'.`
}

/** Returns the values of `--seconds`, `--rounds` and `--minutes`, or their defaults for the benchmark `what`. */
function runLengthOf(
  what: string,
  values: Values,
): Record<'seconds' | 'rounds' | 'minutes', number> {
  const givenRounds =
    values.rounds ?? { peers: '5', kafka: '5', growth: '1', backup: '6', quotas: '9' }[what] ?? '3'
  const givenSeconds =
    values.seconds ?? { security: '0.2', peers: '2', cost: '2', growth: '1' }[what] ?? '5'
  const givenMinutes = values.minutes ?? (what === 'security' ? '4' : '10')
  return {
    seconds: Number(givenSeconds),
    rounds: Number(givenRounds),
    minutes: Number(givenMinutes),
  }
}

function peersOptionsOf(
  values: Values,
  warmUpSeconds: number,
): Omit<PeersOptions, 'seconds' | 'rounds' | 'dataFolder'> {
  return {
    warmUpSeconds: Number(values['warm-up'] ?? warmUpSeconds),
    kills: Number(values.kills),
    systems: values.systems?.split(','),
    parts: values.parts?.split(','),
    checkouts: values.checkout,
    tailSeconds: values.minutes === undefined ? undefined : 60 * Number(values.minutes),
    diskRate: values['disk-rate'] === undefined ? undefined : Number(values['disk-rate']),
  }
}

function backupOptionsOf(values: Values): Omit<BackupOptions, 'rounds' | 'dataFolder'> {
  const warmUpSeconds = Number(values['warm-up'] ?? 10)
  const parts = values.parts?.split(',')
  return {
    gibibytes: Number(values.gib),
    warmUpSeconds,
    rate: values.rate,
    parts,
    checkouts: values.checkout,
  }
}

function growthOptionsOf(values: Values): Pick<GrowthOptions, 'sizes' | 'parts'> {
  const sizes = {
    partitions: Number(values.partitions),
    connections: Number(values.connections),
    groups: Number(values.groups),
    backlog: Number(values.records ?? 100_000),
  }
  return { sizes, parts: values.parts?.split(',') }
}

try {
  process.exitCode = await main()
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
  process.exitCode = 1
}
// Exit explicitly, because a load or another system's client that waits for a dead server would keep the process alive.
process.stdout.write('', () => process.exit())
