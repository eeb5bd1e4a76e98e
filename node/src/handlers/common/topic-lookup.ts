// Finds a topic by its name. An unknown name is looked up again after a linearizable read, so that a topic that was
// just created through another node is found. The same happens if the caller's topic id is newer than this node's
// metadata, because the topic may have been deleted and created again, and if the caller names a partition that may
// have just been added.

import { type Chunks, isLetterTopic, QuorateError, type Verb } from '@quorate/protocol'
import type { TopicOptionValues } from '@quorate/protocol/private'
import { nativeBatchLimit } from '@quorate/protocol/private'
import type { AnyRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { defaultReplicas } from '../../metadata/execute-nodes.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { partitionCountsOf } from '../../metadata/state.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from './context.ts'
import { adminDeadline, auditProposal, propose, synchronize, trySynchronize } from './metadata.ts'
import { seesTopic } from './visibility.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog'>

interface ResolveOptions {
  /** The size of a batch for the topic. If that exceeds the topic's limit, the limit may have been raised just now. */
  readonly batchBytes?: number | undefined
  /**
   * True if the caller is about to produce. An unknown topic is then created, if the node creates topics automatically,
   * the topic is not a dead-letter queue, and the caller may create it.
   */
  readonly forProduce?: boolean
  /** The topic id that the caller has, if any. An id newer than this node's metadata triggers a linearizable read. */
  readonly topicId?: number | undefined
  /** The highest partition that the caller names, if any. An unknown partition triggers a linearizable read. */
  readonly partition?: number | undefined
  /** Creates the error to throw if the topic does not exist. The default is `unknownTopic`. */
  readonly unknown?: (name: string) => QuorateError
}

export function* resolveTopic(
  context: Context,
  request: AnyRequest,
  name: string,
  options: ResolveOptions = {},
): Task<TopicMetadata> {
  const machine = context.metadata()
  const known = machine.topicByName(name)
  const hasPartition = (options.partition ?? 0) < (known?.partitions.length ?? 0)
  const hasRoom = (options.batchBytes ?? 0) <= nativeBatchLimit(known?.config ?? {})
  if (known && hasPartition && hasRoom && (options.topicId ?? 0) <= machine.applied.index)
    return known
  const { atMs } = yield* adminDeadline()
  yield* synchronize(context)
  const topic = context.metadata().topicByName(name)
  if (topic !== undefined) return topic
  if (options.forProduce && mayCreate(context, request, name))
    return yield* createOnProduce(context, request, name, atMs)
  throw (options.unknown ?? unknownTopic)(name)
}

/** Returns a topic that the request has found earlier, and throws if it has been deleted since. */
export function checkExists(context: Needs<'metadata'>, topicId: number): TopicMetadata {
  const topic = context.metadata().topicById(topicId)
  if (topic === undefined) throw new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted')
  return topic
}

/** Returns the topics that the caller may describe, after a linearizable read. */
export function* visibleTopics(context: Context, request: AnyRequest): Task<TopicMetadata[]> {
  yield* synchronize(context)
  const topics = context.metadata().clientTopics()
  return topics.filter(({ name }) => seesTopic(context, request, name))
}

export function mayCreate({ cluster, guard }: Context, request: AnyRequest, name: string): boolean {
  if (!cluster.autoCreateTopics || isLetterTopic(name)) return false
  // The forwarding node knew the topic, so it has been deleted since. This node cannot tell who the client is.
  if (request.isForwarded) return !guard.isLocked
  if (guard.has(request.caller, { right: 'create', on: name })) return true
  return guard.check(request.caller, request.verb, { right: 'manage', on: name }) === undefined
}

export function unknownTopic(name: string): QuorateError {
  const advice = isLetterTopic(name)
    ? 'it is created when its group gets its first dead letter'
    : `create it with: quorate topic create ${name}`
  return new QuorateError('QUORATE_UNKNOWN_TOPIC', `${name}; ${advice}`)
}

/** Returns the field `partitionCounts` for a reply, or no field if the topic has never grown. */
export function countsField(topic: TopicMetadata): { readonly partitionCounts?: number[] } {
  return topic.growths === undefined ? {} : { partitionCounts: partitionCountsOf(topic) }
}

export function checkPartition({ name, partitions }: TopicMetadata, partition: number): void {
  if (partition < partitions.length) return
  const detail = `topic ${name} has no partition ${partition}; its highest partition is ${partitions.length - 1}`
  throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}

/** Returns QUORATE_UNKNOWN_TOPIC without the advice to create the topic, for operations such as `delete` and `move`. */
export function missingTopic(name: string): QuorateError {
  return new QuorateError('QUORATE_UNKNOWN_TOPIC', name)
}

export function* createOnProduce(
  context: Context,
  request: AnyRequest,
  name: string,
  deadlineMs: number,
  config: TopicOptionValues = {},
): Task<TopicMetadata> {
  const size = {
    partitions: limits.autoCreatePartitions,
    replicas: defaultReplicas(context.metadata().state),
  }
  const outcome = yield* propose(
    context,
    { kind: 'create-topic', name, ...size, config },
    deadlineMs,
  )
  auditProposal(context, request, `topic ${name}, create`, outcome)
  // A failed proposal is ignored if the topic now exists, because another request may have created it meanwhile.
  yield* trySynchronize(context, deadlineMs)
  const topic = context.metadata().topicByName(name)
  if (topic === undefined) throw 'error' in outcome ? outcome.error : unknownTopic(name)
  return topic
}

/**
 * Throws if the request would create, write to or delete the topic `$dlq.<group>`, because the nodes manage it. A
 * `delete` is allowed if the topic's deletion has already begun.
 */
export function checkDeadLetterVerb(context: Needs<'metadata'>, verb: Verb, topic: string): void {
  if (verb === 'produce' || verb === 'send' || verb === 'create') throw readOnly(topic)
  const { topicIds, closingTopics } = context.metadata().state
  if (verb !== 'delete' || closingTopics.has(topicIds.get(topic) ?? -1)) return
  const detail = `${topic} is deleted together with its group; remove the group with quorate group rm, or only its dead letters with quorate dlq rm`
  throw new QuorateError('QUORATE_INVALID_TOPIC', detail)
}

/** Returns the error for a client that writes to this topic, or undefined if clients may write to it. */
export function writeRefusal(
  context: Needs<'metadata'>,
  topicId: number,
): QuorateError | undefined {
  const name = context.metadata().topicById(topicId)?.name
  return name !== undefined && isLetterTopic(name) ? readOnly(name) : undefined
}

function readOnly(name: string): QuorateError {
  return new QuorateError(
    'QUORATE_INVALID_TOPIC',
    `${name} is a dead-letter queue, which only the nodes can create and write to`,
  )
}

/**
 * Returns the size of the largest batch that the client library may send to a topic. After a restart, a replica can run
 * before its node has applied the topic's creation. The limit is unknown then, so a large batch gets a retriable error.
 */
export function batchLimitOf(context: Needs<'metadata'>, topicId: number, batch: Chunks): number {
  const metadata = context.metadata()
  const topic = metadata.topicById(topicId)
  const bytesMax = nativeBatchLimit(topic?.config ?? {})
  if (batch.byteLength > bytesMax && topic === undefined && !metadata.isDeleted(topicId))
    throw new QuorateError('QUORATE_OVERLOADED', "this node has not yet read the topic's options")
  return bytesMax
}
