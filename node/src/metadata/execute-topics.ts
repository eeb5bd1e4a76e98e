// Applies the commands that create, alter, grow and delete topics. The functions do no IO, and execute.ts calls them. The
// leader also calls the validation functions here, to refuse an invalid request before it is proposed.
import { isLetterTopic, validTopicName } from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import { limits } from '../limits/limits.ts'
import { MachineDisagreement } from '../replication/disagreement.ts'
import type { AlterTopic, CreateTopic, DeleteTopic, GrowTopic } from './commands.ts'
import { stayingNodes } from './execute-nodes.ts'
import { type CommandPosition, type Execution, inRange, refused, unchanged } from './execution.ts'
import { inheritedReduction, reductionAfter } from './reduced-topics.ts'
import {
  type CommandReply,
  isAlive,
  type MetadataState,
  type Tombstone,
  type TopicMetadata,
  wantedReplicas,
} from './state.ts'
import { nativeConfig, topicConfigProblem } from './topic-config.ts'

export function createTopic(
  state: MetadataState,
  command: CreateTopic,
  entry: CommandPosition,
): Execution {
  const { name, replicas, config, placement } = command
  if (!validTopicName(name) && !isLetterTopic(name) && name !== kafkaTopicName)
    return refused('QUORATE_INVALID_TOPIC', name)
  if (state.closingTopics.has(state.topicIds.get(name) ?? 0)) {
    return refused('QUORATE_TOPIC_EXISTS', `${name} is closing; its name is free when it is gone`)
  }
  if (state.topicIds.has(name)) return refused('QUORATE_TOPIC_EXISTS', name)
  const problem = topicShapeProblem(state, replicas, placement.length) ?? topicConfigProblem(config)
  if (problem !== undefined) return refused('QUORATE_INVALID_ARGUMENT', problem)
  const shortage = nodeShortage(state, replicas)
  if (shortage !== undefined) return refused('QUORATE_NOT_ENOUGH_NODES', shortage)
  const nextReplicaId = checkPlacement(state, command, entry.index)
  const topic: TopicMetadata = {
    id: entry.index,
    name,
    createdAtMs: entry.appendTimeMs,
    config,
    partitions: placement.map((replicas, partition) => ({ partition, replicas, removing: [] })),
    ...(isLetterTopic(name) && inheritedReduction(state, name, replicas)),
  }
  state.topics.set(topic.id, topic)
  state.topicIds.set(name, topic.id)
  state.nextReplicaId = nextReplicaId
  state.partitionCount += placement.length
  return { reply: { topicId: topic.id }, change: { kind: 'topic-created', topic } }
}

/** Verifies the leader's placement and returns the next free replica id. Throws MachineDisagreement. */
function checkPlacement(
  state: MetadataState,
  command: Pick<CreateTopic, 'placement' | 'replicas'>,
  index: number,
): number {
  let nextReplicaId = state.nextReplicaId
  for (const [partition, places] of command.placement.entries()) {
    if (places.length !== command.replicas) {
      throw new MachineDisagreement(
        index,
        `partition ${partition} has the wrong number of replicas: ${places.length}`,
      )
    }
    if (new Set(places.map(({ nodeId }) => nodeId)).size !== places.length) {
      throw new MachineDisagreement(index, `partition ${partition} has two replicas on one node`)
    }
    for (const { nodeId, replicaId } of places) {
      if (state.nodes.get(nodeId)?.leaving !== false) {
        throw new MachineDisagreement(
          index,
          `partition ${partition} is placed on ${nodeId}, which is unknown or leaving`,
        )
      }
      if (replicaId !== nextReplicaId) {
        throw new MachineDisagreement(index, `replica id ${replicaId}, expected ${nextReplicaId}`)
      }
      nextReplicaId += 1
    }
  }
  return nextReplicaId
}

/**
 * Stores the topic's new settings. The partitions adopt them later: their leaders write the options to their own
 * logs, and planner.ts plans the moves if the number of replicas has changed.
 */
export function alterTopic(
  state: MetadataState,
  command: AlterTopic,
  { index }: CommandPosition,
): Execution {
  const { topicId, config } = command
  const before = state.topics.get(topicId)
  if (before === undefined) return refused('QUORATE_UNKNOWN_TOPIC', `topic ${topicId}`)
  const replicas = command.replicas ?? wantedReplicas(before)
  const problem = replicasProblem(replicas) ?? topicConfigProblem(config)
  if (problem !== undefined) return refused('QUORATE_INVALID_ARGUMENT', problem)
  const shortage = nodeShortage(state, replicas)
  if (shortage !== undefined) return refused('QUORATE_NOT_ENOUGH_NODES', shortage)
  const { replicasBeforeRestore, altered, ...fixed } = before
  const firstConfig = altered?.firstConfig ?? nativeConfig(before.config)
  const reduction =
    command.replicas === undefined
      ? replicasBeforeRestore !== undefined && { replicasBeforeRestore }
      : reductionAfter(state, before, replicas)
  const topic: TopicMetadata = {
    ...fixed,
    config,
    ...reduction,
    altered: { index, replicas, firstConfig },
  }
  state.topics.set(topicId, topic)
  return { reply: { topicId }, change: { kind: 'topic-altered', topic } }
}

/** Adds partitions to a topic. It does nothing if the topic has that many already. */
export function growTopic(
  state: MetadataState,
  { topicId, partitions: count, restores, placement }: GrowTopic,
  { index, appendTimeMs }: CommandPosition,
): Execution {
  const old = state.topics.get(topicId)
  if (old === undefined) return refused('QUORATE_UNKNOWN_TOPIC', `topic ${topicId}`)
  const refusal = growthRefusal(state, old, count)
  if (refusal !== undefined) return { reply: { error: refusal } }
  const before = old.partitions.length
  if (count === before) return { reply: { topicId } }
  if (before + placement.length !== count)
    throw new MachineDisagreement(index, `${placement.length} partitions do not make ${count}`)
  state.nextReplicaId = checkPlacement(state, { placement, replicas: wantedReplicas(old) }, index)
  const added = placement.map((replicas, at) => ({
    partition: before + at,
    replicas,
    removing: [],
  }))
  const ageMs = appendTimeMs - old.createdAtMs
  const growth = { index, before, ...(restores > 0 && { afterRestore: { restores, ageMs } }) }
  // The fields keep the order of the schema in machine-codec.ts, so that equal states have equal bytes.
  const { id, name, createdAtMs, config, partitions, growths = [], ...later } = old
  const topic: TopicMetadata = {
    ...{ id, name, createdAtMs, config },
    partitions: [...partitions, ...added],
    growths: [...growths, growth],
    ...later,
  }
  state.topics.set(topicId, topic)
  state.partitionCount += added.length
  return { reply: { topicId }, change: { kind: 'topic-altered', topic } }
}

/** Says why the topic cannot have `count` partitions. Returns undefined if it can, or has that many already. */
export function growthRefusal(
  state: MetadataState,
  topic: TopicMetadata,
  count: number,
): CommandReply['error'] {
  const { name, partitions } = topic
  const { partitionsPerTopicMax, partitionsMax } = limits
  const invalid = (detail: string) => ({ code: 'QUORATE_INVALID_ARGUMENT', detail }) as const
  if (count === partitions.length) return undefined
  if (!validTopicName(name))
    return { code: 'QUORATE_INVALID_TOPIC', detail: `${name} always has one partition` }
  if (state.closingTopics.has(topic.id))
    return { code: 'QUORATE_UNKNOWN_TOPIC', detail: `${name} is being deleted` }
  if (count < partitions.length)
    return invalid(
      `partitions is ${count}, but ${name} has ${partitions.length}, and partitions cannot be removed`,
    )
  if (count > partitionsPerTopicMax)
    return invalid(`partitions is ${count}, but a topic can have at most ${partitionsPerTopicMax}`)
  if (state.partitionCount + count - partitions.length > partitionsMax)
    return invalid(`the cluster has ${state.partitionCount} of ${partitionsMax} partitions already`)
  const detail = nodeShortage(state, wantedReplicas(topic))
  return detail === undefined ? undefined : { code: 'QUORATE_NOT_ENOUGH_NODES', detail }
}

export function markDeciding(state: MetadataState, topicId: number): Execution {
  if (!state.topics.has(topicId)) return refused('QUORATE_UNKNOWN_TOPIC', `topic ${topicId}`)
  state.decidingTopics.add(topicId)
  return unchanged
}

/**
 * Deletes a topic, or only starts closing it if it may have coordinated a transaction. A closing topic keeps its
 * name, groups and replicas, because it must still notify the participants of its commits. Its replicas are moved
 * and replaced like any others.
 */
export function closeOrDelete(
  state: MetadataState,
  topicId: number,
  entry: CommandPosition,
): Execution {
  const topic = state.topics.get(topicId)
  if (topic === undefined) return refused('QUORATE_UNKNOWN_TOPIC', `topic ${topicId}`)
  if (!state.decidingTopics.has(topicId)) return remove(state, topic, entry)
  const reply = { topicId, closing: true } as const
  if (state.closingTopics.has(topicId)) return { reply }
  state.closingTopics.add(topicId)
  return { reply, change: { kind: 'topic-closing', topic } }
}

/** Deletes a topic immediately. The leader has already decided not to wait for the topic's transactions. */
export function deleteTopic(
  state: MetadataState,
  command: DeleteTopic,
  entry: CommandPosition,
): Execution {
  const topic = topicToDelete(state, command)
  if (topic === undefined) return refused('QUORATE_UNKNOWN_TOPIC', command.name)
  return remove(state, topic, entry)
}

export function topicToDelete(
  state: MetadataState,
  command: DeleteTopic,
): TopicMetadata | undefined {
  const topic = state.topics.get(state.topicIds.get(command.name) ?? 0)
  return command.topicId === 0 || command.topicId === topic?.id ? topic : undefined
}

function remove(state: MetadataState, topic: TopicMetadata, entry: CommandPosition): Execution {
  if (state.tombstones.size >= limits.tombstonesMax) {
    return refused(
      'QUORATE_INVALID_ARGUMENT',
      `${limits.tombstonesMax} deleted topics wait for a node to remove its files`,
    )
  }
  const tombstone: Tombstone = {
    topicId: topic.id,
    name: topic.name,
    deletedIndex: entry.index,
    replicas: topic.partitions.flatMap(({ partition, replicas, removing }) =>
      [...replicas, ...removing]
        .filter((place) => isAlive(state, place, { topicId: topic.id, partition }))
        .map(({ nodeId, replicaId }) => ({ partition, nodeId, replicaId })),
    ),
  }
  state.topics.delete(topic.id)
  state.topicIds.delete(topic.name)
  state.decidingTopics.delete(topic.id)
  state.closingTopics.delete(topic.id)
  state.groups.removeTopic(topic.id)
  state.tombstones.set(topic.id, tombstone)
  state.partitionCount -= topic.partitions.length
  return { reply: { topicId: topic.id }, change: { kind: 'topic-deleted', topic, tombstone } }
}

/** Describes the problem if there are fewer nodes than replicas. Leaving nodes do not count. */
export function nodeShortage(state: MetadataState, replicas: number): string | undefined {
  const { length } = stayingNodes(state)
  return replicas > length ? `${replicas} replicas, the cluster has ${length} nodes` : undefined
}

export function topicShapeProblem(
  state: MetadataState,
  replicas: number,
  partitions: number,
): string | undefined {
  const { partitionsPerTopicMax, partitionsMax, topicsMax } = limits
  const problem = replicasProblem(replicas)
  if (problem !== undefined) return problem
  if (!inRange(partitions, partitionsPerTopicMax)) {
    return `partitions is ${partitions}, allowed is 1 to ${partitionsPerTopicMax}`
  }
  if (state.topics.size >= topicsMax) return `the cluster has ${topicsMax} topics already`
  if (state.partitionCount + partitions > partitionsMax) {
    return `the cluster has ${state.partitionCount} of ${partitionsMax} partitions already`
  }
  return undefined
}

export function replicasProblem(replicas: number): string | undefined {
  const { replicasMax } = limits
  if (inRange(replicas, replicasMax)) return undefined
  return `replicas is ${replicas}, allowed is 1 to ${replicasMax}`
}
