// The sizes and intervals of storage. The defaults come from measurements, and tests and
// simulations use smaller values. The field comments generate a table in docs/reference/config.md.
import { noProbe, type Random } from '@quorate/actors'
import type { NodeProbe } from '../../observe/probes.ts'

export interface StorageOptions {
  /** The source of the random salts of WAL files. A simulation passes a seeded one, so that its runs are repeatable. */
  readonly random: Random
  /** The hooks through which a simulation observes storage and injects faults. Default `noProbe`. */
  readonly probe?: NodeProbe
  /** Size of a WAL file. It must be a multiple of 4096 and larger than any entry. Default 64 MiB. */
  readonly walFileBytes?: number
  /** Maximum payload size of one WAL batch. A larger write is split into several batches. Default 4 MiB. */
  readonly walBatchBytesMax?: number
  /**
   * Idle time after which the WAL writes a seal: an empty batch that proves that the previous batch
   * was synced. Default 10 ms.
   */
  readonly sealIdleMs?: number
  /** Interval for checking the free space, and for retrying writes to a full disk. Default 1 second. */
  readonly diskRetryMs?: number
  /** Free disk space below which new records are refused. 0 turns the check off. Default 256 MiB. */
  readonly diskReserveBytes?: number
  /**
   * Memory for caching the committed entries of all replicas. It is tripled while large records arrive. A node also
   * keeps copies of older entries in a ring buffer of twice this size. Default 32 MiB, or less on a node with little memory.
   */
  readonly cacheBytesMax?: number
  /** Size of the WAL's write backlog at which new records are refused. Default 64 MiB, or less on a node with little memory. */
  readonly pendingBytesMax?: number
  /**
   * Number of WAL files in use at which new records are refused, until their entries have been
   * moved to segments. Default 16.
   */
  readonly walFilesMax?: number
  /**
   * Size of the entries in full WAL files at which new records are refused, until those entries have been moved to
   * segments. It bounds the memory that the next start needs. Default 1 GiB, or less on a node with little memory.
   */
  readonly unmovedBytesMax?: number
  /**
   * Number of full WAL files at which uncommitted entries, which cannot move to a segment yet, are
   * copied to the newest file. It must be at least 1. Default 3.
   */
  readonly copyForwardFiles?: number
  /** Bytes between two rows of a segment's sparse index. Default 128 KiB. */
  readonly indexIntervalBytes?: number
  /**
   * Number of sparse index rows that all segments together keep in memory, besides one for each segment. A row takes
   * 64 bytes. A node that stores more keeps rows that are further apart. Default 524,288.
   */
  readonly indexRowsMax?: number
  /** Maximum number of concurrent background reads and writes for all replicas together. Default 2. */
  readonly backgroundIoMax?: number
  /** Maximum number of segment files kept open for reading. Default 128. */
  readonly openFilesMax?: number
  /** Maximum rate at which the scrub rereads stored files to find damage. Default 4 MiB per second. */
  readonly scrubBytesPerSecond?: number
  /** Minimum time between the starts of two scrubs. Default one day. */
  readonly scrubCycleMs?: number
}

export type StorageSettings = Required<StorageOptions>

const mebibyte = 1024 * 1024

export const defaultDiskReserveBytes: number = 256 * mebibyte
export const defaultIndexIntervalBytes: number = 128 * 1024
export const defaultIndexRowsMax: number = 512 * 1024

export function storageSettings(options: StorageOptions): StorageSettings {
  const settings: StorageSettings = {
    random: options.random,
    probe: options.probe ?? noProbe,
    walFileBytes: options.walFileBytes ?? 64 * mebibyte,
    walBatchBytesMax: options.walBatchBytesMax ?? 4 * mebibyte,
    sealIdleMs: options.sealIdleMs ?? 10,
    diskRetryMs: options.diskRetryMs ?? 1000,
    diskReserveBytes: options.diskReserveBytes ?? defaultDiskReserveBytes,
    cacheBytesMax: options.cacheBytesMax ?? 32 * mebibyte,
    pendingBytesMax: options.pendingBytesMax ?? 64 * mebibyte,
    walFilesMax: options.walFilesMax ?? 16,
    unmovedBytesMax: options.unmovedBytesMax ?? 1024 * mebibyte,
    copyForwardFiles: options.copyForwardFiles ?? 3,
    indexIntervalBytes: options.indexIntervalBytes ?? defaultIndexIntervalBytes,
    indexRowsMax: options.indexRowsMax ?? defaultIndexRowsMax,
    backgroundIoMax: options.backgroundIoMax ?? 2,
    openFilesMax: options.openFilesMax ?? 128,
    scrubBytesPerSecond: options.scrubBytesPerSecond ?? 4 * mebibyte,
    scrubCycleMs: options.scrubCycleMs ?? 24 * 60 * 60 * 1000,
  }
  if (settings.walFileBytes % 4096 !== 0 || settings.walFileBytes < 4 * 4096) {
    throw new RangeError(
      `walFileBytes must be a multiple of 4096 and at least 16384, not ${settings.walFileBytes}`,
    )
  }
  return settings
}
