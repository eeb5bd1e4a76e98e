// Collects one node's part of a diagnosis: the partitions that it leads, the members that have a session with it, and
// its own disk. diagnose.ts asks all nodes for these facts.

import {
  type GroupPartition,
  type MemberDescription,
  replayPartition,
  shortKey,
} from '@quorate/protocol'
import {
  delayedId,
  fillingLimit,
  groupBy,
  memberDescription,
  s,
  type ValueOf,
} from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import { isRefusing, type LimitUsage } from '../../limits/watched-limits.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import { required } from '../../observe/invariants.ts'
import type { LedGroup } from '../../partition/delivery/local-groups.ts'
import { delays } from '../../partition/parts/delays.ts'
import { holds } from '../../partition/parts/holds.ts'
import { schedules } from '../../partition/parts/schedules.ts'
import type { LeaderContext } from '../../partition/service/leader-service.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import type { Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import { fewAtOnce } from '../common/concurrency.ts'
import type { Needs } from '../common/context.ts'
import { fillingLimits, largestTopics } from '../common/filling-limits.ts'
import { lanesOf, readRecord } from '../common/group-lookup.ts'
import { firstWithin, firstWithinInSteps } from '../common/page.ts'
import { servedBy } from '../common/peer-calls.ts'
import { indexHere, listBytesMax, readStates } from '../groups/states.ts'
import { kafkaMembersHere } from '../kafka/members.ts'
import { limitedHere, limitedUsersSchema } from './limited-users.ts'
import { type Summary, sum, summaryOf, summarySchema, sumOf } from './summary.ts'
import { stuckAfterMs, thresholds } from './thresholds.ts'

type Context = Needs<
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'health'
  | 'groups'
  | 'held'
  | 'deadLetterIndexes'
  | 'kafka'
  | 'usage'
  | 'fullDisks'
  | 'reports'
  | 'quotas'
  | 'diskCaps'
>

const subjectSchema = s.inline({ topicId: s.integer, groupId: s.optionalOrUndefined(s.integer) })
const requestSchema = s.inline({
  subjects: s.list(subjectSchema),
  /** True if the answer may leave out empty summaries, which would be most of its size. Older nodes ignore it. */
  isBrief: s.optionalOrUndefined(s.flag),
})
const factsSchema = s.inline({
  /** The partitions that this node leads. */
  led: s.list(s.integer),
  delayed: s.number,
  /** The number of undecided half messages that were restored from a backup. Older nodes omit this field. */
  restoredHalves: s.optionalOrUndefined(s.integer),
  /** The schedules that are ahead of the cluster's clock, if any: their number, and the one that is furthest ahead. */
  ahead: s.optionalOrUndefined(s.inline({ schedules: s.integer, id: s.text, aheadMs: s.number })),
  /** Where and why compaction has stopped, if it has stopped in any of these partitions. */
  obstacle: s.optionalOrUndefined(
    s.inline({ partition: s.integer, offset: s.integer, reason: s.text }),
  ),
  /** The reason why one of these partitions refuses sends, if any does. */
  refusal: s.optionalOrUndefined(s.text),
  /** The limits of the topic and the group that are nearly full, if any. Older nodes omit this field. */
  filling: s.optionalOrUndefined(s.list(fillingLimit)),
  slowest: s.optionalOrUndefined(s.inline({ partition: s.integer, commitMs: s.number })),
  /** A brief answer omits the summary if the node leads no partition of the group, or there is no group. */
  summary: s.optionalOrUndefined(summarySchema),
  memberCount: s.integer,
  handlers: s.number,
  /**
   * The group's members, sorted so that the likeliest causes of trouble come first. Each lists only its oldest running
   * handlers and its latest error in this topic.
   */
  members: s.list(s.verbatim(memberDescription)),
  silent: s.optionalOrUndefined(s.inline({ process: s.text, silentMs: s.number })),
  /** The state of a Kafka group, such as `Stable`. Only its coordinator reports it. */
  kafkaState: s.optionalOrUndefined(s.text),
  /** The members of a Kafka group that wait for those of the other protocol to leave, and their own `group.protocol`. */
  kafkaWaiting: s.optionalOrUndefined(s.inline({ count: s.integer, protocol: s.text })),
  /** The partitions in which a Kafka group has records waiting, but its offset has not advanced for `kafkaCommitMs`. */
  stalledPartitions: s.optionalOrUndefined(s.list(s.integer)),
  /** The number of records in the partitions for which a Kafka group has no committed offset at all. */
  recordsWithoutCommit: s.optionalOrUndefined(s.integer),
  /** Attempts per second across all topics that share the group's rate limit. Older nodes omit this field. */
  pooledRate: s.optionalOrUndefined(s.number),
  /**
   * The group's dead-letter counts. `unmoved` are still in their original partitions, and `moved` counts all that
   * were ever moved to `$dlq.<group>`. `gone` counts those replayed or deleted since, and only the leader of
   * `$dlq.<group>` knows it. Older nodes leave this field out.
   */
  letters: s.optionalOrUndefined(
    s.inline({ unmoved: s.number, moved: s.number, gone: s.optionalOrUndefined(s.number) }),
  ),
})
const answerSchema = s.inline({
  node: s.text,
  diskMs: s.optionalOrUndefined(s.number),
  /** The error code with which the node's storage refuses records, if it does. Older nodes omit this field. */
  refusing: s.optionalOrUndefined(s.text),
  /** The topics that take the most space on the node. It is present while any disk is full, except on older nodes. */
  largest: s.optionalOrUndefined(s.list(s.inline({ topic: s.text, sizeBytes: s.number }))),
  /** The full limits of the node itself that make its partitions refuse sends. Older nodes omit this field. */
  fullLimits: s.optionalOrUndefined(s.list(fillingLimit)),
  /** The users that a quota has slowed or refused on the node lately, if any. */
  limitedUsers: s.optionalOrUndefined(limitedUsersSchema),
  /** The facts for each requested pair of topic and group, in order. The list is truncated to fit in a page. */
  facts: s.refined(s.list(factsSchema), { minItems: 1 }),
})

type Subject = ValueOf<typeof subjectSchema>
type TopicFacts = ReturnType<typeof ofTopic> & Pick<FactsHere, 'ahead'>
export type FactsHere = ValueOf<typeof factsSchema>
export type NodeFacts = ValueOf<typeof answerSchema>

export const factsMethod: PeerMethod<ValueOf<typeof requestSchema>, NodeFacts, Context> = {
  name: 'doctor-facts',
  request: requestSchema,
  reply: answerSchema,
  serve: servedBy(function* (context, { subjects, isBrief = false }) {
    const arrivedMs = context.host.monotonicMs()
    const { topics, usages } = yield* context.reports.paced(ofTopics(context, subjects))
    const lanes = subjects.map(({ groupId = 0 }) => lanesOf(context, groupId))
    const states = yield* readStates(lanes.flat(), true)
    const pooledRates = new Map<string, number>()
    const collecting = mapInSteps(
      subjects,
      ({ topicId, groupId = 0 }, at): FactsHere => ({
        ...topics.get(topicId)!,
        ...ofGroup(context, { topicId, groupId }, lanes[at]!, states),
        ...(isBrief && lanes[at]!.length === 0 && { summary: undefined }),
        pooledRate: pooledRateOf(context, groupId, pooledRates),
        letters: lettersOf(context, groupId),
        filling: fillingOf(context, { topicId, groupId }, usages),
      }),
    )
    const facts = yield* context.reports.continued(collecting, arrivedMs)
    const reads = facts.flatMap(
      ({ summary }, at) => summary?.hot.map((key) => nameKey(key, lanes[at]!)) ?? [],
    )
    yield* fewAtOnce(reads, limits.peerQuestionTimeoutMs / 4)
    const refusing = context.health.refusing() ?? undefined
    const isAnyFull = refusing === 'QUORATE_DISK_FULL' || !context.fullDisks.isEmpty
    return {
      node: context.cluster.self,
      diskMs: context.health.diskMs(),
      refusing,
      largest: isAnyFull ? largestTopics(context) : undefined,
      fullLimits: fillingLimits(context, (usages.get(0) ?? []).filter(isRefusing)),
      limitedUsers: limitedHere(context),
      facts: yield* context.reports.continued(firstWithinInSteps(facts), arrivedMs),
    }
  }),
}

/** Collects the facts of the subjects' topics, and the limits that are nearly full. Both are by topic id. */
function* ofTopics(
  context: Context,
  subjects: readonly Subject[],
): Steps<{ topics: Map<number, TopicFacts>; usages: ReadonlyMap<number, readonly LimitUsage[]> }> {
  const topicIds = new Set(subjects.map(({ topicId }) => topicId))
  const queueIds = subjects.flatMap(({ groupId = 0 }) => queueIdOf(context, groupId) ?? [])
  const filling = yield* context.usage.filling(new Set([...topicIds, ...queueIds]))
  const topics = new Map<number, TopicFacts>()
  for (const id of topicIds) {
    yield
    const own = leadersOf(context, id)
    topics.set(id, {
      ...ofTopic(own, context.host.monotonicMs()),
      ahead: aheadOf(context, id, own),
    })
  }
  return { topics, usages: groupBy(filling, ({ topicId = 0 }) => topicId) }
}

function leadersOf(context: Context, topicId: number): LeaderContext[] {
  return (context.metadata().topicById(topicId)?.partitions ?? [])
    .map((_, partition) => context.held.led.get(shardKey({ topicId, partition }))?.leadership)
    .filter((leader) => leader !== undefined)
}

/** Returns the topic id of a group's dead-letter queue, if it has one. */
function queueIdOf(context: Context, groupId: number): number | undefined {
  const name = context.metadata().groupById(groupId)?.name
  return name === undefined ? undefined : letterTopicOf(context.metadata().state, name)?.id
}

/**
 * Describes the limits of the topic's partitions, of this group, and of its dead-letter queue. It names no other topic or
 * group, so whoever may see the diagnosis may see these. `usages` has the instances by topic id, or under 0 without one.
 */
function fillingOf(
  context: Context,
  { topicId, groupId }: { readonly topicId: number; readonly groupId: number },
  usages: ReadonlyMap<number, readonly LimitUsage[]>,
): FactsHere['filling'] {
  if (usages.size === 0) return undefined
  const name = context.metadata().groupById(groupId)?.name
  const queueId = queueIdOf(context, groupId)
  const own = [topicId, ...(queueId === undefined ? [] : [queueId])]
    .flatMap((id) => usages.get(id) ?? [])
    .filter((each) => (each.groupId ?? groupId) === groupId)
  const byName = (usages.get(0) ?? []).filter(({ group }) => group !== undefined && group === name)
  const found = fillingLimits(context, [...own, ...byName])
  return found.length === 0 ? undefined : found
}

function ofTopic(
  leaders: readonly LeaderContext[],
  nowMs: number,
): Pick<FactsHere, 'led' | 'delayed' | 'restoredHalves' | 'obstacle' | 'refusal' | 'slowest'> {
  const times = leaders.flatMap(({ host, commitTimes }) => {
    const commitMs = commitTimes.typicalMs(nowMs)
    return commitMs === undefined ? [] : { partition: host.shard.partition, commitMs }
  })
  const held = leaders.flatMap(({ machine }) =>
    machine.gaps.all.length > 0 ? [...machine.part(holds).all()] : [],
  )
  const restoredHalves = held.filter(({ restored, committed }) => restored && !committed).length
  const [obstacle] = leaders.flatMap((leader) => {
    const found = leader.compactionObstacle()
    return found === undefined ? [] : { partition: leader.host.shard.partition, ...found }
  })
  return {
    ...(restoredHalves > 0 && { restoredHalves }),
    ...(obstacle && { obstacle }),
    led: leaders.map(({ host }) => host.shard.partition),
    delayed: sum(leaders.map(({ machine }) => machine.part(delays).size)),
    refusal: leaders.map((each) => each.wouldRefuse()).find(Boolean),
    slowest: times.sort((one, other) => other.commitMs - one.commitMs)[0],
  }
}

function aheadOf(
  context: Context,
  topicId: number,
  leaders: readonly LeaderContext[],
): FactsHere['ahead'] {
  const nowMs = context.held.clusterTimeMs()
  const all = leaders.flatMap(({ host, machine }) =>
    [...machine.part(schedules).all()]
      .filter(({ throughMs }) => throughMs - nowMs > thresholds.scheduleAheadMs)
      .map(({ number, throughMs }) => ({ partition: host.shard.partition, number, throughMs })),
  )
  const [furthest] = all.sort((one, other) => other.throughMs - one.throughMs)
  const topic = context.metadata().topicById(topicId)?.name
  if (furthest === undefined || topic === undefined) return undefined
  const id = delayedId({ ...furthest, topic, topicId: context.cluster.topicIds.toClient(topicId) })
  return { schedules: all.length, id, aheadMs: furthest.throughMs - nowMs }
}

function ofGroup(
  context: Context,
  { topicId, groupId }: { readonly topicId: number; readonly groupId: number },
  lanes: readonly LedGroup[],
  states: ReadonlyMap<LedGroup, GroupPartition>,
): Omit<FactsHere, 'led' | 'delayed' | 'refusal' | 'slowest'> {
  const { groups } = context
  const idPrefix = `${context.metadata().topicById(topicId)?.name}/`
  const kafka = kafkaMembersHere(context, groupId)
  const all: readonly MemberDescription[] = kafka?.members ?? groups.describeMembers(groupId)
  const stalledPartitions = lanes.filter((led) => isStalled(context, led, states.get(led)!))
  const recordsWithoutCommit = sum(lanes.map((led) => states.get(led)?.recordsWithoutCommit ?? 0))
  const stuckMs = stuckAfterMs(all)
  const summary = sumOf(lanes.map((led) => summaryHere(led, states.get(led)!, stuckMs)))
  const named = new Set(summary.stuck.map(({ member }) => member))
  const weightOf = ({ member, loop, silentMs = 0 }: MemberDescription): number =>
    named.has(member) ? Number.MAX_SAFE_INTEGER : Math.max(loop?.delayMs ?? 0, silentMs - 3000)
  const members = all
    .toSorted((one, other) => weightOf(other) - weightOf(one))
    .map(({ errors = [], running, ...member }) => ({
      ...member,
      errors: errors.filter(({ id }) => id.startsWith(idPrefix)).slice(0, 1),
      ...(running && { running: running.slice(0, named.has(member.member) ? 10 : 1) }),
    }))
  return {
    summary,
    memberCount: all.length,
    handlers: sum(all.map(({ concurrency, paused }) => (paused ? 0 : concurrency))),
    members: firstWithin(members, listBytesMax),
    silent: groups.silentOf(groupId),
    kafkaState: kafka?.state,
    kafkaWaiting: kafka?.waiting,
    ...(recordsWithoutCommit > 0 && { recordsWithoutCommit }),
    ...(stalledPartitions.length > 0 && {
      stalledPartitions: stalledPartitions.map(({ partition }) => partition),
    }),
  }
}

function isStalled(
  context: Context,
  led: LedGroup,
  { oldestTimestampMs }: GroupPartition,
): boolean {
  if (led.group.protocol !== 'kafka' || oldestTimestampMs === undefined) return false
  const ageMs = context.held.clusterTimeMs() - oldestTimestampMs
  return Math.min(ageMs, led.inspect().flow().sinceAckMs) >= thresholds.kafkaCommitMs
}

/**
 * Returns the attempts per second on this node across all topics of the group's pattern, which share one rate
 * limit. `known` caches the sum for each pattern.
 */
function pooledRateOf(
  context: Context,
  groupId: number,
  known: Map<string, number>,
): number | undefined {
  const group = context.metadata().groupById(groupId)
  if (group?.rate === undefined || group.pattern === undefined) return undefined
  const key = `${group.name} ${group.pattern}`
  if (!known.has(key)) {
    const sharing = context.metadata().state.groups.ofName(group.name)
    const lanes = sharing.flatMap(({ id, pattern }) =>
      pattern === group.pattern ? lanesOf(context, id) : [],
    )
    known.set(key, sum(lanes.map((led) => led.inspect().flow().attemptRate)))
  }
  return known.get(key)
}

function lettersOf(context: Context, groupId: number): FactsHere['letters'] {
  const led = context.groups.ledOf(groupId)
  const index = indexHere(context, groupId)
  return {
    unmoved: sum(led.map(({ unmoved }) => unmoved)),
    moved: sum(led.map(({ moved }) => moved)),
    gone: index && sum(index.gone),
  }
}

function summaryHere(led: LedGroup, state: GroupPartition, stuckMs: number): Summary {
  const inspection = led.inspect()
  const [flow, obstacles] = [inspection.flow(), inspection.obstacles(stuckMs)]
  if (led.partition !== replayPartition) return summaryOf(state, flow, obstacles)
  // This summary covers replayed dead letters. Ignore arrivals, because a new dead letter is not new work for the
  // group. Do not list individual records, because their offsets are in `$dlq.<group>` and no suggested command accepts
  // those.
  const now = { settle: 0, failure: 0, ...flow.now, arrival: 0 }
  const noArrivals = { work: 0, usualHandlerMs: undefined, peak: 0, behindMs: 0, excess: 0 }
  const unnamed = { ...obstacles, worst: undefined, crashed: [], stuck: [], hot: [] }
  return summaryOf(
    state,
    { ...flow, ...noArrivals, now, usual: { ...now, settle: 0, failure: 0 } },
    unnamed,
  )
}

function* nameKey(key: Summary['hot'][number], lanes: readonly LedGroup[]): Task {
  const led = lanes.find(({ partition }) => partition === key.partition)
  const record = yield* readRecord(required(led, 'a hot key is in a led partition'), key.offset)
  const isWhole = (record?.key?.byteLength ?? 0) <= 256
  Object.assign(key, { key: isWhole ? shortKey(record?.key ?? null).key : undefined })
}
