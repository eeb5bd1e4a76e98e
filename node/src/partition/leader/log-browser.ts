// Gives a request that reads many partitions direct access to the committed records of one leader. The request can
// then compare the partitions by what is in memory, and read only those that have the records that it wants.

import type { QuorateError } from '@quorate/protocol'
import type { OffsetGaps } from '@quorate/protocol/private'
import { batchesOf, type ReadableBatch } from '../../storage/log/compound-entry.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import type { ReadLimit, TimeRange } from '../../storage/log/log-view.ts'
import type { LeaderContext } from './leader-service.ts'
import { findPosition, type OffsetsAnswer, readEntries } from './log-reads.ts'

export interface StoredBatch extends ReadableBatch {
  readonly appendTimeMs: number
}

export class LogBrowser {
  readonly #leadership: LeaderContext

  /** The leader must be ready to serve. The browser stays safe to use after the leadership has ended. */
  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  get startOffset(): number {
    return this.#leadership.machine.readableFrom
  }

  /** The offset after the last committed record. */
  get endOffset(): number {
    return this.#leadership.machine.nextOffset
  }

  get gaps(): OffsetGaps {
    return this.#leadership.machine.gaps
  }

  get decoder(): LeaderContext['decoder'] {
    return this.#leadership.decoder
  }

  /** Returns the times between which a record was stored, without reading it. */
  storedBetween(offset: number): TimeRange {
    return this.#leadership.host.log.storedBetween(offset)
  }

  /** Finds the first record that was stored at or after this time. `done` is called later. */
  offsetAt(timeMs: number, done: (answer: OffsetsAnswer) => void): void {
    findPosition(this.#leadership, { timeMs }, done)
  }

  /** Reads about `bytes` of batches, starting with the one that has the offset. `done` is called later. */
  read(
    offset: number,
    bytes: number,
    done: (error: QuorateError | undefined, batches: StoredBatch[]) => void,
    allocate?: ReadLimit['allocate'],
  ): void {
    const split = (error: QuorateError | undefined, entries: readonly LogEntry[]): void => {
      const batches: StoredBatch[] = []
      for (const entry of entries) {
        // A records entry is one batch and knows its offsets, so its header need not be parsed.
        const inEntry = entry.type === EntryType.records ? [entry] : batchesOf(entry)
        const { appendTimeMs } = entry
        for (const { baseOffset, nextOffset, payload } of inEntry)
          if (nextOffset > offset) batches.push({ baseOffset, nextOffset, payload, appendTimeMs })
      }
      done(error, batches)
    }
    readEntries(this.#leadership, offset, bytes, split, allocate)
  }
}
