// The last day of a soak test, on which nothing fails and nobody writes. By its end, the periodic background
// jobs must have run again (see `doneBy`), and deleted or expired data must have left nothing behind. The
// checks compare two samples of each node, taken from its simulated disk and its metrics. run-plan.ts calls
// them after everything has been read back.

import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import type { WorkName } from '@quorate/node/observe/background-work'
import {
  parseReplicaFolderName,
  shardsFolder,
  trashFolder,
} from '@quorate/node/storage/folder/layout'
import { metadataShard } from '@quorate/node/storage/log/log-entry'
import type { ListReply } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { dataFolder, type SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import type { WorkCounts } from '../../simulator/cluster/simulated-probes.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { TopicUnderTest } from '../workloads/topic-under-test.ts'

const dayMs = 86_400_000
/**
 * The length of the quiet period in days. It must cover a full scrub, which starts once a day and takes part
 * of the day.
 */
const days = 1.4
const askMs = 30_000
const options = { deadlineMs: 5_000, repeatable: true }
const askAgainMs = 500

export class QuietDay {
  readonly #cluster: SimulatedCluster
  readonly #client: SimulatedClient
  readonly #topic: TopicUnderTest
  /** A sample of each initial node, taken just after the topic was created. */
  readonly #first = new Map<string, NodeLevels>()

  constructor(cluster: SimulatedCluster, client: SimulatedClient, topic: TopicUnderTest) {
    this.#cluster = cluster
    this.#client = client
    this.#topic = topic
  }

  /** Takes the first samples, at the start of the soak test. */
  begin(): void {
    for (const node of this.#cluster.nodes) this.#first.set(node.name, levelsOf(node))
  }

  /** Lets the quiet day pass, and returns the problems that are found at its end. */
  pass(): string[] {
    const { calendarSpeed = 1 } = this.#cluster.plan.settings
    const nodes = this.#cluster.nodes.filter(({ broker: started }) => started !== undefined)
    const before = new Map(nodes.map((node) => [node.name, levelsOf(node)]))
    const { probes } = this.#cluster
    const work = nodes.map(({ name: node }) => ({ node, before: probes.workOf(node) }))
    this.#cluster.waitUntil(() => false, (days * dayMs) / calendarSpeed)
    const topics = this.#topics()
    if (topics === undefined) return ['topics cannot be listed after a quiet day']
    return [
      ...nodes.flatMap((node) => this.#problemsOf(node, topics, before.get(node.name)!)),
      ...checkWork(work.map((each) => ({ ...each, now: probes.workOf(each.node) }))),
      ...this.#tooOld(),
    ]
  }

  #problemsOf(node: SimulatedNode, topics: ReadonlySet<number>, before: NodeLevels): string[] {
    if (node.broker === undefined) return [`${node.name} is down after a quiet day`]
    const now = levelsOf(node)
    const first = this.#first.get(node.name) ?? before
    const wrong = [...checkLevels(now, before, topics), ...checkGrowth(now, first)]
    return wrong.map((what) => `${node.name} ${what}`)
  }

  /** Returns the ids of the existing topics, or undefined if they cannot be listed. */
  #topics(): ReadonlySet<number> | undefined {
    let found: ReadonlySet<number> | undefined
    const ask = (): void =>
      this.#client.call<ListReply>('list', undefined, undefined, options, (reply) => {
        if (reply === undefined) this.#client.host.setTimer(ask, askAgainMs)
        else found = new Set(reply.topics.map(({ topicId }) => topicIndexOf(topicId)))
      })
    ask()
    this.#cluster.waitUntil(() => found !== undefined, askMs)
    return found
  }

  /** Checks that retention has deleted every record. The check is skipped if the retention time is a day or more. */
  #tooOld(): string[] {
    const { retentionMs = Number.POSITIVE_INFINITY } = this.#cluster.plan.settings
    if (retentionMs >= dayMs) return []
    let problems: string[] | undefined
    const ask = (): void =>
      this.#topic.ask((description) => {
        if (description === undefined) {
          this.#client.host.setTimer(ask, askAgainMs)
          return
        }
        problems = description.partitionStates.flatMap(({ partition, replicas }) =>
          replicas.flatMap((replica) => {
            if (!('startOffset' in replica) || replica.startOffset === replica.endOffset) return []
            const left = `${replica.endOffset - replica.startOffset} records`
            return [`${replica.node} keeps ${left} of partition ${partition} beyond their age`]
          }),
        )
      })
    ask()
    this.#cluster.waitUntil(() => problems !== undefined, askMs)
    return problems ?? ['the topic cannot be described after a quiet day']
  }
}

/** Which nodes must run each background job on an idle day. */
const doneBy: Readonly<Record<WorkName, 'every node' | 'some node' | 'nobody'>> = {
  checkpoint: 'every node',
  clock: 'every node',
  'disk-space': 'every node',
  gossip: 'every node',
  /** The metrics job runs only when the metrics are read. */
  metrics: 'nobody',
  placement: 'every node',
  repair: 'every node',
  /** Only leaders run retention. */
  retention: 'some node',
  scrub: 'every node',
  /** Segments are written only when a WAL file is full, which does not happen on an idle day. */
  segments: 'nobody',
  watch: 'every node',
}

const works = Object.keys(doneBy) as readonly WorkName[]
const leastTimes = 2

export interface NodeWork {
  readonly node: string
  readonly before: WorkCounts
  readonly now: WorkCounts
}

/**
 * Checks that nodes still run their periodic background jobs. Each job runs through a fault injection point
 * (background-work.ts), which lets the simulation count its starts. A job that has started twice is not
 * stuck, because it must have finished or been restarted in between.
 */
export function checkWork(nodes: readonly NodeWork[]): string[] {
  const rests = ({ before, now }: NodeWork, work: WorkName): boolean =>
    (now.get(work) ?? 0) - (before.get(work) ?? 0) < leastTimes
  return works.flatMap((work) => {
    const resting = nodes.filter((node) => rests(node, work)).map(({ node }) => node)
    if (doneBy[work] === 'every node')
      return resting.map((node) => `${node} no longer runs its ${work} task`)
    const isDone = doneBy[work] === 'nobody' || resting.length < nodes.length
    return isDone ? [] : [`no node runs the ${work} task any more`]
  })
}

export interface NodeLevels {
  /** The names of the node's replica directories. */
  readonly replicas: readonly string[]
  /** The directories that are waiting to be removed. */
  readonly trash: readonly string[]
  readonly openWithoutName: readonly string[]
  readonly usedBytes: number
  /** The metrics by name, summed over their labels. */
  readonly metrics: ReadonlyMap<string, number>
}

/** The counters that must rise every day on every node, each with the violation to report if it does not. */
const daily: Readonly<Record<string, string>> = {
  quorate_scrub_cycles_total: 'has not checked its files',
  quorate_mesh_frames_total: 'has sent nothing to its peers',
}

/**
 * The maximum growth in a node's number of actors during a soak test, not counting replicas. A node has one
 * actor for each of its components and links.
 */
const actorsMoreMax = 12
/**
 * The maximum growth of a node's disk usage during a soak test. It allows for a new WAL file and the metadata
 * log, but is less than the test writes in a day.
 */
const bytesMoreMax = 8 * 1024 * 1024
/** The gauges of queued work, which must be zero on an idle node. */
const queues = ['quorate_mesh_queued_bytes', 'quorate_wal_pending_bytes', 'quorate_storage_holes']

function levelsOf({ disk, broker: started }: SimulatedNode): NodeLevels {
  return {
    replicas: disk.tree.list(shardsFolder(dataFolder)) ?? [],
    trash: disk.tree.list(trashFolder(dataFolder)) ?? [],
    openWithoutName: disk.openWithoutName,
    usedBytes: disk.usedBytes(),
    metrics: metricsOf(started?.metrics.render() ?? ''),
  }
}

/** Checks that a node has done its daily work and left no garbage. `topics` has the ids of the existing topics. */
export function checkLevels(
  now: NodeLevels,
  before: NodeLevels,
  topics: ReadonlySet<number>,
): string[] {
  const idle = Object.entries(daily).flatMap(([name, what]) => {
    const [was, is] = [before.metrics.get(name) ?? 0, now.metrics.get(name) ?? 0]
    return is > was ? [] : [what]
  })
  const left = now.replicas.filter((name) => {
    const { topicId } = parseReplicaFolderName(name)?.shard ?? { topicId: -1 }
    return topicId !== metadataShard.topicId && !topics.has(topicId)
  })
  return [
    ...idle,
    ...someOf(left, 'folders of deleted topics'),
    ...someOf(now.trash, 'folders that wait for their removal'),
    ...someOf(now.openWithoutName, 'deleted files open'),
  ]
}

/**
 * Reports leaks: actors or disk usage that have grown too much since the first sample, and queues that are
 * not empty.
 */
export function checkGrowth(now: NodeLevels, first: NodeLevels): string[] {
  const actorsOf = ({ metrics }: NodeLevels): number =>
    (metrics.get('quorate_actors') ?? 0) - (metrics.get('quorate_partition_replicas') ?? 0)
  const actors = actorsOf(now) - actorsOf(first)
  const bytes = now.usedBytes - first.usedBytes
  const waiting = queues.filter((name) => (now.metrics.get(name) ?? 0) > 0)
  return [
    ...(actors > actorsMoreMax ? [`has ${actors} more actors than in the beginning`] : []),
    ...(bytes > bytesMoreMax ? [`keeps ${bytes} bytes more than in the beginning`] : []),
    ...waiting.map((name) => `is idle, but ${name} is ${now.metrics.get(name)}`),
  ]
}

function someOf(names: readonly string[], what: string): string[] {
  return names.length === 0 ? [] : [`has ${names.length} ${what}, such as ${names[0]}`]
}

function metricsOf(text: string): Map<string, number> {
  const sums = new Map<string, number>()
  for (const line of text.split('\n')) {
    const match = /^(\w+)(?:\{.*\})? (\S+)$/.exec(line)
    if (match !== null) sums.set(match[1]!, (sums.get(match[1]!) ?? 0) + Number(match[2]))
  }
  return sums
}
