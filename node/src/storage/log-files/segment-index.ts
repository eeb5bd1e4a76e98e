// The sparse index of one segment, in memory. The entries from one row up to the next are the row's *span*, and the
// index has the highest record timestamp of each span. A row takes 64 bytes outside the heap. A node that stores a lot
// drops rows, so that the indexes of all its segments stay within one budget. Reads then start further before the
// entry that they want.

import { outOfBounds } from '../../observe/invariants.ts'
import { noTimestamp, unknownTimestamp } from '../log/record-timestamps.ts'
import type { IndexRow, IndexRun } from './segment-format.ts'

const columns = {
  index: 0,
  position: 1,
  appendTimeMs: 2,
  offsetBefore: 3,
  term: 4,
  chainHigh: 5,
  chainLow: 6,
  maxTimestampMs: 7,
} as const
type Column = keyof typeof columns
const width = 8

/**
 * Returns the distance between rows at which segments of this total size have at most `rowsMax` rows, plus one each. It is
 * a power of two, so that it seldom changes.
 */
export function rowSpacingBytes(totalBytes: number, rowsMax: number): number {
  return 2 ** Math.ceil(Math.log2(Math.max(1, totalBytes / rowsMax)))
}

export class SegmentIndex {
  /** The number of rows. They are in log order, and the first one points to the first readable entry. */
  length = 0
  /** The position of the last row in the file, even if that row is not kept in memory. */
  lastRowPosition: number = Number.NEGATIVE_INFINITY
  /**
   * True if damage has shaped the rows. Reads may then need each of them to get past the damage, and their offsets may
   * be only lower bounds.
   */
  isPatched = false
  #cells = new Float64Array(0)
  /** The smallest distance between the positions of two rows. */
  #spacingBytes: number
  /** The cached value of `maxTimestampMs`. */
  #maxTimestampMs: number | undefined

  constructor(spacingBytes = 0) {
    this.#spacingBytes = spacingBytes
  }

  /** The highest timestamp of all spans. */
  get maxTimestampMs(): number {
    if (this.#maxTimestampMs !== undefined) return this.#maxTimestampMs
    let highestMs = noTimestamp
    for (let at = 0; at < this.length; at += 1)
      highestMs = Math.max(highestMs, this.cell(at, 'maxTimestampMs'))
    this.#maxTimestampMs = highestMs
    return highestMs
  }

  /** Returns one value of the row with this number, which must exist. */
  cell(at: number, column: Column): number {
    return this.#cells[at * width + columns[column]] ?? outOfBounds()
  }

  row(at: number): IndexRow | undefined {
    if (at < 0 || at >= this.length) return undefined
    const index = this.cell(at, 'index')
    const chain = { high: this.cell(at, 'chainHigh'), low: this.cell(at, 'chainLow') }
    return {
      index,
      position: this.cell(at, 'position'),
      appendTimeMs: this.cell(at, 'appendTimeMs'),
      previous: { index: index - 1, term: this.cell(at, 'term'), chain },
      offsetBefore: this.cell(at, 'offsetBefore'),
    }
  }

  /** Counts the rows whose value is below `value`. The column's values must not decrease from row to row. */
  countBelow(column: Column, value: number): number {
    let low = 0
    let high = this.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.cell(middle, column) < value) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Adds the rows of the entries that were appended to the segment. */
  extend({ rows, maxTimestampsMs, hasHoles }: IndexRun): void {
    if (hasHoles) this.isPatched = true
    this.#raiseLast(maxTimestampsMs?.[0] ?? unknownTimestamp)
    for (const [at, row] of rows.entries()) {
      const maxTimestampMs = maxTimestampsMs?.[at + 1] ?? unknownTimestamp
      if (this.#isTooClose(row.position)) this.#raiseLast(maxTimestampMs)
      else this.#insert(this.length, row, maxTimestampMs)
      this.lastRowPosition = row.position
    }
  }

  /** Inserts a row at which reads can resume after damage, unless its entry already has one. */
  patch(row: IndexRow): void {
    this.isPatched = true
    const at = this.countBelow('index', row.index)
    if (at < this.length && this.cell(at, 'index') === row.index) return
    // The new row splits a span, so that span's highest timestamp is an upper bound for both parts.
    this.#insert(at, row, at === 0 ? unknownTimestamp : this.cell(at - 1, 'maxTimestampMs'))
  }

  setMaxTimestamp(at: number, timestampMs: number): void {
    this.#cells[at * width + columns.maxTimestampMs] = timestampMs
    this.#maxTimestampMs = undefined
  }

  /** Merges spans until the rows are at least this far apart, and returns the number of rows that it has dropped. */
  thin(spacingBytes: number): number {
    if (spacingBytes <= this.#spacingBytes || this.isPatched) return 0
    this.#spacingBytes = spacingBytes
    const { length } = this
    this.length = 0
    for (let at = 0; at < length; at += 1) {
      if (this.#isTooClose(this.cell(at, 'position')))
        this.#raiseLast(this.cell(at, 'maxTimestampMs'))
      else {
        this.#cells.copyWithin(this.length * width, at * width, (at + 1) * width)
        this.length += 1
      }
    }
    if (this.length < length) this.#cells = this.#cells.slice(0, this.length * width)
    return length - this.length
  }

  #isTooClose(position: number): boolean {
    if (this.length === 0 || this.isPatched) return false
    return position - this.cell(this.length - 1, 'position') < this.#spacingBytes
  }

  #raiseLast(timestampMs: number): void {
    const at = this.length - 1
    if (at >= 0) this.setMaxTimestamp(at, Math.max(this.cell(at, 'maxTimestampMs'), timestampMs))
  }

  #insert(at: number, row: IndexRow, maxTimestampMs: number): void {
    if (this.length * width === this.#cells.length) {
      const larger = new Float64Array((this.length + 1 + (this.length >>> 3)) * width)
      larger.set(this.#cells)
      this.#cells = larger
    }
    const { index, position, appendTimeMs, offsetBefore } = row
    const { term, chain } = row.previous
    this.#cells.copyWithin((at + 1) * width, at * width, this.length * width)
    this.#cells.set(
      [index, position, appendTimeMs, offsetBefore, term, chain.high, chain.low],
      at * width,
    )
    this.length += 1
    this.setMaxTimestamp(at, maxTimestampMs)
  }
}
