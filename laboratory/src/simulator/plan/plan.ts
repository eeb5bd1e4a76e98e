// Defines and validates a fault plan, which says what cluster is built, what is sent, and which
// faults happen when. A plan is JSON, so that a failing one outlives the code that generated it. A
// fault does nothing if its target is gone, so any subset of the steps is also a valid plan.
// targets.ts and faults.ts carry out the steps.

import { firstLevel, latestLevel } from '@quorate/node/limits/level'
import { cannotBe } from '@quorate/node/text/shown-json'
import { type FaultName, faultTable, isDetail, isFault } from './fault-table.ts'
import { backupRanges, losses, type PlanBackup } from './plan-backup.ts'
import {
  type GroupNumbers,
  groupRanges,
  groupsMax,
  orders,
  type PlanGroup,
} from './plan-consumers.ts'
import { fabricRanges, type PlanFabric } from './plan-fabric.ts'
import {
  type CombinedGroup,
  type FeatureNumbers,
  featureRanges,
  type MemberNumbers,
  memberRanges,
  type PlanCombined,
  type Version,
  versionRanges,
} from './plan-features.ts'
import { limitNames, limitRanges, type PlanLimits } from './plan-limits.ts'
import { mistakeRanges, type PlanMistake } from './plan-mistake.ts'
import { heldRanges, type PlanHeld } from './plan-senders.ts'
import { type PlanTimers, timerRanges } from './plan-timers.ts'
import { type PlanUsers, userRanges } from './plan-users.ts'
import { type PlanZones, zoneRanges } from './plan-zones.ts'
import { isProvoked, type Provoked } from './probe-table.ts'
import { parseTarget, type TargetKind } from './target-grammar.ts'

const planVersion = 1

export interface Plan {
  readonly version: 1
  /** The seed from which all random numbers of the run are derived. */
  readonly seed: number
  readonly nodes: 1 | 3 | 5
  readonly settings: PlanSettings
  readonly workload: WorkloadSettings
  readonly steps: readonly Step[]
  /** How much damage the plan may do. Defaults to `within`, which a cluster must survive. */
  readonly damage?: 'within' | 'beyond'
  /**
   * Which nodes return when the faults are over. Defaults to `all`. With `majority`, as many nodes stay down
   * as the cluster must be able to lose, unless a shard cannot recover without them. `bridge` is like
   * `majority`, except that with five nodes and five replicas, one of the two absent nodes (a leader if
   * possible) runs but can reach only one other node.
   */
  readonly heal?: 'all' | 'majority' | 'bridge'
  /** The points in the code of nodes and clients at which the simulation forces a rare choice. Defaults to none. */
  readonly provoke?: Provoked
  /** The groups that consume the topic. Defaults to none. */
  readonly groups?: readonly PlanGroup[]
  /** Transactions, half messages, delays and idempotency keys. Cannot be used with `groups`. */
  readonly held?: PlanHeld
  /** Traffic that combines many group features, on separate topics. Cannot be used with `groups` or `held`. */
  readonly combined?: PlanCombined
  /** Changes of users and of the lock. With them, the other clients log in with the cluster secret. Defaults to none. */
  readonly users?: PlanUsers
  /** Named timers, schedules and delayed sends in transactions, on a topic of their own. Defaults to none. */
  readonly timers?: PlanTimers
  /** Backups, the loss of a majority, and restores onto new clusters. Defaults to none. */
  readonly backup?: PlanBackup
  /** Makes nodes and clients reach each other through a simulated NATS cluster. By default they connect directly. */
  readonly fabric?: PlanFabric
  /** Puts the nodes into zones. By default they have none. */
  readonly zones?: PlanZones
  /** An operator's mistake after all other checks. Defaults to none. */
  readonly mistake?: PlanMistake
  /** The value of the topic's `unsettled` option. */
  readonly unsettled?: 'keep' | 'expire'
}

/** The settings of the simulated environment and the cluster. `settingRanges` gives the range of each. */
export interface PlanSettings extends PlanLimits {
  readonly heartbeatMs: number
  readonly electionTimeoutMinMs: number
  readonly electionTimeoutMaxMs: number
  /**
   * The shortest silence after which a node that was sending log entries loses its leaderships. The default, 0,
   * leaves that to the election timeout.
   */
  readonly suspectAfterMs?: number
  /** The maximum number of entry bytes in one append. With 1, every entry is sent alone. */
  readonly appendBytesMax: number
  /** The maximum number of appends in flight to one peer. */
  readonly inflightMessagesMax: number
  /** The lower bound of the one-way network latency. */
  readonly latencyMinMs: number
  readonly latencyMaxMs: number
  /** How many of every 1,000 network reads are split at a random position. */
  readonly splitPerMille: number
  /** The lower bound of the time that one disk operation takes. */
  readonly diskMinMs: number
  readonly diskMaxMs: number
  readonly walFileBytes: number
  readonly segmentBytes: number
  /** The size of a partition above which its oldest segments are deleted. 0 keeps everything. */
  readonly retentionBytes: number
  /** The size of the cache of committed entries. With 0, every entry is read back from disk. */
  readonly cacheBytesMax: number
  /** The client retries a write that has had no answer for this long. */
  readonly writeTimeoutMs: number
  readonly deliveryTimeoutMs: number
  /** How many times faster than the simulated time all wall clocks run. Defaults to 1. */
  readonly calendarSpeed?: number
  /**
   * The wall-clock ages at which records are deleted and segments are closed. Both default to the
   * product's values.
   */
  readonly retentionMs?: number
  readonly segmentMs?: number
  /**
   * The feature level at which the cluster is formed. It upgrades from there during the run. Defaults to the
   * latest.
   */
  readonly formedAtLevel?: number
}

/** The topic that the workload of every fault plan sends to. */
export const topicName = 'chaos'

export interface WorkloadSettings {
  /** How long the producers send. All faults begin within this time. */
  readonly durationMs: number
  readonly partitions: number
  readonly replicas: 1 | 3 | 5
  readonly producers: number
  /** Each producer sends a burst of records at this interval. */
  readonly everyMs: number
  /** The number of records in a burst. */
  readonly burst: number
  readonly valueBytes: number
  /** The number of distinct keys per producer. With 0, records have no key. */
  readonly keys: number
  /** The pause between requests that create and delete other topics. With 0, none are sent. */
  readonly churnEveryMs: number
  /** Each client asks for the end offset of a partition at this interval. Defaults to 350. */
  readonly endsEveryMs?: number
  /** The number of topics that are deleted and recreated while clients use them. Defaults to 0. */
  readonly remadeTopics?: number
  /** If set, each producer is replaced by a new one after this many sends. */
  readonly producerSends?: number
}

export interface Step {
  /** The time of the step, counted from when the producers start to send. */
  readonly atMs: number
  readonly fault: FaultName
  /** The target of the fault, in the grammar of target-grammar.ts. */
  readonly target: string
  /** The time until the fault is undone, or 0 for an instantaneous fault. */
  readonly forMs: number
  /** A further argument that some faults take, such as a kind of file. See fault-table.ts. */
  readonly detail?: string
}

/** The maximum duration of the phase with faults, in simulated time. */
const durationMsMax = 3_600_000

type Range = readonly [min: number, max: number]

const dayMs = 86_400_000

const settingRanges: { readonly [Name in keyof Required<PlanSettings>]: Range } = {
  heartbeatMs: [1, 10_000],
  electionTimeoutMinMs: [3, 60_000],
  electionTimeoutMaxMs: [3, 60_000],
  suspectAfterMs: [0, 60_000],
  appendBytesMax: [1, 8 * 1024 * 1024],
  inflightMessagesMax: [1, 1024],
  latencyMinMs: [0, 10_000],
  latencyMaxMs: [0, 10_000],
  splitPerMille: [0, 1000],
  diskMinMs: [0, 10_000],
  diskMaxMs: [0, 10_000],
  walFileBytes: [64 * 1024, 64 * 1024 * 1024],
  segmentBytes: [16 * 1024, 1024 * 1024 * 1024],
  retentionBytes: [0, 1024 * 1024 * 1024],
  cacheBytesMax: [0, 1024 * 1024 * 1024],
  writeTimeoutMs: [10, 60_000],
  deliveryTimeoutMs: [10, 600_000],
  calendarSpeed: [1, 3_600],
  retentionMs: [1_000, 365 * dayMs],
  segmentMs: [250, 30 * dayMs],
  formedAtLevel: [firstLevel, latestLevel],
  ...limitRanges,
}

const recordOverheadBytes = 128

/** The settings that a plan may omit. */
const optionalSettings: ReadonlySet<string> = new Set<string>([
  ...limitNames,
  ...([
    'suspectAfterMs',
    'calendarSpeed',
    'retentionMs',
    'segmentMs',
    'formedAtLevel',
  ] satisfies (keyof PlanSettings)[]),
  ...(['endsEveryMs', 'remadeTopics', 'producerSends'] satisfies (keyof WorkloadSettings)[]),
])

const workloadRanges: { readonly [Name in keyof Required<WorkloadSettings>]: Range } = {
  durationMs: [1, durationMsMax],
  partitions: [1, 100],
  replicas: [1, 5],
  producers: [1, 100],
  everyMs: [1, 60_000],
  burst: [1, 1_000],
  valueBytes: [1, 100_000],
  keys: [0, 10_000],
  churnEveryMs: [0, 60_000],
  endsEveryMs: [1, 60_000],
  remadeTopics: [0, 10],
  producerSends: [1, 1_000_000],
}

/** Validates a fault plan. Throws an Error that names the first invalid field. */
export function parsePlan(value: unknown): Plan {
  const plan = objectOf(value, 'plan')
  if (plan['version'] !== planVersion) throw wrong('version', plan['version'], `${planVersion}`)
  const nodes = plan['nodes']
  if (nodes !== 1 && nodes !== 3 && nodes !== 5) throw wrong('nodes', nodes, '1, 3 or 5')
  const settings = numbersOf<PlanSettings>(plan['settings'], 'settings', settingRanges)
  const workload = numbersOf<WorkloadSettings>(plan['workload'], 'workload', workloadRanges)
  if (settings.electionTimeoutMinMs < 3 * settings.heartbeatMs) {
    throw wrong('settings.electionTimeoutMinMs', settings.electionTimeoutMinMs)
  }
  if (settings.retentionBytes > 0 && settings.retentionBytes < settings.segmentBytes) {
    throw wrong('settings.retentionBytes', settings.retentionBytes)
  }
  ascending(settings.electionTimeoutMinMs, settings.electionTimeoutMaxMs, 'electionTimeoutMaxMs')
  ascending(settings.latencyMinMs, settings.latencyMaxMs, 'latencyMaxMs')
  ascending(settings.diskMinMs, settings.diskMaxMs, 'diskMaxMs')
  const { zones } = zonesOf(plan['zones'])
  if (
    workload.replicas % 2 === 0 ||
    workload.replicas > nodeCountOf({ nodes, ...(zones && { zones }) })
  ) {
    throw wrong('workload.replicas', workload.replicas)
  }
  // A batch must have room for its header and one record.
  const { batchBytes = Number.POSITIVE_INFINITY } = settings
  if (batchBytes < workload.valueBytes + recordOverheadBytes) {
    throw wrong('settings.batchBytes', batchBytes)
  }
  const steps = plan['steps']
  if (!Array.isArray(steps)) throw wrong('steps', steps, 'an array')
  return {
    version: planVersion,
    seed: numberOf(plan['seed'], 'seed', [0, Number.MAX_SAFE_INTEGER]),
    nodes,
    settings,
    workload,
    steps: steps.map((step, position) => parseStep(step, `steps[${position}]`)),
    ...choiceOf(plan, 'damage', ['within', 'beyond']),
    ...choiceOf(plan, 'heal', ['all', 'majority', 'bridge']),
    ...provokeOf(plan['provoke']),
    ...groupsOf(plan['groups']),
    ...heldOf(plan),
    ...combinedOf(plan),
    ...usersOf(plan['users']),
    ...timersOf(plan),
    ...backupOf(plan),
    ...fabricOf(plan['fabric']),
    ...(zones && { zones }),
    ...mistakeOf(plan, settings),
    ...choiceOf(plan, 'unsettled', ['keep', 'expire']),
  }
}

/** Returns the number of nodes with which the plan's cluster starts. */
export function nodeCountOf({ nodes, zones }: Pick<Plan, 'nodes' | 'zones'>): number {
  return zones === undefined ? nodes : zones.count * zones.nodesEach
}

function groupsOf(value: unknown): Pick<Plan, 'groups'> {
  if (value === undefined) return {}
  if (!Array.isArray(value) || value.length > groupsMax) throw wrong('groups', value)
  const groups = value.map((group: unknown, position): PlanGroup => {
    const name = `groups[${position}]`
    const { orderBy: given, ...numbers } = objectOf(group, name)
    const orderBy = orders.find((each) => each === given)
    if (orderBy === undefined) throw wrong(`${name}.orderBy`, given)
    return { orderBy, ...numbersOf<GroupNumbers>(numbers, name, groupRanges) }
  })
  return { groups }
}

function usersOf(value: unknown): Pick<Plan, 'users'> {
  return value === undefined ? {} : { users: numbersOf<PlanUsers>(value, 'users', userRanges) }
}

function timersOf({
  timers: given,
  groups,
  combined,
}: Record<string, unknown>): Pick<Plan, 'timers'> {
  if (given === undefined) return {}
  const timers = numbersOf<PlanTimers>(given, 'timers', timerRanges)
  if (timers.relay > 0 && (groups ?? combined) !== undefined)
    throw new Error(
      'plan: "timers.relay" cannot be used with "groups" or "combined", because it creates its own group',
    )
  return { timers }
}

function backupOf({ backup: given, nodes }: Record<string, unknown>): Pick<Plan, 'backup'> {
  if (given === undefined) return {}
  const backup = numbersOf<PlanBackup>(given, 'backup', backupRanges)
  if (backup.nodes % 2 === 0) throw wrong('backup.nodes', backup.nodes, '1, 3 or 5')
  if (backup.loss !== losses.none && nodes === 1)
    throw new Error('plan: "backup.loss" needs 3 or 5 nodes, so that one of them survives')
  return { backup }
}

function fabricOf(value: unknown): Pick<Plan, 'fabric'> {
  return value === undefined ? {} : { fabric: numbersOf<PlanFabric>(value, 'fabric', fabricRanges) }
}

function mistakeOf(plan: Record<string, unknown>, settings: PlanSettings): Pick<Plan, 'mistake'> {
  if (plan['mistake'] === undefined) return {}
  // The checks need a second node, and compare the records on its disk before and after the mistake.
  const deletes = settings.retentionBytes > 0 || settings.retentionMs !== undefined
  if (plan['nodes'] === 1 || deletes)
    throw new Error('plan: "mistake" needs three or five nodes, and cannot be used with retention')
  return { mistake: numbersOf<PlanMistake>(plan['mistake'], 'mistake', mistakeRanges) }
}

function zonesOf(value: unknown): Pick<Plan, 'zones'> {
  return value === undefined ? {} : { zones: numbersOf<PlanZones>(value, 'zones', zoneRanges) }
}

function heldOf({ held, groups }: Record<string, unknown>): Pick<Plan, 'held'> {
  if (held === undefined) return {}
  if (groups !== undefined)
    throw new Error('plan: "held" cannot be used with "groups", because it creates its own group')
  return { held: numbersOf<PlanHeld>(held, 'held', heldRanges) }
}

function combinedOf(plan: Record<string, unknown>): Pick<Plan, 'combined'> {
  if (plan['combined'] === undefined) return {}
  if ((plan['groups'] ?? plan['held']) !== undefined)
    throw new Error(
      'plan: "combined" cannot be used with "groups" or "held", because it has its own groups',
    )
  if ((plan['steps'] as readonly Step[]).some(({ fault }) => /^\w+-clock$/.test(fault)))
    throw new Error(
      'plan: "combined" cannot be used with clock faults, because it checks rates and expiry times',
    )
  const { groups: given, ...features } = objectOf(plan['combined'], 'combined')
  const groups = listOf(given, 'combined.groups', (group, name): CombinedGroup => {
    const { orderBy: order, versions, ...numbers } = objectOf(group, name)
    const orderBy = orders.find((each) => each === order)
    if (orderBy === undefined) throw wrong(`${name}.orderBy`, order)
    return {
      orderBy,
      versions: listOf(versions, `${name}.versions`, (version, at) =>
        numbersOf<Version>(version, at, versionRanges),
      ),
      ...numbersOf<MemberNumbers>(numbers, name, memberRanges),
    }
  })
  return { combined: { ...numbersOf<FeatureNumbers>(features, 'combined', featureRanges), groups } }
}

/** Parses a list of one to `groupsMax` items. */
function listOf<Item>(
  value: unknown,
  name: string,
  parse: (item: unknown, name: string) => Item,
): Item[] {
  if (!Array.isArray(value) || value.length === 0 || value.length > groupsMax)
    throw wrong(name, value)
  return value.map((item: unknown, position) => parse(item, `${name}[${position}]`))
}

/** Parses an optional field whose value must be one of `choices`. */
function choiceOf<Name extends string, const Choice extends string>(
  plan: Record<string, unknown>,
  name: Name,
  choices: readonly Choice[],
): { readonly [Key in Name]?: Choice } {
  const value = plan[name]
  if (value === undefined) return {}
  if (!choices.includes(value as Choice)) throw wrong(name, value)
  return { [name]: value } as { readonly [Key in Name]?: Choice }
}

function provokeOf(value: unknown): Pick<Plan, 'provoke'> {
  if (value === undefined) return {}
  if (!isProvoked(value)) throw wrong('provoke', value)
  return { provoke: value }
}

function parseStep(value: unknown, name: string): Step {
  const { atMs, fault, target, forMs, detail } = objectOf(value, name)
  if (!isFault(fault)) throw wrong(`${name}.fault`, fault, 'the name of a fault, such as kill')
  if (typeof target !== 'string') throw wrong(`${name}.target`, target)
  const kind = parseTarget(target)?.kind
  const allowed: readonly TargetKind[] = faultTable[fault].targets
  if (kind === undefined || !allowed.includes(kind)) {
    throw wrong(`${name}.target`, target)
  }
  if (!isDetail(fault, detail)) throw wrong(`${name}.detail`, detail)
  return {
    atMs: numberOf(atMs, `${name}.atMs`, [0, durationMsMax]),
    fault,
    target,
    forMs: numberOf(forMs, `${name}.forMs`, [0, durationMsMax]),
    ...(detail === undefined ? {} : { detail: String(detail) }),
  }
}

/** Parses an object that has only the fields in `ranges`, each an integer within its range. */
function numbersOf<Shape extends object>(
  value: unknown,
  name: string,
  ranges: { readonly [Name in keyof Shape]: Range },
): Shape {
  const found = objectOf(value, name)
  const unknown = Object.keys(found).find((key) => !Object.hasOwn(ranges, key))
  if (unknown !== undefined) throw new Error(`plan: ${name}.${unknown} is not a known setting`)
  const entries = Object.entries<Range>(ranges).flatMap(([key, range]) => {
    if (found[key] === undefined && optionalSettings.has(key)) return []
    return [[key, numberOf(found[key], `${name}.${key}`, range)]]
  })
  return Object.fromEntries(entries) as Shape
}

function numberOf(value: unknown, name: string, [min, max]: Range): number {
  if (!Number.isSafeInteger(value) || Number(value) < min || Number(value) > max) {
    throw wrong(name, value, `a whole number from ${min} to ${max}`)
  }
  return Number(value)
}

function ascending(min: number, max: number, name: string): void {
  if (min > max) throw wrong(`settings.${name}`, max)
}

function objectOf(value: unknown, name: string): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw wrong(name, value, 'an object')
  return value as Record<string, unknown>
}

function wrong(name: string, value: unknown, expected?: string): Error {
  return new Error(`plan: ${cannotBe(name, value, expected)}`)
}
