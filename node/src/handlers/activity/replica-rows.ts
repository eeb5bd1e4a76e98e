// Reports the role of every partition replica on one node, and what its leaders know about their followers. The rows
// are lists instead of objects, so that the answer for all partitions of the largest cluster fits in one message.

import { type ReplicaSummary, s, type ValueOf } from '@quorate/protocol/private'
import type { RaftInspection } from '@quorate/raft'
import type { PeerMethod } from '../../api/peers.ts'
import type { ReplicaMeter } from '../../partition/activity/replica-meter.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { servedInSteps } from '../common/peer-calls.ts'
import { liveTimeoutMs } from './ask-nodes.ts'

/** The roles by their number in a row. Other nodes depend on this order. */
export const rowRoles: readonly ReplicaSummary['role'][] = [
  'leader',
  'follower',
  'learner',
  'candidate',
  'recovering',
  'halted',
]
export const repairingFlag = 1
export const knowsLeaderFlag = 2

/**
 * The state of one replica. At a leader, `progress` holds two numbers for each follower whose position is known: its
 * replica id, and the number of committed entries that it lacks.
 */
export type ReplicaRow = readonly [
  topicId: number,
  partition: number,
  role: number,
  term: number,
  flags: number,
  ...progress: number[],
]

const rowSchema = s.satisfying(
  s.list(s.number),
  (row): row is ReplicaRow => row.length >= 5,
  'a replica row',
)

const requestSchema = s.inline({
  topicId: s.optionalOrUndefined(s.integer),
  /**
   * The partitions of one page, as ranges of topic id, first partition and last partition. For any other partition, only
   * its leader then reports a row, without progress. Older nodes ignore the field.
   */
  page: s.optionalOrUndefined(s.list(s.tuple(s.integer, s.integer, s.integer))),
})
type RowsRequest = ValueOf<typeof requestSchema>
export type PartitionRange = NonNullable<RowsRequest['page']>[number]
type Context = Needs<'host' | 'history' | 'held' | 'reports'>

export const replicaRowsMethod: PeerMethod<RowsRequest, readonly ReplicaRow[], Context> = {
  name: 'replica-rows',
  request: requestSchema,
  reply: s.list(rowSchema),
  timeoutMs: liveTimeoutMs,
  serve: servedInSteps(rowsHere, liveTimeoutMs),
}

/** Returns a test of whether a partition lies in one of the ranges. Each topic may have at most one range. */
export function containedIn(ranges: readonly PartitionRange[]): (shard: ShardId) => boolean {
  const byTopic = new Map(ranges.map((range) => [range[0], range]))
  return ({ topicId, partition }) => {
    const range = byTopic.get(topicId)
    return range !== undefined && partition >= range[1] && partition <= range[2]
  }
}

function* rowsHere(
  { history, held }: Context,
  { topicId, page }: RowsRequest,
): Steps<ReplicaRow[]> {
  const all = topicId === undefined ? [...history.meters()] : history.metersOf(topicId)
  if (page === undefined) return yield* history.readOpen(all, rowOf)
  const isInPage = containedIn(page)
  const rows = yield* history.readOpen(
    all.filter(({ shard }) => isInPage(shard)),
    rowOf,
  )
  const leader = rowRoles.indexOf('leader')
  for (const { leadership } of held.led.values()) {
    const { shard, term } = leadership.host
    if (!isInPage(shard)) rows.push([shard.topicId, shard.partition, leader, term, knowsLeaderFlag])
  }
  return rows
}

function rowOf({ shard, replica }: ReplicaMeter): ReplicaRow {
  const raft = replica.host()?.inspect()
  const role = replica.isHalted() ? 'halted' : raft === undefined ? 'recovering' : roleOf(raft)
  const flags =
    (raft?.condition === 'repairing' ? repairingFlag : 0) +
    (raft !== undefined && raft.leader !== 0 ? knowsLeaderFlag : 0)
  const progress: number[] = []
  for (const { id, match } of raft?.progress ?? []) {
    // A leader does not know a follower's position until that follower has answered in this term.
    if (match > 0) progress.push(id, Math.max(0, raft!.commit - match))
  }
  const { topicId, partition } = shard
  return [topicId, partition, rowRoles.indexOf(role), raft?.term ?? 0, flags, ...progress]
}

function roleOf({ id, role, condition, configuration }: RaftInspection): ReplicaSummary['role'] {
  if (role === 'leader') return role
  if (role !== 'follower') return 'candidate'
  if (condition === 'unknown-tail') return 'recovering'
  return configuration.learners?.includes(id) ? 'learner' : 'follower'
}
