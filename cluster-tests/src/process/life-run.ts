// A soak test of a real cluster under light load, with all periods shortened. Topics are deleted
// and recreated, records expire, files are scrubbed, nodes are restarted and replaced, and
// partitions move, while resource usage is sampled. In the end all records are read back, and
// nothing that was deleted may remain. life-chaos.ts runs it.
import { setTimeout as pause } from 'node:timers/promises'
import { keyedRandom } from '@quorate/actors'
import type { Client } from '@quorate/client'
import type { UsageSample } from '@quorate/laboratory/self-test/processes/usage-levels'
import {
  complete,
  LiveLog,
  type LocalNode,
  PlannedCluster,
  RecordedLoad,
  RecordedReader,
} from 'quorate/laboratory'
import { RemadeName } from '../../../laboratory/src/self-test/processes/soak-churn.ts'
import {
  deletedFilesOpen,
  memoryArguments,
  memoryInUse,
  replicaFolders,
  trashOf,
  usageOf,
} from './node-usage.ts'

/** The events that happen to nodes. `move` is listed twice to make it twice as frequent. */
const events = ['terminate', 'move', 'kill', 'move', 'replace', 'rebalance'] as const
type LifeEvent = (typeof events)[number]

/** This node is never stopped, so it shows what a process accumulates over time. */
export const lasting = 'n1'
const shortened = ['--scrub-cycle-ms', '5000']

/** All their records stay, and are read back in the end. */
const orders = { topic: 'orders', partitions: 2, producers: 2, everyMs: 200 }
/** Each partition has one replica, which moves between two nodes. */
const wandering = { topic: 'wandering', partitions: 2, producers: 1, everyMs: 200 }
/** This load fills WAL files and caches. A reader consumes it before retention deletes it. */
const passing = { topic: 'passing', partitions: 2, producers: 1, everyMs: 200, valueBytes: 32_000 }
const passingShape = { retention: '60s', segmentTime: '5s', segmentBytes: 4 * 1024 * 1024 } as const
const topics = [orders.topic, wandering.topic, passing.topic]
const remadePrefix = 'remade-'

const pauseMinMs = 8_000
const pauseMsMax = 20_000
const sampleEveryMs = 5_000
const memoryEverySamples = 12
const quietMs = 60_000

export class LifeRun {
  readonly problems: string[] = []
  readonly samples: UsageSample[] = []
  /** How often each thing happened. */
  readonly happened: Record<LifeEvent, number> = {
    terminate: 0,
    move: 0,
    kill: 0,
    replace: 0,
    rebalance: 0,
  }
  readonly cluster: PlannedCluster
  readonly #client: Client
  readonly #loads: readonly RecordedLoad[]
  readonly #follower: RecordedReader
  readonly #names: readonly RemadeName[]
  readonly #random: ReturnType<typeof keyedRandom>
  readonly #beganMs = performance.now()
  /** The nodes that were stopped on purpose and are not back yet. */
  readonly #away = new Set<string>()
  readonly #over = new AbortController()
  /** True while the partitions of `wandering` are on the `lasting` node. */
  #isAtHome = true

  private constructor(cluster: PlannedCluster, client: Client, writer: Client, seed: number) {
    this.cluster = cluster
    this.#client = client
    this.#random = keyedRandom(`life/${seed}`)
    const [first, second] = [new RecordedLoad(client, orders), new RecordedLoad(client, wandering)]
    const third = new RecordedLoad(client, { ...passing, retention: true })
    this.#loads = [first, second, third]
    const read = { topic: passing.topic, partitions: passing.partitions, dense: true }
    const log = new LiveLog(passing.partitions)
    this.#follower = new RecordedReader(client, 'follower', read, third.history, log)
    this.#names = [0, 1].map((slot) => new RemadeName(`${remadePrefix}${slot}`, client, writer))
  }

  static async start(seed: number): Promise<LifeRun> {
    const cluster = await PlannedCluster.start({
      arguments: shortened,
      runtimeArguments: memoryArguments,
    })
    try {
      const [client, writer] = [await cluster.connect(), await cluster.connect()]
      const { admin } = client
      await admin.createTopic(orders.topic, { partitions: orders.partitions, replicas: 3 })
      await admin.createTopic(wandering.topic, { partitions: wandering.partitions, replicas: 1 })
      const { partitions } = passing
      await admin.createTopic(passing.topic, { partitions, replicas: 3, ...passingShape })
      const run = new LifeRun(cluster, client, writer, seed)
      await run.#moveAll()
      return run
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  get acked(): number {
    return this.#loads.reduce((sum, { acked }) => sum + acked, 0)
  }

  /** The number of recreated topics that were read back correctly. */
  get remade(): number {
    return this.#names.reduce((sum, { right }) => sum + right, 0)
  }

  async live(durationMs: number): Promise<void> {
    const { signal } = this.#over
    const works = [
      this.#follower.follow(signal),
      this.#look(signal),
      ...this.#names.map((name) => name.run(signal)),
    ]
    const beside = works.map((work) =>
      work.catch((error: unknown) => this.problems.push(String(error))),
    )
    for (const load of this.#loads) load.start()
    try {
      for (let number = 0; performance.now() - this.#beganMs < durationMs; number += 1) {
        const span = pauseMsMax - pauseMinMs
        await pause(pauseMinMs + this.#random.integer('pause', span))
        await this.#happen(events[number % events.length]!)
        if (this.problems.length > 0) break
      }
      for (const load of this.#loads) await load.stop()
      await this.#followed()
    } finally {
      this.#over.abort()
      await Promise.all(beside)
    }
    this.problems.push(...this.#names.flatMap(({ problems }) => problems))
  }

  /** After `live`: what was lost or doubled, and what is left of what was deleted. */
  async finish(): Promise<void> {
    await this.#sweep()
    await complete(this.cluster, this.#client, topics)
    for (const load of this.#loads) this.problems.push(...(await load.problems()))
    const counts = await this.#foldersExpected()
    await this.cluster
      .waitUntil(
        'nothing is left of what was deleted',
        async () => {
          const { nodes } = this.cluster
          const waiting = (await Promise.all(nodes.map(waitingOn))).flat()
          const left = [...nodes.flatMap((node) => leftOn(node, counts)), ...waiting]
          if (left.length > 0) throw new Error(left.join('; '))
          return true
        },
        { timeoutMs: quietMs, everyMs: 500, explain: () => '' },
      )
      .catch((error: unknown) => this.problems.push(String(error)))
    this.problems.push(...this.cluster.nodes.flatMap(alarmsOf))
  }

  stop(): Promise<void> {
    return this.cluster.stop()
  }

  /** As `stop`, but the data stay; gives their folder. */
  async keep(): Promise<string> {
    await this.cluster.stopNodes()
    return this.cluster.folder
  }

  async #happen(event: LifeEvent): Promise<void> {
    const others = this.cluster.others(lasting)
    const node = others[this.#random.integer('node', others.length)]!
    if (event === 'terminate' || event === 'kill') {
      await this.#end(node, event === 'kill' ? 'SIGKILL' : 'SIGTERM')
      await pause(this.#random.integer('away', pauseMinMs))
      await this.cluster.restart(node.id)
      this.#away.delete(node.id)
    }
    if (event === 'move') await this.#moveAll()
    if (event === 'rebalance') await this.#client.admin.rebalance()
    if (event === 'replace') {
      // First move the single-replica partitions off the node that will be replaced.
      if (!this.#isAtHome) await this.#moveAll()
      const lost = this.cluster.node('n3')
      this.problems.push(...alarmsOf(lost))
      await this.#end(lost, 'SIGKILL')
      await this.cluster.replaceNode('n3')
      this.#away.delete('n3')
    }
    this.happened[event] += 1
    await complete(this.cluster, this.#client, topics)
  }

  async #end(node: LocalNode, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#away.add(node.id)
    await node.kill(signal)
  }

  /**
   * Moves single-replica partitions to the other node, and changes the others' preferred leader.
   */
  async #moveAll(): Promise<void> {
    this.#isAtHome = !this.#isAtHome
    const { admin } = this.#client
    const place = this.#isAtHome ? lasting : 'n3'
    for (let partition = 0; partition < wandering.partitions; partition += 1) {
      await admin.movePartition(wandering.topic, partition, [place])
    }
    const nodes = this.#isAtHome ? ['n1', 'n2', 'n3'] : ['n2', 'n3', 'n1']
    for (let partition = 0; partition < orders.partitions; partition += 1) {
      await admin.movePartition(orders.topic, partition, nodes)
    }
    await complete(this.cluster, this.#client, topics)
  }

  /** Samples of all nodes that are up; a node that has ended by itself is a problem. */
  async #look(signal: AbortSignal): Promise<void> {
    for (let number = 1; !signal.aborted; number += 1) {
      await pause(sampleEveryMs)
      for (const node of this.cluster.nodes) {
        if (this.#away.has(node.id)) continue
        try {
          const atMs = performance.now() - this.#beganMs
          const memory = number % memoryEverySamples === 0 ? await memoryInUse(node) : {}
          this.samples.push({ node: node.id, atMs, values: { ...usageOf(node), ...memory } })
        } catch (error) {
          if (this.#away.has(node.id)) continue
          if (node.running) throw error
          this.problems.push(`${node.id} has ended by itself: ${node.lastWords().slice(-500)}`)
          return
        }
      }
    }
  }

  /** Waits until the reader has received every record of `passing`. */
  async #followed(): Promise<void> {
    const ends = await this.#client.admin.offsets(passing.topic, { at: 'latest' })
    const sum = ends.reduce((total, { offset }) => total + offset, 0)
    const all = () => this.#follower.records >= sum
    await this.cluster.waitUntil(`all ${sum} records that pass are read`, all, {
      timeoutMs: quietMs,
    })
  }

  /** Deletes what is left of names that were given up. */
  async #sweep(): Promise<void> {
    const { admin } = this.#client
    await this.cluster.waitUntil(
      'topics made again are deleted',
      async () => {
        const left = (await admin.listTopics()).filter(({ topic }) =>
          topic.startsWith(remadePrefix),
        )
        for (const { topic } of left) await admin.deleteTopic(topic)
        return left.length === 0
      },
      { timeoutMs: quietMs, everyMs: 500 },
    )
  }

  /** Returns each node's expected folder count: one per replica, plus one for the metadata. */
  async #foldersExpected(): Promise<ReadonlyMap<string, number>> {
    const counts = new Map(this.cluster.nodes.map(({ id }) => [id, 1]))
    for (const { topic } of await this.#client.admin.listTopics()) {
      const { partitionStates } = await this.cluster.describe(this.#client, topic)
      for (const { node } of partitionStates.flatMap(({ replicas }) => replicas)) {
        counts.set(node, counts.get(node)! + 1)
      }
    }
    return counts
  }
}

function leftOn(node: LocalNode, expected: ReadonlyMap<string, number>): string[] {
  const folders = replicaFolders(node)
  const [trash, open] = [trashOf(node), deletedFilesOpen(node)]
  const count = expected.get(node.id)
  return [
    ...(folders.length === count ? [] : [`${node.id} has ${folders} and not ${count} folders`]),
    ...(trash.length === 0 ? [] : [`${node.id} has not removed ${trash}`]),
    ...(open.length === 0
      ? []
      : [`${node.id} holds ${open.length} deleted files, such as ${open[0]}`]),
  ]
}

/** Metrics of pending work, which must be zero when nobody writes. */
const queues = ['quorate_mesh_queued_bytes', 'quorate_wal_pending_bytes', 'quorate_storage_holes']

async function waitingOn(node: LocalNode): Promise<string[]> {
  const values = await Promise.all(queues.map((name) => node.metric(name)))
  return queues.flatMap((name, at) =>
    values[at] === 0 ? [] : [`${node.id}: ${name} ${values[at]}`],
  )
}

/** Log events that indicate a fault in the node itself. */
const alarming = /^(actor|background|handler)\.failed$|\.halted$|^storage\.damaged$/

function alarmsOf(node: LocalNode): string[] {
  const alarms = node.events().filter(({ event = '' }) => alarming.test(event))
  return alarms.slice(0, 5).map((alarm) => `${node.id}: ${JSON.stringify(alarm)}`)
}
