// Collects the pieces of a payload as they arrive. It keeps them by reference, but merges adjacent
// small pieces, so that a sender of single bytes cannot turn a megabyte into a million objects.

import type { Chunks } from './chunks.ts'
import { emptyChunks } from './chunks.ts'
import { shortList } from './short-list.ts'

/** Pieces smaller than this are merged by copying, which is cheaper than passing each one to every later write. */
export const smallPieceBytes: number = 512
const slabBytes = 4096

export class PieceGatherer {
  #pieces: Uint8Array[] = shortList()
  #byteLength = 0
  /** The buffer for merging small pieces. Invariant: if it is set, the last piece is its first `#slabUsed` bytes. */
  #slab: Uint8Array | undefined
  #slabUsed = 0

  get byteLength(): number {
    return this.#byteLength
  }

  add(piece: Uint8Array): void {
    this.#byteLength += piece.byteLength
    const small = piece.byteLength < smallPieceBytes && this.#pieces.length > 0
    if (small && this.#joinsLast(piece)) return
    this.#slab = undefined
    this.#pieces.push(piece)
  }

  #joinsLast(piece: Uint8Array): boolean {
    const last = this.#pieces.length - 1
    const previous = this.#pieces[last]!
    if (this.#slab === undefined) {
      if (previous.byteLength >= smallPieceBytes) return false
      this.#slab = new Uint8Array(slabBytes)
      this.#slab.set(previous)
      this.#slabUsed = previous.byteLength
    }
    const end = this.#slabUsed + piece.byteLength
    if (end > slabBytes) return false
    this.#slab.set(piece, this.#slabUsed)
    this.#slabUsed = end
    this.#pieces[last] = this.#slab.subarray(0, end)
    return true
  }

  /** Returns the collected bytes and resets the gatherer. */
  finish(): Chunks {
    if (this.#byteLength === 0) return emptyChunks
    const gathered = { pieces: this.#pieces, byteLength: this.#byteLength }
    this.#pieces = shortList()
    this.#byteLength = 0
    this.#slab = undefined
    return gathered
  }
}
