// Encodes and decodes the reply to `backup-read`. A reply has a small JSON head, followed by a piece of a state or by
// log entries in their disk format, which are not copied.
//
//   reply = length of the head uint32 | head | data

import { ChunkCursor, type Chunks, chunksOf, emptyChunks, viewOf } from '@quorate/protocol'
import { z } from 'zod'

const whole = z.int().min(0)
const point = z.object({
  index: whole,
  term: whole,
  chain: z.object({ high: z.int(), low: z.int() }),
})

const headSchema = z.object({
  /** The position just before the replica's first entry. */
  start: point.extend({ endOffset: whole, appendTimeMs: whole }),
  /** The last index that the replica knows to be committed and has applied. */
  commitIndex: whole,
  /** For `position`, the term and chain hash at the requested index. It is absent outside `start` to `commitIndex`. */
  point: point.optional(),
  /** For `state`, the size of the whole state. */
  stateBytes: whole.optional(),
  /** For `entries`, true if a segment ends with the last entry. */
  endsSegment: z.boolean().optional(),
})
export type PieceHead = z.infer<typeof headSchema>

/** A reply has no data if the replica does not have what was requested. `start` and `commitIndex` then say why. */
export interface BackupPiece extends PieceHead {
  readonly data: Chunks
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const lengthBytes = 4

export function encodeBackupPiece(head: PieceHead, data: Chunks = emptyChunks): Chunks {
  const json = encoder.encode(JSON.stringify(head))
  const length = new Uint8Array(lengthBytes)
  viewOf(length).setUint32(0, json.byteLength)
  return chunksOf(length, json, ...data.pieces)
}

/** Returns undefined if the bytes are not a valid reply. The data is not verified. */
export function decodeBackupPiece(bytes: Chunks): BackupPiece | undefined {
  const cursor = new ChunkCursor(bytes)
  if (cursor.remaining < lengthBytes) return undefined
  const headBytes = viewOf(cursor.takeJoined(lengthBytes)).getUint32(0)
  if (headBytes > cursor.remaining) return undefined
  try {
    const head = headSchema.parse(JSON.parse(decoder.decode(cursor.takeJoined(headBytes))))
    return { ...head, data: cursor.take(cursor.remaining) }
  } catch {
    return undefined
  }
}
