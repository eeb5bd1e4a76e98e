// Lists the partition replicas on this node and the state of each. Only the supervisor writes it. Handlers and
// the mesh read it for every message, so a lookup must not allocate.
import type { ActorRef } from '@quorate/actors'
import type { PartitionPlaces } from '../replication/places.ts'
import type { RaftHost } from '../replication/raft-host.ts'
import { type ShardId, type ShardKey, shardKey } from '../storage/log/log-entry.ts'
import type { PartitionMessage } from './partition-message.ts'

type RaftArrival = Extract<PartitionMessage, { type: 'raft' }>

/**
 * A replica is `creating` until its files exist, and `running` while it has an actor. It is
 * `dropping` while its files are removed, because its topic was deleted or it has left its shard.
 * It is `gone` after that, or if it was removed before its creation began. An `amnesiac` replica
 * should exist, but its files are missing.
 */
export type ReplicaPhase = 'creating' | 'running' | 'dropping' | 'gone' | 'amnesiac'

export interface HostedReplica {
  readonly shard: ShardId
  readonly replicaId: number
  /** The index of the metadata entry that created the replica, or 0 if only its removal is known. */
  readonly createdIndex: number
  state: ReplicaPhase
  /** The replica's actor, while it is running. */
  ref: ActorRef<PartitionMessage> | undefined
  /** The Raft host, while the replica is running and its log has been recovered. */
  host:
    | Pick<
        RaftHost,
        | 'receiveAhead'
        | 'leaderNode'
        | 'isActive'
        | 'inspect'
        | 'log'
        | 'applied'
        | 'isApplying'
        | 'evicted'
      >
    | undefined
  /** The placement of the partition, as last read from the metadata. */
  places: PartitionPlaces | undefined
  /** Whether the running replica has recovered from disk or has halted. */
  settled: boolean
  /** The latest vote request from each peer that arrived before the actor existed. */
  early?: readonly RaftArrival[]
  /** Continues the removal of the replica once its actor has stopped. */
  afterRetirement?: () => void
}

/**
 * Keeps a vote request for a replica that has no actor yet, because the candidate would otherwise
 * have to wait for a timeout. All other messages are resent anyway.
 */
export function keepVoteRequest(replica: HostedReplica, arrival: RaftArrival): void {
  const isComing = replica.state === 'creating' || replica.state === 'running'
  if (!isComing || arrival.message.type !== 'vote-request') return
  const others = (replica.early ?? []).filter(({ from }) => from !== arrival.from)
  replica.early = [...others, arrival]
}

export class PartitionDirectory {
  /**
   * The highest metadata index with which the supervisor has reconciled the replicas. It is kept here so that the
   * supervisor never acts on an older state, even after it has restarted.
   */
  reconciledIndex = 0
  /** The replicas by topic id, then by partition. */
  readonly #topics = new Map<number, (HostedReplica | undefined)[]>()
  #size = 0

  /** The number of replicas, in any state. */
  get size(): number {
    return this.#size
  }

  get({ topicId, partition }: ShardId): HostedReplica | undefined {
    return this.#topics.get(topicId)?.[partition]
  }

  /** Returns the actor of this shard, or undefined if it is not running on this node. */
  ref(shard: ShardId): ActorRef<PartitionMessage> | undefined {
    return this.get(shard)?.ref
  }

  put(replica: HostedReplica): void {
    const { topicId, partition } = replica.shard
    const partitions = this.#topics.get(topicId)
    if (partitions?.[partition] === undefined) this.#size += 1
    if (partitions !== undefined) partitions[partition] = replica
    else {
      const added: (HostedReplica | undefined)[] = []
      added[partition] = replica
      this.#topics.set(topicId, added)
    }
  }

  remove({ topicId, partition }: ShardId): void {
    const partitions = this.#topics.get(topicId)
    if (partitions?.[partition] === undefined) return
    this.#size -= 1
    delete partitions[partition]
    if (!partitions.some((replica) => replica !== undefined)) this.#topics.delete(topicId)
  }

  *all(): IterableIterator<HostedReplica> {
    for (const partitions of this.#topics.values()) {
      for (const replica of partitions) if (replica !== undefined) yield replica
    }
  }

  ofTopic(topicId: number): HostedReplica[] {
    return this.#topics.get(topicId)?.filter((replica) => replica !== undefined) ?? []
  }

  topicIds(): IterableIterator<number> {
    return this.#topics.keys()
  }

  running(): ActorRef<PartitionMessage>[] {
    const refs: ActorRef<PartitionMessage>[] = []
    for (const { ref } of this.all()) if (ref !== undefined) refs.push(ref)
    return refs
  }

  count(state: ReplicaPhase): number {
    let count = 0
    for (const replica of this.all()) if (replica.state === state) count += 1
    return count
  }

  amnesiac(): ShardKey[] {
    const keys: ShardKey[] = []
    for (const { state, shard } of this.all()) if (state === 'amnesiac') keys.push(shardKey(shard))
    return keys
  }

  /** Whether no replica on this node is still being created or recovered. */
  get settled(): boolean {
    for (const { state, settled } of this.all()) {
      if (state === 'creating' || (state === 'running' && !settled)) return false
    }
    return true
  }
}
