// Presents records that are spread over several pieces one at a time, each in contiguous bytes. Only a record that
// spans pieces is copied. Joining all pieces would allocate every byte a second time, and V8 starts a full garbage
// collection whenever the memory of buffers has grown by 64 MiB.
import { type Chunks, chunksOf, joinChunks } from '../bytes/chunks.ts'
import { VarintReader } from '../bytes/varint.ts'

/** The maximum size of the varint with which a record begins. Every record is longer than this. */
const lengthBytesMax = 5

export class RecordPieces {
  /** The pieces after those of `#reader`, in reverse order. Invariant: none is empty. */
  readonly #later: Uint8Array[]
  #reader = new VarintReader(new Uint8Array(0))

  constructor({ pieces }: Chunks) {
    // A socket's pieces are Buffers, whose `subarray` is slower than that of a plain Uint8Array.
    this.#later = pieces
      .filter(({ byteLength }) => byteLength > 0)
      .map(({ buffer, byteOffset, byteLength }) => new Uint8Array(buffer, byteOffset, byteLength))
      .reverse()
  }

  get isAtEnd(): boolean {
    return this.#reader.remaining === 0 && this.#later.length === 0
  }

  /**
   * Returns a reader that stands at the next record and holds all of it, unless the record is cut off. The caller
   * must read that record before the next call. Throws QUORATE_CORRUPT_BATCH if the record's length is malformed.
   */
  next(): VarintReader {
    if (this.#later.length === 0) return this.#reader
    if (this.#reader.remaining === 0) this.#reader = new VarintReader(this.#later.pop()!)
    const reader = this.#holding(lengthBytesMax)
    const from = reader.position
    const byteLength = reader.varint() + reader.position - from
    reader.position = from
    return this.#holding(byteLength)
  }

  /** Returns the reader, after extending it to `byteLength` unread bytes or as many as are left. */
  #holding(byteLength: number): VarintReader {
    const reader = this.#reader
    let missing = byteLength - reader.remaining
    if (missing <= 0) return reader
    const parts = [reader.take(reader.remaining)]
    while (missing > 0 && this.#later.length > 0) {
      const piece = this.#later.pop()!
      if (piece.byteLength > missing) this.#later.push(piece.subarray(missing))
      parts.push(piece.subarray(0, missing))
      missing -= piece.byteLength
    }
    this.#reader = new VarintReader(joinChunks(chunksOf(...parts)))
    return this.#reader
  }
}
