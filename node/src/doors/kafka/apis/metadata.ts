// The adapters of Metadata and DescribeCluster, with which clients find the brokers and the leader of each partition.

import type { KafkaTopicReference, KafkaTopicRoute } from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../../api/kafka-errors.ts'
import { unwrap } from '../../../scheduling/task.ts'
import { attempt, type KafkaAdapters } from '../exchange.ts'
import { noUuid } from '../wire/fields.ts'
import type { KafkaResponse } from '../wire/messages.ts'

export const metadata: KafkaAdapters['Metadata'] = function* (exchange, request) {
  const { topics: given, allowAutoTopicCreation: create } = request
  const wantsAll = given === null || (given.length === 0 && exchange.version === 0)
  const body = { topics: wantsAll ? ('all' as const) : referencesOf(given), create }
  // `unwrap` throws if the operation fails, which closes the connection and makes the client ask another broker. The
  // response cannot report the failure, because it has no top-level error code.
  const { brokers, topics, isInMinority, ...cluster } = unwrap(
    yield* attempt(exchange, 'kafka-metadata', { body }),
  )
  // A node that is cut off disconnects the client, which would otherwise keep asking it instead of another broker.
  if (isInMinority && topics.length > 0 && !topics.some(hasLeader))
    exchange.dismiss('this node cannot reach a quorum, and knows no leader of the requested topics')
  return {
    ...cluster,
    brokers: brokers.map(({ brokerId, ...broker }) => ({ nodeId: brokerId, ...broker })),
    topics: topics.map((route) => topicOf(route, exchange.version)),
  }
}

/** Without this API, Java's client asks for the cluster's authorized operations in a Metadata version that lacks them. */
export const describeCluster: KafkaAdapters['DescribeCluster'] = function* (exchange) {
  const body = { topics: [], create: false }
  const { clusterId, controllerId, brokers } = unwrap(
    yield* attempt(exchange, 'kafka-metadata', { body }),
  )
  return { errorCode: kafkaErrors.NONE, clusterId, controllerId, brokers }
}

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

function hasLeader(route: KafkaTopicRoute): boolean {
  return 'partitions' in route && route.partitions.some(({ leaderId }) => leaderId !== -1)
}

function topicOf(
  route: KafkaTopicRoute,
  version: number,
): KafkaResponse<'Metadata'>['topics'][number] {
  if (!('error' in route)) {
    const { uuid: topicId, name, isInternal } = route
    const partitions = route.partitions.map((partition) => ({
      ...partition,
      errorCode: partition.leaderId === -1 ? kafkaErrors.LEADER_NOT_AVAILABLE : kafkaErrors.NONE,
    }))
    return { errorCode: kafkaErrors.NONE, name, topicId, isInternal, partitions }
  }
  const { asked, error: code } = route
  const errorCode = kafkaErrorOf(
    { code },
    {
      QUORATE_NO_LEADER: 'LEADER_NOT_AVAILABLE',
      ...('uuid' in asked && { QUORATE_UNKNOWN_TOPIC: 'UNKNOWN_TOPIC_ID' }),
    },
  )
  const topic = 'name' in asked ? asked : { name: version >= 12 ? null : '', topicId: asked.uuid }
  return { errorCode, ...topic, partitions: [] }
}
