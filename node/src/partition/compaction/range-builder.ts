// Gathers the survivors of a pass into ranges, and makes a `keep` change of each. A change replaces whole ranges, so
// the caller must add all survivors of an old range in one call.

import { chunksOf } from '@quorate/protocol'
import { retentionOf, type TopicConfig } from '../../metadata/topic-config.ts'
import type { KeepChange } from '../parts/keep-change.ts'
import { packedBytesOf, type RawRecord, RecordPacker } from '../reading/packed-records.ts'
import { rangeBytesOf, weightOf } from './pass-plan.ts'

/** The records that survive among the offsets from `from` up to `to`. They must end up in the same range. */
export interface Survivors {
  readonly from: number
  readonly to: number
  readonly records: readonly RawRecord[]
  /** The steady time from which retention counts their age. */
  readonly recordsTimeMs: number
}

const noRecords = {
  firstOffset: 0,
  nextOffset: 0,
  firstStoredMs: 0,
  lastStoredMs: 0,
  recordsTimeMs: 0,
  tombstoneMs: 0,
}

export class RangeBuilder {
  readonly #packer = new RecordPacker()
  readonly #checkedTo: number
  readonly #lastOffset: number
  /** Whether the feature level allows a range to store its highest timestamp. */
  readonly #storesTimestamp: boolean
  readonly #weightMax: number
  /** The longest time that a range may span. Retention drops it only when its newest record has expired. */
  readonly #spanMsMax: number
  /** The offsets that the open change replaces. It is undefined if no change is open. */
  #interval: { readonly from: number; to: number } | undefined
  #summary = { ...noRecords }
  #maxTimestampMs = 0
  #count = 0
  #weight = 0

  /** `lastOffset` is the offset of the log's last record. A tombstone there cannot expire, so it makes no pass due. */
  constructor(
    config: TopicConfig,
    checkedTo: number,
    lastOffset: number,
    storesTimestamp: boolean,
  ) {
    const { retentionMs } = retentionOf(config)
    this.#checkedTo = checkedTo
    this.#lastOffset = lastOffset
    this.#storesTimestamp = storesTimestamp
    this.#weightMax = rangeBytesOf(config)
    this.#spanMsMax = retentionMs < 0 ? Infinity : retentionMs / 4
  }

  /** Returns false if the open change must be finished before these records are added. */
  hasRoomFor({ records }: Survivors): boolean {
    const last = records.at(-1)
    if (last === undefined || this.#count === 0) return true
    const isClose = last.storedMs - this.#summary.firstStoredMs <= this.#spanMsMax
    return isClose && this.#weight + weightOfAll(records) <= this.#weightMax
  }

  /** Adds the offsets that follow those of the open change. `nowMs` is the steady time. */
  add({ from, to, records, recordsTimeMs }: Survivors, nowMs: number): void {
    this.#interval ??= { from, to }
    this.#interval.to = to
    const summary = this.#summary
    for (const record of records) {
      const keptMs = record.isTombstone ? record.keptMs || nowMs : 0
      this.#packer.add(record, keptMs)
      if (this.#count === 0) {
        summary.firstOffset = record.offset
        summary.firstStoredMs = record.storedMs
        this.#maxTimestampMs = record.timestampMs
      }
      this.#maxTimestampMs = Math.max(this.#maxTimestampMs, record.timestampMs)
      this.#count += 1
      summary.nextOffset = record.offset + 1
      summary.lastStoredMs = record.storedMs
      summary.recordsTimeMs = Math.max(summary.recordsTimeMs, recordsTimeMs)
      if (keptMs > 0 && record.offset !== this.#lastOffset)
        summary.tombstoneMs = Math.min(summary.tombstoneMs || keptMs, keptMs)
    }
    this.#weight += weightOfAll(records)
  }

  /** Returns the open change, if there is one. Its bytes stay valid until the next call of `add`. */
  finish(): KeepChange | undefined {
    const interval = this.#interval
    if (interval === undefined) return undefined
    const hasTimestamp = this.#storesTimestamp && this.#count > 0
    const timestamp = hasTimestamp && { maxTimestampMs: this.#maxTimestampMs }
    const summary = { ...this.#summary, checkedTo: this.#checkedTo, ...timestamp }
    const batch = { bytes: chunksOf(this.#packer.finish()), crc: 0, count: this.#count }
    this.#interval = undefined
    this.#summary = { ...noRecords }
    this.#count = 0
    this.#weight = 0
    return { kind: 'keep', ...interval, summary, batch }
  }
}

function weightOfAll(records: readonly RawRecord[]): number {
  return records.reduce((sum, record) => sum + weightOf(packedBytesOf(record), 1), 0)
}
