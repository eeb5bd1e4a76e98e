// Stores columns of integers in as few bits as their ranges need. Each column has a base and a width, and holds its
// values as distances from the base ("frame of reference" encoding). Neighbouring rows of a log have similar times and
// offsets, so most columns need only one or two bytes. key-page.ts keeps the numbers of its rows here.
import { invariant, outOfBounds } from '../../observe/invariants.ts'

export class PackedColumns {
  /** The smallest value that each column can hold. */
  readonly #bases: number[]
  /** The bits that each column takes per row. Invariant: `base <= value < base + 2 ** width` for all of its values. */
  readonly #widths: number[]
  /** The byte at which each column starts. */
  readonly #starts: number[]
  #bytes = new Uint8Array(0)
  #capacity: number
  #length = 0

  constructor(columns: number, capacity: number) {
    this.#bases = new Array<number>(columns).fill(0)
    this.#widths = new Array<number>(columns).fill(0)
    this.#starts = new Array<number>(columns).fill(0)
    this.#capacity = capacity
  }

  get byteLength(): number {
    return this.#bytes.byteLength
  }

  get(row: number, column: number): number {
    const width = this.#widths[column] ?? outOfBounds()
    const bit = 8 * (this.#starts[column] ?? outOfBounds()) + row * width
    return (this.#bases[column] ?? outOfBounds()) + readBits(this.#bytes, bit, width)
  }

  /** Appends a row, which must fit the capacity. Its values must be safe integers that are not negative. */
  push(values: ArrayLike<number>): void {
    invariant(this.#length < this.#capacity, 'packed columns have room for a row')
    for (let column = 0; column < values.length; column += 1) {
      const value = values[column] ?? outOfBounds()
      invariant(value >= 0 && Number.isSafeInteger(value), 'a packed value is a natural number')
      if (this.#length === 0) this.#bases[column] = value
      const distance = value - (this.#bases[column] ?? outOfBounds())
      const width = this.#widths[column] ?? outOfBounds()
      if (distance < 0 || distance >= (powersOfTwo[width] ?? outOfBounds()))
        this.#widen(column, value)
    }
    for (let column = 0; column < values.length; column += 1)
      this.#put(this.#length, column, values[column] ?? outOfBounds())
    this.#length += 1
  }

  /** Raises the capacity to this many rows. */
  grow(capacity: number): void {
    this.#capacity = capacity
    this.#reallocate(-1)
  }

  #put(row: number, column: number, value: number): void {
    const width = this.#widths[column] ?? outOfBounds()
    const bit = 8 * (this.#starts[column] ?? outOfBounds()) + row * width
    writeBits(this.#bytes, bit, width, value - (this.#bases[column] ?? outOfBounds()))
  }

  /** Doubles a column's range towards `value` until it fits. A column is therefore rewritten at most 53 times. */
  #widen(column: number, value: number): void {
    const bytes = this.#bytes
    const oldBase = this.#bases[column] ?? outOfBounds()
    const oldWidth = this.#widths[column] ?? outOfBounds()
    const oldBit = 8 * (this.#starts[column] ?? outOfBounds())
    let base = oldBase
    let width = oldWidth
    for (; value < base || value - base >= (powersOfTwo[width] ?? outOfBounds()); width += 1)
      if (value < base) base = Math.max(0, base - (powersOfTwo[width] ?? outOfBounds()))
    this.#bases[column] = base
    this.#widths[column] = width
    this.#reallocate(column)
    for (let row = 0; row < this.#length; row += 1)
      this.#put(row, column, oldBase + readBits(bytes, oldBit + row * oldWidth, oldWidth))
  }

  /** Moves the columns into a buffer that fits their widths and the capacity. The column `skipped` is left empty. */
  #reallocate(skipped: number): void {
    const old = this.#bytes
    const bytesOf = (rows: number, width: number): number => Math.ceil((rows * width) / 8)
    this.#bytes = new Uint8Array(
      this.#widths.reduce((sum, width) => sum + bytesOf(this.#capacity, width), 0),
    )
    let start = 0
    for (const [column, width] of this.#widths.entries()) {
      const from = this.#starts[column] ?? outOfBounds()
      if (column !== skipped && width > 0)
        this.#bytes.set(old.subarray(from, from + bytesOf(this.#length, width)), start)
      this.#starts[column] = start
      start += bytesOf(this.#capacity, width)
    }
  }
}

const powersOfTwo = Float64Array.from({ length: 55 }, (_, exponent) => 2 ** exponent)

// These two functions multiply and divide where a shift would do, because JavaScript shifts only 32 bits.

function readBits(bytes: Uint8Array, bit: number, width: number): number {
  let value = 0
  for (let done = 0; done < width;) {
    const shift = (bit + done) & 7
    const taken = Math.min(8 - shift, width - done)
    const byte = bytes[(bit + done) >>> 3] ?? outOfBounds()
    value += ((byte >>> shift) & ((1 << taken) - 1)) * (powersOfTwo[done] ?? outOfBounds())
    done += taken
  }
  return value
}

/** Writes `value` into bits that are still 0. */
function writeBits(bytes: Uint8Array, bit: number, width: number, value: number): void {
  for (let done = 0; done < width;) {
    const shift = (bit + done) & 7
    const at = (bit + done) >>> 3
    const part = (value / (powersOfTwo[done] ?? outOfBounds())) & 0xff
    bytes[at] = (bytes[at] ?? outOfBounds()) | (part << shift)
    done += 8 - shift
  }
}
