// The topic of a group's dead letters: it is made for the first one, and goes with its group. Between the
// two it is a topic like any. Pure. Part of the unions in commands.ts and metadata-request.ts.
import { letterTopicName, QuorateError } from '@quorate/protocol'
import { z } from 'zod'
import { stayingNodes } from './execute-nodes.ts'
import { type MetadataState, type Topic, wantedReplicas } from './state.ts'
import type { TopicConfigInput } from './topic-config.ts'

export interface LetterTopicRequest {
  readonly kind: 'create-letter-topic'
  readonly requestId: string
  /** The group, at the topic that has the first dead letter. */
  readonly groupId: number
}

export const letterTopicSchema = z.strictObject({
  kind: z.literal('create-letter-topic'),
  requestId: z.string().min(1).max(128),
  groupId: z.int().min(0),
})

interface LetterTopicShape {
  readonly name: string
  readonly partitions: number
  readonly replicas: number
  readonly config: TopicConfigInput
}

const retentionMs = 30 * 86_400_000

/** One that closes belonged to a removed group of this name. */
export function letterTopicOf(state: MetadataState, group: string): Topic | undefined {
  const id = state.topicIds.get(letterTopicName(group))
  return id === undefined || state.closingTopics.has(id) ? undefined : state.topics.get(id)
}

/** The group cannot go between this and the entry: the leader has one command in the log at a time. */
export function letterTopicShape(state: MetadataState, groupId: number): LetterTopicShape {
  const record = state.groups.records.get(groupId)
  if (record === undefined) throw new QuorateError('QUORATE_UNKNOWN_GROUP', 'it was removed')
  const wanted = wantedReplicas(state.topics.get(record.topicId)!)
  const replicas = Math.min(wanted, stayingNodes(state).length)
  return { name: letterTopicName(record.name), partitions: 1, replicas, config: { retentionMs } }
}
