// `group-members` returns what the members of a group have reported, for all its topics. A member has a session with
// several nodes, and the most recent report is used. Pages are ordered by member name.

import { type MemberDescription, QuorateError } from '@quorate/protocol'
import { memberDescription, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { findVisibleGroup, ledCount } from '../common/group-lookup.ts'
import { firstWithin } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'
import { seesAll, seesMessage } from '../common/visibility.ts'
import { kafkaMembersHere } from '../kafka/members.ts'

type Context = Needs<'guard' | 'host' | 'metadata' | 'metadataLog' | 'peers' | 'groups' | 'kafka'>

const wantedSchema = s.inline({ groupIds: s.list(s.integer), after: s.text })
const answerSchema = s.inline({
  members: s.list(s.verbatim(memberDescription)),
  hasMore: s.flag,
  /** The number of the group's partitions that this node leads. For a Kafka group, it is 1 at the coordinator, else 0. */
  led: s.integer,
})
type MembersHere = ValueOf<typeof answerSchema>

const membersMethod: PeerMethod<ValueOf<typeof wantedSchema>, MembersHere, Context> = {
  name: 'group-members',
  request: wantedSchema,
  reply: answerSchema,
  serve: (context, { groupIds, after }, done) => {
    const [firstId = 0] = groupIds
    const kafka = kafkaMembersHere(context, firstId)
    const isKafka = context.metadata().groupById(firstId)?.protocol === 'kafka'
    const led = isKafka ? Number(kafka !== undefined) : ledCount(context, groupIds)
    const all = latestOf(
      kafka?.members ?? groupIds.flatMap((groupId) => context.groups.describeMembers(groupId)),
    )
    const left = all.filter(({ member }) => member > after)
    const members = firstWithin(left)
    done({
      value: { members, hasMore: members.length < left.length, led },
    })
  },
}

function* handleGroupMembers(
  context: Context,
  request: ApiRequest<'group-members'>,
): ReplyTask<'group-members'> {
  const { after = '' } = request.body

  const found = yield* findVisibleGroup(context, request)
  const groupIds = found.map(({ record }) => record.id)
  const { answers } = yield* callAll(context, membersMethod, { groupIds, after })
  // An answer from one partition leader is enough, because every member has a session with every leader.
  if (found.length > 0 && answers.every(({ led }) => led === 0))
    throw new QuorateError('QUORATE_NO_LEADER', `no leader answers for ${request.group}`)
  // End the page at the earliest point where a node truncated its answer, because members after it may be missing.
  const ends = answers.filter(({ hasMore }) => hasMore).map(({ members }) => members.at(-1)!.member)
  const all = latestOf(answers.flatMap(({ members }) => members)).map((member) =>
    shownMember(context, request, member),
  )
  const members = firstWithin(all.filter(({ member }) => ends.every((end) => member <= end)))
  const hasMore = ends.length > 0 || members.length < all.length
  return { members, ...(hasMore && { next: members.at(-1)!.member }) }
}

/** Leaves out the errors and running handlers of hidden topics. One report covers all topics of a consumer. */
export function shownMember(
  context: Needs<'guard'>,
  request: AnyRequest,
  member: MemberDescription,
): MemberDescription {
  if (seesAll(context, request)) return member
  const isShown = ({ id }: { readonly id: string }): boolean => seesMessage(context, request, id)
  const { errors, running } = member
  return {
    ...member,
    ...(errors && { errors: errors.filter(isShown) }),
    ...(running && { running: running.filter(isShown) }),
  }
}

/** Returns the most recent description of each member, ordered by name. */
export function latestOf(told: readonly MemberDescription[]): MemberDescription[] {
  const latestLast = told.toSorted((one, other) => (other.silentMs ?? 0) - (one.silentMs ?? 0))
  const byName = new Map(latestLast.map((each) => [each.member, each]))
  return [...byName.values()].sort((one, other) => (one.member < other.member ? -1 : 1))
}

export const membersModule = handlerModule({ 'group-members': handleGroupMembers }, [membersMethod])
