// Delayed records with neighbouring numbers, as one row of parts/delays.ts. An object and a place in a map
// for each would take 250 bytes, and a partition may have millions: a page is a plain list of numbers, five
// to a record. Never changed. In a checkpoint, big-endian:
//
//   page = count:uint8 *(number:uint64 due:uint64 place)        ; place: change-fields.ts
import type { RowFormat } from '../parts/tabled-part.ts'
import { placeBytes, readPlace, writePlace } from './change-fields.ts'
import type { BatchPlace } from './held-change.ts'

export type DelayPage = readonly number[]

export interface Delayed extends BatchPlace {
  readonly number: number
  readonly dueMs: number
}

const pageRecords = 16
const width = 5
/** Position and length share a number. */
const positionScale = 2 ** 24
const recordBytes = 16 + placeBytes
export const pageBytesMax = 1 + pageRecords * recordBytes

export function pageNumberOf(number: number): number {
  return Math.floor(number / pageRecords)
}

export function findIn(page: DelayPage, number: number): Delayed | undefined {
  const at = startOf(page, number)
  return at < page.length ? recordAt(page, at) : undefined
}

/** In place of the one with its number. */
export function pageWith(
  page: DelayPage,
  number: number,
  dueMs: number,
  place: BatchPlace,
): DelayPage {
  const { index, position, byteLength, crc } = place
  return pageWithout(page, number).concat([
    number,
    dueMs,
    index,
    position * positionScale + byteLength,
    crc,
  ])
}

/** Not by `toSpliced`, whose lists keep each number in an object of its own. */
export function pageWithout(page: DelayPage, number: number): DelayPage {
  const at = startOf(page, number)
  return at === page.length ? page : page.slice(0, at).concat(page.slice(at + width))
}

export function eachIn(
  page: DelayPage,
  visit: (number: number, dueMs: number, index: number) => void,
): void {
  for (let at = 0; at < page.length; at += width) visit(page[at]!, page[at + 1]!, page[at + 2]!)
}

function startOf(page: DelayPage, number: number): number {
  let at = 0
  while (at < page.length && page[at] !== number) at += width
  return at
}

function recordAt(page: DelayPage, at: number): Delayed {
  return {
    number: page[at]!,
    dueMs: page[at + 1]!,
    index: page[at + 2]!,
    position: Math.floor(page[at + 3]! / positionScale),
    byteLength: page[at + 3]! % positionScale,
    crc: page[at + 4]!,
  }
}

export const pageFormat: RowFormat<number, DelayPage> = {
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
    return [pageNumberOf(page[0]!), page]
  },
}
