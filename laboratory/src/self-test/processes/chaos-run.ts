// Orchestrates one chaos run on real processes. It starts a cluster behind proxies, puts it under
// load (chaos-load.ts) and carries out a fault plan (process-faults.ts). Then it ends all faults,
// waits for the cluster to recover, reads everything back, and checks the history, the replicas and
// the files. A soak test adds further work (soak-load.ts), watches the nodes' resources (soak-usage.ts), and checks
// that they clean up (soak-leftovers.ts).
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { keyedRandom } from '@quorate/actors'
import type { Client } from '@quorate/client'
import { checkHistory } from '../../simulator/checkers/check-history.ts'
import type { HistoryRecorder } from '../../simulator/history/recorder.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import { faultWords } from './applicable-faults.ts'
import type { ChaosFabric } from './chaos-fabric.ts'
import { ChaosLoad } from './chaos-load.ts'
import { type ChaosRunProgress, type ChaosRunReport, chaosReport } from './chaos-report.ts'
import { complete, equalReplicas, mustBeComplete, stillDamaged } from './cluster-checks.ts'
import { ObservedCluster } from './cluster-view.ts'
import { DiskFaults, SmallDisk } from './disk-faults.ts'
import { type DamageableCluster, FileFaults } from './file-faults.ts'
import { LinkFaults } from './link-faults.ts'
import { readyTimeoutMs, temporaryFolder } from './local-cluster.ts'
import type { LocalNode } from './local-node.ts'
import { NodeKeeper } from './node-keeper.ts'
import { scrape } from './node-metrics.ts'
import { adminCredentialsIn, PlannedCluster } from './planned-cluster.ts'
import { type AppliedFault, ProcessFaults } from './process-faults.ts'
import { type ProcessReport, processReport } from './process-report.ts'
import { loggedFailures, untilCleanedUp } from './soak-leftovers.ts'
import { SoakLoad, soakRetention, soakTopics } from './soak-load.ts'
import { growthOf, type SoakUsage, UsageSampler } from './soak-usage.ts'

export interface ChaosRunOptions {
  readonly plan: Plan
  /** The number of records to send per second. */
  readonly rate: number
  /** Whether each node gets its own small disk, which a fault can fill. */
  readonly disks: boolean
  /** Starts the fabric over which the nodes run, with its files in `folder`. By default they have direct links. */
  readonly fabric?: ((folder: string, nodes: readonly string[]) => Promise<ChaosFabric>) | undefined
  /** Whether the run is a soak test. It then needs kcat, and cannot have a fabric. */
  readonly soak?: boolean
  /** Whether to keep the directory with the data and logs after the run. */
  readonly keep: boolean
  /** Whether to describe the run for an HTML report. */
  readonly page: boolean
  /** When this signal aborts, the faults end early. The cluster is then healed and checked as usual. */
  readonly signal: AbortSignal
  readonly told: (struck: AppliedFault) => void
}

export interface ChaosOutcome {
  readonly report: ChaosRunReport
  readonly history: HistoryRecorder
  /** The directory with the data and logs, if they were kept. */
  readonly folder: string | undefined
  /** The contents of the HTML report, if one was requested. */
  readonly page: ProcessReport | undefined
}

const topic = 'chaos'
const mebibyte = 1024 * 1024
const diskReserveBytes = 32 * mebibyte
/** The disk space that a node needs apart from its records: its WAL files, plus headroom above the disk reserve. */
const diskBaseBytes = 640 * mebibyte
/** The disk space that a record takes in the WAL and a segment, apart from its value. */
const recordOverheadBytes = 400
/** Nodes scrub often, so that they soon find damage that they did not notice at startup. */
const scrubCycleMs = { usual: 3_000, soak: 20_000 }
/** The disks of a soak test have room for the records of this period, which is several times its retention. */
const soakStoredMs = 15 * 60_000
const serveTimeoutMs = 60_000
const repairTimeoutMs = 60_000

export class ChaosRun {
  readonly #options: ChaosRunOptions
  readonly #folder = temporaryFolder('chaos')
  readonly #disks = new Map<string, SmallDisk>()
  readonly #problems: string[] = []
  #cluster: PlannedCluster | undefined
  #fabric: ChaosFabric | undefined
  #load: ChaosLoad | undefined
  #soak: SoakLoad | undefined
  #faults: ProcessFaults | undefined
  #keeper: NodeKeeper | undefined
  #phase: ChaosRunProgress['phase'] = 'starting'
  #loadedMs = 0

  /**
   * Deletes the run's directory. It is also an exit handler, in case this process exits early. Nodes and
   * mounts have their own exit handlers.
   */
  readonly #removeFolder = () => rmSync(this.#folder, { recursive: true, force: true })

  constructor(options: ChaosRunOptions) {
    this.#options = options
    if (!options.keep) process.once('exit', this.#removeFolder)
  }

  /** Resolves when everything that the run started has ended. Rejects if the cluster fails to start. */
  async run(): Promise<ChaosOutcome> {
    const startedMs = performance.now()
    try {
      const cluster = await this.#start()
      const client = await cluster.connect()
      const parts = await this.#carryOut(cluster, client)
      await this.#judge(cluster, client, parts)
      const judgedMs = performance.now()
      this.#phase = 'stopping'
      await cluster.stopNodes()
      for (const { id, data } of cluster.nodes) {
        const found = await stillDamaged(data)
        this.#problems.push(...found.map((line) => `the disk of ${id} has damage: ${line}`))
      }
      const outcome = this.#outcome(parts, performance.now() - startedMs)
      const { report: summary, history } = outcome
      const times = { loadedMs: this.#loadedMs, healedMs: parts.healedMs, judgedMs }
      const run = {
        summary,
        history,
        nodes: this.#processesOf(cluster),
        topicId: parts.load.topicId,
        changes: parts.keeper.changes,
        ...times,
      }
      return { ...outcome, page: this.#options.page ? processReport(run) : undefined }
    } finally {
      await this.#clean()
    }
  }

  get progress(): ChaosRunProgress {
    const { acked = 0, unknown = 0 } = this.#load?.producers ?? {}
    const nodes = this.#cluster?.nodes ?? []
    return {
      phase: this.#phase,
      elapsedMs: this.#loadedMs === 0 ? 0 : performance.now() - this.#loadedMs,
      acked,
      unknown,
      faults: this.#faults?.struck.length ?? 0,
      active: this.#faults?.active ?? 0,
      nodesUp: nodes.filter(({ running }) => running).length,
      nodes: nodes.length,
      violations:
        (this.#load?.log.contradictions ?? 0) +
        this.#problems.length +
        (this.#soak?.problems.length ?? 0),
    }
  }

  async #start(): Promise<PlannedCluster> {
    const { plan, rate, disks, fabric, soak = false } = this.#options
    const records = (rate * (soak ? soakStoredMs : plan.workload.durationMs)) / 1000
    const recordsBytes = records * (plan.workload.valueBytes + recordOverheadBytes)
    const sizeBytes = Math.ceil(diskBaseBytes + recordsBytes)
    for (let number = 1; disks && number <= plan.nodes; number += 1) {
      const disk = new SmallDisk(join(this.#folder, 'disks', `n${number}`), sizeBytes)
      this.#disks.set(`n${number}`, disk)
    }
    const ids = Array.from({ length: plan.nodes }, (_unused, index) => `n${index + 1}`)
    this.#fabric = await fabric?.(this.#folder, ids)
    const cluster = await PlannedCluster.format({
      nodes: plan.nodes,
      ...(this.#fabric === undefined ? { proxies: true } : { fabric: this.#fabric }),
      folder: this.#folder,
      dataOf: (id) => join(this.#disks.get(id)?.folder ?? this.#folder, id),
      secure: soak,
      kafka: soak,
      arguments: [
        ...['--scrub-cycle-ms', String(scrubCycleMs[soak ? 'soak' : 'usual'])],
        ...['--scrub-bytes-per-second', String(64 * mebibyte)],
        ...['--disk-reserve-bytes', String(diskReserveBytes)],
      ],
    })
    this.#cluster = cluster
    for (const node of cluster.nodes) node.start()
    if (this.#fabric?.enter === undefined) {
      for (const node of cluster.nodes) await cluster.ready(node)
    } else {
      // These nodes have no HTTP port, so only a client can tell when they are ready.
      const patient = { timeoutMs: readyTimeoutMs, everyMs: 200 }
      const client = await cluster.waitUntil('a node answers', () => cluster.connect(), patient)
      await complete(cluster, client, [])
    }
    return cluster
  }

  get #topics(): string[] {
    return [topic, ...(this.#options.soak ? soakTopics : [])]
  }

  #processesOf(cluster: PlannedCluster): LocalNode[] {
    return [...cluster.nodes, ...(this.#fabric?.servers ?? [])]
  }

  /** Runs the load and the faults until the time is up, and then undoes all faults. */
  async #carryOut(cluster: PlannedCluster, client: Client): Promise<Parts> {
    const { plan, rate, signal, told, soak } = this.#options
    const random = keyedRandom(`chaos/${plan.seed}`)
    const { partitions, replicas, producers, valueBytes } = plan.workload
    const shape = { topic, partitions, replicas, rate, producers, valueBytes, seed: plan.seed }
    const load = await ChaosLoad.create(cluster, {
      ...shape,
      expiry: soak ? soakRetention : undefined,
    })
    this.#load = load
    this.#soak = soak ? await SoakLoad.create(cluster, client) : undefined
    const credentials = soak ? adminCredentialsIn(cluster.folder) : undefined
    const disks = new DiskFaults(this.#disks, random)
    const keeper = new NodeKeeper(this.#processesOf(cluster), disks)
    this.#keeper = keeper
    const view = new ObservedCluster(cluster, client, topic)
    const damageable: DamageableCluster = {
      node: (id) => {
        const node = cluster.node(id)
        const metric = async (name: string) => (await scrape(node.http, credentials))(name)
        return { data: node.data, ended: () => node.ended(), metric }
      },
      mustBeWhole: () => mustBeComplete(cluster, client, this.#topics),
      damageCount: async (id) => {
        const { nodes } = await client.admin.clusterStatus()
        const found = nodes.find(({ node }) => node === id)
        return found?.up === true ? found.damageCount : undefined
      },
    }
    const files = new FileFaults(damageable, keeper, random)
    const fabric = this.#fabric
    const links = new LinkFaults(cluster, random, fabric)
    const faults = new ProcessFaults({ view, keeper, links, files, disks, fabric, told })
    this.#faults = faults
    await view.start()
    await this.#soak?.start()
    keeper.start()
    load.start()
    this.#loadedMs = performance.now()
    this.#phase = 'faults'
    faults.schedule(plan.steps)
    const { durationMs } = plan.workload
    const sampler =
      credentials === undefined
        ? undefined
        : new UsageSampler(cluster.nodes, credentials, durationMs)
    await timeOrSignal(durationMs, signal)
    const usage = sampler?.stop()
    this.#phase = 'healing'
    await faults.heal()
    const healedMs = performance.now()
    await view.stop()
    return { load, keeper, files, faults, healedMs, usage }
  }

  async #judge(
    cluster: PlannedCluster,
    client: Client,
    { load, keeper, files, faults, usage }: Parts,
  ): Promise<void> {
    const problem = (error: unknown): void => void this.#problems.push(String(error))
    await complete(cluster, client, this.#topics).catch(problem)
    // The load is still running, and a recovered cluster must accept it in every partition.
    const wholeMs = performance.now()
    const served = () => load.producers.servedSince(wholeMs)
    await cluster
      .waitUntil('all partitions take writes', served, { timeoutMs: serveTimeoutMs })
      .catch(problem)
    this.#phase = 'reading'
    await load.finish().catch(problem)
    await this.#soak?.finish().catch(problem)
    await this.#soak?.close()
    if (usage !== undefined) {
      const nodes = cluster.nodes.map(({ id }) => id)
      const restarted = keeper.changes.map(({ node }) => node)
      this.#problems.push(...growthOf(usage, nodes, restarted))
    }
    const repaired = () => files.isRepaired()
    await cluster
      .waitUntil('all damage is repaired', repaired, { timeoutMs: repairTimeoutMs })
      .catch(problem)
    for (const name of this.#topics) {
      const replicas = name === topic ? this.#options.plan.workload.replicas : 3
      await equalReplicas(cluster, client, name, replicas).catch(problem)
    }
    if (this.#options.soak) {
      await untilCleanedUp(cluster, client, adminCredentialsIn(cluster.folder)).catch(problem)
      const diskFaults: readonly string[] = [...faultWords.damage, ...faultWords['disk-full']]
      const harmed = faults.struck.flatMap(({ fault, nodes }) =>
        diskFaults.includes(fault) ? nodes : [],
      )
      for (const node of cluster.nodes)
        this.#problems.push(...loggedFailures(node, harmed.includes(node.id)))
    }
    keeper.stop()
  }

  #outcome(
    { load, keeper, files, faults, healedMs, usage }: Parts,
    wallMs: number,
  ): Omit<ChaosOutcome, 'page'> {
    const { plan, rate, keep } = this.#options
    const report = chaosReport({
      plan,
      rate,
      wallMs,
      loadMs: healedMs - this.#loadedMs,
      load,
      ownEnds: keeper.ownEnds,
      damaged: files.ranges,
      struck: faults.struck,
      skipped: faults.skipped,
      problems: [...this.#problems, ...(this.#soak?.problems ?? [])],
      anomalies: checkHistory(load.history),
    })
    const soak = usage && this.#soak && { soak: { calls: this.#soak.calls, ...usage } }
    return {
      report: { ...report, ...soak },
      history: load.history,
      folder: keep ? this.#folder : undefined,
    }
  }

  /** Stops the nodes and removes their disks, however the run ended. */
  async #clean(): Promise<void> {
    this.#keeper?.stop()
    await this.#soak?.close()
    await this.#cluster?.stopNodes()
    await this.#fabric?.stop()
    for (const [id, disk] of this.#disks) {
      if (this.#options.keep)
        cpSync(disk.folder, join(this.#folder, `data-${id}`), { recursive: true })
      disk.remove()
    }
    process.off('exit', this.#removeFolder)
    if (!this.#options.keep) this.#removeFolder()
  }
}

interface Parts {
  readonly load: ChaosLoad
  readonly keeper: NodeKeeper
  readonly files: FileFaults
  readonly faults: ProcessFaults
  /** When all faults were undone, by `performance.now()`. */
  readonly healedMs: number
  readonly usage: SoakUsage | undefined
}

function timeOrSignal(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms)
    const end = () => {
      clearTimeout(timer)
      resolve()
    }
    if (signal.aborted) end()
    else signal.addEventListener('abort', end, { once: true })
  })
}
