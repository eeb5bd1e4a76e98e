// Counts what a piece of work costs the nodes of a cluster, from /proc, from V8 and from the nodes' metrics.
import { readFileSync, rmSync } from 'node:fs'
import { type LocalNode, PlannedCluster } from '@quorate/cluster-tests'
import { nodesOf } from '../checkout.ts'
import { kernelCounters, peakResidentBytes, pidsOf } from '../process-usage.ts'
import type { HeapTotals } from './heap-preload.ts'

/** Figures by their titles, each of which names its unit. */
export type LedgerRows = Record<string, number>

const heapFileOf = (data: string): string => `${data}.heap`

/** Starts three nodes whose costs `costPerRecord` can count. `script` is the `quorate` command of another checkout. */
export function startCountedCluster(folder: string, script?: string): Promise<PlannedCluster> {
  const preload = new URL('./heap-preload.ts', import.meta.url).href
  return PlannedCluster.start({
    folder,
    ...(script !== undefined && nodesOf(script)),
    // The nodes inherit this process's options, so that a profiler's options reach them too.
    runtimeArguments: [...process.execArgv, '--trace-deopt', '--import', preload],
    environment: (data) => ({ HEAP_TOTALS_FILE: heapFileOf(data) }),
  })
}

/** Runs `work`, which returns its number of records. Each cost is the sum over all nodes, divided by that number. */
export async function costPerRecord(
  cluster: PlannedCluster,
  work: () => Promise<number>,
): Promise<LedgerRows> {
  const rows: LedgerRows = {}
  const add = async (
    sign: 1 | -1,
    read: (node: LocalNode) => LedgerRows | Promise<LedgerRows>,
  ): Promise<void> => {
    for (const totals of await Promise.all(cluster.nodes.map(read))) {
      for (const [title, total] of Object.entries(totals)) {
        rows[title] = (rows[title] ?? 0) + sign * total
      }
    }
  }
  // The readings are nested, so that no count includes the cost of reading the more expensive ones.
  const readers = [metricTotals, (node: LocalNode) => v8Totals(cluster, node), kernelTotals]
  for (const read of readers) await add(-1, read)
  const peak = peakResidentBytes(pidsOf(cluster.nodes))
  const [ownBefore, startMs] = [process.cpuUsage(), performance.now()]
  const records = await work()
  const [own, endMs] = [process.cpuUsage(ownBefore), performance.now()]
  for (const read of readers.toReversed()) await add(1, read)
  return {
    ...Object.fromEntries(Object.entries(rows).map(([title, sum]) => [title, sum / records])),
    'CPU of the client, in µs': (own.user + own.system) / records,
    'Peak memory of one node, in MiB': peak() / 2 ** 20,
    'Records in one round': records,
    'Records per second': (1000 * records) / (endMs - startMs),
  }
}

async function metricTotals(node: LocalNode): Promise<LedgerRows> {
  return {
    'Actor messages': (await node.metric('quorate_actor_messages_total')) ?? Number.NaN,
    'Frames between nodes': (await node.metric('quorate_mesh_frames_total')) ?? Number.NaN,
  }
}

async function v8Totals(cluster: PlannedCluster, node: LocalNode): Promise<LedgerRows> {
  const file = heapFileOf(node.data)
  rmSync(file, { force: true })
  node.signal('SIGWINCH')
  const read = (): HeapTotals => JSON.parse(readFileSync(file, 'utf8'))
  const heap = await cluster.waitUntil(`${node.id} reports its allocations`, read)
  // V8 discards optimized code when one of its checks fails, or when something changes that it depends on.
  const discarded = node.lastWords().match(/^\[(bailout \(kind: deopt-eager|marking dependent)/gm)
  return {
    'Bytes allocated on the heap': heap.allocatedBytes,
    'Minor garbage collections per million records': 1e6 * heap.youngCollections,
    'Full garbage collections per million records': 1e6 * heap.fullCollections,
    'Deoptimizations per million records': 1e6 * (discarded?.length ?? 0),
  }
}

function kernelTotals(node: LocalNode): LedgerRows {
  const { threads, kernelSeconds, pageFaults, ioCalls, diskBytes } = kernelCounters(node.pid!)
  const cpuOf = (names: RegExp): number =>
    threads.reduce((sum, { name, seconds }) => sum + (names.test(name) ? 1e6 * seconds : 0), 0)
  return {
    'Bytes written to disk': diskBytes,
    'Page faults': pageFaults,
    'Read and write system calls': ioCalls,
    'Thread wake-ups': threads.reduce((sum, { wakeUps }) => sum + wakeUps, 0),
    'CPU of the main threads, in µs': cpuOf(/MainThread/),
    "CPU of V8's threads, in µs": cpuOf(/V8Worker/),
    "CPU of libuv's threads, in µs": cpuOf(/libuv/),
    'CPU of all threads, in µs': cpuOf(/^/),
    'CPU of all threads in the kernel, in µs': 1e6 * kernelSeconds,
  }
}
