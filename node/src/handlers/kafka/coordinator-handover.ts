// Moves the group coordinator away from a node that is cut off from the metadata log. In a partial network failure, a
// node can keep its quorum of `$kafka` although it cannot reach the metadata leader. Raft would let it lead forever, but
// it could not answer OffsetFetch, so no Kafka consumer could start.

import { kafkaTopicOf } from '../../metadata/kafka-groups.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { catchUpMethod, isMajorityUp } from '../common/metadata.ts'
import { callPeer } from '../common/peer-calls.ts'
import { startInTerm } from './coordinator.ts'

type Context = Needs<'cluster' | 'host' | 'kafka' | 'metadata' | 'peers' | 'replicas'>

/** How long a node must be cut off before it hands over. It is long, because a new coordinator disturbs some clients. */
const cutOffMs = 10_000
/** The pause between two attempts. The coordinator admits no writes during a transfer, even if the transfer fails. */
const retryMs = 5000

export class CoordinatorHandover {
  readonly #context: Context
  /** The earliest time for the next attempt. It is undefined while this node reaches the metadata log. */
  #dueMs: number | undefined

  constructor(context: Context) {
    this.#context = context
  }

  /**
   * Starts a handover if one is due. Call it periodically, even while another node is the coordinator,
   * so that the time for which this node has been cut off keeps counting. If this node is the preferred
   * leader and gets `$kafka` back while it is still cut off, it then hands over again without waiting
   * for `cutOffMs`. That makes the other node back off.
   */
  tick(): void {
    const { host, kafka } = this.#context
    const nowMs = host.monotonicMs()
    this.#dueMs = this.#isCutOff() ? (this.#dueMs ?? nowMs + cutOffMs) : undefined
    if (kafka.coordinator === undefined || nowMs < (this.#dueMs ?? Infinity)) return
    this.#dueMs = nowMs + retryMs
    startInTerm(this.#context, this.#handOver())
  }

  /** Returns true if this node cannot reach the leader of the metadata log, or a majority of that log's voters. */
  #isCutOff(): boolean {
    const { cluster, metadata } = this.#context
    const leader = cluster.metadataLeader().node
    const voters = metadata().state.metadataPlaces.voters.map(({ nodeId }) => nodeId)
    return leader === undefined || !cluster.isUp(leader) || !isMajorityUp(this.#context, voters)
  }

  /** Transfers the leadership to a replica that can read the metadata. If none can, this node keeps serving stable groups. */
  *#handOver(): Task {
    const { cluster, metadata, replicas } = this.#context
    const topic = kafkaTopicOf(metadata().state)
    if (topic === undefined) return
    for (const { nodeId, replicaId } of topic.partitions.flatMap((places) => places.replicas)) {
      if (nodeId === cluster.self || !cluster.isUp(nodeId)) continue
      const read = yield* callPeer(this.#context, nodeId, catchUpMethod, {})
      if ('error' in read) continue
      if (this.#isCutOff())
        replicas.get({ topicId: topic.id, partition: 0 })?.send({ type: 'transfer', to: replicaId })
      return
    }
  }
}
