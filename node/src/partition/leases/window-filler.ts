// Fills the window of one group from the log, one step at a time and only while members ask for more. A record
// enters the window unless it is filtered, expired or undecodable, or its key already has too many records
// there. In the last case overflow.ts tracks it, and reads it again when the key needs more
// records. Later steps also go back for parked records that were replayed.

import { limits } from '../../limits/limits.ts'
import { type Cursor, everyOffset, partlySettledPages, passedEnd } from '../cursors/cursor.ts'
import { errorText } from '../cursors/failures.ts'
import { rangesOf } from '../cursors/offset-set.ts'
import type { ReadyBatch } from '../reading/log-reads.ts'
import type { CutKey, CutKeys } from './cut-keys.ts'
import type { GroupContext } from './group-context.ts'
import { giveUp, isDeliverableLarge, isTracked, mayBeLarge, whyTooLarge } from './large-records.ts'
import type { Leases } from './leases.ts'
import { Overflow } from './overflow.ts'
import { type Reader, scatteredReader, stepEnd } from './partition-batches.ts'
import type { SkippedKeys } from './skipped-keys.ts'
import { endUnwanted, Sieve } from './unwanted-records.ts'
import { unordered, type Window, type WindowBounds } from './window.ts'

/** The result of a step. `later` means that more records exist, but a read is pending or there is no room. */
type Walk = 'walked' | 'later' | 'at-end'

/** The key hash that all records share with `orderBy: 'partition'`. */
const wholePartition = 1
const undecodable = errorText('undecodable: no record of the batch that begins here can be read')

/** Returns true if the cursor has reached a size limit, so that the group must not take on new records. */
export function isCursorFull(cursor: Cursor): boolean {
  if (cursor.failures.all.length >= limits.failingRecordsMax) return true
  // The gaps of restores take pages too. If nothing else does, only new records can move the floor past them.
  return (
    partlySettledPages(cursor) >= limits.partlySettledPagesMax &&
    cursor.passed.floor < passedEnd(cursor)
  )
}

export class WindowFiller {
  readonly #context: GroupContext
  readonly #sieve: Sieve
  readonly #window: Window
  readonly #overflow: Overflow
  readonly #cuts: CutKeys
  /** The filler has its own reader, so that a long scan does not delay the reads for handing records out. */
  readonly #reader: Reader
  /**
   * The lowest offset at which a cut (a range in which all records of a key are unsettled) may start. Earlier
   * records may be parked, or settled under a different `orderBy`, and a cut would make them unsettled again.
   */
  #cutsFrom: number
  /**
   * The next offset to scan. Invariant: each unsettled record below it is in the window, or is tracked by
   * `skipped`, `#notMissed` or `#cuts`.
   */
  #position = 0
  /** One past the last record that the scan has examined. */
  #metTo = 0
  /**
   * Contains every offset except the missed ones: records that were replayed from parking after the scan had
   * passed them, and that are not in the window yet.
   */
  #notMissed = everyOffset

  constructor(
    context: GroupContext,
    window: Window,
    leases: Leases,
    cuts: CutKeys,
    bounds: WindowBounds,
  ) {
    this.#context = context
    this.#sieve = new Sieve(context)
    this.#window = window
    this.#overflow = new Overflow(context, window, leases, cuts, bounds)
    this.#cuts = cuts
    this.#reader = scatteredReader(context)
    this.#cutsFrom = passedEnd(context.cursor)
  }

  get skipped(): SkippedKeys {
    return this.#overflow.skipped
  }

  step(): Walk {
    const { cursor, endOffset, writer, group, probe } = this.#context
    const window = this.#window
    this.#position = cursor.passed.nextMissing(this.#position)
    window.isCatchingUp = this.#position < this.#cutsFrom && this.#cutsFrom <= endOffset
    const hasMissed = this.#notMissed.floor < endOffset
    const hasUnread = this.#position < endOffset || hasMissed
    if (!hasUnread && this.#overflow.firstWanting(this.#position) === undefined) return 'at-end'
    if (window.isFull) probe.reached('delivery.window-full')
    if (group.orderBy === 'key') this.#overflow.makeRoom()
    if (window.isFull || writer.isFull(group.id)) return 'later'
    if (hasMissed) return this.#walkMissed()
    const wanting = this.#overflow.firstWanting(this.#position)
    const { size } = window
    const hasFetched = wanting !== undefined && this.#overflow.fetch(wanting, this.#position)
    // A key's records may lie millions of offsets apart, so the scan goes on while they are searched for.
    const hasScanned = window.size === size && this.#walkOn() === 'walked'
    return hasFetched || hasScanned ? 'walked' : 'later'
  }

  /**
   * Rewinds the scan to a replayed dead letter. Returns false, and does nothing, if the scan has examined
   * later records.
   */
  goBack(offset: number): boolean {
    if (offset < this.#metTo) return false
    this.#position = Math.min(this.#position, offset)
    return true
  }

  /**
   * Notes that these parked records were replayed. It must be called as soon as the replay commits, before
   * any delivery.
   */
  unparked(offsets: readonly number[]): void {
    const missed = offsets.filter((offset) => offset < this.#position)
    this.#notMissed = this.#notMissed.without(rangesOf(missed))
    // A filter change may have parked records above `#cutsFrom`. Raise `#cutsFrom` past them, so that no `Cut`
    // includes them.
    for (const offset of missed) this.#cutsFrom = Math.max(this.#cutsFrom, offset + 1)
  }

  #walkMissed(): Walk {
    const from = this.#notMissed.floor
    const batch = this.#context.batches.at(from, this.#reader)
    if (batch === undefined) return 'later'
    const end = batch.isRemoved ? from + 1 : stepEnd(batch, from)
    let offset = from
    for (; offset < end && !this.#window.isFull; offset += 1) {
      if (this.#notMissed.has(offset)) continue
      if (this.#awaitsSparseCursor(batch, offset)) break
      this.#meet(batch, offset)
    }
    if (offset === from) return 'later'
    this.#notMissed = this.#notMissed.with([from, offset])
    return 'walked'
  }

  #walkOn(): Walk {
    const { cursor, endOffset, batches, probe } = this.#context
    const { passed, failures } = cursor
    // A full cursor must not grow, so scan only the offsets that it already covers. A new leader needs that
    // scan to find and deliver the records that fill the cursor.
    const known = Math.max(passedEnd(cursor), (failures.all.at(-1)?.offset ?? -1) + 1)
    const limit = isCursorFull(cursor) ? known : endOffset
    if (limit <= this.#position && this.#position < endOffset) {
      const isFailing = failures.all.length >= limits.failingRecordsMax
      probe.reached(isFailing ? 'limit.failing-records' : 'limit.partly-settled-pages')
    }
    const next = (): ReadyBatch | undefined =>
      this.#position < limit ? batches.at(this.#position, this.#reader) : undefined
    let batch = next()
    if (batch?.isRemoved) {
      this.#passRemoved(this.#position, batch.to)
      this.#metTo = batch.to
      this.#position = passed.nextMissing(batch.to)
      batch = next()
      if (batch === undefined || batch.isRemoved) return 'walked'
    }
    if (batch === undefined) return 'later'
    const end = Math.min(limit, stepEnd(batch, this.#position))
    while (this.#position < end && !this.#window.isFull) {
      if (this.#awaitsSparseCursor(batch, this.#position)) return 'later'
      this.#meet(batch, this.#position)
      this.#position += 1
      this.#metTo = this.#position
      if (this.#position < known) this.#position = passed.nextMissing(this.#position)
    }
    if (batch.to < endOffset) batches.readAhead(batch.from, this.#reader, passed)
    return 'walked'
  }

  /** Settles offsets whose records compaction has removed. They count as neither acknowledged nor unhandled. */
  #passRemoved(from: number, to: number): void {
    const { writer, group, probe } = this.#context
    probe.reached('delivery.among-survivors')
    writer.progressOf(group.id).removed.push([from, to])
  }

  /** Returns true if the scan must wait at a large record until the cursor is sparse. large-records.ts says why. */
  #awaitsSparseCursor(batch: ReadyBatch, offset: number): boolean {
    const context = this.#context
    if (batch.records === undefined || !isDeliverableLarge(batch.records, offset)) return false
    // This node may learn of the feature level a moment after it has stored a large record.
    return !context.cursor.isSparse && (context.beginSparse() || mayBeLarge(context, batch))
  }

  #meet({ from, records, isRemoved }: ReadyBatch, offset: number): void {
    const context = this.#context
    const overflow = this.#overflow
    if (records === undefined) {
      if (isRemoved) this.#passRemoved(offset, offset + 1)
      // The whole batch becomes one dead letter, because the record count in its header cannot be verified.
      else if (offset === from) giveUp(context, offset, undecodable)
      else endUnwanted(context, 'unreadable', offset)
      return
    }
    const isTooLarge = !isTracked(context.cursor, records, offset)
    const isByKey = context.group.orderBy === 'key' && !isTooLarge
    const cut =
      isByKey && this.#cuts.size > 0 ? this.#cuts.of(records.keyHashOf(offset)) : undefined
    // A `Cut` is a range of offsets in which all records of one key are unsettled, so it cannot represent one that
    // the filter has settled. A record that joins a cut is therefore filtered later, when it enters the window.
    const joinsCut = cut !== undefined && offset >= cut.from
    const refusal = joinsCut ? undefined : this.#sieve.refusalOf(records, offset)
    if (refusal !== undefined) endUnwanted(context, refusal, offset)
    else if (isTooLarge) giveUp(context, offset, whyTooLarge(records, offset))
    else if (isByKey) {
      const hash = records.keyHashOf(offset)
      if (this.#isDeferred(cut, hash, offset)) overflow.defer(hash, offset)
      else if (offset < this.#cutsFrom && overflow.hasEnough(hash, offset))
        overflow.skip(hash, offset)
      else overflow.place(hash, records, offset)
    } else {
      const hash = context.group.orderBy === 'none' ? unordered : wholePartition
      overflow.place(hash, records, offset)
    }
  }

  #isDeferred(cut: CutKey | undefined, hash: number, offset: number): boolean {
    if (cut !== undefined) return offset >= cut.from
    return offset >= this.#cutsFrom && this.#overflow.hasEnough(hash, offset)
  }
}
