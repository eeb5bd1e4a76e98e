// Plans the changes that the metadata leader makes by itself. It moves replicas off leaving nodes, resizes
// the partitions of altered topics, chooses the voters of the metadata shard, forgets leaving nodes that are
// empty, and rebalances on request. Each step is an ordinary command, computed only from the current state
// and from which nodes are up. The steps change the desired placement. Each shard's leader then changes its
// Raft configuration to match (replication/membership-driver.ts). A rebalance begins by giving topics the
// replicas back that a restore has taken from them.
import { limits } from '../limits/limits.ts'
import { invariant, required } from '../observe/invariants.ts'
import { isInFlight, type ReplicaPlace } from '../replication/places.ts'
import { votersAmong } from '../storage/folder/plan.ts'
import type { ForgetNode, SetMetadataVoters, SetRebalancing } from './commands.ts'
import { defaultReplicas, holdsPlaces, stayingNodes } from './execute-nodes.ts'
import { kafkaTopicOf } from './kafka-groups.ts'
import type { AlterTopicRequest, ChangeReplicasRequest } from './metadata-request.ts'
import { loadIn, type NodeLoad } from './placement.ts'
import { type ReplicaMove, rebalance } from './rebalance.ts'
import { growableTopics } from './reduced-topics.ts'
import { isAlive, type MetadataState, type TopicPartition, wantedReplicas } from './state.ts'
import { Topology } from './topology.ts'
import { loadByNode } from './views.ts'

export type PlannedStep =
  | Omit<AlterTopicRequest, 'requestId'>
  | Omit<ChangeReplicasRequest, 'requestId'>
  | Omit<SetMetadataVoters, 'requestId'>
  | Omit<ForgetNode, 'requestId'>
  | Omit<SetRebalancing, 'requestId'>

type Up = (nodeId: string) => boolean

/**
 * The maximum number of preferred leaders that are changed at a time. It is high because these changes move no data.
 */
const leadersMax = 64

export function nextSteps(state: MetadataState, isUp: Up): PlannedStep[] {
  const leaving = [...state.nodes.values()].filter((node) => node.leaving)
  // A leaving node is removed from the cluster once it has no replicas left. That includes its replica of the metadata
  // shard, so it would receive no more metadata even if it came back.
  const forgotten = leaving
    .filter(({ nodeId }) => !holdsPlaces(state, nodeId))
    .map(({ nodeId }) => ({ kind: 'forget-node', nodeId }) as const)
  const voters = metadataStep(state, isUp)
  const drains = leaving.length === 0 ? [] : drainSteps(state, isUp)
  const moves = drains.length > 0 ? drains : resizeSteps(state, isUp)
  const evens = state.rebalancing && moves.length === 0 ? rebalanceSteps(state, isUp) : []
  return [
    ...forgotten,
    ...(voters === undefined ? [] : [voters]),
    ...moves,
    ...evens,
    ...kafkaSteps(state),
  ]
}

/** Adjusts the number of replicas of `$kafka` to the size of the cluster, because no operator can alter that topic. */
function kafkaSteps(state: MetadataState): PlannedStep[] {
  const topic = kafkaTopicOf(state)
  const replicas = defaultReplicas(state)
  if (topic === undefined || wantedReplicas(topic) === replicas) return []
  return [{ kind: 'alter-topic', name: topic.name, replicas, config: {} }]
}

/** Counts the partitions that are being moved, no matter who requested the move. */
export function movesInFlight(state: MetadataState): number {
  let count = 0
  for (const { partitions } of state.topics.values()) {
    for (const places of partitions) if (isInFlight(places)) count += 1
  }
  return count
}

// ── leaving nodes ───────────────────────────────────────────────────────────────────────────────

function drainSteps(state: MetadataState, isUp: Up): PlannedStep[] {
  const steps: PlannedStep[] = []
  const load = new Map([...loadByNode(state)].map(([nodeId, each]) => [nodeId, { ...each }]))
  const targets = stayingNodes(state).filter(isUp)
  const topology = new Topology(state.nodes.values())
  let free = limits.movesInFlightMax - movesInFlight(state)
  for (const topic of [...state.topics.values()].sort((a, b) => a.id - b.id)) {
    for (const places of topic.partitions) {
      const isMoving = isInFlight(places)
      if (free <= 0 && !isMoving) continue
      const nodes = drained(state, topology, places, targets, load)
      if (nodes === undefined) continue
      if (!isMoving) free -= 1
      steps.push({
        kind: 'change-replicas',
        topicId: topic.id,
        partition: places.partition,
        nodes,
      })
    }
  }
  return steps
}

type Load = Map<string, { -readonly [Field in keyof NodeLoad]: number }>

/**
 * Returns the partition's nodes after replacing as many leaving nodes as possible, or undefined if none can be
 * replaced.
 */
function drained(
  state: MetadataState,
  topology: Topology,
  { replicas }: TopicPartition,
  targets: readonly string[],
  load: Load,
): string[] | undefined {
  const isLeaving = (nodeId: string) => state.nodes.get(nodeId)?.leaving === true
  const before = replicas.map(({ nodeId }) => nodeId)
  if (!before.some(isLeaving)) return undefined
  const loadOf = (nodeId: string) => loadIn(load, nodeId)
  const emptiestFirst = targets
    .filter((nodeId) => !before.includes(nodeId))
    .sort((a, b) => loadOf(a).replicas - loadOf(b).replicas)
  const kept = before.filter((nodeId) => !isLeaving(nodeId))
  const free = topology.pick(before.length - kept.length, kept, emptiestFirst)
  if (free.length === 0) return undefined
  const nodes = before.map((nodeId) => (isLeaving(nodeId) ? (free.shift() ?? nodeId) : nodeId))
  for (const nodeId of nodes) if (!before.includes(nodeId)) loadOf(nodeId).replicas += 1
  if (nodes[0] === before[0]) return nodes
  const [leader] = nodes
    .filter((nodeId) => !isLeaving(nodeId))
    .sort((a, b) => loadOf(a).leaders - loadOf(b).leaders)
  invariant(leader !== undefined, 'a node that replaces a leaving one is staying')
  loadOf(leader).leaders += 1
  return [leader, ...nodes.filter((nodeId) => nodeId !== leader)]
}

/**
 * Returns true if the node has confirmed all the replica deletions that it was ordered to perform. Also returns true if
 * the node is down, because it may never return, and its data directory leaves the cluster with it.
 */
function hasConfirmed(state: MetadataState, nodeId: string, isUp: Up): boolean {
  if (!isUp(nodeId)) return true
  return (
    [...state.tombstones.values()].every(({ replicas }) =>
      replicas.every((replica) => replica.nodeId !== nodeId),
    ) && [...state.replicaTombstones.values()].every((each) => each.nodeId !== nodeId)
  )
}

// ── the metadata shard ──────────────────────────────────────────────────────────────────────────

function metadataStep(state: MetadataState, isUp: Up): PlannedStep | undefined {
  const { voters, learners } = state.metadataPlaces
  const wanted = wantedVoters(state, isUp) ?? voters.map(({ nodeId }) => nodeId)
  const following = [...voters, ...learners]
    .map(({ nodeId }) => nodeId)
    .filter((nodeId) => !wanted.includes(nodeId) && followsOn(state, nodeId, isUp))
  if (areNodes(voters, wanted) && areNodes(learners, following)) return undefined
  return { kind: 'set-metadata-voters', voters: wanted, learners: following.sort() }
}

/** Returns the desired voters of the metadata shard, or undefined if too few nodes are up to choose them. */
function wantedVoters(state: MetadataState, isUp: Up): string[] | undefined {
  const topology = new Topology(state.nodes.values())
  const count = voterCount(state, topology)
  const wanted = votersOf(state, topology, isUp, count)
  if (wanted !== undefined || count < 5) return wanted
  // If five voters cannot be found, use three, so that the removal of a leaving voter is not blocked.
  const isLeft = state.metadataPlaces.voters.some(({ nodeId }) => state.nodes.get(nodeId)?.leaving)
  return isLeft ? votersOf(state, topology, isUp, 3) : undefined
}

/**
 * Returns the number of metadata voters. It is three instead of five if only three can survive the loss of a zone, as
 * with zones of four, one and one nodes. In a cluster with zones, nodes without one are left out, because a node that
 * was just added has not reported its zone yet.
 */
function voterCount(state: MetadataState, topology: Topology): number {
  const staying = stayingNodes(state)
  const zoned = staying.filter(
    (nodeId) => !topology.hasZones || state.nodes.get(nodeId)?.zone !== undefined,
  )
  const isThreeSafer =
    zoned.length >= 5 && !topology.canSurvive(5, zoned) && topology.canSurvive(3, zoned)
  return isThreeSafer ? 3 : votersAmong(staying.length)
}

/**
 * Chooses `count` voters. Current voters that are not leaving are kept, and those that are up are preferred
 * if there are too many. Learners that are up fill the remaining seats. A voter then gives its seat to a node that is
 * up if that improves the spread over zones, so zones never reduce the number of voters that are up.
 */
function votersOf(
  state: MetadataState,
  topology: Topology,
  isUp: Up,
  count: number,
): string[] | undefined {
  const staying = new Set(stayingNodes(state))
  const { voters, learners } = state.metadataPlaces
  const remaining = voters.map(({ nodeId }) => nodeId).filter((nodeId) => staying.has(nodeId))
  const isDown = (nodeId: string) => !isUp(nodeId)
  const kept =
    remaining.length <= count
      ? remaining
      : topology.pick(count, [], remaining.filter(isUp), remaining.filter(isDown))
  const fresh = learners
    .map(({ nodeId }) => nodeId)
    .filter((nodeId) => staying.has(nodeId) && isUp(nodeId))
    .sort()
  const wanted = [...kept, ...topology.pick(count - kept.length, kept, fresh)]
  if (wanted.length < count) return undefined
  const targets = [...remaining.filter(isUp), ...fresh]
  for (;;) {
    const sources = [...wanted.filter(isDown), ...wanted.filter(isUp).reverse()]
    const swap = topology.bestSwap(wanted, sources, targets)
    if (swap === undefined) return wanted
    wanted[wanted.indexOf(swap.from)] = swap.to
  }
}

/**
 * Returns true if the node must keep its metadata replica. A leaving node keeps it until all its other replicas have
 * moved and it has either confirmed their deletion or is down.
 */
function followsOn(state: MetadataState, nodeId: string, isUp: Up): boolean {
  if (state.nodes.get(nodeId)?.leaving !== true) return true
  const isHere = (place: ReplicaPlace) => place.nodeId === nodeId
  for (const { partitions } of state.topics.values()) {
    for (const { replicas, removing } of partitions) {
      if (replicas.some(isHere) || removing.some(isHere)) return true
    }
  }
  return !hasConfirmed(state, nodeId, isUp)
}

function areNodes(places: readonly ReplicaPlace[], nodeIds: readonly string[]): boolean {
  return places.length === nodeIds.length && places.every(({ nodeId }) => nodeIds.includes(nodeId))
}

// ── rebalancing ─────────────────────────────────────────────────────────────────────────────────

function rebalanceSteps(state: MetadataState, isUp: Up): PlannedStep[] {
  const growable = growableTopics(state, isUp).slice(0, limits.movesInFlightMax)
  if (growable.length > 0) {
    return growable.map(({ topic, possibleReplicas: replicas }) => {
      return { kind: 'alter-topic', name: topic.name, replicas, config: {} }
    })
  }
  const inFlight = movesInFlight(state)
  const free = limits.movesInFlightMax - inFlight
  if (free <= 0) return []
  const { moves } = rebalance(state, isUp, free)
  const changes =
    moves.length > 0 || inFlight > 0 ? moves : rebalance(state, isUp, leadersMax).leaders
  if (changes.length === 0 && inFlight === 0) return [{ kind: 'set-rebalancing', on: false }]
  return changes.map(({ topicId, partition, to }) => {
    return { kind: 'change-replicas', topicId, partition, nodes: to }
  })
}

/** Predicts the moves with which a rebalance gives reduced topics more replicas. */
export function regrowthMoves(state: MetadataState, isUp: Up): ReplicaMove[] {
  const topology = new Topology(state.nodes.values())
  const load = replicaCounts(state, isUp)
  return growableTopics(state, isUp).flatMap(({ topic, possibleReplicas }) =>
    topic.partitions.flatMap((places) => {
      const from = places.replicas.map(({ nodeId }) => nodeId)
      const to = grown(topology, places, [], possibleReplicas, load)
      if (to === undefined) return []
      return [{ topicId: topic.id, topic: topic.name, partition: places.partition, from, to }]
    }),
  )
}

/** The number of replicas on each node that is up and not leaving. */
type ReplicaCounts = Map<string, number>

function replicaCounts(state: MetadataState, isUp: Up): ReplicaCounts {
  const all = loadByNode(state)
  const usable = stayingNodes(state).filter(isUp)
  return new Map(usable.map((nodeId) => [nodeId, loadIn(all, nodeId).replicas]))
}

/**
 * Plans the moves that add or remove replicas after a topic's replica count was altered, a few partitions at a time.
 * The remaining replicas stay on their nodes.
 */
function resizeSteps(state: MetadataState, isUp: Up): PlannedStep[] {
  const altered = [...state.topics.values()].filter((topic) => topic.altered !== undefined)
  if (altered.length === 0) return []
  const topology = new Topology(state.nodes.values())
  const load = replicaCounts(state, isUp)
  const steps: PlannedStep[] = []
  let free = limits.movesInFlightMax - movesInFlight(state)
  for (const topic of altered.sort((a, b) => a.id - b.id)) {
    const count = wantedReplicas(topic)
    for (const places of topic.partitions) {
      // A partition that is already moving can be changed even when `movesInFlightMax` is reached, because the number
      // of moving partitions stays the same. A stuck resize can therefore always be undone.
      const isMoving = isInFlight(places)
      if (places.replicas.length === count || (free <= 0 && !isMoving)) continue
      const holders = places.removing
        .filter(
          (place) =>
            isAlive(state, place, { topicId: topic.id, partition: places.partition }) &&
            !required(state.nodes.get(place.nodeId), 'a live replica is on a known node').leaving,
        )
        .map(({ nodeId }) => nodeId)
      const nodes =
        places.replicas.length < count
          ? grown(topology, places, holders, count, load)
          : shrunk(topology, places, count, load)
      if (nodes === undefined) continue
      if (!isMoving) free -= 1
      steps.push({
        kind: 'resize-partition',
        topicId: topic.id,
        partition: places.partition,
        nodes,
      })
    }
  }
  return steps
}

/**
 * Returns the partition's nodes, extended to `count`, or undefined if too few nodes are up. `holders` are the nodes
 * that still have a replica that is being removed. They are chosen first, even if they are down.
 */
function grown(
  topology: Topology,
  { replicas }: TopicPartition,
  holders: readonly string[],
  count: number,
  load: ReplicaCounts,
): string[] | undefined {
  const before = replicas.map(({ nodeId }) => nodeId)
  const others = [...new Set([...load.keys(), ...holders])].filter(
    (nodeId) => !before.includes(nodeId),
  )
  if (before.length + others.length < count) return undefined
  const holding = others.filter((nodeId) => holders.includes(nodeId))
  const emptiestFirst = others
    .filter((nodeId) => !holders.includes(nodeId))
    .sort((a, b) => loadIn(load, a) - loadIn(load, b))
  const added = topology.pick(count - before.length, before, holding, emptiestFirst)
  for (const nodeId of added) if (load.has(nodeId)) load.set(nodeId, loadIn(load, nodeId) + 1)
  return [...before, ...added]
}

/**
 * Returns the partition's nodes, reduced to `count`. Nodes that are down or leaving are dropped first, then those that
 * share a zone or a machine, and then those with the most replicas. The preferred leader is kept unless it is down or
 * leaving.
 */
function shrunk(
  topology: Topology,
  { replicas }: TopicPartition,
  count: number,
  load: ReplicaCounts,
): string[] {
  const before = replicas.map(({ nodeId }) => nodeId)
  const cost = (nodeId: string): number => (nodeId === before[0] ? -1 : loadIn(load, nodeId))
  const usable = before.filter((nodeId) => load.has(nodeId)).sort((a, b) => cost(a) - cost(b))
  const unusable = before.filter((nodeId) => !load.has(nodeId))
  const kept = topology.pick(count, [], usable, unusable)
  const dropped = before.filter((nodeId) => !kept.includes(nodeId))
  for (const nodeId of dropped) if (load.has(nodeId)) load.set(nodeId, loadIn(load, nodeId) - 1)
  return before.filter((nodeId) => kept.includes(nodeId))
}
