// Counts the idempotency keys of all replicas on this node, and tracks which nodes have no room for more. A follower must
// store every key that its leader has accepted, so a leader refuses new keys while the node of any replica is full.
// Nothing else depends on the capacity: a node applies its log and loads its checkpoints even if they exceed it.
import { type ClusterLevel, sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { ReplicaLocation } from '../../replication/shard-nodes.ts'

/** The memory that is reserved for each key. It includes the index and the unused room of tables/key-table.ts. */
export const keyBytesMax = 50

/** Versions before the feature level `sizeLevel` keep keys on the heap, and do not report when they are full. */
const olderPartitionKeysMax = 1_000_000

/** Returns how many keys one partition may remember at the cluster's feature level. */
export function partitionKeysMax(level: Pick<ClusterLevel, 'has'>): number {
  return level.has(sizeLevel)
    ? limits.idempotencyKeysMax
    : Math.min(limits.idempotencyKeysMax, olderPartitionKeysMax)
}

/** Any node has room for a second copy of this many keys. */
const fewKeys = 1_000_000

export class KeyCapacity {
  /** The number of keys at which this node is full. */
  readonly limit: number
  /** The number of keys in all replicas on this node. Each partition actor adds and subtracts its own. */
  used = 0
  /** The other nodes that have reported that they are full. */
  readonly #fullPeers = new Set<string>()
  #wasFull = false

  constructor(shareBytes: number) {
    this.limit = Math.floor(shareBytes / keyBytesMax)
  }

  get isFull(): boolean {
    return this.used >= this.limit
  }

  /** True if replicas can keep their keys while they receive the snapshots that replace them. */
  get hasRoomForSnapshots(): boolean {
    return this.used <= Math.max(fewKeys, this.limit / 4)
  }

  /** Returns true if this node has become full, or has room again, since the last call. */
  takeNews(): boolean {
    const isNews = this.isFull !== this.#wasFull
    this.#wasFull = this.isFull
    return isNews
  }

  /** Records what a peer has reported. An unreachable peer does not count as full, so that its failure stops no sends. */
  told(node: string, isFull: boolean): void {
    if (isFull) this.#fullPeers.add(node)
    else this.#fullPeers.delete(node)
  }

  /** Returns true if this node or the node of one of these replicas is full. */
  blocks(replicas: () => readonly ReplicaLocation[]): boolean {
    if (this.isFull) return true
    return this.#fullPeers.size > 0 && replicas().some(({ nodeId }) => this.#fullPeers.has(nodeId))
  }
}
