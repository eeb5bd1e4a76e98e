// Fills the window of one group from the log, one step at a time and only while members ask for more. A record
// enters the window unless it is filtered, expired or undecodable, or its key already has too many records
// there. In the last case it is tracked in a cut (cut-keys.ts) or in `SkippedKeys`, and is read again when the
// key needs more records. Later steps also go back for parked records that were replayed.

import { maxBatchBytes, type WalkedBatch } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { type Cursor, everyOffset, passedEnd } from '../cursors/cursor.ts'
import { type ErrorText, errorText } from '../cursors/failures.ts'
import { rangesOf } from '../cursors/offset-set.ts'
import type { ReadyBatch } from '../leader/log-reads.ts'
import type { CutKey, CutKeys } from './cut-keys.ts'
import type { GroupContext } from './group-context.ts'
import type { Leases } from './leases.ts'
import type { Reader } from './partition-batches.ts'
import { endUnwanted, isExpired, Sieve } from './unwanted-records.ts'
import { unordered, type Window } from './window.ts'

export interface WindowBounds {
  readonly windowRecordsMax: number
  readonly keyRecordsMax: number
}

/** The result of a step. `later` means that more records exist, but a read is pending or there is no room. */
type Walk = 'walked' | 'later' | 'at-end'

const stepRecords = 256
/** A step also ends after this many bytes, because a filter reads every header, and a compressed batch has millions. */
const stepBytes = 512 * 1024
/** The key hash that all records share with `orderBy: 'partition'`. */
const wholePartition = 1
const undecodable = errorText('undecodable: no record of the batch that begins here can be read')
const tooLarge = errorText(
  `too large: a group cannot receive a record of more than ${maxBatchBytes} bytes`,
)
const inflatesTooFar = errorText(`undecodable: it inflates to more than ${maxBatchBytes} bytes`)

/** Returns true if the cursor has reached a size limit, so that the group must not take on new records. */
export function isCursorFull({ passed, failures }: Cursor): boolean {
  return (
    passed.pages >= limits.partlySettledPagesMax || failures.all.length >= limits.failingRecordsMax
  )
}

/** Returns where a step through a batch ends. The step includes at least the record at `from`. */
function stepEnd({ to, records }: ReadyBatch, from: number): number {
  const limit = Math.min(to, from + stepRecords)
  if (records === undefined || records.bytes.byteLength <= stepBytes) return limit
  const endPosition = records.positionOf(from) + stepBytes
  let end = from + 1
  while (end < limit && records.positionOf(end) < endPosition) end += 1
  return end
}

export class WindowFiller {
  readonly skipped: SkippedKeys = new SkippedKeys()
  readonly #context: GroupContext
  readonly #sieve: Sieve
  readonly #window: Window
  readonly #leases: Leases
  readonly #cuts: CutKeys
  /** The filler has its own reader, so that a long scan does not delay the reads for handing records out. */
  readonly #reader: Reader
  readonly #bounds: WindowBounds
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
    this.#leases = leases
    this.#cuts = cuts
    this.#bounds = bounds
    this.#reader = { group: context.group }
    this.#cutsFrom = passedEnd(context.cursor)
  }

  /** The limit on records of one key in the window. It is lower if the window cannot grow. */
  get #keyRecordsMax(): number {
    return Math.min(this.#bounds.keyRecordsMax, this.#window.room / 4)
  }

  step(): Walk {
    const { cursor, endOffset, writer, group, probe } = this.#context
    this.#position = cursor.passed.nextMissing(this.#position)
    this.#window.isCatchingUp = this.#position < this.#cutsFrom && this.#cutsFrom <= endOffset
    this.skipped.endStep()
    const skipped = this.skipped.size === 0 ? undefined : this.skipped.all().find(this.#runsShort)
    const wanting = this.#cuts.size === 0 ? undefined : this.#firstWanting()
    const hasMissed = this.#notMissed.floor < endOffset
    if (!(wanting ?? skipped) && this.#position >= endOffset && !hasMissed) return 'at-end'
    if (this.#window.isFull) probe.reached('delivery.window-full')
    if (this.#window.isFull || writer.isFull(group.id)) return 'later'
    if (hasMissed) return this.#walkMissed()
    if (skipped !== undefined) return this.#fetchSkipped(skipped)
    return wanting === undefined ? this.#walkOn() : this.#fetchBack(wanting)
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
    const end = stepEnd(batch, from)
    let offset = from
    for (; offset < end && !this.#window.isFull; offset += 1) {
      if (!this.#notMissed.has(offset)) this.#meet(batch, offset)
    }
    this.#notMissed = this.#notMissed.with([from, offset])
    return 'walked'
  }

  #walkOn(): Walk {
    const { cursor, endOffset, batches } = this.#context
    const { passed, failures } = cursor
    // A full cursor must not grow, so scan only the offsets that it already covers. A new leader needs that
    // scan to find and deliver the records that fill the cursor.
    const known = Math.max(passedEnd(cursor), (failures.all.at(-1)?.offset ?? -1) + 1)
    const limit = isCursorFull(cursor) ? known : endOffset
    const batch = this.#position < limit ? batches.at(this.#position, this.#reader) : undefined
    if (batch === undefined) return 'later'
    const end = Math.min(limit, stepEnd(batch, this.#position))
    while (this.#position < end && !this.#window.isFull) {
      this.#meet(batch, this.#position)
      this.#position += 1
      this.#metTo = this.#position
      if (this.#position < known) this.#position = passed.nextMissing(this.#position)
    }
    if (batch.to < endOffset) batches.readAhead(batch.from, this.#reader, passed)
    return 'walked'
  }

  #meet({ from, records }: ReadyBatch, offset: number): void {
    const context = this.#context
    if (records === undefined) {
      // The whole batch becomes one dead letter, because the record count in its header cannot be verified.
      if (offset === from) this.#giveUp(offset, undecodable)
      else endUnwanted(context, 'unreadable', offset)
      return
    }
    const isTooLarge = records.isTooLarge(offset)
    const isByKey = context.group.orderBy === 'key' && !isTooLarge
    const cut =
      isByKey && this.#cuts.size > 0 ? this.#cuts.of(records.keyHashOf(offset)) : undefined
    // A `Cut` is a range of offsets in which all records of one key are unsettled, so it cannot represent one that
    // the filter has settled. A record that joins a cut is therefore filtered later, when it enters the window.
    const joinsCut = cut !== undefined && offset >= cut.from
    const refusal = joinsCut ? undefined : this.#sieve.refusalOf(records, offset)
    if (refusal !== undefined) endUnwanted(context, refusal, offset)
    else if (isTooLarge)
      this.#giveUp(offset, records.isCopyable(offset) ? tooLarge : inflatesTooFar)
    else if (isByKey) {
      const hash = records.keyHashOf(offset)
      if (this.#isDeferred(cut, hash, offset)) this.#cuts.defer(hash, offset)
      else if (offset < this.#cutsFrom && this.#hasEnough(hash)) this.skipped.skip(hash, offset)
      else this.#place(hash, records, offset)
    } else {
      const hash = context.group.orderBy === 'none' ? unordered : wholePartition
      this.#place(hash, records, offset)
    }
  }

  #place(hash: number, records: WalkedBatch, offset: number): void {
    const expiryMs = this.#sieve.expiryOf(records, offset)
    if (isExpired(this.#context, expiryMs)) endUnwanted(this.#context, 'expired', offset)
    else this.#leases.place(hash, offset, records.byteLengthOf(offset), expiryMs)
  }

  #isDeferred(cut: CutKey | undefined, hash: number, offset: number): boolean {
    if (cut !== undefined) return offset >= cut.from
    return offset >= this.#cutsFrom && this.#hasEnough(hash)
  }

  /**
   * Returns whether further records of the key must stay out of the window. Reading them again is costly, so
   * a key may exceed its limit unless it is failing, a few keys flood the window, or the window is half full.
   */
  #hasEnough(hash: number): boolean {
    if (this.skipped.countOf(hash) > 0) return true
    const window = this.#window
    if (window.size - window.heads + 1 < this.#keyRecordsMax) return false
    if (window.placesOf(hash) < this.#keyRecordsMax) return false
    const first = window.offsetAt(window.firstOf(window.keyOf(hash)))
    const isShort = window.isFlooded || 2 * window.size >= window.room
    return isShort || this.#context.cursor.failures.at(first) !== undefined
  }

  #giveUp(offset: number, error: ErrorText): void {
    const { writer, group } = this.#context
    const timeMs = Math.floor(this.#context.logTimeMs())
    const failure = { offset, attempts: 0, crashes: 0, dead: true, timeMs, error }
    writer.progressOf(group.id).failures.push(failure)
  }

  /**
   * Returns the cut (range of deferred records) to read next: the oldest whose key is running out of records
   * in the window.
   */
  #firstWanting(): CutKey | undefined {
    let first: CutKey | undefined
    for (const cut of this.#cuts.all()) {
      if (!this.#mayFetch(cut) || !this.#runsShort(cut)) continue
      if (first === undefined || cut.walked < first.walked) first = cut
    }
    return first
  }

  readonly #runsShort = ({ keyHash }: { readonly keyHash: number }): boolean =>
    2 * this.#window.placesOf(keyHash) <= this.#keyRecordsMax

  #fetchSkipped(key: SkippedKey): Walk {
    const { skipped } = this
    let offset = skipped.next(key.from)
    const batch = this.#context.batches.at(offset, this.#reader)
    if (batch === undefined) return 'later'
    const end = Math.min(batch.to, offset + stepRecords)
    const fetched: number[] = []
    for (; offset < end; offset = skipped.next(offset + 1)) {
      if (batch.records?.keyHashOf(offset) !== key.keyHash) continue
      if (this.#window.isFull || this.#window.placesOf(key.keyHash) >= this.#keyRecordsMax) break
      this.#place(key.keyHash, batch.records, offset)
      fetched.push(offset)
    }
    skipped.fetched(key, fetched, offset)
    return 'walked'
  }

  /**
   * Returns whether the records of this `Cut` may be read into the window. All earlier records of the same key
   * must have entered the window first.
   */
  #mayFetch(cut: CutKey): boolean {
    const isNext = cut.from <= this.#position && this.skipped.countOf(cut.keyHash) === 0
    return cut.walked < cut.to && isNext && this.#cuts.hasRoom(cut)
  }

  /**
   * Reads a key's deferred records into the window. Other keys with deferred records in the same batch share
   * the read.
   */
  #fetchBack(wanting: CutKey): Walk {
    const from = wanting.walked
    const batch = this.#context.batches.at(from, this.#reader)
    if (batch === undefined) return 'later'
    const end = stepEnd(batch, from)
    for (const cut of [wanting, ...this.#cuts.all()]) {
      if (cut.walked < batch.from || cut.walked >= end || !this.#mayFetch(cut)) continue
      this.#fetchOf(cut, batch.records, Math.min(end, cut.to))
      cut.walked = this.#context.cursor.gaps.after(cut.walked)
      this.#cuts.endIfEmpty(cut)
    }
    return 'walked'
  }

  #fetchOf(cut: CutKey, records: WalkedBatch | undefined, end: number): void {
    for (; cut.walked < end && this.#cuts.hasRoom(cut); cut.walked += 1) {
      const offset = cut.walked
      if (records?.keyHashOf(offset) !== cut.keyHash || records.isTooLarge(offset)) continue
      if (this.#window.isFull || this.#window.placesOf(cut.keyHash) >= this.#keyRecordsMax) return
      const why = this.#sieve.whyUnwanted(records, offset)
      if (why !== undefined) this.#cuts.passOver(cut, why)
      else {
        const expiryMs = this.#sieve.expiryOf(records, offset)
        this.#leases.place(cut.keyHash, offset, records.byteLengthOf(offset), expiryMs)
        cut.placed += 1
      }
    }
  }
}

interface SkippedKey {
  readonly keyHash: number
  /** The key has no skipped record below this offset. */
  from: number
  count: number
}

/**
 * Tracks the records that stay out of the window because their key has too many, where a `Cut` cannot be
 * used. A cut says that all records of a key in a range are unsettled, which may be false in a range that an
 * earlier window has worked on. Skipped records stay unsettled in the cursor, and cost one bit each here
 * until they enter the window.
 */
class SkippedKeys {
  readonly #byHash = new Map<number, SkippedKey>()
  /** Contains every offset except the skipped ones. Those in `#fresh` are removed by the next `endStep`. */
  #others = everyOffset
  readonly #fresh: number[] = []

  get size(): number {
    return this.#byHash.size
  }

  all(): SkippedKey[] {
    return [...this.#byHash.values()]
  }

  countOf(keyHash: number): number {
    return this.#byHash.size === 0 ? 0 : (this.#byHash.get(keyHash)?.count ?? 0)
  }

  skip(keyHash: number, offset: number): void {
    const key = this.#byHash.get(keyHash) ?? { keyHash, from: offset, count: 0 }
    this.#byHash.set(keyHash, key)
    key.from = Math.min(key.from, offset)
    key.count += 1
    this.#fresh.push(offset)
  }

  /** Records the offsets that the last step skipped. It must be called before `next`. */
  endStep(): void {
    if (this.#fresh.length > 0) this.#others = this.#others.without(rangesOf(this.#fresh.splice(0)))
  }

  /** Returns the first skipped offset of any key at or after `offset`. */
  next(offset: number): number {
    return this.#others.nextMissing(offset)
  }

  /**
   * Forgets skipped records that have been read back. `offsets` must be all of the key's skipped records below
   * `to`.
   */
  fetched(key: SkippedKey, offsets: readonly number[], to: number): void {
    this.#others = this.#others.with(rangesOf(offsets))
    key.from = to
    key.count -= offsets.length
    if (key.count === 0) this.#byHash.delete(key.keyHash)
  }
}
