// `npm run bench -- timers`: sets named timers in one partition and then replaces each of them. It reports the rates
// beside that of plain sends, and the live memory that a timer takes on each node.
import { setTimeout as pause } from 'node:timers/promises'
import { topic } from '@quorate/client'
import {
  type LocalNode,
  memoryArguments,
  memoryInUse,
  PlannedCluster,
} from '@quorate/cluster-tests'
import type { BenchmarkResult } from '../report.ts'
import { rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { scattered, sendAll, value } from './sends.ts'

interface Step {
  readonly name: string
  readonly perSecond: number
  /** The growth of each node's live memory since before the first timer, divided by the number of timers. */
  readonly bytesPerTimer: readonly number[]
}

const bench = topic('bench', { codec: 'bytes' })
const dayMs = 86_400_000
/** Together, these records are larger than a node's log cache of 32 MiB. */
const cacheRecords = 10_000
const cacheValue = new Uint8Array(4096)
const memoryReadings = 2
const readingPauseMs = 1000

export async function timers(count: number): Promise<BenchmarkResult> {
  await using cluster = await PlannedCluster.start({ runtimeArguments: memoryArguments })
  const { plainPerSecond, steps } = await whileNodesRun(cluster, () => measure(cluster, count))
  // A clean stop would write checkpoints that nobody reads.
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  const rows = steps.map(({ name, perSecond, bytesPerTimer }) => [
    name,
    thousands(perSecond),
    rounded(perSecond / plainPerSecond),
    bytesPerTimer.map(thousands).join(', '),
  ])
  const table = {
    title: `${thousands(count)} named timers with values of ${value.length} bytes in one partition`,
    columns: ['', 'sends per second', '× plain sends', 'bytes per timer on each node'],
    rows: [['Plain sends', thousands(plainPerSecond), '1.00', '–'], ...rows],
    note: 'Memory is the growth of the heap and the buffers after garbage collection.',
  }
  return { tables: [table], raw: { count, plainPerSecond, steps } }
}

async function measure(
  cluster: PlannedCluster,
  count: number,
): Promise<{ plainPerSecond: number; steps: Step[] }> {
  await using client = await cluster.connect()
  await client.admin.createTopic(bench, { partitions: 1, replicas: 3 })
  const producer = client.producer()
  // Each reading finds the log caches full of the same plain records, so that they do not count as timer memory.
  const memory = async (): Promise<number[]> => {
    await sendAll(cacheRecords, () => producer.send(bench, cacheValue))
    return liveBytes(cluster.nodes)
  }
  const plainPerSecond = await sendAll(count, () => producer.send(bench, value))
  const before = await memory()
  const steps: Step[] = []
  for (const name of ['Set', 'Replace']) {
    const firstMs = Date.now() + dayMs
    const perSecond = await sendAll(count, (record) => {
      // The second pass has another order, so that it does not always replace the oldest timer.
      const number = name === 'Set' ? record : scattered(record, count)
      const delay = new Date(firstMs + scattered(record, count))
      return producer.send(bench, value, { delay, timer: `cart-${number}` })
    })
    const after = await memory()
    await cluster.waitUntil(`the partition holds exactly ${count} timers`, async () => {
      const leader = await cluster.leaderOf(client, bench.name, 0)
      const metrics = ['quorate_timers', 'quorate_delayed_records']
      const held = await Promise.all(metrics.map((metric) => leader.metric(metric)))
      return held.every((each) => each === count)
    })
    const bytesPerTimer = after.map((bytes, node) => (bytes - before[node]!) / count)
    steps.push({ name, perSecond, bytesPerTimer })
    const sizes = bytesPerTimer.map(thousands).join(', ')
    process.stderr.write(`${name}: ${thousands(perSecond)}/s, ${sizes} bytes per timer\n`)
  }
  return { plainPerSecond, steps }
}

/**
 * Returns the live memory of each node. It is the lower of two readings, because a node that is writing a
 * checkpoint holds its buffers for that time. The first reading waits for followers to apply the last entries.
 */
async function liveBytes(nodes: readonly LocalNode[]): Promise<number[]> {
  const lowest = nodes.map(() => Number.POSITIVE_INFINITY)
  for (let reading = 0; reading < memoryReadings; reading += 1) {
    await pause(readingPauseMs)
    // The nodes take turns, so that a collection never pauses a quorum.
    for (const [index, node] of nodes.entries()) {
      const { heapUsed, external } = await memoryInUse(node)
      lowest[index] = Math.min(lowest[index]!, heapUsed + external)
    }
  }
  return lowest
}
