// The JSON requests and replies with which operators inspect the cluster and change its nodes.

import {
  anyOf,
  count,
  flag,
  inline,
  integer,
  list,
  number,
  object,
  oneOf,
  optional,
  request,
  type Shape,
  text,
} from '../schema/schema.ts'
import { errorCode, option, place, textOrNull, texts } from './body-fields.ts'

const degradeRequestFields = {
  /** Topics that are less important than this refuse records. `off` ends the load shedding that an operator started. */
  below: oneOf('normal', 'high', 'off'),
}
export interface DegradeRequest extends Shape<typeof degradeRequestFields> {}
export const degradeRequest = request<DegradeRequest>(degradeRequestFields, 'DegradeRequest')

const degradationFields = {
  /** Topics that are less important than this refuse new records. */
  below: oneOf('normal', 'high'),
  /** Says in words what causes the degradation: an operator, or a node that has reached a limit. */
  causes: texts,
}
/** Describes why the cluster refuses sends to its less important topics. */
export interface Degradation extends Shape<typeof degradationFields> {}

const degradeFields = {
  /** Says why the cluster is degraded. It is absent if the cluster is not degraded. */
  degraded: optional(object<Degradation>(degradationFields)),
}
/** Says whether the cluster is degraded, and why. */
export interface DegradeReply extends Shape<typeof degradeFields> {}
export const degradeReply = object<DegradeReply>(degradeFields, 'DegradeReply')

const damageFields = {
  state: oneOf('faulty', 'unknown-tail', 'amnesiac'),
  /** Names the damaged shard. It is absent if the file belongs to the whole node. */
  group: optional(text),
  file: text,
  from: integer,
  to: integer,
  /** The log entries from `firstIndex` to `lastIndex` cannot be read. */
  firstIndex: optional(integer),
  lastIndex: optional(integer),
  detail: text,
}
/** Describes a damaged range of a file, or a replica whose files or log tail may be missing. */
export interface NodeDamage extends Shape<typeof damageFields> {}

const timeAheadFields = { groups: count, group: text, aheadMs: number }
/** Counts the shards whose logs are ahead of the node's clock, and names the one that is furthest ahead. */
export interface TimeAhead extends Shape<typeof timeAheadFields> {}

const tlsFields = {
  /** True if the node requires TLS and a login, because it listens beyond loopback without `--insecure`. */
  strict: flag,
  /** The time at which the node's certificate expires, in milliseconds since the Unix epoch. */
  expiresMs: integer,
  /** The earliest expiry among the issuers of the certificate. It is absent if the node's file holds no issuer. */
  chainExpiresMs: optional(integer),
  /** The common name of the authority that has signed the certificate. */
  issuer: optional(text),
  /** The time from which the node's certificate is valid. Older nodes do not report it. */
  validFromMs: optional(integer),
  /** The time from which the issuer's certificate that expires at `chainExpiresMs` is valid. */
  chainValidFromMs: optional(integer),
}

const fillingFields = {
  /** The name of the limit, as in the label `limit` of the metric `quorate_limit_usage_ratio`. */
  limit: text,
  /** Says what has its own instance of the limit: `cluster`, `node`, `partition` or `group`. */
  scope: text,
  /** The usage of the fullest instance, and the usage at which the limit takes effect, as a count or in bytes. */
  used: number,
  max: number,
  /** The topic, partition and group of the fullest instance, as far as the limit has them. */
  topic: optional(text),
  partition: optional(count),
  group: optional(text),
  /** The number of instances that are at least 80% full, including the fullest. */
  instances: count,
  /** Says in words how full the limit is, where, and what happens when it is full. `advice` says what to do. */
  cause: text,
  advice: text,
}
/** Describes a limit that is at least 80% full. */
export interface FillingLimit extends Shape<typeof fillingFields> {}
export const fillingLimit = object<FillingLimit>(fillingFields, 'FillingLimit')

const nodeFields = {
  node: text,
  up: oneOf(true),
  /** The random id of the node's data directory. It changes when the node is replaced. */
  incarnation: text,
  /** The `host:port` at which clients reach the node. */
  address: text,
  /** The `host:port` of the node's HTTP server. */
  http: textOrNull,
  version: text,
  ready: flag,
  /** The number of replicas on this node. */
  replicas: count,
  /** The number of partitions that this node leads. */
  leaders: count,
  /** Names the replicas that have stopped themselves because they cannot continue safely. */
  halted: texts,
  /** Names the replicas whose files are missing. */
  amnesiac: texts,
  /** Lists the partitions that this node leads and whose retention waits for a replica. */
  retentionHeld: list(inline({ group: text, reason: text })),
  /** Lists unrepaired damage to the node's files. The list may be truncated, and `damageCount` is the total. */
  damage: list(object<NodeDamage>(damageFields, 'NodeDamage')),
  damageCount: count,
  /** The error code with which the node's storage currently refuses new records, or else `null`. */
  refusing: anyOf(errorCode, oneOf(null)),
  /** The free space on the file system of the data directory. It is absent if the node has not measured it. */
  diskFreeBytes: optional(count),
  /** The other nodes to which this node is connected. */
  peersUp: texts,
  /** This is present if the last entries of some logs have timestamps far ahead of the node's clock. */
  timeAhead: optional(object<TimeAhead>(timeAheadFields)),
  /**
   * This is present if the node's clock is more than 10 seconds from those of the other nodes. `skewMs` is negative if
   * it is behind. `disputed` is true if no majority of the clocks agrees, so that this clock may be the right one.
   */
  clockSkew: optional(inline({ skewMs: number, disputed: flag })),
  /** This is present if the node has a certificate, and therefore accepts TLS. */
  tls: optional(inline(tlsFields)),
  /** Says why some users cannot log in at this node, for example because it lacks `--client-ca`. It is absent if all can. */
  loginProblems: optional(list(text)),
  /** The zone with which the node was started. It is absent if the node has none. */
  zone: optional(text),
  /** The `host:port` that the node advertises to Kafka clients. It is absent if the node does not serve them. */
  kafka: optional(text),
  /** The id by which Kafka clients know the node. It is absent until the cluster has assigned one. */
  brokerId: optional(count),
  /** True if the node uses an external NATS system, and otherwise absent. */
  fabric: optional(flag),
  /** In a restored cluster, this lists the nodes of the old cluster that have tried to connect in the last 30 seconds. */
  oldNodes: optional(list(inline({ clusterId: text, node: text, address: text }))),
  /** Says why a peer has refused this node's data directory as out of date, and which node has the data. */
  outOfDate: optional(text),
  /** Lists the peers that run, but with which this node has no link because one of the two refuses the other. */
  refusals: optional(list(inline({ node: text, reason: text }))),
  /** Lists the limits that are at least 80% full, the fullest first. It is absent if there are none, and on older nodes. */
  fillingLimits: optional(list(fillingLimit)),
}
/** Describes a node as it reports itself. */
export interface NodeState extends Shape<typeof nodeFields> {}
const nodeState = object<NodeState>(nodeFields, 'NodeState')

const unreachableFields = {
  node: text,
  up: oneOf(false),
  incarnation: optional(text),
  zone: optional(text),
  brokerId: optional(count),
}
/** Describes a node that does not answer, with the incarnation and the zone that the other nodes know. */
export interface UnreachableNode extends Shape<typeof unreachableFields> {}
/** Describes one node. If `up` is false, the node did not answer and has no further details. */
export type NodeStatus = NodeState | UnreachableNode

const movingFields = {
  ...place,
  /** The target nodes of the move. The preferred leader comes first. */
  replicas: texts,
  /** The nodes whose replicas are being removed. They serve until the new replicas have taken over. */
  removing: texts,
}
export interface MoveInFlight extends Shape<typeof movingFields> {}

const shardFields = {
  /** The shard's topic, or `null` for the metadata shard. */
  topic: textOrNull,
  partition: count,
}
/** Names a shard by its topic and partition. */
export interface ShardName extends Shape<typeof shardFields> {}

const voterFields = {
  voters: count,
  /** The nodes whose voting replicas are down or behind. */
  missing: texts,
}
export interface UnderReplicated extends ShardName, Shape<typeof voterFields> {}

const zoneRiskFields = {
  ...shardFields,
  /** A zone without which the shard has no quorum. It has `inZone` of the shard's `voters`. */
  zone: text,
  voters: count,
  inZone: count,
  /**
   * Says what would let the shard survive: rebalancing, giving its topic three replicas, adding nodes in further zones,
   * or starting the nodes that are down, to which the metadata voters then move.
   */
  remedy: oneOf('rebalance', 'three-replicas', 'add-zones', 'start-nodes'),
}

const statusFields = {
  clusterId: text,
  /** The node that collected this status from all the others. */
  answeredBy: text,
  /** The node that leads the metadata log, or `null` if no leader is known. */
  metadataLeader: textOrNull,
  /** The Raft term of the metadata log, which increases with each election. */
  metadataTerm: count,
  /** The nodes that vote in the metadata shard. */
  metadataVoters: texts,
  /** The number of topics. */
  topics: count,
  nodes: list<NodeStatus>(anyOf(nodeState, object<UnreachableNode>(unreachableFields))),
  /** Lists the nodes that are being removed, each with the number of replicas that it still has. */
  leaving: list(inline({ node: text, replicas: count })),
  /** Lists the partitions whose replicas are moving. The list may be truncated, and `movesCount` is the total. */
  moves: list(object<MoveInFlight>(movingFields)),
  movesCount: count,
  /** Lists shards with voters that are down or behind. It may be truncated, and `underReplicatedCount` is the total. */
  underReplicated: list(object<UnderReplicated>({ ...shardFields, ...voterFields })),
  underReplicatedCount: count,
  /** True while the cluster is moving replicas to spread them evenly. */
  rebalancing: flag,
  /** The feature level, which decides which versions can read the cluster's data. Absent means 1. */
  level: optional(integer),
  /** The nodes that block the next feature level, because they are down, run an older version or have `--level-max`. */
  levelHeldBy: optional(texts),
  /**
   * True if every client must log in. It is absent if the cluster is open and no node has a certificate, or if the
   * answering node does not know yet.
   */
  locked: optional(flag),
  /**
   * Lists the shards that are placed so that they would not survive the loss of one zone. It may be truncated, and
   * `zoneRisksCount` is the total. If no node has a zone, each machine counts as one, and `zone` is its host. Both
   * are then absent unless there are several machines, and one of them has several nodes.
   */
  zoneRisks: optional(list(inline(zoneRiskFields))),
  zoneRisksCount: optional(count),
  /**
   * Lists the topics and dead-letter queues that have fewer replicas than before a restore into fewer nodes. It may be
   * truncated, and `reducedTopicsCount` is the total. Both are absent if there is no such topic.
   */
  reducedTopics: optional(
    list(inline({ topic: text, replicas: count, replicasBeforeRestore: count })),
  ),
  reducedTopicsCount: optional(count),
  /**
   * The time and the age of the newest restore point that a backup has reported, both by the cluster's clock. It is absent
   * if there is none. A continuous backup reports once a minute, so it may have stored newer points.
   */
  lastBackup: optional(inline({ timeMs: count, ageMs: count })),
}
/** Describes the cluster: its nodes, its metadata log, and the replicas that are moving or missing. */
export interface ClusterStatus extends DegradeReply, Shape<typeof statusFields> {}
export const clusterStatus = object<ClusterStatus>(
  { ...statusFields, ...degradeFields },
  'ClusterStatus',
)

const nodeRequestFields = { node: text }
export interface NodeRequest extends Shape<typeof nodeRequestFields> {}
export const nodeRequest = request<NodeRequest>(nodeRequestFields, 'NodeRequest')

const criticalFields = {
  /** `quorum` means that the shard would lose its quorum, and `no-leader` that no leader could be asked. */
  reason: oneOf('quorum', 'no-leader'),
}
export interface CriticalShard extends ShardName, Shape<typeof criticalFields> {}

const canStopFields = {
  node: text,
  canStop: flag,
  /** The number of shards that have a replica on the node. */
  checked: count,
  count,
  /** Lists the shards that make stopping the node unsafe. The list may be truncated, and `count` is the total. */
  groups: list(object<CriticalShard>({ ...shardFields, ...criticalFields })),
}
/** Says whether a node can be stopped without any shard losing its quorum. */
export interface CanStopReply extends Shape<typeof canStopFields> {}
export const canStopReply = object<CanStopReply>(canStopFields, 'CanStopReply')

export const zoneRequest = request<{ readonly zone: string }>({ zone: text }, 'ZoneRequest')

const canStopZoneFields = {
  zone: text,
  /** The nodes in the zone. */
  nodes: texts,
  canStop: flag,
  /** The number of shards that have a replica in the zone. */
  checked: count,
  count,
  /** Lists the shards that make stopping the zone unsafe. The list may be truncated, and `count` is the total. */
  groups: canStopFields.groups,
}
/** Says whether all nodes of a zone can be stopped together without any shard losing its quorum. */
export interface CanStopZoneReply extends Shape<typeof canStopZoneFields> {}
export const canStopZoneReply = object<CanStopZoneReply>(canStopZoneFields, 'CanStopZoneReply')

const nodeAddRequestFields = {
  node: text,
  /** The id of the node's new data directory: 16 random hexadecimal digits, chosen anew for each add or replace. */
  incarnation: text,
  /** The node's `host:port`. If `node-replace` leaves it out, the node keeps its address. */
  address: optional(text),
}
export interface NodeAddRequest extends Shape<typeof nodeAddRequestFields> {}
export const nodeAddRequest = request<NodeAddRequest>(nodeAddRequestFields, 'NodeAddRequest')

const nodeReplaceRequestFields = {
  ...nodeAddRequestFields,
  /**
   * Decides what happens if the old node is running, or a partition has no quorum without it. With `false`, the request
   * is refused. Without the field, it succeeds with a `warning`. With `true`, nothing is checked.
   */
  force: option,
}
export const nodeReplaceRequest = request<Shape<typeof nodeReplaceRequestFields>>(
  nodeReplaceRequestFields,
  'NodeReplaceRequest',
)

const memberFields = {
  id: text,
  /** The random id of the node's data directory. It changes when the node is replaced. */
  incarnation: text,
  address: text,
  /** The id of the node's replica of the metadata log. */
  metadataReplicaId: count,
  /** The index of the metadata entry that added this incarnation, or 0 if it comes from the initial cluster plan. */
  sinceIndex: count,
}
/** Describes a node as the metadata log records it. */
export interface ClusterMember extends Shape<typeof memberFields> {}

const nodeAddFields = {
  node: text,
  members: list(object<ClusterMember>(memberFields)),
  /** Says why a replacement may lose acknowledged records. It is absent if it loses none. */
  warning: optional(text),
}
/** The details that a cluster plan needs so that the new node's data directory can be formatted from it. */
export interface NodeAddReply extends Shape<typeof nodeAddFields> {}
export const nodeAddReply = object<NodeAddReply>(nodeAddFields, 'NodeAddReply')

const membersFields = { clusterId: text, members: nodeAddFields.members }
/** Lists the cluster's nodes, with the details from which a lost cluster plan is rebuilt. */
export interface ClusterMembersReply extends Shape<typeof membersFields> {}
export const membersReply = object<ClusterMembersReply>(membersFields, 'MembersReply')

const giveUpRequestFields = {
  node: text,
  /** If given, the request is refused unless the node has this incarnation (16 hexadecimal digits). */
  incarnation: optional(text),
}
export interface GiveUpRequest extends Shape<typeof giveUpRequestFields> {}
export const giveUpRequest = request<GiveUpRequest>(giveUpRequestFields, 'GiveUpRequest')

const giveUpFields = {
  node: text,
  /** The incarnation whose data was declared lost, as 16 hexadecimal digits. */
  incarnation: text,
  /** The nodes that have stored the decision on disk. */
  by: texts,
  /** The nodes that could not be reached, and therefore do not know about the decision. */
  unreached: texts,
  /** Names the partitions that may lose acknowledged records with the node. It is absent if there are none. */
  warning: optional(text),
}
/**
 * Confirms that a node's data was declared lost. The cluster refuses the node until it is replaced, and no shard
 * waits for it any more.
 */
export interface GiveUpReply extends Shape<typeof giveUpFields> {}
export const giveUpReply = object<GiveUpReply>(giveUpFields, 'GiveUpReply')

const moveRequestFields = {
  partition: count,
  /** Names one node for each replica of the partition. The preferred leader comes first. */
  replicas: texts,
}
export interface MoveRequest extends Shape<typeof moveRequestFields> {}
export const moveRequest = request<MoveRequest>(moveRequestFields, 'MoveRequest')

const moveFields = {
  ...place,
  /** The nodes that have the replicas before the move. */
  from: texts,
  /** The nodes that have the replicas after the move. The preferred leader comes first. */
  to: texts,
}
/** Describes a move of one partition's replicas to other nodes. */
export interface PartitionMove extends Shape<typeof moveFields> {}
/** Describes the move that was requested. */
export interface MoveReply extends PartitionMove {}
export const moveReply = object<MoveReply>(moveFields, 'MoveReply')

const rebalanceRequestFields = {
  /** Reports the moves without starting them. */
  dryRun: option,
}
export interface RebalanceRequest extends Shape<typeof rebalanceRequestFields> {}
export const rebalanceRequest = request<RebalanceRequest>(
  rebalanceRequestFields,
  'RebalanceRequest',
)

const rebalanceFields = { moves: list<PartitionMove>(moveReply) }
/** Lists the moves that are needed now. A move that only reorders nodes changes the preferred leader. */
export interface RebalanceReply extends Shape<typeof rebalanceFields> {}
export const rebalanceReply = object<RebalanceReply>(rebalanceFields, 'RebalanceReply')
