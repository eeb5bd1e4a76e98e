// Translates between topics and the names and UUIDs by which Kafka clients know them. Kafka allows no `$` in a name, so
// the dead-letter queue `$dlq.<group>` appears as `__dlq.<group>`, unless a real topic has that name. All lookups use
// this node's copy of the metadata, which may lag.

import { isLetterTopic, type QuorateError } from '@quorate/protocol'
import { deadLetterQueueOf, isKafkaInternalTopic, type TopicUse } from '@quorate/protocol/private'
import { invalidKafkaName } from '../../api/kafka-errors.ts'
import type { AnyRequest } from '../../api/request.ts'
import { noUuid } from '../../doors/kafka/wire/fields.ts'
import type { TopicMetadata } from '../../metadata/state.ts'
import { type Authorizing, refusalOf } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { seesTopic } from '../common/visibility.ts'

/** Identifies a topic by the name that Kafka clients see, or by its UUID in 32 hexadecimal digits. */
export type KafkaTopicReference = { readonly name: string } | { readonly uuid: string }

/** Returns each topic of a request once, so that repeating a large topic cannot multiply the size of the response. */
export function referencesOf(
  topics: readonly { readonly name: string | null; readonly topicId: string }[],
): KafkaTopicReference[] {
  const names = new Set<string>()
  const uuids = new Set<string>()
  for (const { name, topicId } of topics) {
    if (topicId === noUuid) names.add(name ?? '')
    else uuids.add(topicId)
  }
  return [...[...names].map((name) => ({ name })), ...[...uuids].map((uuid) => ({ uuid }))]
}

/** Returns why Kafka clients cannot create a topic with this name, or undefined if the name is not reserved. */
export function reservationOf(kafkaName: string): string | undefined {
  if (isQueueName(kafkaName))
    return 'names that begin with "__dlq." are reserved for dead-letter queues'
  if (isKafkaInternalTopic(kafkaName))
    return "the name is reserved, because tools would read Kafka's internal state from this topic, and quorate stores none in it"
  return undefined
}

function isQueueName(kafkaName: string): boolean {
  return kafkaName.startsWith('__dlq.')
}

/** Returns quorate's own name for a topic, which grants and operations use, whether or not the topic exists. */
export function nativeNameOf(context: Needs<'metadata'>, kafkaName: string): string {
  if (!isQueueName(kafkaName) || context.metadata().topicByName(kafkaName)) return kafkaName
  return deadLetterQueueOf(kafkaName) ?? kafkaName
}

export function kafkaNameOf({ name }: Pick<TopicMetadata, 'name'>): string {
  return isLetterTopic(name) ? `__${name.slice(1)}` : name
}

/** Returns a function that gives the Kafka name of a topic id, or undefined if the topic does not exist. */
export function topicNamer(context: Needs<'metadata'>): (topicId: number) => string | undefined {
  return (topicId) => {
    const topic = context.metadata().topicById(topicId)
    return topic && kafkaNameOf(topic)
  }
}

/** Works like `topicNamer`, but also leaves out the topics that the caller may not describe. It judges each once. */
export function visibleTopicNamer(
  context: Authorizing,
  request: AnyRequest,
): (topicId: number) => string | undefined {
  const judged = new Map<number, TopicMetadata | undefined>()
  return (topicId) => {
    if (!judged.has(topicId)) judged.set(topicId, visibleKafkaTopic(context, request, topicId))
    const topic = judged.get(topicId)
    return topic && kafkaNameOf(topic)
  }
}

/**
 * Returns a topic's UUID, which is the id of the cluster that created the topic followed by the topic's id. It stays
 * the same when the topic is restored into a new cluster.
 */
export function uuidOf({ cluster }: Needs<'cluster'>, { id }: Pick<TopicMetadata, 'id'>): string {
  return cluster.topicIds.issuerOf(id) + id.toString(16).padStart(16, '0')
}

/** Returns a topic, or undefined if it does not exist or Kafka clients cannot see it. */
export function findKafkaTopic(
  context: Needs<'cluster' | 'metadata'>,
  asked: KafkaTopicReference,
): TopicMetadata | undefined {
  const machine = context.metadata()
  if ('name' in asked) {
    if (asked.name.startsWith('$')) return undefined
    return machine.topicByName(nativeNameOf(context, asked.name))
  }
  const topic = machine.topicById(Number.parseInt(asked.uuid.slice(16), 16))
  const isMeant = topic !== undefined && uuidOf(context, topic) === asked.uuid
  return isMeant && hasKafkaName(context, topic) ? topic : undefined
}

/** Returns a topic if it exists, has a Kafka name, and may be described by the caller. */
export function visibleKafkaTopic(
  context: Authorizing,
  request: AnyRequest,
  topicId: number,
): TopicMetadata | undefined {
  const topic = context.metadata().topicById(topicId)
  const isVisible = topic && hasKafkaName(context, topic) && seesTopic(context, request, topic.name)
  return isVisible ? topic : undefined
}

/**
 * Returns true if Kafka clients can name the topic. They cannot name `$kafka`, or a dead-letter queue whose `__dlq.`
 * name belongs to a real topic.
 */
function hasKafkaName(context: Needs<'cluster' | 'metadata'>, topic: TopicMetadata): boolean {
  return findKafkaTopic(context, { name: kafkaNameOf(topic) }) === topic
}

/**
 * Returns an error if the name is invalid or the caller lacks the right. A missing right is audited. The result
 * does not reveal whether the topic exists.
 */
export function topicRefusal(
  context: Authorizing,
  request: AnyRequest,
  use: TopicUse,
  kafkaName: string,
): QuorateError | undefined {
  const topic = nativeNameOf(context, kafkaName)
  return invalidKafkaName(kafkaName) ?? refusalOf(context, request, [{ on: 'topic', use, topic }])
}
