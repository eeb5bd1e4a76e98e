// Defines and encodes the `keep` change, with which compaction copies surviving records to the end of the log
// (../compaction/README.md). It needs feature level 7. Numbers are big-endian:
//
//   keep    = from:uint64 to:uint64 summary [max-timestamp:int64] batch
//   summary = first:uint64 next:uint64 checked-to:uint64 first-stored:uint64 last-stored:uint64
//             records-time:uint64 tombstone-time:uint64
//
// The batch is empty if nothing survives. Only the kind `timestamped-keep`, which needs level 8, has `max-timestamp`.
import type { Chunks, FieldReader, FieldWriter } from '@quorate/protocol'

/** Describes the surviving records of one range. */
export interface RangeSummary {
  /** The offset of the first record. */
  readonly firstOffset: number
  /** The offset after the last record. */
  readonly nextOffset: number
  /** No record below this offset has replaced a record of the range. */
  readonly checkedTo: number
  /** The time at which the first record was originally appended. */
  readonly firstStoredMs: number
  /** The time at which the last record was originally appended. */
  readonly lastStoredMs: number
  /** The steady time (see `Kept.jumpsMs`) from which retention counts the age of the range. */
  readonly recordsTimeMs: number
  /** The steady time at which the oldest tombstone that may expire was first kept, or 0 if there is none. */
  readonly tombstoneMs: number
  /** The highest timestamp of the records. It is stored from feature level 8 on. */
  readonly maxTimestampMs?: number
}

/** Replaces all ranges with offsets from `from` up to `to` by the records in `batch`. */
export interface KeepChange {
  readonly kind: 'keep'
  readonly from: number
  readonly to: number
  readonly summary: RangeSummary
  /** The packed records (../reading/packed-records.ts). Their `crc` is 0, because the entry has its own. */
  readonly batch: { readonly bytes: Chunks; readonly crc: number; readonly count: number }
}

export const summaryBytes = 56

export function writeKeep(fields: FieldWriter, { from, to, summary }: KeepChange): void {
  fields.uint64(from)
  fields.uint64(to)
  writeSummary(fields, summary)
  if (summary.maxTimestampMs !== undefined) fields.int64(summary.maxTimestampMs)
}

export function readKeep(fields: FieldReader, hasTimestamp: boolean): Omit<KeepChange, 'batch'> {
  const [from, to, summary] = [fields.uint64(), fields.uint64(), readSummary(fields)]
  const timestamp = hasTimestamp && { maxTimestampMs: fields.int64() }
  return { kind: 'keep', from, to, summary: { ...summary, ...timestamp } }
}

export function writeSummary(fields: FieldWriter, summary: RangeSummary): void {
  fields.uint64(summary.firstOffset)
  fields.uint64(summary.nextOffset)
  fields.uint64(summary.checkedTo)
  fields.uint64(summary.firstStoredMs)
  fields.uint64(summary.lastStoredMs)
  fields.uint64(summary.recordsTimeMs)
  fields.uint64(summary.tombstoneMs)
}

export function readSummary(fields: FieldReader): RangeSummary {
  return {
    firstOffset: fields.uint64(),
    nextOffset: fields.uint64(),
    checkedTo: fields.uint64(),
    firstStoredMs: fields.uint64(),
    lastStoredMs: fields.uint64(),
    recordsTimeMs: fields.uint64(),
    tombstoneMs: fields.uint64(),
  }
}
