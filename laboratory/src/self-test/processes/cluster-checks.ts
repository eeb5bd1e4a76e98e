// Checks that a cluster of real processes has recovered: all nodes are ready, all voters have
// caught up, nothing is moving, no file is still damaged, and the replicas are equal. Running nodes
// are asked through the client. The files of stopped nodes are read with `storage verify` and
// `storage dump`.
import type { Client, ReplicaDescription, TopicDescription } from '@quorate/client'
import { quorate } from './command.ts'
import type { LocalCluster } from './local-cluster.ts'
import type { LocalNode } from './local-node.ts'

const timeoutMs = 120_000

/** Resolves when the cluster has recovered. After two minutes, rejects with what is still missing. */
export async function complete(
  cluster: LocalCluster,
  client: Client,
  topics: readonly string[],
): Promise<void> {
  const check = () => mustBeComplete(cluster, client, topics).then(() => true)
  await cluster.waitUntil('the cluster is healthy', check, { timeoutMs, everyMs: 200 })
}

/** Checks once that the cluster has recovered, and rejects with what is missing if it has not. */
export async function mustBeComplete(
  cluster: LocalCluster,
  client: Client,
  topics: readonly string[],
): Promise<void> {
  for (const topic of topics) {
    for (const { partition, replicas } of (await cluster.describe(client, topic)).partitionStates) {
      for (const replica of replicas) {
        const is = replica.role === 'unreachable' ? replica.role : replica.condition
        if (is !== undefined) throw new Error(`${topic}/${partition}: ${replica.node} is ${is}`)
      }
    }
  }
  const { nodes, leaving, movesCount, underReplicatedCount } = await client.admin.clusterStatus()
  const missing = nodes.filter((node) => !node.up || !node.ready || node.amnesiac.length > 0)
  const left = {
    nodes: nodes.length - cluster.nodes.length,
    missing: missing.map(({ node }) => node),
    leaving: leaving.length,
    moves: movesCount,
    underReplicated: underReplicatedCount,
  }
  if (
    Object.values(left).some((each) => each !== 0 && !Array.isArray(each)) ||
    missing.length > 0
  ) {
    throw new Error(JSON.stringify(left))
  }
}

/**
 * Returns true if a running node has scrubbed all its segments and checkpoints since the wall-clock
 * time `sinceMs`, and is no longer missing any entries.
 */
export async function hasCheckedItself(
  node: Pick<LocalNode, 'metric'>,
  sinceMs: number,
): Promise<boolean> {
  const startedSeconds = (await node.metric('quorate_scrub_cycle_start_seconds')) ?? 0
  if (startedSeconds * 1000 < sinceMs) return false
  return (await node.metric('quorate_storage_missing_entries')) === 0
}

/** Returns the damage that `storage verify` finds in the data directory of a stopped node. */
export async function stillDamaged(data: string): Promise<string[]> {
  const { stdout, stderr } = await quorate(['storage', 'verify', data, '-o', 'jsonl'])
  if (stdout === '') return [stderr]
  const lines = stdout.trimEnd().split('\n')
  return lines.filter((line) => {
    const { type, state, damagedEntries } = JSON.parse(line)
    if (type === 'group') return damagedEntries > 0
    return state !== 'good' && state !== 'torn'
  })
}

type ReplicaState = Exclude<ReplicaDescription, { readonly role: 'unreachable' }>

/** One line of `storage dump -o jsonl`. */
export interface DumpedEntry {
  readonly index: number
  readonly term: number
  readonly type: string | number
  readonly chain: string
  readonly [field: string]: unknown
}

/**
 * Describes how the replicas of a topic differ. The result is empty if all replicas of each
 * partition are reachable and have the same commit index and the same chain hash at that index.
 */
export function differences(topic: TopicDescription, replicas: number): string[] {
  return topic.partitionStates.flatMap(({ partition, replicas: states }) => {
    const reachable = states.filter((state): state is ReplicaState => state.role !== 'unreachable')
    const seen = reachable.map(
      ({ node, commitIndex, lastIndex, chainAtCommit }) =>
        `${node}: ${commitIndex} of ${lastIndex}, ${chainAtCommit}`,
    )
    const ends = new Set(reachable.map((each) => `${each.commitIndex} ${each.chainAtCommit}`))
    if (reachable.length === replicas && ends.size === 1) return []
    return [`partition ${partition}: ${seen.join('; ')}`]
  })
}

/** Resolves when each partition of a topic has this many replicas, and all are equal. Rejects with the differences. */
export async function equalReplicas(
  cluster: LocalCluster,
  client: Client,
  topic: string,
  replicas: number,
): Promise<void> {
  await cluster.waitUntil(`all replicas of ${topic} are equal`, async () => {
    const found = differences(await cluster.describe(client, topic), replicas)
    if (found.length > 0) throw new Error(found.join('\n'))
    return true
  })
}

/** Returns the entries of one partition from the data directory of a stopped node. */
export async function dumpOf(
  node: LocalNode,
  topic: string,
  partition: number,
): Promise<DumpedEntry[]> {
  const of = ['--topic', topic, '--partition', String(partition)]
  const { exitCode, stdout, stderr } = await quorate([
    ...['storage', 'dump', node.data],
    ...of,
    ...['-o', 'jsonl'],
  ])
  if (exitCode !== 0) throw new Error(`storage dump of ${node.id} failed: ${stderr}`)
  const lines = stdout.trimEnd().split('\n')
  return lines.filter((line) => line !== '').map((line) => JSON.parse(line) as DumpedEntry)
}
