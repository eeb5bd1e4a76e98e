// Applies the commands that register, add, replace, remove and forget nodes. Replacing or forgetting a node
// also removes its tombstones, because the data directory that they refer to is gone.

import { kafkaTopicName } from '@quorate/protocol/private'
import { limits } from '../limits/limits.ts'
import { required } from '../observe/invariants.ts'
import { MachineDisagreement } from '../replication/disagreement.ts'
import { changedAt, placesAfter, type ReplicaPlace } from '../replication/places.ts'
import type {
  AddNode,
  ForgetNode,
  RegisterNode,
  RemoveNode,
  ReplaceNode,
  SetAddress,
  SetKafkaAddress,
  SetZone,
} from './commands.ts'
import { type CommandPosition, type Execution, refused, unchanged } from './execution.ts'
import type { MetadataState, NodeRecord, TopicMetadata } from './state.ts'

export function registerNode(state: MetadataState, command: RegisterNode): Execution {
  const { nodeId, incarnation, address, httpAddress } = command
  const known = state.nodes.get(nodeId)
  if (known === undefined) return refused('QUORATE_WRONG_NODE', `node ${nodeId} is not registered`)
  if (known.incarnation !== incarnation) {
    return refused(
      'QUORATE_WRONG_NODE',
      `node ${nodeId} is registered with incarnation ${known.incarnation}, not ${incarnation}`,
    )
  }
  return putAddress(state, known, address, httpAddress)
}

export function setAddress(state: MetadataState, command: SetAddress): Execution {
  const { nodeId, address, httpAddress } = command
  const known = state.nodes.get(nodeId)
  if (known === undefined) return refused('QUORATE_WRONG_NODE', `node ${nodeId} is not registered`)
  return putAddress(state, known, address, httpAddress)
}

export function setZone(state: MetadataState, { nodeId, incarnation, zone }: SetZone): Execution {
  const known = state.nodes.get(nodeId)
  if (known?.incarnation !== incarnation) {
    return refused('QUORATE_WRONG_NODE', `node ${nodeId} has no incarnation ${incarnation}`)
  }
  const { zone: before, kafka, ...rest } = known
  if (before === zone) return unchanged
  // The fields keep the order of machine-codec.ts, so that equal states have equal bytes.
  const node = { ...rest, ...(zone !== undefined && { zone }), ...(kafka && { kafka }) }
  state.nodes.set(nodeId, node)
  return { reply: {}, change: { kind: 'node-changed', node } }
}

export function setKafkaAddress(state: MetadataState, command: SetKafkaAddress): Execution {
  const { nodeId, incarnation, address } = command
  const known = state.nodes.get(nodeId)
  if (known?.incarnation !== incarnation) {
    return refused('QUORATE_WRONG_NODE', `node ${nodeId} has no incarnation ${incarnation}`)
  }
  if (address === (known.kafka?.address ?? '')) return unchanged
  if (known.kafka === undefined) assignBrokerIds(state)
  const { brokerId } = required(state.nodes.get(nodeId)?.kafka, 'every node has a broker id')
  const node = { ...known, kafka: { brokerId, address } }
  state.nodes.set(nodeId, node)
  return { reply: {}, change: { kind: 'node-changed', node } }
}

/**
 * Gives a broker id to every node that has none, in the natural order of their names: `n2` comes before `n10`. The ids
 * therefore do not depend on which node starts first. All replicas must agree on the order, so it uses no locale.
 */
function assignBrokerIds(state: MetadataState): void {
  const keyOf = ({ nodeId }: NodeRecord): string =>
    `${nodeId.replace(/\d+/g, (digits) => digits.padStart(32, '0'))} ${nodeId}`
  const lacking = [...state.nodes.values()].filter(({ kafka }) => kafka === undefined)
  for (const node of lacking.sort((one, other) => (keyOf(one) < keyOf(other) ? -1 : 1))) {
    state.lastBrokerId += 1
    state.nodes.set(node.nodeId, { ...node, kafka: { brokerId: state.lastBrokerId, address: '' } })
  }
}

function putAddress(
  state: MetadataState,
  known: NodeRecord,
  address: string,
  httpAddress: string,
): Execution {
  if (known.address === address && known.httpAddress === httpAddress) return unchanged
  const node = { ...known, address, httpAddress }
  state.nodes.set(node.nodeId, node)
  return { reply: {}, change: { kind: 'node-changed', node } }
}

export function addNode(state: MetadataState, command: AddNode, entry: CommandPosition): Execution {
  const { nodeId, incarnation, address, metadataReplicaId } = command
  const known = state.nodes.get(nodeId)
  if (known?.incarnation === incarnation) {
    // A leaving node may have lost its metadata replica already, and it must not get a new one.
    if (known.leaving) return refused('QUORATE_NODE_LEAVING', nodeId)
    return { reply: { replicaId: placeOfStaying(state, nodeId).replicaId } }
  }
  if (known !== undefined) return refused('QUORATE_NODE_EXISTS', nodeId)
  if (state.nodes.size >= limits.nodesMax) {
    return refused('QUORATE_INVALID_ARGUMENT', `the cluster has ${limits.nodesMax} nodes already`)
  }
  checkFirstId(state, metadataReplicaId, entry)
  const { index } = entry
  const record = { nodeId, incarnation, address, httpAddress: '', leaving: false }
  const node: NodeRecord = { ...record, sinceIndex: index }
  state.nodes.set(nodeId, node)
  state.nextReplicaId += 1
  const { voters, learners, removing } = state.metadataPlaces
  const learner = { nodeId, replicaId: metadataReplicaId, sinceIndex: index }
  const after = { voters, learners: [...learners, learner], removing }
  state.metadataPlaces = { ...after, ...changedAt(index, removing) }
  return { reply: { replicaId: metadataReplicaId }, change: { kind: 'node-added', node } }
}

/** Returns the node's desired replica of the metadata shard, or undefined if it is leaving that shard. */
export function metadataPlaceOf(state: MetadataState, nodeId: string): ReplicaPlace | undefined {
  const { voters, learners } = state.metadataPlaces
  return [...voters, ...learners].find((place) => place.nodeId === nodeId)
}

function placeOfStaying(state: MetadataState, nodeId: string): ReplicaPlace {
  return required(metadataPlaceOf(state, nodeId), 'a node has a metadata replica until it leaves')
}

/**
 * Returns the number of new replica ids needed to replace a node: one for its metadata replica, and one for each of its
 * partition replicas.
 */
export function replicaCountOf(state: MetadataState, nodeId: string): number {
  let count = 1
  for (const { partitions } of state.topics.values()) {
    for (const { replicas } of partitions) {
      if (replicas.some((place) => place.nodeId === nodeId)) count += 1
    }
  }
  return count
}

export function replaceNode(
  state: MetadataState,
  command: ReplaceNode,
  entry: CommandPosition,
): Execution {
  const { nodeId, incarnation, address, firstReplicaId, replicaCount } = command
  const known = state.nodes.get(nodeId)
  if (known === undefined) return refused('QUORATE_UNKNOWN_NODE', nodeId)
  if (known.leaving) return refused('QUORATE_NODE_LEAVING', nodeId)
  if (known.incarnation === incarnation) {
    return { reply: { replicaId: placeOfStaying(state, nodeId).replicaId } }
  }
  checkFirstId(state, firstReplicaId, entry)
  const count = replicaCountOf(state, nodeId)
  if (replicaCount !== count) {
    const problem = `the replica count of ${nodeId} is ${replicaCount}, expected ${count}`
    throw new MachineDisagreement(entry.index, problem)
  }
  const node = { ...known, incarnation, address: address || known.address, sinceIndex: entry.index }
  state.nodes.set(nodeId, node)
  dropTombstonesOf(state, nodeId)
  const fresh = (): ReplicaPlace => {
    const replicaId = state.nextReplicaId
    state.nextReplicaId += 1
    return { nodeId, replicaId, sinceIndex: entry.index }
  }
  replaceMetadataPlace(state, nodeId, fresh(), entry)
  for (const topic of [...state.topics.values()].sort((a, b) => a.id - b.id)) {
    replacePlacesOf(state, topic, nodeId, fresh, entry)
  }
  return { reply: { replicaId: firstReplicaId }, change: { kind: 'node-replaced', node } }
}

/** Replaces a node's metadata replica with `fresh`, which takes over its role as a voter or learner. */
export function replaceMetadataPlace(
  state: MetadataState,
  nodeId: string,
  fresh: ReplicaPlace,
  { index }: CommandPosition,
): void {
  const { voters, learners, removing } = state.metadataPlaces
  const old = placeOfStaying(state, nodeId)
  const left = [...removing, old]
  const replaced = (place: ReplicaPlace) => (place === old ? fresh : place)
  state.metadataPlaces = {
    voters: voters.map(replaced),
    learners: learners.map(replaced),
    removing: left,
    ...changedAt(index, left),
  }
}

function replacePlacesOf(
  state: MetadataState,
  topic: TopicMetadata,
  nodeId: string,
  fresh: () => ReplicaPlace,
  { index }: CommandPosition,
): void {
  const isHere = (place: ReplicaPlace) => place.nodeId === nodeId
  if (!topic.partitions.some(({ replicas }) => replicas.some(isHere))) return
  const partitions = topic.partitions.map((places) => {
    const { partition, replicas } = places
    if (!replicas.some(isHere)) return places
    const wanted = replicas.map((place) => (isHere(place) ? fresh() : place))
    return { partition, ...placesAfter(places, wanted, index) }
  })
  state.topics.set(topic.id, { ...topic, partitions })
}

export function removeNode(state: MetadataState, { nodeId }: RemoveNode): Execution {
  const known = state.nodes.get(nodeId)
  if (known === undefined) return refused('QUORATE_UNKNOWN_NODE', nodeId)
  if (known.leaving) return unchanged
  const left = stayingNodes(state).length - 1
  if (left === 0) return refused('QUORATE_NOT_ENOUGH_NODES', `${nodeId} is the last node`)
  for (const { name, partitions, altered } of state.topics.values()) {
    // `$kafka` never prevents a removal, because the planner lowers its number of replicas when the cluster shrinks.
    if (name === kafkaTopicName) continue
    const replicas = Math.max(
      altered?.replicas ?? 0,
      ...partitions.map((places) => places.replicas.length),
    )
    if (replicas <= left) continue
    const detail = `topic ${name} has ${replicas} replicas, ${left} nodes would be left`
    return refused('QUORATE_NOT_ENOUGH_NODES', detail)
  }
  const node = { ...known, leaving: true }
  state.nodes.set(nodeId, node)
  return { reply: {}, change: { kind: 'node-leaving', node } }
}

/** Returns the sorted ids of the nodes that are not leaving. New replicas are placed only on these nodes. */
export function stayingNodes(state: MetadataState): string[] {
  return [...state.nodes.values()]
    .filter(({ leaving }) => !leaving)
    .map(({ nodeId }) => nodeId)
    .sort()
}

/** Returns the default number of replicas: three, or the number of nodes that are not leaving if that is lower. */
export function defaultReplicas(state: MetadataState): number {
  return Math.min(3, stayingNodes(state).length)
}

export function forgetNode(state: MetadataState, { nodeId }: ForgetNode): Execution {
  const node = state.nodes.get(nodeId)
  if (node === undefined) return unchanged
  if (!node.leaving) return refused('QUORATE_NODE_IN_USE', `${nodeId} is not leaving`)
  if (holdsPlaces(state, nodeId)) {
    return refused('QUORATE_NODE_IN_USE', `replicas on ${nodeId} still serve`)
  }
  state.nodes.delete(nodeId)
  state.requests.delete(nodeId)
  dropTombstonesOf(state, nodeId)
  return { reply: {}, change: { kind: 'node-forgotten', node } }
}

/** Returns true if any shard has a replica on the node, whether it is desired or being removed. */
export function holdsPlaces(state: MetadataState, nodeId: string): boolean {
  const isHere = (place: ReplicaPlace) => place.nodeId === nodeId
  const { removing } = state.metadataPlaces
  if (metadataPlaceOf(state, nodeId) !== undefined || removing.some(isHere)) return true
  return [...state.topics.values()].some(({ partitions }) =>
    partitions.some((places) => places.replicas.some(isHere) || places.removing.some(isHere)),
  )
}

function dropTombstonesOf(state: MetadataState, nodeId: string): void {
  for (const topicId of [...state.tombstones.keys()]) confirmTopic(state, topicId, nodeId)
  for (const tombstone of [...state.replicaTombstones.values()]) {
    if (tombstone.nodeId === nodeId) state.replicaTombstones.delete(tombstone.replicaId)
  }
}

/** Removes a node's replicas from a topic's tombstone: all of them, or only `replicaId` if it is given. */
export function confirmTopic(
  state: MetadataState,
  topicId: number,
  nodeId: string,
  replicaId?: number,
): void {
  const tombstone = state.tombstones.get(topicId)
  if (tombstone === undefined) return
  const replicas = tombstone.replicas.filter(
    (replica) =>
      replica.nodeId !== nodeId || (replicaId !== undefined && replica.replicaId !== replicaId),
  )
  if (replicas.length === 0) state.tombstones.delete(topicId)
  else if (replicas.length < tombstone.replicas.length) {
    state.tombstones.set(topicId, { ...tombstone, replicas })
  }
}

function checkFirstId(state: MetadataState, replicaId: number, { index }: CommandPosition): void {
  if (replicaId === state.nextReplicaId) return
  throw new MachineDisagreement(index, `replica id ${replicaId}, expected ${state.nextReplicaId}`)
}
