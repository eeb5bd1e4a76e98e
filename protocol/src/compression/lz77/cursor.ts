// The part of decoding that snappy and LZ4 share. Both formats are a series of literals, which are copied from the
// input, and matches, which repeat earlier output. The cursor does all bounds checks for snappy.ts and lz4.ts.

/** A decoder yields after it has read and written this many bytes in total. One such step takes about a millisecond. */
const stepBytes = 256 * 1024
/** Up to this length, copying in a loop is faster than a call into native code. */
const loopCopyBytesMax = 32

/** A decoder's run over its input. It yields wherever its caller may let the event loop run. */
export type DecoderSteps<Result = void> = Generator<void, Result, void>

/** Returns true for the first four bytes of a frame that decoders pass over. LZ4 and zstd define it alike. */
export function isSkippableMagic(magic: number): boolean {
  return magic >>> 4 === 0x184d_2a5
}

export class Lz77Cursor {
  /** The position of the next input byte. Invariant: `position <= end`. */
  position = 0
  /** The input position at which reading must stop: the end of the current block or, outside a block, of the input. */
  end: number
  /** The number of bytes of output so far. */
  written = 0
  /** The first byte of output that a match may repeat. */
  windowStart = 0
  readonly #input: Uint8Array
  readonly #output: Uint8Array | undefined
  readonly #bytesMax: number
  /** The value that `written` must not exceed in the current block. */
  #writtenMax = 0
  #pauseAt = stepBytes

  /** Without `output`, the cursor only validates the input and measures the result. */
  constructor(input: Uint8Array, bytesMax: number, output?: Uint8Array) {
    this.#input = input
    this.#output = output
    this.#bytesMax = bytesMax
    this.end = input.length
  }

  get remaining(): number {
    return this.end - this.position
  }

  /** Returns true if the decoder has processed another `stepBytes` and should yield. The next step then begins. */
  endsStep(): boolean {
    if (this.position + this.written < this.#pauseAt) return false
    this.#pauseAt = this.position + this.written + stepBytes
    return true
  }

  /** Restricts reading to the next `inputBytes`, until `leaveBlock` is called. */
  enterBlock(inputBytes: number): void {
    this.#need(inputBytes)
    this.end = this.position + inputBytes
  }

  leaveBlock(): void {
    this.end = this.#input.length
  }

  /** Lets the current block write at most `outputBytes`. */
  allow(outputBytes: number): void {
    this.#writtenMax = Math.min(this.written + outputBytes, this.#bytesMax)
  }

  startsWith(bytes: readonly number[]): boolean {
    return bytes.every((byte, at) => this.#input[this.position + at] === byte)
  }

  skip(length: number): void {
    this.#need(length)
    this.position += length
  }

  byte(): number {
    this.#need(1)
    return this.#input[this.position++]!
  }

  /** Reads an unsigned integer of up to four bytes. */
  littleEndian(length: number): number {
    let value = 0
    for (let at = 0; at < length; at += 1) value |= this.byte() << (8 * at)
    return value >>> 0
  }

  literal(length: number): void {
    const from = this.position
    this.skip(length)
    const to = this.#reserve(length)
    const input = this.#input
    const output = this.#output
    if (output === undefined) return
    if (length > loopCopyBytesMax) output.set(input.subarray(from, from + length), to)
    else for (let at = 0; at < length; at += 1) output[to + at] = input[from + at]!
  }

  /**
   * Appends `length` bytes, copied from `distance` bytes back in the output. If `length` exceeds `distance`, those last
   * `distance` bytes are repeated as a pattern.
   */
  match(distance: number, length: number): void {
    const from = this.written - distance
    if (distance === 0 || from < this.windowStart)
      throw new RangeError(`a match has the invalid distance ${distance}`)
    const to = this.#reserve(length)
    const output = this.#output
    if (output === undefined) return
    if (length <= loopCopyBytesMax) {
      for (let at = 0; at < length; at += 1) output[to + at] = output[from + at]!
      return
    }
    // Copy in rounds, because the match may overlap its own output. Each round copies only bytes that are already
    // written, so it can copy twice as many as the round before.
    for (let done = 0; done < length; done += distance + done)
      output.copyWithin(to + done, from, from + Math.min(distance + done, length - done))
  }

  #need(length: number): void {
    if (length > this.remaining) throw new RangeError('the data ends early')
  }

  /** Adds `length` bytes to the output, and returns the position of the first. */
  #reserve(length: number): number {
    const to = this.written
    this.written += length
    if (this.written <= this.#writtenMax) return to
    if (this.written <= this.#bytesMax) throw new RangeError('a block is longer than it says')
    throw new RangeError(`the result has more than ${this.#bytesMax} bytes`)
  }
}
