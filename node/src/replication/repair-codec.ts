// Encodes the reply with which a peer helps to fill a hole in a log: entries in their disk format, each with
// header and payload. Decoding checks only the structure. repair-driver.ts verifies the content and the hash
// chain.

import {
  ChunkCursor,
  type Chunks,
  chunksOf,
  joinChunks,
  readUint64,
  viewOf,
  writeUint64,
} from '@quorate/protocol'
import { decodeEntryHeader, entryHeaderBytes, entryOf } from '../storage/log/entry-format.ts'
import { EntryType, type LogEntry, type ShardKey } from '../storage/log/log-entry.ts'

export interface EntriesWanted {
  readonly group: ShardKey
  readonly fromIndex: number
  /** The index of the last requested entry. The reply may end earlier. */
  readonly lastIndex: number
}

/** A peer's reply to a request for log entries. */
export interface EntriesFound {
  /** Consecutive entries that start at the first requested index. The list may be empty. */
  readonly entries: readonly LogEntry[]
  /**
   * The index up to which the peer has deleted its log, or 0 if it has deleted none of the requested entries. The
   * deletion was ordered by a committed entry, so the requester can safely delete the same range. Repairing with a
   * snapshot would be unsafe, because it replaces the requester's whole log, including later entries that it has
   * acknowledged.
   */
  readonly retiredThrough: number
}

const retiredBytes = 8

/**
 * Encodes a reply that contains only `retiredThrough`. The reply is shorter than any entry, so an older version
 * reads it as having no entries.
 */
export function encodeRetired(throughIndex: number): Chunks {
  const bytes = new Uint8Array(retiredBytes)
  writeUint64(viewOf(bytes), 0, throughIndex)
  return chunksOf(bytes)
}

/** Returns undefined if the bytes are not a valid reply. */
export function decodeFound(bytes: Chunks): EntriesFound | undefined {
  if (bytes.byteLength === retiredBytes) {
    const view = viewOf(joinChunks(bytes))
    const isSafe = view.getUint32(0) <= Math.floor(Number.MAX_SAFE_INTEGER / 2 ** 32)
    return isSafe ? { entries: [], retiredThrough: readUint64(view, 0) } : undefined
  }
  const entries = decodeEntries(bytes)
  return entries === undefined ? undefined : { entries, retiredThrough: 0 }
}

/** Returns undefined if the bytes are not a valid sequence of entries. */
export function decodeEntries(bytes: Chunks): readonly LogEntry[] | undefined {
  const cursor = new ChunkCursor(bytes)
  const entries: LogEntry[] = []
  while (cursor.remaining > 0) {
    if (cursor.remaining < entryHeaderBytes) return undefined
    const header = decodeEntryHeader(viewOf(cursor.takeJoined(entryHeaderBytes)), 0)
    if (header === undefined || !knownTypes.has(header.type)) return undefined
    if (header.payloadBytes > cursor.remaining) return undefined
    entries.push(entryOf(header, cursor.take(header.payloadBytes)))
  }
  return entries
}

const knownTypes: ReadonlySet<number> = new Set(Object.values(EntryType))
