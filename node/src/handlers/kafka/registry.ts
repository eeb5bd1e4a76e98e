// Connects the coordinator of Kafka groups with the metadata, which holds the topic `$kafka` and the one name space of
// native and Kafka groups. Topic ids here are the internal ones.

import { QuorateError } from '@quorate/protocol'
import { type Task, unwrap } from '../../api/task.ts'
import { kafkaTopicOf, registrationWithoutChange } from '../../metadata/kafka-groups.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { adminDeadline, applyChange, propose, synchronize } from '../common/metadata.ts'
import { gatherGroups } from '../groups/overview.ts'

type Context = Needs<'metadata' | 'metadataLog'>

/** Returns the partition of `$kafka`, or undefined if this node does not know that topic. */
export function kafkaShardOf(context: Needs<'metadata'>): ShardId | undefined {
  const topic = kafkaTopicOf(context.metadata().state)
  return topic && { topicId: topic.id, partition: 0 }
}

/** Returns the partition of `$kafka`, and creates that topic if it does not exist. */
export function* ensureKafkaShard(context: Context): Task<ShardId> {
  const known = kafkaShardOf(context)
  if (known !== undefined) return known
  const { atMs } = yield* adminDeadline()
  const outcome = yield* propose(context, { kind: 'create-kafka-topic' }, atMs)
  // A refusal does not matter if another request has created the topic meanwhile.
  yield* synchronize(context)
  const shard = kafkaShardOf(context)
  if (shard !== undefined) return shard
  throw new QuorateError('QUORATE_NO_LEADER', unwrap(outcome).reply.error?.detail)
}

/** Returns the protocol of a registered group, according to this node's copy of the metadata. */
export function protocolOf(
  context: Needs<'metadata'>,
  name: string,
): 'native' | 'kafka' | undefined {
  const group = context.metadata().state.groups.all.get(name)
  return group && (group.protocol ?? 'native')
}

/**
 * Registers a Kafka group at a topic, and waits for nothing if that has been done. Throws QUORATE_GROUP_CONFIG_MISMATCH
 * for the name of a native group, QUORATE_GROUPS_FULL or QUORATE_UNKNOWN_TOPIC.
 */
export function* registerKafkaGroup(context: Context, name: string, topicId: number): Task {
  if (context.metadata().groupOf(name, topicId)?.protocol === 'kafka') return
  // Consumers repeat a refused commit every few seconds, which must not fill the metadata log.
  yield* synchronize(context)
  const answer = registrationWithoutChange(context.metadata().state, name, topicId)
  const error = answer?.reply.error
  if (error !== undefined) throw new QuorateError(error.code, error.detail)
  if (answer === undefined)
    yield* applyChange(context, { kind: 'register-kafka-group', name, topicId })
}

/** Removes the registration of a Kafka group at one topic, or at all of them. It ignores any other name. */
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

/** Returns a native group's first unsettled offset in each partition. Throws QUORATE_NO_LEADER if one is unknown. */
export function* nativeOffsets(
  context: Needs<'cluster' | 'metadata' | 'peers'>,
  name: string,
): Task<(ShardId & { readonly offset: number })[]> {
  const offsets: (ShardId & { readonly offset: number })[] = []
  let afterId = 0
  for (;;) {
    const left = context
      .metadata()
      .state.groups.ofName(name)
      .filter(({ id }) => id > afterId)
    if (left.length === 0) return offsets
    for (const { record, partitions } of yield* gatherGroups(context, left, true)) {
      afterId = record.id
      for (const { partition, offset } of partitions) {
        if (offset === undefined) throw new QuorateError('QUORATE_NO_LEADER')
        offsets.push({ topicId: record.topicId, partition, offset })
      }
    }
  }
}
