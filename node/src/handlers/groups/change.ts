// `group-pause`, `group-resume` and `group-delete` change only the metadata, which the partition leaders follow. Before
// replying, this node asks all reachable nodes to apply the change. A pause fails with QUORATE_TIMEOUT if one of them
// does not confirm it, because that node may still deliver records.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import type { Task } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { findGroup, type GroupAtTopic } from '../common/group-lookup.ts'
import { catchUpMethod, commitChange, type MetadataProposal } from '../common/metadata.ts'
import { firstWithin, some } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'
import { deleteKafkaGroup } from '../kafka/group-admin.ts'
import { protocolOf } from '../kafka/registration.ts'
import { boundedMember } from './states.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'groups'>

/** Returns the processes that have members of these groups. */
const processesMethod: PeerMethod<
  { readonly groupIds: readonly number[] },
  readonly string[],
  Context
> = {
  name: 'group-processes',
  request: s.inline({ groupIds: s.list(s.integer) }),
  reply: s.list(s.text),
  serve: ({ groups }, { groupIds }, done) => {
    const members = groupIds.flatMap((groupId) => groups.membersOf(groupId))
    done({ value: firstWithin(new Set(members.map((member) => boundedMember(member).process))) })
  },
}

function* handleGroupPause(
  context: Context,
  request: ApiRequest<'group-pause' | 'group-resume'>,
  paused: boolean,
): ReplyTask<'group-pause' | 'group-resume'> {
  const name = request.group
  yield* findGroup(context, request)
  const isConfirmed = yield* changeGroup(context, { kind: 'pause-group', name, paused })
  if (isConfirmed || !paused) return { group: name }
  const detail = `${name} is paused, but a node has not confirmed it and may still deliver records`
  throw new QuorateError('QUORATE_TIMEOUT', detail, { outcome: 'applied' })
}

function* handleGroupDelete(
  context: Context,
  request: ApiRequest<'group-delete'>,
): ReplyTask<'group-delete'> {
  const found = yield* findGroup(context, request)
  if (protocolOf(context, request.group) === 'kafka')
    yield* deleteKafkaGroup(context, request.group)
  else {
    yield* checkNoMembers(context, request, found)
    yield* changeGroup(context, { kind: 'remove-group', name: request.group })
  }
  return { group: request.group }
}

/**
 * Throws QUORATE_GROUP_IN_USE if the group has members, and QUORATE_TIMEOUT if the nodes that could tell do not answer.
 * A member may still join just after the check. That member is then refused when it opens or renews its session.
 */
export function* checkNoMembers(
  context: Context,
  request: AnyRequest,
  found: readonly GroupAtTopic[],
): Task {
  const groupIds = found.map(({ record }) => record.id)
  const { answers, failures } = yield* callAll(context, processesMethod, { groupIds })
  const processes = [...new Set(answers.flat())].sort().map((name) => JSON.stringify(name))
  if (processes.length > 0) {
    const detail = `${request.group} is in use by ${some(processes)}`
    throw new QuorateError('QUORATE_GROUP_IN_USE', detail)
  }
  // Members have sessions with the nodes that have a replica of their topic. If none of those nodes is up, there
  // is no way to know whether the group has members.
  const isOutOfReach = ({ topic }: GroupAtTopic): boolean =>
    !topic.partitions.some(({ replicas }) =>
      replicas.some(({ nodeId }) => context.cluster.isUp(nodeId)),
    )
  if (failures.length > 0 || found.some(isOutOfReach)) {
    const detail = `a node did not report whether ${request.group} has members`
    throw new QuorateError('QUORATE_TIMEOUT', detail, { outcome: 'not-applied' })
  }
}

/** Commits a change, and asks all reachable nodes to apply it. Returns true if all of them have confirmed that. */
export function* changeGroup(
  context: Context,
  command: MetadataProposal,
  explained?: (error: QuorateError) => QuorateError,
): Task<boolean> {
  yield* commitChange(context, command, explained)
  const { failures } = yield* callAll(context, catchUpMethod, {})
  return failures.length === 0
}

export const groupChangeModule = handlerModule(
  {
    'group-pause': (context, request) => handleGroupPause(context, request, true),
    'group-resume': (context, request) => handleGroupPause(context, request, false),
    'group-delete': handleGroupDelete,
  },
  [processesMethod],
)
