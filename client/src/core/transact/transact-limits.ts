// The client's limits for transactions. Limits that nodes also enforce are in the protocol package.

export const transactLimits = {
  /** The maximum number of requests in flight to one partition. Further operations wait and are batched. */
  requests: 4,
  /** A separate limit for slow requests to one partition, whose replies wait until held records become readable. */
  waitingRequests: 16,
  /**
   * The time that an operation waits for a reply starts at `writeTimeoutMs`, and doubles after each timeout up to this.
   * The limit does not apply to a large batch.
   */
  attemptMsMax: 20_000,
  /** The maximum total size of the records in one transaction. A larger one fails with QUORATE_BATCH_TOO_LARGE. */
  transactionBytes: 33_554_432,
  /** A transaction's callback causes a warning after `slowCallbackMs`, and fails after `callbackMs`. */
  slowCallbackMs: 30_000,
  callbackMs: 300_000,
} as const
