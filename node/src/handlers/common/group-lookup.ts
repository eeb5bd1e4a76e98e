// Finds a group's metadata records, one for each topic that it consumes, by the group's name. The lookup follows a
// linearizable read, so it also finds a group that was just registered through another node.

import { type DecodedRecord, QuorateError } from '@quorate/protocol'
import type { AnyRequest } from '../../api/request.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { kafkaTopicOf } from '../../metadata/kafka-groups.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { required } from '../../observe/invariants.ts'
import type { LedGroup } from '../../partition/delivery/local-groups.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { Needs } from './context.ts'
import { checkProtocol } from './group-protocol.ts'
import { synchronize } from './metadata.ts'
import { some } from './page.ts'
import { seesTopic } from './visibility.ts'

/**
 * A group's metadata record for one topic, together with that topic. Both stay usable even if the topic is deleted
 * while the request waits for other nodes.
 */
export interface GroupAtTopic {
  readonly record: GroupRecord
  readonly topic: TopicMetadata
}

export function groupAtTopic(context: Needs<'metadata'>, record: GroupRecord): GroupAtTopic {
  return {
    record,
    topic: required(context.metadata().topicById(record.topicId), 'a group has its topic'),
  }
}

/**
 * Returns the metadata records of the request's group, ordered by id. The list is empty if the group's
 * topics have been deleted or do not exist yet. Throws if the group is unknown, or if it is a Kafka group and the
 * operation is only for native groups.
 */
export function* findGroup(
  context: Needs<'metadata' | 'metadataLog'>,
  request: AnyRequest,
): Task<GroupAtTopic[]> {
  yield* synchronize(context)
  const { groups } = context.metadata().state
  const group = groups.all.get(request.group)
  if (group === undefined) throw unknownGroup(context, request.group)
  checkProtocol(request, group)
  return groups.ofName(group.name).map((record) => groupAtTopic(context, record))
}

/** Returns the error for a name that is not registered. A Kafka group can have members before it is registered. */
export function unknownGroup(context: Needs<'metadata'>, detail: string): QuorateError {
  const hasKafkaGroups = kafkaTopicOf(context.metadata().state) !== undefined
  const hint = hasKafkaGroups
    ? '; a Kafka group appears only once it has been assigned partitions or has committed'
    : ''
  return new QuorateError('QUORATE_UNKNOWN_GROUP', detail + hint)
}

/** Works like `findGroup`, but leaves out the topics that the caller may not describe. */
export function* findVisibleGroup(
  context: Needs<'guard' | 'metadata' | 'metadataLog'>,
  request: AnyRequest,
): Task<GroupAtTopic[]> {
  const found = yield* findGroup(context, request)
  return found.filter(({ topic }) => seesTopic(context, request, topic.name))
}

/**
 * Returns the entry of `found` for the topic `name`. Throws QUORATE_UNKNOWN_GROUP if the group does not consume
 * that topic.
 */
export function atTopic(
  context: Needs<'guard'>,
  request: AnyRequest,
  found: readonly GroupAtTopic[],
  name: string,
): GroupAtTopic {
  const one = found.find(({ topic }) => topic.name === name)
  if (one !== undefined) return one
  const names = found
    .map(({ topic }) => topic.name)
    .filter((each) => seesTopic(context, request, each))
  const others = names.length > 0 ? some(names) : found.length > 0 ? 'other topics' : 'no topic'
  throw new QuorateError(
    'QUORATE_UNKNOWN_GROUP',
    `${request.group} at ${name}; it consumes ${others}`,
  )
}

/**
 * Returns the group's delivery state in each partition that this node leads. If this node leads the group's
 * dead-letter queue, the state of the replayed dead letters is included too.
 */
export function lanesOf({ groups }: Needs<'groups'>, groupId: number): LedGroup[] {
  return [...groups.ledOf(groupId), groups.replaysOf(groupId) ?? []].flat()
}

/** Reads a record for a report. Returns undefined if it cannot be read. */
export function readRecord(led: LedGroup, offset: number): Task<DecodedRecord | undefined> {
  return waitFor((resume) => led.read(offset, (_error, record) => resume(record)))
}

/** Returns how many partitions of these groups this node leads. */
export function ledCount({ groups }: Needs<'groups'>, groupIds: readonly number[]): number {
  return groupIds.reduce((sum, groupId) => sum + groups.ledOf(groupId).length, 0)
}

/**
 * Returns the number of partitions of these topics for which no leader has answered. Callers check it so that they do
 * not present a partial result as complete.
 */
export function unledCount(
  found: readonly GroupAtTopic[],
  answers: readonly { readonly led: number }[],
): number {
  const partitions = found.reduce((sum, { topic }) => sum + topic.partitions.length, 0)
  return answers.reduce((left, { led }) => left - led, partitions)
}
