// `npm run bench -- large-cluster`: takes a simulated cluster through the steps of cluster.ts, and reports what each
// step costs. Compare two sizes to see which costs grow faster than the cluster.
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { thousands } from '../statistics.ts'
import { type ClusterCounts, type ClusterSize, LargeCluster } from './cluster.ts'

export interface StepCost extends ClusterCounts {
  readonly step: string
  /** The CPU time of all nodes, the client and the simulator together. */
  readonly cpuSeconds: number
}

const steps: Readonly<Record<string, (cluster: LargeCluster) => void>> = {
  'start the nodes': (cluster) => cluster.start(),
  'create the topics': (cluster) => cluster.createTopics(),
  'idle for 5 s': (cluster) => cluster.idle(5000),
  'send a record to each partition': (cluster) => cluster.sendToEach(),
  'kill a node': (cluster) => cluster.killNode(),
  'restart the node': (cluster) => cluster.restartNode(),
}

export function largeCluster(size: ClusterSize): BenchmarkResult {
  if (!Number.isInteger(size.nodes) || size.nodes < 3 || !Number.isInteger(size.partitions)) {
    throw new Error('--nodes and --partitions must be whole numbers, with at least 3 nodes.')
  }
  const cluster = new LargeCluster(size)
  const costs = Object.entries(steps).map(([step, run]) => {
    const cost = { step, ...measured(cluster, run) }
    process.stderr.write(`${step}: ${cost.cpuSeconds.toFixed(1)} s of CPU\n`)
    return cost
  })
  return {
    tables: [tableOf(size, costs)],
    raw: { size, costs },
    place: 'The whole cluster runs in one process, on one thread.',
  }
}

function measured(
  cluster: LargeCluster,
  run: (cluster: LargeCluster) => void,
): Omit<StepCost, 'step'> {
  const before = cluster.counts()
  const cpu = process.cpuUsage()
  run(cluster)
  const { user, system } = process.cpuUsage(cpu)
  const after = cluster.counts()
  const added = (name: keyof ClusterCounts): number => Math.round(after[name] - before[name])
  return {
    simulatedMs: added('simulatedMs'),
    events: added('events'),
    elections: added('elections'),
    frames: added('frames'),
    bytes: added('bytes'),
    cpuSeconds: (user + system) / 1e6,
  }
}

function tableOf({ nodes, partitions }: ClusterSize, costs: readonly StepCost[]): ReportTable {
  return {
    title: `${nodes} simulated nodes with ${thousands(partitions)} partitions of 3 replicas`,
    columns: ['step', 'simulated ms', 'elections', 'frames', 'bytes', 'events', 'CPU s'],
    rows: costs.map(({ step, simulatedMs, elections, frames, bytes, events, cpuSeconds }) => [
      step,
      ...[simulatedMs, elections, frames, bytes, events].map(thousands),
      cpuSeconds.toFixed(1),
    ]),
    note: 'Computation takes no simulated time, so real nodes are slower. The CPU time includes the simulator.',
  }
}
