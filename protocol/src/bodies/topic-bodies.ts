// The JSON requests and replies about topics, their partitions and their leaders. Offsets and indexes are safe
// integers, and times are milliseconds since 1970.

import {
  requestOptionFields,
  type SummaryOptions,
  summaryOptionFields,
  type TopicOptionValues,
} from '../options/topic-options.ts'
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
  refined,
  request,
  type Schema,
  type Shape,
  text,
} from '../schema/schema.ts'
import { after, next, option, place, textOrNull, texts } from './body-fields.ts'

const produceFields = {
  ...place,
  offset: integer,
  duplicate: flag,
  /** Set if the request has a header that only `send` interprets, such as `q-delay`. */
  warning: optional(text),
}
export interface ProduceReply extends Shape<typeof produceFields> {}
export const produceReply = object<ProduceReply>(produceFields, 'ProduceReply')

const producerFields = { producerId: count, epoch: oneOf(0) }
export interface ProducerReply extends Shape<typeof producerFields> {}
export const producerReply = object<ProducerReply>(producerFields, 'ProducerReply')

const offsetsRequestFields = {
  partition: count,
  /**
   * The position to look up. `timeMs` asks for the first record appended at or after that time, or for the end
   * offset if there is no such record. With `byTimestamp`, which needs feature level 8, the time is compared with each
   * record's own timestamp. Earlier versions ignore that field, so check that the reply has it too.
   */
  at: anyOf(
    oneOf('earliest', 'latest'),
    inline({ timeMs: number, byTimestamp: optional(refined(flag, { checkSpelling: false })) }),
  ),
  /** If given, the request fails if the topic has since been deleted and recreated with a different id. */
  topicId: optional(count),
  /** Asks for `partitionCounts`, by which a reader learns of partitions that were added since it read the route. */
  withCounts: optional(refined(flag, { ignoreInvalid: true, checkSpelling: false })),
}
export interface OffsetsRequest extends Shape<typeof offsetsRequestFields> {}
export const offsetsRequest = request<OffsetsRequest>(offsetsRequestFields, 'OffsetsRequest')

/** The ranges of offsets that restores have skipped, each from `from` up to, but not including, `to`. */
export const offsetGaps = list(inline({ from: count, to: count }))

const countsFields = {
  /** Every number of partitions that the topic has had, oldest first. It is absent if no partition was ever added. */
  partitionCounts: optional(list(count)),
}

const offsetsFields = {
  partition: count,
  offset: count,
  /** The time at which the record was appended or, with `byTimestamp`, its own timestamp. */
  timestampMs: optional(number),
  /** Confirms that the search has used the records' own timestamps. */
  byTimestamp: optional(oneOf(true)),
  /** The offsets that restores have skipped, each range without its `to`. It is absent if there are none. */
  gaps: optional(offsetGaps),
  ...countsFields,
}
export interface OffsetsReply extends Shape<typeof offsetsFields> {}
export const offsetsReply = object<OffsetsReply>(offsetsFields, 'OffsetsReply')

const nodeAddressFields = { id: text, address: text }
export interface NodeAddress extends Shape<typeof nodeAddressFields> {}
export const nodeAddresses = list(object<NodeAddress>(nodeAddressFields))

const routeRequestFields = {
  /** Set if the client is about to produce. A node that creates topics automatically then creates a missing topic. */
  create: optional(refined(flag, { ignoreInvalid: true })),
  /**
   * A partition that the client needs. If the node does not know it, the node catches up with the metadata log first.
   */
  partition: optional(refined(count, { ignoreInvalid: true, checkSpelling: false })),
  /**
   * The size of a large batch that the client is about to send. If the topic's limit is lower, the node catches up with
   * the metadata log first.
   */
  batchBytes: optional(refined(count, { ignoreInvalid: true, checkSpelling: false })),
}
export interface RouteRequest extends Shape<typeof routeRequestFields> {}
export const routeRequest = request<RouteRequest>(routeRequestFields, 'RouteRequest')

const routePartitionFields = {
  partition: count,
  /** The id of the node that leads the partition. It is absent while no leader is known. */
  leader: optional(text),
  term: count,
  /** The ids of the nodes that have a replica of the partition. */
  replicas: texts,
}
export interface RoutePartition extends Shape<typeof routePartitionFields> {}

const routeFields = {
  topic: text,
  topicId: count,
  partitions: list(object<RoutePartition>(routePartitionFields)),
  ...countsFields,
  /** The size of the largest batch that this client may send. It is absent unless the topic allows large records. */
  maxMessageBytes: optional(count),
  /** Lists all nodes of the cluster, including those that have no replica of this topic. */
  nodes: nodeAddresses,
}
export interface Route extends Shape<typeof routeFields> {}
export const route = object<Route>(routeFields, 'Route')

const leaderRequestFields = { topicId: count, partition: count }
export interface LeaderRequest extends Shape<typeof leaderRequestFields> {}
export const leaderRequest = request<LeaderRequest>(leaderRequestFields, 'LeaderRequest')

const leaderNodeFields = {
  node: text,
  /** The `host:port` at which clients reach the node. */
  address: text,
}
export interface NodeOfLeader extends Shape<typeof leaderNodeFields> {}

const leaderFields = { leader: optional(object<NodeOfLeader>(leaderNodeFields)), term: count }
export interface LeaderReply extends Shape<typeof leaderFields> {}
export const leaderReply = object<LeaderReply>(leaderFields, 'LeaderReply')

/** Says where a partition's leader is, as far as the sender knows. The hint with the higher term wins. */
export interface LeaderHint extends NodeOfLeader {
  readonly term: number
}
export interface LeaderEvent extends LeaderHint, LeaderRequest {}

const placementFields = { partitions: optional(count), replicas: optional(count) }
/** A request to create a topic. A field that is left out gets the node's default. */
export interface CreateRequest extends TopicOptionValues, Shape<typeof placementFields> {}
const createFields = { ...placementFields, ...requestOptionFields }
export const createRequest = request<CreateRequest>(createFields, 'CreateRequest')

const alterFields = {
  /** The new number of partitions, which cannot be lower than the current one. Keys move to other partitions. */
  partitions: optional(refined(count, { checkSpelling: false })),
  /** Adds the partitions even if the topic remembers idempotency keys or is used by clients of an earlier release. */
  force: optional(refined(flag, { checkSpelling: false })),
  /** Skips each change of an option that can delete data, such as a shorter retention. Needs feature level 7. */
  keepData: optional(refined(flag, { checkSpelling: false })),
}
/** A request to change a topic. A field that is left out keeps its value. */
export interface AlterRequest
  extends Omit<CreateRequest, 'partitions'>,
    Shape<typeof alterFields> {}
export const alterRequest = request<AlterRequest>(
  { replicas: optional(count), ...requestOptionFields, ...alterFields },
  'AlterRequest',
)

const topicFields = {
  topic: text,
  /** Distinguishes this topic from an earlier or later one with the same name. */
  topicId: count,
  /** The number of partitions. */
  partitions: count,
  /** The number of replicas of each partition. */
  replicas: count,
}
const closingFields = {
  /**
   * Set while the topic's deletion is waiting for transactions that the topic has committed to become fully
   * readable.
   */
  closing: optional(oneOf(true)),
}
/** Describes a topic. An option is absent if the cluster's version does not have it yet. */
export interface TopicSummary
  extends SummaryOptions,
    Shape<typeof topicFields & typeof countsFields & typeof closingFields> {}
const summaryFields = { ...topicFields, ...summaryOptionFields, ...countsFields, ...closingFields }
export const topicSummary = object<TopicSummary>(summaryFields, 'TopicSummary')

export const deleteRequest = refined(inline({ force: option }, 'DeleteRequest'), {
  ignoreInvalid: true,
})

const deleteFields = {
  topic: text,
  topicId: optional(integer),
  /** Says what may be lost, if `force` has deleted the topic before its transactions were complete. */
  warning: optional(text),
}
/** Names the topic that was deleted. */
export interface DeleteReply extends Shape<typeof deleteFields> {}
export const deleteReply = object<DeleteReply>(deleteFields, 'DeleteReply')

const listRequestFields = {
  /** Selects topics by name, and turns on pagination. The pattern `>` matches all topics. */
  pattern: optional(text),
  /** To get the following page, pass the `next` of the previous one. */
  after,
}
export interface ListRequest extends Shape<typeof listRequestFields> {}
export const listRequest = refined(object<ListRequest>(listRequestFields, 'ListRequest'), {
  ignoreInvalid: true,
})

const listFields = { topics: list(topicSummary), next }
export interface ListReply extends Shape<typeof listFields> {}
export const listReply = object<ListReply>(listFields, 'ListReply')

const replicaFields = {
  node: text,
  replicaId: count,
  /** A `recovering` replica is being read from disk. A `halted` one has stopped, and `halted` says why. */
  role: oneOf('leader', 'follower', 'candidate', 'pre-candidate', 'recovering', 'halted'),
  term: count,
  /** The index of the first entry that this replica still has. */
  logStart: count,
  /** The index of the last entry in this replica's log. Indexes count log entries, not records. */
  lastIndex: count,
  /** The index of the last entry that this replica knows to be committed. */
  commitIndex: count,
  /** The index of the last entry that this replica has applied to its state. */
  appliedIndex: count,
  /** The hash of the log up to the commit index, as 16 hexadecimal digits. */
  chainAtCommit: text,
  /** The offset of the oldest record that retention has not deleted. */
  startOffset: integer,
  /** The offset after the last committed record, or after a gap that follows it. */
  endOffset: integer,
  /** The offsets that restores have skipped, each range without its `to`. It is absent if there are none. */
  gaps: optional(offsetGaps),
  /** The number of readable records. It is present once compaction has run, because the offsets then have gaps. */
  records: optional(count),
  sizeBytes: count,
  /** Says why this replica has halted. It is absent unless `role` is `halted`. */
  halted: optional(text),
  /** Says why retention cannot delete old segments yet. Only the leader reports it. */
  retentionHeldBy: optional(text),
  /** The replica receives the log but does not vote. */
  learner: optional(oneOf(true)),
  /**
   * `repairing` means that unreadable entries are being fetched from another replica. `unknown-tail` means that the
   * replica may have lost entries that it acknowledged, so it does not count toward a quorum until it has them
   * again.
   */
  condition: optional(oneOf('repairing', 'unknown-tail')),
  /** The nodes that must answer before this replica can tell whether its damaged last entry was ever committed. */
  waitsFor: optional(texts),
}
/** Describes a replica as its own node reports it. */
export interface ReplicaState extends Shape<typeof replicaFields> {}
/** Fields that nodes also send for a replica, but that the exported types leave out. `topicId` is the internal id. */
const shardFields = { topicId: optional(count), partition: optional(count) }
const replicaState: Schema<ReplicaState> = object<ReplicaState & Shape<typeof shardFields>>(
  { ...replicaFields, ...shardFields },
  'ReplicaState',
)

const unreachableFields = { node: text, replicaId: count, role: oneOf('unreachable') }
/** Describes a replica whose node did not answer. */
export interface UnreachableReplica extends Shape<typeof unreachableFields> {}
/** Describes one replica. If `role` is `unreachable`, its node did not answer. */
export type ReplicaDescription = ReplicaState | UnreachableReplica

const partitionFields = {
  partition: count,
  /** The node that leads the partition, or `null` if no leader is known. */
  leader: textOrNull,
  /** The Raft term, which increases with each election. */
  term: count,
  /** The nodes whose replicas are being removed. They serve until the new replicas have taken over. */
  removing: texts,
  replicas: list<ReplicaDescription>(
    anyOf(replicaState, inline({ ...unreachableFields, partition: shardFields.partition })),
  ),
}
/** Describes one partition, with its leader and the state of each replica. */
export interface PartitionDescription extends Shape<typeof partitionFields> {}

const kafkaOptionFields = {
  name: text,
  /** The text that the Kafka client has set. */
  value: text,
  /** `adjusted` means that quorate uses the nearest value that it allows, which is `usedValue`. */
  effect: oneOf('full', 'adjusted', 'none'),
  usedValue: optional(text),
}

const stateFields = {
  /** The options that Kafka clients have set, by their Kafka names. It is absent if there are none. */
  kafkaOptions: optional(list(inline(kafkaOptionFields))),
  partitionStates: list(object<PartitionDescription>(partitionFields)),
}
/** Describes a topic in detail: its options, and each of its partitions in `partitionStates`. */
export interface TopicDescription extends TopicSummary, Shape<typeof stateFields> {}
export const topicDescription = object<TopicDescription>(
  { ...summaryFields, ...stateFields },
  'TopicDescription',
)
