// Divides the limits into those that use can fill up, which are watched, and those that cannot. A new limit does not
// compile until it is in one of the two tables, and a watched one also needs a gauge in metrics/limit-gauges.ts. Its
// usage then appears in `quorate_limit_usage_ratio`, and from `warningShare` on in `cluster status` and `doctor`.

import type { LimitName, limitTable } from './limits.ts'

/** The share of a limit from which a node warns. The alert `QuorateLimitFillingUp` uses the same value. */
export const warningShare = 0.8

export interface LimitWarning {
  /** What has its own instance of the limit. Most limits of a group apply to each of its partitions. */
  readonly scope: 'cluster' | 'node' | 'partition' | 'group'
  /** What the limit counts, as a plural noun. `bytes` is formatted as a size. */
  readonly counts: string
  /** What happens at the limit, as a clause in the present tense. */
  readonly whenFull: string
  /** What to do before that happens, as an imperative clause. Commands are in backticks. */
  readonly advice: string
  /** Set if reaching the limit makes a partition, or all partitions of a node, refuse some or all sends. */
  readonly refusesSends?: true
}

/** The resources and the limits of the doors, which are watched although `limitTable` has no row for them. */
type OtherLimitName =
  'disk' | 'memory' | 'heap' | 'idempotencyKeyMemory' | 'clientsMax' | 'kafkaConnectionsMax'

const removeGroups =
  'find unused groups with `quorate group ls`, and remove them with `quorate group rm`'
const fewerDelays =
  'add partitions with `quorate topic alter`, or cancel the records that are no longer needed with `quorate cancel`'
const decideTransactions = 'find the transactions that wait for a decision with `quorate txn ls`'
const refusedForMemory =
  "the node's partitions refuse delayed records, and soon afterwards all sends"
const freeMemory = 'cancel the delayed records that are no longer needed with `quorate cancel`'

const table = {
  // Partitions
  idempotencyKeysMax: {
    scope: 'partition',
    counts: 'idempotency keys',
    whenFull: 'sends with a new idempotency key are refused',
    advice: 'shorten the window with `quorate topic alter --idempotency-window`, or use fewer keys',
    refusesSends: true,
  },
  heldBytesMax: {
    scope: 'partition',
    counts: 'bytes',
    whenFull: 'delayed records, transactions and half messages are refused',
    advice: `cancel delayed records with \`quorate cancel\`, or ${decideTransactions}; if the topic has --retention-bytes, the limit is at most a quarter of that`,
    refusesSends: true,
  },
  delayedRecordsMax: {
    scope: 'partition',
    counts: 'delayed records',
    whenFull: 'sends with a delay are refused',
    advice: fewerDelays,
    refusesSends: true,
  },
  timersMax: {
    scope: 'partition',
    counts: 'timers and schedules',
    whenFull: 'new timers and schedules are refused',
    advice:
      'cancel those that are no longer needed with `quorate cancel`, or use a new topic with more partitions, because timers do not use added partitions',
    refusesSends: true,
  },
  openTransactionsMax: {
    scope: 'partition',
    counts: 'open transactions and half messages',
    whenFull: 'new transactions and half messages are refused',
    advice: decideTransactions,
    refusesSends: true,
  },
  recentTransactionsMax: {
    scope: 'partition',
    counts: 'recent transactions',
    whenFull: 'new transactions are refused',
    advice: 'give transactions a shorter timeout, or put more records into each',
    refusesSends: true,
  },
  evictedProducersMax: {
    scope: 'partition',
    counts: 'evicted producers',
    whenFull: 'new producers are refused',
    advice: 'reuse producers and transactional ids instead of creating one for each send',
    refusesSends: true,
  },
  kafkaHeldBatchesMax: {
    scope: 'partition',
    counts: 'batches of open Kafka transactions',
    whenFull: 'further batches of Kafka transactions are refused',
    advice: 'commit more often, or raise `linger.ms` so that the producers send larger batches',
    refusesSends: true,
  },
  rollPointsMax: {
    scope: 'partition',
    counts: 'segments',
    whenFull: 'retention can stop deleting, because it knows only the newest segments',
    advice: 'make the segments larger with `quorate topic alter --segment-bytes --segment-time`',
  },

  // Groups
  failingRecordsMax: {
    scope: 'group',
    counts: 'failing records',
    whenFull: 'the group receives no new records from the partition',
    advice: 'fix the handler, or park the records with `quorate group park --attempts 1`',
  },
  partlySettledPagesMax: {
    scope: 'group',
    counts: 'pages of scattered unsettled records',
    whenFull: 'the group receives no new records from the partition',
    advice:
      'fix the handler, or park the older unsettled records with `quorate group park --until`',
  },
  scatteredPagesMax: {
    scope: 'group',
    counts: 'pages of scattered parked records',
    whenFull:
      'only contiguous ranges can be parked, and records that match only an earlier filter are lost to the group',
    advice: 'clear the parked records with `quorate park replay` or `quorate park drop`',
  },
  deadLetterBytesMax: {
    scope: 'partition',
    counts: 'bytes',
    whenFull:
      'new dead letters stay in their partitions, and count towards failingRecordsMax there',
    advice:
      'clear the dead letters with `quorate dlq replay` or `quorate dlq rm`, or lower the retention of their queue with `quorate topic alter`',
  },

  // Nodes
  disk: {
    scope: 'node',
    counts: 'bytes',
    whenFull: 'partitions without a quorum of disks with room refuse all sends',
    advice:
      'add disk space, or lower the retention of the largest topics with `quorate topic alter`; `quorate doctor` shows whether a group keeps old records',
  },
  idempotencyKeyMemory: {
    scope: 'node',
    counts: 'idempotency keys',
    whenFull: 'partitions with a replica on the node refuse sends with a new idempotency key',
    advice:
      'shorten the window with `quorate topic alter --idempotency-window`, or give the node more memory',
    refusesSends: true,
  },
  memory: {
    scope: 'node',
    counts: 'bytes',
    whenFull: refusedForMemory,
    advice: `give the nodes more memory, or ${freeMemory}`,
    refusesSends: true,
  },
  heap: {
    scope: 'node',
    counts: 'bytes',
    whenFull: refusedForMemory,
    advice: `give the nodes a larger heap with NODE_OPTIONS=--max-old-space-size, or ${freeMemory}`,
    refusesSends: true,
  },
  clientsMax: {
    scope: 'node',
    counts: 'client connections',
    whenFull: 'the node refuses further clients',
    advice: 'share one client in each process, and close the clients that are no longer used',
  },
  kafkaConnectionsMax: {
    scope: 'node',
    counts: 'Kafka connections',
    whenFull: 'the node closes further Kafka connections',
    advice: 'share producers in each process, and close the clients that are no longer used',
  },
  membersMax: {
    scope: 'node',
    counts: 'group members',
    whenFull: 'further consumers cannot start',
    advice: 'run fewer consumers with a higher concurrency, or narrow their topic patterns',
  },
  membersPerSessionMax: {
    scope: 'node',
    counts: 'consumed topics in one client',
    whenFull: 'that client cannot consume further topics',
    advice: 'narrow its topic patterns, or spread its consumers over several clients',
  },
  producerMembersMax: {
    scope: 'node',
    counts: 'members of producer groups',
    whenFull: 'further producers cannot answer the checks of half messages',
    advice: 'share producers in each process, and close those that are no longer used',
  },
  longPollWaitsMax: {
    scope: 'node',
    counts: 'long polls',
    whenFull: 'further long polls are refused',
    advice:
      'spread the HTTP clients over all nodes, or let fewer of them ask for more records each',
  },

  // The cluster
  nodesMax: {
    scope: 'cluster',
    counts: 'nodes',
    whenFull: 'no node can be added',
    advice: 'use larger nodes, or start a second cluster',
  },
  topicsMax: {
    scope: 'cluster',
    counts: 'topics',
    whenFull: 'no topic or dead-letter queue can be created',
    advice: 'remove unused topics with `quorate topic rm`',
  },
  partitionsMax: {
    scope: 'cluster',
    counts: 'partitions',
    whenFull: 'no topic, partition or dead-letter queue can be created',
    advice: 'remove unused topics with `quorate topic rm`, and give new topics fewer partitions',
  },
  tombstonesMax: {
    scope: 'cluster',
    counts: 'deleted topics or replicas that wait for a node',
    whenFull: 'topics cannot be deleted, or partitions cannot be moved',
    advice: 'start the node that is down, or replace it with `quorate cluster replace-node`',
  },
  groupsMax: {
    scope: 'cluster',
    counts: 'groups',
    whenFull: 'new groups are refused',
    advice: removeGroups,
  },
  groupStateBytesMax: {
    scope: 'cluster',
    counts: 'bytes',
    whenFull: 'new groups are refused, and existing groups cannot consume further topics',
    advice: removeGroups,
  },
  settingsHistoryBytesMax: {
    scope: 'cluster',
    counts: 'bytes',
    whenFull: 'groups no longer return to their earlier settings when a deployment is rolled back',
    advice: removeGroups,
  },
  usersMax: {
    scope: 'cluster',
    counts: 'users',
    whenFull: 'no user can be added',
    advice: 'remove unused users with `quorate user rm`',
  },
  accessBytesMax: {
    scope: 'cluster',
    counts: 'bytes',
    whenFull: 'no user, grant or credential can be added',
    advice: 'remove unused users with `quorate user rm`, or replace many grants with one pattern',
  },
  kafkaGroupsMax: {
    scope: 'cluster',
    counts: 'Kafka groups',
    whenFull: 'new Kafka groups are refused',
    advice: 'reuse group ids instead of generating one for each run',
  },
  kafkaOffsetBytesMax: {
    scope: 'cluster',
    counts: 'bytes',
    whenFull: 'Kafka groups cannot commit offsets for further partitions',
    advice: removeGroups,
  },
  kafkaMembersMax: {
    scope: 'group',
    counts: 'members',
    whenFull: 'further members of that group are refused',
    advice: 'run fewer consumers in the group, or divide its topics among several groups',
  },
  kafkaMemberBytesMax: {
    scope: 'cluster',
    counts: 'bytes',
    whenFull: 'further members of Kafka groups are refused',
    advice: 'run fewer Kafka consumers, or let each subscribe to fewer topics',
  },
} as const satisfies { readonly [Name in LimitName | OtherLimitName]?: LimitWarning }

export type WatchedLimit = keyof typeof table

export const watchedLimits: { readonly [Name in WatchedLimit]: LimitWarning } = table

/** Why a limit cannot fill up. */
type Reason =
  /** The limit bounds one request, reply or definition. Nothing accumulates, and whoever exceeds it learns so at once. */
  | 'request'
  /** The limit bounds work in progress, which drains by itself. Reaching it is backpressure. */
  | 'drains'
  /** A full table forgets or summarizes entries that can safely be forgotten, and refuses nothing. */
  | 'evicts'
  /** The value is a step size, a rate, a default or a number of retries, and bounds no table. */
  | 'setting'

/** The timeouts and intervals. They need no row, because a duration cannot fill up. */
type DurationName = {
  [Name in LimitName]: (typeof limitTable)[Name]['unit'] extends 'ms' ? Name : never
}[LimitName]

// The limits that are not watched. Only the compiler reads this table.
void ({
  attemptsMax: 'request',
  autoCreatePartitions: 'setting',
  backoffStepsMax: 'request',
  backupPieceBytes: 'request',
  checkpointEntries: 'setting',
  checksInFlightMax: 'drains',
  checksMax: 'setting',
  compactionMapBytes: 'evicts',
  compactionStepBytes: 'setting',
  decisionsMax: 'evicts',
  deliveryBatchBytesMax: 'evicts',
  earlyMessagesMax: 'drains',
  errorTextsMax: 'evicts',
  exemptCancellationsMax: 'drains',
  failedAttemptsMax: 'evicts',
  fetchReplyBytesMax: 'request',
  filterBytesMax: 'request',
  fullDiskReleaseBytes: 'drains',
  gatheredWriteBytesMax: 'drains',
  groupMetricRowsMax: 'evicts',
  historySeriesMax: 'evicts',
  kafkaChangeBytesMax: 'request',
  kafkaFetchBytesMax: 'request',
  kafkaEvictedIdBytesMax: 'evicts',
  kafkaGroupRequestsMax: 'drains',
  kafkaOffsetMetadataBytesMax: 'request',
  kafkaPendingOffsetBytesMax: 'request',
  kafkaSubscriptionBytesMax: 'request',
  kafkaTransactionBytesMax: 'evicts',
  kafkaTransactionalIdsMax: 'evicts',
  kafkaUnreleasedCommitsMax: 'drains',
  kafkaWaitingBytesMax: 'drains',
  kafkaWindowBytes: 'drains',
  keyRecordsMax: 'drains',
  leasedRecordsMax: 'drains',
  listedGroupsMax: 'request',
  logBytesPerStateByte: 'setting',
  markedSpansMax: 'evicts',
  metadataRequestsMax: 'drains',
  metadataSegmentBytes: 'setting',
  movesInFlightMax: 'drains',
  pageBytesMax: 'request',
  partitionsPerTopicMax: 'request',
  plainHeaderBytesMax: 'request',
  plainLabelsMax: 'evicts',
  producerIdBlock: 'setting',
  producerIdBlockMax: 'request',
  producerPurgeEveryEntries: 'setting',
  producerPurgeMax: 'setting',
  producerWindowBatches: 'evicts',
  producersMax: 'evicts',
  receiptBytesMax: 'evicts',
  rememberedRequestsMax: 'evicts',
  repairBytesMax: 'request',
  replicaFailuresMax: 'setting',
  replicasMax: 'request',
  replicasPerPartitionMax: 'drains',
  reschedulesMax: 'drains',
  selectorItemsMax: 'request',
  sendersMax: 'evicts',
  settingsSetsMax: 'evicts',
  snapshotBytesPerSecond: 'setting',
  stateSliceBytes: 'setting',
  takesPerSessionMax: 'drains',
  uncommittedBytesMax: 'drains',
  userGrantsMax: 'request',
  userAclGrantsMax: 'request',
  waitingFetchesMax: 'drains',
  waitingReadsMax: 'drains',
  windowBytesMax: 'drains',
  windowRecordsMax: 'drains',
} satisfies Record<Exclude<LimitName, WatchedLimit | DurationName>, Reason>)

/** Says which instance of a limit is meant. It is empty for a limit of the node or of the cluster. */
export interface UsagePlace {
  readonly topicId?: number
  readonly partition?: number
  readonly groupId?: number
  /** The name of a Kafka group, which may have no id. */
  readonly group?: string
}

/**
 * Receives the usage of one instance of a limit. `max` is the value of `used` at which the limit takes effect. `used`
 * must leave out the entries that would be evicted to make room, so that a table that evicts raises no alert.
 */
export type ReportUsage = (used: number, max: number, place?: UsagePlace) => void

export interface LimitUsage extends UsagePlace {
  readonly limit: WatchedLimit
  readonly used: number
  readonly max: number
}

/** The usage of the watched limits on one node at one moment. */
export interface UsageReading {
  /** The usage of each limit's fullest instance, from 0 to 1. It is 0 if the node has no instance. */
  readonly ratios: ReadonlyMap<WatchedLimit, number>
  /** The instances that have reached `warningShare`, the fullest first. */
  readonly filling: readonly LimitUsage[]
}

/** Returns the share of a limit that is used, from 0 to 1. */
export function ratioOf({ used, max }: { readonly used: number; readonly max: number }): number {
  return used >= max ? 1 : used / max
}

/** Returns true if the limit makes sends fail now. It is false for a limit that only a newer node knows. */
export function isRefusing(usage: Pick<LimitUsage, 'used' | 'max'> & { limit: string }): boolean {
  if (!Object.hasOwn(watchedLimits, usage.limit)) return false
  const { refusesSends = false, counts } = watchedLimits[usage.limit as WatchedLimit]
  // A batch is refused if it does not fit, so a limit on bytes is hardly ever reached exactly.
  return refusesSends && ratioOf(usage) >= (counts === 'bytes' ? 0.99 : 1)
}
