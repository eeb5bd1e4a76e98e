// An endless sequence of bytes that are zero until they are written. Zeros after the last other byte
// need no memory. A WAL file is created full of zeros and most runs use little of it, so storing and
// copying those zeros would be a large part of the simulated disk's work.

const zeros = new Uint8Array(64 * 1024)

export class SparseBytes {
  /** The start of the sequence. All later bytes are zero. */
  #stored: Uint8Array

  /** Creates a sequence that starts with a copy of `start`. */
  constructor(start?: Uint8Array) {
    this.#stored = start === undefined ? new Uint8Array(0) : new Uint8Array(start)
  }

  /** Fills `into` with the bytes from `position` on. */
  read(into: Uint8Array, position: number): void {
    const stored = this.#stored.subarray(position, position + into.length)
    into.set(stored)
    if (stored.length < into.length) into.fill(0, stored.length)
  }

  /** Returns a copy of a range. */
  slice(from: number, to: number): Uint8Array {
    const bytes = new Uint8Array(to - from)
    bytes.set(this.#stored.subarray(from, to))
    return bytes
  }

  /** Returns a range for the caller to change. It is valid until the next call that writes. */
  view(from: number, to: number): Uint8Array {
    this.#grow(to)
    return this.#stored.subarray(from, to)
  }

  write(bytes: Uint8Array, position: number): void {
    if (position >= this.#stored.byteLength && isZero(bytes)) return
    this.#grow(position + bytes.byteLength)
    this.#stored.set(bytes, position)
  }

  /** Makes a range equal to the same range of `source`. */
  copyFrom(source: SparseBytes, from: number, to: number): void {
    const stored = source.#stored.subarray(from, to)
    this.write(stored, from)
    if (from + stored.byteLength < to) this.#stored.fill(0, from + stored.byteLength, to)
  }

  /** Sets all bytes from `position` on to zero. */
  clearFrom(position: number): void {
    this.#stored.fill(0, position)
  }

  clone(): SparseBytes {
    return new SparseBytes(this.#stored)
  }

  #grow(length: number): void {
    if (this.#stored.byteLength >= length) return
    const larger = new Uint8Array(Math.max(length, this.#stored.byteLength * 2))
    larger.set(this.#stored)
    this.#stored = larger
  }
}

function isZero(bytes: Uint8Array): boolean {
  for (let from = 0; from < bytes.byteLength; from += zeros.byteLength) {
    const piece = bytes.subarray(from, from + zeros.byteLength)
    if (Buffer.compare(piece, zeros.subarray(0, piece.byteLength)) !== 0) return false
  }
  return true
}
