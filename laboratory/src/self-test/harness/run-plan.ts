// Runs one fault plan and reports the violations. The cluster forms, a topic is created, and producers send
// while faults are injected. After healing, every send must settle, every partition must accept writes, and
// all records are read back and compared (final-checks.ts). After more damage than a cluster must survive,
// partitions may instead stop and report the damage. A run is bounded in simulated time and in events. The
// same plan always gives the same result and hash. Features add their traffic and checks through the hooks of
// features/feature.ts.

import { metadataKey } from '@quorate/node/storage/log/log-entry'
import { SimulatedCluster, type Trace } from '../../simulator/cluster/cluster.ts'
import { Damages } from '../../simulator/cluster/damage.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import { Faults } from '../faults/faults.ts'
import { type Bridge, bridgeOf, staysAway } from '../faults/healing.ts'
import { isChange, MembershipFaults } from '../faults/membership.ts'
import { NeededNodes } from '../faults/needed-nodes.ts'
import { Operator } from '../faults/operator.ts'
import { allFeatures } from '../features/all-features.ts'
import type {
  Feature,
  FeatureHooks,
  FeatureList,
  OrderedHook,
  Phase,
  RunStep,
} from '../features/feature.ts'
import type { PublishedCounters } from '../features/published-counters.ts'
import { TopicUnderTest } from '../workloads/topic-under-test.ts'
import { Workload } from '../workloads/workload.ts'
import { AbsentNodes, reportWaitMs } from './absent-nodes.ts'
import { FinalChecks, settleMs } from './final-checks.ts'
import { QuietDay } from './quiet-day.ts'
import type { RunResult } from './run-result.ts'
import { TableLimits } from './table-limits.ts'

/** The time limit of each step in which the cluster forms. A cluster that exceeds it has a liveness bug. */
const formMs = 60_000
/**
 * The time within which probes must close a stream whose other end has gone. NATS needs 5 s to give up a machine that
 * is silent or cut off, and a probe may be 1 s away both before and after that.
 */
const orphanMs = 8_000
const orphanPollMs = 100

/** A result lists at most this many violations, because further ones rarely add anything. */
const violationsMax = 10

export function runPlan(plan: Plan, trace?: Trace): RunResult {
  return runWithFeatures(plan, allFeatures, trace)
}

export function runWithFeatures(plan: Plan, features: FeatureList, trace?: Trace): RunResult {
  const tables = new TableLimits(plan)
  try {
    return new Run(plan, features, tables, trace).run()
  } finally {
    tables.restore()
  }
}

class Run {
  readonly #plan: Plan
  readonly #tables: TableLimits
  readonly #cluster: SimulatedCluster
  readonly #damages: Damages
  readonly #faults: Faults
  readonly #workload: Workload
  /** The hooks of the features that take part in the run, in the order of their list. */
  readonly #features = new Map<Feature, FeatureHooks>()
  readonly #first: FeatureList['first']
  readonly #day: QuietDay
  readonly #membership: MembershipFaults
  readonly #operator: Operator
  readonly #absent: AbsentNodes
  readonly #topic: TopicUnderTest
  readonly #violations: string[] = []
  readonly #checks: FinalChecks
  #startMs = 0

  constructor(plan: Plan, features: FeatureList, tables: TableLimits, trace: Trace | undefined) {
    this.#tables = tables
    this.#plan = plan
    this.#cluster = new SimulatedCluster(plan, trace)
    this.#damages = new Damages(this.#cluster, plan.damage ?? 'within')
    this.#workload = new Workload(this.#cluster)
    this.#topic = new TopicUnderTest(this.#cluster, this.#workload.reader)
    this.#membership = new MembershipFaults(this.#cluster, this.#damages, this.#workload.reader)
    const needed = new NeededNodes(this.#cluster, this.#damages)
    this.#operator = new Operator(this.#cluster, this.#damages.atlas, this.#membership, needed)
    this.#first = features.first
    for (const feature of features.all) this.#add(feature)
    // This witness comes last, because some witnesses of features pass nothing on to earlier ones.
    this.#cluster.attach({ witness: needed })
    this.#faults = new Faults(
      this.#cluster,
      this.#damages,
      this.#membership,
      this.#workload,
      this.#hooks(),
    )
    this.#absent = new AbsentNodes({
      cluster: this.#cluster,
      damages: this.#damages,
      faults: this.#faults,
      membership: this.#membership,
      needed,
    })
    this.#day = new QuietDay(this.#cluster, this.#workload.reader, this.#topic)
    this.#checks = new FinalChecks(
      this.#cluster,
      this.#damages,
      this.#workload,
      this.#topic,
      this.#violations,
    )
    this.#cluster.roles.elected = ({ group: shard }) => this.#faults.elected(shard)
    this.#workload.acked = (send) => {
      this.#cluster.copies.acked(send)
      this.#cluster.ledger.acked(send)
    }
  }

  run(): RunResult {
    try {
      this.#runPhases()
    } catch (error) {
      this.#violations.push(`exception: ${error instanceof Error ? error.stack : String(error)}`)
    }
    return this.#result()
  }

  #add(feature: Feature): void {
    const hooks = feature({
      plan: this.#plan,
      cluster: this.#cluster,
      workload: this.#workload,
      damages: this.#damages,
      leaving: this.#membership.leaving,
      earlier: this.#hooks(),
      finishUpgrade: (level) =>
        this.#absent.startForLevel(level) && this.#checks.becomeHealthy(this.#membership),
    })
    if (hooks === undefined) return
    this.#features.set(feature, hooks)
    this.#cluster.attach(hooks)
    this.#startMs = Math.max(this.#startMs, hooks.startMs ?? 0)
  }

  /** Returns the hooks of all features in the run. With `name`, they are in the order for that hook (all-features.ts). */
  #hooks(name?: OrderedHook): FeatureHooks[] {
    const first = (name && this.#first?.[name]) ?? []
    const ordered = new Set([...first, ...this.#features.keys()])
    return [...ordered].flatMap((feature) => this.#features.get(feature) ?? [])
  }

  #areFeaturesReadyFor(step: RunStep): boolean {
    for (const hooks of this.#features.values())
      if (hooks.isReadyFor?.(step) === false) return false
    return true
  }

  #runPhases(): void {
    const first: readonly Phase[] = [
      ['the cluster does not form', () => this.#form()],
      ['faults', () => this.#underFaults()],
      ['sends do not settle after healing', () => this.#settle()],
    ]
    if (!this.#pass(first)) return
    this.#noteUndecidable()
    if (this.#damages.beyond.length > 0) this.#passBeyond()
    else this.#passWithin()
    this.#violations.push(...this.#cluster.violations)
    for (const hooks of this.#hooks()) this.#violations.push(...(hooks.check?.() ?? []))
    for (const hooks of this.#hooks())
      if (this.#violations.length === 0) this.#violations.push(...(hooks.conclude?.() ?? []))
  }

  /** Counts the damage as more than a cluster must survive if a torn write stays undecidable with all its voters running. */
  #noteUndecidable(): void {
    if (this.#damages.beyond.length > 0 || this.#damages.undecidable().length === 0) return
    this.#absent.startForTornWrites([])
    this.#cluster.waitUntil(() => this.#cluster.undecidedTornWrites().length === 0, reportWaitMs)
    this.#damages.beyond.push(...this.#damages.undecidable())
  }

  #passWithin(): void {
    const phases: readonly Phase[] = [
      ['partitions take no writes after healing', () => this.#serve()],
      [
        'the cluster does not become healthy after healing',
        () => this.#checks.becomeHealthy(this.#membership, () => this.#absent.startForMoves()),
      ],
      ...this.#hooks('finish').flatMap(({ finish }) => (finish ? [finish] : [])),
      ['replicas do not become equal after healing', () => this.#checks.becomeEqual()],
      // Retention waits for lagging replicas. Let it finish before everything is read back.
      ['', () => this.#checks.letRetentionEnd()],
      ['replicas do not become equal after retention', () => this.#checks.becomeEqual()],
      ['not everything can be read back after healing', () => this.#checks.readBack()],
    ]
    if (!this.#pass(phases)) return
    // The history and the disks are checked even if one of these phases fails, because they may show the cause.
    this.#pass(this.#hooks().flatMap(({ afterReadBack }) => (afterReadBack ? [afterReadBack] : [])))
    this.#checks.checkHistory()
    this.#checks.checkDisks()
    this.#passQuietDay()
  }

  /**
   * Checks that every partition accepts a write, and checks again if a torn write needs an absent node. That applies to a
   * torn write in any shard, because later phases also need the topics of timers, transactions and Kafka groups.
   */
  #serve(): boolean {
    const serves = this.#checks.serve()
    const stalled = [...this.#checks.stopped].map((each) => this.#cluster.keyOf(each) ?? '')
    return this.#absent.startForTornWrites(stalled) ? this.#checks.serve() : serves
  }

  /**
   * Lets a simulated day pass without traffic or faults, and checks for leaks. It does nothing if the run has
   * already failed, or if the fault plan does not accelerate the wall clock.
   */
  #passQuietDay(): void {
    if (this.#plan.settings.calendarSpeed === undefined || this.#violations.length > 0) return
    this.#cluster.trace('phase', { name: 'a quiet day' })
    this.#violations.push(...this.#day.pass())
  }

  /**
   * Runs the checks that apply after more damage than a cluster must survive. Partitions that still serve
   * must return every record, and the others must report what they lack.
   */
  #passBeyond(): void {
    const phases: readonly Phase[] = [
      ['', () => this.#checks.serve() || true],
      ['damage that stops partitions is not reported', () => this.#checks.checkReports()],
      // If retention deleted records during a read, the reader would seem to have skipped them.
      ['', () => this.#checks.letRetentionEnd()],
      ['', () => this.#checks.findStarts() || true],
      ['', () => this.#checks.checkLost()],
      // Retention has continued, so the final read needs the new start offsets.
      ['', () => this.#checks.letRetentionEnd()],
      ['', () => this.#checks.findStarts() || true],
      ['not everything that is served can be read', () => this.#checks.readBack()],
    ]
    if (this.#pass(phases)) this.#checks.checkHistory()
  }

  /** Runs the phases in order. Returns false as soon as one fails or causes a violation. */
  #pass(phases: readonly Phase[]): boolean {
    for (const [name, phase] of phases) {
      this.#cluster.trace('phase', { name })
      const outcome = phase()
      if (typeof outcome !== 'boolean') this.#violations.push(...outcome)
      this.#violations.push(...this.#cluster.violations)
      if (outcome === false && this.#violations.length === 0) this.#violations.push(name)
      if (this.#violations.length > 0) return false
    }
    return true
  }

  #form(): boolean {
    const { partitions } = this.#plan.workload
    if (this.#startMs > 0) this.#cluster.simulation.runUntil(this.#startMs)
    this.#cluster.start()
    this.#workload.connect()
    const { clients, reader } = this.#workload
    // The condition runs after every event, so this list is built outside it.
    const everybody = [...clients, reader]
    const connected = () =>
      everybody.every((client) => client.connected) && this.#areFeaturesReadyFor('topic')
    if (!this.#cluster.waitUntil(connected, formMs)) return false
    this.#topic.create()
    for (const hooks of this.#hooks()) hooks.createTopics?.()
    const all = Array.from({ length: partitions }, (_, partition) => partition)
    const led = () =>
      this.#cluster.topic !== undefined &&
      this.#areFeaturesReadyFor('traffic') &&
      all.every((partition) => this.#cluster.leaderOf(partition) !== undefined)
    if (!this.#cluster.waitUntil(led, formMs)) return false
    return this.#hooks('prepare').every((hooks) => hooks.prepare?.() ?? true)
  }

  #underFaults(): boolean {
    const { durationMs } = this.#plan.workload
    this.#faults.schedule(this.#plan.steps)
    this.#workload.start()
    for (const hooks of this.#hooks()) hooks.start?.()
    if (this.#plan.settings.calendarSpeed !== undefined) this.#day.begin()
    if (this.#plan.steps.some(({ fault }) => isChange(fault))) this.#topic.follow()
    this.#cluster.waitUntil(() => false, durationMs)
    for (const hooks of this.#hooks('stop')) hooks.stop?.()
    this.#workload.stopSending()
    return true
  }

  #settle(): boolean {
    const away = this.#chooseAway()
    this.#cluster.away = away
    this.#faults.healAll(away, this.#chooseBridge(away))
    if (this.#damages.beyond.length === 0) this.#operator.begin()
    const lasting = this.#faults.lasting(away)
    this.#violations.push(...lasting.map((what) => `after healing ${what}`))
    this.#cluster.probes.stop()
    this.#tables.healed()
    for (const hooks of this.#hooks()) hooks.healed?.()
    this.#closeOrphans()
    const { deliveryTimeoutMs } = this.#plan.settings
    const settled = () =>
      this.#workload.unsettled === 0 && this.#areFeaturesReadyFor('checks') && this.#membership.idle
    const withinMs = deliveryTimeoutMs + settleMs
    const wait = () => this.#cluster.waitUntil(settled, withinMs)
    // Sends time out, but requests that change the metadata are repeated until the metadata log has a leader.
    return wait() || (this.#absent.startForTornWrites([metadataKey]) && wait())
  }

  /** Waits until every stream that has lost its other end has closed, and reports those that stay open. */
  #closeOrphans(): void {
    const { fabric } = this.#cluster
    if (fabric === undefined) return
    let orphans = fabric.ledger.orphans
    for (let waitedMs = 0; waitedMs < orphanMs && orphans.length > 0; waitedMs += orphanPollMs) {
      this.#cluster.waitUntil(() => false, orphanPollMs)
      if (this.#cluster.violated) return
      orphans = fabric.ledger.orphans.filter((end) => orphans.includes(end))
    }
    for (const { host } of orphans) {
      this.#violations.push(`a stream at ${host} stays open after its other end has gone`)
    }
  }

  #chooseAway(): ReadonlySet<string> {
    const { nodeNames: nodes, simulation } = this.#cluster
    const { heal = 'all' } = this.#plan
    const { atlas, beyond } = this.#damages
    // After more damage than a cluster must survive, all nodes come back so that they can report it.
    if (beyond.length > 0) return new Set()
    if (heal !== 'all') this.#damages.scanDisks()
    const returns = (node: string) => this.#membership.waits(node)
    const leader = this.#cluster.leaderOf(0)
    const { random } = simulation
    const away = staysAway({ nodes, heal, atlas, returns, random, leader })
    simulation.note(`away ${[...away].join()}`)
    this.#cluster.trace('away', { nodes: [...away] })
    return away
  }

  /**
   * Chooses an absent node that runs with a link to only one peer, if the fault plan asks for that. The topic
   * must have five replicas, because otherwise those two nodes could be its majority. They can be a majority of
   * `$kafka`, which has three replicas. If the bridged node leads that topic, it must hand the leadership over.
   */
  #chooseBridge(away: ReadonlySet<string>): Bridge | undefined {
    const { heal, workload } = this.#plan
    if (heal !== 'bridge' || workload.replicas !== 5) return undefined
    const { nodeNames: nodes } = this.#cluster
    const { atlas } = this.#damages
    const leader = this.#cluster.leaderOf(0)
    const bridge = bridgeOf({ nodes, leader }, away, (node) => !atlas.out.has(node))
    if (bridge === undefined) return undefined
    this.#cluster.simulation.note(`bridge ${bridge.node} ${bridge.peer}`)
    this.#cluster.trace('bridge', bridge)
    return bridge
  }

  #result(): RunResult {
    const { history, sends, starts } = this.#workload
    const { simulation, network, nodes, roles, copies, exits, probes } = this.#cluster
    const disks = nodes.map(({ disk }) => disk.counters)
    const count = (outcome: string) => sends.filter((send) => send.outcome === outcome).length
    const counters: PublishedCounters = Object.assign(
      {},
      ...this.#hooks().map((hooks) => hooks.counters?.()),
    )
    const violations = [...new Set(this.#violations)]
    return {
      violations: violations.slice(0, violationsMax),
      hash: simulation.hash,
      simulatedMs: simulation.nowMs - this.#startMs,
      events: simulation.events,
      acked: count('acked'),
      unknown: count('unknown'),
      notApplied: count('not-applied'),
      elections: roles.elections,
      applied: this.#faults.applied,
      network: network.counters,
      disks: {
        stalled: disks.reduce((sum, { stalled }) => sum + stalled, 0),
        full: disks.reduce((sum, { full }) => sum + full, 0),
      },
      damages: this.#damages.counts(),
      beyond: this.#damages.beyond.length,
      away: this.#cluster.away.size,
      stopped: this.#checks.stopped.size,
      lost: this.#damages.lost.length,
      changes: this.#membership.agreed,
      recoveries: this.#cluster.recoveries,
      copiesChecked: copies.checked,
      exits,
      coverage: probes.coverage,
      retired: [...starts.values()].reduce((sum, start) => sum + start, 0),
      ...counters,
      ...(this.#cluster.fabric && { fabric: this.#cluster.fabric.tally }),
      history,
    }
  }
}
