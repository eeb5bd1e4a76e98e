// The client's limits for transactions. Limits that nodes also enforce are in the protocol package.

export const transactLimits = {
  /** A reading of cluster time that is older than this is refreshed when it is next used. */
  clockAgeMs: 30_000,
  /**
   * The tolerated error in the client's estimate of cluster time. The time is read again if the request for
   * it took longer than this, or if the local wall clock and monotonic clock have drifted apart by more than
   * this.
   */
  clockErrorMs: 1_000,
  /**
   * How far ahead a deadline may be set to get past deadlines that a partition refuses. Nodes accept 6 minutes, and the
   * rest allows for differences between their clocks.
   */
  deadlineAheadMs: 355_000,
  /** The maximum number of requests in flight to one partition. Further operations wait and are batched. */
  requests: 4,
  /** A separate limit for slow requests to one partition, whose replies wait until held records become readable. */
  waitingRequests: 16,
  /** The maximum total size of the records in one transaction. A larger one fails with QUORATE_BATCH_TOO_LARGE. */
  transactionBytes: 33_554_432,
  /** A transaction's callback causes a warning after `slowCallbackMs`, and fails after `callbackMs`. */
  slowCallbackMs: 30_000,
  callbackMs: 300_000,
} as const
