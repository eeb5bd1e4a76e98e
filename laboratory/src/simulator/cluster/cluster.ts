// A whole simulated cluster on one event queue: the nodes with their disks, one network, and the
// names of the clients that will join. The files beside this one are its parts, and the witnesses
// with which features observe its nodes. self-test/harness/ runs a fault plan on it from start to end.

import { type SimulatedHost, Simulation } from '@quorate/actors/testing'
import type { ByteNetwork } from '@quorate/client/testing'
import { ownerLogin } from '@quorate/node/access/owner'
import type { NodeEnvironment, NodeOptions, Witness } from '@quorate/node/config/node-environment'
import type { MeshLimits } from '@quorate/node/mesh/limits'
import { ProvokedFailure } from '@quorate/node/observe/background-work'
import { type Disk, DiskError } from '@quorate/node/storage/disk/disk'
import { type ClusterPlan, newPlan } from '@quorate/node/storage/folder/plan'
import { metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { formatNode } from '@quorate/node/storage/offline/format'
import type { StorageOptions } from '@quorate/node/storage/storage'
import { type ClusterMember, QuorateError } from '@quorate/protocol'
import type { SecretLogin } from '@quorate/protocol/private'
import { LogLedger } from '../checkers/log-ledger.ts'
import { type Election, OneLeader } from '../checkers/one-leader.ts'
import { SyncedQuorum } from '../checkers/synced-quorum.ts'
import { SimulatedDisk } from '../devices/simulated-disk.ts'
import { SimulatedNetwork } from '../devices/simulated-network.ts'
import { nodeCountOf, type Plan, type PlanSettings } from '../plan/plan.ts'
import { limitsOf, type PlanLimitName, type PlanLimits } from '../plan/plan-limits.ts'
import { zoneOfNode } from '../plan/plan-zones.ts'
import type { TargetShard } from '../plan/target-grammar.ts'
import { ClusterFabric } from './fabric.ts'
import { plannedMemory } from './planned-memory.ts'
import { dataFolder, type NodeDependencies, SimulatedNode } from './simulated-node.ts'
import { SimulatedProbes } from './simulated-probes.ts'
import type { Aim } from './targets.ts'
import { tracedEnvironment } from './traced-environment.ts'

/** Receives every notable event of a run, for people who want to inspect that run. */
export type Trace = (atMs: number, event: string, fields: object) => void

/** The fields of a log event in which a node reports damaged data. */
export interface DamageEvent {
  readonly atMs?: number
  readonly detail?: string
  readonly group?: string
  readonly file?: string
  readonly firstIndex?: number
  readonly lastIndex?: number
}

/** The fields of a `replica.waits-for` event, with its time. */
export interface ShardWait {
  readonly atMs: number
  readonly group: string
  readonly nodes: readonly string[]
}

/** How a cluster comes to exist. */
export interface ClusterOrigin {
  /** The simulated time at which it is formatted. */
  readonly startMs: number
  /** Completes the plan of an empty cluster. */
  plan(empty: ClusterPlan): ClusterPlan
  format(disk: Disk, plan: ClusterPlan, node: string): void
}

/** Observes the nodes of one cluster for a feature, and changes nothing. */
export interface ClusterWitness {
  /**
   * Returns the observer of one node process. `other` is the observer of the witnesses that were attached before this
   * one. It must be told everything, except what this witness hides from their checkers.
   */
  of(node: string, other: Witness | undefined): Witness
  /** Called for each event that a node logs. */
  logged?(event: string, fields: object): void
  /** The violations that the witness has found so far. The first one ends the run. */
  readonly violations?: readonly string[]
}

/** What a feature adds to the nodes of a cluster. */
export interface ClusterAddition {
  readonly witness?: ClusterWitness | undefined
  /** Returns options for the node with this position in `nodes`. It is called whenever that node starts. */
  nodeOptions?(number: number): Partial<NodeOptions>
  /** Returns the parts of the environment that the feature replaces in a new process of a node. */
  nodeEnvironment?(node: string, given: NodeEnvironment): Partial<NodeEnvironment>
}

const emptyOrigin: ClusterOrigin = {
  startMs: 0,
  plan: (empty) => empty,
  format: (disk, plan, node) => formatNode(disk, plan, node, dataFolder),
}

/** A simulation that processes more events than this is assumed to be in an endless loop. */
const eventsMax = 20_000_000
const eventsPerMomentMax = 200_000

/**
 * The log events that count as violations. `#logged` excuses two cases: background work that an injected
 * fault made fail, and a replica that halts because of injected damage.
 */
const alarming = new Set([
  'actor.failed',
  'background.failed',
  'compaction.failed',
  'compaction.stopped',
  'door.connection-failed',
  'door.handler-failed',
  'handler.failed',
  'partition.halted',
  'metadata.halted',
  'replication.damaged-message',
])

/** The error codes with which a node refuses to start on a damaged data directory. */
const damageCodes = new Set([
  'QUORATE_STORAGE_DAMAGED',
  'QUORATE_DATA_NOT_FORMATTED',
  'QUORATE_DATA_FOREIGN',
])

/** The log events in which a node reports lost or damaged data. */
const naming = new Set([
  'storage.damaged',
  'storage.repair-failed',
  'wal.batches-lost',
  'replica.amnesiac',
  'replica.tail-unknown',
])

export class SimulatedCluster implements Aim {
  readonly plan: Plan
  readonly simulation: Simulation
  readonly network: SimulatedNetwork
  /** Undefined unless the fault plan runs over a fabric. */
  readonly fabric: ClusterFabric | undefined
  readonly probes: SimulatedProbes
  readonly nodes: SimulatedNode[]
  readonly clientNames: readonly string[]
  /** The addresses of the initial nodes, which clients use to connect. */
  readonly addresses: readonly string[]
  readonly roles = new Roles()
  readonly copies: SyncedQuorum
  readonly ledger: LogLedger
  /** Descriptions of failures that a correct node or client never has. Each counts as a violation. */
  readonly alarms: string[] = []
  /** How many node processes have exited on their own. */
  exits = 0
  /** How many times a replica was restored from its peers, by the name of the log event that reported it. */
  readonly recoveries = { 'snapshot.installed': 0, 'storage.repaired': 0 }
  /** What nodes reported when they found damage, or stopped or refused to start because of it. */
  readonly reports: { readonly node: string; readonly text: string }[] = []
  /** The `storage.damaged` events of all nodes. */
  readonly damageEvents: DamageEvent[] = []
  /**
   * The reports of leaderless shards that are waiting for other nodes, because only those nodes
   * know whether a damaged entry was committed.
   */
  readonly waits: ShardWait[] = []
  /** The nodes that stay down permanently. They need not serve, and no check waits for them. */
  away: ReadonlySet<string> = new Set()
  /** Whether injected disk damage excuses a node for exiting or halting a replica. `Damages` sets this function. */
  mayStop: (node: string) => boolean = () => false
  /**
   * The nodes that each shard is waiting for, according to its latest report. `byGroup` has the
   * shards that are still leaderless, and `ofChanges` those whose membership change is blocked.
   */
  readonly openWaits = {
    byGroup: new Map<string, readonly string[]>(),
    ofChanges: new Map<string, readonly string[]>(),
    changed: (): void => {},
  }
  /** Called when a replica that may have lost the end of its log has recovered and fsynced it. */
  tailKnown: ((node: string, shard: string) => void) | undefined
  /** Called when a node reports that one of its replicas no longer exists. */
  replicaLost: ((shard: string, replicaId: number) => void) | undefined
  /** Called whenever a node's process has started. */
  nodeStarted: ((node: SimulatedNode) => void) | undefined
  /** The id of the topic under test and the nodes of each partition, once the topic exists. */
  topic: { readonly id: number; readonly members: readonly (readonly string[])[] } | undefined
  readonly clusterPlan: ClusterPlan
  readonly #trace: Trace | undefined
  readonly #additions: ClusterAddition[] = []
  /** The witnesses that have been asked for, by their class. */
  readonly #witnesses = new Map<unknown, ClusterWitness>()

  constructor(plan: Plan, trace?: Trace, origin: ClusterOrigin = emptyOrigin) {
    this.plan = plan
    this.#trace = trace
    this.simulation = new Simulation(plan.seed, {
      maxEvents: eventsMax,
      maxEventsPerMoment: eventsPerMomentMax,
    })
    this.simulation.runUntil(origin.startMs)
    const { settings, workload } = plan
    this.copies = new SyncedQuorum(workload.replicas)
    this.ledger = new LogLedger(dataFolder, workload.replicas)
    const { random } = this.simulation
    this.probes = new SimulatedProbes(plan, random)
    this.network = new SimulatedNetwork(this.simulation, random, {
      latencyMinMs: settings.latencyMinMs,
      latencyMaxMs: settings.latencyMaxMs,
      breakAfterMs: 5_000,
      connectTimeoutMs: 3_000,
    })
    this.clientNames = Array.from({ length: workload.producers }, (_, number) => `c${number + 1}`)
    this.nodes = Array.from({ length: nodeCountOf(plan) }, (_, number) => this.#createNode(number))
    this.addresses = this.nodes.map(({ address }) => address)
    const places = this.nodes.map(({ name, address }) => ({ id: name, address }))
    const empty = newPlan(places, (digits) => this.drawHex(digits), settings.formedAtLevel)
    this.clusterPlan = origin.plan(empty)
    const { clusterId } = this.clusterPlan
    this.fabric = plan.fabric && new ClusterFabric(this.network, plan.fabric, clusterId)
    for (const { name, disk } of this.nodes) origin.format(disk.process(), this.clusterPlan, name)
    this.splitBytes()
  }

  get clusterId(): string {
    return this.clusterPlan.clusterId
  }

  get nodeNames(): readonly string[] {
    return this.nodes.map(({ name }) => name)
  }

  /** Adds a feature's witness and options to all nodes. Call it before the nodes start. */
  attach(addition: ClusterAddition): void {
    this.#additions.push(addition)
  }

  /**
   * Returns this cluster's only instance of a class of witness. It observes nothing unless it has been attached, so one
   * feature can consult the witness of another without knowing whether that one takes part.
   */
  witness<Instance extends ClusterWitness>(Class: new (cluster: this) => Instance): Instance {
    if (!this.#witnesses.has(Class)) this.#witnesses.set(Class, new Class(this))
    return this.#witnesses.get(Class) as Instance
  }

  /** Adds a machine with an empty disk. It cannot run until it is formatted. */
  spareNode(): SimulatedNode {
    const node = this.#createNode(this.nodes.length)
    this.nodes.push(node)
    this.splitBytes()
    return node
  }

  /** Formats the empty disk of a node that the cluster has accepted. `members` are the cluster's current nodes. */
  format({ name, disk }: SimulatedNode, members: readonly ClusterMember[]): void {
    const joined = members.filter(({ sinceIndex }) => sinceIndex > 0)
    formatNode(disk.process(), { ...this.clusterPlan, joined }, name, dataFolder)
  }

  /** Whether the nodes require TLS and a login, as they do on a fabric without `--insecure`. */
  get isStrict(): boolean {
    return this.plan.fabric?.tls === 1
  }

  /** Joins a client's new process to the network, and returns its way to the nodes. */
  clientNetwork(host: SimulatedHost): ByteNetwork {
    const direct = this.network.host(host.name, host)
    return this.fabric?.client(host) ?? direct
  }

  /**
   * The login of clients. In a fault plan with users, quotas or TLS it proves the cluster secret, which no lock shuts out, and
   * which needs no verified certificate.
   */
  get login(): SecretLogin | undefined {
    if (!this.plan.users && !this.plan.quotas && !this.isStrict) return undefined
    return ownerLogin([this.clusterPlan.secret], () => 'simulated', false)
  }

  drawHex(digits: number): string {
    const { random } = this.simulation
    return Array.from({ length: digits }, () => random.integer('format', 16).toString(16)).join('')
  }

  node(name: string): SimulatedNode {
    return this.nodes[this.nodeNames.indexOf(name)]!
  }

  /**
   * Makes the network deliver bytes in fragments, if the fault plan asks for that. Healing a network path
   * clears the setting, so call this again afterwards.
   */
  splitBytes(): void {
    const { splitPerMille } = this.plan.settings
    if (splitPerMille === 0) return
    const names = [...this.nodeNames, ...this.clientNames]
    names.forEach((name, position) => {
      for (const other of names.slice(position + 1)) this.network.split(name, other, splitPerMille)
    })
  }

  start(): void {
    for (const node of this.nodes) node.start()
  }

  /**
   * Runs the simulation until `condition` holds, a violation occurs or `forMs` has passed. Returns whether
   * the condition holds.
   */
  waitUntil(condition: () => boolean, forMs: number): boolean {
    const { simulation } = this
    simulation.runUntilTrue(() => this.violated || condition(), simulation.nowMs + forMs)
    return condition()
  }

  /** The violations that were found while the cluster ran. */
  get violations(): readonly string[] {
    const judges = [this.fabric?.ledger, this.copies, this.ledger, this.roles]
    const all = [...judges, ...this.#additions.map(({ witness }) => witness)]
    return [...all.flatMap((judge) => judge?.violations ?? []), ...this.alarms]
  }

  get violated(): boolean {
    const { alarms, roles, copies, ledger } = this
    // This runs after every event, so it avoids building the list of violations.
    const seen = roles.violations.length + copies.violations.length + ledger.violations.length
    const ofStreams = this.fabric?.ledger.violations.length ?? 0
    if (seen + ofStreams + alarms.length > 0) return true
    return this.#additions.some(({ witness }) => witness?.violations?.length)
  }

  /** Whether the run is being traced. */
  get traced(): boolean {
    return this.#trace !== undefined
  }

  trace(event: string, fields: object): void {
    this.#trace?.(this.simulation.nowMs, event, fields)
  }

  // ── Aim ────────────────────────────────────────────────────────────────────────────────────

  keyOf(shard: TargetShard): string | undefined {
    if (shard === 'metadata') return metadataKey
    if (this.topic === undefined) return undefined
    const partition = shard % this.topic.members.length
    return shardKey({ topicId: this.topic.id, partition })
  }

  leaderOf(shard: TargetShard): string | undefined {
    const key = this.keyOf(shard)
    return key === undefined ? undefined : this.roles.leaderOf(key)
  }

  /**
   * Returns the shards that have no leader, and have elected none since a replica found a torn write. An absent replica
   * may be the only one that knows whether that write was acknowledged, and then the shard must wait for it.
   */
  leaderlessAfterTornWrite(): string[] {
    return this.undecidedTornWrites().map(({ group = '' }) => group)
  }

  /** Returns the reports of the torn writes in the shards of `leaderlessAfterTornWrite`. */
  undecidedTornWrites(): DamageEvent[] {
    return this.damageEvents.filter(({ group = '', detail, atMs = 0 }) => {
      const isTorn = detail === 'entries may never have been written'
      if (!isTorn || atMs <= (this.roles.electionOf(group)?.atMs ?? 0)) return false
      return !this.nodes.some(({ broker }) => broker?.held.led.has(group))
    })
  }

  membersOf(shard: TargetShard): readonly string[] {
    if (shard === 'metadata') return this.nodeNames
    const members = this.topic?.members ?? []
    return members[shard % members.length] ?? []
  }

  nodesInZone(number: number): readonly string[] {
    const { zones } = this.plan
    return this.nodeNames.filter((_, at) => zones && zoneOfNode(zones, at) === number % zones.count)
  }

  // ── nodes ──────────────────────────────────────────────────────────────────────────────────

  #createNode(number: number): SimulatedNode {
    const { diskMinMs: latencyMinMs, diskMaxMs: latencyMaxMs } = this.plan.settings
    const { simulation: scheduler } = this
    const { random } = scheduler
    const name = `n${number + 1}`
    const disk = new SimulatedDisk({ name, scheduler, random, latencyMinMs, latencyMaxMs })
    this.copies.watch(disk)
    this.ledger.watch(disk)
    const { zones } = this.plan
    const address = zones?.asMachines
      ? `10.0.0.${zoneOfNode(zones, number) + 1}:${4222 + number}`
      : `10.0.0.${number + 1}:4222`
    return new SimulatedNode(name, address, disk, this.#dependencies(number))
  }

  /**
   * Adds to a node's environment the fault plan's fabric and the observer that reports to its checkers, and adds
   * tracing if that is on.
   */
  #environment(node: string, given: NodeEnvironment): NodeEnvironment {
    let witness: Witness | undefined
    for (const each of this.#additions) witness = each.witness?.of(node, witness) ?? witness
    const memoryMeter = plannedMemory(this, node)
    const added = { ...(witness && { witness }), ...(memoryMeter && { memoryMeter }) }
    let environment: NodeEnvironment = { ...given, ...this.fabric?.node(node), ...added }
    for (const each of this.#additions)
      environment = { ...environment, ...each.nodeEnvironment?.(node, environment) }
    if (!this.traced) return environment
    const tell = (event: string, fields: object): void => this.trace(event, fields)
    return tracedEnvironment(node, environment, tell, () => this.simulation.nowMs)
  }

  #dependencies(number: number): NodeDependencies {
    const { settings, zones } = this.plan
    return {
      simulation: this.simulation,
      network: this.network,
      probe: (node) => this.probes.of(node),
      options: () => ({
        ...nodeOptions(settings),
        isStrict: this.isStrict,
        ...(this.plan.kafka && { kafka: { listen: this.nodes[number]!.kafkaAddress } }),
        ...(zones && !zones.asMachines && { zone: `z${zoneOfNode(zones, number)}` }),
        ...this.#addedOptions(number),
      }),
      opened: (disk) => {
        this.copies.opened(disk, `${dataFolder}/wal`)
        this.ledger.opened(disk)
        this.nodeStarted?.(this.nodes.find((node) => node.disk === disk)!)
      },
      calendarSpeed: settings.calendarSpeed ?? 1,
      logged: (node, level, event, fields) => this.#logged(node, level, event, fields),
      environment: (node, environment) => this.#environment(node, environment),
      trace: (event, fields) => this.trace(event, fields),
      exited: (node, reason, code) => this.#exited(node, reason, code),
    }
  }

  #addedOptions(number: number): Partial<NodeOptions> {
    return Object.assign({}, ...this.#additions.map((each) => each.nodeOptions?.(number)))
  }

  #logged(node: string, level: string, event: string, fields: object): void {
    this.trace(event, { node, ...fields })
    this.simulation.note(`${node} ${event} ${hashedTextOf(fields)}`)
    for (const { witness } of this.#additions) witness?.logged?.(event, fields)
    if (event === 'raft.leader-elected') {
      const { group: shard, term } = fields as { group: string; term: number }
      this.openWaits.byGroup.delete(shard)
      this.openWaits.ofChanges.delete(shard)
      this.ledger.elected(node, shard, term)
      this.roles.observe({ group: shard, term, node, atMs: this.simulation.nowMs })
    }
    if (Object.hasOwn(this.recoveries, event)) {
      this.recoveries[event as keyof typeof this.recoveries] += 1
    }
    if (event === 'replica.tail-known') this.tailKnown?.(node, (fields as { group: string }).group)
    if (event === 'replica.amnesiac') {
      const { group, replica } = fields as { group: string; replica: number }
      this.replicaLost?.(group, replica)
    }
    if (event === 'storage.damaged')
      this.damageEvents.push({ atMs: this.simulation.nowMs, ...fields })
    if (event === 'replica.waits-for') {
      const wait = fields as Omit<ShardWait, 'atMs'>
      this.waits.push({ atMs: this.simulation.nowMs, ...wait })
      this.openWaits.byGroup.set(wait.group, wait.nodes)
      this.openWaits.changed()
    }
    if (event === 'membership.waiting') {
      const wait = fields as Omit<ShardWait, 'atMs'>
      this.openWaits.ofChanges.set(wait.group, wait.nodes)
      this.openWaits.changed()
    }
    if (naming.has(event)) this.reports.push({ node, text: `${event} ${textOf(fields)}` })
    if (!alarming.has(event) || isForced(event, fields)) return
    const text = `${node}: ${level} ${event} ${textOf(fields)}`
    // A replica with damaged files may halt. That is not a violation, so only its reason is recorded.
    if (event.endsWith('.halted') && this.mayStop(node)) this.reports.push({ node, text })
    else this.alarms.push(text)
  }

  #exited(node: string, reason: string, code: string | undefined): void {
    this.exits += 1
    this.simulation.note(`exit ${node}`)
    this.trace('node.exited', { node, code, reason })
    const isDamage = damageCodes.has(code ?? '') || reason.includes('stored data is damaged')
    if (isDamage || this.mayStop(node)) this.reports.push({ node, text: reason })
    // A node may refuse to start on a full disk, and may exit when a disk operation fails.
    if (code === 'QUORATE_DISK_FULL' || reason.includes('injected into')) return
    if (this.mayStop(node)) return
    this.alarms.push(`${node} ended by itself: ${reason}`)
  }
}

function nodeOptions(
  settings: PlanSettings,
): Pick<NodeOptions, 'timing' | 'storage' | 'mesh' | 'evictions'> {
  const { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs } = settings
  const { appendBytesMax, inflightMessagesMax, walFileBytes, cacheBytesMax } = settings
  const pace = { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs }
  const sizes = limitsOf(settings, 'inflightBytesMax', 'snapshotChunkBytes')
  const limits = limitsOf(settings, ...storageLimits)
  // The WAL's two backlogs shrink together: the entries to write, and those to move to segments.
  const unmoved = limits.pendingBytesMax === undefined ? {} : { unmovedBytesMax: walFileBytes }
  const index = settings.indexRowsMax !== undefined && { indexIntervalBytes: 1024 }
  return {
    timing: { ...pace, appendBytesMax, inflightMessagesMax, ...sizes },
    storage: { ...scrubOf(settings), walFileBytes, cacheBytesMax, ...limits, ...unmoved, ...index },
    evictions: settings,
    mesh: { ...meshLimits(settings), suspectAfterMs: settings.suspectAfterMs ?? 0 },
  }
}

const dayMs = 86_400_000
/** The scrub rate. It is so low that a scrub takes a large part of a simulated day, as on a well-filled disk. */
const checkedBytesPerSecond = 32 * 1024

/** Returns options that scrub the files once per day of the accelerated wall clock. */
function scrubOf({ calendarSpeed = 1 }: PlanSettings): Partial<StorageOptions> {
  if (calendarSpeed === 1) return {}
  return { scrubCycleMs: dayMs / calendarSpeed, scrubBytesPerSecond: checkedBytesPerSecond }
}

/** Whether background work failed because of an injected failure or a disk error. */
function isForced(event: string, fields: object): boolean {
  const { error } = fields as { readonly error?: unknown }
  const isFault = error instanceof ProvokedFailure || causeOf(error) instanceof DiskError
  return event === 'background.failed' && isFault
}

function causeOf(error: unknown): unknown {
  return error instanceof QuorateError ? error.cause : error
}

const storageLimits = [
  'openFilesMax',
  'backgroundIoMax',
  'walBatchBytesMax',
  'pendingBytesMax',
  'indexRowsMax',
] as const satisfies readonly PlanLimitName[]

function meshLimits({ linkMessagesMax, linkBytesMax }: PlanLimits): Partial<MeshLimits> {
  return {
    ...(linkMessagesMax === undefined ? {} : { linkMailboxMessages: linkMessagesMax }),
    ...(linkBytesMax === undefined
      ? {}
      : {
          controlQueueBytesMax: linkBytesMax,
          bulkQueueBytesMax: linkBytesMax,
          coreQueueBytesMax: linkBytesMax,
        }),
  }
}

/**
 * Serializes log fields for the hash that identifies a simulation run. It omits stack traces, because their
 * file paths differ between machines.
 */
function hashedTextOf(fields: object): string {
  return JSON.stringify(fields, (_key, value: unknown) =>
    value instanceof Error ? value.message : value,
  )
}

function textOf(fields: object): string {
  return JSON.stringify(fields, (_key, value: unknown) =>
    value instanceof Error ? value.stack : value,
  )
}

/**
 * Tracks the leader of each shard from the elections that nodes report, for resolving fault targets and for
 * the one-leader checker. A leader that stepped down without a successor still counts as the leader, so a
 * fault then hits the node that led last.
 */
class Roles {
  /** Called for each election whose term is newer than any seen before in its shard. */
  elected: ((election: Election) => void) | undefined
  readonly violations: string[] = []
  readonly #checker = new OneLeader()
  readonly #latest = new Map<string, Election>()
  #elections = 0

  /** The number of elections in all shards so far. */
  get elections(): number {
    return this.#elections
  }

  observe(election: Election): void {
    const violation = this.#checker.observe(election)
    if (violation !== undefined) this.violations.push(violation)
    const latest = this.#latest.get(election.group)
    if (latest !== undefined && latest.term >= election.term) return
    this.#latest.set(election.group, election)
    this.#elections += 1
    this.elected?.(election)
  }

  electionOf(shard: string): Election | undefined {
    return this.#latest.get(shard)
  }

  /** Returns the shard's latest leader, or undefined before its first election. */
  leaderOf(shard: string): string | undefined {
    return this.#latest.get(shard)?.node
  }
}
