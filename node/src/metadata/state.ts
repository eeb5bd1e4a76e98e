// Defines the metadata state: nodes, topics with the placement of their replicas, groups, users, tombstones and the
// counters for new ids. It consists of immutable plain records in maps, so that a copy is cheap and two
// replicas can be compared byte for byte. execute.ts changes the state, and views.ts queries it.
import type { Degradation, ErrorCode } from '@quorate/protocol'
import type { StoredTable } from '../access/stored-table.ts'
import { groupsLevel, heldLevel } from '../limits/level.ts'
import { required } from '../observe/invariants.ts'
import type { MetadataPlaces, PartitionPlaces, ReplicaPlace } from '../replication/places.ts'
import type { ShardId } from '../storage/log/log-entry.ts'
import { AccessState } from './access-state.ts'
import { type GroupFields, GroupTable } from './group-table.ts'
import type { TopicConfig } from './topic-config.ts'
import { TopicTable } from './topic-table.ts'

export interface NodeRecord {
  readonly nodeId: string
  /** Identifies the node's data directory with 16 hex digits. `replace-node` changes it. */
  readonly incarnation: string
  /** The `host:port` for clients and peers. It is only a hint, and does not identify the node. */
  readonly address: string
  /** The address of the HTTP API, or empty if it is unknown. */
  readonly httpAddress: string
  /** True if the node is being removed. Its replicas move elsewhere, and it gets no new ones. */
  readonly leaving: boolean
  /**
   * The index of the metadata entry that added or last replaced the node. It is 0 for a founding node that was never
   * replaced.
   */
  readonly sinceIndex: number
  /** The zone that the node last reported (see topology.ts). Invariant: it is absent below `zonesLevel`. */
  readonly zone?: string
  /**
   * The node's identity for Kafka clients, once it has a broker id. `brokerId` never changes, and `address` is empty
   * while the node runs without the Kafka door. Invariant: the field is absent below `kafkaLevel`.
   */
  readonly kafka?: { readonly brokerId: number; readonly address: string }
}

export interface TopicPartition extends PartitionPlaces {
  readonly partition: number
}

/** Describes one addition of partitions to a topic. */
export interface TopicGrowth {
  /** The index of the metadata entry that added the partitions. */
  readonly index: number
  /** The number of partitions before the addition, which is also the number of the first added partition. */
  readonly before: number
  /** Present if the topic comes from a backup. The history that the restore has lost may have had these partitions. */
  readonly afterRestore?: {
    /** The number of restores that the topic had gone through. */
    readonly restores: number
    /** The age of the topic when the partitions were added. */
    readonly ageMs: number
  }
}

export interface TopicMetadata {
  /** The index of the metadata entry that created the topic. It is never reused. */
  readonly id: number
  readonly name: string
  /** The append time of the metadata entry that created the topic. */
  readonly createdAtMs: number
  readonly config: TopicConfig
  /** The partitions, indexed by their number. */
  readonly partitions: readonly TopicPartition[]
  /** The additions of partitions, oldest first. Invariant: it is never empty, and absent below `kafkaLevel`. */
  readonly growths?: readonly TopicGrowth[]
  /**
   * The number of replicas that the topic had before a restore into fewer nodes. A rebalance gives them back. Invariant:
   * it is above `wantedReplicas`, and absent below `reducedTopicsLevel`.
   */
  readonly replicasBeforeRestore?: number
  /** Describes the changes since the topic was created. Absent if it has never been altered. */
  readonly altered?: {
    /** The index of the metadata entry that last altered the topic. */
    readonly index: number
    /** The desired number of replicas of each partition. */
    readonly replicas: number
    /** The options at creation. Every replica starts applying its partition's log with these. */
    readonly firstConfig: TopicConfig
  }
}

export function wantedReplicas({ altered, partitions }: TopicMetadata): number {
  return altered?.replicas ?? partitions[0]?.replicas.length ?? 0
}

/** Returns the addition that created a partition, or undefined if the topic has had that partition from the start. */
export function growthOf({ growths }: TopicMetadata, partition: number): TopicGrowth | undefined {
  return growths?.findLast(({ before }) => before <= partition)
}

/** Returns the index of the metadata entry that created a partition. */
export function createdIndexOf(topic: TopicMetadata, partition: number): number {
  return growthOf(topic, partition)?.index ?? topic.id
}

/**
 * Returns true if the partition was added after the group registered at the topic. The group must then read that
 * partition from its first record.
 */
export function isAddedAfter(
  topic: TopicMetadata,
  partition: number,
  group: { readonly id: number },
): boolean {
  return createdIndexOf(topic, partition) > group.id
}

/** Returns the number of partitions with which the topic was created. Timers and rate limits always use this number. */
export function firstPartitionCount({ growths, partitions }: TopicMetadata): number {
  return growths?.[0]?.before ?? partitions.length
}

/** Returns every number of partitions that the topic has had, oldest first. */
export function partitionCountsOf({ growths = [], partitions }: TopicMetadata): number[] {
  return [...growths.map(({ before }) => before), partitions.length]
}

export interface TombstoneReplica {
  readonly partition: number
  readonly nodeId: string
  readonly replicaId: number
}

/** Records a deleted topic until all nodes have reported that they deleted its replicas. */
export interface Tombstone {
  readonly topicId: number
  readonly name: string
  /** The index of the metadata entry that deleted the topic. */
  readonly deletedIndex: number
  /** The replicas that are not yet reported as deleted. Invariant: the list is never empty. */
  readonly replicas: readonly TombstoneReplica[]
}

/** Records a replica that has left its shard, until its node reports that it has deleted the replica. */
export interface ReplicaTombstone {
  /** The topic of the replica's shard, or 0 for the metadata shard. */
  readonly topicId: number
  readonly partition: number
  readonly nodeId: string
  readonly replicaId: number
  /** The index of the metadata entry that created the tombstone. */
  readonly deletedIndex: number
}

/**
 * The reply to a command, which is the same on every replica. Replies are stored as JSON in checkpoints, so
 * rewording an error's `detail` makes the states of nodes with different versions differ.
 */
export interface CommandReply {
  /** Present if the command was refused, in which case it changed nothing. */
  readonly error?: { readonly code: ErrorCode; readonly detail: string }
  /** The id of the topic that was created, altered or deleted. */
  readonly topicId?: number
  /** True if the topic's deletion is waiting for its transactions to finish. Needs feature level 4. */
  readonly closing?: true
  /** The id of an added node's metadata replica, or of a replica that replaces another. */
  readonly replicaId?: number
  /** The first of `count` consecutive producer ids that were allocated. */
  readonly firstId?: number
  readonly count?: number
  /** The index of the access table after a change of users or of the lock. Needs feature level 6. */
  readonly accessIndex?: number
}

export interface RememberedRequest {
  readonly requestId: string
  /** The index of the entry that executed the request. */
  readonly index: number
  readonly reply: CommandReply
}

/**
 * The first replica id that the metadata log assigns. Lower ids are reserved for the metadata shard's initial replicas.
 */
export const firstReplicaId = 1001
export const firstProducerId = 1

export class MetadataState {
  readonly clusterId: string
  /** The replicas of the metadata shard. Invariant: every node that is not leaving has one. */
  metadataPlaces: MetadataPlaces
  readonly nodes: Map<string, NodeRecord>
  readonly topics: TopicTable
  /** Maps topic names to ids. Invariant: it has exactly one entry for each of `topics`. */
  readonly topicIds: Map<string, number>
  readonly tombstones: Map<number, Tombstone>
  /** The tombstones of replicas that have left their shard, by replica id. */
  readonly replicaTombstones: Map<number, ReplicaTombstone>
  /**
   * The replies to each node's latest requests, oldest first, which are used to deduplicate retries. Invariant: at
   * most `limits.rememberedRequestsMax` per node.
   */
  readonly requests: Map<string, readonly RememberedRequest[]>
  /** The next unused replica id. It only increases. */
  nextReplicaId: number
  /** The next unused producer id. It only increases. */
  nextProducerId: number
  /** True while the metadata leader is rebalancing. The leader clears it once the replicas are evenly spread. */
  rebalancing: boolean
  /** The cluster's feature level (see level.ts). It only increases. */
  level: number
  /** The total number of partitions of all topics. */
  partitionCount: number
  /** The consumer groups. Invariant: there are none while the feature level is below `groupsLevel`. */
  readonly groups: GroupTable
  /**
   * The ids of the topics that may have coordinated a transaction. Invariant: the set is empty while the feature level
   * is below `heldLevel`.
   */
  readonly decidingTopics: Set<number>
  /**
   * The ids of the topics in `decidingTopics` that will be deleted once they have notified the participants of their
   * transactions.
   */
  readonly closingTopics: Set<number>
  /**
   * The importance below which topics refuse records, if an operator has turned on load shedding. Invariant: it is
   * undefined while the feature level is below `backlogLevel`.
   */
  degradedBelow: Degradation['below'] | undefined
  /** The users and the lock. Invariant: below `accessLevel`, there are no users and the cluster is open. */
  readonly access: AccessState
  /** The time of the cut of the last complete backup. Invariant: it is undefined below `backupTimeLevel`. */
  lastBackupMs: number | undefined
  /** The highest Kafka broker id that a node has ever had, or 0. It only increases. */
  lastBrokerId: number

  constructor(fields: MetadataFields) {
    this.clusterId = fields.clusterId
    this.metadataPlaces = fields.metadataPlaces
    this.nodes = new Map(fields.nodes.map((node) => [node.nodeId, node]))
    this.topics = new TopicTable(fields.topics)
    this.topicIds = new Map(fields.topics.map(({ name, id }) => [name, id]))
    this.tombstones = new Map(fields.tombstones.map((each) => [each.topicId, each]))
    this.replicaTombstones = new Map(fields.replicaTombstones.map((each) => [each.replicaId, each]))
    this.requests = new Map(fields.requests.map(({ nodeId, answered }) => [nodeId, answered]))
    this.nextReplicaId = fields.nextReplicaId
    this.nextProducerId = fields.nextProducerId
    this.rebalancing = fields.rebalancing
    this.level = fields.level
    this.groups = new GroupTable(fields.groups)
    this.decidingTopics = new Set(fields.decidingTopics)
    this.closingTopics = new Set(fields.closingTopics)
    this.degradedBelow = fields.degradedBelow
    this.access = new AccessState(fields.access)
    this.lastBackupMs = fields.lastBackupMs
    this.lastBrokerId = fields.lastBrokerId ?? 0
    this.partitionCount = fields.topics.reduce((sum, topic) => sum + topic.partitions.length, 0)
  }

  /** Returns the topic of a group record. Deleting a topic deletes those records too. */
  topicOf({ topicId }: { readonly topicId: number }): TopicMetadata {
    return required(this.topics.get(topicId), 'a topic outlives its groups')
  }

  /** Returns the whole state as plain data. Lists have a fixed order, so that equal states give equal results. */
  fields(): MetadataFields {
    const access = this.access.fields()
    return {
      clusterId: this.clusterId,
      metadataPlaces: this.metadataPlaces,
      nodes: [...this.nodes.values()].sort((a, b) => order(a.nodeId, b.nodeId)),
      topics: [...this.topics.values()].sort((a, b) => a.id - b.id),
      tombstones: [...this.tombstones.values()].sort((a, b) => a.topicId - b.topicId),
      replicaTombstones: [...this.replicaTombstones.values()].sort(
        (a, b) => a.replicaId - b.replicaId,
      ),
      requests: [...this.requests]
        .map(([nodeId, answered]) => ({ nodeId, answered }))
        .sort((a, b) => order(a.nodeId, b.nodeId)),
      nextReplicaId: this.nextReplicaId,
      nextProducerId: this.nextProducerId,
      rebalancing: this.rebalancing,
      level: this.level,
      ...(this.level < groupsLevel ? {} : { groups: this.groups.fields() }),
      ...(this.level >= heldLevel && {
        decidingTopics: [...this.decidingTopics].sort((a, b) => a - b),
        closingTopics: [...this.closingTopics].sort((a, b) => a - b),
      }),
      ...(this.degradedBelow && { degradedBelow: this.degradedBelow }),
      ...(access && { access }),
      ...(this.lastBackupMs !== undefined && { lastBackupMs: this.lastBackupMs }),
      ...(this.lastBrokerId > 0 && { lastBrokerId: this.lastBrokerId }),
    }
  }
}

export interface MetadataFields {
  readonly clusterId: string
  readonly metadataPlaces: MetadataPlaces
  readonly nodes: readonly NodeRecord[]
  readonly topics: readonly TopicMetadata[]
  readonly tombstones: readonly Tombstone[]
  readonly replicaTombstones: readonly ReplicaTombstone[]
  readonly requests: readonly {
    readonly nodeId: string
    readonly answered: readonly RememberedRequest[]
  }[]
  readonly nextReplicaId: number
  readonly nextProducerId: number
  readonly rebalancing: boolean
  readonly level: number
  readonly groups?: GroupFields
  readonly decidingTopics?: readonly number[]
  readonly closingTopics?: readonly number[]
  readonly degradedBelow?: Degradation['below']
  readonly access?: StoredTable
  readonly lastBackupMs?: number
  readonly lastBrokerId?: number
}

/** Returns false if the replica was on an earlier incarnation of its node, or on a node that has left. */
export function isAlive(state: MetadataState, place: ReplicaPlace, shard: ShardId): boolean {
  const node = state.nodes.get(place.nodeId)
  const topic = state.topics.get(shard.topicId)
  const createdIndex = topic === undefined ? shard.topicId : createdIndexOf(topic, shard.partition)
  return node !== undefined && (place.sinceIndex ?? createdIndex) >= node.sinceIndex
}

function order(one: string, other: string): number {
  return one < other ? -1 : one > other ? 1 : 0
}
