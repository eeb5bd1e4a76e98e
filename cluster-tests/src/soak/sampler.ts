// Measures the soak test's nodes from outside, and the latency of its sends. It also advances the ledger's clock.
import { setTimeout as pause } from 'node:timers/promises'
import { metricsIn, metricsText } from '@quorate/laboratory/self-test/processes/node-metrics'
import { type LocalNode, runCommand } from 'quorate/laboratory'
import type { SoakContext } from './clients.ts'
import { mebibyte, minuteMs } from './shape.ts'

/** The name under which the measures of the whole cluster are stored. */
export const wholeCluster = 'cluster'
export const limitPrefix = 'limit '
/** These limits follow the time since a node has started, so they are stored for each node. */
export const processLimits: readonly string[] = ['limit memory', 'limit heap']

const sampleEveryMs = 15_000
/** The first backup of a part may have to copy everything, so it gets this long before its age counts. */
const firstBackupMs = 10 * minuteMs

type Measures = Record<string, number>

/** Takes samples until the signal aborts. A node that is down, paused or cut off gets no sample. */
export async function takeSamples(context: SoakContext, part: number, signal: AbortSignal) {
  const { cluster, ledger } = context
  const startedMs = Date.now()
  const store = (node: string, measures: Measures): void => {
    const known = Object.entries(measures).filter(([, value]) => Number.isFinite(value))
    const text = JSON.stringify(Object.fromEntries(known))
    ledger.run('INSERT INTO samples VALUES (?, ?, ?)', ledger.runMs, node, text)
  }
  /** The latest point that any node has reported. A node that is catching up knows only an older one, or none. */
  let newestBackupMs = 0
  const lastRecord = () => ledger.number('SELECT max(id) FROM records')
  for (let isRunning = true; isRunning;) {
    const firstRecord = lastRecord()
    isRunning = await pause(sampleEveryMs, true, { signal }).catch(() => false)
    ledger.run('UPDATE parts SET ended_ms = ? WHERE id = ?', Date.now(), part)
    cluster.watch()
    const shared = sendLatency(context, firstRecord)
    const measure = async (node: LocalNode): Promise<void> => {
      const { limits, own, backupMs } = await measureNode(node, cluster.credentials)
      // A limit of partitions shows on their leader, so only the maximum over all nodes is steady.
      // The limit `disk` is left out, because it depends on what else is on the machine's disk.
      for (const [name, value] of limits.filter(([name]) => name !== `${limitPrefix}disk`))
        if (processLimits.includes(name)) own[name] = value
        else shared[name] = Math.max(shared[name] ?? 0, value)
      newestBackupMs = Math.max(newestBackupMs, backupMs)
      store(node.id, own)
    }
    await Promise.allSettled(cluster.nodes.map(measure))
    const sinceMs = newestBackupMs > startedMs ? newestBackupMs : startedMs + firstBackupMs
    shared['backupAgeSeconds'] = Math.max(0, Math.round((Date.now() - sinceMs) / 1000))
    store(wholeCluster, shared)
  }
}

async function measureNode({ http, data }: LocalNode, credentials: string) {
  const text = await metricsText(http, credentials)
  const metric = metricsIn(text)
  const { stdout } = await runCommand('du', ['-sm', data])
  const own: Measures = {
    memoryMiB: Math.round(Number(metric('process_resident_memory_bytes')) / mebibyte),
    openFiles: Number(metric('process_open_fds')),
    diskMiB: Number.parseInt(stdout, 10),
    replicas: Number(metric('quorate_partition_replicas')),
  }
  const limits = [...text.matchAll(/^quorate_limit_usage_ratio\{.*limit="(\w+)".*\} (\S+)$/gm)].map(
    ([, name, value]) => [limitPrefix + name, Number(value)] as const,
  )
  return { own, limits, backupMs: 1000 * (metric('quorate_last_backup_seconds') ?? 0) }
}

/** Measures the small sends since a record, as their client has seen them. An unfinished send counts with its age. */
function sendLatency({ ledger }: SoakContext, afterRecord: number): Measures {
  const times = ledger.all<{ ms: number }>(
    `SELECT coalesce(ended_ms, ?) - started_ms AS ms FROM records
     WHERE id > ? AND kind IN ('sends', 'tenant sends') ORDER BY ms`,
    ...[Date.now(), afterRecord],
  )
  const at = (share: number): number => Number(times[Math.floor(share * times.length)]?.ms)
  return { sendP50Ms: at(0.5), sendP99Ms: at(0.99) }
}
