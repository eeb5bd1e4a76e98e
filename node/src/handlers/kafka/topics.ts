// Creates, describes, alters, grows and deletes topics, and deletes records, for Kafka clients. A client may send its next
// request to any broker, so a creation or deletion waits, up to a timeout, until every running node has applied it.
// Each topic of a request is a separate operation, which succeeds or fails by itself. The timeouts in these requests are
// ignored, because the operations have their own.

import { isLetterTopic, QuorateError } from '@quorate/protocol'
import { groupBy, type RequestOf, type TopicUse } from '@quorate/protocol/private'
import {
  KafkaArgumentError,
  type KafkaTranslations,
  kafkaErrorOf,
  kafkaErrors,
} from '../../api/kafka-errors.ts'
import { type AnyRequest, type CallResult, invalidRequest } from '../../api/request.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { limits } from '../../limits/limits.ts'
import { defaultReplicas } from '../../metadata/execute-nodes.ts'
import {
  growthRefusal,
  nodeShortage,
  replicasProblem,
  topicShapeProblem,
} from '../../metadata/execute-topics.ts'
import { type TopicMetadata, wantedReplicas } from '../../metadata/state.ts'
import { isSameConfig, topicConfig } from '../../metadata/topic-config.ts'
import { required } from '../../observe/invariants.ts'
import type { OffsetsAnswer } from '../../partition/reading/positions.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { counted } from '../../text/units.ts'
import type { Authorizing } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { applyChange, catchUpMethod, synchronize } from '../common/metadata.ts'
import { callAll } from '../common/peer-calls.ts'
import { checkDeadLetterVerb, missingTopic } from '../common/topic-lookup.ts'
import { awaitUsable } from '../topics/await-usable.ts'
import { deleteAndWait } from '../topics/delete.ts'
import { checkGrowth, grow, growthRisks } from '../topics/grow.ts'
import { topicFinder } from './metadata.ts'
import { attempt, type KafkaCall, ready, serveEach } from './operations.ts'
import type { KafkaAdapters, SessionExchange } from './session.ts'
import {
  configChange,
  configOf,
  configOperations,
  describedBroker,
  describedConfigs,
  type KafkaConfigChange,
  type KafkaConfigEntry,
  kafkaDefaults,
  resetOfAll,
} from './topic-configs.ts'
import {
  findKafkaTopic,
  type KafkaTopicReference,
  kafkaNameOf,
  referencesOf,
  reservationOf,
  topicRefusal,
  uuidOf,
} from './topic-names.ts'

type Context = Authorizing &
  Needs<'host' | 'metadataLog' | 'peers' | 'replicas' | 'held' | 'plan' | 'shares'>
/** The operation for one item of a request. With `dryRun`, it only validates. */
type ItemCall<Item> = KafkaCall<Item & { readonly dryRun: boolean }>
type NewTopic = KafkaRequest<'CreateTopics'>['topics'][number]

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

interface AlteredResource extends Resource {
  readonly configs: readonly KafkaConfigChange[]
}

const resourceTypes = { topic: 2, broker: 4 }
const repeatedTopic = 'the topic is named more than once'

/** Returns one item for each key, and says whether the key occurs more than once. */
function distinct<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): (Item & { isRepeated: boolean })[] {
  return [...groupBy(items, keyOf).values()].map((same) => ({
    ...required(same[0], 'a key has an item'),
    isRepeated: same.length > 1,
  }))
}

function resourceKey({ resourceType, resourceName }: Resource): string {
  return `${resourceType} ${resourceName}`
}

function refused(detail: string): CallResult<never> {
  return { error: invalidRequest(detail) }
}

function statusOf(
  outcome: CallResult<unknown>,
  overrides?: KafkaTranslations,
): { errorCode: number; errorMessage: string | null } {
  if ('value' in outcome) return { errorCode: kafkaErrors.NONE, errorMessage: null }
  const { error } = outcome
  // QUORATE_NO_LEADER means that the metadata log has no leader. Kafka reports a missing controller as a timeout.
  const usual = kafkaErrorOf(error, { QUORATE_NO_LEADER: 'REQUEST_TIMED_OUT', ...overrides })
  return {
    errorCode: error instanceof KafkaArgumentError ? error.kafkaCode : usual,
    errorMessage: error.message,
  }
}

/** Authorizes the request, and returns its topic as of a linearizable read, or undefined if there is none. */
function* lookUp(
  context: Context,
  request: AnyRequest,
  use: TopicUse,
): Task<TopicMetadata | undefined> {
  // Refresh the metadata before authorizing. The rights needed for a name such as `__dlq.billing` depend on whether a
  // real topic has that name.
  yield* synchronize(context)
  const refusal = topicRefusal(context, request, use, request.topic)
  if (refusal !== undefined) throw refusal
  return findKafkaTopic(context, { name: request.topic })
}

function* existingTopic(context: Context, request: AnyRequest, use: TopicUse): Task<TopicMetadata> {
  const topic = yield* lookUp(context, request, use)
  if (topic === undefined) throw missingTopic(request.topic)
  return topic
}

function* handleCreate(
  context: Context,
  request: ItemCall<NewTopic>,
): Task<Partial<KafkaResponse<'CreateTopics'>['topics'][number]>> {
  const { topic: name, body } = request
  if (yield* lookUp(context, request, 'create'))
    throw new QuorateError('QUORATE_TOPIC_EXISTS', name)
  const reservation = reservationOf(name)
  if (reservation) throw new QuorateError('QUORATE_INVALID_TOPIC', `${name}; ${reservation}`)
  const shape = shapeOf(context, body)
  const { level } = context.metadata().state
  const { after, request: options } = configChange(topicConfig(kafkaDefaults), body.configs, level)
  const described = {
    numPartitions: shape.partitions,
    replicationFactor: shape.replicas,
    configs: describedConfigs(after, shape.replicas).map((entry) => configOf(entry)),
  }
  if (body.dryRun) return described
  const topic = { name, ...shape, ...options, config: { ...kafkaDefaults, ...options.config } }
  const reply = yield* applyChange(context, { kind: 'create-topic', ...topic })
  const id = required(reply.topicId, 'a creation reports the id of its topic')
  yield* awaitUsable(context, id)
  return { ...described, topicId: uuidOf(context, { id }) }
}

/** Returns the numbers of partitions and replicas of a new topic, or throws if the cluster cannot provide them. */
function shapeOf(
  context: Context,
  { assignments, numPartitions, replicationFactor }: NewTopic,
): { partitions: number; replicas: number } {
  if (assignments.length > 0) {
    const detail =
      'quorate places replicas itself; give the number of partitions and a replication factor instead of an assignment'
    throw new KafkaArgumentError('INVALID_REPLICA_ASSIGNMENT', detail)
  }
  const { state } = context.metadata()
  const partitions = numPartitions === -1 ? limits.autoCreatePartitions : numPartitions
  // Two replicas survive one failure in Kafka, but none under Raft. Three give what the client has asked for.
  const isRaised = replicationFactor === 2 && nodeShortage(state, 3) === undefined
  const replicas =
    replicationFactor === -1 ? defaultReplicas(state) : isRaised ? 3 : replicationFactor
  const shortage = nodeShortage(state, replicas)
  if (shortage !== undefined) throw new QuorateError('QUORATE_NOT_ENOUGH_NODES', shortage)
  const problem = topicShapeProblem(state, replicas, partitions)
  if (problem === undefined) return { partitions, replicas }
  throw new KafkaArgumentError(
    replicasProblem(replicas) ? 'INVALID_REPLICATION_FACTOR' : 'INVALID_PARTITIONS',
    problem,
  )
}

function* deleteTopic(
  exchange: SessionExchange,
  asked: KafkaTopicReference,
): Task<KafkaResponse<'DeleteTopics'>['responses'][number]> {
  const uuid = 'uuid' in asked ? asked.uuid : undefined
  const name =
    'name' in asked
      ? { value: asked.name }
      : yield* attempt(exchange, 'kafka-metadata', { body: asked }, nameOf)
  const outcome =
    'error' in name
      ? name
      : yield* attempt(
          exchange,
          'kafka-delete-topic',
          { topic: name.value, body: uuid },
          handleDelete,
        )
  return {
    name: 'value' in name ? name.value : null,
    topicId: 'value' in outcome ? outcome.value : uuid,
    ...statusOf(outcome, uuid === undefined ? {} : { QUORATE_UNKNOWN_TOPIC: 'UNKNOWN_TOPIC_ID' }),
  }
}

/** Looks up the name of a topic that is given by its UUID, so that the audit log shows that name. */
function* nameOf(context: Context, request: KafkaCall<KafkaTopicReference>): Task<string> {
  const find = yield* topicFinder(context, request, [request.body], false)
  const found = find(request.body)
  if (typeof found === 'string') throw new QuorateError(found)
  return kafkaNameOf(found)
}

/** Deletes a topic and returns its UUID. If the request has a UUID as its body, the topic must have that one. */
function* handleDelete(context: Context, request: KafkaCall<string | undefined>): Task<string> {
  const topic = yield* existingTopic(context, request, 'delete')
  const uuid = uuidOf(context, topic)
  if (uuid !== (request.body ?? uuid)) throw missingTopic(request.topic)
  if (isLetterTopic(topic.name)) checkDeadLetterVerb(context, 'delete', topic.name)
  yield* deleteAndWait(context, { name: topic.name, topicId: topic.id })
  yield* callAll(context, catchUpMethod, {})
  return uuid
}

/** Returns the partition's earliest offset after the deletion. */
function* handleDeleteRecords(
  context: Context,
  request: KafkaCall<RequestOf<'kafka-delete-records'>>,
): Task<number> {
  const { partition, below } = request.body
  const { id: topicId, name, config, partitions } = yield* existingTopic(context, request, 'delete')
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

/** Serves AlterConfigs and IncrementalAlterConfigs. `resets` are applied to each topic before its own changes. */
function* alterAll(
  exchange: SessionExchange,
  request: { readonly resources: readonly AlteredResource[]; readonly validateOnly: boolean },
  resets: readonly KafkaConfigChange[],
): Task<KafkaResponse<'AlterConfigs'>> {
  const wanted = distinct(request.resources, resourceKey)
  const responses = yield* serveEach(exchange, wanted, function* (resource) {
    const { resourceType, resourceName: topic, configs } = resource
    const problem = resource.isRepeated ? repeatedTopic : alterProblem(resource)
    const body = { changes: [...resets, ...configs], dryRun: request.validateOnly }
    const outcome = problem
      ? refused(problem)
      : yield* attempt(exchange, 'kafka-alter-configs', { topic, body }, handleAlter)
    return { resourceType, resourceName: topic, ...statusOf(outcome) }
  })
  return { responses }
}

function alterProblem({ resourceType, configs }: AlteredResource): string | undefined {
  if (resourceType !== resourceTypes.topic)
    return 'only the options of topics can be changed; a node takes its settings from its flags'
  const names = new Set<string>()
  for (const { name, configOperation = configOperations.set } of configs) {
    if (!Object.values(configOperations).includes(configOperation))
      return `the config operation ${configOperation} is unknown; use 0 to 3`
    if (names.has(name)) return 'an option is named more than once'
    names.add(name)
  }
  return undefined
}

function* handleAlter(
  context: Context,
  request: ItemCall<{ readonly changes: readonly KafkaConfigChange[] }>,
): Task {
  const { changes, dryRun } = request.body
  const { name, config: before } = yield* existingTopic(context, request, 'configure')
  const { after, request: options } = configChange(before, changes, context.metadata().state.level)
  // Write nothing to the metadata log if no option changes. MirrorMaker resends every topic's options periodically.
  if (dryRun || isSameConfig(before, after)) return
  yield* applyChange(context, { kind: 'alter-topic', name, ...options })
  // The client's next batch may depend on the change, and may go to any broker.
  yield* callAll(context, catchUpMethod, {})
}

function* handleGrow(
  context: Context,
  request: ItemCall<KafkaRequest<'CreatePartitions'>['topics'][number]>,
): Task {
  const { count, assignments, dryRun } = request.body
  const topic = yield* existingTopic(context, request, 'grow')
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
  if (assignments?.length)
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

function* entriesOf(
  exchange: SessionExchange,
  body: Resource,
): Task<CallResult<readonly KafkaConfigEntry[]>> {
  const { resourceType: type, resourceName: name } = body
  if (type === resourceTypes.topic)
    return yield* attempt(exchange, 'kafka-topic-configs', { topic: name, body }, topicConfigs)
  if (type === resourceTypes.broker)
    return yield* attempt(exchange, 'kafka-broker-configs', { body }, (context) =>
      ready(brokerConfigs(context, name)),
    )
  return refused(`quorate describes only topics and brokers, not resources of type ${type}`)
}

function* topicConfigs(context: Context, request: KafkaCall): Task<KafkaConfigEntry[]> {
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

export const topicAdapters = {
  *CreateTopics(exchange, request) {
    const wanted = distinct(request.topics, ({ name }) => name)
    // Limit the number of topics, to bound the size of the response. With `validateOnly`, any number of topics could
    // succeed, and each result lists all options of its topic.
    if (wanted.length > limits.topicsMax) {
      const status = statusOf(refused(`a request can create at most ${limits.topicsMax} topics`))
      return { topics: wanted.map(({ name }) => ({ name, ...status, configs: [] })) }
    }
    const topics = yield* serveEach(exchange, wanted, function* (topic) {
      const { name } = topic
      const body = { ...topic, dryRun: request.validateOnly }
      const outcome = topic.isRepeated
        ? refused(repeatedTopic)
        : yield* attempt(exchange, 'kafka-create-topic', { topic: name, body }, handleCreate)
      return { name, configs: [], ...statusOf(outcome), ...('value' in outcome && outcome.value) }
    })
    return { topics }
  },

  *CreatePartitions(exchange, { topics, validateOnly: dryRun }) {
    const wanted = distinct(topics, ({ name }) => name)
    const results = yield* serveEach(exchange, wanted, function* (topic) {
      const asked = { topic: topic.name, body: { ...topic, dryRun } }
      const outcome = topic.isRepeated
        ? refused(repeatedTopic)
        : yield* attempt(exchange, 'kafka-create-partitions', asked, handleGrow)
      return { name: topic.name, ...statusOf(outcome) }
    })
    return { results }
  },

  *DeleteTopics(exchange, request) {
    const named = [...new Set(request.topicNames)].map((name) => ({ name }))
    const wanted = [...named, ...referencesOf(request.topics)]
    return {
      responses: yield* serveEach(exchange, wanted, (asked) => deleteTopic(exchange, asked)),
    }
  },

  *DeleteRecords(exchange, request) {
    const topics = yield* serveEach(exchange, request.topics, function* (topic) {
      const partitions = yield* serveEach(exchange, topic.partitions, function* (each) {
        const below = each.offset === -1 ? ('latest' as const) : each.offset
        const asked = { topic: topic.name, body: { partition: each.partitionIndex, below } }
        const outcome = yield* attempt(exchange, 'kafka-delete-records', asked, handleDeleteRecords)
        const lowWatermark = 'value' in outcome ? outcome.value : -1
        return { partitionIndex: each.partitionIndex, lowWatermark, ...statusOf(outcome) }
      })
      return { name: topic.name, partitions }
    })
    return { topics }
  },

  *DescribeConfigs(exchange, request) {
    const resources = distinct(request.resources, resourceKey)
    const results = yield* serveEach(exchange, resources, function* (resource) {
      const { resourceType, resourceName } = resource
      const outcome = yield* entriesOf(exchange, resource)
      // A resource that is named more than once is answered once, with all its options.
      const keys = new Set(resource.isRepeated ? [] : resource.configurationKeys)
      const readOnly = resourceType === resourceTypes.broker
      const configs = ('value' in outcome ? outcome.value : [])
        .filter(({ name }) => keys.size === 0 || keys.has(name))
        .map((entry) => ({ ...configOf(entry, request.includeSynonyms), readOnly }))
      return { resourceType, resourceName, configs, ...statusOf(outcome) }
    })
    return { results }
  },

  AlterConfigs: (exchange, request) => alterAll(exchange, request, resetOfAll),
  IncrementalAlterConfigs: (exchange, request) => alterAll(exchange, request, []),
} satisfies Partial<KafkaAdapters>
