// Searches a partition's committed records by their own timestamps, which producers set and which may be in any order.
// The log knows the highest timestamp of each span of entries, and `Kept` that of each range of survivors. A search
// therefore reads only the first one that can hold a match, and those whose highest timestamp is not known yet.

import { type ErrorCode, QuorateError, readBatchHeader, type WalkedBatch } from '@quorate/protocol'
import { appendTimestampOf, VarintReader } from '@quorate/protocol/private'
import type { CallResult } from '../../api/request.ts'
import { outOfBounds } from '../../observe/invariants.ts'
import { runTask, type Task, waitFor } from '../../scheduling/task.ts'
import { batchesOf, type ReadableBatch } from '../../storage/log/compound-entry.ts'
import type { LogEntry } from '../../storage/log/log-entry.ts'
import type { TimestampSpan } from '../../storage/log/log-view.ts'
import { noTimestamp, unknownTimestamp } from '../../storage/log/record-timestamps.ts'
import { type KeptRange, kept } from '../parts/kept.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import { outcomeOf } from '../service/leader-tasks.ts'
import { readFailure, readRange } from './log-reads.ts'
import { firstOffsetOf, type RawRecord } from './packed-records.ts'

export interface TimestampedOffset {
  readonly offset: number
  readonly timestampMs: number
}

/** `found` is undefined if no record matches. */
export type TimestampAnswer =
  { readonly found: TimestampedOffset | undefined } | { readonly error: ErrorCode }

const readBytes = 256 * 1024
/** The number of records after which the event loop may get a turn. */
const stepRecords = 16_384
/**
 * A search fails with QUORATE_OVERLOADED after this time, so that abandoned searches do not pile up. Only entries that
 * are not indexed yet can take so long, and the retry does not read them again.
 */
const searchMsMax = 10_000

/**
 * A memo of the highest timestamps that searches have found in the ranges that were kept before feature level 8. A range
 * never changes, so its entry stays valid for as long as the range exists.
 */
const rangeTimestamps = new WeakMap<KeptRange, number>()

/**
 * Finds the first readable record whose timestamp is at least `wanted`. With `highest`, it finds the first record that has
 * the highest timestamp. If a batch that cannot be decoded may hold that record, it finds the start of that batch.
 */
export function findTimestamp(
  leadership: LeaderContext,
  wanted: number | 'highest',
  done: (answer: TimestampAnswer) => void,
): void {
  const search = new TimestampSearch(leadership)
  const task = outcomeOf(wanted === 'highest' ? search.highest() : search.first(wanted))
  // Each step runs in the partition's actor, which a defect must restart.
  const failed = (error: unknown): never => {
    throw error
  }
  // A search reads only committed records, so it may outlast the leadership. It uses only the scope's clock.
  runTask({ host: leadership.scope, failed }, task, (outcome) =>
    done('error' in outcome ? { error: outcome.error.code } : { found: outcome.value }),
  )
}

class TimestampSearch {
  readonly #leadership: LeaderContext
  readonly #untilMs: number
  /** The search ends with the entry that was applied last when it began, and at that entry's end offset. */
  readonly #lastIndex: number
  readonly #endOffset: number
  #wantedMs = 0
  /** No record below this offset matches. */
  #offset = 0
  /** An upper bound for the timestamps of the readable records that have been passed. It is below `#wantedMs`. */
  #passedMs = noTimestamp
  #stepRecords = 0

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
    this.#untilMs = leadership.clock.monotonicMs() + searchMsMax
    this.#lastIndex = leadership.host.applied
    this.#endOffset = leadership.machine.nextOffset
  }

  /**
   * Searches for an infinite timestamp, and then for the highest one that it has passed. That can fail again, because
   * the index still counts the records that have been deleted from a span.
   */
  *highest(): Task<TimestampedOffset | undefined> {
    for (let wantedMs = unknownTimestamp; wantedMs >= 0; wantedMs = this.#passedMs) {
      const found = yield* this.first(wantedMs)
      if (found !== undefined) return found
    }
    return undefined
  }

  *first(wantedMs: number): Task<TimestampedOffset | undefined> {
    const { host, machine, clock } = this.#leadership
    this.#wantedMs = wantedMs
    this.#offset = 0
    this.#passedMs = noTimestamp
    // Retention and compaction go on during the reads, so each round looks at the state again.
    for (let fromIndex = 0; ;) {
      this.#offset = Math.max(this.#offset, machine.readableFrom)
      if (this.#offset >= this.#endOffset) return undefined
      if (clock.monotonicMs() > this.#untilMs) throw new QuorateError('QUORATE_OVERLOADED')
      const range = this.#nextRange()
      let found: TimestampedOffset | undefined
      if (range !== undefined) found = yield* this.#inRange(range)
      else {
        const query = { fromIndex, fromOffset: this.#offset, timestampMs: wantedMs }
        const { span, passedMs } = host.log.findSpan(query)
        this.#passedMs = Math.max(this.#passedMs, passedMs)
        if (span === undefined || span.firstIndex > this.#lastIndex) return undefined
        const lastIndex = Math.min(span.lastIndex, this.#lastIndex)
        found = yield* this.#inSpan({ firstIndex: span.firstIndex, lastIndex })
        fromIndex = lastIndex + 1
        if (found === undefined && fromIndex > this.#lastIndex && !this.#isOvertaken)
          return undefined
      }
      if (found !== undefined && found.offset >= machine.readableFrom) return found
      if (found !== undefined || this.#isOvertaken) fromIndex = 0
    }
  }

  /** True if the record at `#offset` must no longer be read from its original entry. */
  get #isOvertaken(): boolean {
    const { machine } = this.#leadership
    return this.#offset < Math.max(machine.readableFrom, machine.part(kept).end)
  }

  /** Returns the next range of survivors that may hold a match. If there is none, it moves `#offset` past all ranges. */
  #nextRange(): KeptRange | undefined {
    const part = this.#leadership.machine.part(kept)
    for (let at = part.positionOf(this.#offset); at < part.ranges.length; at += 1) {
      const range = part.ranges[at] ?? outOfBounds()
      const highestMs = range.maxTimestampMs ?? rangeTimestamps.get(range) ?? unknownTimestamp
      if (highestMs >= this.#wantedMs) return range
      this.#passedMs = Math.max(this.#passedMs, highestMs)
    }
    this.#offset = Math.max(this.#offset, part.end)
    return undefined
  }

  *#inRange(range: KeptRange): Task<TimestampedOffset | undefined> {
    const leadership = this.#leadership
    const outcome = yield* waitFor<CallResult<readonly RawRecord[]>>((done) =>
      readRange(leadership, range, done),
    )
    if ('error' in outcome) {
      if (leadership.machine.part(kept).ranges.includes(range)) throw outcome.error
      return undefined
    }
    let highestMs = noTimestamp
    for (const record of outcome.value) {
      const { offset, timestampMs } = record
      if (this.#matches(offset, timestampMs))
        return { offset: Math.max(firstOffsetOf(record), this.#offset), timestampMs }
      highestMs = Math.max(highestMs, timestampMs)
    }
    if (range.maxTimestampMs === undefined) rangeTimestamps.set(range, highestMs)
    this.#offset = range.nextOffset
    return undefined
  }

  /** Searches a span, and tells the log its highest timestamp. It gives up if a deletion has overtaken a read. */
  *#inSpan(span: TimestampSpan): Task<TimestampedOffset | undefined> {
    const { host } = this.#leadership
    let highestMs = noTimestamp
    for (let index = span.firstIndex; index <= span.lastIndex;) {
      const entries = yield* this.#read(index, span.lastIndex)
      if (entries.length === 0) return undefined
      for (const batch of entries.flatMap(batchesOf)) {
        const result = yield* this.#inBatch(batch)
        if (typeof result !== 'number') return result
        highestMs = Math.max(highestMs, result)
      }
      index += entries.length
    }
    host.log.noteSpan(span, highestMs)
    return undefined
  }

  /** Reads at least one entry, unless retention or compaction has deleted the first one. */
  *#read(index: number, lastIndex: number): Task<readonly LogEntry[]> {
    const { host, runLater } = this.#leadership
    const { error, entries } = yield* waitFor<{
      error: QuorateError | undefined
      entries: readonly LogEntry[]
    }>((done) =>
      host.log.read({ index }, { index: lastIndex, bytes: readBytes }, (error, _, entries) =>
        runLater(() => this.#leadership.runPaced(() => done({ error, entries }))),
      ),
    )
    if (entries.length > 0 || (index < host.log.firstIndex && this.#isOvertaken)) return entries
    const isGone = error === undefined || index < host.log.firstIndex
    throw new QuorateError(isGone ? 'QUORATE_NOT_LEADER' : readFailure(error, host))
  }

  /** Returns the first match in a batch, or else the highest timestamp of all its records. */
  *#inBatch(batch: ReadableBatch): Task<TimestampedOffset | number> {
    const records = yield* this.#decode(batch)
    if (records === undefined) return this.#inUndecodable(batch)
    const reader = new VarintReader(records.bytes)
    let highestMs = noTimestamp
    for (let offset = batch.baseOffset; offset < batch.nextOffset; offset += 1) {
      reader.position = records.positionOf(offset)
      reader.varint()
      reader.byte()
      const timestampMs = records.appendTimestampMs ?? records.baseTimestampMs + reader.varlong()
      if (this.#matches(offset, timestampMs)) return { offset, timestampMs }
      highestMs = Math.max(highestMs, timestampMs)
      this.#stepRecords += 1
      if (this.#stepRecords >= stepRecords) yield* this.#pause()
    }
    return highestMs
  }

  *#decode({ payload }: ReadableBatch): Task<WalkedBatch | undefined> {
    const { decoder, runLater } = this.#leadership
    const atOnce = decoder.atOnce(payload)
    // Count 64 decoded bytes like one record, because a few records can take long to decompress.
    if (typeof atOnce === 'object') this.#stepRecords += atOnce.bytes.byteLength >>> 6
    else yield* this.#pause()
    if (atOnce !== 'large') return atOnce
    return yield* waitFor<WalkedBatch | undefined>((done) =>
      decoder.inTurn(payload, (large) => runLater(() => done(large))),
    )
  }

  /**
   * Judges a batch that cannot be decoded by its header. If the header allows a match, the start of the batch is the
   * match, so that a reader skips nothing. Otherwise it returns the header's highest timestamp.
   */
  #inUndecodable({ payload, baseOffset, nextOffset }: ReadableBatch): TimestampedOffset | number {
    const header = readBatchHeader(payload)
    const { maxTimestampMs } = header
    const baseTimestampMs = appendTimestampOf(header) ?? header.baseTimestampMs
    const highestMs = maxTimestampMs < baseTimestampMs ? unknownTimestamp : maxTimestampMs
    if (!this.#matches(nextOffset - 1, highestMs)) return highestMs
    return { offset: Math.max(baseOffset, this.#offset), timestampMs: Math.max(0, baseTimestampMs) }
  }

  /** Tests a record. One that does not match is counted as passed. */
  #matches(offset: number, timestampMs: number): boolean {
    if (offset < this.#offset) return false
    if (timestampMs >= this.#wantedMs) return true
    this.#passedMs = Math.max(this.#passedMs, timestampMs)
    return false
  }

  *#pause(): Task {
    const leadership = this.#leadership
    this.#stepRecords = 0
    yield* waitFor((resume) => leadership.runLater(() => leadership.runPaced(resume)))
  }
}
