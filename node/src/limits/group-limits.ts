// The limits of consumer groups. They are merged into the table in limits.ts, which explains the
// fields. Code reads their values from `limits` in that file.

const kib = 1024
const mib = 1024 * kib
const dayMs = 86_400_000

export const groupLimitTable = {
  sessionSilenceMs: {
    value: 30_000,
    unit: 'ms',
    error: 'QUORATE_LEASE_LOST',
    about: "How long a consumer's session can be idle, with no requests, before it expires.",
  },
  sessionClosedMs: {
    value: 3000,
    unit: 'ms',
    error: 'QUORATE_LEASE_LOST',
    about: "How long a consumer's session survives after its connection has closed.",
  },
  plainWaitMs: {
    value: 400,
    unit: 'ms',
    error: 'none',
    about:
      'How long a `next` request waits for a record. The node then replies with status 404, ' +
      'before a plain NATS client times out.',
  },
  plainHeaderBytesMax: {
    value: 48 * 1024,
    unit: 'bytes',
    error: 'none',
    about:
      'Size of the key and headers in a reply to `next`. The `q-omitted` header reports how ' +
      'many of them did not fit.',
  },
  plainLeaseMs: {
    value: 30_000,
    unit: 'ms',
    error: 'QUORATE_LEASE_LOST',
    about: 'Time that a plain NATS client has to settle a record or renew its lease.',
  },
  plainLabelsMax: {
    value: 100,
    unit: 'count',
    error: 'none',
    about:
      'Member names of `receive` that a node lists for one group and topic. Further receivers ' +
      'are listed together as `nats`.',
  },
  absentMs: {
    value: 10_000,
    unit: 'ms',
    error: 'none',
    about:
      'How long a group member can have no records in flight and send no requests before the ' +
      'leader stops assigning records to it.',
  },
  outrankedMs: {
    value: 1000,
    unit: 'ms',
    error: 'none',
    about:
      'How long a group member keeps receiving the records of a busy key after another member ' +
      'has become the preferred owner of that key.',
  },
  drainMs: {
    value: 10_000,
    unit: 'ms',
    error: 'QUORATE_LEASE_LOST',
    about:
      'How long a planned leader change, or a request to forward or park records, waits for ' +
      'running handlers to finish.',
  },
  takeWaitMsMax: {
    value: 5000,
    unit: 'ms',
    error: 'none',
    about:
      "How long a consumer's `take` request may wait for records. A longer requested wait is " +
      'reduced to this value.',
  },
  takesPerSessionMax: {
    value: 8,
    unit: 'requests',
    error: 'QUORATE_OVERLOADED',
    about:
      '`take` requests of one session that are open, or whose reply the client has not confirmed.',
  },
  membersPerSessionMax: {
    value: 4096,
    unit: 'count',
    error: 'QUORATE_INVALID_REQUEST',
    about: 'Consumers in one session. A consumer of a pattern counts once for each topic.',
  },
  membersMax: {
    value: 200_000,
    unit: 'count',
    error: 'QUORATE_OVERLOADED',
    about: 'Members in all sessions of one node.',
  },
  leasedRecordsMax: {
    value: 20_000,
    unit: 'count',
    error: 'none',
    about: 'Records of one partition that can be in flight for one group.',
  },
  windowRecordsMax: {
    value: 100_000,
    unit: 'count',
    error: 'none',
    about:
      "Size of a group's window: the unsettled records of one partition that the leader tracks.",
  },
  keyRecordsMax: {
    value: 1000,
    unit: 'count',
    error: 'none',
    about:
      "Records with the same key in a group's window. The limit applies only if the key's " +
      'first record has failed, a few keys dominate the window, or the window is half full. ' +
      'A failing key keeps fewer if its records lie far apart or failing keys have filled the ' +
      'window. Further records with that key are read later.',
  },
  windowBytesMax: {
    value: 256 * mib,
    unit: 'bytes',
    error: 'none',
    about: 'Memory for the windows of all groups on one node.',
  },
  deliveryBatchBytesMax: {
    value: 64 * mib,
    unit: 'bytes',
    error: 'none',
    about: 'Memory for the record batches that one node caches for delivery.',
  },
  partlySettledPagesMax: {
    value: 6144,
    unit: 'count',
    error: 'none',
    about:
      "Size of a group's list of the unsettled records that lie among settled ones in a " +
      'partition, in pages. A page holds 64 records at any distance from each other, or any ' +
      'number within a block of 4,096 offsets. At the limit, the group reports `window-full`.',
  },
  markedSpansMax: {
    value: 64,
    unit: 'count',
    error: 'none',
    about:
      'Offset ranges that a group remembers so that `trace` can report why a record was never ' +
      'handled. The limit applies to each reason separately. For older records, the reason is ' +
      'forgotten.',
    replicated: true,
  },
  scatteredPagesMax: {
    value: 4096,
    unit: 'count',
    error: 'QUORATE_TOO_SCATTERED',
    about:
      "Size of a group's list of parked records in a partition, in the same pages as " +
      '`partlySettledPagesMax`. At the limit, only contiguous ranges of records can be parked. ' +
      'Parking, forwarding and replaying cannot scatter the unsettled records beyond it either.',
  },
  selectorItemsMax: {
    value: 10_000,
    unit: 'count',
    error: 'QUORATE_INVALID_REQUEST',
    about: 'Keys, or offsets in one partition, that one forward or park request may list.',
  },
  failingRecordsMax: {
    value: 10_000,
    unit: 'count',
    error: 'none',
    about:
      'Records of one group and partition that are waiting to be retried or moved to the ' +
      'dead-letter queue. At the limit, the group reports `window-full`.',
  },
  deadLetterBytesMax: {
    value: 64 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      "Memory for the index of a group's dead letters, at 56 bytes each. Further dead letters " +
      'wait in their original partitions, and count towards `failingRecordsMax` there.',
  },
  errorTextsMax: {
    value: 64,
    unit: 'count',
    error: 'none',
    about:
      'Error messages kept for records that are waiting for a retry. Only the most recent ones ' +
      'are kept.',
    replicated: true,
  },
  failedAttemptsMax: {
    value: 20_000,
    unit: 'count',
    error: 'none',
    about: 'Failed attempts that one node remembers for `trace`, with at most 10 for each record.',
  },
  sendersMax: {
    value: 100_000,
    unit: 'count',
    error: 'none',
    about:
      "Entries in a node's history of which connection sent which records, used by `trace`. Each " +
      'change of connection adds one.',
  },
  groupIdleMs: {
    value: 7 * dayMs,
    unit: 'ms',
    error: 'none',
    about: 'How long a group can have no members before retention stops keeping records for it.',
  },
  groupSeenMs: {
    value: 3_600_000,
    unit: 'ms',
    error: 'none',
    about:
      'Interval at which a leader records in the log that a group without traffic still has ' +
      'members.',
  },
  groupStartWaitMs: {
    value: 3000,
    unit: 'ms',
    error: 'none',
    about:
      "How long a joining consumer waits for a new group's start position to be set in every " +
      'partition. A group reset waits equally long for the partition leaders.',
  },
  pageBytesMax: {
    value: 512 * kib,
    unit: 'bytes',
    error: 'none',
    about: 'Size of one page in a list of topics, groups or dead letters.',
  },
  groupMetricRowsMax: {
    value: 2000,
    unit: 'count',
    error: 'none',
    about:
      'Group-partition pairs in the metrics of one node. If there are more, only those with ' +
      'problems or the most lag are reported.',
  },
  historySeriesMax: {
    value: 16_384,
    unit: 'count',
    error: 'none',
    about:
      'Time series of topics and groups in the one-hour history of a node. Each takes about ' +
      '1.7 KiB. A busy topic needs two and a group up to seven. Further ones are reported as unknown.',
  },
  groupsMax: {
    value: 10_000,
    unit: 'count',
    error: 'QUORATE_GROUPS_FULL',
    about: 'Groups in a cluster.',
    replicated: true,
  },
  groupStateBytesMax: {
    value: 16 * mib,
    unit: 'bytes',
    error: 'QUORATE_GROUPS_FULL',
    about:
      'Total size of the settings of all groups. Without a filter, a group takes about 250 bytes ' +
      'for each topic.',
    replicated: true,
  },
  settingsSetsMax: {
    value: 8,
    unit: 'count',
    error: 'none',
    about:
      'Distinct sets of settings that a group remembers for one topic. Sets that no member ' +
      'uses are dropped first.',
    replicated: true,
  },
  settingsHistoryBytesMax: {
    value: 32 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      "Total size of the settings history of all groups. Above this limit, a group's earlier " +
      'settings are not kept when a member joins.',
    replicated: true,
  },
  settingsGraceMs: {
    value: 30_000,
    unit: 'ms',
    error: 'none',
    about:
      "How long a group still treats a member's settings as in use after that member has " +
      'disappeared without closing.',
  },
  settingsWaitMs: {
    value: 10_000,
    unit: 'ms',
    error: 'none',
    about:
      'How long a starting node may delay deliveries while it waits for its metadata to catch ' +
      'up.',
  },
  filterProtectionMs: {
    value: 600_000,
    unit: 'ms',
    error: 'none',
    about:
      "How long a group's replaced filter remains protected after its last member has left, or " +
      'longer if the group has a backlog. Records that match only a protected filter are parked.',
    replicated: true,
  },
  filterBytesMax: {
    value: 4 * kib,
    unit: 'bytes',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: "Size of a group's filter as JSON.",
    replicated: true,
  },
  attemptsMax: {
    value: 1_000_000,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: 'Largest number that a group may set as `attempts`.',
    replicated: true,
  },
  backoffStepsMax: {
    value: 100,
    unit: 'count',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: "Delays in a group's backoff list.",
    replicated: true,
  },
  backoffMsMax: {
    value: 30 * dayMs,
    unit: 'ms',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: "Longest delay in a group's backoff list.",
    replicated: true,
  },
} as const
