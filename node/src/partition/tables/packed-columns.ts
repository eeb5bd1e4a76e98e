// Stores columns of integers in as few bits as their ranges need. Each column has a base and a width, and holds its
// values as distances from the base ("frame of reference" encoding). Neighbouring rows of a log have similar times and
// offsets, so most columns need only one or two bytes. key-page.ts keeps the numbers of its rows here.
import { invariant, outOfBounds } from '../../observe/invariants.ts'

interface PackedColumn {
  /** The smallest value that the column can hold. */
  base: number
  /** The bits that the column takes per row. Invariant: `base <= value < base + 2 ** width` for all of its values. */
  width: number
  /** The byte at which the column starts. */
  start: number
}

export class PackedColumns {
  readonly #columns: readonly PackedColumn[]
  #bytes = new Uint8Array(0)
  #capacity: number
  #length = 0

  constructor(columns: number, capacity: number) {
    this.#columns = Array.from({ length: columns }, () => ({ base: 0, width: 0, start: 0 }))
    this.#capacity = capacity
  }

  get byteLength(): number {
    return this.#bytes.byteLength
  }

  get(row: number, column: number): number {
    const { base, width, start } = this.#columns[column] ?? outOfBounds()
    return base + readBits(this.#bytes, 8 * start + row * width, width)
  }

  /** Appends a row, which must fit the capacity. Its values must be safe integers that are not negative. */
  push(values: ArrayLike<number>): void {
    invariant(this.#length < this.#capacity, 'packed columns have room for a row')
    for (let at = 0; at < values.length; at += 1) {
      const column = this.#columns[at] ?? outOfBounds()
      const value = values[at] ?? outOfBounds()
      invariant(value >= 0 && Number.isSafeInteger(value), 'a packed value is a natural number')
      if (this.#length === 0) column.base = value
      if (!fits(column, value)) this.#widen(column, value)
    }
    for (let at = 0; at < values.length; at += 1)
      this.#put(this.#length, this.#columns[at] ?? outOfBounds(), values[at] ?? outOfBounds())
    this.#length += 1
  }

  /** Raises the capacity to this many rows. */
  grow(capacity: number): void {
    this.#capacity = capacity
    this.#reallocate()
  }

  #put(row: number, { base, width, start }: PackedColumn, value: number): void {
    writeBits(this.#bytes, 8 * start + row * width, width, value - base)
  }

  /** Doubles a column's range towards `value` until it fits. A column is therefore rewritten at most 53 times. */
  #widen(column: PackedColumn, value: number): void {
    const bytes = this.#bytes
    const { base, width, start } = column
    for (; !fits(column, value); column.width += 1)
      if (value < column.base) column.base = Math.max(0, column.base - powerOfTwo(column.width))
    this.#reallocate(column)
    for (let row = 0; row < this.#length; row += 1)
      this.#put(row, column, base + readBits(bytes, 8 * start + row * width, width))
  }

  /** Moves the columns into a buffer that fits their widths and the capacity. The column `skipped` is left empty. */
  #reallocate(skipped?: PackedColumn): void {
    const old = this.#bytes
    const bytesOf = (rows: number, width: number): number => Math.ceil((rows * width) / 8)
    this.#bytes = new Uint8Array(
      this.#columns.reduce((sum, { width }) => sum + bytesOf(this.#capacity, width), 0),
    )
    let start = 0
    for (const column of this.#columns) {
      const { width, start: from } = column
      if (column !== skipped && width > 0)
        this.#bytes.set(old.subarray(from, from + bytesOf(this.#length, width)), start)
      column.start = start
      start += bytesOf(this.#capacity, width)
    }
  }
}

const powersOfTwo = Float64Array.from({ length: 55 }, (_, exponent) => 2 ** exponent)

function powerOfTwo(exponent: number): number {
  return powersOfTwo[exponent] ?? outOfBounds()
}

function fits({ base, width }: PackedColumn, value: number): boolean {
  return value >= base && value - base < powerOfTwo(width)
}

// These two functions multiply and divide where a shift would do, because JavaScript shifts only 32 bits.

function readBits(bytes: Uint8Array, bit: number, width: number): number {
  let value = 0
  for (let done = 0; done < width; ) {
    const shift = (bit + done) & 7
    const taken = Math.min(8 - shift, width - done)
    const byte = bytes[(bit + done) >>> 3] ?? outOfBounds()
    value += ((byte >>> shift) & ((1 << taken) - 1)) * powerOfTwo(done)
    done += taken
  }
  return value
}

/** Writes `value` into bits that are still 0. */
function writeBits(bytes: Uint8Array, bit: number, width: number, value: number): void {
  for (let done = 0; done < width; ) {
    const shift = (bit + done) & 7
    const at = (bit + done) >>> 3
    bytes[at] = (bytes[at] ?? outOfBounds()) | (((value / powerOfTwo(done)) & 0xff) << shift)
    done += 8 - shift
  }
}
