// `session`, `take` and `settle` are the requests that the client library's consumers send to one node, for all
// partitions that it leads. They are never forwarded. partition/delivery/ keeps the sessions.

import { QuorateError, type SessionMember, type SessionReply } from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import type { ApiRequest } from '../../api/request.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { MetadataState } from '../../metadata/state.ts'
import { otherConnection, sessionEnded } from '../../partition/delivery/sessions.ts'
import { type Authorizing, isAllowed, refusalOf } from '../common/authorize.ts'
import { handlerModule } from '../common/context.ts'
import { isDeleted } from '../common/metadata.ts'
import { mismatchesOf } from './disagreement.ts'

type Context = Authorizing

function handleSession(context: Context, request: ApiRequest<'session'>): undefined {
  const asked = request.body
  const refused = asked.members.flatMap((member) => {
    const error =
      missingRight(context, request, member) ??
      obstacleOf(context, member) ??
      context.groups.sessions.refusalOf(asked.session, member.member)
    return error ? [{ member: member.member, code: error.code, detail: error.detail ?? '' }] : []
  })
  const numbers = new Set(refused.map(({ member }) => member))
  const forbidden = new Set(
    refused.filter(({ code }) => code === 'QUORATE_PERMISSION').map(({ member }) => member),
  )
  const members = asked.members
    .filter(({ member }) => !forbidden.has(member))
    .map((told) => (numbers.has(told.member) ? { ...told, paused: true } : told))
  const answers = context.groups.sessions.renew(
    { ...asked, members },
    request.caller,
    mayConsume(context),
  )
  const hints = { ...furtherNodes(context, members), ...mismatchesOf(context, members) }
  const reply: SessionReply = { answers, refused, countsAbandoned: true, ...hints }
  request.respond(reply)
}

/**
 * Judges a member by its group id, whatever topic and revision it claims. If this node's metadata lacks the group, the
 * member stays in the session, and `mayConsume` keeps it idle until the group is known.
 */
function missingRight(
  context: Context,
  request: ApiRequest<'session'>,
  { groupId }: SessionMember,
): QuorateError | undefined {
  const refusal = refusalOf(context, request, [{ on: 'group-id', groupId }])
  return refusal?.code === 'QUORATE_PERMISSION' ? refusal : undefined
}

function mayConsume(context: Context): (caller: Caller, groupId: number) => boolean {
  return (caller, groupId) => isAllowed(context, caller, { on: 'group-id', groupId })
}

/**
 * Returns the error with which to refuse a session's member, or undefined to accept the member. If this node's metadata
 * is older than the member's, the node cannot validate the member and accepts it.
 */
function obstacleOf(context: Context, member: SessionMember): QuorateError | undefined {
  const metadata = context.metadata()
  if (metadata.applied.index < member.revision) return undefined
  const topicId = context.cluster.topicIds.fromClient(member.topicId)
  if (topicId === undefined || isDeleted(context, topicId)) {
    return new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted')
  }
  const group = metadata.groupById(member.groupId)
  if (group?.topicId !== topicId || group.protocol === 'kafka')
    return new QuorateError('QUORATE_UNKNOWN_GROUP', 'it was removed')
  if (group.orderBy === member.orderBy) return undefined
  const detail = `group ${group.name} was reset to orderBy '${group.orderBy}', but this consumer has '${member.orderBy}'`
  return new QuorateError('QUORATE_GROUP_CONFIG_MISMATCH', detail)
}

function handleTake({ groups }: Context, request: ApiRequest<'take'>): undefined {
  const asked = request.body
  groups.sessions.get(asked.session).take(asked, request.caller, (payload) => {
    if (payload !== undefined) request.respond(payload)
    else request.fail(groups.sessions.has(asked.session) ? otherConnection() : sessionEnded())
  })
}

function handleSettle({ groups }: Context, request: ApiRequest<'settle'>): undefined {
  const asked = request.body
  groups.sessions.get(asked.head.session).settle(asked, request.caller, request.respond)
}

/**
 * Returns the additional nodes that members must connect to. A member has a session with each node that has a replica
 * of its topic, but in a large cluster, replayed dead letters may come from other nodes.
 */
function furtherNodes(
  context: Context,
  members: readonly SessionMember[],
): Pick<SessionReply, 'further'> {
  const { state } = context.metadata()
  const wanted = members.flatMap(({ member, groupId, replays }) => {
    return replays === true ? nodesOf(state, groupId).map((node) => ({ node, member })) : []
  })
  const further = [...groupBy(wanted, ({ node }) => node)].flatMap(([node, all]) => {
    const address = context.cluster.addressOf(node)
    return address === undefined ? [] : { address, members: all.map(({ member }) => member) }
  })
  return further.length === 0 ? {} : { further }
}

function nodesOf(state: MetadataState, groupId: number): string[] {
  const record = state.groups.records.get(groupId)
  const letters = record && letterTopicOf(state, record.name)?.partitions[0]
  if (record === undefined || letters === undefined) return []
  const { partitions } = state.topics.get(record.topicId)!
  const hasTopic = (node: string): boolean =>
    partitions.some(({ replicas }) => replicas.some(({ nodeId }) => nodeId === node))
  const nodes = [...letters.replicas, ...letters.removing].map(({ nodeId }) => nodeId)
  return nodes.filter((node) => !hasTopic(node))
}

export const sessionModule = handlerModule({
  session: handleSession,
  take: handleTake,
  settle: handleSettle,
})
