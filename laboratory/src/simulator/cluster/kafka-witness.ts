// Reads the ids of Kafka groups from the metadata of the simulated nodes. The checkers of native groups need
// these ids, so that they can ignore the cursors that mirror committed offsets. It also passes the committed entries
// on to the checker of Kafka transactions.
import type { Witness } from '@quorate/node/config/node-environment'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { kafkaTopicOf } from '@quorate/node/metadata/kafka-groups'
import { type LogEntry, type ShardId, shardKey } from '@quorate/node/storage/log/log-entry'
import type { ClusterWitness } from './cluster.ts'

export class KafkaWitness implements ClusterWitness {
  /** The id of the transactional producers' topic, once it exists. */
  transactionTopicId: number | undefined
  /** If set, it is called whenever any node applies an entry. */
  onApplied: ((shard: ShardId, entry: LogEntry) => void) | undefined
  /** The context of each node's latest process. */
  readonly #nodes = new Map<string, NodeContext>()
  readonly #groupIds = new Set<number>()

  /** Returns the observer of one node process. It passes everything on to `other`. */
  of(node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        // Collect the group ids before replacing the context of a restarted node. The new process may apply partition
        // entries before it has loaded the metadata.
        this.#learnGroups()
        this.#nodes.set(node, context)
        return other?.serving(context, handler) ?? handler
      },
      applied: (shard, entry) => {
        this.onApplied?.(shard, entry)
        other?.applied(shard, entry)
      },
    }
  }

  isKafkaGroup(groupId: number): boolean {
    this.#learnGroups()
    return this.#groupIds.has(groupId)
  }

  /** Returns whether any node knows that the cluster has reached a feature level. */
  hasReached(level: number): boolean {
    return [...this.#nodes.values()].some(({ cluster }) => cluster.level.has(level))
  }

  /** Returns true if `key` is the shard key of `$kafka`. */
  isCoordinatorShard(key: string): boolean {
    return [...this.#nodes.values()].some((context) => {
      const topic = kafkaTopicOf(context.metadata().state)
      return topic !== undefined && shardKey({ topicId: topic.id, partition: 0 }) === key
    })
  }

  /** Returns true if all transactions of this shard are Kafka's, so that the checkers of native ones must ignore it. */
  hasKafkaTransactions(shard: ShardId): boolean {
    if (this.transactionTopicId === undefined) return false
    return shard.topicId === this.transactionTopicId || this.isCoordinatorShard(shardKey(shard))
  }

  #learnGroups(): void {
    for (const context of this.#nodes.values()) {
      for (const { id, protocol } of context.metadata().state.groups.records.values())
        if (protocol === 'kafka') this.#groupIds.add(id)
    }
  }
}
