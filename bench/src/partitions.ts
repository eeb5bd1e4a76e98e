// What a thousand partitions cost: how long until each has a leader after they were made, after a
// node was killed and after all nodes were started, and the CPU of nodes in which nothing happens.
// When a partition got its leader stands in the logs of the nodes, so that nobody has to ask them.
import { setTimeout as pause } from 'node:timers/promises'
import { type LocalNode, PlannedCluster } from '@quorate/cluster-tests'
import { Elections } from './elections.ts'
import { type ProcessorTime, processorTime } from './processor-time.ts'
import type { BenchmarkResult, ReportTable } from './report.ts'
import { median, rounded, thousands } from './statistics.ts'

/** One of the four figures of a round. */
interface Figure extends ProcessorTime {
  readonly name: keyof typeof goals
  readonly value: number
  /** Partitions that had to elect, and how many elections were won for that. */
  readonly partitions?: number
  readonly elections?: number
}

const partitions = 1000
const topicName = 'bench'
const idleMs = 15_000
/** This is longer than the interval at which leaders check who should lead. */
const quietMs = 6_000
const settledTimeoutMs = 40_000
const electedTimeoutMs = 60_000
const lookEveryMs = 50

const goals = {
  'partitions made': { unit: 'ms', goal: 2000 },
  'idle node': { unit: '% of a core', goal: 8 },
  'one node killed': { unit: 'ms', goal: 1000 },
  'all nodes started': { unit: 'ms', goal: 5000 },
} as const

export async function manyPartitions(rounds: number): Promise<BenchmarkResult> {
  const figures: Figure[] = []
  for (let round = 1; round <= rounds; round++) {
    const cluster = await PlannedCluster.start()
    try {
      for await (const figure of measure(cluster)) {
        figures.push(figure)
        print(round, figure)
      }
      // A clean stop would write 3,000 checkpoints that nobody reads.
      await killAll(cluster)
    } finally {
      await cluster.stop()
    }
  }
  return { tables: [summary(figures)], raw: { figures } }
}

async function* measure(cluster: PlannedCluster): AsyncGenerator<Figure> {
  const { nodes } = cluster
  const elections = new Elections(nodes)
  const client = await cluster.connect()
  const made = { partitions, replicas: 3, timeout: '1m' } as const
  yield await elected('partitions made', cluster, elections, nodes, async () => {
    await client.admin.createTopic(topicName, made)
  })
  await client.close()
  await settled(cluster, elections)
  const used = processorTime(nodes)
  const fromMs = performance.now()
  await pause(idleMs)
  const time = used()
  const seconds = (performance.now() - fromMs) / 1000
  yield { name: 'idle node', value: (100 * time.nodesSeconds) / seconds / nodes.length, ...time }

  const killed = nodes[0]!
  const others = cluster.others(killed.id)
  yield await elected('one node killed', cluster, elections, others, () => killed.kill())
  await cluster.restart(killed.id)
  await settled(cluster, elections)

  await killAll(cluster)
  yield await elected('all nodes started', cluster, elections, [], async () => {
    for (const node of nodes) node.start()
  })
}

async function killAll({ nodes }: PlannedCluster): Promise<void> {
  await Promise.all(nodes.filter((node) => node.running).map((node) => node.kill()))
}

/** Waits until elections have stopped, so that the preferred leaders lead. */
async function settled(cluster: PlannedCluster, elections: Elections): Promise<void> {
  let quietSinceMs = performance.now()
  const isQuiet = () => {
    if (elections.look().length > 0) quietSinceMs = performance.now()
    return performance.now() - quietSinceMs >= quietMs
  }
  const options = { timeoutMs: settledTimeoutMs, everyMs: 250 }
  await cluster.waitUntil('leaderships stay where they are', isQuiet, options)
}

/** From the call of `act` until each partition that is not led by one of `staying` has a leader. */
async function elected(
  name: keyof typeof goals,
  cluster: PlannedCluster,
  elections: Elections,
  staying: readonly LocalNode[],
  act: () => Promise<void>,
): Promise<Figure> {
  elections.look()
  const wonBefore = elections.won
  const led = elections.ledBy(staying)
  const used = processorTime(cluster.nodes)
  const first = new Map<string, number>()
  const isLed = () => {
    for (const { shard, atMs } of elections.look()) {
      if (!led.has(shard)) first.set(shard, Math.min(first.get(shard) ?? Infinity, atMs))
    }
    return led.size + first.size === partitions
  }
  const fromMs = Date.now()
  const acted = act()
  const options = { timeoutMs: electedTimeoutMs, everyMs: lookEveryMs }
  await Promise.all([acted, cluster.waitUntil('each partition has a leader', isLed, options)])
  const time = used()
  const value = Math.max(...first.values()) - fromMs
  return { name, value, partitions: first.size, elections: elections.won - wonBefore, ...time }
}

function print(round: number, figure: Figure): void {
  const { name, value, nodesSeconds, othersPercent, partitions: led, elections } = figure
  const { unit } = goals[name]
  const votes = led === undefined ? '' : `, ${elections} elections for ${led} partitions`
  const cpu = `${rounded(nodesSeconds, 1)} s of CPU, others ${rounded(othersPercent, 0)} %`
  const amount = unit === 'ms' ? thousands(value) : rounded(value, 1)
  process.stderr.write(`${round}. ${name}: ${amount} ${unit}, ${cpu}${votes}\n`)
}

function summary(figures: readonly Figure[]): ReportTable {
  const columns = ['', 'median', 'goal', 'each', 'CPU of all nodes', 'elections per partition']
  return {
    title: `${thousands(partitions)} partitions with 3 replicas`,
    columns: [...columns, 'other work on the machine'],
    rows: Object.entries(goals).map(([name, { unit, goal }]) => {
      const own = figures.filter((figure) => figure.name === name)
      const perPartition = own.map(({ elections, partitions: led }) => elections! / led!)
      return [
        name,
        `${rounded(median(own.map(({ value }) => value)), unit === 'ms' ? 0 : 1)} ${unit}`,
        `${goal} ${unit}`,
        own.map(({ value }) => rounded(value, unit === 'ms' ? 0 : 1)).join(' '),
        `${rounded(median(own.map(({ nodesSeconds }) => nodesSeconds)), 1)} s`,
        rounded(median(perPartition), 2),
        `${rounded(median(own.map(({ othersPercent }) => othersPercent)), 0)} % of all cores`,
      ]
    }),
    note: `Time until the last partition had a leader. Idle: mean of the nodes over ${idleMs / 1000} s.`,
  }
}
