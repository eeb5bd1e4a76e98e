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
import type { PeerOutcome } from '../../api/peers.ts'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { PartitionMessage } from '../../partition/partition-message.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Needs } from './context.ts'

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

export function atLeader<Each extends Verb>(
  context: Context,
  request: ApiRequest<Each>,
  shard: ShardId,
  serveHere: ServeHere<ReplyOf<Each>>,
): void {
  const { host, cluster } = context
  const longestMs = host.monotonicMs() + limits.plainRequestTimeoutMs
  const untilMs = Math.min(request.deadlineMs ?? longestMs, longestMs)
  const again = (code: ErrorCode): void => {
    // The node that forwarded the request does the retrying.
    if (request.isForwarded) request.fail(new QuorateError(code))
    else if (host.monotonicMs() + retryMs < untilMs) host.after(retryMs, request.guard(attempt))
    else request.fail(new QuorateError(ofOneNode.has(code) ? 'QUORATE_NO_LEADER' : code))
  }
  const served = (outcome: LocalOutcome<ReplyOf<Each>>): void => {
    if ('value' in outcome) request.respond(outcome.value)
    else if ('retry' in outcome) again(outcome.retry)
    else request.fail(outcome.error)
  }
  const forwarded = (outcome: PeerOutcome<ReplyOf<Each>>): void => {
    if ('value' in outcome) {
      request.respond(outcome.value)
      return
    }
    const { error, isReply } = outcome
    const isSafe = operationOf(request.verb).retry === 'safe' || error.outcome === 'not-applied'
    if (isReply ? elsewhere.has(error.code) : isSafe && error.retriable) again(error.code)
    else request.fail(error)
  }
  const attempt = (): void => {
    const leader = cluster.leaders.get(shard)?.node
    const partition = context.replicas.get(shard)
    if (context.metadata().topicById(shard.topicId) === undefined) {
      request.fail(new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted'))
    } else if (leader === cluster.self && partition !== undefined) serveHere(partition, served)
    else if (leader === undefined || leader === cluster.self) again('QUORATE_NO_LEADER')
    else if (request.isForwarded) again('QUORATE_NOT_LEADER')
    else {
      const leftMs = Math.max(1, untilMs - host.monotonicMs())
      context.peers.invoke(leader, request, leftMs, request.guard(forwarded))
    }
  }
  attempt()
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
