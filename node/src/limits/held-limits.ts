// The limits of held records (delayed batches, transactions and half messages) and of idempotency
// keys. They are merged into the table in limits.ts, which explains the fields. Code reads their
// values from `limits` in that file.

const mib = 1024 * 1024

export const heldLimitTable = {
  heldBytesMax: {
    value: 1024 * mib,
    unit: 'bytes',
    error: 'QUORATE_HELD_FULL',
    about:
      'Total size of the delayed records, open transactions and half messages in one ' +
      "partition. This size is also limited to a quarter of the partition's `retentionBytes`.",
  },
  delayedRecordsMax: {
    value: 2_000_000,
    unit: 'count',
    error: 'QUORATE_HELD_FULL',
    about: 'Delayed records in one partition.',
  },
  timersMax: {
    value: 1_000_000,
    unit: 'count',
    error: 'QUORATE_HELD_FULL',
    about: 'Named timers and schedules in one partition. They also count as delayed records.',
  },
  // This limit is small because each of these changes searches all due times of the partition.
  reschedulesMax: {
    value: 64,
    unit: 'count',
    error: 'QUORATE_OVERLOADED',
    about: 'Timers that one partition is firing, pausing or resuming at the same time.',
  },
  exemptCancellationsMax: {
    value: 1024,
    unit: 'count',
    error: 'QUORATE_HELD_FULL',
    about:
      'A full partition still accepts the cancellation of a timer in a transaction, as long as its ' +
      'open transactions hold fewer delayed records and cancellations than this.',
  },
  openTransactionsMax: {
    value: 100_000,
    unit: 'count',
    error: 'QUORATE_HELD_FULL',
    about: 'Open transactions and half messages that have batches in one partition.',
  },
  recentTransactionsMax: {
    value: 500_000,
    unit: 'count',
    error: 'QUORATE_HELD_FULL',
    about:
      'Decided transactions that one partition must still remember, as coordinator or participant. ' +
      'Aborted attempts count too, so a full table recovers only when the rate of attempts falls.',
  },
  deadlineAheadMsMax: {
    value: 360_000,
    unit: 'ms',
    error: 'QUORATE_INVALID_ARGUMENT',
    about: "How far a transaction's deadline may be ahead of the cluster time.",
    replicated: true,
  },
  commitMemoryMs: {
    value: 30_000,
    unit: 'ms',
    error: 'none',
    about:
      "How long the coordinator partition remembers a transaction's outcome after the " +
      'deadline. It remembers a commit for longer if a participant has not released its ' +
      'records yet.',
    replicated: true,
  },
  decisionMemoryMs: {
    value: 3_600_000,
    unit: 'ms',
    error: 'none',
    about:
      'How long a partition remembers decided half messages, and cancelled delayed records and timers.',
    replicated: true,
  },
  decisionsMax: {
    value: 100_000,
    unit: 'count',
    error: 'none',
    about:
      'Decided half messages that a partition remembers. The same limit applies to cancelled ' +
      'delayed records, and to the names of cancelled timers. The oldest are forgotten first.',
    replicated: true,
  },
  // This limit bounds the size of one checkpoint, and so the time that a replica needs to load it.
  idempotencyKeysMax: {
    value: 10_000_000,
    unit: 'count',
    error: 'QUORATE_IDEMPOTENCY_WINDOW_FULL',
    about:
      'Idempotency keys that one partition remembers. The keys ' +
      "of all replicas on a node are also limited by the node's memory.",
  },
  receiptBytesMax: {
    value: 4 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Memory in which one partition keeps its replies to sends with a delay or an idempotency ' +
      'key, so that a retry gets the same reply.',
    replicated: true,
  },
  fullDiskReleaseBytes: {
    value: 4 * mib,
    unit: 'bytes',
    error: 'none',
    about:
      'Total size of the committed transactions and dead letters that one partition can still ' +
      'make readable when the disk is full.',
  },
  releaseWaitMs: {
    value: 250,
    unit: 'ms',
    error: 'none',
    about:
      'How long a node delays its reply to a commit while it waits for the records to become ' +
      'readable. Replies to the other operations in the same request are delayed too.',
  },

  // Checks of half messages
  checksMax: {
    value: 30,
    unit: 'count',
    error: 'none',
    about:
      'How many times producers are asked whether to commit a half message. If they have still ' +
      'not decided, the message is marked `unanswered`.',
  },
  checkPauseMs: {
    value: 60_000,
    unit: 'ms',
    error: 'none',
    about:
      'Longest pause between checks of a half message. The pause starts at 1 second and doubles.',
  },
  checkAbsenceMs: {
    value: 300_000,
    unit: 'ms',
    error: 'none',
    about:
      'How long a half message waits when no producer is available to decide it. The message ' +
      'is then marked `unanswered`.',
  },
  senderAwaitedMs: {
    value: 10_000,
    unit: 'ms',
    error: 'none',
    about:
      'Time that a node waits to hear from the sender of a half message before it asks other ' +
      'members of the producer group.',
  },
  checksInFlightMax: {
    value: 8,
    unit: 'count',
    error: 'none',
    about:
      'Checks of half messages that one node can have in flight to one member of a producer ' +
      'group.',
  },
  producerMembersMax: {
    value: 50_000,
    unit: 'count',
    error: 'QUORATE_OVERLOADED',
    about: 'Members of producer groups on one node.',
  },
} as const
