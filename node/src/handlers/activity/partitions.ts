// `partitions` lists the partitions with the role and progress of each replica, from one peer request to each node
// (replica-rows.ts). It uses this node's copy of the metadata, so it also works without a quorum.

import { validTopicName } from '@quorate/protocol'
import type { PartitionSummary, ReplicaSummary, ReplyOf } from '@quorate/protocol/private'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata, TopicPartition } from '../../metadata/machine.ts'
import type { Steps } from '../../text/steps.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { isMajorityUp } from '../common/metadata.ts'
import { firstWithin, shownName } from '../common/page.ts'
import { unknownTopic } from '../common/topic-lookup.ts'
import { membersOf } from '../topics/describe.ts'
import { askNodes } from './ask-nodes.ts'
import {
  knowsLeaderFlag,
  type ReplicaRow,
  repairingFlag,
  replicaRowsMethod,
  rowRoles,
} from './replica-rows.ts'

type Context = Needs<'cluster' | 'metadata' | 'peers' | 'shares'>
type PartitionsPage = ReplyOf<'partitions'>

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
  const { answers, older } = yield* askNodes(context, replicaRowsMethod, { topicId: named?.id })
  const rows = new Map<string, ReadonlyMap<number, ReplicaRow>>()
  function* steps(): Steps<PartitionsPage> {
    for (const [node, own] of answers) {
      yield
      rows.set(node, byKey(own))
    }
    return yield* pageOf(context, { rows, older }, topics, isLeft, limit)
  }
  return yield* context.shares.paced(request.caller, steps())
}

/** Builds summaries only for the page, but visits every partition, to count those without a leader. */
function* pageOf(
  context: Context,
  reports: Reports,
  topics: readonly TopicMetadata[],
  isLeft: (topic: string, partition: number) => boolean,
  limit: number,
): Steps<PartitionsPage> {
  const first: PartitionSummary[] = []
  let [total, leaderless, left] = [0, 0, 0]
  for (const topic of topics) {
    for (const places of topic.partitions) {
      if (total % stepPartitions === 0) yield
      total += 1
      const standing = standingOf(context, reports, topic.id, places)
      if (standing.leader === undefined) leaderless += 1
      if (!isLeft(topic.name, places.partition)) continue
      left += 1
      if (left <= limit) first.push(summaryOf(topic.name, places.partition, standing))
    }
  }
  const partitions = firstWithin(first, limits.pageBytesMax, bytesAtMost)
  const last = partitions.length < left ? partitions.at(-1) : undefined
  return { partitions, total, leaderless, ...(last && { next: `${last.topic}/${last.partition}` }) }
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
