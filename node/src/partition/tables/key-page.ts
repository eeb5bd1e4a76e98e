// A page of key-table.ts, which holds up to 1,024 idempotency keys with their first sends outside the heap. A row takes
// 36 bytes for its two hashes and its link in the index, and a few more for its packed numbers. Nothing is rounded or
// shortened, so a page gives back exactly what was stored. Rows are only appended and marked as deleted, which lets a
// checkpoint read a page while the table goes on changing.
import { Buffer } from 'node:buffer'
import type { FieldReader, FieldWriter } from '@quorate/protocol'
import { outOfBounds } from '../../observe/invariants.ts'
import { PackedColumns } from './packed-columns.ts'

/** The first send with an idempotency key. */
export interface KeyedSend {
  /** The hash of the record's key and value, as 32 hexadecimal digits. */
  readonly payload: string
  /** When the key's idempotency window began, in log time without clock jumps. */
  readonly timeMs: number
  readonly offset: number
  /** The number of the delayed record, or 0 if the send had no delay. */
  readonly number: number
  readonly dueMs: number
}

export const slotBits = 10
export const pageRows: number = 1 << slotBits
/** The 32-bit words of one row: four of the key's hash, four of the payload's hash, and the link. */
export const rowWords = 9
export const linkWord = 8

const Column = { order: 0, time: 1, offset: 2, number: 3, due: 4 } as const
const columnCount = 5
/** The due time is stored as its distance from `timeMs`, which is usually tiny. The bias keeps that distance positive. */
const dueBias = 2 ** 52

const hexBytes = Buffer.alloc(16)
const columnValues = new Float64Array(columnCount)

/** One row outside a page. A table reuses a single instance, so that loading or moving a row allocates nothing. */
export class LooseRow {
  /** The key's hash and then the payload's, as big-endian words. */
  readonly hashes: Int32Array = new Int32Array(8)
  timeMs = 0
  offset = 0
  number = 0
  dueMs = 0

  setKey(key: string): void {
    this.#setHash(0, key)
  }

  setSend({ payload, timeMs, offset, number, dueMs }: KeyedSend): void {
    this.#setHash(4, payload)
    this.timeMs = timeMs
    this.offset = offset
    this.number = number
    this.dueMs = dueMs
  }

  get key(): string {
    return this.#hash(0)
  }

  get value(): KeyedSend {
    const { timeMs, offset, number, dueMs } = this
    return { payload: this.#hash(4), timeMs, offset, number, dueMs }
  }

  /** True if a page can hold the row's numbers. Its times must lie within the first 140,000 years. */
  get isPackable(): boolean {
    const { timeMs, offset, dueMs } = this
    const isTime = timeMs >= 0 && timeMs < dueBias && dueMs < dueBias
    return isTime && offset >= -1 && offset < Number.MAX_SAFE_INTEGER
  }

  /** Reads the 64 bytes that a checkpoint has for the row. */
  read(fields: FieldReader): void {
    for (let word = 0; word < 8; word += 1) this.hashes[word] = fields.uint32()
    this.timeMs = fields.uint64()
    this.offset = fields.int64()
    this.number = fields.uint64()
    this.dueMs = fields.uint64()
  }

  write(fields: FieldWriter): void {
    for (let word = 0; word < 8; word += 1)
      fields.uint32((this.hashes[word] ?? outOfBounds()) >>> 0)
    fields.uint64(this.timeMs)
    fields.int64(this.offset)
    fields.uint64(this.number)
    fields.uint64(this.dueMs)
  }

  #setHash(first: number, digits: string): void {
    if (digits.length !== 32 || hexBytes.write(digits, 'hex') !== 16)
      throw new RangeError(`a hash has 32 hexadecimal digits, but this is ${digits}`)
    for (let word = 0; word < 4; word += 1)
      this.hashes[first + word] = hexBytes.readInt32BE(4 * word)
  }

  #hash(first: number): string {
    for (let word = 0; word < 4; word += 1)
      hexBytes.writeInt32BE(this.hashes[first + word] ?? outOfBounds(), 4 * word)
    return hexBytes.toString('hex')
  }
}

export class KeyPage {
  /** The number by which the index refers to this page. It is at least 1. */
  readonly id: number
  /**
   * The rows' words. The link of a live row belongs to key-index.ts, and is not negative. The link of the n-th row that
   * was deleted from this page is −n.
   */
  words: Int32Array
  /** The number of rows, including deleted ones. */
  length = 0
  deleted = 0
  readonly #numbers: PackedColumns
  /** True if each row's order is its `number`, which then need not be stored twice. */
  readonly #isOrderedByNumber: boolean

  constructor(id: number, capacity: number, isOrderedByNumber: boolean) {
    this.id = id
    this.words = new Int32Array(capacity * rowWords)
    this.#numbers = new PackedColumns(columnCount, capacity)
    this.#isOrderedByNumber = isOrderedByNumber
  }

  get live(): number {
    return this.length - this.deleted
  }
  get capacity(): number {
    return this.words.length / rowWords
  }
  get allocatedBytes(): number {
    return this.words.byteLength + this.#numbers.byteLength
  }

  grow(capacity: number): void {
    const words = new Int32Array(capacity * rowWords)
    words.set(this.words)
    this.words = words
    this.#numbers.grow(capacity)
  }

  /** Appends a row and returns its slot. `order` must be above that of all earlier rows, and must not be negative. */
  append(row: LooseRow, order: number): number {
    const slot = this.length
    columnValues[Column.order] = order - slot
    columnValues[Column.time] = row.timeMs
    columnValues[Column.offset] = row.offset + 1
    columnValues[Column.number] = this.#isOrderedByNumber ? 0 : row.number
    columnValues[Column.due] = row.dueMs - row.timeMs + dueBias
    this.#numbers.push(columnValues)
    this.words.set(row.hashes, slot * rowWords)
    this.length += 1
    return slot
  }

  /** Copies a row into `row`, and returns that. */
  load(slot: number, row: LooseRow): LooseRow {
    const numbers = this.#numbers
    for (let word = 0; word < 8; word += 1)
      row.hashes[word] = this.words[slot * rowWords + word] ?? outOfBounds()
    row.timeMs = this.timeMsAt(slot)
    row.offset = numbers.get(slot, Column.offset) - 1
    row.number = this.#isOrderedByNumber ? this.orderAt(slot) : numbers.get(slot, Column.number)
    row.dueMs = numbers.get(slot, Column.due) - dueBias + row.timeMs
    return row
  }

  orderAt(slot: number): number {
    return this.#numbers.get(slot, Column.order) + slot
  }

  timeMsAt(slot: number): number {
    return this.#numbers.get(slot, Column.time)
  }

  /** Marks a live row as deleted. The caller must have removed it from the index. */
  delete(slot: number): void {
    this.deleted += 1
    this.words[slot * rowWords + linkWord] = -this.deleted
  }

  /** Returns whether the row was live when the page had this many deleted rows. By default, that is now. */
  isLive(slot: number, deleted: number = this.deleted): boolean {
    const link = this.words[slot * rowWords + linkWord] ?? outOfBounds()
    return link >= 0 || -link > deleted
  }

  /** Returns the first slot, live or not, whose order is at least `order`. It returns `length` if there is none. */
  slotFrom(order: number): number {
    let low = 0
    let high = this.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.orderAt(middle) >= order) high = middle
      else low = middle + 1
    }
    return low
  }
}
