// Caches which node leads each shard, as reported by local replicas and by gossip. Handlers read the table,
// and its changes are pushed to clients. The entries are only hints, because each shard elects its own
// leader. The highest term wins, and within a term a known leader is never replaced. Leaders are not stored
// in the metadata log, because that would add a quorum write to every election.
import type { ShardId } from '../storage/log/log-entry.ts'

export interface KnownLeader {
  readonly topicId: number
  readonly partition: number
  /** The leader's node. Absent while the shard is known to have no leader in this term. */
  readonly node?: string
  readonly term: number
}

export class LeaderTable {
  /** The hints whose leader has said that it no longer leads. */
  readonly #ended = new WeakSet<KnownLeader>()
  /** The hints, keyed by topic id and then by partition. */
  readonly #topics = new Map<number, Map<number, KnownLeader>>()

  /**
   * Stores a leader hint and returns true, unless the table already has one for the shard that is at least as recent.
   */
  observe(hint: KnownLeader): boolean {
    const known = this.get(hint)
    if (known !== undefined) {
      if (hint.term < known.term) return false
      if (hint.term === known.term && (known.node !== undefined || hint.node === undefined)) {
        return false
      }
    }
    const partitions = this.#topics.get(hint.topicId)
    if (partitions === undefined) this.#topics.set(hint.topicId, new Map([[hint.partition, hint]]))
    else partitions.set(hint.partition, hint)
    return true
  }

  get({ topicId, partition }: ShardId): KnownLeader | undefined {
    return this.#topics.get(topicId)?.get(partition)
  }

  /**
   * Works like `get`, but names no leader that has stepped down. Reports use it. Requests go to the leader that `get`
   * names, because that node is the first to know its successor.
   */
  current(shard: ShardId): KnownLeader | undefined {
    const known = this.get(shard)
    if (known === undefined || !this.#ended.has(known)) return known
    return { topicId: known.topicId, partition: known.partition, term: known.term }
  }

  /** Notes that a node does not lead the shard in this term or an earlier one, and never will. */
  end(node: string, ended: KnownLeader): void {
    const known = this.get(ended)
    if (known?.node === node && known.term <= ended.term) this.#ended.add(known)
  }

  /**
   * Removes a shard's hint if it names no leader. Call it when the local replica is gone. Nobody else may have heard of
   * that replica's last term, and the hint would then outrank the leader for as long as that one leads.
   */
  forgetElection(shard: ShardId): void {
    if (this.get(shard)?.node === undefined)
      this.#topics.get(shard.topicId)?.delete(shard.partition)
  }

  /** Removes the hints of a deleted topic. */
  forget(topicId: number): void {
    this.#topics.delete(topicId)
  }

  /** Returns the ids of all topics that have hints. */
  topicIds(): IterableIterator<number> {
    return this.#topics.keys()
  }
}
