// Encodes and decodes the reply to `backup-read`. A reply has a small JSON head, followed by a piece of a state or by
// log entries in their disk format, which are not copied.
//
//   reply = length of the head uint32 | head | data

import { ChunkCursor, type Chunks, chunksOf, emptyChunks, viewOf } from '@quorate/protocol'
import { Mismatch, readJson, s, type ValueOf } from '@quorate/protocol/private'

const pointFields = {
  index: s.count,
  term: s.count,
  chain: s.inline({ high: s.integer, low: s.integer }),
}

const headSchema = s.inline({
  /** The position just before the replica's first entry. */
  start: s.inline({ ...pointFields, endOffset: s.count, appendTimeMs: s.count }),
  /** The last index that the replica knows to be committed and has applied. */
  commitIndex: s.count,
  /** For `position`, the term and chain hash at the requested index. It is absent outside `start` to `commitIndex`. */
  point: s.optionalOrUndefined(s.inline(pointFields)),
  /** For `state`, the size of the whole state. */
  stateBytes: s.optionalOrUndefined(s.count),
  /** For `entries`, true if a segment ends with the last entry. */
  endsSegment: s.optionalOrUndefined(s.flag),
})
export type PieceHead = ValueOf<typeof headSchema>

/**
 * A reply has no data if the replica does not have what was requested, and `start` and `commitIndex` then say why. The
 * reply to a read with `recentBytes` is also empty if its first entry is too large or is not in memory.
 */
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
  const head = readJson(headSchema, decoder.decode(cursor.takeJoined(headBytes)))
  return head instanceof Mismatch ? undefined : { ...head, data: cursor.take(cursor.remaining) }
}
