// The metadata of Kafka consumer groups. Their members and offsets are stored in the topic `$kafka`. The metadata only
// reserves a group's name, and has a `GroupRecord` for each topic that the group consumes, so that the
// partitions can keep cursors for it. The functions do no IO.
import { kafkaTopicName } from '@quorate/protocol/private'
import { limits } from '../limits/limits.ts'
import { defaultReplicas } from './execute-nodes.ts'
import { type CommandPosition, type Execution, refused, unchanged } from './execution.ts'
import type { GroupRecord } from './group-record.ts'
import { type Group, growthBytes } from './group-table.ts'
import type { MetadataState, TopicMetadata } from './state.ts'

const changed: Execution = { reply: {}, change: { kind: 'groups-changed' } }

export function kafkaTopicOf(state: MetadataState): TopicMetadata | undefined {
  return state.topics.get(state.topicIds.get(kafkaTopicName) ?? 0)
}

/** Returns the settings with which `$kafka` is created. A short log is enough, because checkpoints hold all its state. */
export function kafkaTopicShape(state: MetadataState) {
  const config = { retentionBytes: 16 * 2 ** 20 }
  return { name: kafkaTopicName, partitions: 1, replicas: defaultReplicas(state), config }
}

/** Returns the refusal for a command that works only on native groups, but names a Kafka group. */
export function refusedForKafka(name: string): Execution {
  const detail = `${name} is a Kafka group; a native group needs another name`
  return refused('QUORATE_INVALID_ARGUMENT', detail)
}

/**
 * Checks a registration without applying it. Returns the result if it is refused or already exists, and undefined if it
 * has to be applied.
 */
export function registrationWithoutChange(
  { groups, topics }: MetadataState,
  name: string,
  topicId: number,
): Execution | undefined {
  const group = groups.all.get(name)
  if (group !== undefined && group.protocol !== 'kafka')
    return refused('QUORATE_GROUP_CONFIG_MISMATCH', `${name} is a native group`)
  if (!topics.has(topicId)) return refused('QUORATE_UNKNOWN_TOPIC', `topic ${topicId}`)
  if (group === undefined && groups.all.size >= limits.groupsMax)
    return refused('QUORATE_GROUPS_FULL', `${limits.groupsMax}`)
  return groups.recordOf(name, topicId) === undefined ? undefined : unchanged
}

export function executeRegistration(
  state: MetadataState,
  name: string,
  topicId: number,
  entry: CommandPosition,
): Execution {
  const answer = registrationWithoutChange(state, name, topicId)
  if (answer !== undefined) return answer
  const { groups } = state
  const known = groups.all.get(name)
  const group: Group = known ?? { name, paused: false, consumed: [], protocol: 'kafka' }
  // A `GroupRecord` must have `from`, `orderBy` and `retry`. They have no effect on a Kafka group, so use the values
  // that describe a Kafka consumer best.
  const record: GroupRecord = {
    id: entry.index,
    name,
    topicId,
    registeredAtMs: entry.appendTimeMs,
    from: 'earliest',
    paused: false,
    revision: entry.index,
    orderBy: 'partition',
    retry: { attempts: 'unlimited', backoffMs: [0] },
    protocol: 'kafka',
  }
  const moreBytes = growthBytes(known, group) + growthBytes(undefined, record)
  if (groups.sizeBytes + moreBytes > limits.groupStateBytesMax) {
    const detail = `their topics and settings fill ${limits.groupStateBytesMax} bytes`
    return refused('QUORATE_GROUPS_FULL', detail)
  }
  groups.setGroup(group)
  groups.setRecord(record)
  return changed
}

/** Unregisters a Kafka group from one topic, or from all topics. The name becomes free when no topic is left. */
export function executeUnregistration(
  { groups }: MetadataState,
  name: string,
  topicId: number | undefined,
  { index }: CommandPosition,
): Execution {
  const group = groups.all.get(name)
  if (group?.protocol !== 'kafka') return unchanged
  const record = topicId === undefined ? undefined : groups.recordOf(name, topicId)
  if (record !== undefined) groups.removeRecord(record, index)
  if (topicId === undefined || groups.ofName(name).length === 0) groups.removeGroup(group, index)
  return changed
}
