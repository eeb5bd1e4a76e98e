// Defines the requests that nodes send to the metadata leader, and turns each into a command for the log. A
// request states what is wanted ("six partitions, three replicas"). The command contains the decision: which
// replica goes on which node, and with which id.

import { QuorateError, validTopicName } from '@quorate/protocol'
import {
  levelOfOptions,
  s,
  type ValueOf,
  validated,
  withoutDataLoss,
} from '@quorate/protocol/private'
import {
  accessLevel,
  backlogLevel,
  backupTimeLevel,
  firstLevel,
  groupsLevel,
  heldLevel,
  kafkaLevel,
  sizeLevel,
  zonesLevel,
} from '../limits/level.ts'
import { limits } from '../limits/limits.ts'
import { required } from '../observe/invariants.ts'
import {
  type AlterTopic,
  accessSchemas,
  backupTimeSchema,
  type ChangeReplicas,
  type CloseTopic,
  type CreateTopic,
  type DeleteTopic,
  degradeSchema,
  type GrowTopic,
  groupSchemas,
  isGroupCommand,
  kafkaAddressSchema,
  kafkaGroupSchemas,
  type MetadataCommand,
  markSchema,
  rebalancingSchema,
  textUpTo,
  withKind,
  zoneSchema,
} from './commands.ts'
import { metadataPlaceOf, replicaCountOf, stayingNodes } from './execute-nodes.ts'
import { changeProblem, placeOn } from './execute-places.ts'
import { growthRefusal, nodeShortage, topicShapeProblem, topicToDelete } from './execute-topics.ts'
import { kafkaTopicShape } from './kafka-groups.ts'
import { kafkaOptionChangesSchema } from './kafka-topic-configs.ts'
import { letterTopicOf, letterTopicShape } from './letter-topics.ts'
import type { MetadataMachine } from './machine.ts'
import { placeReplicas } from './placement.ts'
import { fromReleasedRequest, toReleasedRequest } from './released-forms.ts'
import { type MetadataState, wantedReplicas } from './state.ts'
import { alteredConfig, topicConfig, topicOptionsSchema } from './topic-config.ts'
import { Topology } from './topology.ts'
import { loadByNode } from './views.ts'

const text = textUpTo(300)
const shard = { topicId: s.count, partition: s.count }
const ids = s.list(s.count, 64)
const nodes = s.list(text, 64)
const node = { nodeId: text, incarnation: text }
/** The options that a Kafka client sets or deletes. They are applied after `config`, and need feature level 8. */
const kafkaOptions = s.optional(kafkaOptionChangesSchema)

const createRequest = withKind('create-topic', {
  name: text,
  partitions: s.count,
  replicas: s.count,
  config: topicOptionsSchema,
  kafkaOptions,
})

/** A request to alter a topic. `config` contains only the options to change. */
const alterRequest = withKind('alter-topic', {
  name: text,
  replicas: s.optionalOrUndefined(s.count),
  config: topicOptionsSchema,
  kafkaOptions,
  /** Skips the changes that can delete data. Needs feature level 7. */
  keepData: s.optionalOrUndefined(s.oneOf(true)),
})

const growRequest = withKind('grow-topic', {
  topicId: s.count,
  partitions: s.count,
  restores: s.count,
})

const deleteRequest = withKind('delete-topic', {
  name: text,
  /** The id that the topic must have. If it is absent, any topic with this name is deleted. */
  topicId: s.optionalOrUndefined(s.count),
  /**
   * Deletes the topic without waiting for its transactions, because it has finished closing or an operator has
   * forced the deletion. Needs feature level 4.
   */
  atOnce: s.optionalOrUndefined(s.oneOf(true)),
})

/** A request to place a partition's replicas on `nodes`. The first node is the preferred leader. */
const replicasRequest = withKind(['change-replicas', 'resize-partition'], { ...shard, nodes })

/** All metadata requests. commands.ts explains each kind. A request lacks the fields that the leader decides. */
const requestSchema = s.tagged('kind', [
  ...groupSchemas,
  ...kafkaGroupSchemas,
  ...accessSchemas,
  markSchema,
  degradeSchema,
  backupTimeSchema,
  rebalancingSchema,
  zoneSchema,
  kafkaAddressSchema,
  createRequest,
  alterRequest,
  growRequest,
  deleteRequest,
  replicasRequest,
  // `groupId` identifies the group record whose topic produced the group's first dead letter.
  withKind('create-letter-topic', { groupId: s.count }),
  withKind('create-kafka-topic', {}),
  withKind('register-node', { ...node, address: text, httpAddress: text }),
  withKind('set-address', { nodeId: text, address: text, httpAddress: text }),
  withKind('add-node', { ...node, address: text }),
  withKind('replace-node', { ...node, address: text }),
  withKind('remove-node', { nodeId: text }),
  withKind('forget-node', { nodeId: text }),
  withKind('replicas-changed', { ...shard, voters: ids, learners: ids, changedIndex: s.count }),
  withKind('replace-replica', { ...shard, nodeId: text, replicaId: s.count }),
  withKind('set-metadata-voters', { voters: nodes, learners: nodes }),
  withKind('confirm-drop', { nodeId: text, topicId: s.count, replicaId: s.optional(s.count) }),
  withKind('allocate-producer-ids', { nodeId: text, count: s.count }),
  withKind('set-level', {
    level: s.count,
    prepared: s.list(s.strict(node), limits.nodesMax),
  }),
])

export type MetadataRequest = ValueOf<typeof requestSchema>
export type CreateTopicRequest = ValueOf<typeof createRequest>
export type ChangeReplicasRequest = ValueOf<typeof replicasRequest>
export type AlterTopicRequest = ValueOf<typeof alterRequest>
export type DeleteTopicRequest = ValueOf<typeof deleteRequest>

/** Returns the value that is sent as JSON to the leader's node, where `parseMetadataRequest` reads it. */
export function encodeMetadataRequest(request: MetadataRequest): object {
  return 'config' in request ? toReleasedRequest(request) : request
}

/** Parses a request that a peer has sent. Throws QUORATE_INVALID_REQUEST. */
export function parseMetadataRequest(value: unknown): MetadataRequest {
  return validated(requestSchema, fromReleasedRequest(value), 'the request')
}

/** Returns the feature level that the cluster needs before the request may be proposed. */
export function levelOfRequest(request: MetadataRequest): number {
  if ('kafkaOptions' in request) return sizeLevel
  switch (request.kind) {
    case 'create-topic':
      return levelOfOptions(request.config)
    case 'alter-topic':
      return Math.max(groupsLevel, levelOfOptions(request.config))
    case 'mark-deciding':
    case 'create-letter-topic':
      return heldLevel
    case 'grow-topic':
    case 'create-kafka-topic':
    case 'set-kafka-address':
    case 'register-kafka-group':
    case 'unregister-kafka-group':
      return kafkaLevel
    case 'degrade':
      return backlogLevel
    case 'set-user':
    case 'remove-user':
    case 'set-lock':
      return accessLevel
    case 'set-default-quota':
    case 'alter-users':
      return sizeLevel
    case 'set-zone':
      return zonesLevel
    case 'set-backup-time':
      return backupTimeLevel
    default:
      return isGroupCommand(request) ? groupsLevel : firstLevel
  }
}

/**
 * Returns the command to append for a request. `machine` must have applied every command in the leader's log, because
 * new replica ids continue from its counter. Throws a QuorateError if no valid command can be built. All other refusals
 * are decided by `apply`.
 *
 * The replicas of new partitions are placed on nodes that are down only if too few nodes are up.
 */
export function commandFor(
  request: MetadataRequest,
  { state }: MetadataMachine,
  isUp: (nodeId: string) => boolean = () => true,
): MetadataCommand {
  const level = levelOfRequest(request)
  if (state.level < level) {
    const detail = `${request.kind} needs feature level ${level}, and is refused until every node is upgraded`
    throw new QuorateError('QUORATE_UNSUPPORTED', detail)
  }
  switch (request.kind) {
    case 'create-topic':
      if (!validTopicName(request.name))
        throw new QuorateError('QUORATE_INVALID_TOPIC', request.name)
      return createTopic(request, state, isUp)
    case 'create-letter-topic':
      return createTopic({ ...request, ...letterTopicShape(state, request.groupId) }, state, isUp)
    case 'create-kafka-topic':
      return createTopic({ ...request, ...kafkaTopicShape(state) }, state, isUp)
    case 'alter-topic':
      return alterTopic(request, state)
    case 'grow-topic':
      return growTopic(request, state, isUp)
    case 'delete-topic':
      return removal(request, state)
    case 'remove-group':
      return letterTopicOf(state, request.name)
        ? { ...request, kind: 'remove-group-and-letters' }
        : request
    case 'add-node': {
      const known = metadataPlaceOf(state, request.nodeId)?.replicaId
      return { ...request, metadataReplicaId: known ?? state.nextReplicaId }
    }
    case 'replace-node': {
      const replicaCount = replicaCountOf(state, request.nodeId)
      return { ...request, firstReplicaId: state.nextReplicaId, replicaCount }
    }
    case 'replace-replica':
      return { ...request, newReplicaId: state.nextReplicaId }
    case 'change-replicas':
    case 'resize-partition':
      return changeReplicas(request, state)
    default:
      return request
  }
}

/**
 * Returns the command for a delete request: `close-topic` if the topic may have coordinated a transaction and `atOnce`
 * is not set, and otherwise `delete-topic`.
 */
function removal(request: DeleteTopicRequest, state: MetadataState): DeleteTopic | CloseTopic {
  const { kind, requestId: id, name, topicId = 0, atOnce } = request
  const deletion = { kind, requestId: id, name, topicId }
  const topic = topicToDelete(state, deletion)
  if (atOnce || topic === undefined || !state.decidingTopics.has(topic.id)) return deletion
  return { kind: 'close-topic', requestId: id, topicId: topic.id }
}

function alterTopic(
  { name, keepData, kafkaOptions, ...request }: AlterTopicRequest,
  state: MetadataState,
): AlterTopic {
  const topic = state.topics.get(state.topicIds.get(name) ?? 0)
  if (topic === undefined) throw new QuorateError('QUORATE_UNKNOWN_TOPIC', name)
  const changes = keepData ? withoutDataLoss(topic.config, request.config) : request.config
  const config = alteredConfig(topic.config, changes, kafkaOptions)
  // Internal topics need all their records. For example, a dead letter must not replace an older one with its key.
  if (
    name.startsWith('$') &&
    (request.config.cleanupPolicy ?? config.cleanupPolicy)?.includes('compact')
  ) {
    const detail = `${name} is an internal topic, so it cannot be compacted; its cleanup policy must be delete`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  return { ...request, topicId: topic.id, config }
}

function createTopic(
  request: Omit<CreateTopicRequest, 'kind'>,
  state: MetadataState,
  isUp: (nodeId: string) => boolean,
): CreateTopic {
  const { name, partitions, replicas, kafkaOptions } = request
  const native = topicConfig(request.config)
  const config = kafkaOptions ? alteredConfig(native, {}, kafkaOptions) : native
  const problem = topicShapeProblem(state, replicas, partitions)
  if (problem !== undefined) throw new QuorateError('QUORATE_INVALID_ARGUMENT', problem)
  const shortage = nodeShortage(state, replicas)
  if (shortage !== undefined) throw new QuorateError('QUORATE_NOT_ENOUGH_NODES', shortage)
  const placement = newPlacement(state, partitions, replicas, isUp)
  return { kind: 'create-topic', requestId: request.requestId, name, replicas, config, placement }
}

/** Builds the command `grow-topic`. Its placement is empty if `apply` will refuse it or has nothing to add. */
function growTopic(
  request: ValueOf<typeof growRequest>,
  state: MetadataState,
  isUp: (nodeId: string) => boolean,
): GrowTopic {
  const topic = state.topics.get(request.topicId)
  const added = request.partitions - (topic?.partitions.length ?? 0)
  if (topic === undefined || added <= 0 || growthRefusal(state, topic, request.partitions))
    return { ...request, placement: [] }
  const existing = topic.partitions.map(({ replicas }) => replicas.map(({ nodeId }) => nodeId))
  const placement = newPlacement(state, added, wantedReplicas(topic), isUp, existing)
  return { ...request, placement }
}

/** Chooses the nodes and the replica ids of new partitions. The cluster must have at least `replicas` nodes. */
function newPlacement(
  state: MetadataState,
  partitions: number,
  replicas: number,
  isUp: (nodeId: string) => boolean,
  existing: readonly string[][] = [],
): CreateTopic['placement'] {
  const all = stayingNodes(state)
  const up = all.filter(isUp)
  const placed = placeReplicas({
    nodes: up.length >= replicas ? up : all,
    load: loadByNode(state),
    existing,
    partitions,
    replicas,
    topology: new Topology(state.nodes.values()),
  })
  let nextReplicaId = state.nextReplicaId
  return placed.map((nodes) =>
    nodes.map((nodeId) => {
      const replicaId = nextReplicaId
      nextReplicaId += 1
      return { nodeId, replicaId }
    }),
  )
}

function changeReplicas(request: ChangeReplicasRequest, state: MetadataState): ChangeReplicas {
  const { kind, requestId: id, topicId, partition, nodes: nodeIds } = request
  const topic = state.topics.get(topicId)
  if (topic === undefined) throw new QuorateError('QUORATE_UNKNOWN_TOPIC', `topic ${topicId}`)
  const problem = changeProblem(state, topic, request, nodeIds)?.reply.error
  if (problem !== undefined) throw new QuorateError(problem.code, problem.detail)
  const places = required(topic.partitions[partition], 'a move of an unknown partition is refused')
  let { nextReplicaId } = state
  const replicas = nodeIds.map((nodeId) => {
    const known = placeOn(state, topicId, places, nodeId)
    if (known !== undefined) return { nodeId, replicaId: known.replicaId }
    nextReplicaId += 1
    return { nodeId, replicaId: nextReplicaId - 1 }
  })
  return { kind, requestId: id, topicId, partition, replicas }
}
