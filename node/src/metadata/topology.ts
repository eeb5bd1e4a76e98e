// Says which nodes can fail together, and picks nodes that do not. Nodes share a failure domain if they are in the same
// zone, and a smaller one if they are also on the same machine, which is the host of their address. Everything that
// places replicas or metadata voters asks this class. In a cluster without zones, each machine counts as a zone.
import { isLoopback } from '../text/address.ts'

export interface LocatedNode {
  readonly nodeId: string
  readonly address: string
  readonly zone?: string
}

/** Replaces the replica on the node `from` with one on the node `to`. */
export interface Swap {
  readonly from: string
  readonly to: string
}

interface Domains {
  /** The node's zone. For a node without a zone, it is the machine. */
  readonly outer: string
  readonly machine: string
}

/** The cost of two replicas in one zone. It outweighs any number of shared machines, which cost 1 for each pair. */
const sameZoneCost = 100

/** Restores repeat the placement of earlier versions in clusters with zones, so this must not change. */
function hostOf(address: string): string {
  return address.replace(/:\d+$/, '').toLowerCase()
}

/** Returns the name of the machine at an address. All loopback addresses lead to the same one. */
export function machineOf(address: string): string {
  const host = hostOf(address).replace(/^\[|[\].]$/g, '')
  return isLoopback(host) ? 'localhost' : host
}

export class Topology {
  /** True if at least one node has a zone. */
  readonly hasZones: boolean
  /**
   * True if the choice of nodes can affect what survives a failure. That needs zones, or else several machines of which
   * one has several nodes. If it is false, every choice follows the caller's order alone.
   */
  readonly hasDomains: boolean
  readonly #domains = new Map<string, Domains>()

  constructor(nodes: Iterable<LocatedNode>) {
    const all = [...nodes]
    this.hasZones = all.some(({ zone }) => zone !== undefined)
    const machines = new Set(all.map(({ address }) => machineOf(address))).size
    this.hasDomains = this.hasZones || (machines > 1 && machines < all.length)
    if (!this.hasDomains) return
    for (const { nodeId, address, zone } of all) {
      // The zone is part of the machine's name, because two sites may use the same private addresses.
      const machine = `${zone ?? ''}/${this.hasZones ? hostOf(address) : machineOf(address)}`
      this.#domains.set(nodeId, { outer: zone ?? machine, machine })
    }
  }

  /**
   * Picks up to `count` nodes to join the nodes in `beside`. Each tier is a list of candidates, and is used up before
   * the next one is considered. Within a tier, the result has the best possible spread, and prefers earlier nodes.
   */
  pick(count: number, beside: readonly string[], ...tiers: (readonly string[])[]): string[] {
    const chosen = [...beside]
    for (const tier of tiers) {
      const left = [...tier]
      while (left.length > 0 && chosen.length < beside.length + count) {
        const costs = left.map((nodeId) => this.#cost(nodeId, chosen))
        chosen.push(...left.splice(costs.indexOf(Math.min(...costs)), 1))
      }
    }
    return chosen.slice(beside.length)
  }

  /** Returns a positive number if the swap spreads `nodes` better, a negative one if worse, and otherwise 0. */
  gain(nodes: readonly string[], { from, to }: Swap): number {
    return this.#cost(from, nodes, from) - this.#cost(to, nodes, from)
  }

  /**
   * Returns the swap that improves the spread of `nodes` most, and prefers the `sources` and `targets` that come first.
   * Returns undefined if no swap helps. In that case no combination of several swaps helps either.
   */
  bestSwap(
    nodes: readonly string[],
    sources: readonly string[],
    targets: readonly string[],
  ): Swap | undefined {
    let best: Swap | undefined
    let bestGain = 0
    for (const from of sources) {
      if (this.#cost(from, nodes, from) === 0) continue
      for (const to of targets) {
        const gain = nodes.includes(to) ? 0 : this.gain(nodes, { from, to })
        if (gain > bestGain) [best, bestGain] = [{ from, to }, gain]
      }
    }
    return best
  }

  /** Returns true if `count` of these nodes can be chosen so that a majority survives the loss of any one zone. */
  canSurvive(count: number, candidates: readonly string[]): boolean {
    const outer = this.pick(count, [], candidates).map((id) => this.#domains.get(id)?.outer ?? id)
    const isMinority = (domain: string) =>
      2 * outer.filter((each) => each === domain).length < count
    return outer.length === count && outer.every(isMinority)
  }

  /** Returns the cost of a replica on this node beside those on `others`, not counting the one on `ignored`. */
  #cost(nodeId: string, others: readonly string[], ignored?: string): number {
    const own = this.#domains.get(nodeId)
    if (own === undefined) return 0
    let cost = 0
    for (const other of others) {
      const domains = other === ignored ? undefined : this.#domains.get(other)
      if (domains?.outer === own.outer)
        cost += sameZoneCost + Number(domains.machine === own.machine)
    }
    return cost
  }
}
