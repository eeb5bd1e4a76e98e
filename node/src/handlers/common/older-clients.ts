// Refuses the requests of clients of earlier releases for topics that have grown. Such a client never adds to its
// cached list of partitions, so it would silently miss the records of new partitions.

import { QuorateError } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { kafkaLevel } from '../../limits/level.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'

/** Remembers which connected clients of earlier releases have used which topics through this node. */
export class OlderClients {
  /** The ids of the topics that each client has used. An entry is removed when its connection closes. */
  readonly #topicIds = new Map<Caller, Set<number>>()

  /**
   * Returns an error if the caller is an older client and the topic has grown. If the topic has not grown, it records
   * that this older client uses it. Call this for each request that relies on a cached list of partitions.
   */
  admit(caller: Caller, topic: TopicMetadata | undefined): QuorateError | undefined {
    const isOlder =
      caller.door === 'nats' && !caller.isShared && (caller.clientLevel ?? 0) < kafkaLevel
    if (!isOlder || topic === undefined) return undefined
    if (topic.growths !== undefined) {
      const detail = `partitions were added to ${topic.name}, and this client would miss their records; upgrade the client`
      return new QuorateError('QUORATE_UNSUPPORTED', detail)
    }
    if (this.#topicIds.get(caller)?.add(topic.id) === undefined) {
      this.#topicIds.set(caller, new Set([topic.id]))
      caller.whenClosed(() => this.#topicIds.delete(caller))
    }
    return undefined
  }

  /** Counts the connections of older clients that have used the topic. */
  countUsing(topicId: number): number {
    return [...this.#topicIds.values()].filter((ids) => ids.has(topicId)).length
  }
}
