// The facts about one group in one topic, or about a topic without a group. This file merges the answers that
// diagnose.ts has collected from the nodes, and derives the measurements that several rules share: whether the group
// has a backlog, whether it makes progress, and how busy its handlers are. Everything here is pure.

import {
  type Evidence,
  type FillingLimit,
  type MemberDescription,
  type Rates,
  rateStepMs,
  replayPartition,
} from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import { ratioOf } from '../../limits/watched-limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { MetadataMachine, TopicMetadata } from '../../metadata/machine.ts'
import { handlerMsOf } from '../../partition/delivery/scale.ts'
import type { FullDisks } from '../../partition/intake/full-disks.ts'
import type { SizedTopic } from '../common/filling-limits.ts'
import { latestOf } from '../groups/members.ts'
import type { LimitedUsers } from './limited-users.ts'
import type { FactsHere, NodeFacts } from './node-facts.ts'
import {
  emptySummary,
  type GroupProgress,
  most,
  noOldestMs,
  progressOf,
  type Summary,
  sum,
  sumOf,
} from './summary.ts'
import { thresholds } from './thresholds.ts'

/**
 * The state of the cluster at the time of a diagnosis, as seen by the node that serves the request and collects the
 * facts from the others.
 */
export interface DiagnosisContext {
  readonly nowMs: number
  readonly askedNode: string
  /** The number of nodes that are up but did not answer. */
  readonly unanswered: number
  /** The nodes that `askedNode` cannot reach. `hasQuorum` says whether it reaches the metadata leader or a majority. */
  readonly away: readonly string[]
  readonly hasQuorum: boolean
  /** True if the cluster has at least three nodes that are not leaving. */
  readonly hasThreeNodes: boolean
  readonly fullDisks: FullDisks
  readonly limitedUsers: LimitedUsers
  readonly metadata: MetadataMachine
  /** True if the caller lacks the role monitor, so that the diagnosis must not describe the nodes. */
  readonly isLimited: boolean
}

export interface Facts
  extends DiagnosisContext,
    Summary,
    Omit<FactsHere, 'led' | 'summary' | 'letters' | 'filling'> {
  readonly topic: TopicMetadata
  readonly group: GroupRecord | undefined
  readonly progress: GroupProgress
  readonly pooledRate: number
  readonly deadLetters: number | undefined
  /** The partitions for which no leader answered. If there are any, the totals may be too low. */
  readonly leaderless: readonly number[]
  /** The nodes that lead a partition of the topic. */
  readonly leaders: readonly string[]
  readonly leaderOf: ReadonlyMap<number, string>
  /** The leaders whose WAL is so far behind that they refuse records. */
  readonly overloaded: readonly string[]
  /** The nodes that have lost their data directory. `fullDisks` counts them as full. */
  readonly unusable: readonly string[]
  readonly largest: readonly { readonly node: string; readonly topics: readonly SizedTopic[] }[]
  /**
   * The fullest instance of each limit that is nearly full, the fullest first. The limits of the topic's nodes are
   * included only if they refuse sends.
   */
  readonly filling: readonly FillingLimit[]
  /** The slowest disk among the nodes that have replicas of the topic. */
  readonly disk: { readonly node: string; readonly diskMs: number } | undefined
  readonly ageMs: number | undefined
  readonly handlerMs: number | undefined
}

interface Answer extends Omit<NodeFacts, 'facts'> {
  readonly here: FactsHere
}

const membersShown = 50

export function factsOf(
  topic: TopicMetadata,
  group: GroupRecord | undefined,
  answers: readonly Answer[],
  round: DiagnosisContext,
): Facts {
  const { nowMs } = round
  const all = answers.map(({ here }) => here)
  const summary = sumOf(all.flatMap((here) => here.summary ?? []))
  const led = new Set(
    group ? summary.lags.map(([partition]) => partition) : all.flatMap((here) => here.led),
  )
  const nodes = new Set(
    topic.partitions.flatMap(({ replicas }) => replicas.map(({ nodeId }) => nodeId)),
  )
  // A write to a full disk waits for space, which says nothing about the speed of that disk.
  const disks = answers.flatMap(({ node, diskMs }) =>
    diskMs !== undefined && nodes.has(node) && !round.fullDisks.isFull(node)
      ? { node, diskMs }
      : [],
  )
  const leading = answers.filter(({ here }) => here.led.length > 0)
  const refusing = (among: readonly Answer[], code: string): string[] =>
    among.filter((each) => each.refusing === code).map(({ node }) => node)
  const members = latestOf(all.flatMap((here) => here.members))
  const { oldestTimestampMs: oldestMs } = summary
  return {
    ...summary,
    ...round,
    ...{ topic, group, members },
    progress: progressOf(summary),
    pooledRate: sum(
      all.map(
        (here) => here.pooledRate ?? progressOf(here.summary ?? emptySummary).counts.attemptRate,
      ),
    ),
    deadLetters: deadLettersOf(all.map(({ letters }) => letters)),
    lags: summary.lags.filter(([partition]) => partition !== replayPartition),
    leaderless: [...topic.partitions.keys()].filter((partition) => !led.has(partition)),
    leaders: leading.map(({ node }) => node),
    leaderOf: new Map(leading.flatMap(({ node, here }) => here.led.map((at) => [at, node]))),
    overloaded: refusing(leading, 'QUORATE_OVERLOADED'),
    unusable: refusing(answers, 'QUORATE_STORAGE_FAILED'),
    largest: answers.map(({ node, largest = [] }) => ({ node, topics: largest })),
    filling: fullestOf([
      ...all.flatMap(({ filling = [] }) => filling),
      ...answers.flatMap(({ node, fullLimits = [] }) => (nodes.has(node) ? fullLimits : [])),
    ]),
    disk: disks.sort((one, other) => other.diskMs - one.diskMs)[0],
    slowest: all
      .flatMap(({ slowest }) => slowest ?? [])
      .sort((one, other) => other.commitMs - one.commitMs)[0],
    obstacle: all.map(({ obstacle }) => obstacle).find(Boolean),
    refusal: all.find(({ refusal }) => refusal !== undefined)?.refusal,
    delayed: sum(all.map(({ delayed }) => delayed)),
    restoredHalves: sum(all.map(({ restoredHalves = 0 }) => restoredHalves)),
    ahead: aheadOf(all.flatMap(({ ahead }) => ahead ?? [])),
    memberCount: Math.max(members.length, ...all.map(({ memberCount }) => memberCount)),
    handlers: Math.max(...all.map(({ handlers }) => handlers)),
    silent: all.find(({ silent }) => silent !== undefined)?.silent,
    kafkaState: all.find(({ kafkaState }) => kafkaState !== undefined)?.kafkaState,
    kafkaWaiting: all.find(({ kafkaWaiting }) => kafkaWaiting !== undefined)?.kafkaWaiting,
    recordsWithoutCommit: sum(all.map(({ recordsWithoutCommit = 0 }) => recordsWithoutCommit)),
    stalledPartitions: all
      .flatMap(({ stalledPartitions = [] }) => stalledPartitions)
      .sort((one, other) => one - other),
    ageMs: oldestMs === null || oldestMs === noOldestMs ? undefined : Math.max(0, nowMs - oldestMs),
    handlerMs: handlerMsOf(members.map(({ handler }) => handler)),
  }
}

function fullestOf(all: readonly FillingLimit[]): FillingLimit[] {
  const sorted = all.toSorted((one, other) => ratioOf(other) - ratioOf(one))
  return Array.from(groupBy(sorted, ({ limit }) => limit).values(), (reports) => ({
    ...reports[0]!,
    instances: sum(reports.map(({ instances }) => instances)),
  }))
}

function aheadOf(all: readonly NonNullable<FactsHere['ahead']>[]): FactsHere['ahead'] {
  const [furthest] = most(all, ({ aheadMs }) => aheadMs)
  return furthest && { ...furthest, schedules: sum(all.map(({ schedules }) => schedules)) }
}

function deadLettersOf(all: readonly FactsHere['letters'][]): number | undefined {
  if (!all.every((each) => each !== undefined)) return undefined
  const moved = sum(all.map((each) => each.moved))
  const gone = moved === 0 ? 0 : all.find((each) => each.gone !== undefined)?.gone
  if (gone === undefined) return undefined
  return Math.max(0, sum(all.map((each) => each.unmoved)) + moved - gone)
}

/**
 * Returns the error to show in a diagnosis. It prefers a store's current error, then the latest handler error of
 * any member, and then the stored error of a failing record.
 */
export function lastErrorOf({
  members,
  worst,
  nowMs,
}: Facts): Pick<Evidence, 'error' | 'errorAgeMs'> {
  const ofStore = members.find(({ load }) => load?.store?.error)?.load?.store?.error
  if (ofStore !== undefined) return { error: ofStore }
  const [last] = most(
    members.flatMap(({ errors = [] }) => errors),
    ({ timestampMs }) => timestampMs,
  )
  if (last === undefined) return worst?.error ? { error: withoutStack(worst.error) } : {}
  return { error: withoutStack(last.error), errorAgeMs: Math.max(0, nowMs - last.timestampMs) }
}

export function withoutStack(error: string): string {
  return error.split('\n    at ', 1)[0]!
}

export function evidenceOf(facts: Facts): Evidence {
  const { group, leaderless, sums, now, usual, ageMs, handlerMs, usualHandlerMs, slowest, disk } =
    facts
  const isWhole = leaderless.length === 0
  const ofTopic = {
    members: slowestMembers(facts.members),
    ...(isWhole && { delayed: facts.delayed }),
    ...(facts.refusal !== undefined && { refusal: facts.refusal }),
    ...(slowest && { commitMs: slowest.commitMs }),
    ...(disk && { diskMs: disk.diskMs }),
  }
  if (group === undefined || !isWhole) return ofTopic
  const drainMs = drainMsOf(facts)
  return {
    lag: sums.lag,
    ...(facts.recordsWithoutCommit ? { recordsWithoutCommit: facts.recordsWithoutCommit } : {}),
    ...(facts.kafkaWaiting && { waitingMembers: facts.kafkaWaiting.count }),
    ...(ageMs !== undefined && { ageMs }),
    ...(now && { now: roundedRates(now) }),
    ...(usual && usual.arrival > 0 && { usual: roundedRates(usual) }),
    ...(handlerMs !== undefined && { handlerMs: rounded(handlerMs) }),
    ...(usualHandlerMs !== undefined && { usualHandlerMs: rounded(usualHandlerMs) }),
    ...(drainMs !== undefined && { drainMs }),
    waiting: sums.waiting,
    ...(facts.deadLetters !== undefined && { deadLetters: facts.deadLetters }),
    parked: sums.parked,
    ...lastErrorOf(facts),
    ...ofTopic,
  }
}

export function drainMsOf({ sums, now, ageMs }: Facts): Evidence['drainMs'] {
  if (sums.lag === 0) return 0
  if (now === null) return undefined
  const gain = now.settle - now.arrival
  // A group that keeps up settles records as fast as they arrive, so the net drain rate (`gain`) is about 0. Its lag is
  // small and recent, so estimate the time from the settle rate alone.
  const keepsUp = sums.lag <= now.settle && (ageMs ?? Number.POSITIVE_INFINITY) < 1000
  if (keepsUp) return Math.round((1000 * sums.lag) / now.settle)
  return gain > 0 ? Math.round((1000 * sums.lag) / gain) : 'never'
}

function slowestMembers(members: readonly MemberDescription[]): Evidence['members'] {
  return members
    .toSorted((one, other) => (other.handler?.p99Ms ?? 0) - (one.handler?.p99Ms ?? 0))
    .slice(0, membersShown)
    .map(({ member, process, concurrency, handler, loop }) => {
      return {
        member,
        process,
        concurrency,
        ...handler,
        ...(loop && { loopDelayMs: loop.delayMs }),
      }
    })
}

function roundedRates({ arrival, settle, failure }: Rates): Rates {
  return { arrival: rounded(arrival), settle: rounded(settle), failure: rounded(failure) }
}

/** Rounds to a whole number, or to two significant digits below 10. */
export function rounded(value: number): number {
  return value >= 10 ? Math.round(value) : Number(value.toPrecision(2))
}

export interface GroupFacts extends Facts {
  readonly group: GroupRecord
}

/**
 * Returns the number of unsettled records that are only waiting for a free handler. It excludes records that are
 * leased, wait for a retry, or are blocked behind a failing or stuck record.
 */
export function flowing({ sums }: GroupFacts): number {
  return Math.max(0, sums.lag - sums.leased - sums.waiting - sums.behindFailing - sums.behindStuck)
}

/**
 * Returns how many handlers can work at once. With `orderBy: 'partition'`, that is at most one for each partition
 * with lag.
 */
export function usableHandlers({ group, handlers, lags }: GroupFacts): number {
  if (group.orderBy !== 'partition') return handlers
  return Math.min(handlers, lags.filter(([, lag]) => lag > 0).length || lags.length)
}

export function hasBacklog(facts: GroupFacts): boolean {
  const { group, now, ageMs = 0, handlerMs = 0, usualHandlerMs = handlerMs, handlers } = facts
  const records = flowing(facts)
  if (records > 0 && isExpiring(facts)) return true
  if (group.rate !== undefined && records * rateStepMs(group.rate)! >= thresholds.youngWorkMs)
    return true
  if (records <= Math.min(handlers, 10)) return false
  if ((records * handlerMs) / usableHandlers(facts) >= thresholds.youngWorkMs + 2 * usualHandlerMs)
    return true
  const workMs = (1000 * records) / (now?.settle ?? 0)
  if (ageMs >= thresholds.ageMs + 2 * usualHandlerMs) return workMs >= thresholds.workMs
  // If the backlog is new, the measured settle rate includes the idle time before it and is too low. `workMs` is
  // then an overestimate, so a higher threshold applies.
  const isMeasured = Number.isFinite(workMs) && ageMs >= thresholds.quietMs + 2 * usualHandlerMs
  return isMeasured && workMs >= 3 * thresholds.youngWorkMs
}

/**
 * Returns the estimated time until the backlog is gone. Returns undefined if the backlog is not shrinking, the
 * group is stalled, or records are expiring.
 */
export function catchUpMsOf(facts: GroupFacts): number | undefined {
  const drainMs = drainMsOf(facts)
  const isHandled = !isStalled(facts) && facts.progress.counts.expired === 0
  return typeof drainMs === 'number' && isHandled ? drainMs : undefined
}

/** Returns true if the backlog is shrinking fast enough, and will be gone soon enough, that no action is needed. */
export function isCatchingUp(facts: GroupFacts): boolean {
  const { now } = facts
  if (now === null || now.settle < thresholds.catchUpFactor * now.arrival) return false
  return (catchUpMsOf(facts) ?? Number.POSITIVE_INFINITY) <= thresholds.catchUpMs
}

export function isExpiring({ progress }: GroupFacts): boolean {
  const { expired, acknowledged } = progress.counts
  return expired > 0 && expired >= thresholds.expiredShare * (expired + acknowledged)
}

/** Returns how long the group has had unsettled records without acknowledging any. */
export function quietMsOf({ sums, progress, ageMs = progress.sinceAckMs }: GroupFacts): number {
  return sums.lag === 0 ? 0 : Math.min(progress.sinceAckMs, ageMs)
}

/**
 * Returns true if the group has had unsettled records but acknowledged none for clearly longer than a handler call
 * takes. The fastest call is the measure if members report it, because an earlier incident may have raised the median.
 * If no call has finished yet and all unsettled records are leased, the limit is `thresholds.stuckMs`.
 */
export function isStalled(facts: GroupFacts): boolean {
  const callsMs = facts.members.flatMap(({ load, handler }) =>
    handler ? (load ? (load.fastestMs ?? 0) * handler.recordsPerCall : handler.p50Ms) : [],
  )
  const isFirstCall = callsMs.length === 0 && facts.sums.lag === facts.sums.leased
  const expectedMs = callsMs.length === 0 ? 0 : 1.5 * Math.min(...callsMs)
  return quietMsOf(facts) >= (isFirstCall ? thresholds.stuckMs : thresholds.quietMs + expectedMs)
}

export function isComputing({ loop }: MemberDescription): boolean {
  return (loop?.utilization ?? 0) >= thresholds.busyShare
}

/**
 * Returns true if the member consumes in a `for await` loop that handles one message at a time, regardless of its
 * concurrency.
 */
export function isSequential({ load }: MemberDescription): boolean {
  if (load?.iterator === undefined || load.busy >= 1.5) return false
  return load.iterator === 'working' || load.busy >= thresholds.busyShare
}

/** Returns the fraction of the members' capacity that is in use, across all the topics that they consume. */
export function busyShareOf({ members }: GroupFacts): number {
  const active = members.filter(({ paused }) => !paused)
  const busy = active.map((member) =>
    isComputing(member) || isSequential(member)
      ? member.concurrency
      : (member.load?.busy ?? member.working),
  )
  return sum(busy) / Math.max(1, sum(active.map(({ concurrency }) => concurrency)))
}
