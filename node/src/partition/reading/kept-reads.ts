// Reads a partition's committed records by position, as clients see them. Below `Kept.end` it reads the survivors of
// compaction, and an offset without a record leads to the next survivor. Elsewhere it reads the original entries.

import type { QuorateError } from '@quorate/protocol'
import { type StoredBatch, storedBatchesOf } from '../../storage/log/compound-entry.ts'
import type { ReadLimit } from '../../storage/log/log-view.ts'
import { type KeptRange, kept } from '../parts/kept.ts'
import { type LogReading, outOfRange, readEntries, readRange } from './log-reads.ts'
import { batchesOfRecords } from './packed-records.ts'

export type BatchesRead = (error: QuorateError | undefined, batches: StoredBatch[]) => void

/**
 * Reads about `bytes` of batches, and at least one. The first is the one that has the offset, or else the next that has
 * survived. `done` is called later, inside the partition actor.
 */
export function readBatches(
  leadership: LogReading,
  offset: number,
  bytes: number,
  done: BatchesRead,
  allocate?: ReadLimit['allocate'],
): void {
  const { machine, runLater } = leadership
  const part = machine.part(kept)
  const again = (): void => readBatches(leadership, offset, bytes, done, allocate)
  if (offset < part.end && offset < machine.readableFrom) {
    runLater(() => done(outOfRange(offset), []))
    return
  }
  const range = offset < part.end ? part.ranges[part.positionOf(offset)] : undefined
  if (range !== undefined) {
    readRange(leadership, range, (outcome) => {
      if ('value' in outcome) {
        const records = outcome.value.filter((record) => record.offset >= offset)
        done(undefined, batchesOfRecords(records, bytes))
      } else if (part.ranges[part.positionOf(offset)] === range) done(outcome.error, [])
      // A pass has moved the range, and its old segment has been deleted during the read.
      else again()
    })
    return
  }
  const from = offset < part.end ? machine.gaps.after(part.end) : offset
  readEntries(
    leadership,
    from,
    bytes,
    (error, entries) => {
      if (error === undefined) done(undefined, storedBatchesOf(entries, from))
      else if (from < part.end) again()
      else done(error, [])
    },
    allocate,
  )
}

/**
 * Reads the last survivors before a position, which must not be above `Kept.end`. The list is empty if there are none.
 * `done` is called later, inside the partition actor.
 */
export function readBefore(leadership: LogReading, position: number, done: BatchesRead): void {
  const part = leadership.machine.part(kept)
  const find = (): KeptRange | undefined => {
    const at = part.positionOf(position)
    return (part.ranges[at]?.firstOffset ?? position) < position
      ? part.ranges[at]
      : part.ranges[at - 1]
  }
  const range = find()
  if (range === undefined) {
    leadership.runLater(() => done(undefined, []))
    return
  }
  readRange(leadership, range, (outcome) => {
    if ('value' in outcome) {
      const records = outcome.value.filter(({ offset }) => offset < position)
      done(undefined, batchesOfRecords(records, Infinity))
    } else if (find() === range) done(outcome.error, [])
    else readBefore(leadership, position, done)
  })
}
