// Serves the requests of Kafka clients that find, join, leave, describe, list and delete groups. The rules of the group
// protocol are in partition/kafka/. Kafka clients see a native group as an empty group that they cannot join or change.

import { QuorateError } from '@quorate/protocol'
import type { KafkaGroupDescription, KafkaJoin } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { ApiRequest } from '../../api/request.ts'
import { refusedJoin } from '../../partition/kafka/classic-group.ts'
import { deadlineIn, type Task, unwrap } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { adminDeadline, catchUp, propose, synchronize } from '../common/metadata.ts'
import { seesGroup } from '../common/visibility.ts'
import {
  askCoordinator,
  awaitCoordinator,
  coordinatorNode,
  hasKafkaTopic,
  localCoordinator,
  whileCoordinating,
} from './coordinator.ts'
import { deleteAtCoordinator } from './group-admin.ts'
import { brokerOf } from './metadata.ts'
import { nativeGroupNames, protocolOf, unregisterKafkaGroup } from './registration.ts'

type Context = Needs<'cluster' | 'guard' | 'host' | 'kafka' | 'metadata' | 'metadataLog'>

/**
 * How long a request waits for a group coordinator to be elected. Answering with an error at once would be slower,
 * because some clients pause for seconds before they ask again.
 */
const electionWaitMs = 2000
const idPrefixLengthMax = 255
const nativeGroup: KafkaGroupDescription = {
  groupState: 'Empty',
  protocolType: '',
  protocolData: '',
  members: [],
}

/** Returns the coordinator's node. The first call in a cluster creates the topic `$kafka`. */
function* electedCoordinator(context: Context): Task<string> {
  if (!hasKafkaTopic(context)) {
    const { atMs } = yield* adminDeadline()
    const outcome = yield* propose(context, { kind: 'create-kafka-topic' }, atMs)
    // Look the topic up even if creating it has failed, because another request may have created it.
    yield* synchronize(context)
    if (!hasKafkaTopic(context))
      throw new QuorateError('QUORATE_NO_LEADER', unwrap(outcome).reply.error?.detail)
  }
  return yield* coordinatorNode(context, yield* deadlineIn(electionWaitMs))
}

/**
 * Returns a member id in Kafka's format, a name followed by a UUID. The id is random, because a counter could repeat
 * the id of a running consumer after a failover or a restore.
 */
function newMemberId({ host }: Needs<'host'>, { groupInstanceId, clientId }: KafkaJoin): string {
  const prefix = [...(groupInstanceId ?? clientId)].slice(0, idPrefixLengthMax).join('')
  const random = (digits: number): string =>
    host
      .draw('kafka-member', 16 ** digits)
      .toString(16)
      .padStart(digits, '0')
  return [prefix, ...[8, 4, 4, 4, 12].map(random)].join('-')
}

function* handleJoin(
  context: Context,
  { caller, group, body }: ApiRequest<'kafka-join-group'>,
): ReplyTask<'kafka-join-group'> {
  // Refresh the metadata before refusing the name of a native group, which may just have been removed. Clients do not
  // retry after INCONSISTENT_GROUP_PROTOCOL.
  if (protocolOf(context, group) === 'native') yield* catchUp(context)
  if (protocolOf(context, group) === 'native')
    return refusedJoin(kafkaErrors.INCONSISTENT_GROUP_PROTOCOL, body.memberId)
  const newId = newMemberId(context, body)
  return yield* awaitCoordinator(context, caller, (groups, answer) =>
    groups.join(group, body, newId, answer),
  )
}

function* handleList(
  context: Context,
  request: ApiRequest<'kafka-list-groups'>,
): ReplyTask<'kafka-list-groups'> {
  yield* catchUp(context)
  const native = new Set(nativeGroupNames(context))
  if (native.size === 0 && !hasKafkaTopic(context)) return []
  if ((yield* electedCoordinator(context)) !== context.cluster.self) return []
  const listed = yield* askCoordinator(context, (groups) => groups.list())
  return [
    ...listed.filter(({ groupId }) => !native.has(groupId)),
    ...Array.from(native, (groupId) => ({ ...nativeGroup, groupId })),
  ].filter(({ groupId }) => seesGroup(context, request, groupId))
}

function* handleDelete(
  context: Context,
  { group }: ApiRequest<'kafka-delete-group'>,
): ReplyTask<'kafka-delete-group'> {
  const protocol = protocolOf(context, group)
  if (protocol === 'native') throw new QuorateError('QUORATE_GROUP_CONFIG_MISMATCH')
  const errorCode = yield* deleteAtCoordinator(context, group)
  if (errorCode === kafkaErrors.NON_EMPTY_GROUP) throw new QuorateError('QUORATE_GROUP_IN_USE')
  // Report an unknown group only if the metadata does not have it either. An interrupted deletion leaves a group
  // registered but unknown to the coordinator, and this request then completes that deletion.
  if (errorCode !== kafkaErrors.NONE && protocol === undefined)
    throw new QuorateError('QUORATE_UNKNOWN_GROUP')
  yield* whileCoordinating(context, unregisterKafkaGroup(context, group))
}

export const kafkaGroupsModule = handlerModule({
  *'kafka-find-coordinator'(context) {
    const broker = brokerOf(context, yield* electedCoordinator(context))
    if (broker !== undefined)
      return { nodeId: broker.brokerId, host: broker.host, port: broker.port }
    throw new QuorateError(
      'QUORATE_NO_LEADER',
      'the node that coordinates Kafka groups has no Kafka port; start every node with --kafka-listen',
    )
  },
  'kafka-join-group': handleJoin,
  'kafka-sync-group': (context, { caller, group, body }) =>
    awaitCoordinator(context, caller, (groups, answer) => groups.sync(group, body, answer)),
  *'kafka-heartbeat'(context, { group, body }) {
    if (localCoordinator(context).acceptsHeartbeat(group, body))
      return { errorCode: kafkaErrors.NONE }
    return { errorCode: yield* askCoordinator(context, (groups) => groups.heartbeat(group, body)) }
  },
  'kafka-leave-group': (context, { group, body }) =>
    askCoordinator(context, (groups) => groups.leave(group, body)),
  *'kafka-describe-group'(context, { group }) {
    if (protocolOf(context, group) === 'native') return nativeGroup
    return yield* askCoordinator(context, (groups) => groups.describe(group))
  },
  'kafka-list-groups': handleList,
  'kafka-delete-group': handleDelete,
})
