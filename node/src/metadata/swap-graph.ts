// Finds the replica moves that even out the nodes without making the spread of any partition worse. Zones can forbid
// the direct move from a full node to an empty one, although a chain of moves through other nodes is allowed. The
// graph therefore has an edge from one node to another if some partition may move that way.
import type { Swap, Topology } from './topology.ts'

export class SwapGraph {
  readonly #topology: Topology
  readonly #targets: readonly string[]
  /** The number of partitions on each set of nodes. Many partitions share a set, and its edges are computed once. */
  readonly #sets = new Map<string, number>()
  /** For each pair of nodes, the number of sets that allow the move. Invariant: every number is positive. */
  readonly #edges = new Map<string, Map<string, number>>()

  /** `targets` are the nodes that may receive replicas, and `sets` has the nodes of each partition. */
  constructor(topology: Topology, targets: readonly string[], sets: Iterable<readonly string[]>) {
    this.#topology = topology
    this.#targets = targets
    for (const nodes of sets) this.#count(nodes, 1)
  }

  /** Returns true if a partition on `nodes` may make this move. */
  permits(nodes: readonly string[], swap: Swap): boolean {
    const isPossible = nodes.includes(swap.from) && !nodes.includes(swap.to)
    return isPossible && this.#topology.gain(nodes, swap) >= 0
  }

  /** Records that a partition on `nodes` makes this move, and returns its new nodes. */
  move(nodes: readonly string[], { from, to }: Swap): string[] {
    const after = nodes.map((nodeId) => (nodeId === from ? to : nodeId))
    this.#count(nodes, -1)
    this.#count(after, 1)
    return after
  }

  /**
   * Returns the next move towards even `counts` of replicas, or undefined if they are as even as the spread allows. It
   * is the last move of the shortest chain that ends at a node with at least two replicas fewer than the first. Either
   * that move evens out two nodes, or it leaves a shorter chain, so repeating it always ends. With `isDirectOnly`,
   * only chains of one move are considered.
   */
  next(counts: ReadonlyMap<string, number>, isDirectOnly = false): Swap | undefined {
    const of = (nodeId: string) => counts.get(nodeId) ?? 0
    const ascending = this.#targets.toSorted((a, b) => of(a) - of(b))
    let searches = [...counts.keys()]
      .sort((a, b) => of(b) - of(a))
      .map((first) => ({ first, ends: [first], seen: new Set([first]) }))
    while (searches.length > 0) {
      for (const search of searches) {
        const { first, ends, seen } = search
        search.ends = []
        for (const to of ascending) {
          const from = seen.has(to) ? undefined : ends.find((end) => this.#edges.get(end)?.has(to))
          if (from === undefined) continue
          if (of(first) - of(to) >= 2) return { from, to }
          seen.add(to)
          search.ends.push(to)
        }
      }
      searches = isDirectOnly ? [] : searches.filter(({ ends }) => ends.length > 0)
    }
    return undefined
  }

  #count(nodes: readonly string[], change: 1 | -1): void {
    const partitions = add(this.#sets, nodes.toSorted().join(), change)
    if (partitions !== (change === 1 ? 1 : 0)) return
    for (const from of nodes) {
      const edges = this.#edges.get(from) ?? new Map<string, number>()
      this.#edges.set(from, edges)
      for (const to of this.#targets) if (this.permits(nodes, { from, to })) add(edges, to, change)
    }
  }
}

/** Changes a count and returns it. A count of 0 is deleted. */
function add(counts: Map<string, number>, key: string, change: number): number {
  const count = (counts.get(key) ?? 0) + change
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
  return count
}
