// Reads and changes the cluster metadata for a request. `applyChange` waits for this node to apply a change, so that
// the next request through this node sees it. `commitChange` waits only for the commit.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { CommandReply } from '../../metadata/machine.ts'
import type { ProposalResult } from '../../metadata/metadata-message.ts'
import type { MetadataRequest } from '../../metadata/metadata-request.ts'
import {
  type Deadline,
  deadlineIn,
  type Task,
  unwrap,
  waitFor,
  waitInShare,
} from '../../scheduling/task.ts'
import type { Needs } from './context.ts'

/** Returns the deadline for a change or a linearizable read of the metadata. */
export function adminDeadline(): Task<Deadline> {
  return deadlineIn(limits.adminTimeoutMs)
}

/** Makes a linearizable read, after which this node's metadata includes every change committed so far. */
export function* synchronize(context: Needs<'metadataLog'>): Task {
  unwrap(yield* trySynchronize(context, (yield* adminDeadline()).atMs))
}

/** Works like `synchronize`, but returns its error instead of throwing it. */
export function trySynchronize(
  { metadataLog }: Needs<'metadataLog'>,
  deadlineMs: number,
): Task<CallResult<number>> {
  return waitInShare((resume) => metadataLog.synchronize(deadlineMs, resume))
}

/** Waits briefly for a missing feature level, because a cluster reaches it only a moment after its last upgrade. */
export function* reachLevel({ cluster: { level } }: Needs<'cluster'>, needed: number): Task {
  if (level.has(needed)) return
  const error = yield* waitFor<QuorateError | undefined>((resume) => level.await(needed, resume))
  if (error !== undefined) throw error
}

type WithoutId<Request> = Request extends unknown ? Omit<Request, 'requestId'> : never
export type MetadataProposal = WithoutId<MetadataRequest>

/** Gives a change a new request id. Proposing the result again does not apply the change twice. */
export function withRequestId(
  { metadataLog }: Needs<'metadataLog'>,
  change: MetadataProposal,
): MetadataRequest {
  return Object.assign({ kind: change.kind, requestId: metadataLog.requestId() }, change)
}

/** Proposes a change. A refusal by the state machine is part of the value, and not an error of the outcome. */
export function propose(
  context: Needs<'metadataLog'>,
  change: MetadataProposal,
  deadlineMs: number,
): Task<CallResult<ProposalResult>> {
  const request = withRequestId(context, change)
  return waitFor((resume) => context.metadataLog.propose(request, deadlineMs, resume))
}

/**
 * Commits a change, and may return before this node has applied it. If the change fails, it throws the error that
 * `explained` returns.
 */
export function* commitChange(
  context: Needs<'metadataLog'>,
  change: MetadataProposal,
  explained: (error: QuorateError) => QuorateError = (error) => error,
): Task<CommandReply> {
  const outcome = yield* propose(context, change, (yield* adminDeadline()).atMs)
  if ('error' in outcome) throw explained(outcome.error)
  const { reply } = outcome.value
  if (reply.error === undefined) return reply
  throw explained(new QuorateError(reply.error.code, reply.error.detail))
}

/** Works like `commitChange`, but also waits for this node to apply the change. */
export function* applyChange(
  context: Needs<'metadataLog'>,
  change: MetadataProposal,
  explained?: (error: QuorateError) => QuorateError,
): Task<CommandReply> {
  const { atMs } = yield* adminDeadline()
  const reply = yield* commitChange(context, change, explained)
  // A failure of the linearizable read is ignored, because the change is already committed.
  yield* trySynchronize(context, atMs)
  return reply
}

/** Audits a change that a request proposes on its way. The dispatcher audits the requests that are changes themselves. */
export function auditProposal(
  { guard }: Needs<'guard'>,
  { caller, verb }: AnyRequest,
  resource: string,
  outcome: CallResult<ProposalResult>,
): void {
  if (!guard.auditsRights(caller)) return
  const error = 'error' in outcome ? outcome.error : outcome.value.reply.error
  guard.audit.change(caller, verb, resource, error?.code ?? 'done')
}

/** The peer request that makes a node apply every committed metadata change before it replies. */
export const catchUpMethod: PeerMethod<object, number, Needs<'host' | 'metadataLog'>> = {
  name: 'group-catch-up',
  request: s.inline({}),
  reply: s.integer,
  serve: ({ host, metadataLog }, _body, done) =>
    metadataLog.synchronize(host.monotonicMs() + limits.peerQuestionTimeoutMs, done),
}

/** How long `catchUp` waits for the latest metadata before it falls back to this node's copy. */
const catchUpMs = 1000

/**
 * Waits until this node has applied every committed change, so that a report shows a change that was made
 * through another node. Reports must also work during an outage, so the node uses its own copy of the metadata after
 * `catchUpMs`, or immediately if it cannot reach a quorum.
 */
export function* catchUp(context: Needs<'cluster' | 'host' | 'metadata' | 'metadataLog'>): Task {
  if (mayHaveQuorum(context)) yield* trySynchronize(context, context.host.monotonicMs() + catchUpMs)
}

/** Returns true if the topic has been deleted, and false if it exists or this node has not heard of it yet. */
export function isDeleted(context: Needs<'metadata'>, topicId: number): boolean {
  return context.metadata().isDeleted(topicId)
}

/** Returns true if this node can reach more than half of the given nodes. */
export function isMajorityUp({ cluster }: Needs<'cluster'>, nodes: readonly string[]): boolean {
  return 2 * nodes.filter((node) => cluster.isUp(node)).length > nodes.length
}

/** Returns true if this node can reach more than half of the metadata voters. */
export function reachesMetadataQuorum(context: Needs<'cluster' | 'metadata'>): boolean {
  const voters = context.metadata().state.metadataPlaces.voters.map(({ nodeId }) => nodeId)
  return isMajorityUp(context, voters)
}

/**
 * Returns true if this node can reach a majority of the nodes or of the metadata voters. Either is enough to serve
 * clients: partitions work without the metadata log, and a cluster can survive the loss of a zone with most of its nodes.
 */
export function mayHaveQuorum(context: Needs<'cluster' | 'metadata'>): boolean {
  return isMajorityUp(context, context.cluster.nodeIds()) || reachesMetadataQuorum(context)
}
