// Computes the replica moves and changes of preferred leaders that balance the cluster, so that any two nodes differ by
// at most one replica and one preferred leader. Each move takes a replica to a node that has at least two fewer, which
// keeps the number of moves minimal. Every partition is first spread over zones and machines as well as possible, and
// the nodes are then balanced only as far as that spread allows. The function is pure and deterministic. planner.ts and
// the dry run of `cluster rebalance` use it.

import { required } from '../observe/invariants.ts'
import { isInFlight } from '../replication/places.ts'
import { loadIn } from './placement.ts'
import type { MetadataState, TopicMetadata } from './state.ts'
import { SwapGraph } from './swap-graph.ts'
import { type Swap, Topology } from './topology.ts'

export interface ReplicaMove {
  readonly topicId: number
  readonly topic: string
  readonly partition: number
  /** The partition's nodes before the move. Both `from` and `to` list the preferred leader first. */
  readonly from: readonly string[]
  readonly to: readonly string[]
}

export interface Rebalance {
  /** The changes that move a replica to another node. */
  readonly moves: readonly ReplicaMove[]
  /** The changes that only pick another preferred leader. They are computed only if `moves` is empty. */
  readonly leaders: readonly ReplicaMove[]
}

interface Layout {
  readonly topic: TopicMetadata
  readonly partition: number
  readonly before: readonly string[]
  nodes: readonly string[]
}

/** Plans at most `max` replica moves or, if none are needed, at most `max` changes of preferred leaders. */
export function rebalance(
  state: MetadataState,
  isUp: (nodeId: string) => boolean,
  max = Number.POSITIVE_INFINITY,
): Rebalance {
  const staying = [...state.nodes.values()]
    .filter(({ leaving }) => !leaving)
    .map(({ nodeId }) => nodeId)
    .sort()
  const layouts = layoutsOf(state)
  const targets = staying.filter(isUp)
  const topology = new Topology(state.nodes.values())
  if (topology.hasDomains) moveInZones(state, topology, layouts, { staying, targets, max })
  else {
    for (let moved = 0; moved < max; moved++) {
      if (!moveOne(state, layouts, staying, targets)) break
    }
  }
  const moves = changed(layouts)
  if (moves.length > 0) return { moves, leaders: [] }
  for (let turned = 0; turned < max; turned++) {
    if (!turnOne(layouts, staying, targets)) break
  }
  return { moves, leaders: changed(layouts) }
}

/** Returns the partitions that may be changed, which are those with no move in flight. */
function layoutsOf(state: MetadataState): Layout[] {
  return [...state.topics.values()]
    .sort((a, b) => a.id - b.id)
    .flatMap((topic) =>
      topic.partitions
        .filter((places) => !isInFlight(places))
        .map(({ partition, replicas }) => {
          const before = replicas.map(({ nodeId }) => nodeId)
          return { topic, partition, before, nodes: before }
        }),
    )
}

function changed(layouts: readonly Layout[]): ReplicaMove[] {
  return layouts
    .filter(({ before, nodes }) => before !== nodes)
    .map(({ topic, partition, before, nodes }) => ({
      topicId: topic.id,
      topic: topic.name,
      partition,
      from: before,
      to: nodes,
    }))
}

function moveOne(
  state: MetadataState,
  layouts: readonly Layout[],
  staying: readonly string[],
  targets: readonly string[],
): boolean {
  const counts = replicaCounts(state, layouts, staying)
  const of = (nodeId: string) => loadIn(counts, nodeId)
  const descending = staying.toSorted((a, b) => of(b) - of(a))
  const ascending = targets.toSorted((a, b) => of(a) - of(b))
  for (const from of descending) {
    for (const to of ascending) {
      if (of(from) - of(to) < 2) break
      const layout = bestToMove(layouts, { from, to })
      if (layout === undefined) continue
      layout.nodes = layout.nodes.map((nodeId) => (nodeId === from ? to : nodeId))
      return true
    }
  }
  return false
}

/** Makes at most `max` moves: first those that spread a partition better, and then those that even out the nodes. */
function moveInZones(
  state: MetadataState,
  topology: Topology,
  layouts: readonly Layout[],
  { staying, targets, max }: { staying: string[]; targets: string[]; max: number },
): void {
  const counts = replicaCounts(state, layouts, staying)
  const of = (nodeId: string) => loadIn(counts, nodeId)
  const sets = layouts.map(({ nodes }) => nodes)
  const graph = new SwapGraph(topology, targets, sets)
  let ascending = targets.toSorted((a, b) => of(a) - of(b))
  let moved = 0
  const move = (layout: Layout, swap: Swap): void => {
    layout.nodes = graph.move(layout.nodes, swap)
    counts.set(swap.from, of(swap.from) - 1).set(swap.to, of(swap.to) + 1)
    ascending = targets.toSorted((a, b) => of(a) - of(b))
    moved += 1
  }
  for (const layout of layouts) {
    while (moved < max) {
      // Between nodes that are equally full, the preferred leader is the last to give up its replica.
      const sources = layout.nodes.filter((nodeId) => counts.has(nodeId)).reverse()
      sources.sort((a, b) => of(b) - of(a))
      const swap = topology.bestSwap(layout.nodes, sources, ascending)
      if (swap === undefined) break
      move(layout, swap)
    }
  }
  // The graph lacks the partitions that are moving. Chains that were planned without them could undo each other.
  const isDirectOnly = layouts.length < state.partitionCount
  while (moved < max) {
    const swap = graph.next(counts, isDirectOnly)
    if (swap === undefined) return
    move(required(bestToMove(layouts, swap, graph), 'some partition permits the swap'), swap)
  }
}

/** Counts the replicas on each node. A replica that is being moved counts at its destination. */
function replicaCounts(
  state: MetadataState,
  layouts: readonly Layout[],
  staying: readonly string[],
): Map<string, number> {
  const counts = new Map(staying.map((nodeId) => [nodeId, 0]))
  const add = (nodeId: string) => {
    const count = counts.get(nodeId)
    if (count !== undefined) counts.set(nodeId, count + 1)
  }
  for (const { nodes } of layouts) nodes.forEach(add)
  for (const { partitions } of state.topics.values()) {
    for (const places of partitions) {
      if (isInFlight(places)) for (const { nodeId } of places.replicas) add(nodeId)
    }
  }
  return counts
}

/**
 * Picks the partition to move. It prefers the topic that is most unevenly spread between the two nodes, and
 * then a partition whose preferred leader is not `from`.
 */
function bestToMove(layouts: readonly Layout[], swap: Swap, graph?: SwapGraph): Layout | undefined {
  const { from, to } = swap
  const surplus = new Map<number, number>()
  for (const { topic, nodes } of layouts) {
    const change = Number(nodes.includes(from)) - Number(nodes.includes(to))
    surplus.set(topic.id, (surplus.get(topic.id) ?? 0) + change)
  }
  let best: Layout | undefined
  let bestScore = Number.NEGATIVE_INFINITY
  for (const layout of layouts) {
    if (!layout.nodes.includes(from) || layout.nodes.includes(to)) continue
    const ofTopic = required(surplus.get(layout.topic.id), 'each topic was counted')
    const score = ofTopic * 2 + Number(layout.nodes[0] !== from)
    if (score > bestScore && graph?.permits(layout.nodes, swap) !== false) {
      best = layout
      bestScore = score
    }
  }
  return best
}

/**
 * Moves one preferred leadership to a node that leads at least two fewer partitions, either directly or by changing the
 * leaders of several partitions in a chain. Returns false if no such move exists.
 */
function turnOne(
  layouts: readonly Layout[],
  staying: readonly string[],
  targets: readonly string[],
): boolean {
  const counts = new Map(staying.map((nodeId) => [nodeId, 0]))
  for (const { nodes } of layouts) {
    const [leader = ''] = nodes
    if (counts.has(leader)) counts.set(leader, loadIn(counts, leader) + 1)
  }
  for (const from of staying.toSorted((a, b) => loadIn(counts, b) - loadIn(counts, a))) {
    const path = pathToFewer(from, layouts, counts, new Set(targets))
    if (path === undefined) continue
    for (const { layout, to } of path) {
      layout.nodes = [to, ...layout.nodes.filter((nodeId) => nodeId !== to)]
    }
    return true
  }
  return false
}

interface Turn {
  readonly layout: Layout
  readonly to: string
}

function pathToFewer(
  from: string,
  layouts: readonly Layout[],
  counts: ReadonlyMap<string, number>,
  targets: ReadonlySet<string>,
): Turn[] | undefined {
  const paths = new Map<string, Turn[]>([[from, []]])
  for (const [reached, path] of paths) {
    if (loadIn(counts, reached) <= loadIn(counts, from) - 2) return path
    for (const layout of layouts) {
      if (layout.nodes[0] !== reached) continue
      for (const to of layout.nodes) {
        if (targets.has(to) && !paths.has(to)) paths.set(to, [...path, { layout, to }])
      }
    }
  }
  return undefined
}
