// Reads committed records from a leader's log by offset, for tasks that wait for the result.
// BatchReader suits scattered offsets, and LogScanner suits a pass over a range. Delivery must not
// wait, so it reads through the cache in ../leases/partition-batches.ts. Held batches have no offsets,
// and ../held/copy-queue.ts reads them by log index. Except for `readEntries`, these reads see what a native group sees,
// so they give the survivors of compaction below the log start (survivors.ts).

import {
  type Chunks,
  type DecodedRecord,
  type ErrorCode,
  joinChunks,
  maxDecompressedBytes,
  QuorateError,
  sliceChunks,
  type WalkedBatch,
} from '@quorate/protocol'
import { gapText, type OffsetGap } from '@quorate/protocol/private'
import type { CallResult } from '../../api/request.ts'
import { outOfBounds } from '../../observe/invariants.ts'
import type { RaftHost } from '../../replication/raft-host.ts'
import { type StoredBatch, sectionsOf } from '../../storage/log/compound-entry.ts'
import { type LogEntry, sizeOfEntries } from '../../storage/log/log-entry.ts'
import type { ReadLimit } from '../../storage/log/log-view.ts'
import { RepairableDamage } from '../../storage/shard-log/read-damage.ts'
import { boundedRecord } from '../decoding/batch-decoder.ts'
import { type KeptRange, kept } from '../parts/kept.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import { firstThat } from '../tables/first-that.ts'
import { identifiedBatchesOf } from './identities.ts'
import { type RawRecord, unpackRecords } from './packed-records.ts'
import { type GroupBatch, isCompacted, survivorBatches } from './survivors.ts'

/** The usual size of the entry that a read of survivors loads. */
const rangeReadBytes = 256 * 1024

/** The parts of a leader that are needed to read its log. */
export type LogReading = Pick<
  LeaderContext,
  'host' | 'machine' | 'decoder' | 'runLater' | 'runPaced'
>

/** One stored batch, decompressed and indexed. */
export interface ReadyBatch extends Pick<GroupBatch, 'identityAt' | 'isRemoved'> {
  readonly from: number
  readonly to: number
  /** The batch as it is stored. */
  readonly bytes: Chunks
  /** The decoded records, or undefined if the batch cannot be decoded or stands for removed records. */
  readonly records: WalkedBatch | undefined
}

export function readyBatch(stored: GroupBatch, records: WalkedBatch | undefined): ReadyBatch {
  const { baseOffset: from, nextOffset: to, payload: bytes, identityAt } = stored
  if (stored.isRemoved) return { from, to, bytes, records: undefined, isRemoved: true }
  return records === undefined
    ? { from, to, bytes, records }
    : { from, to, bytes, records, identityAt }
}

/**
 * Decodes a batch and passes it to `done`. If the batch is large, or `LeaderContext.runPaced` has no time left in this turn
 * of the event loop, `done` is called later, inside the partition actor.
 */
export function walkBatch(
  leadership: LogReading,
  stored: GroupBatch,
  done: (batch: ReadyBatch) => void,
): void {
  const later = (run: () => void): void => leadership.runLater(() => leadership.runPaced(run))
  leadership.runPaced(() =>
    stored.isRemoved
      ? done(readyBatch(stored, undefined))
      : leadership.decoder.decode(stored.payload, later, (records) =>
          done(readyBatch(stored, records)),
        ),
  )
}

function batchWith(batches: readonly GroupBatch[], offset: number): GroupBatch | undefined {
  const found = batches[firstThat(batches, ({ nextOffset }) => nextOffset > offset)]
  return found !== undefined && found.baseOffset <= offset ? found : undefined
}

/**
 * Reads about `bytes` of applied entries from this offset on, and at least one entry. `done` is called later,
 * inside the partition actor, and gets either an error or the entries.
 */
export function readEntries(
  { host, machine, runLater }: LogReading,
  offset: number,
  bytes: number,
  done: (error: QuorateError | undefined, entries: readonly LogEntry[]) => void,
  allocate?: ReadLimit['allocate'],
): void {
  const gap = machine.gaps.at(offset)
  if (gap !== undefined) {
    runLater(() => done(inGap(host.shard.partition, offset, gap), []))
    return
  }
  host.log.read(
    { offset },
    { index: host.applied, bytes, allocate },
    (error, _previous, entries) => {
      runLater(() => {
        if (error !== undefined) done(new QuorateError(readFailure(error, host), error.message), [])
        else done(entries.length === 0 ? outOfRange(offset) : undefined, entries)
      })
    },
  )
}

/** Reads the records of a range. `done` is called later, inside the partition actor. */
export function readRange(
  leadership: LogReading,
  { index, position, byteLength }: KeptRange,
  done: (outcome: CallResult<RawRecord[]>) => void,
  allocate?: ReadLimit['allocate'],
): void {
  const { host, runLater } = leadership
  host.log.read({ index }, { index, bytes: 1, allocate }, (error, _previous, [entry]) => {
    const unpack = (): void => {
      const held = entry && sectionsOf(entry.payload)?.held
      if (held !== undefined) {
        const packed = joinChunks(sliceChunks(held, position, position + byteLength))
        done({ value: unpackRecords(packed) })
      } else if (error === undefined) done({ error: new QuorateError('QUORATE_NOT_LEADER') })
      else done({ error: new QuorateError(readFailure(error, host), error.message) })
    }
    runLater(() => leadership.runPaced(unpack))
  })
}

/**
 * Reads about `bytes` of consecutive batches from an offset for which `isCompacted` is true. They end at the log start at
 * the latest. `done` is called later, inside the partition actor, and gets either an error or at least one batch.
 */
export function readSurvivors(
  leadership: LogReading,
  offset: number,
  bytes: number,
  done: (error: QuorateError | undefined, batches: (GroupBatch & StoredBatch)[]) => void,
): void {
  const { machine, runLater } = leadership
  const part = machine.part(kept)
  const find = (): KeptRange | undefined => part.ranges[part.positionOf(offset)]
  const [range, end] = [find(), machine.logStart.offset]
  if (range === undefined || range.firstOffset >= end) {
    runLater(() => done(undefined, survivorBatches([], offset, end, bytes)))
    return
  }
  readRange(leadership, range, (outcome) => {
    const to = Math.min(end, range.nextOffset)
    // The records are out of date if a pass or retention has replaced the range during the read.
    if (find() !== range) readSurvivors(leadership, offset, bytes, done)
    else if ('error' in outcome) done(outcome.error, [])
    else done(undefined, survivorBatches(outcome.value, offset, to, bytes))
  })
}

/** Works like `readEntries`, but gives batches, and reads the survivors if the original entries are gone. */
function readGroupBatches(
  leadership: LogReading,
  offset: number,
  bytes: number,
  done: (
    error: QuorateError | undefined,
    batches: readonly GroupBatch[],
    readBytes: number,
  ) => void,
): void {
  if (isCompacted(leadership.machine, offset)) {
    readSurvivors(leadership, offset, bytes, (error, batches) =>
      done(error, batches, rangeReadBytes),
    )
    return
  }
  readEntries(leadership, offset, bytes, (error, entries) => {
    done(error, entries.flatMap(identifiedBatchesOf), sizeOfEntries(entries))
  })
}

export function outOfRange(offset: number): QuorateError {
  return new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', `offset ${offset}`)
}

/** Returns the error for an offset that a restore has skipped. */
export function inGap(partition: number, offset: number, gap: OffsetGap): QuorateError {
  const detail = `offset ${offset} of partition ${partition}; ${gapText(gap)}`
  return new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail)
}

/**
 * Reads one record. If `done` gets neither a record nor an error, the batch cannot be decoded, or compaction has
 * removed the record.
 */
export function readRecord(
  leadership: LeaderContext,
  offset: number,
  done: (error?: QuorateError, record?: DecodedRecord) => void,
): void {
  readGroupBatches(leadership, offset, 1, (error, batches) => {
    const stored = batchWith(batches, offset)
    if (stored === undefined) done(error)
    else
      walkBatch(leadership, stored, ({ records }) =>
        done(error, records && boundedRecord(records, offset)),
      )
  })
}

/** Returns the error code that a reader gets when the leader cannot read its log. */
export function readFailure(error: Error, host: Pick<RaftHost, 'log'>): ErrorCode {
  const code = error instanceof QuorateError ? error.code : 'QUORATE_INTERNAL'
  // A retry can succeed, because peers will repair the damaged part of the log or one of them will become
  // leader. The repair may also have ended during the read, so that the log no longer has the hole.
  const hasHoles = code === 'QUORATE_STORAGE_DAMAGED' && host.log.holes().length > 0
  return hasHoles || error instanceof RepairableDamage ? 'QUORATE_NOT_LEADER' : code
}

const keptMax = 32

/**
 * Reads scattered records for one task, one entry at a time. It keeps the latest batches, because dead
 * letters often share one.
 */
export class BatchReader {
  /** The bytes read so far, counting both the stored and the decompressed size. */
  readBytes = 0
  readonly #leadership: LeaderContext
  /** The cached batches, newest first. */
  readonly #kept: ReadyBatch[] = []

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  /** Reads the batch with this offset. If the batch is cached, `done` may be called synchronously. */
  at(offset: number, done: (error?: QuorateError, batch?: ReadyBatch) => void): void {
    const cached = this.#keptAt(offset)
    if (cached !== undefined) {
      this.#leadership.runPaced(() => done(undefined, cached))
      return
    }
    readGroupBatches(this.#leadership, offset, 1, (error, batches, readBytes) => {
      const stored = batchWith(batches, offset)
      if (stored === undefined) {
        done(error, this.#keptAt(offset))
        return
      }
      walkBatch(this.#leadership, stored, (batch) => {
        this.readBytes += readBytes + (batch.records?.bytes.byteLength ?? maxDecompressedBytes)
        if (this.#kept.unshift(batch) > keptMax) this.#kept.pop()
        done(error, this.#keptAt(offset))
      })
    })
  }

  /** Visits the items in order, until `visit` returns false or a read fails. */
  each<Item extends { readonly offset: number }>(
    items: readonly Item[],
    visit: (item: Item, batch: ReadyBatch) => boolean,
    done: (error?: QuorateError) => void,
    from = 0,
  ): void {
    for (let at = from; at < items.length; at += 1) {
      const item = items[at] ?? outOfBounds()
      const batch = this.#keptAt(item.offset)
      if (batch === undefined) {
        this.at(item.offset, (error) => (error ? done(error) : this.each(items, visit, done, at)))
        return
      }
      if (!visit(item, batch)) break
    }
    done()
  }

  #keptAt(offset: number): ReadyBatch | undefined {
    return this.#kept.find(({ from, to }) => offset >= from && offset < to)
  }
}

/**
 * The number of bytes that one `read` loads from the log, and after which the task must call it again. Decompressing
 * and examining records blocks the event loop, and each record keeps its batch in memory.
 */
const scanBytes = 512 * 1024

/** Reads forwards for one task, many batches at a time, and decompresses each on demand. */
export class LogScanner {
  readonly #leadership: LeaderContext
  #batches: readonly GroupBatch[] = []
  #last: ReadyBatch | undefined
  /** The bytes decompressed since the last `read`. */
  #walkedBytes = 0
  /** The offset of the last `read`. */
  #readOffset = 0

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  /** Returns the batch with this offset, or undefined if `read` must be called first. */
  at(offset: number): ReadyBatch | undefined {
    const last = this.#last
    if (last !== undefined && offset >= last.from && offset < last.to)
      return this.#isTooFar(last, offset) ? undefined : last
    const stored = batchWith(this.#batches, offset)
    if (stored === undefined || this.#walkedBytes >= scanBytes) return undefined
    if (stored.isRemoved) return readyBatch(stored, undefined)
    const records = this.#leadership.decoder.atOnce(stored.payload)
    if (records === 'large') return undefined
    this.#last = readyBatch(stored, records)
    this.#walkedBytes += this.#last.records?.bytes.byteLength ?? scanBytes
    return this.#last
  }

  /** Returns true if the task has passed so much of a large batch since the last `read` that it must pause. */
  #isTooFar({ from, records }: ReadyBatch, offset: number): boolean {
    if (records === undefined || offset <= this.#readOffset) return false
    const first = Math.max(from, this.#readOffset)
    return records.positionOf(offset) - records.positionOf(first) > scanBytes
  }

  /**
   * Loads the batch with this offset, so that `at` can return it. `done` is called later, inside the
   * partition actor, through `LeaderContext.runPaced`.
   */
  read(offset: number, done: (error?: QuorateError) => void): void {
    const leadership = this.#leadership
    this.#walkedBytes = 0
    this.#readOffset = offset
    const decode = (): void => {
      const stored = batchWith(this.#batches, offset)
      if (stored === undefined) done(outOfRange(offset))
      else if (this.at(offset) !== undefined) done()
      else
        walkBatch(leadership, stored, (batch) => {
          this.#last = batch
          this.#walkedBytes = scanBytes
          done()
        })
    }
    if (batchWith(this.#batches, offset) !== undefined) {
      leadership.runLater(() => leadership.runPaced(decode))
      return
    }
    readGroupBatches(leadership, offset, scanBytes, (error, batches) => {
      this.#batches = batches
      if (error === undefined) leadership.runPaced(decode)
      else done(error)
    })
  }

  forget(): void {
    this.#batches = []
    this.#last = undefined
  }
}
