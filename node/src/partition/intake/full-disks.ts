// Tracks which nodes have a full disk, which means that their free space is below the reserve. Such a node should not
// lead, but it goes on storing records as a follower. A partition that it has handed over therefore still refuses records
// if the quorum depends on full disks. Otherwise the last node with room would take over all partitions and use up the
// others' reserves, and the cluster could no longer commit the deletion of a topic.
import type { ReplicaLocation } from '../../replication/shard-nodes.ts'

export class FullDisks {
  readonly #full = new Set<string>()
  /** The nodes that are reachable and whose disks are not full, including this one. */
  readonly #withRoom = new Set<string>()

  /** Records what a node has reported. `isFull` is undefined if the node has become unreachable. */
  told(node: string, isFull: boolean | undefined): void {
    this.#full.delete(node)
    this.#withRoom.delete(node)
    if (isFull === true) this.#full.add(node)
    else if (isFull === false) this.#withRoom.add(node)
  }

  get isEmpty(): boolean {
    return this.#full.size === 0
  }

  isFull(node: string): boolean {
    return this.#full.has(node)
  }

  hasRoom(node: string): boolean {
    return this.#withRoom.has(node)
  }

  /** Returns true if the preferred leader, which comes first, has a full disk, and the replicas with room form no quorum. */
  blocks(replicas: readonly ReplicaLocation[]): boolean {
    const withRoom = replicas.filter(({ nodeId }) => this.hasRoom(nodeId)).length
    return 2 * withRoom <= replicas.length && this.isFull(replicas[0]?.nodeId ?? '')
  }
}
