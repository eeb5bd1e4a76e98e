// The limits of bundles and transactions, in addition to those in limits.ts. The limits on counts keep the metadata
// in a log entry small, so that it fits into one message (`maxPayloadBytes`) together with a batch of the maximum
// size.

export const heldLimits = {
  /** The maximum number of records in one bundle. */
  bundleRecords: 256,
  /** The maximum number of operations in one `transact` request. */
  operations: 1024,
  /** The maximum number of partitions that one transaction can write to. */
  partitions: 1024,
  /** The maximum number of batches that one transaction can have in one partition. */
  parts: 255,
  /** The maximum number of delayed records in one transaction. Each is a batch of its own. */
  delayedRecords: 100,
  /** The maximum number of ordering-key hashes in one half message. */
  orderedKeys: 4096,
  /** The maximum time between the creation of a transaction id and its deadline. */
  timeoutMs: 300_000,
  /** The maximum size of a timer's name in UTF-8. */
  timerNameBytes: 256,
} as const

/** The due time of a paused schedule. It is the last day of the year 9999, which the dates of most languages can hold. */
export const pausedDueMs: number = 253_402_214_400_000
