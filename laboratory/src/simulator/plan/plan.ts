// Defines and validates a fault plan, which says what cluster is built, what is sent, and which
// faults happen when. A plan is JSON, so that a failing one outlives the code that generated it. A
// fault does nothing if its target is gone, so any subset of the steps is also a valid plan.
// targets.ts and faults.ts carry out the steps.

import { firstLevel, latestLevel } from '@quorate/node/limits/level'
import { cannotBe } from '@quorate/node/text/shown-json'
import { type Fields, type Schema, type Shape, s } from '@quorate/protocol/private'
import { checked, type ErrorStyle } from './checked.ts'
import { faultNames, faultTable, isDetail } from './fault-table.ts'
import { backupFields, losses, type PlanBackup } from './plan-backup.ts'
import { compactionFields, type PlanCompaction } from './plan-compaction.ts'
import { consumerProtocolFields, type PlanConsumerProtocol } from './plan-consumer-protocol.ts'
import { groupSchema, groupsMax } from './plan-consumers.ts'
import { evictionFields, type PlanEvictions } from './plan-evictions.ts'
import { fabricFields, type PlanFabric } from './plan-fabric.ts'
import { combinedSchema } from './plan-features.ts'
import { growthFields, type PlanGrowth } from './plan-growth.ts'
import { journalFields, type PlanJournal } from './plan-journal.ts'
import { kafkaFields, type PlanKafka } from './plan-kafka.ts'
import { largeFields, type PlanLarge } from './plan-large.ts'
import { limitFields, type PlanLimits } from './plan-limits.ts'
import { mistakeFields, type PlanMistake } from './plan-mistake.ts'
import { type PlanQuotas, quotaFields } from './plan-quotas.ts'
import { heldFields, type PlanHeld } from './plan-senders.ts'
import { type PlanTables, tableFields } from './plan-tables.ts'
import { type PlanTimers, timerFields } from './plan-timers.ts'
import { type PlanUsers, userFields } from './plan-users.ts'
import { type PlanZones, zoneFields } from './plan-zones.ts'
import { isProvoked } from './probe-table.ts'
import { parseTarget, type TargetKind } from './target-grammar.ts'

/** The maximum duration of the phase with faults, in simulated time. */
const durationMsMax = 3_600_000
const dayMs = 86_400_000
const recordOverheadBytes = 128

const settingFields = {
  heartbeatMs: s.between(1, 10_000),
  electionTimeoutMinMs: s.between(3, 60_000),
  electionTimeoutMaxMs: s.between(3, 60_000),
  /**
   * The shortest silence after which a node that was sending log entries loses its leaderships. The default, 0,
   * leaves that to the election timeout.
   */
  suspectAfterMs: s.optional(s.between(0, 60_000)),
  /** The maximum number of entry bytes in one append. With 1, every entry is sent alone. */
  appendBytesMax: s.between(1, 8 * 1024 * 1024),
  /** The maximum number of appends in flight to one peer. */
  inflightMessagesMax: s.between(1, 1024),
  /** The lower bound of the one-way network latency. */
  latencyMinMs: s.between(0, 10_000),
  latencyMaxMs: s.between(0, 10_000),
  /** How many of every 1,000 network reads are split at a random position. */
  splitPerMille: s.between(0, 1000),
  /** The lower bound of the time that one disk operation takes. */
  diskMinMs: s.between(0, 10_000),
  diskMaxMs: s.between(0, 10_000),
  walFileBytes: s.between(64 * 1024, 64 * 1024 * 1024),
  segmentBytes: s.between(16 * 1024, 1024 * 1024 * 1024),
  /** The size of a partition above which its oldest segments are deleted. 0 keeps everything. */
  retentionBytes: s.between(0, 1024 * 1024 * 1024),
  /** The size of the cache of committed entries. With 0, every entry is read back from disk. */
  cacheBytesMax: s.between(0, 1024 * 1024 * 1024),
  /** The client retries a write that has had no answer for this long. */
  writeTimeoutMs: s.between(10, 60_000),
  deliveryTimeoutMs: s.between(10, 600_000),
  /**
   * If set, the nodes take turns at being so short of memory that delayed records are refused. Each turn lasts this
   * long, and so does the pause after it.
   */
  memoryShortMs: s.optional(s.between(500, 60_000)),
  /** How many times faster than the simulated time all wall clocks run. Defaults to 1. */
  calendarSpeed: s.optional(s.between(1, 3_600)),
  /**
   * The wall-clock ages at which records are deleted and segments are closed. Both default to the
   * product's values.
   */
  retentionMs: s.optional(s.between(1_000, 365 * dayMs)),
  segmentMs: s.optional(s.between(250, 30 * dayMs)),
  /**
   * The feature level at which the cluster is formed. It upgrades from there during the run. Defaults to the
   * latest.
   */
  formedAtLevel: s.optional(s.between(firstLevel, latestLevel)),
}

/** The settings of the simulated environment and the cluster. */
export interface PlanSettings extends PlanLimits, PlanEvictions, Shape<typeof settingFields> {}

/** The topic that the workload of every fault plan sends to. */
export const topicName = 'chaos'

const workloadFields = {
  /** How long the producers send. All faults begin within this time. */
  durationMs: s.between(1, durationMsMax),
  partitions: s.between(1, 100),
  replicas: s.oneOf(1, 3, 5),
  producers: s.between(1, 100),
  /** Each producer sends a burst of records at this interval. */
  everyMs: s.between(1, 60_000),
  /** The number of records in a burst. */
  burst: s.between(1, 1_000),
  valueBytes: s.between(1, 100_000),
  /** The number of distinct keys per producer. With 0, records have no key. */
  keys: s.between(0, 10_000),
  /** The pause between requests that create and delete other topics. With 0, none are sent. */
  churnEveryMs: s.between(0, 60_000),
  /** Each client asks for the end offset of a partition at this interval. Defaults to 350. */
  endsEveryMs: s.optional(s.between(1, 60_000)),
  /** The number of topics that are deleted and recreated while clients use them. Defaults to 0. */
  remadeTopics: s.optional(s.between(0, 10)),
  /**
   * If set, the records' timestamps are out of order, and a client searches by timestamp at this interval. Every
   * answer is compared with the log.
   */
  searchEveryMs: s.optional(s.between(1, 60_000)),
  /** If set, each producer is replaced by a new one after this many sends. */
  producerSends: s.optional(s.between(1, 1_000_000)),
}

export interface WorkloadSettings extends Shape<typeof workloadFields> {}

const stepFields = {
  /** The time of the step, counted from when the producers start to send. */
  atMs: s.between(0, durationMsMax),
  fault: s.refined(s.oneOf(...faultNames), { description: 'the name of a fault, such as kill' }),
  /** The target of the fault, in the grammar of target-grammar.ts. */
  target: s.text,
  /** The time until the fault is undone, or 0 for an instantaneous fault. */
  forMs: s.between(0, durationMsMax),
  /** A further argument that some faults take, such as a kind of file. See fault-table.ts. */
  detail: s.optional(s.text),
}

export interface Step extends Shape<typeof stepFields> {}

/** Builds the schema of a section of settings, in which an unknown name is an error. */
function section<Value>(fields: Fields<Value>): Schema<Value> {
  return s.closed(s.object<Value>(fields))
}

const planFields = {
  version: s.oneOf(1),
  /** The seed from which all random numbers of the run are derived. */
  seed: s.between(0, Number.MAX_SAFE_INTEGER),
  nodes: s.oneOf(1, 3, 5),
  settings: section<PlanSettings>({ ...settingFields, ...limitFields, ...evictionFields }),
  workload: section<WorkloadSettings>(workloadFields),
  steps: s.list(s.object<Step>(stepFields)),
  /** How much damage the plan may do. Defaults to `within`, which a cluster must survive. */
  damage: s.optional(s.oneOf('within', 'beyond')),
  /**
   * Which nodes return when the faults are over. Defaults to `all`. With `majority`, as many nodes stay down
   * as the cluster must be able to lose, unless a shard cannot recover without them. `bridge` is like
   * `majority`, except that one absent node (the leader of partition 0 if possible) runs, and reaches only the clients
   * and one other node. This needs five nodes and five replicas, and two absent nodes of which one can still start.
   * Otherwise `bridge` is the same as `majority`.
   */
  heal: s.optional(s.oneOf('all', 'majority', 'bridge')),
  /** The points in the code of nodes and clients at which the simulation forces a rare choice. Defaults to none. */
  provoke: s.optional(s.satisfying(s.anything, isProvoked, '"none", "drawn" or a list of sites')),
  /** The groups that consume the topic. Defaults to none. */
  groups: s.optional(s.list(groupSchema, groupsMax)),
  /** Transactions, half messages, delays and idempotency keys. Cannot be used with `groups`. */
  held: s.optional(section<PlanHeld>(heldFields)),
  /** Traffic that combines many group features, on separate topics. Cannot be used with `groups` or `held`. */
  combined: s.optional(combinedSchema),
  /** Changes of users and of the lock. With them, the other clients log in with the cluster secret. Defaults to none. */
  users: s.optional(section<PlanUsers>(userFields)),
  /** Makes the clients log in as users with expiring tokens or certificates, under changing quotas. Defaults to none. */
  quotas: s.optional(section<PlanQuotas>(quotaFields)),
  /** Named timers, schedules and delayed sends in transactions, on a topic of their own. Defaults to none. */
  timers: s.optional(section<PlanTimers>(timerFields)),
  /** Kafka clients that use the topic beside the native ones. Defaults to none. */
  kafka: s.optional(section<PlanKafka>(kafkaFields)),
  /** A Kafka group that uses the consumer protocol of KIP-848. It needs `kafka`. Defaults to none. */
  consumerProtocol: s.optional(section<PlanConsumerProtocol>(consumerProtocolFields)),
  /** A topic that gains partitions while it is used. It needs `kafka`. Defaults to none. */
  growth: s.optional(section<PlanGrowth>(growthFields)),
  /** A compacted topic with its own clients. It needs `kafka`. Defaults to none. */
  compaction: s.optional(section<PlanCompaction>(compactionFields)),
  /** A topic with records of more than 1 MiB, and its own clients. It needs `kafka`. Defaults to none. */
  large: s.optional(section<PlanLarge>(largeFields)),
  /** Backups, the loss of a majority, and restores onto new clusters. Defaults to none. */
  backup: s.optional(section<PlanBackup>(backupFields)),
  /** A continuous backup, which replaces the online backups of `backup`. It needs `backup`. Defaults to none. */
  journal: s.optional(section<PlanJournal>(journalFields)),
  /** Makes nodes and clients reach each other through a simulated NATS cluster. By default they connect directly. */
  fabric: s.optional(section<PlanFabric>(fabricFields)),
  /** Puts the nodes into zones. By default they have none. */
  zones: s.optional(section<PlanZones>(zoneFields)),
  /** An operator's mistake after all other checks. Defaults to none. */
  mistake: s.optional(section<PlanMistake>(mistakeFields)),
  /** Smaller limits for the tables of all nodes. Defaults to none. */
  tables: s.optional(section<PlanTables>(tableFields)),
  /** The value of the topic's `unsettled` option. */
  unsettled: s.optional(s.oneOf('keep', 'expire')),
}

export interface Plan extends Shape<typeof planFields> {}

const planSchema = s.object<Plan>(planFields)

const style: ErrorStyle = {
  name: 'plan',
  describe: (field, expected, found) => cannotBe(field, found, expected),
  error: (message) => new Error(`plan: ${message}`),
}

/** Validates a fault plan. Throws an Error that names the first invalid field. */
export function parsePlan(value: unknown): Plan {
  const plan = checked(planSchema, value, style)
  const problem = settingsProblem(plan) ?? stepsProblem(plan) ?? sectionsProblem(plan)
  if (problem !== undefined) throw style.error(problem)
  return plan
}

/** Returns the number of nodes with which the plan's cluster starts. */
export function nodeCountOf({ nodes, zones }: Pick<Plan, 'nodes' | 'zones'>): number {
  return zones === undefined ? nodes : zones.count * zones.nodesEach
}

function settingsProblem(plan: Plan): string | undefined {
  const { settings, workload } = plan
  const minimums: readonly [keyof PlanSettings, number][] = [
    ['electionTimeoutMinMs', 3 * settings.heartbeatMs],
    ['retentionBytes', settings.retentionBytes === 0 ? 0 : settings.segmentBytes],
    ['electionTimeoutMaxMs', settings.electionTimeoutMinMs],
    ['latencyMaxMs', settings.latencyMinMs],
    ['diskMaxMs', settings.diskMinMs],
    // A batch must have room for its header and one record.
    ['batchBytes', workload.valueBytes + recordOverheadBytes],
  ]
  for (const [name, minimum] of minimums) {
    if ((settings[name] ?? minimum) < minimum)
      return cannotBe(`settings.${name}`, settings[name], `at least ${minimum}`)
  }
  if (workload.replicas <= nodeCountOf(plan)) return undefined
  return cannotBe('workload.replicas', workload.replicas, 'at most the number of nodes')
}

function stepsProblem({ steps }: Plan): string | undefined {
  for (const [position, { fault, target, detail }] of steps.entries()) {
    const kind = parseTarget(target)?.kind
    const allowed: readonly TargetKind[] = faultTable[fault].targets
    if (!kind || !allowed.includes(kind)) return cannotBe(`steps[${position}].target`, target)
    if (!isDetail(fault, detail)) return cannotBe(`steps[${position}].detail`, detail)
  }
  return undefined
}

function sectionsProblem(plan: Plan): string | undefined {
  const { nodes, settings, groups, held, combined, timers, backup } = plan
  if (held && groups) return '"held" cannot be used with "groups", because it creates its own group'
  if (combined && (groups || held))
    return '"combined" cannot be used with "groups" or "held", because it has its own groups'
  if (combined && plan.steps.some(({ fault }) => /^\w+-clock$/.test(fault)))
    return '"combined" cannot be used with clock faults, because it checks rates and expiry times'
  if (timers?.relay && (groups || combined))
    return '"timers.relay" cannot be used with "groups" or "combined", because it creates its own group'
  if (plan.kafka && (plan.fabric || combined?.upgradeAtMs))
    return '"kafka" cannot be used with "fabric" or "combined.upgradeAtMs"'
  if (plan.consumerProtocol && !plan.kafka)
    return '"consumerProtocol" needs "kafka", which has the timing of its members'
  if (plan.growth && !plan.kafka)
    return '"growth" needs "kafka", which waits for the feature level that adding partitions requires'
  if (plan.compaction && !plan.kafka)
    return '"compaction" needs "kafka", which has the settings of its Kafka reader'
  if (plan.large && !plan.kafka)
    return '"large" needs "kafka", which has the settings of its Kafka clients'
  if (plan.quotas && (plan.users || backup || plan.mistake))
    return '"quotas" cannot be used with "users", "backup" or "mistake", because it creates its own users once'
  if (
    plan.quotas &&
    (settings.calendarSpeed || combined?.upgradeAtMs || plan.consumerProtocol?.upgrades)
  )
    return '"quotas" cannot be used with "settings.calendarSpeed", "combined.upgradeAtMs" or "consumerProtocol.upgrades"'
  if (backup && backup.loss !== losses.none && nodes === 1)
    return '"backup.loss" needs 3 or 5 nodes, so that one of them survives'
  if (plan.journal && !backup) return '"journal" needs "backup", which has its restores'
  if (plan.journal?.bucket === 0 && backup?.loss !== losses.none)
    return '"journal" can be used with "backup.loss" only if it has a bucket'
  // The checks need a second node, and compare the records on its disk before and after the mistake.
  const deletes = settings.retentionBytes > 0 || settings.retentionMs !== undefined
  if (plan.mistake && (nodes === 1 || deletes))
    return '"mistake" needs three or five nodes, and cannot be used with retention'
  return undefined
}
