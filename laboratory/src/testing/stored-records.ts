// Reads the records that the disks of a test cluster would keep after a worst-case power failure, using
// the code of `storage dump`. For each offset, it counts how many disks hold each distinct value.
// kept-promises.ts checks the result.

import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import {
  EntryType,
  type LogEntry,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { type DumpedShard, dumpStorage } from '@quorate/node/storage/offline/dump'
import { crc32c, decodeBatch, expiryOf, neverMs, QuorateError } from '@quorate/protocol'
import type { SimulatedDisk } from '../simulator/devices/simulated-disk.ts'

/** The records of one partition, combined from the disks of all nodes. */
export interface StoredPartition {
  /** Retention has deleted the records below this offset from at least one disk. */
  startOffset: number
  /**
   * Maps each offset to the fingerprints (`contentOf`) of the values found there, and each fingerprint to the
   * number of disks that hold it.
   */
  readonly copies: Map<number, Map<string, number>>
  /** Offsets of records that have a time to live. */
  expiring?: Set<number>
  /** Maps each delayed record, identified by the number in its id, to the number of disks that hold its log entry. */
  delayed?: Map<number, number>
  /** Whether retention has deleted entries from any disk. */
  isCut?: boolean
}

/** Returns a fingerprint of a value. Equal bytes have the same one, and different bytes rarely do. */
export function contentOf(value: Uint8Array | null): string {
  return value === null ? 'none' : `${value.byteLength}/${crc32c(value)}`
}

/** Reads the partitions on all disks, and skips data that is too damaged to read. */
export function storedRecords(
  disks: readonly SimulatedDisk[],
  folder: string,
): ReadonlyMap<ShardKey, StoredPartition> {
  const partitions = new Map<ShardKey, StoredPartition>()
  for (const disk of disks) {
    unlessDamaged(() => {
      for (const dumped of dumpStorage(disk.syncedView(), folder).groups) {
        const key = shardKey(dumped.group)
        const known = partitions.get(key) ?? { startOffset: 0, copies: new Map() }
        partitions.set(key, known)
        unlessDamaged(() => add(known, dumped))
      }
    })
  }
  return partitions
}

function add(partition: StoredPartition, { logStartIndex, entries }: DumpedShard): void {
  const { copies } = partition
  let startOffset = logStartIndex > 0 ? Number.POSITIVE_INFINITY : 0
  partition.isCut ||= logStartIndex > 0
  try {
    for (const entry of entries()) {
      if (entry.type === EntryType.compound) addDelayed(partition, entry)
      for (const { offset, value, headers } of batchesOf(entry).flatMap(({ payload }) =>
        decodeBatch(payload),
      )) {
        startOffset = Math.min(startOffset, offset)
        if (expiryOf(headers) !== neverMs)
          partition.expiring = (partition.expiring ?? new Set()).add(offset)
        const content = contentOf(value)
        const here = copies.get(offset)
        if (here === undefined) copies.set(offset, new Map([[content, 1]]))
        else here.set(content, (here.get(content) ?? 0) + 1)
      }
    }
  } finally {
    partition.startOffset = Math.max(partition.startOffset, startOffset)
  }
}

function addDelayed(partition: StoredPartition, entry: LogEntry): void {
  partition.delayed ??= new Map()
  const { delayed } = partition
  for (const change of changesOf(entry)) {
    if (change.kind === 'delay' || change.kind === 'activate')
      delayed.set(change.number, (delayed.get(change.number) ?? 0) + 1)
  }
}

/**
 * Whether a stream may skip the offsets from `from` to just before `to`. It may if each of those records has
 * a TTL or has been deleted by retention.
 */
export function mayBePassedOver(
  partition: StoredPartition | undefined,
  from: number,
  to: number,
): boolean {
  for (let offset = Math.max(from, partition?.startOffset ?? 0); offset < to; offset += 1) {
    if (!partition?.expiring?.has(offset)) return false
  }
  return true
}

/** Runs `read`, and ignores the errors that damaged or missing files cause. */
function unlessDamaged(read: () => void): void {
  try {
    read()
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
  }
}
