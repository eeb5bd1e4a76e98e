// The limits and delays of group consumers. The session timeouts are shorter than the node's, so
// that a client drops a record before the node gives it to another member.

export const groupLimits = {
  /** The interval of the beat, the periodic timer for all checks that need no exact time. */
  beatMs: 1_000,
  /** A gap of this length between two clock readings means that the event loop was blocked. */
  blockedMs: 3_000,
  sessionEveryMs: 3_000,
  /**
   * A session ends `silenceMs` after its last answered `session` request was sent, or `reconnectMs`
   * after its connection was lost.
   */
  silenceMs: 25_000,
  reconnectMs: 2_000,
  /**
   * The timeout of each kind of request, as a multiple of `beatMs`. When a request times out, the connection
   * is closed.
   */
  answerBeats: { session: 5, take: 10, settle: 10 },
  takes: 2,
  takeWaitMs: 5_000,
  /**
   * The maximum number of consumers per client, counting each once per topic. Further ones fail with
   * QUORATE_OVERLOADED.
   */
  members: 4_096,
  /** The maximum number of bytes that all consumers of one client prefetch. A member can always receive one record. */
  prefetchBytes: 67_108_864,
  /**
   * A consumer prefetches as many records as it expects to start within `aheadMs`, but normally no more than
   * `aheadRecords`.
   */
  aheadMs: 50,
  aheadRecords: 4_096,
  /**
   * A consumer normally prefers keys that it is already handling. To prevent starvation, a new key that has
   * waited this long takes priority. That happens at most once in each interval of this length.
   */
  overtakenMs: 100,
  /** A prefetched record that no handler has started after this long is given back to its node. */
  unstartedMs: 200,
  /** A consumer yields to the event loop after it has been starting handlers for this long. */
  sliceMs: 10,
  /** How long an aborted handler that keeps running can still block its key and occupy a concurrency slot. */
  abortedMs: 30_000,
  /** How long a consumer waits for a node to confirm that it has joined or left the group. */
  greetingMs: 1_000,
  /** A consumer warns after waiting `joinWarningMs` to join its group, or `warningMs` for anything else. */
  joinWarningMs: 5_000,
  warningMs: 10_000,
  patternEveryMs: 3_000,
  /**
   * A route is refreshed every `routeEveryMs`, or every `routeSoonMs` while one of its nodes is unavailable.
   */
  routeEveryMs: 30_000,
  routeSoonMs: 3_000,
  /**
   * How long a consumer waits for a message that another transaction has locked in the store. It is also the
   * maximum pause before a failing store is tried again.
   */
  storeWaitMs: 1_000,
  /** The interval between the warnings of a consumer that is waiting for its store, or to send its records. */
  storeWarningMs: 30_000,
  /** The first and the longest pause before the records of a handler are sent again after a refusal. */
  refusedPauseMs: [200, 5_000],
} as const
