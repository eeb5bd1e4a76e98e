// Bounds of bundles and transactions, beside those of limits.ts. They keep what an entry says about its
// batches within the room that a payload has beside the largest batch.

export const heldLimits = {
  /** Records of one bundle. */
  bundleRecords: 256,
  /** Operations of one `transact`. */
  operations: 1024,
  /** Partitions that hold for one transaction. */
  partitions: 1024,
  /** Batches of one transaction in one partition. */
  parts: 255,
  /** Key hashes of one half message. */
  orderedKeys: 4096,
  /** From the making of an id to its deadline. */
  timeoutMs: 300_000,
} as const
