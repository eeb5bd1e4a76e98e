// Registers Kafka groups in the metadata, where they share one namespace with native groups. A group is registered
// once for each topic in which it has committed offsets or assigned partitions.

import { QuorateError } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { registrationWithoutChange } from '../../metadata/kafka-groups.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { applyChange, synchronize } from '../common/metadata.ts'

type Context = Needs<'metadata' | 'metadataLog'>

/** Returns the protocol of a registered group, according to this node's copy of the metadata. */
export function protocolOf(
  context: Needs<'metadata'>,
  name: string,
): 'native' | 'kafka' | undefined {
  const group = context.metadata().state.groups.all.get(name)
  return group && (group.protocol ?? 'native')
}

/**
 * Registers a Kafka group for a topic, or returns immediately if it is registered. Throws QUORATE_GROUPS_FULL,
 * QUORATE_UNKNOWN_TOPIC or, if a native group has the name, QUORATE_GROUP_CONFIG_MISMATCH.
 */
export function* registerKafkaGroup(context: Context, name: string, topicId: number): Task {
  if (context.metadata().groupOf(name, topicId)?.protocol === 'kafka') return
  // Check the registration before proposing it. Consumers repeat a refused commit every few seconds, and each
  // proposal would add an entry to the metadata log.
  yield* synchronize(context)
  const answer = registrationWithoutChange(context.metadata().state, name, topicId)
  const error = answer?.reply.error
  if (error !== undefined) throw new QuorateError(error.code, error.detail)
  if (answer === undefined)
    yield* applyChange(context, { kind: 'register-kafka-group', name, topicId })
}

/**
 * Returns true if a group may be registered for a topic in which it has not committed. Such registrations only serve
 * monitoring, so they leave half of the space to the groups that need it.
 */
export function hasRoomForUncommitted(context: Needs<'metadata'>): boolean {
  const { all, sizeBytes } = context.metadata().state.groups
  return 2 * all.size < limits.groupsMax && 2 * sizeBytes < limits.groupStateBytesMax
}

/** Removes the registration of a Kafka group for one topic, or for all. Does nothing if no Kafka group has the name. */
export function* unregisterKafkaGroup(context: Context, name: string, topicId?: number): Task {
  yield* synchronize(context)
  if (protocolOf(context, name) !== 'kafka') return
  const at = topicId !== undefined && { topicId }
  yield* applyChange(context, { kind: 'unregister-kafka-group', name, ...at })
}

export function nativeGroupNames(context: Needs<'metadata'>): string[] {
  const all = [...context.metadata().state.groups.all.values()]
  return all.filter(({ protocol }) => protocol !== 'kafka').map(({ name }) => name)
}
