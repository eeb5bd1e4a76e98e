// Divides a node's memory among the buffers and tables that use it. The shares grow with the memory, so a larger node
// needs no settings. They can differ between nodes, so they may decide what a leader admits, but never what a replica
// does with an entry that is already in the log.
//
// The shares add up to more than the whole, because no load fills all of them at once. duties/node-memory.ts bounds
// the sum, together with the tables on the heap, by measuring it.

const mib = 1024 * 1024

/** The limits that the operating system and the JavaScript engine set for a node's process. */
export interface MemoryLimits {
  /** The memory limit of the node's container, or the machine's memory if that is lower. */
  readonly processBytes: number
  /** The limit of the JavaScript heap, which is a part of `processBytes`. */
  readonly heapBytes: number
}

export interface MemoryShares extends MemoryLimits {
  /** The idempotency keys of all replicas on the node. These tables are outside the heap. */
  readonly idempotencyKeyBytes: number
  /** The producer tables of all replicas on the node. They are on the heap. */
  readonly producerBytes: number
  /** The requests in progress at the NATS door. The Kafka door has the same amount again. */
  readonly requestBytes: number
  /** The responses that clients have not read yet, for each of these two doors. */
  readonly responseBytes: number
  /** The entries that wait to be written to the WAL. */
  readonly pendingBytes: number
  /** The cached entries of all replicas. Their ring buffer has twice this size. */
  readonly cacheBytes: number
  /** The entries in full WAL files, which the next start would have to load. */
  readonly unmovedBytes: number
  /** The windows in which leaders track the unsettled records of groups. */
  readonly windowBytes: number
}

/** The limits in a container of the size that the manual recommends. Simulated nodes have these limits. */
export const recommendedMemory: MemoryLimits = { processBytes: 1024 * mib, heapBytes: 560 * mib }

/** The memory that an idle node needs for Node.js, its own code and the stacks of its threads. */
const idleBytes = 128 * mib

export function memoryShares(limits: MemoryLimits): MemoryShares {
  const scale =
    Math.max(limits.processBytes - idleBytes, idleBytes) /
    (recommendedMemory.processBytes - idleBytes)
  /** Scales the size that a share has in the recommended memory. Beyond `mibMax`, more would be of no use. */
  const share = (recommendedMib: number, mibMax: number): number =>
    Math.floor(Math.min(recommendedMib * scale, mibMax) * mib)
  return {
    ...limits,
    idempotencyKeyBytes: share(400, Number.POSITIVE_INFINITY),
    producerBytes: Math.floor(limits.heapBytes / 6),
    requestBytes: share(96, 512),
    responseBytes: share(256, 512),
    pendingBytes: share(64, 64),
    cacheBytes: share(32, 32),
    unmovedBytes: share(224, 1024),
    windowBytes: share(128, 256),
  }
}
