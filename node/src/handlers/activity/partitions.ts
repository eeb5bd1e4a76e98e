// `partitions` lists the partitions with the role and progress of each replica, as the nodes report them
// (replica-rows.ts). It uses this node's copy of the metadata, so it also works without a quorum.

import { validTopicName } from '@quorate/protocol'
import type { PartitionSummary, ReplicaSummary } from '@quorate/protocol/private'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata, TopicPartition } from '../../metadata/machine.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { isMajorityUp } from '../common/metadata.ts'
import { firstWithin, shownName } from '../common/page.ts'
import { unknownTopic } from '../common/topic-lookup.ts'
import { membersOf } from '../topics/describe.ts'
import { askNodes } from './ask-nodes.ts'
import {
  containedIn,
  knowsLeaderFlag,
  type PartitionRange,
  type ReplicaRow,
  repairingFlag,
  replicaRowsMethod,
  rowRoles,
} from './replica-rows.ts'

type Context = Needs<'cluster' | 'metadata' | 'peers' | 'shares'>

interface Reports {
  /** The rows of each node that has answered, by `keyOf`. */
  readonly rows: ReadonlyMap<string, ReadonlyMap<number, ReplicaRow>>
  /** The nodes whose version cannot answer. */
  readonly older: ReadonlySet<string>
}

/** One replica of a partition, as its node has reported it. */
interface ReportedMember {
  readonly node: string
  readonly replicaId: number
  readonly row: ReplicaRow | undefined
  readonly role: ReplicaSummary['role']
  readonly term: number
  readonly flags: number
}

/** The latest term of a partition, and who leads in it. */
interface PartitionStanding {
  readonly members: readonly ReportedMember[]
  readonly term: number
  /** The member that has itself reported that it leads in `term`. */
  readonly leading: ReportedMember | undefined
  readonly leader: string | undefined
}

interface PartitionSurvey {
  readonly summaries: PartitionSummary[]
  leaderless: number
  /** True if no leader has answered for some partition outside the page. Only its other replicas can then tell. */
  hasDoubt: boolean
}

const defaultLimit = 1000
/** The number of partitions between two points at which a page may pause. */
const stepPartitions = 100

function* handlePartitions(
  context: Context,
  request: ApiRequest<'partitions'>,
): ReplyTask<'partitions'> {
  const { topic: name, limit = defaultLimit, after } = request.body
  const isLeft = startAfter(after)
  const named = name === undefined ? undefined : context.metadata().topicByName(name)
  if (name !== undefined && named === undefined) throw unknownTopic(shownName(name))
  const topics = named
    ? [named]
    : context
        .metadata()
        .topics()
        .filter((topic) => validTopicName(topic.name))
  const wanted = { topics, ranges: rangesOf(topics, isLeft, limit) }
  const { cluster, shares } = context
  // Outside the page, it is usually enough to hear from the leaders.
  const isBrief = named === undefined && cluster.level.has(sizeLevel)
  const body = { topicId: named?.id, ...(isBrief && { page: wanted.ranges }) }
  const { answers, older } = yield* askNodes(context, replicaRowsMethod, body)
  let found = yield* shares.unhurried(request.caller, survey(context, answers, older, wanted))
  if (isBrief && found.hasDoubt) {
    const whole = yield* askNodes(context, replicaRowsMethod, {}, [...answers.keys()])
    const latest = new Map([...answers, ...whole.answers])
    found = yield* shares.unhurried(request.caller, survey(context, latest, older, wanted))
  }
  const partitions = firstWithin(found.summaries, limits.pageBytesMax, bytesAtMost)
  const last = partitions.at(-1)
  const end = topics.at(-1)
  const isEnd = last?.topic === end?.name && last?.partition === end?.partitions.at(-1)?.partition
  return {
    partitions,
    total: topics.reduce((sum, topic) => sum + topic.partitions.length, 0),
    leaderless: found.leaderless,
    ...(last && !isEnd && { next: `${last.topic}/${last.partition}` }),
  }
}

/** Returns the first `limit` partitions that are left. */
function rangesOf(
  topics: readonly TopicMetadata[],
  isLeft: (topic: string, partition: number) => boolean,
  limit: number,
): PartitionRange[] {
  const ranges: PartitionRange[] = []
  let room = limit
  for (const { id, name, partitions } of topics) {
    if (room === 0) break
    const first = partitions.findIndex(({ partition }) => isLeft(name, partition))
    if (first === -1) continue
    const count = Math.min(room, partitions.length - first)
    ranges.push([id, first, first + count - 1])
    room -= count
  }
  return ranges
}

/** Builds summaries only for the ranges, but visits every partition, to count those without a leader. */
function* survey(
  context: Context,
  answers: ReadonlyMap<string, readonly ReplicaRow[]>,
  older: ReadonlySet<string>,
  wanted: { readonly topics: readonly TopicMetadata[]; readonly ranges: readonly PartitionRange[] },
): Steps<PartitionSurvey> {
  const rows = yield* rowsByNode(answers)
  const isInPage = containedIn(wanted.ranges)
  const found: PartitionSurvey = { summaries: [], leaderless: 0, hasDoubt: false }
  let visited = 0
  for (const { id, name, partitions } of wanted.topics) {
    for (const places of partitions) {
      if (visited++ % stepPartitions === 0) yield
      const { partition } = places
      const standing = standingOf(context, { rows, older }, id, places)
      if (standing.leader === undefined) found.leaderless += 1
      if (isInPage({ topicId: id, partition }))
        found.summaries.push(summaryOf(name, partition, standing))
      else if (standing.leading === undefined) found.hasDoubt = true
    }
  }
  return found
}

/** What the nodes have answered to `replicaRowsMethod`, and which of them are too old to know it. */
export interface RowAnswers {
  readonly answers: ReadonlyMap<string, readonly ReplicaRow[]>
  readonly older: ReadonlySet<string>
}

/** Returns a function that describes any partition by these answers. */
export function* summarizer(
  context: Context,
  { answers, older }: RowAnswers,
): Steps<(topic: TopicMetadata, places: TopicPartition) => PartitionSummary> {
  const rows = yield* rowsByNode(answers)
  return ({ id, name }, places) =>
    summaryOf(name, places.partition, standingOf(context, { rows, older }, id, places))
}

function* rowsByNode(answers: RowAnswers['answers']): Steps<Reports['rows']> {
  return new Map(yield* mapInSteps([...answers], ([node, own]) => [node, byKey(own)] as const))
}

/** Parses the paging token, and returns a test of whether a partition comes after it. */
function startAfter(after: string | undefined): (topic: string, partition: number) => boolean {
  if (after === undefined) return () => true
  const [, name, digits] = /^([^/]+)\/(\d{1,9})$/.exec(after) ?? []
  if (name === undefined)
    throw invalidRequest('after must be the value of next in the previous page')
  return (topic, partition) => topic > name || (topic === name && partition > Number(digits))
}

/** Returns an upper bound of a summary's size in JSON, which is much cheaper than encoding it. */
function bytesAtMost({ topic, leader = '', replicas }: PartitionSummary): number {
  return replicas.reduce(
    (sum, { node }) => sum + node.length + 76,
    topic.length + leader.length + 84,
  )
}

function keyOf(topicId: number, partition: number): number {
  return topicId * limits.partitionsPerTopicMax + partition
}

function byKey(rows: readonly ReplicaRow[]): ReadonlyMap<number, ReplicaRow> {
  const found = new Map<number, ReplicaRow>()
  for (const row of rows) found.set(keyOf(row[0], row[1]), row)
  return found
}

function standingOf(
  { cluster }: Context,
  { rows, older }: Reports,
  topicId: number,
  places: TopicPartition,
): PartitionStanding {
  const { partition } = places
  const key = keyOf(topicId, partition)
  const members = membersOf(places).map(({ nodeId: node, replicaId }): ReportedMember => {
    const row = rows.get(node)?.get(key)
    // A node that answers without a row is still creating the replica, or has lost its files.
    const withoutRow = rows.has(node) ? 'recovering' : older.has(node) ? 'unknown' : 'unreachable'
    const role = (row && rowRoles[row[2]]) ?? withoutRow
    return { node, replicaId, row, role, term: row?.[3] ?? 0, flags: row?.[4] ?? 0 }
  })
  const hint = cluster.leaders.get({ topicId, partition })
  const term = members.reduce((most, member) => Math.max(most, member.term), hint?.term ?? 0)
  const leading = members.find((member) => member.role === 'leader' && member.term === term)
  if (leading !== undefined) return { members, term, leading, leader: leading.node }
  const current = members.filter((member) => member.term === term)
  // A leader that is only slow to answer, or runs an older version, still leads while a replica follows it. If no
  // replica can tell, the leader's own announcement holds while it and a majority of the replicas are connected.
  const hinted = hint?.term === term ? hint.node : undefined
  const isFollowed = members.some(({ row }) => row !== undefined)
    ? current.some(({ role, flags }) => role !== 'halted' && flags & knowsLeaderFlag)
    : hinted !== undefined &&
      cluster.isUp(hinted) &&
      isMajorityUp(
        { cluster },
        members.map(({ node }) => node),
      )
  const isHintValid = hinted !== undefined && !rows.has(hinted) && isFollowed
  return { members, term, leading, leader: isHintValid ? hinted : undefined }
}

function summaryOf(
  topic: string,
  partition: number,
  { members, term, leading, leader }: PartitionStanding,
): PartitionSummary {
  const replicas = members.map((member): ReplicaSummary => {
    const behind = member === leading ? 0 : behindOf(leading?.row, member.replicaId)
    return {
      node: member.node,
      // A leader of an earlier term can commit nothing, and steps down as soon as it learns of the later term.
      role: member.role === 'leader' && member !== leading ? 'follower' : member.role,
      ...(behind !== undefined && { behind }),
      ...((member.flags & repairingFlag) !== 0 && { repairing: true }),
    }
  })
  return { topic, partition, ...(leader !== undefined && { leader }), term, replicas }
}

function behindOf(leader: ReplicaRow | undefined, replicaId: number): number | undefined {
  for (let at = 5; leader !== undefined && at < leader.length; at += 2) {
    if (leader[at] === replicaId) return leader[at + 1]
  }
  return undefined
}

export const partitionsModule = handlerModule({ partitions: handlePartitions }, [replicaRowsMethod])
