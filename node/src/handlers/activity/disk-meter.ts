// Measures the disk space of the users that have a disk quota, and passes it to partition/intake/disk-caps.ts. Every node
// asks all nodes for the sizes of their topics, and adds them up by user itself. It can therefore judge its own clients,
// even if it has no replica of their topics. Nothing is measured or sent while no user has a cap.

import { s, type ValueOf } from '@quorate/protocol/private'
import type { AccessTable } from '../../access/table.ts'
import { type TopicRange, UserTopics } from '../../access/user-topics.ts'
import type { PeerMethod } from '../../api/peers.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import type { EventLog } from '../../observe/log.ts'
import { heldBytesOf } from '../../partition/held/held-bytes.ts'
import type { DiskGauge, DiskMeasurement } from '../../partition/intake/disk-caps.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { all, runTask, type Task, within } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { callPeer, inBackground, servedInSteps } from '../common/peer-calls.ts'

type Context = Needs<
  | 'cluster'
  | 'diskCaps'
  | 'guard'
  | 'history'
  | 'host'
  | 'metadata'
  | 'peers'
  | 'quotas'
  | 'reports'
>

const sizesSchema = s.inline({ topicIds: s.list(s.integer), bytes: s.list(s.number) })
type TopicSizes = ValueOf<typeof sizesSchema>

/** Returns the space that each topic takes on a node. */
export const topicSizesMethod: PeerMethod<object, TopicSizes, Context> = {
  name: 'topic-sizes',
  request: s.inline({}),
  reply: sizesSchema,
  serve: servedInSteps(function* ({ history }) {
    const sizes = new Map<number, number>()
    for (const { shard, replica } of [...history.meters()]) {
      yield
      const machine = replica.machine()
      // Held batches count twice, because each is copied when it is released, and a release is never refused.
      const bytes = (replica.host()?.log.sizeBytes ?? 0) + (machine ? heldBytesOf(machine) : 0)
      sizes.set(shard.topicId, (sizes.get(shard.topicId) ?? 0) + bytes)
    }
    return { topicIds: [...sizes.keys()], bytes: [...sizes.values()] }
  }),
}

/** The shortest pause between periodic measurements. It is a little shorter than the interval of `tick`. */
const pauseMsMin = 400
/** The pause grows by 1 ms for this many users, topics and partitions, each counted once for every node. */
const itemsPerMs = 30
/**
 * While no user is at its cap, a large cluster waits this many times longer between measurements. No request depends on
 * the periodic measurements then, because a user that has spent its allowance causes a measurement itself.
 */
const relaxedFactor = 10
/** A measurement that requests are waiting for comes after this part of the pause. */
const urgentPart = 0.1
/** A measurement waits this long for the nodes. For a slower node, it uses that node's previous answer. */
const answerMs = 250

interface TopicIndex {
  /** The ids of the topics from which the index was built, in the order of the metadata. */
  readonly builtFrom: readonly number[]
  readonly topics: UserTopics
  /** The id for each of `topics.names`. */
  readonly ids: readonly number[]
}

export class DiskMeter implements DiskGauge {
  readonly #context: Context
  readonly #log: Pick<EventLog, 'info' | 'warn'>
  /** The latest answer of each node that is up. */
  readonly #sizes = new Map<string, TopicSizes>()
  /** The nodes whose answers are outstanding. They are not asked again meanwhile. */
  readonly #asked = new Set<string>()
  /** The users for which `quota.disk-exceeded` is the latest event. */
  readonly #exceeded = new Set<string>()
  #capped: { readonly table: AccessTable | undefined; readonly users: string[] } | undefined
  #index: TopicIndex | undefined
  /** True from the moment when a measurement is scheduled until it has ended. */
  #isBusy = false
  #isWanted = false
  #endedMs = Number.NEGATIVE_INFINITY
  /** The pause between measurements for a cluster of this size, before `relaxedFactor` and `pauseMsMin` are applied. */
  #sizePauseMs = 0

  constructor(context: Context, log: Pick<EventLog, 'info' | 'warn'>) {
    this.#context = context
    this.#log = log
    context.diskCaps.follow(this)
  }

  capOf(user: string): number {
    return this.#context.quotas.limitOf({ login: { user, credential: 0 } }, 'maxDiskBytes')
  }

  nodeCount(): number {
    return this.#context.cluster.nodeIds().length
  }

  monotonicMs(): number {
    return this.#context.host.monotonicMs()
  }

  tick(): void {
    const { host, diskCaps } = this.#context
    if (this.#cappedUsers().length === 0 && diskCaps.isEmpty) return
    const factor = diskCaps.users().some((user) => diskCaps.isExceeded(user)) ? 1 : relaxedFactor
    const pauseMs = Math.max(pauseMsMin, factor * this.#sizePauseMs)
    if (!this.#isBusy && host.monotonicMs() - this.#endedMs >= pauseMs) this.measureSoon()
  }

  measureSoon(): void {
    this.#isWanted = true
    if (this.#isBusy) return
    this.#isBusy = true
    const { host } = this.#context
    const pauseMs = urgentPart * Math.max(pauseMsMin, this.#sizePauseMs)
    const delayMs = Math.max(0, this.#endedMs + pauseMs - host.monotonicMs())
    host.after(Math.ceil(delayMs), () => runTask(inBackground(this.#context), this.#measure()))
  }

  #cappedUsers(): readonly string[] {
    const { guard, diskCaps } = this.#context
    const { table } = guard.current
    if (this.#capped === undefined || this.#capped.table !== table) {
      const users = [...(table?.users.keys() ?? [])].filter((user) => diskCaps.isCapped(user))
      this.#capped = { table, users }
    }
    return this.#capped.users
  }

  *#measure(): Task {
    const { cluster, diskCaps, host, reports } = this.#context
    this.#isWanted = false
    try {
      diskCaps.beginMeasurement()
      const hasLevel = cluster.level.has(sizeLevel)
      const nodes = hasLevel ? cluster.nodeIds().filter(cluster.isUp) : [cluster.self]
      // Forget a node that is down, because its last figure would refuse sends that retention has made room for.
      for (const node of this.#sizes.keys()) if (!nodes.includes(node)) this.#sizes.delete(node)
      const others = nodes.filter((node) => node !== cluster.self && !this.#asked.has(node))
      const answers = within(answerMs, all(others.map((node) => this.#ask(node))))
      yield* all([this.#ask(cluster.self), answers])
      yield* reports.paced(this.#addUp(), Number.POSITIVE_INFINITY)
    } finally {
      this.#endedMs = host.monotonicMs()
      this.#isBusy = false
      if (this.#isWanted) this.measureSoon()
    }
  }

  *#ask(node: string): Task {
    this.#asked.add(node)
    try {
      const outcome = yield* callPeer(this.#context, node, topicSizesMethod, {})
      if ('value' in outcome) this.#sizes.set(node, outcome.value)
    } finally {
      this.#asked.delete(node)
    }
  }

  *#addUp(): Steps {
    const { diskCaps, guard, metadata } = this.#context
    const topics = metadata().topics()
    const index = yield* this.#indexOf(topics)
    const nodes: NodeSizes[] = []
    for (const sizes of [...this.#sizes.values()]) {
      yield
      nodes.push(new NodeSizes(index.ids, sizes))
    }
    yield
    const users = new Set([...this.#cappedUsers(), ...diskCaps.users()])
    for (const name of users) {
      yield
      const user = diskCaps.isCapped(name) ? guard.current.table?.users.get(name) : undefined
      const ranges = user && index.topics.rangesOf(user)
      diskCaps.measured(name, ranges && measurementOf(ranges, nodes, index.topics.names))
      this.#report(name)
    }
    const items = topics.reduce((sum, { partitions }) => sum + 1 + partitions.length, users.size)
    this.#sizePauseMs = (items * this.nodeCount()) / itemsPerMs
  }

  /** Returns the index of these topics, which is built again only if a topic has been created or deleted. */
  *#indexOf(current: readonly TopicMetadata[]): Steps<TopicIndex> {
    const known = this.#index
    const builtFrom = current.map(({ id }) => id)
    const isSame = builtFrom.every((id, at) => id === known?.builtFrom[at])
    if (isSame && known?.builtFrom.length === builtFrom.length) return known
    const idsByName = new Map(current.map(({ name, id }) => [name, id]))
    yield
    const topics = new UserTopics([...idsByName.keys()])
    yield
    this.#index = { builtFrom, topics, ids: topics.names.map((name) => idsByName.get(name) ?? 0) }
    return this.#index
  }

  /** Logs an event if the user has reached its cap, or is no longer at it. */
  #report(user: string): void {
    const { diskCaps } = this.#context
    if (!diskCaps.isExceeded(user)) {
      if (this.#exceeded.delete(user))
        this.#log.info('quota.disk-available', { user, ...diskCaps.useOf(user) })
    } else if (!this.#exceeded.has(user)) {
      this.#exceeded.add(user)
      this.#log.warn('quota.disk-exceeded', { ...diskCaps.useOf(user) })
    }
  }
}

/** Holds the sizes of the topics on one node, by their positions in `UserTopics.names`. */
class NodeSizes {
  /** The size of all topics before each position, and of all topics at the end. */
  readonly #bytesBefore = [0]

  constructor(ids: readonly number[], { topicIds, bytes }: TopicSizes) {
    const byId = new Map(topicIds.map((id, at) => [id, bytes[at]]))
    let sum = 0
    for (const id of ids) {
      sum += byId.get(id) ?? 0
      this.#bytesBefore.push(sum)
    }
  }

  bytesIn(from: number, to: number): number {
    return (this.#bytesBefore[to] ?? 0) - (this.#bytesBefore[from] ?? 0)
  }

  largestIn(ranges: readonly TopicRange[]): number | undefined {
    let largest: number | undefined
    for (const [from, to] of ranges)
      for (let at = from; at < to; at += 1)
        if (largest === undefined || this.bytesIn(at, at + 1) > this.bytesIn(largest, largest + 1))
          largest = at
    return largest
  }
}

function measurementOf(
  ranges: readonly TopicRange[],
  nodes: readonly NodeSizes[],
  names: readonly string[],
): DiskMeasurement {
  const sums = nodes.map((node) => ranges.reduce((sum, range) => sum + node.bytesIn(...range), 0))
  const usedBytes = Math.max(0, ...sums)
  const fullest = nodes[sums.indexOf(usedBytes)]
  return { usedBytes, largestTopic: () => names[fullest?.largestIn(ranges) ?? -1] }
}
