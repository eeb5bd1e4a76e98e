// The features that a fault plan combines, as plain data: what is sent to the topics `jobs.*`, and which
// groups consume them with which settings. What operators do meanwhile is in the plan's steps. plan.ts
// validates this data, combined-plans.ts generates it, and combined-traffic.ts runs the traffic.

import type { GroupSettings, OrderBy } from '@quorate/protocol'
import { type Fields, type Schema, type Shape, s } from '@quorate/protocol/private'
import { omittable } from './checked.ts'
import { groupsMax, orderBySchema } from './plan-consumers.ts'

/** Every record has one of these values in its header `region`. */
export const regions = ['eu', 'us', 'asia'] as const
/** The regions that each filter accepts. The first entry stands for no filter. */
const regionFilters = [undefined, ['eu'], ['us'], ['eu', 'us']] as const

export interface PlanCombined extends FeatureNumbers {
  readonly groups: readonly CombinedGroup[]
}

const featureFields = {
  /** The number of partitions of each topic. */
  partitions: s.between(1, 10),
  /** Each client sends one record at this interval. */
  everyMs: s.between(10, 60_000),
  /** The number of distinct keys. With one key, all traffic of a topic is in one partition. */
  keys: s.between(1, 1_000),
  /** The time to live of a random half of the records. With 0, no record expires. */
  ttlMs: s.between(0, 60_000),
  /**
   * For every fifth record, the handler sends a new record with the same headers and this delay. With 0,
   * handlers send nothing.
   */
  relayDelayMs: s.between(0, 60_000),
  /**
   * The retention time of the topics, or 0 to delete nothing during the run. The plan's `unsettled` says
   * whether unsettled records are deleted too.
   */
  retentionMs: omittable(s.between(0, 600_000)),
  /** The time of the upgrade. Nodes that start earlier are limited to feature level 5. With 0, there is no upgrade. */
  upgradeAtMs: s.between(0, 3_600_000),
}

export interface FeatureNumbers extends Shape<typeof featureFields> {}

export interface CombinedGroup extends MemberNumbers {
  readonly orderBy: OrderBy
  /**
   * The settings of each version of the consuming program. Members start with the first unless `disagree` is
   * 1, and steps deploy the others.
   */
  readonly versions: readonly Version[]
}

const memberFields = {
  /** With 1, the group consumes the pattern `jobs.*`. With 0, it consumes only the first topic. */
  pattern: s.between(0, 1),
  /** With 1, each client starts with a different entry of `versions`, so the members ask for conflicting settings. */
  disagree: s.between(0, 1),
  /** The number of clients that consume with a `for await` loop. The others use a handler. */
  loops: s.between(0, 100),
  /** The maximum time that a handler or loop body takes. */
  workMs: s.between(0, 5_000),
  /**
   * How many of every 1,000 attempts fail with an ordinary error. `terminalPerMille` and `leavePerMille` give
   * the rates of terminal errors and of leaving the `for await` loop.
   */
  failPerMille: s.between(0, 1_000),
  terminalPerMille: s.between(0, 1_000),
  leavePerMille: s.between(0, 1_000),
}

export interface MemberNumbers extends Shape<typeof memberFields> {}

const versionFields = {
  /** The rate limit in deliveries per second, or 0 for no limit. */
  rate: s.between(0, 20),
  /** The group's filter, as an index into `regionFilters`. */
  filter: s.between(0, regionFilters.length - 1),
  attempts: s.between(1, 100),
}

/** The group settings that one version of a program asks for. */
export interface Version extends Shape<typeof versionFields> {}

function nonEmptyList<Item>(fields: Fields<Item>): Schema<readonly Item[]> {
  return s.refined(s.list(s.closed(s.object<Item>(fields)), groupsMax), { minItems: 1 })
}

const versions = nonEmptyList<Version>(versionFields)
const groups = nonEmptyList<CombinedGroup>({ orderBy: orderBySchema, versions, ...memberFields })
export const combinedSchema = s.closed(s.object<PlanCombined>({ ...featureFields, groups }))

export const topicPattern = 'jobs.*'
/**
 * The topics that match `topicPattern`. The first two exist from the start, and `add-topic` steps create the
 * others.
 */
export const jobTopics = ['jobs.a', 'jobs.b', 'jobs.c', 'jobs.d'] as const
export const firstTopics = 2
/** A degraded cluster refuses sends to this topic. */
export const unimportantTopic: string = jobTopics[1]

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameFeatures: FeatureNumbers = {
  partitions: 1,
  everyMs: 400,
  keys: 5,
  ttlMs: 0,
  relayDelayMs: 0,
  retentionMs: 0,
  upgradeAtMs: 0,
}

export const tameMembers: MemberNumbers = {
  pattern: 0,
  disagree: 0,
  loops: 0,
  workMs: 0,
  failPerMille: 0,
  terminalPerMille: 0,
  leavePerMille: 0,
}

export const tameVersion: Version = { rate: 0, filter: 0, attempts: 8 }

export function accepts({ filter }: Version, region: string): boolean {
  const accepted: readonly string[] = regionFilters[filter] ?? regions
  return accepted.includes(region)
}

export function settingsOfVersion(version: Version, orderBy: OrderBy): GroupSettings {
  const region = regionFilters[version.filter]
  return {
    orderBy,
    retry: { attempts: version.attempts, backoffMs: [100] },
    ...(version.rate > 0 && { rate: `${version.rate}/s` }),
    ...(region !== undefined && { filter: { region } }),
  }
}

/** The topic to which the operator forwards a group's records. No group consumes it. */
export function forwardTopicOf(group: string): string {
  return `late.${group}`
}
