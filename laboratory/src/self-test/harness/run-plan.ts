// Runs one fault plan and reports the violations. The cluster forms, a topic is created, and producers send
// while faults are injected. After healing, every send must settle, every partition must accept writes, and
// all records are read back and compared (final-checks.ts). After more damage than a cluster must survive,
// partitions may instead stop and report the damage. A run is bounded in simulated time and in events. The
// same plan always gives the same result and hash.

import { metadataKey } from '@quorate/node/storage/log/log-entry'
import { timersLevel } from '@quorate/protocol/private'
import { SimulatedCluster, type Trace } from '../../simulator/cluster/cluster.ts'
import { Damages } from '../../simulator/cluster/damage.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import { Faults } from '../faults/faults.ts'
import { type Bridge, bridgeOf, shardsWaiting, staysAway } from '../faults/healing.ts'
import { isChange, MembershipFaults } from '../faults/membership.ts'
import { Operator } from '../faults/operator.ts'
import { SimulatedBackups } from '../features/backup-run.ts'
import { CombinedTraffic } from '../features/combined-traffic.ts'
import { CompactionTraffic } from '../features/compaction-traffic.ts'
import { CoreTraffic } from '../features/core-traffic.ts'
import { GroupTraffic } from '../features/group-traffic.ts'
import { GrowthTraffic } from '../features/growth-traffic.ts'
import { HeldTraffic } from '../features/held-traffic.ts'
import { KafkaRun } from '../features/kafka-run.ts'
import { MistakeRun } from '../features/mistake-run.ts'
import { RemadeTopics } from '../features/remade-topics.ts'
import { TimerTraffic, timersStartMs } from '../features/timer-traffic.ts'
import { TimestampSearches } from '../features/timestamp-searches.ts'
import { TopicChurn } from '../features/topic-churn.ts'
import { UserTraffic } from '../features/user-traffic.ts'
import { ZoneChecks } from '../features/zone-checks.ts'
import { TopicUnderTest } from '../workloads/topic-under-test.ts'
import { Workload } from '../workloads/workload.ts'
import { FinalChecks, settleMs } from './final-checks.ts'
import { QuietDay } from './quiet-day.ts'
import type { RunResult } from './run-result.ts'
import { TableLimits } from './table-limits.ts'

/** The time limits of the phases without faults. A cluster that exceeds one has a liveness bug. */
const formMs = 60_000
const coreMs = 30_000
/**
 * The time within which probes must close a stream whose other end has gone. NATS needs 5 s to give up a machine that
 * is silent or cut off, and a probe may be 1 s away both before and after that.
 */
const orphanMs = 8_000
const orphanPollMs = 100
/** Within this time, a shard with a torn write elects a leader or reports the node that it waits for. */
const reportWaitMs = 15_000

/** A result lists at most this many violations, because further ones rarely add anything. */
const violationsMax = 10

export function runPlan(plan: Plan, trace?: Trace): RunResult {
  const tables = new TableLimits(plan.tables)
  try {
    return new Run(plan, tables, trace).run()
  } finally {
    tables.restore()
  }
}

/** A phase of the run, with the violation to report if it returns false. */
type Phase = readonly [name: string, phase: () => boolean]

class Run {
  readonly #plan: Plan
  readonly #tables: TableLimits
  readonly #cluster: SimulatedCluster
  readonly #damages: Damages
  readonly #faults: Faults
  readonly #workload: Workload
  readonly #groups: GroupTraffic
  readonly #held: HeldTraffic | undefined
  readonly #combined: CombinedTraffic | undefined
  readonly #users: UserTraffic | undefined
  readonly #timers: TimerTraffic | undefined
  readonly #kafka: KafkaRun | undefined
  readonly #growth: GrowthTraffic | undefined
  readonly #compaction: CompactionTraffic | undefined
  readonly #zones: ZoneChecks | undefined
  readonly #backups: SimulatedBackups | undefined
  readonly #searches: TimestampSearches | undefined
  readonly #churn: TopicChurn
  readonly #remade: RemadeTopics
  readonly #day: QuietDay
  readonly #core: CoreTraffic
  readonly #membership: MembershipFaults
  readonly #operator: Operator
  readonly #topic: TopicUnderTest
  readonly #violations: string[] = []
  readonly #checks: FinalChecks
  #mistake: MistakeRun | undefined
  #healedAtMs = 0

  constructor(plan: Plan, tables: TableLimits, trace: Trace | undefined) {
    this.#tables = tables
    this.#plan = plan
    this.#cluster = new SimulatedCluster(plan, trace)
    this.#damages = new Damages(this.#cluster, plan.damage ?? 'within')
    this.#workload = new Workload(this.#cluster)
    this.#topic = new TopicUnderTest(this.#cluster, this.#workload.reader)
    this.#membership = new MembershipFaults(this.#cluster, this.#damages, this.#workload.reader)
    this.#operator = new Operator(this.#cluster, this.#damages.atlas, this.#membership)
    this.#groups = new GroupTraffic(this.#cluster, this.#workload)
    this.#held = plan.held && new HeldTraffic(this.#cluster, this.#workload)
    this.#combined = plan.combined && new CombinedTraffic(this.#cluster, this.#workload)
    this.#faults = new Faults(
      this.#cluster,
      this.#damages,
      this.#membership,
      this.#workload,
      this.#groups,
      this.#held?.sideTopic,
      this.#combined,
    )
    const { leaving } = this.#membership
    const isLost = (node: string) => this.#damages.atlas.out.has(node)
    this.#users = plan.users && new UserTraffic(this.#cluster, plan.users, { leaving, isLost })
    this.#timers = plan.timers && new TimerTraffic(this.#cluster, this.#workload)
    this.#kafka = plan.kafka && new KafkaRun(this.#cluster, plan.kafka, this.#workload)
    this.#growth = plan.growth && new GrowthTraffic(this.#cluster, plan.growth, this.#workload)
    this.#compaction =
      plan.compaction && new CompactionTraffic(this.#cluster, plan.compaction, this.#workload)
    this.#zones = plan.zones && new ZoneChecks(this.#cluster, this.#workload)
    this.#backups =
      plan.backup &&
      new SimulatedBackups(this.#cluster, plan.backup, {
        kafka: this.#kafka,
        compaction: this.#compaction,
      })
    const { searchEveryMs } = plan.workload
    if (searchEveryMs !== undefined)
      this.#searches = new TimestampSearches(this.#cluster, this.#workload, searchEveryMs)
    this.#churn = new TopicChurn(this.#cluster, this.#workload)
    this.#remade = new RemadeTopics(this.#cluster)
    this.#day = new QuietDay(this.#cluster, this.#workload.reader, this.#topic)
    this.#core = new CoreTraffic(this.#cluster)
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
    this.#violations.push(...this.#cluster.violations, ...(this.#timers?.check() ?? []))
    if (this.#backups !== undefined && this.#violations.length === 0)
      this.#violations.push(...this.#backups.finish(this.#damages.beyond.length === 0))
    this.#makeMistake()
  }

  /** Counts the damage as more than a cluster must survive if a torn write stays undecidable with all nodes running. */
  #noteUndecidable(): void {
    if (this.#damages.beyond.length > 0 || this.#damages.undecidable().length === 0) return
    this.#callBack(() => this.#cluster.undecidedTornWrites().length === 0, reportWaitMs)
    this.#damages.beyond.push(...this.#damages.undecidable())
  }

  /** Ends the run with an operator's mistake. Its checks assume that all nodes run, and that no disk is damaged. */
  #makeMistake(): void {
    const { mistake } = this.#plan
    const harm = this.#violations.length + this.#damages.done.length + this.#cluster.away.size
    if (mistake === undefined || harm > 0) return
    this.#mistake = new MistakeRun(this.#cluster, mistake)
    this.#violations.push(...this.#mistake.run(this.#workload.sends))
  }

  #passWithin(): void {
    const held = this.#held
    const ofGroups: Phase = ['groups do not settle after healing', () => this.#settleGroups()]
    const ofTimers: Phase = ['timers do not settle after healing', () => this.#settleTimers()]
    const ofKafka: Phase = ['Kafka clients do not finish', () => this.#finishKafka()]
    const ofCompaction: Phase = ['the compacted topic', () => this.#compaction?.finish() ?? true]
    const ofZones: Phase = ['rebalancing does not spread over the zones', () => this.#spread()]
    const phases: readonly Phase[] = [
      [
        'partitions take no writes after healing',
        () => this.#checks.serve() || this.#serveWithAll(),
      ],
      ['', () => this.#startAwaitedNodes()],
      [
        'the cluster does not become healthy after healing',
        () => this.#checks.becomeHealthy(this.#membership, () => this.#startMoveTargets()),
      ],
      ...(this.#zones ? [ofZones] : []),
      ...(this.#kafka ? [ofKafka] : []),
      ...((this.#plan.groups ?? this.#combined) ? [ofGroups] : []),
      ...(held
        ? [['held records do not settle after healing', () => held.settleAll()] as const]
        : []),
      ...(this.#timers ? [ofTimers] : []),
      ...(this.#growth ? [['the growing topic', () => this.#finishGrowth()] as const] : []),
      ...(this.#compaction ? [ofCompaction] : []),
      ['nodes do not agree on the users after healing', () => this.#users?.allAgree() ?? true],
      ['core messages are lost after healing', () => this.#core.everythingArrives(coreMs)],
      ['replicas do not become equal after healing', () => this.#checks.becomeEqual()],
      // Retention waits for lagging replicas. Let it finish before everything is read back.
      ['', () => this.#checks.letRetentionEnd()],
      ['replicas do not become equal after retention', () => this.#checks.becomeEqual()],
      ['not everything can be read back after healing', () => this.#checks.readBack()],
      ['searches by timestamp do not finish', () => this.#searches?.finish() ?? true],
      ['topics cannot be listed after healing', () => this.#checks.listTopics(this.#churn)],
    ]
    if (!this.#pass(phases)) return
    if (held?.isAllRead() === false)
      this.#violations.push('readers do not receive all released records')
    this.#checks.checkHistory()
    this.#checks.checkDisks()
    this.#passQuietDay()
  }

  /**
   * Starts the absent nodes if any shard reports that it waits for one after a torn write. The later phases also need the
   * topics of timers, transactions and dead letters. A shard that stops without such a report makes those phases fail.
   */
  #startAwaitedNodes(): true {
    const cluster = this.#cluster
    const isDecided = () => cluster.leaderlessAfterTornWrite().length === 0
    if (cluster.away.size === 0 || isDecided()) return true
    const isWaiting = () =>
      cluster.leaderlessAfterTornWrite().some((shard) => this.#waiting().has(shard))
    cluster.waitUntil(() => isDecided() || isWaiting(), reportWaitMs)
    if (isWaiting()) this.#callBack(isDecided, reportWaitMs)
    return true
  }

  /**
   * Restarts the stopped nodes that block a replica move, as reported by the event `membership.waiting`. Returns false
   * if there are none.
   */
  #startMoveTargets(): boolean {
    const { away, openWaits } = this.#cluster
    const named = new Set([...openWaits.ofChanges.values()].flat())
    const canReturn = (node: string) =>
      !this.#damages.atlas.out.has(node) && !this.#membership.leaving.has(node)
    const nodes = [...away].filter((node) => named.has(node) && canReturn(node))
    if (nodes.length === 0) return false
    this.#restart(nodes, ['a move'])
    return true
  }

  /** Restarts nodes that were kept down, except those too damaged to start. `waiting` tells the trace what needs them. */
  #restart(nodes: readonly string[], waiting: readonly string[]): void {
    const { out } = this.#damages.atlas
    this.#cluster.trace('called-back', { nodes, waiting })
    const staysDown = (node: string) => out.has(node) || !nodes.includes(node)
    this.#cluster.away = new Set([...this.#cluster.away].filter(staysDown))
    this.#faults.healAll(this.#cluster.away)
  }

  /** Checks the spread over zones, unless a node stays down. Nothing can move to such a node. */
  #spread(): boolean {
    const isWhole = [...this.#cluster.away].every((node) => this.#membership.leaving.has(node))
    return !isWhole || this.#zones?.spread() !== false
  }

  #settleGroups(): boolean {
    let open = this.#combined?.finish() ?? this.#groups.settleAll()
    if (open.length > 0 && this.#deadLettersNeedUpgrade() && this.#finishUpgrade())
      open = this.#groups.settleAll()
    this.#violations.push(...open)
    return open.length === 0
  }

  /** Returns true if the groups have processed all records, but the feature level is too low for a dead-letter queue. */
  #deadLettersNeedUpgrade(): boolean {
    const { groups, violated } = this.#cluster
    if (violated || this.#plan.groups === undefined) return false
    return !groups.canMoveDeadLetters && groups.ledger.unsettled().length === 0
  }

  /**
   * Starts or replaces the absent nodes, because the feature level rises only while all nodes are connected. Returns
   * true if any were absent and the cluster is healthy with them.
   */
  #finishUpgrade(): boolean {
    const absent = [...this.#cluster.away].filter((node) => !this.#membership.leaving.has(node))
    if (absent.length === 0) return false
    const lost = absent.filter((node) => this.#damages.atlas.out.has(node))
    this.#restart(absent, ['the feature level'])
    for (const node of lost) this.#membership.bringBack(this.#cluster.node(node))
    return this.#checks.becomeHealthy(this.#membership)
  }

  /** Lets the Kafka clients finish. The absent nodes are started only if `$kafka` reports that it waits for one of them. */
  #finishKafka(): boolean {
    const { kafka } = this.#cluster
    const isWaiting = () => [...this.#waiting()].some((shard) => kafka.isCoordinatorShard(shard))
    return this.#kafka?.finish(() => isWaiting() && this.#callBack(() => true, 0)) ?? true
  }

  #finishGrowth(): boolean {
    const wrong = this.#growth?.finish() ?? []
    this.#violations.push(...wrong)
    return wrong.length === 0
  }

  #settleTimers(): boolean {
    if (!this.#cluster.timers.hasReached(timersLevel)) this.#finishUpgrade()
    const wrong = this.#timers!.finish()
    this.#violations.push(...wrong)
    return wrong.length === 0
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
      const done = phase()
      this.#violations.push(...this.#cluster.violations, ...this.#core.violations)
      if (!done && this.#violations.length === 0) this.#violations.push(name)
      if (this.#violations.length > 0) return false
    }
    return true
  }

  #form(): boolean {
    const { partitions } = this.#plan.workload
    if (this.#timers) this.#cluster.simulation.runUntil(timersStartMs)
    this.#cluster.start()
    this.#workload.connect()
    const { clients, reader } = this.#workload
    // The condition runs after every event, so this list is built outside it.
    const everybody = [...clients, reader]
    const connected = () =>
      everybody.every((client) => client.connected) && this.#zones?.isFormed !== false
    if (!this.#cluster.waitUntil(connected, formMs)) return false
    this.#topic.create()
    this.#held?.sideTopic.create()
    const all = Array.from({ length: partitions }, (_, partition) => partition)
    const led = () =>
      this.#cluster.topic !== undefined &&
      this.#cluster.groups.haveLevel &&
      this.#cluster.held.haveLevel &&
      this.#held?.sideTopic.idle !== false &&
      all.every((partition) => this.#cluster.leaderOf(partition) !== undefined)
    if (!this.#cluster.waitUntil(led, formMs) || this.#kafka?.prepare() === false) return false
    if (this.#growth?.prepare() === false || this.#compaction?.prepare() === false) return false
    return (this.#timers?.createTopic() ?? true) && (this.#combined?.createTopics() ?? true)
  }

  #underFaults(): boolean {
    const { durationMs } = this.#plan.workload
    this.#faults.schedule(this.#plan.steps)
    this.#workload.start()
    this.#groups.start()
    this.#held?.start()
    this.#combined?.start()
    this.#users?.start()
    this.#timers?.start()
    this.#kafka?.start()
    this.#growth?.start()
    this.#compaction?.start()
    this.#zones?.start()
    this.#backups?.start()
    this.#searches?.start()
    this.#churn.start()
    this.#remade.start()
    if (this.#plan.settings.calendarSpeed !== undefined) this.#day.begin()
    this.#core.start()
    if (this.#plan.steps.some(({ fault }) => isChange(fault))) this.#topic.follow()
    this.#cluster.waitUntil(() => false, durationMs)
    this.#backups?.stop()
    this.#workload.stopSending()
    this.#held?.stop()
    this.#combined?.stop()
    this.#users?.stop()
    this.#timers?.stop()
    this.#kafka?.stop()
    this.#growth?.stop()
    this.#compaction?.stop()
    this.#searches?.stop()
    this.#churn.stop()
    this.#remade.stop()
    this.#core.stop()
    return true
  }

  #settle(): boolean {
    const away = this.#chooseAway()
    this.#cluster.away = away
    this.#healedAtMs = this.#cluster.simulation.nowMs
    this.#faults.healAll(away, this.#chooseBridge(away))
    if (this.#damages.beyond.length === 0) this.#operator.begin()
    const lasting = this.#faults.lasting(away)
    this.#violations.push(...lasting.map((what) => `after healing ${what}`))
    this.#cluster.probes.stop()
    this.#tables.healed()
    // Enforce the time limits for held records now, unless a damaged or absent node could still delay the
    // cluster. In that case they apply only once the cluster is healthy.
    if (away.size + this.#damages.done.length === 0) this.#held?.beginBounds()
    this.#closeOrphans()
    const { deliveryTimeoutMs } = this.#plan.settings
    const settled = () =>
      this.#workload.unsettled === 0 &&
      this.#churn.idle &&
      this.#remade.idle &&
      this.#membership.idle
    const withinMs = deliveryTimeoutMs + settleMs
    if (this.#cluster.waitUntil(settled, withinMs)) return true
    return this.#waiting().has(metadataKey) && this.#callBack(settled, withinMs)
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

  /** Returns the shards that report waiting for a node that is away but could come back. */
  #waiting(): ReadonlySet<string> {
    const { away, waits } = this.#cluster
    const { out } = this.#damages.atlas
    const returnable = new Set([...away].filter((node) => !out.has(node)))
    return shardsWaiting(waits, this.#healedAtMs, returnable)
  }

  /** Starts every absent node that can still run, and waits for `done`. */
  #callBack(done: () => boolean, withinMs: number): boolean {
    const { simulation, away } = this.#cluster
    simulation.note('called back')
    this.#restart([...away], [...this.#waiting()])
    return this.#cluster.waitUntil(done, withinMs)
  }

  /**
   * Starts the absent nodes and checks again that every partition accepts a write. Returns false without
   * doing so unless the metadata log or all stopped partitions are waiting for those nodes.
   */
  #serveWithAll(): boolean {
    const waiting = this.#waiting()
    const isExcused = (partition: number) => waiting.has(this.#cluster.keyOf(partition) ?? '')
    const all = waiting.has(metadataKey) || [...this.#checks.stopped].every(isExcused)
    return waiting.size > 0 && all && this.#callBack(() => true, 0) && this.#checks.serve()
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
    const violations = [...new Set(this.#violations)]
    return {
      violations: violations.slice(0, violationsMax),
      hash: simulation.hash,
      simulatedMs: simulation.nowMs - (this.#timers ? timersStartMs : 0),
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
      churned: this.#churn.done,
      coreDelivered: this.#core.delivered,
      retired: [...starts.values()].reduce((sum, start) => sum + start, 0),
      ...(this.#plan.groups === undefined ? {} : { groups: this.#cluster.groups.ledger.counts }),
      ...(this.#held === undefined ? {} : { held: this.#cluster.held.ledger.counts }),
      ...(this.#combined && { combined: this.#cluster.combined.ledger.tally }),
      ...(this.#users && { users: this.#users.ledger.tally }),
      ...(this.#timers && { timers: this.#cluster.timers.history.tally }),
      ...(this.#zones && { zoneOutages: this.#zones.survived }),
      ...(this.#backups && { backup: this.#backups.tally }),
      ...(this.#kafka && { kafka: this.#kafka.tally }),
      ...(this.#growth && { growth: this.#growth.tally }),
      ...(this.#compaction && { compaction: this.#compaction.tally }),
      ...(this.#searches && { searches: this.#searches.checked }),
      ...(this.#mistake && { mistake: this.#mistake.tally }),
      ...(this.#cluster.fabric && { fabric: this.#cluster.fabric.tally }),
      history,
    }
  }
}
