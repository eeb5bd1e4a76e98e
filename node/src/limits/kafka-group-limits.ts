// The limits of the coordinator of Kafka groups, and of Kafka transactions. They are part of the table in limits.ts.

const kib = 1024
const mib = 1024 * kib

export const kafkaGroupLimitTable = {
  kafkaMembersMax: {
    value: 1000,
    unit: 'count',
    error: 'none',
    about: 'Members of one Kafka group. Further ones get `GROUP_MAX_SIZE_REACHED`.',
  },
  kafkaChangeBytesMax: {
    value: 960 * kib,
    unit: 'bytes',
    error: 'none',
    about:
      'Size of the members of one Kafka group with their subscriptions and assignments ' +
      '(`POLICY_VIOLATION`), and of the offsets in one commit (`INVALID_COMMIT_OFFSET_SIZE`).',
    replicated: true,
  },
  kafkaSubscriptionBytesMax: {
    value: 384 * kib,
    unit: 'bytes',
    error: 'none',
    about:
      'Size of the subscription of one member with `group.protocol=consumer`. Each topic takes 10 bytes, ' +
      'and its name unless a pattern matches it. More gets `POLICY_VIOLATION`.',
    replicated: true,
  },
  kafkaMemberBytesMax: {
    value: 64 * mib,
    unit: 'bytes',
    error: 'none',
    about: 'Memory for the members of all Kafka groups. Further ones get `POLICY_VIOLATION`.',
  },
  kafkaGroupsMax: {
    value: 20_000,
    unit: 'count',
    error: 'none',
    about:
      'Kafka groups, including those without offsets, which `groupsMax` does not count. ' +
      'Further ones get `POLICY_VIOLATION`.',
  },
  kafkaOffsetBytesMax: {
    value: 16 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Total size of the offsets of all Kafka groups. Each takes 29 bytes, the name of its group ' +
      'and its metadata. A commit that needs more gets `POLICY_VIOLATION`. Above 90% of this limit or of ' +
      '`groupStateBytesMax`, Kafka groups without a member or a commit for `groupIdleMs` are deleted.',
  },
  kafkaOffsetMetadataBytesMax: {
    value: 4 * kib,
    unit: 'bytes',
    error: 'none',
    about: 'Metadata of one committed offset. More gets `OFFSET_METADATA_TOO_LARGE`.',
  },
  kafkaGroupRequestsMax: {
    value: 50_000,
    unit: 'requests',
    error: 'QUORATE_OVERLOADED',
    about: 'Unanswered requests at the coordinator of Kafka groups.',
  },
  kafkaFirstJoinWaitMs: {
    value: 500,
    unit: 'ms',
    error: 'none',
    about: 'How long a Kafka group that was empty waits for a further member.',
  },
  kafkaConsumerSessionMs: {
    value: 45_000,
    unit: 'ms',
    error: 'none',
    about: 'Session timeout of a member with `group.protocol=consumer`.',
  },
  kafkaConsumerHeartbeatMs: {
    value: 3000,
    unit: 'ms',
    error: 'none',
    about:
      'Heartbeat interval of a member with `group.protocol=consumer`, while its group is stable.',
  },
  kafkaEmptyGroupMs: {
    value: 60_000,
    unit: 'ms',
    error: 'none',
    about: 'How long a Kafka group without offsets is kept after its last member has left.',
  },
  kafkaTransactionalIdsMax: {
    value: 100_000,
    unit: 'count',
    error: 'none',
    about:
      'Transactional ids of Kafka producers. A new one evicts the id that has been idle longest. ' +
      'It gets `POLICY_VIOLATION` only if all ids have an open transaction.',
  },
  kafkaTransactionalIdIdleMs: {
    value: 604_800_000,
    unit: 'ms',
    error: 'none',
    about: 'How long the coordinator remembers a transactional id that is not used.',
    replicated: true,
  },
  kafkaTimeoutMsMax: {
    value: 3_600_000,
    unit: 'ms',
    error: 'none',
    about:
      'The `transaction.timeout.ms` of a Kafka producer. A longer one gets `INVALID_TRANSACTION_TIMEOUT`.',
  },
  kafkaDeadlineMsMax: {
    value: 60_000,
    unit: 'ms',
    error: 'none',
    about:
      'How far ahead the deadline in the id of a Kafka transaction is. A transaction with a longer timeout ' +
      'stays open beyond it, but counts towards `recentTransactionsMax` only as long as one with this timeout.',
  },
  kafkaEvictedIdBytesMax: {
    value: 16 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Total size of the last outcomes of evicted transactional ids, which take about 8 bytes ' +
      'each. The oldest are forgotten first.',
    replicated: true,
  },
  kafkaTransactionBytesMax: {
    value: 64 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Total size of all transactional ids, with the lists of partitions and the offsets of their ' +
      'open transactions. A request that needs more evicts idle ids, and gets `POLICY_VIOLATION` if ' +
      'there are none.',
  },
  kafkaPendingOffsetBytesMax: {
    value: 480 * kib,
    unit: 'bytes',
    error: 'none',
    about:
      'Size of the offsets in one Kafka transaction. Further offsets get `INVALID_COMMIT_OFFSET_SIZE`.',
    replicated: true,
  },
  kafkaHeldBatchesMax: {
    value: 200_000,
    unit: 'count',
    error: 'none',
    about:
      'Batches that Kafka transactions hold in one partition. Further ones get `POLICY_VIOLATION`.',
  },
  kafkaReleaseWaitMs: {
    value: 5000,
    unit: 'ms',
    error: 'none',
    about:
      'How long the response to the commit of a Kafka transaction waits for its records to ' +
      'become readable.',
  },
  kafkaUnreleasedCommitsMax: {
    value: 16,
    unit: 'count',
    error: 'none',
    about:
      'Commits of one transactional id whose records are not all readable yet. The next commit ' +
      'gets `COORDINATOR_LOAD_IN_PROGRESS`, and the client retries it.',
    replicated: true,
  },
  kafkaBarrierWaitMs: {
    value: 500,
    unit: 'ms',
    error: 'none',
    about:
      'How long a `read_uncommitted` query for the end of a compacted partition waits for the ' +
      'Kafka transactions that are committing there. That partition then gets `LEADER_NOT_AVAILABLE`.',
  },
} as const
