// The JSON requests and replies that show what a cluster is doing: where its partitions are, how busy its topics
// are, the last hour of rates, and elections as they happen. A figure that is unknown is absent or null, never 0.

import {
  anyOf,
  count,
  flag,
  list,
  number,
  object,
  oneOf,
  optional,
  refined,
  request,
  type Shape,
  text,
} from '../schema/schema.ts'
import { after, next, place, texts } from './body-fields.ts'

const partitionsRequestFields = {
  /** Lists only the partitions of this topic. */
  topic: optional(text),
  /** The maximum number of partitions in one page. The default is 1,000. */
  limit: optional(refined(count, { minimum: 1, maximum: 2000 })),
  after,
}
export interface PartitionsRequest extends Shape<typeof partitionsRequestFields> {}
export const partitionsRequest = request<PartitionsRequest>(
  partitionsRequestFields,
  'PartitionsRequest',
)

const replicaFields = {
  node: text,
  /**
   * A `candidate` is taking part in an election. The node of an `unreachable` replica did not answer. The role is
   * `unknown` if the node runs an older version, which does not report it.
   */
  role: oneOf(
    'leader',
    'follower',
    'learner',
    'candidate',
    'recovering',
    'halted',
    'unreachable',
    'unknown',
  ),
  /** The number of committed log entries that the replica lacks. It is absent if that is unknown. */
  behind: optional(count),
  /** Set while unreadable entries are being fetched from another replica. */
  repairing: optional(oneOf(true)),
}
export interface ReplicaSummary extends Shape<typeof replicaFields> {}

const partitionFields = {
  ...place,
  /** The node that leads the partition. It is absent if the partition has no leader. */
  leader: optional(text),
  term: count,
  replicas: list(object<ReplicaSummary>(replicaFields)),
}
/** Says where the replicas of one partition are, and how far each is behind. */
export interface PartitionSummary extends Shape<typeof partitionFields> {}

const partitionsFields = {
  /** The partitions, sorted by topic and number. */
  partitions: list(object<PartitionSummary>(partitionFields, 'PartitionSummary')),
  /** The number of partitions on all pages. */
  total: count,
  /** The number of partitions on all pages that have no leader. */
  leaderless: count,
  next,
}
export interface PartitionsReply extends Shape<typeof partitionsFields> {}
export const partitionsReply = object<PartitionsReply>(partitionsFields, 'PartitionsReply')

const topicFields = {
  topic: text,
  /** The number of stored records. Like `sizeBytes`, it is absent if no replica of some partition answered. */
  records: optional(count),
  /** The size of one replica of each partition, summed up. */
  sizeBytes: optional(count),
  /** The rate at which records were stored during the last few seconds. */
  recordsPerSecond: optional(number),
  bytesPerSecond: optional(number),
  /** The number of delayed records that are not due yet. */
  delayed: optional(count),
}
export interface TopicUsage extends Shape<typeof topicFields> {}

const usageFields = { topics: list(object<TopicUsage>(topicFields, 'TopicUsage')), next }
export interface UsageReply extends Shape<typeof usageFields> {}
export const usageReply = object<UsageReply>(usageFields, 'UsageReply')

const protocol = oneOf('nats', 'kafka')
const connectionsRequestFields = {
  /** Lists only the connections of this protocol. */
  protocol: optional(protocol),
  after,
}
export interface ConnectionsRequest extends Shape<typeof connectionsRequestFields> {}
export const connectionsRequest = request<ConnectionsRequest>(
  connectionsRequestFields,
  'ConnectionsRequest',
)

const connectionFields = {
  node: text,
  /** The number of the connection in that node's `/connz`. */
  cid: count,
  protocol,
  /** The client's address, as `host:port`. */
  address: text,
  /** The user who has logged in. It is absent if nobody has. */
  user: optional(text),
  /** The name of a NATS connection, or the `client.id` of a Kafka client. A long one is truncated. */
  name: optional(text),
  /** The client's language or library. Like `name` and `version`, it is absent unless the client has sent it. */
  software: optional(text),
  version: optional(text),
  tls: flag,
  /** The time since the client has connected. */
  ageMs: count,
  /** The time since the client last sent something. */
  idleMs: count,
}
/** Describes the connection of a NATS or Kafka client. */
export interface ConnectionSummary extends Shape<typeof connectionFields> {}
export const connectionSummary = object<ConnectionSummary>(connectionFields, 'ConnectionSummary')

const connectionsFields = {
  /** The connections, sorted by node and `cid`. */
  connections: list(connectionSummary),
  /** The nodes that did not answer. Those whose connections belong on earlier pages are not asked. */
  missing: texts,
  next,
}
export interface ConnectionsReply extends Shape<typeof connectionsFields> {}
export const connectionsReply = object<ConnectionsReply>(connectionsFields, 'ConnectionsReply')

const ratesRequestFields = {
  /** Returns the rates of this topic instead of those of the whole cluster. */
  topic: optional(text),
  /** Returns the rates and the lag of this group, summed over its topics. */
  group: optional(text),
  /** Returns only the samples after this time. By default, the last hour is returned. */
  sinceMs: optional(count),
}
export interface RatesRequest extends Shape<typeof ratesRequestFields> {}
export const ratesRequest = request<RatesRequest>(ratesRequestFields, 'RatesRequest')

const series = optional(list(anyOf(number, oneOf(null))))
const ratesFields = {
  /** The end of each sample's interval, oldest first. Each series has one item for each of these times. */
  timesMs: list(number),
  /** The records stored per second. A group has no such series. */
  produced: series,
  producedBytes: series,
  /** The messages acknowledged per second. A topic has no such series. */
  acknowledged: series,
  /** The attempts that failed per second. A topic has no such series. */
  failed: series,
  /** The time from a write to its commit. Only the whole cluster has these series. */
  commitP50Ms: series,
  commitP99Ms: series,
  /** The number of unsettled records, and the age of the oldest. Only a group has these series. */
  lag: series,
  lagAgeMs: series,
  /** The nodes that did not answer. What they have measured is missing from the series. */
  missing: texts,
}
/** The recent history of a cluster, a topic or a group. An item is null if nothing was measured at that time. */
export interface RatesReply extends Shape<typeof ratesFields> {}
export const ratesReply = object<RatesReply>(ratesFields, 'RatesReply')

const changesRequestFields = {
  /** The `next` of the previous reply. Without it, the reply has the latest changes. */
  after,
  /** How long to wait for a change if there is none yet. The default is 0. */
  waitMs: optional(refined(count, { maximum: 20_000 })),
}
export interface ChangesRequest extends Shape<typeof changesRequestFields> {}
export const changesRequest = request<ChangesRequest>(changesRequestFields, 'ChangesRequest')

const changeFields = {
  timestampMs: number,
  /**
   * `leader` means that `node` has become the leader of a partition or, without `topic`, of the metadata log.
   * `node-up` and `node-down` say that the answering node has gained or lost its link to `node`.
   */
  kind: oneOf('leader', 'node-up', 'node-down', 'topic-created', 'topic-deleted'),
  node: optional(text),
  topic: optional(text),
  partition: optional(count),
  term: optional(count),
}
/** One change of the cluster, as the answering node has seen it. */
export interface ClusterChange extends Shape<typeof changeFields> {}

const changesFields = {
  /** The changes, oldest first. */
  changes: list(object<ClusterChange>(changeFields, 'ClusterChange')),
  /** Set if changes since `after` may be missing, because they are too old or another node gave that position. */
  missed: optional(oneOf(true)),
  next: text,
}
export interface ChangesReply extends Shape<typeof changesFields> {}
export const changesReply = object<ChangesReply>(changesFields, 'ChangesReply')
