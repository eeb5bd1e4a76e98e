// Keeps the records of failing or very busy keys out of the window, so that there is always room for other keys,
// and reads them back when their key needs them. A record that stays out is tracked by its key's cut
// (cut-keys.ts) if possible, and otherwise as a skipped record (skipped-keys.ts). window-filler.ts calls this for
// groups that are ordered by key.

import type { WalkedBatch } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { Failures } from '../cursors/failures.ts'
import type { CutKey, CutKeys } from './cut-keys.ts'
import type { GroupContext } from './group-context.ts'
import { isTracked } from './large-records.ts'
import type { Leases } from './leases.ts'
import { type Reader, scatteredReader, stepEnd } from './partition-batches.ts'
import { type SkippedKey, SkippedKeys } from './skipped-keys.ts'
import { endUnwanted, isExpired, Sieve } from './unwanted-records.ts'
import { none, type Window, type WindowBounds } from './window.ts'

/** A key that has records outside the window. Its skipped records come before those of its cut. */
export type OverflowingKey = SkippedKey | CutKey

/**
 * The number of records that a failing key keeps in the window once they lie far apart. The cursor lists each of
 * them, and a new leader reads a batch for each before it delivers later records. The rest of the key costs it nothing.
 */
const farRecordsMax = 64
/** A key does not wait for the search of another key that is at least this many offsets behind it. */
const longSearchOffsets = 65_536

export class Overflow {
  readonly skipped: SkippedKeys = new SkippedKeys()
  readonly #context: GroupContext
  readonly #sieve: Sieve
  readonly #window: Window
  readonly #leases: Leases
  readonly #cuts: CutKeys
  readonly #bounds: WindowBounds
  /** Reading back has its own readers, so that it does not delay the scan for new records. */
  readonly #cutReader: Reader
  readonly #skippedReader: Reader
  /**
   * The hashes of the keys that may need records read back. Invariant: every other key with records outside the
   * window has a first record that is failing. Thousands of such keys therefore do not slow down a step.
   */
  readonly #active = new Set<number>()
  /** True from when failing keys have filled the window until no record is failing. Each has only a share meanwhile. */
  #isCrowded = false
  /** The failures at the last call of `makeRoom`, if the window has been full ever since. */
  #examined: Failures | undefined
  /** Alternates with each step of reading back. See `firstWanting`. */
  #prefersNewest = false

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
    this.#cutReader = { group: context.group }
    this.#skippedReader = scatteredReader(context)
    for (const { keyHash } of cuts.all()) this.#active.add(keyHash)
    window.onRemoved = (hash) => {
      if (this.#overflowOf(hash) !== undefined) this.#active.add(hash)
    }
  }

  /** The limit on records of one key in the window. It is lower if the window cannot grow. */
  get #keyRecordsMax(): number {
    return Math.min(this.#bounds.keyRecordsMax, this.#window.room / 4)
  }

  /** The number of records that each failing key may have, so that together they take a quarter of the window. */
  get #share(): number {
    return Math.max(1, Math.floor(this.#window.room / 4 / this.#context.cursor.failures.all.length))
  }

  defer(hash: number, offset: number): void {
    this.#cuts.defer(hash, offset)
    this.#active.add(hash)
  }

  skip(hash: number, offset: number): void {
    this.skipped.skip(hash, offset)
    this.#active.add(hash)
  }

  /**
   * Returns whether the key's record at `offset` must stay out of the window. Reading it again is costly, so a key
   * may exceed its limit unless it is failing, a few keys flood the window, or the window is half full.
   */
  hasEnough(hash: number, offset: number): boolean {
    if (this.skipped.countOf(hash) > 0 || this.#failsWithEnough(hash, offset)) return true
    const window = this.#window
    if (window.size - window.heads + 1 < this.#keyRecordsMax) return false
    if (window.placesOf(hash) < this.#keyRecordsMax) return false
    return window.isFlooded || 2 * window.size >= window.room
  }

  #failsWithEnough(hash: number, offset: number): boolean {
    if (this.#context.cursor.failures.all.length === 0) return false
    const window = this.#window
    const key = window.keyOf(hash)
    if (key === none || window.countOf(key) === 0) return false
    const isFar = offset - window.offsetAt(window.firstOf(key)) >= this.#bounds.windowRecordsMax
    const early = Math.min(
      isFar ? farRecordsMax : Infinity,
      this.#isCrowded ? this.#share : Infinity,
    )
    const most = Math.min(this.#keyRecordsMax, this.#mayOverflow(hash) ? early : Infinity)
    return window.countOf(key) >= most && this.#isFailing(key)
  }

  /** Bounds the number of cuts, which keys keep for a while after they have stopped failing. Each key may count twice. */
  #mayOverflow(hash: number): boolean {
    const hasRoom = this.#cuts.size + this.skipped.size < 3 * limits.failingRecordsMax
    return hasRoom || (this.skipped.of(hash) ?? this.#cuts.of(hash)) !== undefined
  }

  /** Returns whether the key has a record in the window, and its first one has failed. */
  #isFailing(key: number): boolean {
    const window = this.#window
    if (key === none || window.countOf(key) === 0) return false
    return this.#context.cursor.failures.at(window.offsetAt(window.firstOf(key))) !== undefined
  }

  /**
   * If the window is full and failing keys have more than half of it, takes each key's records beyond its share
   * out again. They may have entered before the key failed.
   */
  makeRoom(): void {
    const window = this.#window
    const { failures } = this.#context.cursor
    if (failures.all.length === 0) this.#isCrowded = false
    const isExamined = this.#examined === failures
    this.#examined = window.isFull ? failures : undefined
    if (!window.isFull || isExamined || failures.all.length === 0) return
    const failing = [...window.orderedKeys()].filter((key) => this.#isFailing(key))
    if (2 * failing.reduce((sum, key) => sum + window.countOf(key), 0) <= window.size) return
    this.#isCrowded = true
    for (const key of failing) {
      const hash = window.hashOf(key)
      if (!this.#mayOverflow(hash)) continue
      const offsets = this.#leases.shorten(key, this.#share)
      if (offsets.length === 0) continue
      this.#context.probe.reached('delivery.key-shortened')
      this.#examined = undefined
      for (const offset of this.#cuts.takenOut(hash, offsets)) this.skip(hash, offset)
      this.#active.add(hash)
    }
  }

  #overflowOf(hash: number): OverflowingKey | undefined {
    const cut = this.#cuts.of(hash)
    return this.skipped.of(hash) ?? (cut !== undefined && cut.walked < cut.to ? cut : undefined)
  }

  /**
   * Returns the key to read back next: of those that are running out of records in the window, the one that is
   * furthest behind. Its search can take minutes, so every second step goes to the newest key instead if that is far
   * ahead and closer to the scan. `position` is the offset that the scan has reached.
   */
  firstWanting(position: number): OverflowingKey | undefined {
    this.skipped.flush()
    if (this.#active.size === 0) return undefined
    let oldest: OverflowingKey | undefined
    let newest: OverflowingKey | undefined
    for (const hash of this.#active) {
      const key = this.#overflowOf(hash)
      if (key === undefined || this.#isFailing(this.#window.keyOf(hash))) this.#active.delete(hash)
      else if (this.#isWanting(key, position)) {
        if (oldest === undefined || key.walked < oldest.walked) oldest = key
        if (newest === undefined || key.walked > newest.walked) newest = key
      }
    }
    if (!this.#prefersNewest || oldest === undefined || newest === undefined) return oldest
    const lead = newest.walked - oldest.walked
    return lead >= Math.max(longSearchOffsets, position - newest.walked) ? newest : oldest
  }

  #isWanting(key: OverflowingKey, position: number): boolean {
    const runsShort = 2 * this.#window.placesOf(key.keyHash) <= this.#keyRecordsMax
    return runsShort && (!isCut(key) || this.#mayFetch(key, position))
  }

  /** Returns whether the cut may be read. The scan must have found all earlier records of its key first. */
  #mayFetch(cut: CutKey, position: number): boolean {
    return cut.from <= position && this.#cuts.hasRoom(cut)
  }

  #hasRoomFor(hash: number, offset: number): boolean {
    const window = this.#window
    if (window.isFull || window.placesOf(hash) >= this.#keyRecordsMax) return false
    return !this.#failsWithEnough(hash, offset)
  }

  /**
   * Reads back a step's worth of the log for the key. Other keys that have reached the same offsets share the
   * step. Returns false if a read is pending.
   */
  fetch(wanting: OverflowingKey, position: number): boolean {
    const hasRead = isCut(wanting)
      ? this.#fetchCuts(wanting, position)
      : this.#fetchSkipped(wanting)
    if (hasRead) this.#prefersNewest = !this.#prefersNewest
    return hasRead
  }

  #activeBetween(from: number, to: number): OverflowingKey[] {
    const keys: OverflowingKey[] = []
    for (const hash of this.#active) {
      const key = this.#overflowOf(hash)
      if (key !== undefined && key.walked >= from && key.walked < to) keys.push(key)
    }
    return keys
  }

  #fetchSkipped(wanting: SkippedKey): boolean {
    const { skipped } = this
    let offset = skipped.next(wanting.walked)
    const batch = this.#context.batches.at(offset, this.#skippedReader)
    if (batch === undefined) return false
    const { records } = batch
    const end = stepEnd(batch, offset)
    const keys = new Set(this.#activeBetween(wanting.walked, end).filter((key) => !isCut(key)))
    const fetched: number[] = []
    for (; offset < end; offset = skipped.next(offset + 1)) {
      const key = records && skipped.of(records.keyHashOf(offset))
      if (records === undefined || key === undefined || !keys.has(key)) continue
      if (this.#hasRoomFor(key.keyHash, offset)) {
        this.place(key.keyHash, records, offset)
        skipped.fetched(key)
        fetched.push(offset)
      } else {
        key.walked = offset
        keys.delete(key)
      }
    }
    for (const key of keys) key.walked = offset
    skipped.forget(fetched)
    return true
  }

  /** Adds a record that is not in a cut to the window, or settles it if it has expired. */
  place(hash: number, records: WalkedBatch, offset: number): void {
    const expiryMs = this.#sieve.expiryOf(records, offset)
    if (isExpired(this.#context, expiryMs)) endUnwanted(this.#context, 'expired', offset)
    else this.#leases.place(hash, offset, records.byteLengthOf(offset), expiryMs)
  }

  #fetchCuts(wanting: CutKey, position: number): boolean {
    const batch = this.#context.batches.at(wanting.walked, this.#cutReader)
    if (batch === undefined) return false
    const { records } = batch
    const [from, end] = [wanting.walked, stepEnd(batch, wanting.walked)]
    const sharing = this.#activeBetween(from, end)
      .filter(isCut)
      .filter((cut) => this.#mayFetch(cut, position))
    const going = new Set(sharing)
    for (let offset = from; offset < end && records !== undefined && going.size > 0; offset += 1) {
      const cut = this.#cuts.of(records.keyHashOf(offset))
      if (cut === undefined || offset < cut.walked || offset >= cut.to || !going.has(cut)) continue
      if (!isTracked(this.#context.cursor, records, offset)) continue
      cut.walked = offset
      if (this.#cuts.hasRoom(cut) && this.#hasRoomFor(cut.keyHash, offset)) this.#take(cut, records)
      else going.delete(cut)
    }
    for (const cut of going) cut.walked = this.#context.cursor.gaps.after(Math.min(end, cut.to))
    for (const cut of sharing) this.#cuts.searched(cut, this.#bounds.windowRecordsMax)
    return true
  }

  /** Adds the record at `cut.walked` to the window, unless it is filtered or expired. */
  #take(cut: CutKey, records: WalkedBatch): void {
    const offset = cut.walked
    const why = this.#sieve.whyUnwanted(records, offset)
    if (why !== undefined) this.#cuts.passOver(cut, why)
    else {
      const expiryMs = this.#sieve.expiryOf(records, offset)
      this.#leases.place(cut.keyHash, offset, records.byteLengthOf(offset), expiryMs)
      cut.placed += 1
    }
  }
}

function isCut(key: OverflowingKey): key is CutKey {
  return 'to' in key
}
