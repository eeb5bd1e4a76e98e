// Serves the two requests of the consumer protocol of KIP-848. Its rules are in partition/kafka/consumer-group.ts. This
// file authorizes subscriptions, and translates between the UUIDs of topics and their ids.

import type { QuorateError } from '@quorate/protocol'
import { groupErrorOf, KafkaArgumentError, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { sizeLevel } from '../../limits/level.ts'
import {
  type ConsumerHeartbeat,
  type ConsumerReply,
  noSubscription,
  noTopics,
  refused,
  specialEpochs,
} from '../../partition/kafka/consumer-heartbeat.ts'
import type { TopicNamer } from '../../partition/kafka/group-description.ts'
import type { GroupDirectory } from '../../partition/kafka/group-directory.ts'
import {
  type ConsumerMember,
  type KafkaSubscription,
  keysPerTopic,
  type PartitionKey,
  partitionKey,
  partitionsByTopic,
} from '../../partition/parts/consumer-change.ts'
import { sleep, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { hostOf } from '../common/fetch-starts.ts'
import { catchUp } from '../common/metadata.ts'
import { seesTopic } from '../common/visibility.ts'
import { operationsOnGroup } from './authorized-operations.ts'
import { askCoordinator, localCoordinator, whileCoordinating } from './coordinator.ts'
import { newMemberId } from './groups.ts'
import { attempt, type KafkaCall, oneOperation, serveEach } from './operations.ts'
import { protocolOf } from './registration.ts'
import type { KafkaAdapters } from './session.ts'
import type { LookupContext } from './subscriptions.ts'
import { nativeNameOf, topicRefusal, uuidOf, visibleTopicNamer } from './topic-names.ts'

type Context = LookupContext & Needs<'host' | 'kafka' | 'metadataLog'>
type HeartbeatCall = KafkaCall<KafkaRequest<'ConsumerGroupHeartbeat'>>
type DescribedGroup = Omit<KafkaResponse<'ConsumerGroupDescribe'>['groups'][number], 'groupId'>
type DescribedMember = DescribedGroup['members'][number]

const { NONE } = kafkaErrors
const memberTypes = { classic: 0, consumer: 1 }
const topicsPerTurn = 256

function* handleHeartbeat(
  context: Context,
  request: HeartbeatCall,
): Task<KafkaResponse<'ConsumerGroupHeartbeat'>> {
  const { assigned, ...reply } = yield* heartbeat(context, request)
  // Only the subscriptions of members are within the coordinator's limits on memory.
  if (reply.errorCode !== NONE) request.exchange.session.subscriptions.forget()
  if (assigned === undefined) return reply
  const topicPartitions = partitionsByTopic(assigned).map(([id, partitions]) => ({
    topicId: uuidOf(context, { id }),
    partitions,
  }))
  return { ...reply, assignment: { topicPartitions } }
}

function* heartbeat(context: Context, request: HeartbeatCall): Task<ConsumerReply> {
  const { caller, exchange, group, body } = request
  const leaves = body.memberEpoch < specialEpochs.join
  const refusal = leaves ? undefined : yield* refusalOfSender(context, request)
  if (refusal !== undefined) return refusal
  // The first turn of a coordinator loads the groups.
  if (localCoordinator(context).groups === undefined) yield* askCoordinator(context, () => {})
  const stored = localCoordinator(context)
    .groups?.consumersOf(group)
    ?.record(body.memberId)?.subscription
  const subscription = leaves ? null : askedSubscription(body, stored)
  const current = leaves ? undefined : (subscription ?? stored)
  const needsId = body.memberId === '' && body.memberEpoch === specialEpochs.join
  const beat: ConsumerHeartbeat = {
    memberId: needsId ? newMemberId(context, 'consumer') : body.memberId,
    groupInstanceId: body.instanceId,
    memberEpoch: body.memberEpoch,
    clientId: exchange.clientId,
    clientHost: hostOf(caller),
    rackId: body.rackId,
    rebalanceTimeoutMs: body.rebalanceTimeoutMs,
    assignor: body.serverAssignor,
    owned: body.topicPartitions && ownedKeys(context, body.topicPartitions),
    subscription,
    topics: current
      ? yield* exchange.session.subscriptions.topicsOf(context, caller, current)
      : noTopics,
  }
  // Drop the heartbeat if the client has disconnected meanwhile. It could undo a later one on another connection.
  if (caller.closed && !leaves) return { errorCode: kafkaErrors.NOT_COORDINATOR }
  return (
    localCoordinator(context).keepAlive(group, beat) ??
    (yield* askCoordinator(context, (groups) => groups.consumerHeartbeat(group, beat)))
  )
}

/** Checks the feature level and the group of a member that joins, and the right to consume the topics that it names. */
function* refusalOfSender(
  context: Context,
  request: HeartbeatCall,
): Task<ConsumerReply | undefined> {
  const { group, body } = request
  if (body.memberEpoch === specialEpochs.join) {
    // Refresh the metadata, because clients do not retry after these refusals, and the topics may be new.
    yield* whileCoordinating(context, catchUp(context))
    if (!context.cluster.level.has(sizeLevel))
      return refused(
        'UNSUPPORTED_VERSION',
        `group.protocol=consumer needs feature level ${sizeLevel}; finish the upgrade of the cluster, or set group.protocol=classic`,
      )
    if (protocolOf(context, group) === 'native')
      return refused('GROUP_ID_NOT_FOUND', 'a native group has this name; choose another group.id')
  }
  for (const [at, name] of (body.subscribedTopicNames ?? []).entries()) {
    if (at > 0 && at % topicsPerTurn === 0) yield* sleep(0)
    const error = topicRefusal(context, request, 'consume', name)
    if (error?.code === 'QUORATE_PERMISSION')
      return refused('TOPIC_AUTHORIZATION_FAILED', error.message)
    if (error?.retriable) throw error
  }
  return undefined
}

/** Returns the whole subscription if the heartbeat has a part of it. An empty pattern removes the pattern. */
function askedSubscription(
  {
    memberEpoch,
    subscribedTopicNames: names,
    subscribedTopicRegex: pattern,
  }: HeartbeatCall['body'],
  stored: KafkaSubscription | undefined,
): KafkaSubscription | null {
  if (names === null && pattern === null) return null
  const before = (memberEpoch === specialEpochs.join ? undefined : stored) ?? noSubscription
  return {
    names: names === null ? before.names : [...new Set(names)].sort(),
    pattern: (pattern ?? before.pattern) || null,
  }
}

/** Leaves out the partitions that this cluster cannot have assigned. Those of deleted topics are kept. */
function ownedKeys(
  context: Context,
  topics: NonNullable<HeartbeatCall['body']['topicPartitions']>,
): Set<PartitionKey> {
  const keys = new Set<PartitionKey>()
  for (const { topicId: uuid, partitions } of topics) {
    const id = Number.parseInt(uuid.slice(16), 16)
    if (uuidOf(context, { id }) !== uuid) continue
    for (const partition of partitions)
      if (partition >= 0 && partition < keysPerTopic) keys.add(partitionKey(id, partition))
  }
  return keys
}

function failedHeartbeat(error: QuorateError): KafkaResponse<'ConsumerGroupHeartbeat'> {
  return error instanceof KafkaArgumentError
    ? { errorCode: error.kafkaCode, errorMessage: error.detail }
    : { errorCode: groupErrorOf(error), errorMessage: error.message }
}

/** Describes a group whose partitions belong to the consumer protocol. For any other, clients fall back to DescribeGroups. */
function describe(
  context: Context,
  request: KafkaCall<KafkaRequest<'ConsumerGroupDescribe'>>,
  groups: GroupDirectory,
): DescribedGroup {
  const [found, consumers] = [groups.describe(request.group), groups.consumersOf(request.group)]
  if (found?.groupType !== 'consumer' || consumers === undefined) {
    const errorMessage = 'no group with group.protocol=consumer has this name'
    return { errorCode: kafkaErrors.GROUP_ID_NOT_FOUND, errorMessage, members: [] }
  }
  const nameOf = visibleTopicNamer(context, request)
  const { epoch, isAssigned } = consumers.head
  const waiting = found.members
    .filter(({ isWaiting }) => isWaiting)
    .map((member) => ({
      ...member,
      instanceId: member.groupInstanceId,
      memberEpoch: 0,
      memberType: memberTypes.classic,
      subscribedTopicNames: [],
      assignment: { topicPartitions: [] },
      targetAssignment: { topicPartitions: [] },
    }))
  return {
    errorCode: NONE,
    groupState: consumers.state,
    groupEpoch: epoch,
    assignmentEpoch: isAssigned ? epoch : epoch - 1,
    assignorName: consumers.assignor,
    ...(request.body.includeAuthorizedOperations && {
      authorizedOperations: operationsOnGroup(context, request.caller, request.group),
    }),
    members: [
      ...consumers.records().map((record) => describeMember(context, request, record, nameOf)),
      ...waiting,
    ],
  }
}

/** Leaves out the topics that the caller may not describe. */
function describeMember(
  context: Context,
  request: KafkaCall,
  member: ConsumerMember,
  nameOf: TopicNamer,
): DescribedMember {
  const listed = (keys: Iterable<PartitionKey>): DescribedMember['assignment'] => ({
    topicPartitions: partitionsByTopic(keys).flatMap(([id, partitions]) => {
      const topicName = nameOf(id)
      return topicName === undefined
        ? []
        : { topicId: uuidOf(context, { id }), topicName, partitions }
    }),
  })
  const { memberId, rackId, clientId, clientHost, subscription } = member
  return {
    memberId,
    instanceId: member.groupInstanceId,
    rackId,
    memberEpoch: member.isAway ? specialEpochs.away : member.epoch,
    memberType: memberTypes.consumer,
    clientId,
    clientHost,
    subscribedTopicNames: subscription.names.filter((name) =>
      seesTopic(context, request, nativeNameOf(context, name)),
    ),
    subscribedTopicRegex: subscription.pattern,
    assignment: listed(member.assigned.keys()),
    targetAssignment: listed(member.target),
  }
}

export const consumerGroupAdapters = {
  ConsumerGroupHeartbeat: oneOperation({
    verb: 'kafka-heartbeat',
    serve: handleHeartbeat,
    failed: failedHeartbeat,
  }),

  *ConsumerGroupDescribe(exchange, body) {
    const groups = yield* serveEach(exchange, new Set(body.groupIds), function* (group) {
      const outcome = yield* attempt(
        exchange,
        'kafka-describe-group',
        { group, body },
        (context, request) =>
          askCoordinator(context, (directory) => describe(context, request, directory)),
      )
      if ('value' in outcome) return { ...outcome.value, groupId: group }
      return { groupId: group, errorCode: groupErrorOf(outcome.error), members: [] }
    })
    return { groups }
  },
} satisfies Partial<KafkaAdapters>
