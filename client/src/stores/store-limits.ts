// The limits and delays of stores, and of producers that use a store.

const dayMs = 86_400_000

export const storeLimits = {
  /** How long a store keeps a key by default, unless it is a consumer's mark. */
  keepMs: (7 * dayMs) as number,
  /**
   * How long a store keeps a mark by default. It must outlast every replay of its message. With the default settings, a
   * message can wait 8 days for its last attempt, and is then a dead letter for up to 31 days.
   */
  markKeepMs: (40 * dayMs) as number,
  /** How many connections of a pool the stores leave free for the rest of the program. */
  freeConnections: 2,
  /** The size that is assumed for a pool that does not report its own. */
  poolConnections: 10,
  /** The maximum number of waiting transactions or Redis scripts. Further calls fail with QUORATE_OVERLOADED. */
  waiting: 100_000,
  /**
   * The timeout for connecting, and for the store's own statements. A connection that times out is destroyed.
   */
  answerMs: 10_000,
  /** PostgreSQL ends a transaction and frees its locks when the client has been silent for this long. */
  lostHostMs: 25_000,
  /**
   * The interval of the heartbeats that keep a PostgreSQL transaction alive while the work sends no query.
   */
  heartbeatMs: 5_000,
  /** The store warns if the work has used a second connection of its pool for this long. */
  outsideWaitMs: 5_000,
  /**
   * The minimum lock timeout. With a shorter one, the brief lock that PostgreSQL takes to extend a table
   * could be mistaken for a locked key.
   */
  shortestLockMs: 100,
  /**
   * How long `decide` waits for a free connection, and then for a running transaction to end, before it
   * returns `unknown`.
   */
  decideTurnMs: 5_000,
  decideLockMs: 1_000,
  /**
   * After a conflict, a transaction is retried up to `mostRepeats` times within `repeatingMs`. The first
   * `leastRepeats` retries are allowed however long they take.
   */
  leastRepeats: 3,
  mostRepeats: 100,
  repeatingMs: 30_000,
  /**
   * A transaction that is retried after a conflict tries to run alone. It waits at most this long for the
   * pool's other transactions to end, and then blocks new ones for at most this long.
   */
  aloneMs: 500,
  /** The maximum number of rows that one statement deletes. */
  removedRows: 1_000,
  /** The interval for deleting expired rows. If a deletion leaves some behind, the next transaction continues it. */
  sweepMs: 60_000,
  /** The pause between two attempts to lock an SQLite file. */
  busyMs: 5,
  /**
   * After keeping an SQLite file locked for this long, a store pauses for twice `busyMs` so that others can
   * lock it.
   */
  lockedMs: 500,
  keyBytes: 1_024,
  /**
   * The size and depth limits on the JSON of `runOnce`'s input and result. A call that exceeds one fails with
   * QUORATE_INVALID_ARGUMENT.
   */
  inputBytes: 33_554_432,
  resultBytes: 65_536,
  jsonDepth: 256,
  /** How many characters of a TerminalError's message are stored. */
  terminalLength: 8_192,
  /**
   * How long `runOnce` waits for a free connection before it fails with QUORATE_TIMEOUT. A longer `wait`
   * option extends it.
   */
  onceTurnMs: 30_000,
  /** The minimum timeout for a reply from Redis, even if the caller asked for a shorter wait. */
  redisAnswerMs: 1_000,
  /** The maximum pause between two polls of a Redis key that another call has leased. */
  redisPollMs: 200,
  shortestLeaseMs: 100,
  /** The maximum number of keys in a `memoryStore`. A call with a further key fails with QUORATE_OVERLOADED. */
  memoryKeys: 1_000_000,
  /**
   * If the broker takes longer than this to hold a transaction's records, the producer begins no further
   * transaction until that request ends.
   */
  lateHoldMs: 1_000,
  /**
   * After a request to hold records has exceeded `lateHoldMs` and failed, transactions run one at
   * a time for this long.
   */
  doubtMs: 2_000,
  /**
   * How long a producer collects the rows of transactions that the broker has confirmed, before deleting them
   * together.
   */
  forgetMs: 250,
  /** The maximum number of rows queued for deletion. Further rows stay in the table. */
  forgottenRows: 100_000,
  /** The producer emits a warning after this many consecutive failures to delete rows. */
  forgetFailures: 30,
  /**
   * How many checks of a half message from a 0.2.0 client are answered with `unknown` instead of `rollback`,
   * in case it belongs to a clone of the database. These checks take about 15 s.
   */
  formerIdChecks: 4,
  /** The shortest and the longest pause between two searches of a consumer for the notes of unsent records. */
  notesSoonMs: 1_000,
  notesEveryMs: 60_000,
  /** The number of notes that a consumer reads at once. */
  notesPerPage: 100,
  /** How long closing a consumer waits for the deletion of its notes. The next consumer deletes those that remain. */
  notesCloseMs: 1_000,
  /** The pause before a producer retries reading the database id or deleting rows. */
  againMs: 1_000,
} as const
