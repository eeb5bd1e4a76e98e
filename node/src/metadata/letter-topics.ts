// Finds and describes a group's dead-letter topic. The topic is created for the group's first dead letter and
// deleted together with the group. Otherwise it is an ordinary topic.
import { letterTopicName, QuorateError } from '@quorate/protocol'
import type { TopicOptionValues } from '@quorate/protocol/private'
import { stayingNodes } from './execute-nodes.ts'
import { type MetadataState, type TopicMetadata, wantedReplicas } from './state.ts'

interface LetterTopicShape {
  readonly name: string
  readonly partitions: number
  readonly replicas: number
  readonly config: TopicOptionValues
}

const retentionMs = 30 * 86_400_000

/** Returns a group's dead-letter topic. A closing topic is ignored, because its group was removed. */
export function letterTopicOf(state: MetadataState, group: string): TopicMetadata | undefined {
  const id = state.topicIds.get(letterTopicName(group))
  return id === undefined || state.closingTopics.has(id) ? undefined : state.topics.get(id)
}

/**
 * Describes the dead-letter topic to create. The group cannot be removed before the resulting command is
 * applied, because the leader builds it only when all earlier commands have been applied.
 */
export function letterTopicShape(state: MetadataState, groupId: number): LetterTopicShape {
  const record = state.groups.records.get(groupId)
  if (record === undefined) throw new QuorateError('QUORATE_UNKNOWN_GROUP', 'the group was removed')
  const wanted = wantedReplicas(state.topicOf(record))
  const replicas = Math.min(wanted, stayingNodes(state).length)
  return { name: letterTopicName(record.name), partitions: 1, replicas, config: { retentionMs } }
}
