// Measures how fast the Python workers and a Node.js consumer drain the same backlog, each with its default options.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, topic } from '@quorate/client'
import { PlannedCluster, pythonCommand, pythonPackage, runCommand } from '@quorate/cluster-tests'
import { cpuSeconds, pidsOf } from '../process-usage.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { median, rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'

const workers = { node: 'Node.js', threads: 'Python, `Client`', asyncio: 'Python, `AsyncClient`' }
const backlog = topic('bench')

interface Drain {
  readonly seconds: number
  readonly cpuSeconds: number
}

interface Run extends Drain {
  readonly kind: string
  readonly nodesCpuSeconds: number
}

export async function python(rounds: number, records: number): Promise<BenchmarkResult> {
  if (!existsSync(pythonCommand)) throw new Error('Run .ci/install python before this benchmark.')
  const cluster = await PlannedCluster.start()
  try {
    const runs = await whileNodesRun(cluster, () => measured(cluster, rounds, records))
    return { tables: [summary(runs, records)], raw: { records, runs } }
  } finally {
    await cluster.stop()
  }
}

async function measured(cluster: PlannedCluster, rounds: number, records: number): Promise<Run[]> {
  const client = await cluster.connect()
  await client.admin.createTopic(backlog.name, { partitions: 6, replicas: 3 })
  await using producer = client.producer()
  const value = { text: 'x'.repeat(1013) }
  for (let sent = 0; sent < records; sent += 1000) {
    const keys = Array.from({ length: Math.min(1000, records - sent) }, (_, at) => String(at))
    await Promise.all(keys.map((key) => producer.send(backlog, value, { key })))
  }
  const runs: Run[] = []
  // Round 0 warms up the nodes.
  for (let round = 0; round <= rounds; round++) {
    for (const kind of Object.keys(workers)) {
      const group = `${kind}-${round}`
      const nodesCpu = cpuSeconds(pidsOf(cluster.nodes))
      const drain = await (kind === 'node'
        ? inNode(client, group, records)
        : inPython(cluster, kind, group, records))
      if (round > 0) runs.push({ kind, ...drain, nodesCpuSeconds: nodesCpu() })
      const topics = await client.admin.describeGroup(group)
      if (topics[0]?.lag !== 0) throw new Error(`${group} has not acknowledged all messages`)
      process.stderr.write(`${group}: ${thousands(records / drain.seconds)} messages/s\n`)
    }
  }
  return runs
}

async function inNode(client: Client, group: string, records: number): Promise<Drain> {
  const [startedMs, before, seen] = [performance.now(), process.cpuUsage(), new Set<string>()]
  const done = Promise.withResolvers<void>()
  await using consumer = await client.consume(backlog, { group }, ({ id }) => {
    if (seen.add(id).size === records) done.resolve()
  })
  await Promise.race([done.promise, consumer.closed])
  const { user, system } = process.cpuUsage(before)
  return { seconds: (performance.now() - startedMs) / 1000, cpuSeconds: (user + system) / 1e6 }
}

async function inPython(
  cluster: PlannedCluster,
  kind: string,
  group: string,
  records: number,
): Promise<Drain> {
  const servers = cluster.nodes.map(({ http }) => http).join(',')
  const { exitCode, stdout, stderr } = await runCommand(
    pythonCommand,
    [join(import.meta.dirname, 'worker.py'), kind, servers, group, String(records)],
    { environment: { PYTHONPATH: join(pythonPackage, 'src') }, timeoutMs: 60_000 + 10 * records },
  )
  if (exitCode !== 0) throw new Error(`the Python worker has failed: ${stderr}`)
  return JSON.parse(stdout) as Drain
}

function summary(runs: readonly Run[], records: number): ReportTable {
  const runsOf = (kind: string): Run[] => runs.filter((run) => run.kind === kind)
  const rows = Object.entries(workers).map(([kind, name]) => {
    const middle = (figure: (run: Run, at: number) => number): number =>
      median(runsOf(kind).map(figure))
    return [
      name,
      thousands(middle((run) => records / run.seconds)),
      rounded(middle((run, at) => runsOf('node')[at]!.seconds / run.seconds)),
      thousands(middle((run) => (1e6 * run.cpuSeconds) / records)),
      thousands(middle((run) => (1e6 * run.nodesCpuSeconds) / records)),
    ]
  })
  return {
    title: `One worker drains ${thousands(records)} JSON records of 1 KiB`,
    columns: [
      'Worker',
      'Messages per second',
      '÷ Node.js',
      "Worker's CPU per message, in µs",
      "Nodes' CPU per message, in µs",
    ],
    rows,
  }
}
