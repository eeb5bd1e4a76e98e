// Compiles a header filter into a test of stored records. The test reads a record's headers once, and finds each name
// and value by binary search, so its cost hardly depends on the size of the filter. It compares bytes in place.

import {
  type HeaderFilter,
  type HeaderTest,
  maxBatchBytes,
  type WalkedBatch,
} from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import { outOfBounds } from '../../observe/invariants.ts'

export type RecordTest = (batch: WalkedBatch, offset: number) => boolean

/** A header name or value of a filter. It matches the bytes `start` exactly, or as a prefix if `hasRest` is true. */
interface Pattern {
  readonly start: Uint8Array
  readonly hasRest: boolean
}

interface WantedHeader extends Pattern {
  readonly values: readonly Pattern[]
  /** The sequence number of the last tested record that had this header with a matching value. */
  foundIn: number
}

const encoder = new TextEncoder()

/**
 * Returns false if the record's headers alone are larger than a batch of the client library may be. No member
 * can receive such a record, and reading its millions of headers would stall the node, so no filter is applied to it.
 */
export function isFilterable(batch: WalkedBatch, offset: number): boolean {
  return !batch.isTooLarge(offset) || batch.headerBytesOf(offset) <= maxBatchBytes
}

/** Returns a test of whether a record has each header of the filter, with one of the values given for it. */
export function recordTest(filter: HeaderFilter = {}): RecordTest {
  // Names that differ only in unpaired surrogates have the same bytes, so they name one header.
  const byName = groupBy(Object.entries(filter), ([name]) => name.toWellFormed())
  if (byName.size === 0) return () => true
  const wanted = searchable(
    Array.from(byName, ([name, entries]): WantedHeader => {
      const values = searchable(entries.flatMap(([, texts]) => texts).map(valuePattern))
      return { start: encoder.encode(name), hasRest: false, values, foundIn: 0 }
    }),
  )
  let testNumber = 0
  let missing = 0
  const isLastMissing: HeaderTest = (bytes, nameFrom, nameTo, valueFrom, valueTo) => {
    const header = search(wanted, bytes, nameFrom, nameTo)
    if (header === undefined || header.foundIn === testNumber) return false
    if (search(header.values, bytes, valueFrom, valueTo) === undefined) return false
    header.foundIn = testNumber
    missing -= 1
    return missing === 0
  }
  return (batch, offset) => {
    testNumber += 1
    missing = wanted.length
    return batch.hasHeader(offset, isLastMissing)
  }
}

function valuePattern(text: string): Pattern {
  const hasRest = text.endsWith('*')
  return { start: encoder.encode(hasRest ? text.slice(0, -1) : text), hasRest }
}

/**
 * Prepares patterns for binary search. It sorts them and removes the redundant ones, such as `eu-west` beside `eu-*`, so
 * that no two of them match the same bytes.
 */
function searchable<Each extends Pattern>(patterns: readonly Each[]): Each[] {
  const sorted = patterns.toSorted(
    (one, other) =>
      Buffer.compare(one.start, other.start) || Number(other.hasRest) - Number(one.hasRest),
  )
  const kept: Each[] = []
  for (const pattern of sorted) {
    const last = kept.at(-1)
    if (last === undefined || compare(pattern.start, 0, pattern.start.length, last) !== 0)
      kept.push(pattern)
  }
  return kept
}

/**
 * Returns the pattern that matches the bytes between `from` and `to`. `patterns` must come from `searchable`. It does not
 * use `firstThat`, which would need a new closure for each header of each record.
 */
function search<Each extends Pattern>(
  patterns: readonly Each[],
  bytes: Uint8Array,
  from: number,
  to: number,
): Each | undefined {
  let low = 0
  let high = patterns.length
  while (low < high) {
    const middle = (low + high) >>> 1
    const pattern = patterns[middle] ?? outOfBounds()
    const order = compare(bytes, from, to, pattern)
    if (order === 0) return pattern
    if (order < 0) high = middle
    else low = middle + 1
  }
  return undefined
}

/** Returns 0 if the pattern matches the bytes, a negative number if they sort before it, and otherwise a positive one. */
function compare(bytes: Uint8Array, from: number, to: number, pattern: Pattern): number {
  const { start, hasRest } = pattern
  const shared = Math.min(to - from, start.length)
  for (let at = 0; at < shared; at += 1) {
    const difference = (bytes[from + at] ?? outOfBounds()) - (start[at] ?? outOfBounds())
    if (difference !== 0) return difference
  }
  const rest = to - from - start.length
  return hasRest && rest > 0 ? 0 : rest
}
