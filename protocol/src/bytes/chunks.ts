// `Chunks` is a sequence of bytes that is spread over several buffers. Records pass through the client, the node,
// the disk and the peers in this form, so they need not be copied: a buffer read from a socket is passed by
// reference until a vectored write sends or stores it.

import { shortList } from './short-list.ts'

/** Immutable list of byte pieces with their total length. */
export interface Chunks {
  readonly pieces: readonly Uint8Array[]
  readonly byteLength: number
}

export const emptyChunks: Chunks = { pieces: [], byteLength: 0 }

export function chunksOf(...pieces: Uint8Array[]): Chunks {
  let byteLength = 0
  for (const piece of pieces) byteLength += piece.byteLength
  return { pieces, byteLength }
}

/** Returns the bytes [start, end) as subarrays, without copying them. */
export function sliceChunks(
  chunks: Chunks,
  start: number,
  end: number = chunks.byteLength,
): Chunks {
  if (start < 0 || end > chunks.byteLength || start > end) {
    throw new RangeError(`slice ${start}..${end} of ${chunks.byteLength} bytes`)
  }
  const pieces = shortList<Uint8Array>()
  let position = 0
  for (const piece of chunks.pieces) {
    const from = Math.max(start - position, 0)
    const to = Math.min(end - position, piece.byteLength)
    if (from < to) {
      pieces.push(from === 0 && to === piece.byteLength ? piece : piece.subarray(from, to))
    }
    position += piece.byteLength
    if (position >= end) break
  }
  return { pieces, byteLength: end - start }
}

/**
 * Fills `target` with the bytes from `start` on, of which there must be enough. It creates no views, so it suits a header
 * of a few dozen bytes.
 */
export function copyHead(bytes: Chunks | Uint8Array, start: number, target: Uint8Array): void {
  if (bytes instanceof Uint8Array) {
    for (let at = 0; at < target.length; at++) target[at] = bytes[start + at]!
    return
  }
  let from = start
  for (let index = 0, filled = 0; filled < target.length; index++) {
    const piece = bytes.pieces[index]!
    const to = Math.min(piece.length, from + target.length - filled)
    for (let at = from; at < to; at++) target[filled++] = piece[at]!
    from = Math.max(from - piece.length, 0)
  }
}

/** Returns the bytes in one buffer, copying them if there are several pieces. Use it for small data. */
export function joinChunks(chunks: Chunks): Uint8Array {
  if (chunks.pieces.length === 1) return chunks.pieces[0]!
  const joined = new Uint8Array(chunks.byteLength)
  let position = 0
  for (const piece of chunks.pieces) {
    joined.set(piece, position)
    position += piece.byteLength
  }
  return joined
}
