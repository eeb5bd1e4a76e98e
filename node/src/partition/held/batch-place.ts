// Where the batch of a change lies while it is held, and what it costs. For the two parts that hold
// batches: parts/delays.ts and parts/holds.ts.
import type { ChangeStep } from '../parts/part.ts'
import type { BatchPlace, ChangeBatch } from './held-change.ts'

/** More than a `carry` adds to its batch: carrying all that is held never fills a limit by size again. */
const overheadBytes = 64

export function placeOf({ bytes, crc }: ChangeBatch, { index, position }: ChangeStep): BatchPlace {
  return { index, position, byteLength: bytes.byteLength, crc }
}

export function isCopyOf({ bytes, crc }: ChangeBatch, place: BatchPlace): boolean {
  return place.crc === crc && place.byteLength === bytes.byteLength
}

/** What it counts towards the held bytes of its partition. */
export function weightOf({ byteLength }: { readonly byteLength: number }): number {
  return byteLength + overheadBytes
}
