// The limits that a fault plan may make tiny, so that ordinary traffic fills queues and produces small
// batches and short replies. One item always fits, so a cluster without faults makes progress even if all
// limits are tiny. cluster.ts and the simulated clients use these limits in place of the defaults.

/**
 * The limits that a fault plan overrides. An omitted limit has quorate's default, unless its comment says
 * otherwise.
 */
export interface PlanLimits {
  /** The maximum number of messages in the mailbox of one link to a peer. */
  readonly linkMessagesMax?: number
  /** The maximum number of bytes queued for one link. An empty link accepts one item of any size. */
  readonly linkBytesMax?: number
  /** The maximum number of entry bytes in flight to one peer. A single entry may be larger. */
  readonly inflightBytesMax?: number
  /** The size of one chunk of a snapshot. */
  readonly snapshotChunkBytes?: number
  /** The maximum number of segment files that a node keeps open for reading. */
  readonly openFilesMax?: number
  /** The maximum number of concurrent background reads and writes. */
  readonly backgroundIoMax?: number
  /** The maximum payload of one WAL batch. A larger request is split. */
  readonly walBatchBytesMax?: number
  /** Writes are refused once this many bytes are waiting for the WAL. */
  readonly pendingBytesMax?: number
  /** The maximum size of the batches in one fetch response. A single batch may be larger. */
  readonly fetchBytes?: number
  /** The maximum size of a producer's batch. Defaults to 16 KiB. */
  readonly batchBytes?: number
  /** The size of each reader's prefetch buffer. Defaults to 4 MiB. */
  readonly readerBufferBytes?: number
}

export type PlanLimitName = keyof PlanLimits

const gibibyte = 1024 * 1024 * 1024

export const limitRanges: {
  readonly [Name in PlanLimitName]-?: readonly [min: number, max: number]
} = {
  // The minimum leaves room for one round of heartbeats of all shards.
  linkMessagesMax: [32, 1_000_000],
  linkBytesMax: [4096, gibibyte],
  inflightBytesMax: [1, gibibyte],
  snapshotChunkBytes: [64, gibibyte],
  openFilesMax: [1, 10_000],
  backgroundIoMax: [1, 64],
  walBatchBytesMax: [4096, gibibyte],
  pendingBytesMax: [1, gibibyte],
  fetchBytes: [1, gibibyte],
  batchBytes: [512, 512 * 1024],
  readerBufferBytes: [1, gibibyte],
}

export const limitNames = Object.keys(limitRanges) as readonly PlanLimitName[]

/** The value that a generated plan uses when it makes a limit tiny. */
export const tinyLimits: Required<PlanLimits> = {
  linkMessagesMax: 32,
  linkBytesMax: 4096,
  inflightBytesMax: 1,
  snapshotChunkBytes: 256,
  openFilesMax: 1,
  backgroundIoMax: 1,
  walBatchBytesMax: 4096,
  pendingBytesMax: 2048,
  fetchBytes: 600,
  batchBytes: 600,
  readerBufferBytes: 1024,
}

/** Returns the named limits that the plan sets. Limits that it does not set are omitted. */
export function limitsOf<const Name extends PlanLimitName>(
  limits: PlanLimits,
  ...names: readonly Name[]
): { readonly [Each in Name]?: number } {
  const entries = names.map((name) => [name, limits[name]] as const)
  const set = entries.filter(([, value]) => value !== undefined)
  return Object.fromEntries(set) as { readonly [Each in Name]?: number }
}
