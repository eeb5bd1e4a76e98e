// Serves the requests of Kafka clients that find, join, leave, describe, list and delete groups. The rules of the group
// protocol are in partition/kafka/. Kafka clients see a native group as an empty group that they cannot join or change.
// Each group of a request is a separate operation. A repeated group is answered once, so that a small request cannot
// cause a huge response.

import { QuorateError } from '@quorate/protocol'
import type { KafkaGroupDescription } from '@quorate/protocol/private'
import { groupErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { refusedJoin, refusedSync } from '../../partition/kafka/classic-group.ts'
import { deadlineIn, type Task, unwrap } from '../../scheduling/task.ts'
import type { Authorizing } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { hostOf } from '../common/fetch-starts.ts'
import { adminDeadline, catchUp, propose, synchronize } from '../common/metadata.ts'
import { seesGroup } from '../common/visibility.ts'
import { operationsOnGroup } from './authorized-operations.ts'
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
import { attempt, type KafkaCall, oneOperation, serveEach } from './operations.ts'
import { nativeGroupNames, protocolOf, unregisterKafkaGroup } from './registration.ts'
import type { KafkaAdapters, SessionExchange } from './session.ts'
import { visibleTopicNamer } from './topic-names.ts'

type Context = Needs<'cluster' | 'guard' | 'host' | 'kafka' | 'metadata' | 'metadataLog'>

const { NONE, COORDINATOR_NOT_AVAILABLE } = kafkaErrors
const keyTypes = { group: 0, transaction: 1 }
const noBroker = { nodeId: -1, host: '', port: -1 }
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
const unknownGroup = { ...nativeGroup, groupState: 'Dead' }

/** Translates an error of SyncGroup or Heartbeat, for which clients do not expect COORDINATOR_LOAD_IN_PROGRESS. */
function memberErrorOf(error: QuorateError): number {
  return error.code === 'QUORATE_OVERLOADED' ? COORDINATOR_NOT_AVAILABLE : groupErrorOf(error)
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

function* coordinatorBroker(context: Context) {
  const broker = brokerOf(context, yield* electedCoordinator(context))
  if (broker !== undefined) return broker
  throw new QuorateError(
    'QUORATE_NO_LEADER',
    'the node that coordinates Kafka groups has no Kafka port; start every node with --kafka-listen',
  )
}

function* findCoordinator(exchange: SessionExchange, keyType: number) {
  if (keyType !== keyTypes.group && keyType !== keyTypes.transaction) {
    const errorMessage = `coordinators of key type ${keyType} are not served by quorate`
    return { ...noBroker, errorCode: kafkaErrors.INVALID_REQUEST, errorMessage }
  }
  const outcome = yield* attempt(
    exchange,
    'kafka-find-coordinator',
    { body: undefined },
    coordinatorBroker,
  )
  if ('value' in outcome) return { ...outcome.value, errorCode: NONE }
  return { ...noBroker, errorCode: COORDINATOR_NOT_AVAILABLE, errorMessage: outcome.error.message }
}

/**
 * Returns a member id in Kafka's format, a name followed by a UUID. The id is random, because a counter could repeat
 * the id of a running consumer after a failover or a restore.
 */
export function newMemberId({ host }: Needs<'host'>, name: string): string {
  const prefix = [...name].slice(0, idPrefixLengthMax).join('')
  const random = (digits: number): string =>
    host
      .draw('kafka-member', 16 ** digits)
      .toString(16)
      .padStart(digits, '0')
  return [prefix, ...[8, 4, 4, 4, 12].map(random)].join('-')
}

function* handleJoin(
  context: Context,
  { caller, exchange, group, body }: KafkaCall<KafkaRequest<'JoinGroup'>>,
): Task<KafkaResponse<'JoinGroup'>> {
  // Refresh the metadata before refusing the name of a native group, which may just have been removed. Clients do not
  // retry after INCONSISTENT_GROUP_PROTOCOL.
  if (protocolOf(context, group) === 'native') yield* catchUp(context)
  if (protocolOf(context, group) === 'native')
    return refusedJoin(kafkaErrors.INCONSISTENT_GROUP_PROTOCOL, body.memberId)
  const { version, clientId } = exchange
  const join = { ...body, version, clientId, clientHost: hostOf(caller) }
  const newId = newMemberId(context, join.groupInstanceId ?? clientId)
  return yield* awaitCoordinator(context, caller, (groups, answer) =>
    groups.join(group, join, newId, answer),
  )
}

function* describe(
  context: Context & Authorizing,
  request: KafkaCall<KafkaRequest<'DescribeGroups'>>,
) {
  const { caller, group, body } = request
  const nameOf = visibleTopicNamer(context, request)
  const found =
    protocolOf(context, group) === 'native'
      ? nativeGroup
      : ((yield* askCoordinator(context, (groups) => groups.describe(group, nameOf))) ??
        unknownGroup)
  if (!body.includeAuthorizedOperations) return found
  return { ...found, authorizedOperations: operationsOnGroup(context, caller, group) }
}

/** Turns a filter of ListGroups into a predicate. An empty filter allows everything. */
function filterOf(values: readonly string[]): (value: string) => boolean {
  const allowed = new Set(values.map((value) => value.toLowerCase()))
  return (value) => allowed.size === 0 || allowed.has(value.toLowerCase())
}

/** Only the coordinator lists groups, because clients ask every broker. */
function* handleList(
  context: Context,
  request: KafkaCall<KafkaRequest<'ListGroups'>>,
): Task<KafkaResponse<'ListGroups'>> {
  yield* catchUp(context)
  const native = new Set(nativeGroupNames(context))
  const mayHaveGroups = native.size > 0 || hasKafkaTopic(context)
  if (!mayHaveGroups || (yield* electedCoordinator(context)) !== context.cluster.self)
    return { errorCode: NONE, groups: [] }
  const listed = yield* askCoordinator(context, (groups) => groups.list())
  const hasState = filterOf(request.body.statesFilter)
  const hasType = filterOf(request.body.typesFilter)
  const groups = [
    ...listed.filter(({ groupId }) => !native.has(groupId)),
    ...Array.from(native, (groupId) => ({ ...nativeGroup, groupId, groupType: 'classic' })),
  ]
    .filter(({ groupId }) => seesGroup(context, request, groupId))
    .filter(({ groupState, groupType }) => hasState(groupState) && hasType(groupType))
  return { errorCode: NONE, groups }
}

function* handleDelete(context: Context, { group }: KafkaCall): Task {
  const protocol = protocolOf(context, group)
  if (protocol === 'native') throw new QuorateError('QUORATE_GROUP_CONFIG_MISMATCH')
  const errorCode = yield* deleteAtCoordinator(context, group)
  if (errorCode === kafkaErrors.NON_EMPTY_GROUP) throw new QuorateError('QUORATE_GROUP_IN_USE')
  // Report an unknown group only if the metadata does not have it either. An interrupted deletion leaves a group
  // registered but unknown to the coordinator, and this request then completes that deletion.
  if (errorCode !== NONE && protocol === undefined) throw new QuorateError('QUORATE_UNKNOWN_GROUP')
  yield* whileCoordinating(context, unregisterKafkaGroup(context, group))
}

export const groupAdapters = {
  *FindCoordinator(exchange, { keyType, coordinatorKeys }) {
    const found = yield* findCoordinator(exchange, keyType)
    return { ...found, coordinators: coordinatorKeys.map((key) => ({ ...found, key })) }
  },

  JoinGroup: oneOperation({
    verb: 'kafka-join-group',
    serve: handleJoin,
    failed: (error, { memberId }) => refusedJoin(groupErrorOf(error), memberId),
  }),

  SyncGroup: oneOperation({
    verb: 'kafka-sync-group',
    serve: (context, { caller, group, body }) =>
      awaitCoordinator(context, caller, (groups, answer) => groups.sync(group, body, answer)),
    failed: (error) => refusedSync(memberErrorOf(error)),
  }),

  Heartbeat: oneOperation({
    verb: 'kafka-heartbeat',
    *serve(context, { group, body }) {
      if (localCoordinator(context).acceptsHeartbeat(group, body)) return { errorCode: NONE }
      return {
        errorCode: yield* askCoordinator(context, (groups) => groups.heartbeat(group, body)),
      }
    },
    failed: (error) => ({ errorCode: memberErrorOf(error) }),
  }),

  LeaveGroup: oneOperation({
    verb: 'kafka-leave-group',
    *serve(context, { exchange, group, body }) {
      const hasList = exchange.version >= 3
      const members = hasList ? body.members : [{ memberId: body.memberId, groupInstanceId: null }]
      const reply = yield* askCoordinator(context, (groups) => groups.leave(group, members))
      return hasList ? reply : (reply.members[0] ?? reply)
    },
    failed: (error) => ({ errorCode: groupErrorOf(error) }),
  }),

  ListGroups: oneOperation({
    verb: 'kafka-list-groups',
    serve: handleList,
    failed: () => ({ errorCode: COORDINATOR_NOT_AVAILABLE, groups: [] }),
  }),

  *DescribeGroups(exchange, body) {
    const groups = yield* serveEach(exchange, new Set(body.groups), function* (group) {
      const outcome = yield* attempt(exchange, 'kafka-describe-group', { group, body }, describe)
      if ('value' in outcome) return { ...outcome.value, groupId: group, errorCode: NONE }
      const errorCode = groupErrorOf(outcome.error)
      return { ...unknownGroup, groupState: '', groupId: group, errorCode }
    })
    return { groups }
  },

  *DeleteGroups(exchange, body) {
    const results = yield* serveEach(exchange, new Set(body.groupNames), function* (group) {
      const outcome = yield* attempt(exchange, 'kafka-delete-group', { group, body }, handleDelete)
      return { groupId: group, errorCode: 'value' in outcome ? NONE : groupErrorOf(outcome.error) }
    })
    return { results }
  },
} satisfies Partial<KafkaAdapters>
