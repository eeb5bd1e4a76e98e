// Describes the compacted part of a partition as a native group sees it. Such a group reads the survivors of compaction
// below the log start, and the original entries from there on. A cursor tracks every offset, so the offsets whose records
// were removed appear as batches without records, which delivery settles. ../compaction/README.md has the invariants.

import { emptyChunks } from '@quorate/protocol'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'
import { type Cursor, firstAtRisk, firstOpen, neededBelow, openBelow } from '../cursors/cursor.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { kept } from '../parts/kept.ts'
import type { IdentifiedBatch } from './identities.ts'
import { batchesOfRecords, type RawRecord } from './packed-records.ts'

export interface GroupBatch extends IdentifiedBatch {
  /** True if compaction has removed the records at all these offsets. The payload is empty then. */
  readonly isRemoved?: true
}

type Survivors = Pick<PartitionMachine, 'part'>

/** Returns true if the original entry of this offset is gone, and compaction has kept whatever survives of it. */
export function isCompacted(machine: PartitionMachine, offset: number): boolean {
  return offset < machine.logStart.offset && machine.part(kept).end > 0
}

/**
 * Returns consecutive batches that begin at `from`, with about `bytes` of these sorted records. They end at `to` if all
 * the records below it fit.
 */
export function survivorBatches(
  records: readonly RawRecord[],
  from: number,
  to: number,
  bytes: number,
): (GroupBatch & StoredBatch)[] {
  const wanted = records.filter(({ offset }) => offset >= from && offset < to)
  const batches: (GroupBatch & StoredBatch)[] = []
  let position = from
  const removeUpTo = (nextOffset: number, appendTimeMs: number): void => {
    const range = { baseOffset: position, nextOffset, appendTimeMs }
    if (position < nextOffset) batches.push({ ...range, payload: emptyChunks, isRemoved: true })
  }
  for (const batch of batchesOfRecords(wanted, bytes)) {
    removeUpTo(batch.baseOffset, batch.appendTimeMs)
    batches.push(batch)
    position = batch.nextOffset
  }
  if (position > (wanted.at(-1)?.offset ?? -1)) removeUpTo(to, 0)
  return batches
}

/**
 * Counts the records that a native group has not settled. Unlike `openBelow`, it leaves out the removed offsets below
 * `logStart`, except for some in the range that the group is reading.
 */
export function lagOf(state: Survivors, logStart: number, cursor: Cursor, end: number): number {
  return withoutRemoved(state, logStart, firstOpen(cursor), end, (to) => openBelow(cursor, to))
}

/** Works like `neededBelow`, and leaves out the removed offsets as `lagOf` does. */
export function neededOf(state: Survivors, logStart: number, cursor: Cursor, end: number): number {
  return withoutRemoved(state, logStart, firstAtRisk(cursor), end, (to) => neededBelow(cursor, to))
}

/**
 * Corrects a count of offsets for the records that compaction has removed. `countBelow` counts offsets from `first` up to
 * its argument. Below `logStart`, many offsets have no record, so that part of the count is capped at the number of
 * records that compaction has kept.
 */
export function withoutRemoved(
  state: Survivors,
  logStart: number,
  first: number,
  end: number,
  countBelow: (offset: number) => number,
): number {
  if (first >= logStart || state.part(kept).end === 0) return countBelow(end)
  const to = Math.min(logStart, end)
  const removed = countBelow(to) - state.part(kept).recordsBetween(first, to)
  return countBelow(end) - Math.max(0, removed)
}
