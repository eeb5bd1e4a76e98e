// A real cluster under load, in which a test damages chosen files between SIGKILL and restart. Unlike `quorate chaos run`,
// it can damage several files and nodes at once, and replaces a node that refuses to start. In the end no acknowledged
// record may be missing and no file damaged.
import { dirname } from 'node:path'
import { keyedRandom, type Random } from '@quorate/actors'
import type { Client } from '@quorate/client'
import {
  equalReplicas,
  hasCheckedItself,
} from '@quorate/laboratory/self-test/processes/cluster-checks'
import type { LocalNode } from 'quorate/laboratory'
import {
  complete,
  type Damage,
  type DamagedRange,
  damageFile,
  type FileKind,
  filesOfKind,
  PlannedCluster,
  RecordedLoad,
  stillDamaged,
} from 'quorate/laboratory'

export interface FileDamage {
  readonly kind: FileKind
  readonly damage: Damage
  /** Which of the files of this kind, as a fraction of their number; default any. */
  readonly which?: number
  /** Chooses only among closed segments. An open one may need no repair, because the WAL can still have its entries. */
  readonly isClosed?: true
}

export interface DamageTarget {
  readonly node: string
  readonly files: readonly FileDamage[]
}

export interface DamageOutcome {
  readonly node: string
  readonly ranges: readonly DamagedRange[]
  readonly outcome: 'ready' | 'ended'
  /** The node's output since it was started. */
  readonly said: string
  /** Ranges of entries it has fetched from other nodes since. */
  readonly repaired: number
}

const partitions = 3
const bulk = { partitions: 2, producers: 1, everyMs: 4, valueBytes: 100_000, inFlightMax: 150 }
const segmentBytes = 4 * 1024 * 1024
const segmentsMin = 4
const fillTimeoutMs = 60_000
/** How long to wait for the preferred leader, which takes over only in a stable cluster. */
const leadTimeoutMs = 60_000
/** Makes a node scrub its files one second after it starts, instead of after a minute. */
const checkedAtOnce = { QUORATE_SCRUB_CYCLE_MS: '1000' }

export class DamagedCluster {
  readonly #cluster: PlannedCluster
  readonly #client: Client
  readonly #load: RecordedLoad
  readonly #bulk: RecordedLoad
  readonly #random: Random
  /** Nodes that need a scrub to find their damage, as a start reads only the newest checkpoint. */
  readonly #toBeChecked = new Set<string>()

  private constructor(cluster: PlannedCluster, client: Client, seed: number) {
    this.#cluster = cluster
    this.#client = client
    this.#load = new RecordedLoad(client, { topic: 'orders', partitions, everyMs: 100 })
    this.#bulk = new RecordedLoad(client, { topic: 'bulk', ...bulk })
    this.#random = keyedRandom(String(seed))
  }

  /** Resolves when every node has files of every kind. */
  static async start(seed: number): Promise<DamagedCluster> {
    const cluster = await PlannedCluster.start()
    try {
      const client = await cluster.connect()
      await client.admin.createTopic('orders', { partitions, replicas: 3 })
      await client.admin.createTopic('bulk', { partitions: 2, replicas: 3, segmentBytes })
      const run = new DamagedCluster(cluster, client, seed)
      await run.#fill()
      return run
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  /** Kills these nodes at the same time, damages their files, and brings them back. */
  async damage(damages: readonly DamageTarget[]): Promise<DamageOutcome[]> {
    const nodes = damages.map(({ node }) => this.#cluster.node(node))
    for (const node of nodes) node.signal('SIGKILL')
    await Promise.all(nodes.map((node) => node.ended()))
    const before = nodes.map((node) => ({
      said: node.lastWords().length,
      repaired: repairsOf(node),
    }))
    const ranges = damages.map(({ files }, index) =>
      files.map((file) => this.#damageOne(nodes[index]!.data, file)),
    )
    for (const { node, files } of damages) {
      if (files.some(({ kind }) => kind === 'checkpoint')) this.#toBeChecked.add(node)
    }
    for (const node of nodes) node.start()
    const outcomes: ('ready' | 'ended')[] = []
    for (const node of nodes) {
      const outcome = await this.#outcome(node)
      outcomes.push(outcome)
      if (outcome === 'ended') await this.#cluster.replaceNode(node.id)
    }
    await complete(this.#cluster, this.#client, ['orders', 'bulk'])
    return nodes.map((node, index) => ({
      node: node.id,
      ranges: ranges[index]!,
      outcome: outcomes[index]!,
      said: node.lastWords().slice(before[index]!.said),
      repaired: repairsOf(node) - before[index]!.repaired,
    }))
  }

  /** Makes the node the leader of the large topic and reads all of it there; gives what is wrong. */
  async readAt(id: string): Promise<string[]> {
    const replicas = [id, ...this.#cluster.others(id).map((other) => other.id)].join(',')
    const all = [...Array(bulk.partitions).keys()]
    for (const partition of all) {
      const words = ['bulk', String(partition), '--replicas', replicas]
      await this.#cluster.command('move-partition', ...words)
    }
    const leads = async (partition: number) =>
      (await this.#cluster.leaderOf(this.#client, 'bulk', partition)).id === id
    const waits = all.map((partition) =>
      this.#cluster.waitUntil(`${id} leads bulk/${partition}`, () => leads(partition), {
        timeoutMs: leadTimeoutMs,
      }),
    )
    await Promise.all(waits)
    return this.#bulk.problems()
  }

  /** Stops the load and the nodes, and returns the problems found in records or files. */
  async finish(): Promise<string[]> {
    await this.#load.stop()
    const problems = [...(await this.#load.problems()), ...(await this.#bulk.problems())]
    for (const topic of ['orders', 'bulk'])
      await equalReplicas(this.#cluster, this.#client, topic, 3)
    const toBeChecked = [...this.#toBeChecked].map((id) => this.#cluster.node(id))
    await Promise.all(toBeChecked.map((node) => this.#check(node)))
    await this.#cluster.stopNodes()
    for (const { id, data } of this.#cluster.nodes) {
      problems.push(...(await stillDamaged(data)).map((line) => `${id}: ${line}`))
    }
    return problems
  }

  stop(): Promise<void> {
    return this.#cluster.stop()
  }

  async #fill(): Promise<void> {
    this.#load.start()
    this.#bulk.start()
    const filled = () =>
      this.#cluster.nodes.every(({ data }) => filesOfKind(data, 'segment').length >= segmentsMin)
    await this.#cluster.waitUntil('all nodes have segments', filled, { timeoutMs: fillTimeoutMs })
    await this.#bulk.stop()
  }

  #damageOne(data: string, { kind, damage, which, isClosed }: FileDamage): DamagedRange {
    const all = filesOfKind(data, kind)
    const hasSuccessor = (file: string, index: number): boolean =>
      dirname(all[index + 1] ?? '') === dirname(file)
    const files = isClosed ? all.filter(hasSuccessor) : all
    const number =
      which === undefined
        ? this.#random.integer('file', files.length)
        : Math.min(files.length - 1, Math.floor(which * files.length))
    return damageFile(data, files[number]!, damage, this.#random)
  }

  /** Restarts the node, and waits until it has scrubbed its files and repaired all entries. */
  async #check(node: LocalNode): Promise<void> {
    await node.kill('SIGTERM')
    const sinceMs = Date.now()
    node.start({ ...node.environment, ...checkedAtOnce })
    await this.#cluster.ready(node)
    const isChecked = () => hasCheckedItself(node, sinceMs)
    await this.#cluster.waitUntil(`${node.id} has checked its files`, isChecked, {
      timeoutMs: 30_000,
    })
  }

  #outcome(node: LocalNode): Promise<'ready' | 'ended'> {
    return this.#cluster.waitUntil(
      `node ${node.id} is ready or has ended`,
      async () => (node.running ? (await node.ready()) && 'ready' : 'ended'),
      { timeoutMs: 30_000 },
    )
  }
}

function repairsOf(node: LocalNode): number {
  return node.events().filter(({ event }) => event === 'storage.repaired').length
}
