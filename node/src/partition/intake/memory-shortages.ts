// Tracks which nodes are short of memory. Every replica of a partition holds the same tables, and a follower cannot
// refuse what its leader has appended. A leader therefore refuses on behalf of all nodes that store the partition.
// duties/node-memory.ts and the gossip of peers feed this class.
import type { MemoryShortage } from '../../replication/leader-gossip.ts'
import type { ReplicaLocation } from '../../replication/shard-nodes.ts'

/** The detail of the QUORATE_OVERLOADED error for records that are refused for lack of memory. */
export const memoryFullDetail =
  'a node that stores this partition is running out of memory; quorate cluster status names it'

export class MemoryShortages {
  readonly #byNode = new Map<string, MemoryShortage>()

  /** Records what a node has reported. Pass undefined if it has enough memory, or has become unreachable. */
  told(node: string, shortage: MemoryShortage | undefined): void {
    if (shortage === undefined) this.#byNode.delete(node)
    else this.#byNode.set(node, shortage)
  }

  get isEmpty(): boolean {
    return this.#byNode.size === 0
  }

  ofNode(node: string): MemoryShortage | undefined {
    return this.#byNode.get(node)
  }

  /** Returns the worst shortage among the nodes of these replicas. */
  ofReplicas(replicas: readonly ReplicaLocation[]): MemoryShortage | undefined {
    const all = replicas.map(({ nodeId }) => this.ofNode(nodeId))
    return all.includes('full') ? 'full' : all.find((shortage) => shortage !== undefined)
  }
}
