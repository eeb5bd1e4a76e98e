// Observes each node of a fault plan with large records, and changes nothing. It passes on the committed entries of their
// topic, and hides that topic and its dead letters from the other checkers, which expect only their own traffic.
import type { Witness } from '@quorate/node/config/node-environment'
import type { WireRequest } from '@quorate/node/doors/nats/wire'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import type { LogEntry } from '@quorate/node/storage/log/log-entry'
import { decodeTransactRequest, letterTopicName } from '@quorate/protocol'
import { largeGroup } from '../plan/plan-large.ts'
import type { ClusterWitness } from './cluster.ts'

export class LargeWitness implements ClusterWitness {
  /** The id of the topic, once it exists. */
  topicId: number | undefined
  /** If set, it is called when the first node applies an entry of the topic. */
  onCommitted: ((partition: number, entry: LogEntry) => void) | undefined
  /** The context of each node's latest process. */
  readonly #nodes = new Map<string, NodeContext>()
  /** For each partition, the index of the last entry that any node has applied. */
  readonly #last = new Map<number, number>()
  #deadLetterTopicId: number | undefined

  /** Returns the observer of one node process. It passes what concerns other topics on to `other`. */
  of(node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        this.#nodes.set(node, context)
        const observed = other?.serving(context, handler) ?? handler
        return (request) => (this.#isOwnTransaction(request) ? handler : observed)(request)
      },
      applied: (shard, entry) => {
        const { topicId, partition } = shard
        if (topicId !== this.topicId) {
          if (!this.#isDeadLetterTopic(topicId)) other?.applied(shard, entry)
        } else if (entry.index > (this.#last.get(partition) ?? 0)) {
          this.#last.set(partition, entry.index)
          this.onCommitted?.(partition, entry)
        }
      },
    }
  }

  #isDeadLetterTopic(topicId: number): boolean {
    for (const { metadata } of this.#nodes.values())
      this.#deadLetterTopicId ??= metadata().topicByName(letterTopicName(largeGroup))?.id
    return topicId === this.#deadLetterTopicId
  }

  #isOwnTransaction({ verb, payload }: WireRequest): boolean {
    if (verb !== 'transact') return false
    const topicId = topicIndexOf(decodeTransactRequest(payload).topicId)
    return topicId === this.topicId || this.#isDeadLetterTopic(topicId)
  }
}
