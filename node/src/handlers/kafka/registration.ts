// Connects the coordinator of Kafka groups with the metadata, which holds the topic `$kafka` and the one name space of
// native and Kafka groups. Topic ids here are the internal ones.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { type Task, unwrap } from '../../api/task.ts'
import { limits } from '../../limits/limits.ts'
import { kafkaTopicOf, registrationWithoutChange } from '../../metadata/kafka-groups.ts'
import { type ShardId, shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { groupAtTopic } from '../common/group-lookup.ts'
import { adminDeadline, applyChange, propose, synchronize } from '../common/metadata.ts'
import { firstWithin } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'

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
  // Check the registration before proposing it. Consumers repeat a refused commit every few seconds, and each
  // proposal would add an entry to the metadata log.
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

/** The maximum total number of partitions in one request between nodes about the offsets of groups. */
export const pagePartitionsMax: number = 4 * limits.partitionsPerTopicMax

type CursorRow = readonly [topicId: number, partition: number, term: number, offset: number]

/** Returns the first unsettled offsets of these groups in the partitions that a node leads. */
export const nativeOffsetsMethod: PeerMethod<
  { readonly groupIds: readonly number[] },
  readonly CursorRow[],
  Needs<'groups'>
> = {
  name: 'group-offsets',
  request: s.inline({ groupIds: s.list(s.integer) }),
  reply: s.list(s.tuple(s.integer, s.integer, s.integer, s.integer)),
  serve: ({ groups }, { groupIds }, done) => {
    const led = groupIds.flatMap((groupId) => groups.ledOf(groupId))
    done({
      value: led.map((each) => [
        each.group.topicId,
        each.partition,
        each.term,
        each.state().offset ?? -1,
      ]),
    })
  },
}

type NativeOffset = ShardId & { readonly offset: number }

/** Returns a native group's first unsettled offset in each partition. Throws QUORATE_NO_LEADER if one is unknown. */
export function* nativeOffsets(
  context: Needs<'metadata' | 'peers'>,
  name: string,
): Task<NativeOffset[]> {
  const left = context
    .metadata()
    .state.groups.ofName(name)
    .map((record) => groupAtTopic(context, record))
  const partitions = left.reduce((sum, { topic }) => sum + topic.partitions.length, 0)
  const offsets = new Map<string, NativeOffset>()
  while (left.length > 0) {
    const { length } = firstWithin(left, pagePartitionsMax, ({ topic }) => topic.partitions.length)
    const groupIds = left.splice(0, length).map(({ record }) => record.id)
    const { answers } = yield* callAll(context, nativeOffsetsMethod, { groupIds })
    const byTerm = answers.flat().sort((one, other) => one[2] - other[2])
    for (const [topicId, partition, , offset] of byTerm)
      offsets.set(shardKey({ topicId, partition }), { topicId, partition, offset })
  }
  if (offsets.size < partitions) throw new QuorateError('QUORATE_NO_LEADER')
  return [...offsets.values()]
}
