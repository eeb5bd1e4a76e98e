// Bounds and pauses of transactions in the client. Those that nodes check too are in protocol.

export const transactLimits = {
  /** The cluster's clock is read again when it is needed after so long. */
  clockAgeMs: 30_000,
  /** A reading that took longer, or since which this machine's two clocks parted by more, is doubted. */
  clockErrorMs: 1_000,
  /** Requests under way to one partition; further operations gather. */
  requests: 4,
  /** The same for those whose answer waits for a release. */
  waitingRequests: 16,
  /** Of the records of one transaction: QUORATE_BATCH_TOO_LARGE above it. */
  transactionBytes: 33_554_432,
  /** A callback that has not returned after so long is warned of; after the second time it has failed. */
  slowCallbackMs: 30_000,
  callbackMs: 300_000,
} as const
