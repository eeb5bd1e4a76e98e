// Prepares a list of byte pieces for one vectored write. Adjacent small pieces are copied together
// into a slab, large ones are passed by reference, and the list is kept short enough for one system
// call. The WAL (wal-batch.ts) and the segment writer use it.

import { shortList } from '@quorate/protocol/private'
import { required } from '../../observe/invariants.ts'

/**
 * Pieces below this size are copied into a shared buffer, which costs less than adding another
 * buffer to the vectored write.
 */
const copyBelowBytes = 512

/** The maximum number of pieces in one write. The kernel accepts at most 1,024 buffers in one writev. */
const piecesMax = 1_000

const slabBytes = 64 * 1024

/**
 * Collects the pieces of one vectored write, in order. Small pieces are copied into buffers (slabs)
 * that are reused after `reset`, so `pieces` must not be read once the write has completed.
 */
export class Gatherer {
  pieces: Uint8Array[] = []
  byteLength = 0
  readonly #slabs: Uint8Array[] = []
  #slab: Uint8Array
  #slabIndex = 0
  /** The end of the used part of the slab. Bytes from `#openFrom` on are not yet in `pieces`. */
  #used = 0
  #openFrom = 0

  /** A gatherer that is often used for only a few bytes should begin with a smaller slab. */
  constructor(firstSlabBytes: number = slabBytes) {
    this.#slab = new Uint8Array(firstSlabBytes)
    this.#slabs.push(this.#slab)
  }

  /** Returns true if this many more pieces still fit into one write. */
  hasRoomFor(pieces: number): boolean {
    return this.pieces.length + pieces + 1 < piecesMax
  }

  add(piece: Uint8Array): void {
    const { byteLength } = piece
    if (byteLength === 0) return
    if (byteLength < copyBelowBytes) {
      const from = this.#claim(byteLength)
      this.#slab.set(piece, from)
      return
    }
    this.#closeOpen()
    this.pieces.push(piece)
    this.byteLength += byteLength
  }

  /** Appends `byteLength` bytes of slab space, which the caller must fill immediately. */
  reserve(byteLength: number): Uint8Array {
    const from = this.#claim(byteLength)
    return this.#slab.subarray(from, from + byteLength)
  }

  /** Appends slab space, and returns its position in `#slab`, which may be another slab than before. */
  #claim(byteLength: number): number {
    if (this.#used + byteLength > this.#slab.byteLength) this.#nextSlab(byteLength)
    this.#used += byteLength
    this.byteLength += byteLength
    return this.#used - byteLength
  }

  /** Returns the finished list. Nothing may be added until `reset` is called. */
  finish(): readonly Uint8Array[] {
    this.#closeOpen()
    return this.pieces
  }

  reset(): void {
    this.pieces = shortList()
    this.byteLength = 0
    this.#slabIndex = 0
    this.#slab = required(this.#slabs[0], 'a gatherer keeps its first slab')
    this.#used = 0
    this.#openFrom = 0
  }

  #closeOpen(): void {
    if (this.#used === this.#openFrom) return
    this.pieces.push(this.#slab.subarray(this.#openFrom, this.#used))
    this.#openFrom = this.#used
  }

  #nextSlab(byteLength: number): void {
    this.#closeOpen()
    this.#slabIndex += 1
    let next = this.#slabs[this.#slabIndex]
    if (next === undefined || next.byteLength < byteLength) {
      next = new Uint8Array(Math.max(slabBytes, byteLength))
      this.#slabs[this.#slabIndex] = next
    }
    this.#slab = next
    this.#used = 0
    this.#openFrom = 0
  }
}

/** Returns at most `piecesMax` pieces, copying adjacent ones together if there are too many. */
export function fewEnough(pieces: readonly Uint8Array[]): readonly Uint8Array[] {
  if (pieces.length <= piecesMax) return pieces
  const perPiece = Math.ceil(pieces.length / piecesMax)
  const merged: Uint8Array[] = []
  for (let from = 0; from < pieces.length; from += perPiece) {
    merged.push(join(pieces.slice(from, from + perPiece)))
  }
  return merged
}

export function sizeOfPieces(pieces: readonly Uint8Array[]): number {
  let byteLength = 0
  for (const piece of pieces) byteLength += piece.byteLength
  return byteLength
}

function join(pieces: readonly Uint8Array[]): Uint8Array {
  const [first] = pieces
  if (first !== undefined && pieces.length === 1) return first
  const joined = new Uint8Array(sizeOfPieces(pieces))
  let position = 0
  for (const piece of pieces) {
    joined.set(piece, position)
    position += piece.byteLength
  }
  return joined
}
