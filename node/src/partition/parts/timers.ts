// The part of the partition machine that remembers which delayed record (delays.ts) has which name. It also
// remembers for a while which names were cancelled. It stores only 112 bits of each name's hash, because the name
// itself is the record's key. A partition may have a million names, so each row stores several of them to save memory.
// The leader sets and looks up timers in ../held/timer-rules.ts. The rows are big-endian:
//
//   names     = key:uint32 count:uint8 *(high:uint64 low:uint64 number:uint64)
//   numbers   = page:uint64 count:uint8 *(slot:uint16 bucket:uint16)
//   cancelled = hash time:uint64

import { hex32 } from '@quorate/protocol/private'
import { invariant, outOfBounds, required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import { hasExpiredCancellation } from './delays.ts'
import type { HeldChange } from './held-change.ts'
import type { ChangeStep, PartKind } from './part.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

/** The stored bits of a name's hash: the first 16 select its bucket, and 2 times 48 more identify it there. */
type Name = readonly [bucket: number, high: number, low: number]

/** The timers of one bucket, as three numbers each: the name's `high` and `low`, and the record's number. */
type Bucket = readonly number[]

/** The named records among `pageSlots` neighbouring numbers, each stored as `slot * buckets + bucket`. */
type NumberPage = readonly number[]

const buckets = 2 ** 16
const width = 3
const timerBytes = 8 * width
/** The timers in one row. A larger bucket continues in the row whose key is greater by `buckets`. */
const rowTimers = 64
const pageSlots = 64
const none: readonly number[] = []

function nameOf(hash: string): Name {
  const digits = (from: number, to: number): number => Number.parseInt(hash.slice(from, to), 16)
  return [digits(0, 4), digits(4, 16), digits(16, 28)]
}

/** Returns the stored bits of a name as 32 hexadecimal digits, of which the last four are zeros. */
function keyOf([bucket, high, low]: Name): string {
  const words = [
    (bucket << 16) | Math.floor(high / 2 ** 32),
    high,
    Math.floor(low / 2 ** 16),
    low << 16,
  ]
  return words.map(hex32).join('')
}

/**
 * Returns a copy without the `count` values from `at` on. It avoids `toSpliced` and `filter`, whose results take
 * several times as much memory.
 */
function without(values: readonly number[], at: number, count: number): readonly number[] {
  return values.slice(0, at).concat(values.slice(at + count))
}

function pageNumberOf(number: number): number {
  return Math.floor(number / pageSlots)
}

/** Returns the position of the record in its page, or -1 if the record has no name. */
function positionIn(page: NumberPage, number: number): number {
  const slot = number % pageSlots
  return page.findIndex((packed) => Math.floor(packed / buckets) === slot)
}

const namesFormat: RowFormat<number, Bucket> = {
  bytesOf: (row) => 5 + 8 * row.length,
  write: (fields, key, row) => {
    fields.uint32(key)
    fields.uint8(row.length / width)
    for (const value of row) fields.uint64(value)
  },
  read: (fields) => [
    fields.uint32(),
    Array.from({ length: width * fields.uint8() }, () => fields.uint64()),
  ],
}

const numbersFormat: RowFormat<number, NumberPage> = {
  bytesOf: (page) => 9 + 4 * page.length,
  write: (fields, key, page) => {
    fields.uint64(key)
    fields.uint8(page.length)
    for (const packed of page) fields.uint32(packed)
  },
  read: (fields) => [
    fields.uint64(),
    Array.from({ length: fields.uint8() }, () => fields.uint32()),
  ],
}

const cancelledFormat: RowFormat<string, number> = {
  bytesOf: () => 24,
  write: (fields, key, timeMs) => {
    fields.hex128(key)
    fields.uint64(timeMs)
  },
  read: (fields) => [fields.hex128(), fields.uint64()],
  packing: {
    digitsOf: (key) => key,
    keyOf: (digits) => digits,
    pack: (timeMs) => [timeMs, 0],
    unpack: (timeMs) => timeMs,
  },
}

export const timers: PartKind<NamedTimers> = {
  tag: 10,
  entryTypes: [EntryType.compound],
  rowBytesMax: 6 + rowTimers * timerBytes,
  create: () => new NamedTimers(),
}

export class NamedTimers extends TabledPart<'size'> {
  readonly #names = this.table(namesFormat)
  /** The reverse index, which finds the name to free when a record is released or cancelled. */
  readonly #numbers = this.table(numbersFormat)
  readonly #cancelled = this.table(cancelledFormat)

  constructor(below?: NamedTimers) {
    super({ size: 0 }, below)
  }

  layer(): NamedTimers {
    return new NamedTimers(this)
  }

  /** The number of pending timers. */
  get size(): number {
    return this.counters.size
  }

  /** Returns the number of the pending delayed record whose name has this hash. */
  numberOf(hash: string): number | undefined {
    const [bucket, high, low] = nameOf(hash)
    const all = this.#bucket(bucket)
    for (let at = 0; at < all.length; at += width) {
      if (all[at] === high && all[at + 1] === low) return all[at + 2]
    }
    return undefined
  }

  isNamed(number: number): boolean {
    return this.#bucketOf(number) !== undefined
  }

  /** Whether the last timer with this name was cancelled, as far as the partition still remembers. */
  wasCancelled(hash: string): boolean {
    return this.#cancelled.get(keyOf(nameOf(hash))) !== undefined
  }

  checkInvariants(): void {
    let [named, indexed] = [0, 0]
    for (const row of this.#names.values()) {
      for (let at = 0; at < row.length; at += width) {
        const number = row[at + 2] ?? outOfBounds()
        const [high, low] = [row[at] ?? outOfBounds(), row[at + 1] ?? outOfBounds()]
        const hash = keyOf([this.#bucketOf(number) ?? 0, high, low])
        invariant(this.numberOf(hash) === number, 'a name and its record lead to each other')
        invariant(!this.wasCancelled(hash), 'a cancelled name has no timer')
        named += 1
      }
    }
    for (const page of this.#numbers.values()) indexed += page.length
    invariant(named === this.size && indexed === this.size, 'the timers add up')
  }

  change(change: HeldChange, step: ChangeStep): string | undefined {
    if (change.kind === 'timer') {
      const { hash, number } = change
      if (this.numberOf(hash) !== undefined) return `timer ${hash} is set already`
      if (this.isNamed(number)) return `delayed record ${number} has a name already`
      this.#add(nameOf(hash), number)
    } else if (change.kind === 'replace') {
      if (this.#remove(change.number) === undefined)
        return `replace of delayed record ${change.number}, which has no name`
    } else if (change.kind === 'cancel') {
      const name = this.#remove(change.number)
      if (name !== undefined) this.#cancelled.set(keyOf(name), this.steadyMs(step.appendTimeMs))
    } else if (change.kind === 'release' && change.id === '') this.#remove(change.number)
    return undefined
  }

  #add(name: Name, number: number): void {
    const [bucket, high, low] = name
    this.#setBucket(bucket, this.#bucket(bucket).concat([high, low, number]))
    const page = this.#numbers.get(pageNumberOf(number)) ?? none
    this.#numbers.set(pageNumberOf(number), page.concat([(number % pageSlots) * buckets + bucket]))
    if (this.#cancelled.size > 0) this.#cancelled.delete(keyOf(name))
    this.counters.size += 1
  }

  /** Frees and returns the name of a delayed record. Returns undefined if the record has none. */
  #remove(number: number): Name | undefined {
    const bucket = this.#bucketOf(number)
    if (bucket === undefined) return undefined
    const key = pageNumberOf(number)
    const page = required(this.#numbers.get(key), 'a named record is in a page')
    if (page.length === 1) this.#numbers.delete(key)
    else this.#numbers.set(key, without(page, positionIn(page, number), 1))
    const all = this.#bucket(bucket)
    const at = all.findIndex((value, index) => value === number && index % width === 2) - 2
    invariant(at >= 0, 'a named record is in its bucket')
    this.#setBucket(bucket, without(all, at, width))
    this.counters.size -= 1
    return [bucket, all[at] ?? outOfBounds(), all[at + 1] ?? outOfBounds()]
  }

  #bucketOf(number: number): number | undefined {
    const page = this.#numbers.get(pageNumberOf(number)) ?? none
    const at = positionIn(page, number)
    return at === -1 ? undefined : (page[at] ?? outOfBounds()) % buckets
  }

  #bucket(key: number): Bucket {
    const row = this.#names.get(key) ?? none
    return row.length < rowTimers * width ? row : row.concat(this.#bucket(key + buckets))
  }

  #setBucket(bucket: number, all: Bucket): void {
    const rowLength = rowTimers * width
    let key = bucket
    for (let at = 0; at < all.length; at += rowLength, key += buckets) {
      this.#names.set(key, all.length > rowLength ? all.slice(at, at + rowLength) : all)
    }
    // A change removes at most one timer, so at most one row has become empty.
    this.#names.delete(key)
  }

  hasExpired(logTimeMs: number): boolean {
    return hasExpiredCancellation(this.#cancelled, this.steadyMs(logTimeMs))
  }

  protected sweep(): void {
    this.#cancelled.delete(required(this.#cancelled.oldest(), 'a row has expired').key)
  }
}
