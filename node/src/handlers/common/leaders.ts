// Routes a request to the leader of a partition. The request is served here, forwarded once to the leader's node, or
// retried while there is no leader. An attempt with an unknown outcome is repeated only if the table of operations says
// that this is safe.

import type { ActorRef } from '@quorate/actors'
import {
  type ErrorCode,
  type LeaderHint,
  type NodeAddress,
  QuorateError,
  type Verb,
} from '@quorate/protocol'
import { operationOf, type ReplyOf } from '@quorate/protocol/private'
import type { AnyRequest, ApiRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import type { PartitionMessage } from '../../partition/interface/partition-message.ts'
import { type Deadline, deadlineIn, type Task, unwrap, waitFor } from '../../scheduling/task.ts'
import { type ShardId, shardKey } from '../../storage/log/log-entry.ts'
import type { Needs, ReplyTask } from './context.ts'
import { invokePeer } from './peer-calls.ts'
import { checkExists } from './topic-lookup.ts'
import { partitionsText } from './visibility.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'peers' | 'replicas'>

/**
 * The result of serving a request on this node. `retry` means that nothing was done and the request should be
 * routed again, because the leader may have changed.
 */
export type LocalOutcome<Reply> = CallResult<Reply> | { readonly retry: ErrorCode }

/** Serves a request at the replica on this node. */
type ServeHere<Reply> = (
  partition: ActorRef<PartitionMessage>,
  done: (outcome: LocalOutcome<Reply>) => void,
) => void

const retryMs = 50
/** The error codes with which a peer says that it applied nothing, and that the request should go to another node. */
const elsewhere: ReadonlySet<string> = new Set<ErrorCode>([
  'QUORATE_NOT_LEADER',
  'QUORATE_NO_LEADER',
  'QUORATE_SHUTTING_DOWN',
])
/**
 * Error codes that describe one node rather than the partition. If the last retry ends with one of them, the client
 * gets QUORATE_NO_LEADER instead.
 */
const ofOneNode: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_NOT_LEADER',
  'QUORATE_CONNECTION_FAILED',
])

export function* atLeader<Each extends Verb>(
  context: Context,
  request: ApiRequest<Each>,
  shard: ShardId,
  serveHere: ServeHere<ReplyOf<Each>>,
): ReplyTask<Each> {
  const { cluster } = context
  const deadline = yield* deadlineIn(limits.plainRequestTimeoutMs)
  for (;;) {
    checkExists(context, shard.topicId)
    const leader = cluster.leaders.get(shard)?.node
    const partition = leader === cluster.self ? context.replicas.get(shard) : undefined
    const outcome = partition
      ? yield* waitFor<LocalOutcome<ReplyOf<Each>>>((resume) => serveHere(partition, resume))
      : yield* forward(context, request, leader, deadline)
    if (!('retry' in outcome)) return unwrap(outcome)
    const code = outcome.retry
    // The node that forwarded the request does the retrying.
    if (request.isForwarded) throw new QuorateError(code)
    if (!(yield* deadline.backOff(retryMs)))
      throw new QuorateError(ofOneNode.has(code) ? 'QUORATE_NO_LEADER' : code)
  }
}

function* forward<Each extends Verb>(
  context: Context,
  request: ApiRequest<Each>,
  leader: string | undefined,
  deadline: Deadline,
): Task<LocalOutcome<ReplyOf<Each>>> {
  if (leader === undefined || leader === context.cluster.self) return { retry: 'QUORATE_NO_LEADER' }
  if (request.isForwarded) return { retry: 'QUORATE_NOT_LEADER' }
  const outcome = yield* invokePeer(context, leader, request, Math.max(1, deadline.leftMs()))
  if ('value' in outcome) return outcome
  const { error, isReply } = outcome
  const isSafe = operationOf(request.verb).retry === 'safe' || error.outcome === 'not-applied'
  const mayRetry = isReply ? elsewhere.has(error.code) : isSafe && error.retriable
  return mayRetry ? { retry: error.code } : outcome
}

/**
 * Throws unless a leader has answered for each partition of the topics, because a partial result would look complete.
 * `led` has the keys of the shards that an answer covers.
 */
export function checkAllLed(
  context: Needs<'guard'>,
  request: AnyRequest,
  topics: readonly TopicMetadata[],
  answers: readonly { readonly led: readonly string[] }[],
): void {
  const led = new Set(answers.flatMap((answer) => answer.led))
  const missing = topics.flatMap(({ id: topicId, name, partitions }) =>
    partitions.flatMap(({ partition }) =>
      led.has(shardKey({ topicId, partition })) ? [] : { topic: name, partition },
    ),
  )
  if (missing.length > 0)
    throw new QuorateError('QUORATE_NO_LEADER', partitionsText(context, request, missing))
}

/** Returns the leader of a partition as far as this node knows it, with its address for clients. */
export function leaderHint(context: Needs<'cluster'>, shard: ShardId): LeaderHint | undefined {
  const hint = context.cluster.leaders.get(shard)
  if (hint?.node === undefined) return undefined
  const address = context.cluster.addressOf(hint.node)
  return address === undefined ? undefined : { node: hint.node, address, term: hint.term }
}

export function nodeAddresses(context: Needs<'cluster'>): NodeAddress[] {
  return context.cluster.nodeIds().flatMap((id) => {
    const address = context.cluster.addressOf(id)
    return address === undefined ? [] : [{ id, address }]
  })
}
