// `group-pause`, `group-resume` and `group-delete` change only the metadata, which the partition leaders follow. Before
// replying, this node asks all reachable nodes to apply the change. A pause fails with QUORATE_TIMEOUT if one of them
// does not confirm it, because that node may still deliver records.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { type GroupAtTopic, withGroup } from '../common/group-lookup.ts'
import { catchUpMethod, commitChange, type MetadataProposal } from '../common/metadata.ts'
import { firstWithin, some } from '../common/page.ts'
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

function handleGroupPause(
  context: Context,
  request: ApiRequest<'group-pause' | 'group-resume'>,
  paused: boolean,
): void {
  const name = request.group
  withGroup(context, request, () => {
    const command = { kind: 'pause-group', name, paused } as const
    changeGroup(context, request, command, () => request.respond({ group: name }))
  })
}

function handleGroupDelete(context: Context, request: ApiRequest<'group-delete'>): void {
  const name = request.group
  withGroup(context, request, (found) => {
    withoutMembers(context, request, found, () => {
      const command = { kind: 'remove-group', name } as const
      changeGroup(context, request, command, () => request.respond({ group: name }))
    })
  })
}

/**
 * Calls `then` if the group has no members. Fails with QUORATE_GROUP_IN_USE if it has some, and with QUORATE_TIMEOUT if
 * the nodes that could tell do not answer. A member may still join just after the check. That member is then refused
 * when it opens or renews its session.
 */
export function withoutMembers(
  context: Context,
  request: AnyRequest,
  found: readonly GroupAtTopic[],
  then: () => void,
): void {
  const answered = (answers: (readonly string[])[], [failure]: QuorateError[]): void => {
    const processes = [...new Set(answers.flat())].sort().map((name) => JSON.stringify(name))
    if (processes.length > 0) {
      throw new QuorateError(
        'QUORATE_GROUP_IN_USE',
        `${request.group} is in use by ${some(processes)}`,
      )
    }
    // Members have sessions with the nodes that have a replica of their topic. If none of those nodes is up, there
    // is no way to know whether the group has members.
    const isOutOfReach = ({ topic }: GroupAtTopic): boolean =>
      !topic.partitions.some(({ replicas }) =>
        replicas.some(({ nodeId }) => context.cluster.isUp(nodeId)),
      )
    if (failure !== undefined || found.some(isOutOfReach)) {
      const detail = `a node did not report whether ${request.group} has members`
      throw new QuorateError('QUORATE_TIMEOUT', detail, { outcome: 'not-applied' })
    }
    then()
  }
  const groupIds = found.map(({ record }) => record.id)
  context.peers.callAll(processesMethod, { groupIds }, request.guard(answered))
}

export function changeGroup(
  context: Context,
  request: AnyRequest,
  command: MetadataProposal,
  changed: () => void,
  explained?: (error: QuorateError) => QuorateError,
): void {
  const caughtUp = (_indexes: number[], failures: QuorateError[]): void => {
    if (failures.length > 0 && command.kind === 'pause-group' && command.paused) {
      const detail = `${command.name} is paused, but a node has not confirmed it and may still deliver records`
      throw new QuorateError('QUORATE_TIMEOUT', detail, { outcome: 'applied' })
    }
    changed()
  }
  const committed = (): void => context.peers.callAll(catchUpMethod, {}, request.guard(caughtUp))
  commitChange(context, request, command, committed, explained)
}

export const groupChangeModule = handlerModule(
  {
    'group-pause': (context, request) => handleGroupPause(context, request, true),
    'group-resume': (context, request) => handleGroupPause(context, request, false),
    'group-delete': handleGroupDelete,
  },
  [processesMethod],
)
