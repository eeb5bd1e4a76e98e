// Serves Metadata and DescribeCluster, which tell Kafka clients which brokers exist and which of them leads each partition.
// Known topics are described from this node's copy of the metadata, even while the metadata log has no leader. That matters
// in a failover: clients find new leaders only through Metadata, and the failed node may also have led the metadata log.
// A topic is reported as unknown only after a linearizable read has confirmed that.

import { type ErrorCode, isLetterTopic, QuorateError, validTopicName } from '@quorate/protocol'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import { brokerEndpoints } from '../../doors/kafka/wire/cluster-messages.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata, TopicPartition } from '../../metadata/state.ts'
import { mapInSteps } from '../../scheduling/steps.ts'
import { all, deadlineIn, type Task, within } from '../../scheduling/task.ts'
import { parseAddress } from '../../text/address.ts'
import type { Authorizing } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import {
  adminDeadline,
  isMajorityUp,
  reachesMetadataQuorum,
  trySynchronize,
} from '../common/metadata.ts'
import { createOnProduce, mayCreate } from '../common/topic-lookup.ts'
import { awaitUsable } from '../topics/await-usable.ts'
import { membersOf } from '../topics/describe.ts'
import { operationsOnCluster, operationsOnTopic } from './authorized-operations.ts'
import { type KafkaCall, oneOperation, ready } from './operations.ts'
import type { KafkaAdapters } from './session.ts'
import { kafkaDefaults } from './topic-configs.ts'
import {
  findKafkaTopic,
  type KafkaTopicReference,
  kafkaNameOf,
  referencesOf,
  reservationOf,
  topicRefusal,
  uuidOf,
  visibleKafkaTopic,
} from './topic-names.ts'

type Context = Authorizing & Needs<'host' | 'metadataLog' | 'peers' | 'shares'>
type Request = KafkaCall<KafkaRequest<'Metadata'>>
type Response = KafkaResponse<'Metadata'>
type Broker = Response['brokers'][number]
type TopicRoute = Response['topics'][number]

/** The timeout for refreshing the metadata if the node can answer at least part of the request from its own copy. */
const briefReadMs = 250
/** The maximum number of topics that one request creates. The client asks again for the others. */
const createdAtOnce = 16
/**
 * How long a broker that has failed is still listed, which is about as long as Kafka takes to notice a failure.
 * The library @platformatic/kafka looks for a new coordinator only after it has failed to connect to the old one, and it
 * never tries a broker that is not listed.
 */
const failedBrokerListedMs = 10_000

function* handleMetadata(context: Context, request: Request): Task<Response> {
  const { exchange } = request
  const { topics: asked } = request.body
  const wantsAll = asked === null || (asked.length === 0 && exchange.version === 0)
  const topics = yield* wantsAll
    ? allRoutes(context, request)
    : routesOf(context, request, referencesOf(asked))
  // A node that is cut off disconnects the client, which would otherwise keep asking it instead of another broker.
  if (!reachesMetadataQuorum(context) && topics.length > 0 && !topics.some(hasLeader))
    exchange.dismiss('this node cannot reach a quorum, and knows no leader of the requested topics')
  return { ...clusterOf(context), topics, ...clusterOperations(context, request) }
}

function describeCluster(
  context: Context,
  request: KafkaCall<KafkaRequest<'DescribeCluster'>>,
): KafkaResponse<'DescribeCluster'> {
  const { brokers: listed, ...cluster } = clusterOf(context)
  if (request.body.endpointType !== brokerEndpoints) {
    const errorCode = kafkaErrors.MISMATCHED_ENDPOINT_TYPE
    const errorMessage = 'quorate has no separate controllers; connect with bootstrap.servers'
    return { ...cluster, errorCode, errorMessage, brokers: [] }
  }
  const shown = request.body.includeFencedBrokers
    ? brokersOf(context, context.cluster.nodeIds())
    : listed
  const brokers = shown.map(({ nodeId: brokerId, ...broker }) => {
    return { brokerId, ...broker, isFenced: !listed.some(({ nodeId }) => nodeId === brokerId) }
  })
  const operations = clusterOperations(context, request)
  return { ...cluster, errorCode: kafkaErrors.NONE, brokers, ...operations }
}

function clusterOperations(
  context: Context,
  { caller, body }: KafkaCall<{ readonly includeClusterAuthorizedOperations: boolean }>,
): Pick<Response, 'clusterAuthorizedOperations'> {
  if (!body.includeClusterAuthorizedOperations) return {}
  return { clusterAuthorizedOperations: operationsOnCluster(context, caller) }
}

function hasLeader({ partitions }: TopicRoute): boolean {
  return partitions.some(({ leaderId }) => leaderId !== -1)
}

function clusterOf(context: Context) {
  const { cluster } = context
  const nodes = cluster.nodeIds()
  const running = nodes.filter((node) => cluster.isUp(node))
  const isListed = (node: string): boolean =>
    cluster.isUp(node) || cluster.wasLostWithin(node, failedBrokerListedMs)
  return {
    clusterId: context.metadata().clusterId,
    controllerId: brokersOf(context, running)[0]?.nodeId ?? -1,
    // A node that is cut off from the metadata quorum lists all brokers. Those that it cannot reach may be healthy, and
    // clients forget any broker that is not listed.
    brokers: brokersOf(context, reachesMetadataQuorum(context) ? nodes.filter(isListed) : nodes),
  }
}

function brokersOf(context: Context, nodes: readonly string[]): Broker[] {
  return nodes.flatMap((node) => brokerOf(context, node) ?? []).sort((a, b) => a.nodeId - b.nodeId)
}

/** Returns a node as Kafka clients know it, or undefined if it does not serve them. The node may be down. */
export function brokerOf(context: Needs<'metadata'>, node: string): Broker | undefined {
  const { kafka, zone = null } = context.metadata().nodeById(node) ?? {}
  if (!kafka?.address) return undefined
  return { nodeId: kafka.brokerId, ...parseAddress(kafka.address), rack: zone }
}

function* allRoutes(context: Context, request: Request): Task<TopicRoute[]> {
  yield* readWithin(context, briefReadMs)
  const routes = mapInSteps(context.metadata().topics(), ({ id }) => {
    // Look the topic up again, because other work runs between the steps and may change or delete it.
    const topic = visibleKafkaTopic(context, request, id)
    return topic ? routeOf(context, request, topic) : []
  })
  return (yield* context.shares.unhurried(request.caller, routes)).flat()
}

function* routesOf(
  context: Context,
  request: Request,
  wanted: readonly KafkaTopicReference[],
): Task<TopicRoute[]> {
  const find = yield* topicFinder(context, request, wanted, request.body.allowAutoTopicCreation)
  const routes = mapInSteps(wanted, (asked): TopicRoute => {
    const found = find(asked)
    if (typeof found !== 'string') return routeOf(context, request, found)
    const errorCode = kafkaErrorOf(
      { code: found },
      {
        QUORATE_NO_LEADER: 'LEADER_NOT_AVAILABLE',
        ...('uuid' in asked && { QUORATE_UNKNOWN_TOPIC: 'UNKNOWN_TOPIC_ID' }),
      },
    )
    // Kafka gives an unknown UUID the name null. A Java consumer (4.4) with a pattern throws on that when one of its
    // topics is deleted, and never refreshes its metadata again.
    const topic = 'name' in asked ? asked : { name: '', topicId: asked.uuid }
    return { errorCode, ...topic, partitions: [] }
  })
  return yield* context.shares.paced(request.caller, routes)
}

/**
 * Refreshes the metadata if one of the topics is missing, and creates such topics if `create` is set. Returns a function
 * that authorizes and looks up one of the topics.
 */
export function* topicFinder(
  context: Context,
  request: KafkaCall,
  wanted: readonly KafkaTopicReference[],
  create: boolean,
): Task<(asked: KafkaTopicReference) => TopicMetadata | ErrorCode> {
  const isMissing = (asked: KafkaTopicReference): boolean => !findKafkaTopic(context, asked)
  const missing = wanted.filter(isMissing)
  const readMs = missing.length < wanted.length ? briefReadMs : limits.peerQuestionTimeoutMs
  const isCurrent = missing.length === 0 || (yield* readWithin(context, readMs))
  const names = missing.filter(isMissing).flatMap((asked) => ('name' in asked ? asked.name : []))
  const pending = isCurrent && create ? yield* createMissing(context, request, names) : undefined
  return (asked) => {
    const topic = findKafkaTopic(context, asked)
    const name = 'name' in asked ? asked.name : topic && kafkaNameOf(topic)
    const refusal =
      name === undefined ? undefined : topicRefusal(context, request, 'describe', name)
    const isUnknown = isCurrent && !pending?.has(name ?? '')
    return refusal?.code ?? topic ?? (isUnknown ? 'QUORATE_UNKNOWN_TOPIC' : 'QUORATE_NO_LEADER')
  }
}

/** Tries a linearizable read of the metadata, and returns true if it has succeeded. */
function* readWithin(context: Context, timeMs: number): Task<boolean> {
  const voters = context.metadata().state.metadataPlaces.voters.map(({ nodeId }) => nodeId)
  if (!isMajorityUp(context, voters)) return false
  const outcome = yield* within(timeMs, trySynchronize(context, (yield* deadlineIn(timeMs)).atMs))
  return outcome !== undefined && 'value' in outcome
}

/**
 * Creates topics if the node creates them automatically and the caller has the right. Returns the names of those that
 * were created or may yet be, which must not be reported as unknown.
 */
function* createMissing(
  context: Context,
  request: KafkaCall,
  names: readonly string[],
): Task<ReadonlySet<string>> {
  const checks = mapInSteps(names, (name) =>
    validTopicName(name) && !reservationOf(name) && mayCreate(context, request, name) ? name : [],
  )
  const allowed = (yield* context.shares.paced(request.caller, checks)).flat()
  const pending = new Set(allowed)
  function* create(name: string): Task {
    try {
      const { atMs } = yield* adminDeadline()
      const topic = yield* createOnProduce(context, request, name, atMs, kafkaDefaults)
      yield* awaitUsable(context, topic.id)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      if (!error.retriable && error.outcome !== 'unknown') pending.delete(name)
    }
  }
  yield* all(allowed.slice(0, createdAtOnce).map(create))
  return pending
}

function routeOf(context: Context, { caller, body }: Request, topic: TopicMetadata): TopicRoute {
  return {
    errorCode: kafkaErrors.NONE,
    name: kafkaNameOf(topic),
    topicId: uuidOf(context, topic),
    isInternal: isLetterTopic(topic.name),
    partitions: topic.partitions.map((places) => partitionRoute(context, topic.id, places)),
    topicAuthorizedOperations: body.includeTopicAuthorizedOperations
      ? operationsOnTopic(context, caller, topic.name)
      : undefined,
  }
}

function partitionRoute(
  context: Context,
  topicId: number,
  places: TopicPartition,
): TopicRoute['partitions'][number] {
  const { cluster } = context
  const { nodes } = context.metadata().state
  const isLive = (node: string): boolean => cluster.isUp(node) && !!nodes.get(node)?.kafka?.address
  const idsOf = (ids: readonly string[]): number[] =>
    ids.flatMap((node) => nodes.get(node)?.kafka?.brokerId ?? [])
  const members = membersOf(places).map(({ nodeId }) => nodeId)
  const { node: leader, term = -1 } =
    cluster.leaders.current({ topicId, partition: places.partition }) ?? {}
  // Report no leader if this node is cut off. It does not hear of elections, so the leader that it knows
  // is probably stale.
  const isCutOff = !isMajorityUp(context, members) && !reachesMetadataQuorum(context)
  const [leaderId = -1] = leader !== undefined && isLive(leader) && !isCutOff ? idsOf([leader]) : []
  return {
    errorCode: leaderId === -1 ? kafkaErrors.LEADER_NOT_AVAILABLE : kafkaErrors.NONE,
    partitionIndex: places.partition,
    leaderId,
    // The leader epoch is the Raft term, or -1 if that term has no known leader. Such a term may come from an isolated
    // candidate and exceed the real leader's. Clients would then ignore the real leader because of its lower epoch.
    leaderEpoch: leader === undefined ? -1 : term,
    replicaNodes: idsOf(members),
    isrNodes: idsOf(members.filter(isLive)),
    offlineReplicas: idsOf(members.filter((node) => !isLive(node))),
  }
}

/** Closes the connection, which makes the client ask another broker. A Metadata response has no top-level error code. */
function disconnect(error: QuorateError): never {
  throw error
}

export const metadataAdapters = {
  Metadata: oneOperation({ verb: 'kafka-metadata', serve: handleMetadata, failed: disconnect }),

  DescribeCluster: oneOperation({
    verb: 'kafka-metadata',
    serve: (context, request) => ready(describeCluster(context, request)),
    failed: disconnect,
  }),
} satisfies Partial<KafkaAdapters>
