// Applies the commands that set the desired replicas of a shard, and the report that the shard has finished the change.
// A replica that has left its shard normally gets a tombstone, which remains until its node has deleted the replica.
import { firstLevel } from '../limits/level.ts'
import { limits } from '../limits/limits.ts'
import { invariant, required } from '../observe/invariants.ts'
import { MachineDisagreement } from '../replication/disagreement.ts'
import {
  changedAt,
  isInFlight,
  isPlaced,
  type MetadataPlaces,
  type PartitionPlaces,
  placesAfter,
  placesSettled,
  type ReplicaPlace,
} from '../replication/places.ts'
import { metadataShard } from '../storage/log/log-entry.ts'
import type {
  ChangeReplicas,
  ReplaceReplica,
  ReplicasChanged,
  SetMetadataVoters,
} from './commands.ts'
import { metadataPlaceOf, replaceMetadataPlace } from './execute-nodes.ts'
import { type CommandPosition, type Execution, refused, unchanged } from './execution.ts'
import {
  isAlive,
  type MetadataState,
  type TopicMetadata,
  type TopicPartition,
  wantedReplicas,
} from './state.ts'

/**
 * Returns the partition's replica on a node, if any. A replica that is being removed is returned too, so that a move
 * back to that node can reuse it.
 */
export function placeOn(
  state: MetadataState,
  topicId: number,
  { partition, replicas, removing }: TopicPartition,
  nodeId: string,
): ReplicaPlace | undefined {
  const isHere = (place: ReplicaPlace) => place.nodeId === nodeId
  return (
    replicas.find(isHere) ??
    removing.findLast((place) => isHere(place) && isAlive(state, place, { topicId, partition }))
  )
}

export function changeReplicas(
  state: MetadataState,
  command: ChangeReplicas,
  entry: CommandPosition,
): Execution {
  const { topicId, partition, replicas } = command
  const topic = state.topics.get(topicId)
  if (topic === undefined) return refused('QUORATE_UNKNOWN_TOPIC', `topic ${topicId}`)
  const nodeIds = replicas.map(({ nodeId }) => nodeId)
  const problem = changeProblem(state, topic, command, nodeIds)
  if (problem !== undefined) return problem
  const places = required(topic.partitions[partition], 'a move of an unknown partition is refused')
  const wanted = wantedPlaces(state, topicId, places, command, entry)
  const isSame = wanted.every((place, at) => place === places.replicas[at])
  if (isSame && wanted.length === places.replicas.length) return unchanged
  state.nextReplicaId += wanted.filter(({ sinceIndex }) => sinceIndex === entry.index).length
  return putPlaces(state, topic, partition, placesAfter(places, wanted, entry.index))
}

/**
 * Returns an error reply if the partition cannot move to these nodes. The leader also calls this before it proposes the
 * move.
 */
export function changeProblem(
  state: MetadataState,
  topic: TopicMetadata,
  { kind, partition }: Pick<ChangeReplicas, 'kind' | 'partition'>,
  nodeIds: readonly string[],
): Execution | undefined {
  const places = topic.partitions[partition]
  if (places === undefined) {
    return refused('QUORATE_INVALID_ARGUMENT', `topic ${topic.name} has no partition ${partition}`)
  }
  const count = kind === 'resize-partition' ? wantedReplicas(topic) : places.replicas.length
  if (nodeIds.length !== count || new Set(nodeIds).size !== count) {
    const detail = `partition ${partition} of ${topic.name} has ${count} replicas: name ${count} different nodes`
    return refused('QUORATE_INVALID_ARGUMENT', detail)
  }
  for (const nodeId of nodeIds) {
    const node = state.nodes.get(nodeId)
    if (node === undefined) return refused('QUORATE_UNKNOWN_NODE', nodeId)
    if (node.leaving && placeOn(state, topic.id, places, nodeId) === undefined) {
      return refused('QUORATE_NODE_LEAVING', nodeId)
    }
  }
  const left = places.removing.length + places.replicas.length
  // A move back to nodes that still have a replica creates no new replica, and is the only way to cancel stuck
  // moves. It is therefore exempt from `replicasPerPartitionMax`, except at feature level 1, where older nodes
  // would refuse it.
  const addsNone = nodeIds.every((nodeId) => placeOn(state, topic.id, places, nodeId) !== undefined)
  const isWayBack = addsNone && state.level > firstLevel
  if (
    (left > limits.replicasPerPartitionMax && !isWayBack) ||
    state.replicaTombstones.size > limits.tombstonesMax
  ) {
    const detail = `partition ${partition} of ${topic.name} still leaves earlier replicas`
    return refused('QUORATE_MOVE_IN_FLIGHT', detail)
  }
  return undefined
}

/** Recomputes the replica ids that the leader chose, and throws MachineDisagreement if they differ. */
function wantedPlaces(
  state: MetadataState,
  topicId: number,
  places: TopicPartition,
  { replicas }: ChangeReplicas,
  { index }: CommandPosition,
): ReplicaPlace[] {
  let { nextReplicaId } = state
  return replicas.map(({ nodeId, replicaId }) => {
    const known = placeOn(state, topicId, places, nodeId)
    const expected = known?.replicaId ?? nextReplicaId
    if (replicaId !== expected) {
      throw new MachineDisagreement(
        index,
        `replica id ${replicaId} on ${nodeId}, expected ${expected}`,
      )
    }
    if (known !== undefined) return known
    nextReplicaId += 1
    return { nodeId, replicaId, sinceIndex: index }
  })
}

export function replicasChanged(
  state: MetadataState,
  command: ReplicasChanged,
  entry: CommandPosition,
): Execution {
  const { topicId, partition } = command
  const isMetadata = topicId === metadataShard.topicId
  const topic = state.topics.get(topicId)
  const places = topic?.partitions[partition]
  const wanted = isMetadata
    ? state.metadataPlaces
    : places && { ...places, voters: places.replicas, learners: [] }
  if (wanted === undefined) return refused('QUORATE_UNKNOWN_TOPIC', `${topicId}-${partition}`)
  if (!areIds(wanted.voters, command.voters) || !areIds(wanted.learners, command.learners)) {
    const detail = `other replicas of ${topicId}-${partition} are wanted by now`
    return refused('QUORATE_INVALID_ARGUMENT', detail)
  }
  if (!isInFlight(wanted)) return unchanged
  // Refuse a delayed report about an earlier change, even if it lists the same replicas. The shard's Raft configuration
  // may still contain the replicas that the current change removes.
  if ((wanted.changedIndex ?? 0) !== command.changedIndex) {
    const detail = `${topicId}-${partition} was changed at ${wanted.changedIndex}`
    return refused('QUORATE_INVALID_ARGUMENT', detail)
  }
  for (const place of wanted.removing) bury(state, { topicId, partition }, place, entry)
  if (isMetadata) {
    const { voters, learners } = wanted
    state.metadataPlaces = { voters, learners, removing: [] }
    return { reply: {}, change: { kind: 'places-changed', topicId, partition } }
  }
  invariant(topic !== undefined && places !== undefined, 'any other shard is a partition')
  return putPlaces(state, topic, partition, placesSettled(places))
}

function areIds(places: readonly ReplicaPlace[], ids: readonly number[]): boolean {
  const wanted = new Set(places.map(({ replicaId }) => replicaId))
  const given = new Set(ids)
  return wanted.size === given.size && [...wanted].every((id) => given.has(id))
}

/**
 * Adds a tombstone for a removed replica. None is needed if the replica disappears with its node's data directory: the
 * node was replaced or has left, or it is leaving and this is its metadata replica.
 */
function bury(
  state: MetadataState,
  { topicId, partition }: { readonly topicId: number; readonly partition: number },
  place: ReplicaPlace,
  { index }: CommandPosition,
): void {
  const { nodeId, replicaId } = place
  if (!isAlive(state, place, { topicId, partition })) return
  if (topicId === metadataShard.topicId && state.nodes.get(nodeId)?.leaving === true) return
  const tombstone = { topicId, partition, nodeId, replicaId, deletedIndex: index }
  state.replicaTombstones.set(replicaId, tombstone)
}

export function replaceReplica(
  state: MetadataState,
  command: ReplaceReplica,
  entry: CommandPosition,
): Execution {
  const { topicId, partition, nodeId, replicaId, newReplicaId } = command
  const isMetadata = topicId === metadataShard.topicId
  const topic = state.topics.get(topicId)
  const places = topic?.partitions[partition]
  const own = isMetadata
    ? metadataPlaceOf(state, nodeId)
    : places?.replicas.find((place) => place.nodeId === nodeId)
  // The shard is no longer placed on this node.
  if (own === undefined) return unchanged
  if (own.replicaId !== replicaId) return { reply: { replicaId: own.replicaId } }
  if (newReplicaId !== state.nextReplicaId) {
    const problem = `replica id ${newReplicaId}, expected ${state.nextReplicaId}`
    throw new MachineDisagreement(entry.index, problem)
  }
  state.nextReplicaId += 1
  const fresh = { nodeId, replicaId: newReplicaId, sinceIndex: entry.index }
  const reply = { replicaId: newReplicaId }
  if (isMetadata) {
    replaceMetadataPlace(state, nodeId, fresh, entry)
    return { reply, change: { kind: 'places-changed', topicId, partition } }
  }
  invariant(topic !== undefined && places !== undefined, 'any other shard is a partition')
  const wanted = places.replicas.map((place) => (place === own ? fresh : place))
  return { ...putPlaces(state, topic, partition, placesAfter(places, wanted, entry.index)), reply }
}

export function setMetadataVoters(
  state: MetadataState,
  command: SetMetadataVoters,
  { index }: CommandPosition,
): Execution {
  const { voters, learners } = command
  const named = new Set([...voters, ...learners])
  const problem = votersProblem(state, voters, learners, named)
  if (problem !== undefined) return refused('QUORATE_INVALID_ARGUMENT', problem)
  const before = state.metadataPlaces
  const placeOf = (nodeId: string) =>
    required(metadataPlacesOn(state, nodeId).at(-1), 'a node without a replica is refused')
  const wanted = { voters: voters.map(placeOf), learners: learners.map(placeOf) }
  if (samePlaces(before, wanted)) return unchanged
  const kept = [...wanted.voters, ...wanted.learners]
  const left = [...before.removing, ...before.voters, ...before.learners]
  const removing = left.filter((place) => !isPlaced(place, kept))
  state.metadataPlaces = { ...wanted, removing, ...changedAt(index, removing) }
  const { topicId, partition } = metadataShard
  return { reply: {}, change: { kind: 'places-changed', topicId, partition } }
}

/** Returns the node's replicas of the metadata shard, with the newest last. */
function metadataPlacesOn(state: MetadataState, nodeId: string): ReplicaPlace[] {
  const { removing, voters, learners } = state.metadataPlaces
  return [...removing, ...voters, ...learners].filter(
    (place) => place.nodeId === nodeId && isAlive(state, place, metadataShard),
  )
}

function votersProblem(
  state: MetadataState,
  voters: readonly string[],
  learners: readonly string[],
  named: ReadonlySet<string>,
): string | undefined {
  if (![1, 3, 5].includes(voters.length)) return `${voters.length} voters, not 1, 3 or 5`
  if (named.size !== voters.length + learners.length) return 'a node is named twice'
  const unknown = [...named].find((nodeId) => metadataPlacesOn(state, nodeId).length === 0)
  if (unknown !== undefined) return `node ${unknown} has no replica of the metadata`
  const missing = [...state.nodes.values()].find(
    ({ nodeId, leaving }) => !leaving && !named.has(nodeId),
  )
  return missing === undefined ? undefined : `node ${missing.nodeId} is not named`
}

function samePlaces(
  before: MetadataPlaces,
  wanted: Pick<MetadataPlaces, 'voters' | 'learners'>,
): boolean {
  const ids = (places: readonly ReplicaPlace[]) => places.map(({ replicaId }) => replicaId)
  return areIds(before.voters, ids(wanted.voters)) && areIds(before.learners, ids(wanted.learners))
}

function putPlaces(
  state: MetadataState,
  topic: TopicMetadata,
  partition: number,
  places: PartitionPlaces,
): Execution {
  const partitions = topic.partitions.with(partition, { partition, ...places })
  state.topics.set(topic.id, { ...topic, partitions })
  return { reply: {}, change: { kind: 'places-changed', topicId: topic.id, partition } }
}
