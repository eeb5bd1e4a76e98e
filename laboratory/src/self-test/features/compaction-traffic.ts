// Runs the compacted topic of a fault plan, in the original cluster and in those that are restored from it. The topic has
// one partition with small segments, so that passes happen during the faults. table-clients.ts has its clients.
import { replayPartition } from '@quorate/backup/replay/replay'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { topicOptions } from '@quorate/protocol/private'
import { TableLedger, type TableRules, tableStepOf } from '../../simulator/checkers/table-ledger.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { CompactionWitness } from '../../simulator/cluster/compaction-witness.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import { compactedTopicName, type PlanCompaction } from '../../simulator/plan/plan-compaction.ts'
import type { BackupImage } from '../checkers/backup-image.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'
import { createOwnTopic } from './own-topic.ts'
import { TableClients } from './table-clients.ts'
import { TableLoaders } from './table-loaders.ts'

const topic = compactedTopicName
const callOptions = { deadlineMs: 5_000, repeatable: true }
const askAgainMs = 500
/** The time that a healthy cluster gets for each step. */
const stepMs = 120_000
/** A reader pauses for this many of the writers' intervals before it starts over. */
const readerSlowdown = 3
/** A restored cluster gets this many sends, which are enough for a pass. */
const restoredSends = 10
/** The tolerance for ages. A leader measures them by the cluster time, but the ledger by the append times. */
const clockSlackMs = 100
const countedEvents = new Set(['snapshot.installed', 'storage.repaired', 'raft.leader-elected'])

export const compactionFeature: Feature = ({ plan, cluster, workload }) =>
  plan.compaction && new CompactionTraffic(cluster, plan.compaction, workload)

export class CompactionTraffic implements FeatureHooks {
  readonly witness: CompactionWitness
  readonly finish: Phase = ['the compacted topic', () => this.#finish()]
  /** Counts the passes, the removed records, the reads, and the recoveries of replicas. */
  readonly #tally: Record<string, number> = {}
  readonly #cluster: SimulatedCluster
  readonly #plan: PlanCompaction
  readonly #workload: Workload
  readonly #ledger: TableLedger
  readonly #clients: TableClients
  readonly #loaders: TableLoaders | undefined
  /** Whether a group consumes the topic. None does in a plan with `groups`, whose checkers expect no other group. */
  readonly #hasGroup: boolean
  #isCalm = false
  #runningReaders = 0
  #openAlterations = 0

  readonly #count = (what: string): void => {
    this.#tally[what] = (this.#tally[what] ?? 0) + 1
  }

  constructor(cluster: SimulatedCluster, plan: PlanCompaction, workload: Workload) {
    this.witness = cluster.witness(CompactionWitness)
    this.#cluster = cluster
    this.#plan = plan
    this.#workload = workload
    this.#hasGroup = plan.group === 1 && cluster.plan.groups === undefined
    this.#ledger = ledgerOf(cluster, rulesOf(plan, hasTrueClocks(cluster.plan)), this.#count)
    this.#clients = new TableClients(cluster, this.#ledger, workload.reader, this.#count)
    if (plan.newGroups === 1 && cluster.plan.groups === undefined)
      this.#loaders = new TableLoaders(cluster, this.#ledger, workload.reader, this.#count)
    this.witness.ledger = this.#ledger
    this.witness.onEvent = (event) => {
      if (this.#ledger.end > 0 && countedEvents.has(event)) this.#count(event)
    }
  }

  /** Creates the topic, and starts its group. Returns false if that fails. */
  prepare(): boolean {
    const { plan } = this.#cluster
    const { reader } = this.#workload
    const { deleteRetentionMs, segmentMs, lagMs, retentionMs } = this.#plan
    const body = {
      ...{ partitions: 1, replicas: plan.workload.replicas, cleanupPolicy: this.#policy },
      ...{ segmentBytes: topicOptions.segmentBytes.min, segmentMs, deleteRetentionMs },
      ...{ minCompactionLagMs: lagMs, retentionMs: retentionMs || -1 },
    }
    createOwnTopic(reader, { topic, body }, (topicId) => {
      this.witness.topicId = topicId
    })
    if (!this.#cluster.waitUntil(() => this.witness.topicId !== undefined, stepMs)) return false
    if (!this.#hasGroup) return true
    let hasJoined = false
    this.#clients.consume(() => {
      hasJoined = true
    })
    return this.#cluster.waitUntil(() => hasJoined, stepMs)
  }

  start(): void {
    const { clients, restartListeners, reader } = this.#workload
    const { durationMs } = this.#cluster.plan.workload
    for (const client of clients) this.#sendFrom(client)
    restartListeners.push((client) => this.#sendFrom(client))
    let reads = 0
    const deletes = this.#plan.deletes === 1 && this.#plan.retentionMs > 0
    const deletesNow = (): boolean => deletes && ++reads % 3 === 0
    this.#readAgainAndAgain((done) => this.#clients.readNatively(0, done))
    this.#readAgainAndAgain((done) => this.#clients.readByKafka(0, deletesNow(), done))
    if (this.#loaders !== undefined) {
      this.#readAgainAndAgain((done) => {
        this.#loaders?.load()
        done()
      })
    }
    if (this.#plan.alters === 0) return
    const thirdMs = Math.floor(durationMs / 3)
    const alterBack = (): void =>
      void reader.host.setTimer(() => this.#alter(this.#policy), thirdMs)
    this.#openAlterations = 2
    reader.host.setTimer(() => this.#alter('delete', alterBack), thirdMs)
  }

  stop(): void {
    this.#isCalm = true
    if (this.#ledger.steps.some(({ keeps }) => keeps.length > 0))
      this.#count('plans with passes under faults')
  }

  counters(): FeatureCounters {
    return { compaction: this.#tally }
  }

  /** Checks that the healed cluster compacts what is due and serves exactly the table. It reports to `alarms`. */
  #finish(): boolean {
    const [cluster, ledger, clients] = [this.#cluster, this.#ledger, this.#clients]
    const { segmentMs, retentionMs } = this.#plan
    const isIdle = (): boolean => this.#runningReaders + this.#openAlterations === 0
    expectSoon(cluster, isIdle, 'a reader or an alteration does not end')
    if (this.#loaders !== undefined) {
      awaitLoad(cluster, this.#loaders)
      this.#loaders.deleteAgain()
      awaitLoad(cluster, this.#loaders)
    }
    const written = ledger.nextOffset
    if (this.#hasGroup) {
      // Retention may delete records before the group's cursor exists.
      const due = ledger.steps
        .flatMap(({ added }) => added)
        .filter(({ offset }) => retentionMs === 0 || offset >= ledger.floor)
      const isDone = (): boolean => due.every(({ offset }) => clients.handled.has(offset))
      if (expectSoon(cluster, isDone, 'the native group misses a record'))
        this.#count('groups that got every record')
    }
    if (segmentMs < stepMs / 2 && hasTrueClocks(cluster.plan)) {
      const isCovered = (): boolean => Math.max(ledger.end, ledger.floor) >= written
      expectSoon(cluster, isCovered, `no pass reaches the offset ${written}`)
    }
    readExactly(cluster, ledger, clients)
    if (this.#loaders !== undefined) loadOnce(cluster, this.#loaders)
    clients.close()
    // Stop checking entries, because the later checks of an operator's mistake make the log diverge on purpose.
    if (cluster.plan.mistake !== undefined) this.witness.ledger = undefined
    return !cluster.violated
  }

  /**
   * Sets up the ledger for a restored cluster that has not started yet. Returns a function that reads the table there,
   * writes enough for a pass, and reads it again.
   */
  restoreInto(cluster: SimulatedCluster, { backup, partitions }: BackupImage): () => void {
    const { topicId } = this.witness
    const image =
      topicId === undefined ? undefined : partitions.get(shardKey({ topicId, partition: 0 }))
    if (image === undefined) return () => {}
    // Do not check ages, because a restore shifts the times in the log.
    const ledger = ledgerOf(cluster, rulesOf(this.#plan, false), () => {})
    ledger.deletedBelow = this.#ledger.deletedBelow
    for (const step of this.#ledger.steps)
      if (step.index <= image.shard.start.index) ledger.apply(step)
    // A salvaged log may end with entries that the old cluster has never committed.
    replayPartition(backup, image, { entry: (entry) => ledger.apply(tableStepOf(entry)) })
    if (ledger.end > 0) this.#count('restores with survivors')
    Object.assign(cluster.witness(CompactionWitness), { topicId, ledger })
    return () => {
      const machine = new SimulatedClient('table', cluster)
      const clients = new TableClients(cluster, ledger, machine, () => {})
      const { nextOffset } = ledger
      machine.connect()
      expectSoon(cluster, () => machine.connected, 'no client can connect')
      readExactly(cluster, ledger, clients)
      const send = clients.writerIn(machine, stepMs)
      for (let sends = 0; sends < restoredSends; sends += 1) {
        send()
        expectSoon(cluster, () => clients.unsettled === 0, 'sends do not settle')
      }
      readExactly(cluster, ledger, clients)
      if (this.#loaders !== undefined) {
        const count = (what: string): void => this.#count(`${what} after a restore`)
        loadOnce(cluster, new TableLoaders(cluster, ledger, machine, count))
      }
      clients.close()
      if (ledger.end > nextOffset) this.#count('passes across a gap')
    }
  }

  get #policy(): string {
    return this.#plan.retentionMs > 0 ? 'compact,delete' : 'compact'
  }

  #alter(cleanupPolicy: string, done?: () => void): void {
    const { reader } = this.#workload
    reader.call('alter', topic, { cleanupPolicy, force: true }, callOptions, (_reply, error) => {
      if (error !== undefined) {
        reader.host.setTimer(() => this.#alter(cleanupPolicy, done), askAgainMs)
        return
      }
      this.#openAlterations -= 1
      this.#count('alterations')
      done?.()
    })
  }

  #sendFrom(client: SimulatedClient): void {
    const send = this.#clients.writerIn(client, this.#cluster.plan.settings.deliveryTimeoutMs)
    const next = (): void => {
      if (this.#isCalm) return
      send()
      client.host.setTimer(next, this.#plan.everyMs)
    }
    next()
  }

  #readAgainAndAgain(read: (done: () => void) => void): void {
    const { host } = this.#workload.reader
    const next = (): void => {
      if (this.#isCalm) return
      this.#runningReaders += 1
      read(() => {
        this.#runningReaders -= 1
        host.setTimer(next, readerSlowdown * this.#plan.everyMs)
      })
    }
    next()
  }
}

export function hasTrueClocks({ settings, steps }: Plan): boolean {
  return (
    settings.calendarSpeed === undefined && !steps.some(({ fault }) => fault.endsWith('-clock'))
  )
}

function rulesOf(plan: PlanCompaction, checksAges: boolean): TableRules {
  const atLeast = (ageMs: number): number => (checksAges ? Math.max(0, ageMs - clockSlackMs) : 0)
  return {
    deleteRetentionMs: atLeast(plan.deleteRetentionMs),
    lagMs: atLeast(plan.lagMs),
    retentionMs: plan.retentionMs === 0 ? Infinity : atLeast(plan.retentionMs),
  }
}

function ledgerOf(
  cluster: SimulatedCluster,
  rules: TableRules,
  count: (what: string) => void,
): TableLedger {
  return new TableLedger(
    rules,
    (text) => cluster.alarms.push(`in the compacted topic, ${text}`),
    count,
  )
}

function expectSoon(cluster: SimulatedCluster, condition: () => boolean, failure: string): boolean {
  const holds = cluster.waitUntil(condition, stepMs)
  if (!holds && !cluster.violated) cluster.alarms.push(`in the compacted topic, ${failure}`)
  return holds
}

function awaitLoad(cluster: SimulatedCluster, loaders: TableLoaders): void {
  expectSoon(cluster, () => !loaders.isLoading, 'a new group does not reach the end')
}

function loadOnce(cluster: SimulatedCluster, loaders: TableLoaders): void {
  loaders.load()
  awaitLoad(cluster, loaders)
}

/** Reads the table with both protocols. Neither reader may receive a record that was removed before it began. */
function readExactly(cluster: SimulatedCluster, ledger: TableLedger, clients: TableClients): void {
  let open = 2
  const repeat = (read: (done: (isWhole: boolean) => void) => void): void =>
    read((isWhole) => {
      if (isWhole) open -= 1
      else clients.later(() => repeat(read))
    })
  repeat((done) => clients.readNatively(ledger.index, done))
  repeat((done) => clients.readByKafka(ledger.index, false, done))
  expectSoon(cluster, () => open === 0, 'a reader does not reach the end')
}
