// Reads and changes the cluster metadata for a request. `afterChange` waits for this node to apply a change, so that
// the next request through this node sees it. `commitChange` waits only for the commit.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { CommandReply } from '../../metadata/machine.ts'
import type { ProposalResult } from '../../metadata/metadata-message.ts'
import type { MetadataRequest } from '../../metadata/metadata-request.ts'
import type { Needs } from './context.ts'

/** Returns the deadline for a change or a linearizable read of the metadata. */
export function adminDeadlineMs(
  { host }: Needs<'host'>,
  request: { readonly deadlineMs?: number | undefined },
): number {
  const longestMs = host.monotonicMs() + limits.adminTimeoutMs
  return Math.min(request.deadlineMs ?? longestMs, longestMs)
}

/** Calls `then` after a linearizable read, so that this node's metadata includes every change committed so far. */
export function synchronized(
  context: Needs<'host' | 'metadataLog'>,
  request: AnyRequest,
  then: () => void,
): void {
  const done = (outcome: CallResult<number>): void => {
    if ('error' in outcome) throw outcome.error
    then()
  }
  context.metadataLog.synchronize(adminDeadlineMs(context, request), request.guard(done))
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

/**
 * Commits a change and calls `committed`, possibly before this node has applied it. If the change is refused, the
 * request fails with the error that `explained` returns.
 */
export function commitChange(
  context: Needs<'host' | 'metadataLog'>,
  request: AnyRequest,
  change: MetadataProposal,
  committed: (reply: CommandReply, deadlineMs: number) => void,
  explained: (error: QuorateError) => QuorateError = (error) => error,
): void {
  const deadlineMs = adminDeadlineMs(context, request)
  const done = request.guard((outcome: CallResult<ProposalResult>) => {
    if ('error' in outcome) throw explained(outcome.error)
    const { reply } = outcome.value
    if (reply.error !== undefined) {
      throw explained(new QuorateError(reply.error.code, reply.error.detail))
    }
    committed(reply, deadlineMs)
  })
  context.metadataLog.propose(withRequestId(context, change), deadlineMs, done)
}

/**
 * Works like `commitChange`, but waits for this node to apply the change. If that wait fails, it still calls `changed`.
 */
export function afterChange(
  context: Needs<'host' | 'metadataLog'>,
  request: AnyRequest,
  change: MetadataProposal,
  changed: (reply: CommandReply) => void,
  explained?: (error: QuorateError) => QuorateError,
): void {
  const committed = (reply: CommandReply, deadlineMs: number): void => {
    // Call `changed` even if the linearizable read fails, because the change is already committed.
    const done = request.guard(() => changed(reply))
    context.metadataLog.synchronize(deadlineMs, done)
  }
  commitChange(context, request, change, committed, explained)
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

/** How long `afterCatchUp` waits for the latest metadata before it falls back to this node's copy. */
const catchUpMs = 1000

/**
 * Calls `report` once this node has applied every committed change, so that a report shows a change that was made
 * through another node. Reports must also work during an outage, so the node uses its own copy of the metadata after
 * `catchUpMs`, or immediately if it cannot reach a majority of the nodes.
 */
export function afterCatchUp(
  context: Needs<'cluster' | 'host' | 'metadataLog'>,
  request: AnyRequest,
  report: () => void,
): void {
  if (!isMajorityUp(context, context.cluster.nodeIds())) report()
  else
    context.metadataLog.synchronize(context.host.monotonicMs() + catchUpMs, request.guard(report))
}

/**
 * Returns true if the topic has been deleted, and false if it exists or this node has not heard of it yet. A
 * topic's id is the index of the metadata entry that created it. If this node has applied that entry and lacks the
 * topic, the topic must have been deleted.
 */
export function isDeleted(context: Needs<'metadata'>, topicId: number): boolean {
  const machine = context.metadata()
  return topicId <= machine.applied.index && machine.topicById(topicId) === undefined
}

/** Returns true if this node can reach more than half of the given nodes. */
export function isMajorityUp({ cluster }: Needs<'cluster'>, nodes: readonly string[]): boolean {
  return 2 * nodes.filter((node) => cluster.isUp(node)).length > nodes.length
}
