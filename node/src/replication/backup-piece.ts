// Encodes and decodes the replies to `backup-read` and `backup-recent`. A reply has a small JSON head, followed by a
// piece of a state or by log entries in their disk format, which are not copied.
//
//   reply = length of the head uint32 | head | data

import { ChunkCursor, type Chunks, emptyChunks, viewOf } from '@quorate/protocol'
import { Mismatch, readJson, type Schema, s, type ValueOf } from '@quorate/protocol/private'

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

/** A reply has no data if the replica does not have what was requested. `start` and `commitIndex` then say why. */
export interface BackupPiece extends PieceHead {
  readonly data: Chunks
}

/**
 * The head of a reply to `backup-recent` has one row for each requested log: `commitIndex`, `endsSegment` and the size of
 * its data. The row is null if the node has no replica of the log.
 */
const recentHeadSchema = s.list(s.orNull(s.tuple(s.count, s.flag, s.count)))

/**
 * The entries of one log in a reply to `backup-recent`. It has no data if the first entry is not committed, is not in
 * memory, or does not fit into the reply.
 */
export type RecentPiece = Pick<BackupPiece, 'commitIndex' | 'endsSegment' | 'data'>

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const lengthBytes = 4

export function encodeBackupPiece(head: PieceHead, data: Chunks = emptyChunks): Chunks {
  return encodeReply(head, [data])
}

/** Returns undefined if the bytes are not a valid reply. The data is not verified. */
export function decodeBackupPiece(bytes: Chunks): BackupPiece | undefined {
  const cursor = new ChunkCursor(bytes)
  const head = takeHead(cursor, headSchema)
  return head && { ...head, data: cursor.take(cursor.remaining) }
}

/** A piece is undefined if the node has no replica of that log. */
export function encodeRecentPieces(pieces: readonly (RecentPiece | undefined)[]): Chunks {
  return encodeReply(pieces.map(rowOf), pieces.map(dataOf))
}

function rowOf(piece: RecentPiece | undefined): ValueOf<typeof recentHeadSchema>[number] {
  return piece ? [piece.commitIndex, piece.endsSegment === true, piece.data.byteLength] : null
}

function dataOf(piece: RecentPiece | undefined): Chunks {
  return piece?.data ?? emptyChunks
}

/** Returns undefined if the bytes are not a valid reply. The data is not verified. */
export function decodeRecentPieces(bytes: Chunks): (RecentPiece | undefined)[] | undefined {
  const cursor = new ChunkCursor(bytes)
  const head = takeHead(cursor, recentHeadSchema)
  const dataBytes = head?.reduce((sum, row) => sum + (row?.[2] ?? 0), 0)
  if (head === undefined || dataBytes !== cursor.remaining) return undefined
  return head.map((row) =>
    row ? { commitIndex: row[0], endsSegment: row[1], data: cursor.take(row[2]) } : undefined,
  )
}

function encodeReply(head: object, data: readonly Chunks[]): Chunks {
  const json = encoder.encode(JSON.stringify(head))
  const length = new Uint8Array(lengthBytes)
  viewOf(length).setUint32(0, json.byteLength)
  const pieces: Uint8Array[] = [length, json]
  let byteLength = lengthBytes + json.byteLength
  for (const each of data) {
    for (const piece of each.pieces) pieces.push(piece)
    byteLength += each.byteLength
  }
  return { pieces, byteLength }
}

function takeHead<Head>(cursor: ChunkCursor, schema: Schema<Head>): Head | undefined {
  if (cursor.remaining < lengthBytes) return undefined
  const headBytes = viewOf(cursor.takeJoined(lengthBytes)).getUint32(0)
  if (headBytes > cursor.remaining) return undefined
  const head = readJson(schema, decoder.decode(cursor.takeJoined(headBytes)))
  return head instanceof Mismatch ? undefined : head
}
