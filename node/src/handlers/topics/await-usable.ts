// Waits until every node that is up knows a topic's partitions and their leaders. Many clients use a new partition
// immediately, through any node. If it has no leader yet, they fail or back off for a long time.

import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicPartition } from '../../metadata/machine.ts'
import { deadlineIn, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { trySynchronize } from '../common/metadata.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'

const leaderPollMs = 10

/** Waits until the topic is usable, but gives up without an error after a short time. */
export function* awaitUsable(context: Needs<'peers'>, topicId: number): Task {
  yield* callAll(context, awaitLeadersMethod, { topicId })
}

export const awaitLeadersMethod: PeerMethod<
  { readonly topicId: number },
  boolean,
  Needs<'host' | 'cluster' | 'metadata' | 'metadataLog'>
> = {
  name: 'await-leaders',
  request: s.inline({ topicId: s.count }),
  reply: s.flag,
  serve: servedBy(function* (context, { topicId }) {
    const deadline = yield* deadlineIn(limits.peerQuestionTimeoutMs)
    yield* trySynchronize(context, deadline.atMs)
    const lacksLeader = ({ partition }: TopicPartition): boolean =>
      context.cluster.leaders.get({ topicId, partition })?.node === undefined
    while (context.metadata().topicById(topicId)?.partitions.some(lacksLeader))
      if (!(yield* deadline.backOff(leaderPollMs))) return false
    return true
  }),
}
