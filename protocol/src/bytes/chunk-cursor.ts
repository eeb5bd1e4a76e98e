// Reads `Chunks` from front to back without joining them, in time linear in the number of pieces.
// Codecs take small fields as contiguous bytes, and payloads by reference.

import type { Chunks } from './chunks.ts'
import { emptyChunks, joinChunks } from './chunks.ts'
import { shortList } from './short-list.ts'

export class ChunkCursor {
  readonly #pieces: readonly Uint8Array[]
  /** Invariant: the next byte is `pieces[index][within]`, or nothing remains. */
  #index = 0
  #within = 0
  #remaining: number

  constructor(bytes: Chunks | Uint8Array) {
    this.#pieces = bytes instanceof Uint8Array ? [bytes] : bytes.pieces
    this.#remaining = bytes.byteLength
  }

  get remaining(): number {
    return this.#remaining
  }

  /** Returns the next bytes by reference. Throws RangeError if fewer remain. */
  take(byteLength: number): Chunks {
    if (byteLength < 0 || byteLength > this.#remaining) {
      throw new RangeError(`take ${byteLength} of ${this.#remaining} bytes`)
    }
    if (byteLength === 0) return emptyChunks
    this.#remaining -= byteLength
    const pieces = shortList<Uint8Array>()
    let wanted = byteLength
    while (wanted > 0) {
      const piece = this.#pieces[this.#index]!
      const end = Math.min(this.#within + wanted, piece.byteLength)
      if (end > this.#within) {
        const whole = this.#within === 0 && end === piece.byteLength
        pieces.push(whole ? piece : piece.subarray(this.#within, end))
      }
      wanted -= end - this.#within
      this.#within = end
      if (end === piece.byteLength) {
        this.#index += 1
        this.#within = 0
      }
    }
    return { pieces, byteLength }
  }

  /** Returns the next bytes in one buffer. They are copied only if they span several pieces. */
  takeJoined(byteLength: number): Uint8Array {
    const piece = this.#pieces[this.#index]
    const start = this.#within
    if (piece === undefined || byteLength <= 0 || start + byteLength >= piece.byteLength)
      return joinChunks(this.take(byteLength))
    this.#remaining -= byteLength
    this.#within += byteLength
    return piece.subarray(start, this.#within)
  }

  /** Like `takeJoined`, but does not advance the cursor. */
  peekJoined(byteLength: number): Uint8Array {
    const index = this.#index
    const within = this.#within
    const remaining = this.#remaining
    const bytes = this.takeJoined(byteLength)
    this.#index = index
    this.#within = within
    this.#remaining = remaining
    return bytes
  }
}
