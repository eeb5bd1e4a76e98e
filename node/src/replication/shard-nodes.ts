// Maps each replica of one shard to its node, so that raft-host.ts can address messages. It learns from the
// placement in the metadata, from the shard's configuration entries and from the senders of messages. A
// replica id never moves to another node, so a mapping never becomes outdated.
import type { Configuration, ReplicaId } from '@quorate/raft'
import { decodeConfiguration, membersWithoutNode } from '../storage/log/configuration-entry.ts'
import type { LogEntry } from '../storage/log/log-entry.ts'

export interface ReplicaLocation {
  readonly replicaId: ReplicaId
  readonly nodeId: string
}

export class ShardNodes {
  readonly #known = new Map<ReplicaId, string>()
  /** Returns the shard's current placement from the metadata. It is consulted for unknown replicas. */
  readonly #places: () => Iterable<ReplicaLocation>

  constructor(places: () => Iterable<ReplicaLocation>) {
    this.#places = places
  }

  nodeOf(replica: ReplicaId): string | undefined {
    const known = this.#known.get(replica)
    if (known !== undefined) return known
    for (const { replicaId, nodeId } of this.#places()) this.learn(replicaId, nodeId)
    return this.#known.get(replica)
  }

  /** Returns the ids of all known replicas. */
  all(): ReplicaId[] {
    for (const { replicaId, nodeId } of this.#places()) this.learn(replicaId, nodeId)
    return [...this.#known.keys()]
  }

  /**
   * Returns the members whose nodes are not known. A replica's hard state has only the members' ids, so after a restart
   * it may have such members until this node's metadata has caught up.
   */
  unknownIn(configuration: Configuration): ReplicaId[] {
    return membersWithoutNode(configuration, (replica) => this.nodeOf(replica))
  }

  learn(replica: ReplicaId, node: string): void {
    if (!this.#known.has(replica)) this.#known.set(replica, node)
  }

  learnFrom({ configuration, payload }: LogEntry): void {
    if (configuration === undefined) return
    for (const [replica, node] of decodeConfiguration(payload)?.nodes ?? []) {
      this.learn(replica, node)
    }
  }
}
