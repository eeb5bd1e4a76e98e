// Writes and reads the integers and short strings of binary messages. The writer grows as needed.
// The reader throws QUORATE_INVALID_REQUEST on any read past the end. The codecs, such as
// api-codec.ts, define the layout of each message.

import { Buffer } from 'node:buffer'
import { QuorateError } from '../errors/error.ts'
import { allocate, joinHalves, viewOf, writeInt64, writeUint64 } from './bytes.ts'
import { type Chunks, joinChunks } from './chunks.ts'
import { readUtf8, utf8ByteLength, writeUtf8 } from './utf8.ts'

const maxStringBytes = 0xffff
const scratch = Buffer.alloc(16)

export class FieldWriter {
  #bytes: Uint8Array
  #view: DataView
  #position = 0

  /** `capacity` is the initial buffer size in bytes. The buffer is copied into a larger one if that is too small. */
  constructor(capacity: number) {
    this.#bytes = allocate(capacity)
    this.#view = viewOf(this.#bytes)
  }

  uint8(value: number): void {
    checkRange(value, 0xff)
    const start = this.#advance(1)
    this.#view.setUint8(start, value)
  }

  uint16(value: number): void {
    checkRange(value, 0xffff)
    const start = this.#advance(2)
    this.#view.setUint16(start, value)
  }

  uint32(value: number): void {
    checkRange(value, 0xffffffff)
    const start = this.#advance(4)
    this.#view.setUint32(start, value)
  }

  /** Writes a uint64. The value must be at most 2^53 - 1. */
  uint64(value: number): void {
    const start = this.#advance(8)
    writeUint64(this.#view, start, value)
  }

  /** Writes an int64. The value must be within ±(2^53 - 1). */
  int64(value: number): void {
    const start = this.#advance(8)
    writeInt64(this.#view, start, value)
  }

  string(text: string): void {
    const byteLength = utf8ByteLength(text)
    if (byteLength > maxStringBytes) {
      throw new QuorateError(
        'QUORATE_INVALID_ARGUMENT',
        `a string in a request can have at most ${maxStringBytes} bytes, not ${byteLength}`,
      )
    }
    this.uint16(byteLength)
    const start = this.#advance(byteLength)
    writeUtf8(this.#bytes, start, text)
  }

  bytes(bytes: Uint8Array): void {
    const start = this.#advance(bytes.byteLength)
    this.#bytes.set(bytes, start)
  }

  /** Writes 32 hexadecimal digits as 16 bytes. */
  hex128(digits: string): void {
    const start = this.#advance(16)
    if (digits.length !== 32 || scratch.write(digits, 'hex') !== 16)
      throw new RangeError(`no 32 hex digits: ${digits}`)
    this.#bytes.set(scratch, start)
  }

  /** Writes the number of items as a uint16, followed by the items. */
  list<Item>(items: readonly Item[], write: (fields: FieldWriter, item: Item) => void): void {
    this.uint16(items.length)
    for (const item of items) write(this, item)
  }

  /** The number of bytes written so far. */
  get byteLength(): number {
    return this.#position
  }

  /** Returns the written bytes without copying them. The writer must not be used afterwards. */
  finish(): Uint8Array {
    const bytes = this.#bytes
    return this.#position === bytes.length ? bytes : bytes.subarray(0, this.#position)
  }

  /** Reserves space and returns its position. It may replace `#bytes` and `#view`, so call it before reading them. */
  #advance(byteLength: number): number {
    const start = this.#position
    const end = start + byteLength
    if (end > this.#bytes.length) {
      const larger = allocate(Math.max(end, this.#bytes.byteLength * 2))
      larger.set(this.#bytes)
      this.#bytes = larger
      this.#view = viewOf(larger)
    }
    this.#position = end
    return start
  }
}

export class FieldReader {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  readonly #end: number
  #position = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
    this.#view = viewOf(bytes)
    this.#end = bytes.byteLength
  }

  static of(chunks: Chunks): FieldReader {
    return new FieldReader(joinChunks(chunks))
  }

  get remaining(): number {
    return this.#end - this.#position
  }

  uint8(): number {
    return this.#view.getUint8(this.#advance(1))
  }

  uint16(): number {
    return this.#view.getUint16(this.#advance(2))
  }

  uint32(): number {
    return this.#view.getUint32(this.#advance(4))
  }

  uint64(): number {
    const start = this.#advance(8)
    return safeInteger(this.#view.getUint32(start), this.#view.getUint32(start + 4))
  }

  int64(): number {
    const start = this.#advance(8)
    return safeInteger(this.#view.getInt32(start), this.#view.getUint32(start + 4))
  }

  string(): string {
    const byteLength = this.uint16()
    const start = this.#advance(byteLength)
    return readUtf8(this.#bytes, start, start + byteLength)
  }

  /** Returns the next bytes without copying them. */
  bytes(byteLength: number): Uint8Array {
    const start = this.#advance(byteLength)
    return this.#bytes.subarray(start, start + byteLength)
  }

  hex128(): string {
    const start = this.#advance(16)
    for (let at = 0; at < 16; at += 1) scratch[at] = this.#bytes[start + at]!
    return scratch.toString('hex')
  }

  list<Item>(read: (fields: FieldReader) => Item, max = 0xffff): Item[] {
    const count = this.uint16()
    if (count > max)
      throw new QuorateError('QUORATE_INVALID_REQUEST', `a list of ${count}, at most ${max}`)
    const items: Item[] = []
    while (items.length < count) items.push(read(this))
    return items
  }

  #advance(byteLength: number): number {
    const start = this.#position
    if (byteLength > this.remaining) {
      throw new QuorateError('QUORATE_INVALID_REQUEST', 'message is cut off')
    }
    this.#position = start + byteLength
    return start
  }
}

/** Joins the halves of a 64-bit integer, and throws if a Number cannot hold it exactly. */
function safeInteger(upper: number, lower: number): number {
  const value = joinHalves(upper, lower)
  if (Number.isSafeInteger(value)) return value
  throw new QuorateError('QUORATE_INVALID_REQUEST', 'integer above 2^53 - 1')
}

/** Throws for a value out of range, which DataView would silently wrap around. */
function checkRange(value: number, max: number): void {
  if (!Number.isInteger(value) || value < 0 || value > max) {
    throw new RangeError(`field of ${value}, at most ${max}`)
  }
}
