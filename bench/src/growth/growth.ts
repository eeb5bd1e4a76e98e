// `npm run bench -- growth`: checks that cost grows no faster than the work. It runs each workload at its usual size
// and at ten times that, alternately on one warm cluster, and compares the costs per unit of work.
import { chosen } from '../chosen.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { median, rounded, thousands } from '../statistics.ts'
import { Meter, startMeteredCluster } from './meter.ts'
import { type GrowthRun, type GrowthWorkload, workloads } from './workloads.ts'

type Part = keyof typeof workloads

export interface GrowthOptions {
  readonly rounds: number
  /** How long the idle nodes are measured. */
  readonly seconds: number
  /** The larger size of each workload. The usual size is a tenth of it. */
  readonly sizes: Readonly<Record<Part, number>>
  readonly parts?: readonly string[] | undefined
}

interface Sample {
  readonly part: Part
  readonly size: number
  readonly costs: Readonly<Record<string, number>>
}

export async function growth(options: GrowthOptions): Promise<BenchmarkResult> {
  const parts = chosen('part', Object.keys(workloads) as Part[], options.parts)
  const sizesOf = (part: Part): number[] => [options.sizes[part] / 10, options.sizes[part]]
  const odd = parts.find((part) => !sizesOf(part).every(Number.isInteger))
  if (odd !== undefined) {
    throw new Error(`The size of '${odd}' must be a multiple of 10, but is ${options.sizes[odd]}.`)
  }
  await using cluster = await startMeteredCluster()
  const samples: Sample[] = []
  let runs = 0
  const sample = async (part: Part, size: number, idleMs: number, steps = createAndUse) => {
    runs += 1
    const client = await cluster.connect()
    const meter = await Meter.start(cluster, idleMs)
    await steps(workloads[part], { cluster, client, meter, size, name: `run${runs}` })
    const topics = await client.admin.listTopics()
    await Promise.all(topics.map(({ topic }) => client.admin.deleteTopic(topic)))
    await client.close()
    const costs = Object.values(meter.costs).map(costText).join('; ')
    process.stderr.write(`${Math.round(process.uptime())} s: ${part} at ${size}: ${costs}\n`)
    return { part, size, costs: meter.costs }
  }
  for (const part of parts) {
    // The first run only warms up the nodes.
    await sample(part, options.sizes[part] / 5, 1)
    for (let round = 0; round < options.rounds; round += 1) {
      const sizes = round % 2 === 0 ? sizesOf(part) : sizesOf(part).reverse()
      for (const size of sizes) samples.push(await sample(part, size, 1000 * options.seconds))
    }
  }
  // The restarts come last, because a restarted node has lost its warm-up.
  for (const part of parts.filter((part) => 'storedUnit' in workloads[part])) {
    for (const size of sizesOf(part)) samples.push(await sample(part, size, 1, createAndRestart))
  }
  // A clean stop would write checkpoints that nobody reads.
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  return { tables: parts.map((part) => tableOf(part, sizesOf(part), samples)), raw: { samples } }
}

async function createAndUse(workload: GrowthWorkload, run: GrowthRun): Promise<void> {
  const use = await workload.create(run)
  await use()
}

/** Measures the time from the start of a killed node until it is ready. */
async function createAndRestart(workload: GrowthWorkload, run: GrowthRun): Promise<void> {
  const { cluster, meter, size } = run
  await workload.create(run)
  // The costs of creating do not count here, because a node may be cold by now.
  meter.costs = {}
  const node = cluster.nodes[0]!
  await node.kill()
  await meter.time(`${workload.storedUnit} to restart a node`, size, () => cluster.restart(node.id))
}

function tableOf(part: Part, sizes: readonly number[], all: readonly Sample[]): ReportTable {
  const samples = all.filter((sample) => sample.part === part)
  const titles = new Set(samples.flatMap(({ costs }) => Object.keys(costs)))
  const medianAt = (title: string, size: number): number =>
    median(samples.flatMap((sample) => (sample.size === size ? (sample.costs[title] ?? []) : [])))
  const rows = [...titles].map((title) => {
    const [usual, large] = sizes.map((size) => medianAt(title, size)) as [number, number]
    return [title, costText(usual), costText(large), usual > 0 ? rounded(large / usual) : '–']
  })
  return {
    title: `Growth of ${part}`,
    columns: ['cost of all three nodes', ...sizes.map((size) => `at ${thousands(size)}`), 'ratio'],
    rows,
    note: 'A ratio above 1 means that the cost grows faster than the work. Fixed costs, such as starting a process, lower it. Confirm a high ratio with more --rounds.',
  }
}

function costText(cost: number): string {
  return cost < 100 ? rounded(cost) : thousands(cost)
}
