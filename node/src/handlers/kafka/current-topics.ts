// Checks that the coordinator knows the current id of the topics in a commit. A commit names its topics only by name. If
// one has been deleted and created again, stale metadata would store the offsets for the old topic, and so lose them.

import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { TopicMetadata } from '../../metadata/state.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import {
  isDeleted,
  reachesMetadataQuorum,
  synchronize,
  trySynchronize,
} from '../common/metadata.ts'
import { callAll } from '../common/peer-calls.ts'

type Context = Needs<'cluster' | 'host' | 'metadata' | 'metadataLog' | 'peers'>

/** How long a commit waits for the leader of the metadata log before it asks the other nodes. */
const leaderWaitMs = 1000

/** The RPC that returns those of the topics which are deleted in a node's copy of the metadata. */
export const deletedTopicsMethod: PeerMethod<
  { readonly topicIds: readonly number[] },
  readonly number[],
  Needs<'metadata'>
> = {
  name: 'deleted-topics',
  request: s.inline({ topicIds: s.list(s.integer) }),
  reply: s.list(s.integer),
  serve: (context, { topicIds }, done) =>
    done({ value: topicIds.filter((topicId) => isDeleted(context, topicId)) }),
}

/**
 * Updates this node's metadata by a linearizable read. Running consumers must be able to commit while the metadata log
 * is unavailable, so the task also succeeds without that read if the topics are evidently still in use. Otherwise it
 * waits for the metadata log, and throws if that takes too long.
 */
export function* confirmTopics(context: Context, topics: readonly TopicMetadata[]): Task {
  const { cluster, host } = context
  const leader = cluster.metadataLeader().node
  // A learner goes on naming a leader that has lost its quorum, and every commit would wait for that one.
  if (leader !== undefined && cluster.isUp(leader) && reachesMetadataQuorum(context)) {
    const read = yield* trySynchronize(context, host.monotonicMs() + leaderWaitMs)
    if ('value' in read) return
  }
  if (!(yield* areInUse(context, topics))) yield* synchronize(context)
}

/** Returns true if each topic has a partition with a reachable leader, and no reachable node knows of its deletion. */
function* areInUse(context: Context, topics: readonly TopicMetadata[]): Task<boolean> {
  const { cluster } = context
  const isLed = ({ id, partitions }: TopicMetadata): boolean =>
    partitions.some(({ partition }) => {
      const leader = cluster.leaders.get({ topicId: id, partition })?.node
      return leader !== undefined && cluster.isUp(leader)
    })
  if (!topics.every(isLed)) return false
  if (!cluster.level.has(sizeLevel)) return true
  const topicIds = topics.map(({ id }) => id)
  const { answers } = yield* callAll(context, deletedTopicsMethod, { topicIds })
  return answers.every((deleted) => deleted.length === 0)
}
