// The table of a node's internal limits, each with its value, its unit and the error for exceeding
// it. The table in docs/reference/config.md is generated from it. Limits on a single message are in
// protocol/src/common/limits.ts, and the options that operators can set are in config/config-table.ts.

import { type ErrorCode, maxPayloadBytes } from '@quorate/protocol'
import { groupLimitTable } from './group-limits.ts'
import { heldLimitTable } from './held-limits.ts'
import { kafkaGroupLimitTable } from './kafka-group-limits.ts'

export interface Limit {
  readonly value: number
  readonly unit: 'bytes' | 'ms' | 'messages' | 'entries' | 'requests' | 'count'
  /** The error for exceeding the limit. With `none`, the work waits or is reduced instead. */
  readonly error: ErrorCode | 'none'
  /** The description of the limit that operators see in the configuration reference. */
  readonly about: string
  /**
   * Set if the limit affects what a state machine does, so that all replicas must use the same
   * value. Such a limit can change only together with a new kind of log entry.
   */
  readonly replicated?: true
}

const kib = 1024
const mib = 1024 * kib
const dayMs = 86_400_000

export const limitTable = {
  // Writing
  gatheredWriteBytesMax: {
    value: 32 * mib,
    unit: 'bytes',
    error: 'QUORATE_OVERLOADED',
    about: "Total size of the record batches waiting to be appended to one partition's log.",
  },
  uncommittedBytesMax: {
    value: 64 * mib,
    unit: 'bytes',
    error: 'QUORATE_OVERLOADED',
    about:
      'Total size of the record batches that one leader has appended but a quorum has not yet ' +
      'written to disk.',
  },
  kafkaWindowBytes: {
    value: 16 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Total size of the Kafka batches without idempotence that one partition is writing. ' +
      'Further ones wait. The two limits above never refuse these batches.',
  },
  kafkaWaitingBytesMax: {
    value: 320 * mib,
    unit: 'bytes',
    error: 'QUORATE_OVERLOADED',
    about: 'Total size of the Kafka batches that wait for room in the window of one partition.',
  },
  earlyMessagesMax: {
    value: 1024,
    unit: 'messages',
    error: 'QUORATE_NOT_LEADER',
    about: 'Messages that are queued for a replica while it is being loaded from disk.',
  },

  // Reading
  fetchReplyBytesMax: {
    value: maxPayloadBytes - 4 * kib,
    unit: 'bytes',
    error: 'none',
    about:
      'Size of the record batches in one fetch reply. The rest of the payload is reserved for ' +
      'headers. A larger batch from a Kafka producer is sent alone.',
  },
  fetchWaitMsMax: {
    value: 30_000,
    unit: 'ms',
    error: 'none',
    about:
      'How long a fetch may wait for new records at the end of a partition. A longer requested ' +
      'wait is reduced to this value.',
  },
  kafkaFetchBytesMax: {
    value: 4 * mib,
    unit: 'bytes',
    error: 'none',
    about: 'Size of the record batches in one response to a Kafka Fetch request.',
  },
  longPollWaitsMax: {
    value: 4096,
    unit: 'requests',
    error: 'QUORATE_OVERLOADED',
    about:
      'Long polls of `read`, `receive` and `changes` that one node serves. Each counts once for ' +
      'every node at which it waits.',
  },
  waitingFetchesMax: {
    value: 4096,
    unit: 'requests',
    error: 'QUORATE_OVERLOADED',
    about:
      'Fetches waiting for new records in one partition. Further fetches receive an empty ' +
      'reply immediately.',
  },
  waitingReadsMax: {
    value: 4096,
    unit: 'requests',
    error: 'QUORATE_NOT_LEADER',
    about:
      'Linearizable reads in one partition that are waiting for a quorum to confirm the leader.',
  },

  // Consuming
  ...groupLimitTable,
  ...kafkaGroupLimitTable,

  // Held records
  ...heldLimitTable,

  // Producers
  producersMax: {
    value: 100_000,
    unit: 'count',
    error: 'none',
    about:
      'Producers whose latest batches one partition remembers with their offsets. A new producer ' +
      'evicts those that have been idle longest. Their duplicates are still detected.',
    replicated: true,
  },
  evictedProducersMax: {
    value: 2_000_000,
    unit: 'count',
    error: 'QUORATE_PRODUCER_TABLE_FULL',
    about:
      'Evicted producers whose epoch and sequence numbers one partition remembers, in 12 to 28 ' +
      'bytes each. Reaching it takes 555 new producers per second for an hour.',
  },
  producerExpiryMs: {
    value: 7 * dayMs,
    unit: 'ms',
    error: 'QUORATE_UNKNOWN_PRODUCER',
    about:
      "Idle time after which a partition forgets a producer, measured by the log's timestamps.",
    replicated: true,
  },
  producerSilenceMs: {
    value: 3_600_000,
    unit: 'ms',
    error: 'none',
    about:
      "Shortest time for which a partition remembers an idle producer, measured by the log's " +
      'timestamps. It applies when the partition knows more than `producersMax` producers.',
    replicated: true,
  },
  producerWindowBatches: {
    value: 5,
    unit: 'count',
    error: 'none',
    about:
      'Batches per producer whose offsets a partition remembers. Only the most recent ones are ' +
      'kept. A duplicate of an older batch gets the offset −1.',
    replicated: true,
  },
  producerPurgeEveryEntries: {
    value: 64,
    unit: 'entries',
    error: 'none',
    about: 'Log entries between two purges of expired producers.',
    replicated: true,
  },
  producerPurgeMax: {
    value: 512,
    unit: 'count',
    error: 'none',
    about: 'Expired producers that one purge removes.',
    replicated: true,
  },

  // Log and retention
  checkpointEntries: {
    value: 100_000,
    unit: 'entries',
    error: 'none',
    about:
      'Log entries after which a replica takes a checkpoint. A replica with a large state waits ' +
      "longer, until the log has grown by four times the state's size or a segment ends.",
  },
  maintainIntervalMs: {
    value: 5000,
    unit: 'ms',
    error: 'none',
    about:
      'Interval at which a leader applies retention and checks whether the preferred leader ' +
      'should take over.',
  },
  folderAgeMs: {
    value: 10_000,
    unit: 'ms',
    error: 'none',
    about:
      'Interval at which a node increases the age counter of its data directory. Peers use the ' +
      'counter to detect a directory that was restored from a copy.',
  },
  membershipIntervalMs: {
    value: 250,
    unit: 'ms',
    error: 'none',
    about:
      'Shortest interval at which a leader checks the progress of a change to its set of replicas.',
  },
  catchUpHoldMs: {
    value: 300_000,
    unit: 'ms',
    error: 'none',
    about: 'Longest time that retention waits for replicas that are catching up.',
  },
  compactionMapBytes: {
    value: 64 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Memory for the keys of one pass of compaction, which is enough for 1.6 million keys. The ' +
      'leaders of a node share the same amount again for the keys that they remember between passes.',
  },
  compactionStepBytes: {
    value: 4 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Growth of a compacted partition after which its leader checks whether a pass is due, unless ' +
      'its segments are smaller. A large partition is checked whenever it has grown by a tenth.',
  },
  snapshotBytesPerSecond: {
    value: 32 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Snapshot and repair data that a node sends per second, summed over all peers. While it sends such data, backups get a quarter of this rate.',
  },
  repairBytesMax: {
    value: mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Size of the log entries in one reply to a replica that is repairing its log. A reply ' +
      'always has at least one entry.',
  },
  backupPieceBytes: {
    value: maxPayloadBytes - 4 * kib,
    unit: 'bytes',
    error: 'none',
    about: 'Size of the log entries in one reply to `backup create`. A larger entry is sent alone.',
  },
  backupPauseMs: {
    value: 100,
    unit: 'ms',
    error: 'QUORATE_BACKUP_INCOMPLETE',
    about:
      'Longest time for which a node stops applying entries for the cut of a backup, unless `--max-pause` allows more.',
  },
  backupPauseMsMax: {
    value: 1000,
    unit: 'ms',
    error: 'QUORATE_INVALID_REQUEST',
    about: 'Longest pause that `backup create --max-pause` can allow.',
  },
  repairTimeoutMs: {
    value: 5000,
    unit: 'ms',
    error: 'none',
    about: 'Time that a peer has to answer a repair request before the next peer is asked.',
  },
  repairRetryMs: {
    value: 1000,
    unit: 'ms',
    error: 'none',
    about:
      'How long a replica waits when no peer could repair its log. It then rereads its disk ' +
      'and asks the peers again.',
  },
  stateSliceBytes: {
    value: 64 * 1024,
    unit: 'bytes',
    error: 'none',
    about: 'How much of a checkpoint a node encodes and writes before it yields to other work.',
  },
  logBytesPerStateByte: {
    value: 4,
    unit: 'count',
    error: 'none',
    about:
      'A replica with a large state writes its next checkpoint only after the log has grown by ' +
      "this multiple of the state's size.",
  },
  rollPointsMax: {
    value: 65_536,
    unit: 'count',
    error: 'none',
    about:
      'Segment boundaries that a replica remembers. At 75% of this limit it forgets some, and ' +
      'retention then deletes several segments at once, up to 1/8,192 of the log.',
    replicated: true,
  },
  retentionClockSkewMsMax: {
    value: 10_000,
    unit: 'ms',
    error: 'none',
    about:
      "How far a node's wall clock may differ from the median of all nodes' clocks before the " +
      'node uses the median instead. If there are only two clocks and they differ by more, ' +
      'retention by age stops.',
  },
  logTimeAheadMsMax: {
    value: 3_600_000,
    unit: 'ms',
    error: 'none',
    about:
      "How far a log's last timestamp may be ahead of the wall clock. Within this limit, new " +
      'entries reuse that timestamp until the clock catches up. Beyond the limit, timestamps ' +
      'keep advancing from the last one.',
  },

  // Requests
  listedGroupsMax: {
    value: 500,
    unit: 'count',
    error: 'none',
    about:
      'Shards or partition moves listed in one reply about the state of the cluster. Any ' +
      'others are counted but not listed.',
  },
  adminTimeoutMs: {
    value: 10_000,
    unit: 'ms',
    error: 'QUORATE_TIMEOUT',
    about: 'Timeout for a change or a linearizable read of the metadata.',
  },
  closingWaitMs: {
    value: 4_000,
    unit: 'ms',
    error: 'QUORATE_TIMEOUT',
    about:
      'Time that `delete` waits for a topic to close. It then reports what it is waiting for, or ' +
      'deletes the topic anyway if `force` is set.',
  },
  levelWaitMs: {
    value: 1500,
    unit: 'ms',
    error: 'QUORATE_UNSUPPORTED',
    about:
      'Time that a request waits for the cluster to reach the feature level that it needs. It is shorter ' +
      "than a client's timeout for one attempt, so that the client learns why the request failed.",
  },
  peerQuestionTimeoutMs: {
    value: 2000,
    unit: 'ms',
    error: 'none',
    about: 'Time that a peer has to report its state before it is listed as unreachable.',
  },
  plainRequestTimeoutMs: {
    value: 5000,
    unit: 'ms',
    error: 'QUORATE_TIMEOUT',
    about: "Timeout for a request from a plain NATS client, including the node's retries.",
  },
  noQuorumAnswerMs: {
    value: 400,
    unit: 'ms',
    error: 'QUORATE_TIMEOUT',
    about:
      'How long a node without a quorum waits before it returns an error to a plain NATS ' +
      'client. The value is below 500 ms, the shortest default timeout of such clients.',
  },
  noQuorumOwnAnswerMs: {
    value: 800,
    unit: 'ms',
    error: 'QUORATE_TIMEOUT',
    about:
      'How long a node without a quorum waits before it returns an error to the quorate ' +
      'client. This applies to requests that the client retries automatically. The client ' +
      'waits at least 1 second for each reply.',
  },
  campaignRetryMs: {
    value: 250,
    unit: 'ms',
    error: 'none',
    about: 'Time after which the preferred leader of a new partition starts another election.',
  },

  // Start and stop
  handOverMs: {
    value: 5000,
    unit: 'ms',
    error: 'none',
    about: 'Time that a stopping node allows for transferring its leaderships to other nodes.',
  },
  handOverRetryMs: {
    value: 100,
    unit: 'ms',
    error: 'none',
    about:
      'Interval at which a stopping node retries the leadership transfers that have not succeeded.',
  },
  registerRetryMs: {
    value: 500,
    unit: 'ms',
    error: 'none',
    about:
      'How long a node waits before it retries one of its own metadata updates, if the update ' +
      'was not committed.',
  },
  replicaFailuresMax: {
    value: 3,
    unit: 'count',
    error: 'none',
    about: 'Failures at the same log index after which a replica halts instead of restarting.',
  },

  // Metadata
  metadataRequestsMax: {
    value: 1024,
    unit: 'requests',
    error: 'QUORATE_OVERLOADED',
    about: 'Pending metadata requests on one node.',
  },
  metadataSegmentBytes: {
    value: mib,
    unit: 'bytes',
    error: 'none',
    about: 'Payload size at which the metadata log starts a new segment.',
    replicated: true,
  },
  rememberedRequestsMax: {
    value: 128,
    unit: 'requests',
    error: 'none',
    about:
      "Replies to each node's most recent metadata requests. They are kept so that a retry " +
      'receives the same reply.',
    replicated: true,
  },
  usersMax: {
    value: 10_000,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Users in a cluster.',
    replicated: true,
  },
  userGrantsMax: {
    value: 100,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Grants of one user, apart from those of `--acl`.',
    replicated: true,
  },
  userAclGrantsMax: {
    value: 400,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'The `--acl` grants of one user.',
    replicated: true,
  },
  accessBytesMax: {
    value: 4 * mib,
    unit: 'bytes',
    error: 'QUORATE_INVALID_ARGUMENT',
    about:
      'Total size of all users, with their grants and verifiers. A password takes about 550 bytes.',
    replicated: true,
  },
  accessConfirmMs: {
    value: 5000,
    unit: 'ms',
    error: 'none',
    about:
      'Time that the nodes have to confirm a change of a user or of the lock. The reply names ' +
      'those that have not.',
  },
  lockQuietMs: {
    value: 300_000,
    unit: 'ms',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Time after an audited refusal during which locking the cluster needs `force`.',
  },
  nodesMax: {
    value: 64,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Nodes in a cluster.',
    replicated: true,
  },
  topicsMax: {
    value: 10_000,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Topics in a cluster.',
    replicated: true,
  },
  partitionsPerTopicMax: {
    value: 1024,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Partitions in one topic.',
    replicated: true,
  },
  partitionsMax: {
    value: 20_000,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Partitions in a cluster.',
    replicated: true,
  },
  replicasMax: {
    value: 5,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Replicas of one partition.',
    replicated: true,
  },
  replicasPerPartitionMax: {
    value: 12,
    unit: 'count',
    error: 'QUORATE_MOVE_IN_FLIGHT',
    about:
      'Replicas of one partition, including those involved in unfinished moves. Above this ' +
      'limit, the partition can only be moved back to nodes that still have a replica.',
    replicated: true,
  },
  movesInFlightMax: {
    value: 4,
    unit: 'count',
    error: 'none',
    about: 'Partitions that the cluster moves automatically at the same time.',
  },
  tombstonesMax: {
    value: 10_000,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Deleted topics whose files have not yet been reported as removed by every node.',
    replicated: true,
  },
  producerIdBlock: {
    value: 1000,
    unit: 'count',
    error: 'none',
    about: 'Producer ids that a node reserves in the metadata log at a time.',
  },
  autoCreatePartitions: {
    value: 6,
    unit: 'count',
    error: 'none',
    about: 'Default number of partitions for a new topic.',
  },
  producerIdBlockMax: {
    value: 100_000,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Largest block of producer ids that a node may reserve.',
    replicated: true,
  },
} as const satisfies Readonly<Record<string, Limit>>

export type LimitName = keyof typeof limitTable

/** The value of each limit, by name. */
export const limits: { readonly [Name in LimitName]: number } = Object.fromEntries(
  Object.entries(limitTable).map(([name, { value }]) => [name, value]),
) as { readonly [Name in LimitName]: number }
