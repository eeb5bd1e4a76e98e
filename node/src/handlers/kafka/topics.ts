// Creates, describes, alters, grows and deletes topics, and deletes records, for Kafka clients. A client may send its next
// request to any broker, so a creation or deletion waits, up to a timeout, until every running node has applied it.

import { isLetterTopic, QuorateError } from '@quorate/protocol'
import { type KafkaConfigEntry, topicOption, topicOptionList } from '@quorate/protocol/private'
import { KafkaArgumentError } from '../../api/kafka-errors.ts'
import { type AnyRequest, type ApiRequest, invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { defaultReplicas } from '../../metadata/execute-nodes.ts'
import {
  growthRefusal,
  nodeShortage,
  replicasProblem,
  topicShapeProblem,
} from '../../metadata/execute-topics.ts'
import { type TopicMetadata, wantedReplicas } from '../../metadata/state.ts'
import { alteredConfig, topicConfig } from '../../metadata/topic-config.ts'
import { required } from '../../observe/invariants.ts'
import type { OffsetsAnswer } from '../../partition/reading/positions.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { counted } from '../../text/units.ts'
import type { Authorizing } from '../common/authorize.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { applyChange, catchUpMethod, synchronize } from '../common/metadata.ts'
import { callAll } from '../common/peer-calls.ts'
import { checkDeadLetterVerb, missingTopic } from '../common/topic-lookup.ts'
import { awaitUsable } from '../topics/await-usable.ts'
import { deleteAndWait } from '../topics/delete.ts'
import { checkGrowth, grow, growthRisks } from '../topics/grow.ts'
import {
  changedOptions,
  describedBroker,
  describedConfigs,
  kafkaDefaults,
  resetOfAll,
} from './topic-configs.ts'
import { findKafkaTopic, isReservedName, topicRefusal, uuidOf } from './topic-names.ts'

type Context = Authorizing & Needs<'host' | 'metadataLog' | 'peers' | 'replicas' | 'held' | 'plan'>

/** Authorizes the request, and returns its topic as of a linearizable read, or undefined if there is none. */
function* lookUp(
  context: Context,
  request: AnyRequest,
  use: 'describe' | 'manage',
): Task<TopicMetadata | undefined> {
  // Refresh the metadata before authorizing. The rights needed for a name such as `__dlq.billing` depend on whether a
  // real topic has that name.
  yield* synchronize(context)
  const refusal = topicRefusal(context, request, use, request.topic)
  if (refusal !== undefined) throw refusal
  return findKafkaTopic(context, { name: request.topic })
}

function* existingTopic(
  context: Context,
  request: AnyRequest,
  use: 'describe' | 'manage',
): Task<TopicMetadata> {
  const topic = yield* lookUp(context, request, use)
  if (topic === undefined) throw missingTopic(request.topic)
  return topic
}

function* handleCreate(
  context: Context,
  request: ApiRequest<'kafka-create-topic'>,
): ReplyTask<'kafka-create-topic'> {
  const { topic: name, body } = request
  if (yield* lookUp(context, request, 'manage'))
    throw new QuorateError('QUORATE_TOPIC_EXISTS', name)
  if (isReservedName(name))
    throw new QuorateError(
      'QUORATE_INVALID_TOPIC',
      `${name}; names that begin with "__dlq." are reserved for dead-letter queues`,
    )
  const shape = shapeOf(context, body)
  const config = topicConfig({ ...kafkaDefaults, ...changedOptions({}, body.changes) })
  const described = { ...shape, configs: describedConfigs(config, shape.replicas) }
  if (body.dryRun) return { ...described, uuid: undefined }
  const reply = yield* applyChange(context, { kind: 'create-topic', name, ...shape, config })
  const id = required(reply.topicId, 'a creation reports the id of its topic')
  yield* awaitUsable(context, id)
  return { ...described, uuid: uuidOf(context, { id }) }
}

/** Returns the numbers of partitions and replicas of a new topic, or throws if the cluster cannot provide them. */
function shapeOf(
  context: Context,
  body: ApiRequest<'kafka-create-topic'>['body'],
): { partitions: number; replicas: number } {
  if (body.isPlacedManually) {
    const detail =
      'quorate places replicas itself; give the number of partitions and a replication factor instead of an assignment'
    throw new KafkaArgumentError('INVALID_REPLICA_ASSIGNMENT', detail)
  }
  const { state } = context.metadata()
  const partitions = body.partitions === -1 ? limits.autoCreatePartitions : body.partitions
  const replicas = body.replicas === -1 ? defaultReplicas(context.metadata().state) : body.replicas
  const shortage = nodeShortage(state, replicas)
  if (shortage !== undefined) throw new QuorateError('QUORATE_NOT_ENOUGH_NODES', shortage)
  const problem = topicShapeProblem(state, replicas, partitions)
  if (problem === undefined) return { partitions, replicas }
  throw new KafkaArgumentError(
    replicasProblem(replicas) ? 'INVALID_REPLICATION_FACTOR' : 'INVALID_PARTITIONS',
    problem,
  )
}

function* handleDelete(
  context: Context,
  request: ApiRequest<'kafka-delete-topic'>,
): ReplyTask<'kafka-delete-topic'> {
  const topic = yield* existingTopic(context, request, 'manage')
  const uuid = uuidOf(context, topic)
  if (uuid !== (request.body.uuid ?? uuid)) throw missingTopic(request.topic)
  if (isLetterTopic(topic.name)) checkDeadLetterVerb(context, 'delete', topic.name)
  yield* deleteAndWait(context, { name: topic.name, topicId: topic.id })
  yield* callAll(context, catchUpMethod, {})
  return { uuid }
}

function* handleDeleteRecords(
  context: Context,
  request: ApiRequest<'kafka-delete-records'>,
): ReplyTask<'kafka-delete-records'> {
  const { partition, below } = request.body
  const { id: topicId, name, config, partitions } = yield* existingTopic(context, request, 'manage')
  if (partitions[partition] === undefined) throw missingTopic(`${name}/${partition}`)
  if (isLetterTopic(name)) throw new QuorateError('QUORATE_INVALID_TOPIC', `${name} is read-only`)
  if (config.cleanupPolicy === 'compact')
    throw new KafkaArgumentError(
      'POLICY_VIOLATION',
      `the cleanup.policy of ${name} does not include delete`,
    )
  const answer = yield* waitFor<OffsetsAnswer>((respond) => {
    const replica = context.replicas.get({ topicId, partition })
    if (!replica?.send({ type: 'delete-records', below, respond }))
      respond({ error: 'QUORATE_NOT_LEADER' })
  })
  if ('error' in answer) throw new QuorateError(answer.error)
  return answer.offset
}

function* handleAlter(
  context: Context,
  request: ApiRequest<'kafka-alter-configs'>,
): ReplyTask<'kafka-alter-configs'> {
  const { changes, resetsOthers, dryRun } = request.body
  const { name, config: before } = yield* existingTopic(context, request, 'manage')
  const config = changedOptions(before, resetsOthers ? [...resetOfAll, ...changes] : changes)
  const after = alteredConfig(before, config)
  // Write nothing to the metadata log if no option changes. MirrorMaker resends every topic's options periodically.
  const isSame = topicOptionList.every(
    (each) => topicOption(before, each.name) === topicOption(after, each.name),
  )
  if (!dryRun && !isSame) yield* applyChange(context, { kind: 'alter-topic', name, config })
}

function* handleGrow(
  context: Context,
  request: ApiRequest<'kafka-create-partitions'>,
): ReplyTask<'kafka-create-partitions'> {
  const { partitions: count, isPlacedManually, dryRun } = request.body
  const topic = yield* existingTopic(context, request, 'manage')
  const { name } = topic
  const refusal = growthRefusal(context.metadata().state, topic, count)
  if (refusal?.code === 'QUORATE_INVALID_ARGUMENT')
    throw new KafkaArgumentError('INVALID_PARTITIONS', refusal.detail)
  checkGrowth(context, topic, count)
  if (count === topic.partitions.length)
    throw new KafkaArgumentError(
      'INVALID_PARTITIONS',
      `${name} already has ${counted(count, 'partition')}`,
    )
  if (isPlacedManually)
    throw new KafkaArgumentError(
      'INVALID_REPLICA_ASSIGNMENT',
      'quorate places replicas itself; leave the assignment out',
    )
  // CreatePartitions cannot ask for confirmation or be forced, so refuse it if it could harm native clients.
  const isOrdered = [...context.metadata().groupsOfTopic(topic.id)].some(
    ({ protocol, orderBy }) => protocol !== 'kafka' && orderBy !== 'none',
  )
  const risks = yield* growthRisks(context, topic)
  const force = risks.length > 0 ? ' --force' : ''
  if (isOrdered)
    risks.unshift(
      `a native group consumes ${name} in order, and a key's new records could overtake its old ones`,
    )
  if (risks.length > 0)
    throw new KafkaArgumentError(
      'POLICY_VIOLATION',
      `${risks.join('; ')}; to add the partitions anyway, run: quorate topic alter ${name} --partitions ${count}${force}`,
    )
  if (!dryRun) yield* grow(context, topic, count)
}

function* handleTopicConfigs(
  context: Context,
  request: ApiRequest<'kafka-topic-configs'>,
): ReplyTask<'kafka-topic-configs'> {
  const topic = yield* existingTopic(context, request, 'describe')
  return describedConfigs(topic.config, wantedReplicas(topic))
}

function brokerConfigs(context: Context, broker: string): KafkaConfigEntry[] {
  // The empty name asks for Kafka's dynamic cluster-wide settings, of which quorate has none.
  if (broker === '') return []
  const nodes = context.metadata().nodes()
  if (!nodes.some(({ kafka }) => kafka?.brokerId.toString() === broker))
    throw invalidRequest('there is no broker with this id')
  return describedBroker(Number(broker), defaultReplicas(context.metadata().state), context.cluster)
}

export const kafkaTopicsModule = handlerModule({
  'kafka-create-topic': handleCreate,
  'kafka-delete-topic': handleDelete,
  'kafka-delete-records': handleDeleteRecords,
  'kafka-alter-configs': handleAlter,
  'kafka-create-partitions': handleGrow,
  'kafka-topic-configs': handleTopicConfigs,
  'kafka-broker-configs'(context, { body, respond }): undefined {
    respond(brokerConfigs(context, body.broker))
  },
})
