// The part of the partition machine that remembers where each delayed record is stored and when it
// is due. It also remembers cancellations for a while. A record ends with its release, cancellation
// or replacement, whichever is first in the log. The leader decides when to release it
// (../held/due-records.ts). The rows are big-endian:
//
//   page      = count:uint8 *(number:uint64 due:uint64 place)        ; place: change-codec.ts
//   cancelled = number:uint64 time:uint64

import { QuorateError } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { invariant, outOfBounds, required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { Rows } from '../tables/table.ts'
import { placeBytes, readPlace, writePlace } from './change-codec.ts'
import {
  type BatchPlace,
  type HeldChange,
  type HeldName,
  isCopyOf,
  placeOf,
  weightOf,
} from './held-change.ts'
import type { ChangeStep, PartKind, PartStep } from './part.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

/**
 * An immutable page of delayed records with neighbouring numbers, stored as five numbers each. An
 * object and a map entry would take 250 bytes per record, and a partition may have millions.
 */
type DelayPage = readonly number[]

interface Delayed extends BatchPlace {
  readonly number: number
  readonly dueMs: number
}

const pageRecords = 16
const width = 5
/**
 * A batch's position and length are packed into one number, as `position * positionScale + byteLength`. The scale is the
 * size limit of an entry's payload, so both values are below it, and the result is a safe integer.
 */
const positionScale = 2 ** 26
const recordBytes = 16 + placeBytes
const pageBytesMax = 1 + pageRecords * recordBytes

function pageNumberOf(number: number): number {
  return Math.floor(number / pageRecords)
}

function findIn(page: DelayPage, number: number): Delayed | undefined {
  const at = startOf(page, number)
  return at < page.length ? recordAt(page, at) : undefined
}

/** Returns a page with this record, which replaces any record with the same number. */
function pageWith(page: DelayPage, number: number, dueMs: number, place: BatchPlace): DelayPage {
  const { index, position, byteLength, crc } = place
  return pageWithout(page, number).concat([
    number,
    dueMs,
    index,
    position * positionScale + byteLength,
    crc,
  ])
}

/** Returns the page without this record. It avoids `toSpliced`, whose result would box each number in an object. */
function pageWithout(page: DelayPage, number: number): DelayPage {
  const at = startOf(page, number)
  return at === page.length ? page : page.slice(0, at).concat(page.slice(at + width))
}

function eachIn(
  page: DelayPage,
  visit: (number: number, dueMs: number, index: number) => void,
): void {
  for (let at = 0; at < page.length; at += width)
    visit(page[at] ?? outOfBounds(), page[at + 1] ?? outOfBounds(), page[at + 2] ?? outOfBounds())
}

function startOf(page: DelayPage, number: number): number {
  let at = 0
  while (at < page.length && page[at] !== number) at += width
  return at
}

function recordAt(page: DelayPage, at: number): Delayed {
  return {
    number: page[at] ?? outOfBounds(),
    dueMs: page[at + 1] ?? outOfBounds(),
    index: page[at + 2] ?? outOfBounds(),
    position: Math.floor((page[at + 3] ?? outOfBounds()) / positionScale),
    byteLength: (page[at + 3] ?? outOfBounds()) % positionScale,
    crc: page[at + 4] ?? outOfBounds(),
  }
}

const pageFormat: RowFormat<number, DelayPage> = {
  bytesOf: (page) => 1 + (page.length / width) * recordBytes,
  write: (fields, _key, page) => {
    fields.uint8(page.length / width)
    for (let at = 0; at < page.length; at += width) {
      const record = recordAt(page, at)
      fields.uint64(record.number)
      fields.uint64(record.dueMs)
      writePlace(fields, record)
    }
  },
  read: (fields) => {
    let page: DelayPage = []
    for (let left = fields.uint8(); left > 0; left -= 1) {
      page = pageWith(page, fields.uint64(), fields.uint64(), readPlace(fields))
    }
    const [first] = page
    if (first === undefined)
      throw new QuorateError('QUORATE_STORAGE_DAMAGED', 'checkpoint: empty page of delayed records')
    return [pageNumberOf(first), page]
  },
}

export const delays: PartKind<Delays> = {
  tag: 4,
  entryTypes: [EntryType.compound],
  rowBytesMax: 1 + pageBytesMax,
  create: () => new Delays(),
}

const cancelledFormat: RowFormat<number, number> = {
  bytesOf: () => 16,
  write: (fields, number, timeMs) => {
    fields.uint64(number)
    fields.uint64(timeMs)
  },
  read: (fields) => [fields.uint64(), fields.uint64()],
  packing: {
    digitsOf: (number) => number.toString(16).padStart(32, '0'),
    keyOf: (digits) => Number.parseInt(digits, 16),
    pack: (timeMs) => [timeMs, 0],
    unpack: (timeMs) => timeMs,
  },
}

/**
 * Returns whether the oldest cancellation must be forgotten, because it is too old or there are too many. Each row's
 * value is the time of its cancellation, which like `steadyMs` is log time without clock jumps.
 */
export function hasExpiredCancellation<Key>(rows: Rows<Key, number>, steadyMs: number): boolean {
  const oldest = rows.oldest()
  if (oldest === undefined) return false
  return rows.size > limits.decisionsMax || steadyMs - oldest.value >= limits.decisionMemoryMs
}

export class Delays extends TabledPart<'lastNumber' | 'size' | 'heldBytes'> {
  readonly #pages = this.table(pageFormat)
  readonly #cancelled = this.table(cancelledFormat)

  constructor(below?: Delays) {
    super({ lastNumber: 0, size: 0, heldBytes: 0 }, below)
  }

  layer(): Delays {
    return new Delays(this)
  }

  get nextNumber(): number {
    return this.counters.lastNumber + 1
  }
  get size(): number {
    return this.counters.size
  }
  get heldBytes(): number {
    return this.counters.heldBytes
  }

  get(number: number): Delayed | undefined {
    return findIn(this.#pages.get(pageNumberOf(number)) ?? [], number)
  }

  wasCancelled(number: number): boolean {
    return this.#cancelled.get(number) !== undefined
  }

  each(visit: Parameters<typeof eachIn>[1]): void {
    for (const page of this.#pages.values()) eachIn(page, visit)
  }

  /** Returns the delayed records that are stored at or below this log index. */
  heldThrough(lastIndex: number): HeldName[] {
    const names: HeldName[] = []
    this.each((number, _dueMs, index) => {
      if (index <= lastIndex) names.push({ id: '', number })
    })
    return names.sort((one, other) => one.number - other.number)
  }

  checkInvariants(): void {
    let [size, heldBytes] = [0, 0]
    for (const page of this.#pages.values()) {
      for (let at = 0; at < page.length; at += width) {
        const record = recordAt(page, at)
        invariant(record.number < this.nextNumber, 'the number of a delayed record was given out')
        invariant(!this.wasCancelled(record.number), 'a cancelled record is not held')
        size += 1
        heldBytes += weightOf(record)
      }
    }
    invariant(size === this.size && heldBytes === this.heldBytes, 'the delayed records add up')
  }

  override apply(step: PartStep): void {
    super.apply(step)
    if (step.restore !== undefined) this.counters.lastNumber = step.restore.delayedNumber - 1
  }

  override objection({ retiredIndex, restore }: PartStep): string | undefined {
    if (restore !== undefined && restore.delayedNumber < this.nextNumber)
      return `the restore would reuse the number of delayed record ${restore.delayedNumber}`
    const passed = retiredIndex === undefined ? undefined : this.heldThrough(retiredIndex)[0]
    return passed && `log start ${retiredIndex} would delete delayed record ${passed.number}`
  }

  change(change: HeldChange, step: ChangeStep): string | undefined {
    if (change.kind === 'delay' || change.kind === 'activate') {
      if (change.number !== this.nextNumber)
        return `delayed record ${change.number} is out of sequence`
      const place = change.kind === 'delay' ? placeOf(change.batch, step) : change.place
      this.#put(change.number, change.dueMs, place)
      this.counters.lastNumber += 1
      this.counters.size += 1
      this.counters.heldBytes += weightOf(place)
    } else if (change.kind === 'timer') {
      if (this.get(change.number) === undefined)
        return `name for delayed record ${change.number}, which is not held`
    } else if (change.kind === 'reschedule') {
      const record = this.get(change.number)
      if (record === undefined)
        return `reschedule of delayed record ${change.number}, which is not held`
      this.#put(record.number, change.dueMs, record)
    } else if (change.kind === 'tick' || change.kind === 'skip') {
      const record = this.get(change.number)
      if (record === undefined || change.throughMs < record.dueMs)
        return `${change.kind} of delayed record ${change.number}, which is not due`
      this.#put(record.number, change.nextMs, record)
    } else if (change.kind === 'cancel' || change.kind === 'replace') {
      const record = this.get(change.number)
      if (record === undefined)
        return `${change.kind} of delayed record ${change.number}, which is not held`
      this.#remove(record)
      if (change.kind === 'cancel')
        this.#cancelled.set(change.number, this.steadyMs(step.appendTimeMs))
    } else if ((change.kind === 'release' || change.kind === 'carry') && change.id === '') {
      const record = this.get(change.number)
      if (record === undefined || !isCopyOf(change.batch, record))
        return `${change.kind} of delayed record ${change.number} matches no held batch`
      if (change.kind === 'release') this.#remove(record)
      else this.#put(record.number, record.dueMs, placeOf(change.batch, step))
    }
    return undefined
  }

  #put(number: number, dueMs: number, place: BatchPlace): void {
    const key = pageNumberOf(number)
    this.#pages.set(key, pageWith(this.#pages.get(key) ?? [], number, dueMs, place))
  }

  #remove(record: Delayed): void {
    const key = pageNumberOf(record.number)
    const page = required(this.#pages.get(key), 'a held record is in a page')
    const left = pageWithout(page, record.number)
    if (left.length === 0) this.#pages.delete(key)
    else this.#pages.set(key, left)
    this.counters.size -= 1
    this.counters.heldBytes -= weightOf(record)
  }

  hasExpired(logTimeMs: number): boolean {
    return hasExpiredCancellation(this.#cancelled, this.steadyMs(logTimeMs))
  }

  protected sweep(): void {
    this.#cancelled.delete(required(this.#cancelled.oldest(), 'a row has expired').key)
  }
}
