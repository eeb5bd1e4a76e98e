// Decides where the replicas of new partitions go. Each partition is spread over the zones and machines.
// As far as that allows, the topic's replicas and preferred leaders are spread over the nodes so that their
// counts differ by at most one. Any remainder goes to the nodes with the lowest load from all topics. The function is
// pure and deterministic. The metadata leader calls it once and puts the result into its command.

import { outOfBounds, required } from '../observe/invariants.ts'
import { SwapGraph } from './swap-graph.ts'
import type { Topology } from './topology.ts'

export interface NodeLoad {
  readonly replicas: number
  /** The number of partitions whose preferred leader is on the node. */
  readonly leaders: number
}

/** Returns a node's entry in a map of loads or counts, which must have been built for a list with that node. */
export function loadIn<Load>(loads: ReadonlyMap<string, Load>, nodeId: string): Load {
  return required(loads.get(nodeId), 'only nodes whose load was counted are compared')
}

export interface PlacementInput {
  /** The nodes that may get replicas. There must be at least `replicas` distinct ones. */
  readonly nodes: readonly string[]
  /** The load from all existing topics. A node that is not in the map has none. */
  readonly load: ReadonlyMap<string, NodeLoad>
  /** The nodes of each existing partition of the topic, with the preferred leader first. A new topic has none. */
  readonly existing?: readonly (readonly string[])[]
  /** The number of partitions to place. */
  readonly partitions: number
  readonly replicas: number
  /** The zones and machines of the nodes. By default, there are no zones. */
  readonly topology?: Topology
}

interface Candidate {
  readonly nodeId: string
  /**
   * `totalReplicas` and `totalLeaders` count the node's replicas and preferred leaders in all topics, including the new
   * one.
   */
  totalReplicas: number
  totalLeaders: number
  /** `replicas` and `leaders` count the node's replicas and preferred leaders in this topic only. */
  replicas: number
  leaders: number
}

/** Returns the node ids of each partition, with the preferred leader first. */
export function placeReplicas(input: PlacementInput): string[][] {
  const candidates = candidatesOf(input)
  if (candidates.length < input.replicas) {
    throw new Error(`too few nodes for ${input.replicas} replicas: ${candidates.length}`)
  }
  const sets = chooseSets(input, candidates)
  const leaders = sets.map(takeLeader)
  evenLeaders(candidates, sets, leaders)
  return sets.map((set, partition) => {
    const leader = leaders[partition] ?? outOfBounds()
    // Rotate the sorted list so that the leader is first. Partitions on the same nodes then differ in follower order.
    const ring = set.toSorted(byNodeId)
    const start = ring.indexOf(leader)
    return [...ring.slice(start), ...ring.slice(0, start)].map(({ nodeId }) => nodeId)
  })
}

/** Returns the nodes of each partition. */
function chooseSets(input: PlacementInput, candidates: readonly Candidate[]): Candidate[][] {
  const { partitions, replicas, topology } = input
  const byId = new Map(candidates.map((candidate) => [candidate.nodeId, candidate]))
  const candidateOf = (nodeId: string) => required(byId.get(nodeId), 'only candidates are chosen')
  const count = (nodeId: string, change: number): void => {
    candidateOf(nodeId).replicas += change
    candidateOf(nodeId).totalReplicas += change
  }
  const emptiestFirst = () => candidates.toSorted(byReplicas).map(({ nodeId }) => nodeId)
  const sets: string[][] = []
  for (let partition = 0; partition < partitions; partition++) {
    const chosen = topology?.hasDomains
      ? topology.pick(replicas, [], emptiestFirst())
      : emptiestFirst().slice(0, replicas)
    for (const nodeId of chosen) count(nodeId, 1)
    sets.push(chosen)
  }
  // With zones, choosing for one partition at a time can leave the nodes less even than they could be.
  const graph = topology?.hasDomains ? new SwapGraph(topology, emptiestFirst(), sets) : undefined
  while (graph !== undefined) {
    const swap = graph.next(new Map(candidates.map((each) => [each.nodeId, each.replicas])))
    if (swap === undefined) break
    const partition = sets.findLastIndex((nodes) => graph.permits(nodes, swap))
    sets[partition] = graph.move(required(sets[partition], 'some partition permits the swap'), swap)
    count(swap.from, -1)
    count(swap.to, 1)
  }
  return sets.map((nodes) => nodes.map(candidateOf))
}

function candidatesOf({ nodes, load, existing = [] }: PlacementInput): Candidate[] {
  return [...new Set(nodes)].sort().map((nodeId) => ({
    nodeId,
    totalReplicas: load.get(nodeId)?.replicas ?? 0,
    totalLeaders: load.get(nodeId)?.leaders ?? 0,
    replicas: existing.filter((set) => set.includes(nodeId)).length,
    leaders: existing.filter(([leader]) => leader === nodeId).length,
  }))
}

function byReplicas(one: Candidate, other: Candidate): number {
  return (
    one.replicas - other.replicas || one.totalReplicas - other.totalReplicas || byNodeId(one, other)
  )
}

function byLeaders(one: Candidate, other: Candidate): number {
  return (
    one.leaders - other.leaders || one.totalLeaders - other.totalLeaders || byNodeId(one, other)
  )
}

function byNodeId(one: Candidate, other: Candidate): number {
  return one.nodeId < other.nodeId ? -1 : one.nodeId > other.nodeId ? 1 : 0
}

function takeLeader(set: readonly Candidate[]): Candidate {
  const leader = required(set.toSorted(byLeaders)[0], 'a partition has a replica')
  leader.leaders += 1
  leader.totalLeaders += 1
  return leader
}

/**
 * Balances the preferred leaders, because choosing them one partition at a time can leave one node with two more than
 * another. Each round moves one leadership between two such nodes, if necessary along a chain: the first node hands a
 * partition's leadership to a follower, that node hands over the leadership of another partition, and so on.
 */
function evenLeaders(
  candidates: readonly Candidate[],
  sets: readonly (readonly Candidate[])[],
  leaders: Candidate[],
): void {
  for (;;) {
    const path = candidates.map((from) => pathToFewer(from, sets, leaders)).find((each) => each)
    if (path === undefined) return
    for (const { partition, to } of path) {
      const from = leaders[partition] ?? outOfBounds()
      from.leaders -= 1
      from.totalLeaders -= 1
      leaders[partition] = to
      to.leaders += 1
      to.totalLeaders += 1
    }
  }
}

interface Move {
  readonly partition: number
  readonly to: Candidate
}

/** Returns the shortest chain of leadership moves from `from` to a node that leads at least two fewer partitions. */
function pathToFewer(
  from: Candidate,
  sets: readonly (readonly Candidate[])[],
  leaders: readonly Candidate[],
): Move[] | undefined {
  const paths = new Map<Candidate, Move[]>([[from, []]])
  for (const [reached, path] of paths) {
    if (reached.leaders <= from.leaders - 2) return path
    for (const [partition, set] of sets.entries()) {
      if (leaders[partition] !== reached) continue
      for (const to of set) {
        if (!paths.has(to)) paths.set(to, [...path, { partition, to }])
      }
    }
  }
  return undefined
}
