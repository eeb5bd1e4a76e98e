// Splits a compound entry into its three sections: record batches that consumers can read, held
// batches, and changes to held batches. Readable batches come first and have the same form as in a
// records entry, so a fetch is still a slice of the stored bytes. partition/parts/held-change.ts
// explains the changes. Numbers are big-endian:
//
//   compound = *batch(readable) *batch(held) *change readable-bytes:uint32 held-bytes:uint32
import { type Chunks, emptyChunks, FieldReader, sliceChunks, splitBatches } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import { EntryType, type LogEntry } from './log-entry.ts'

export const trailerBytes = 8

export interface CompoundSections {
  readonly readable: Chunks
  readonly held: Chunks
  readonly changes: Chunks
}

type Content = Pick<LogEntry, 'type' | 'payload'>

/**
 * Splits the payload of a compound entry into its three sections. Returns undefined if the lengths
 * in its trailer are inconsistent, which never happens for a verified entry.
 */
export function sectionsOf(payload: Chunks): CompoundSections | undefined {
  const end = payload.byteLength - trailerBytes
  if (end < 0) return undefined
  const trailer = FieldReader.of(sliceChunks(payload, end))
  const heldFrom = trailer.uint32()
  const changesFrom = heldFrom + trailer.uint32()
  if (changesFrom > end) return undefined
  return {
    readable: sliceChunks(payload, 0, heldFrom),
    held: sliceChunks(payload, heldFrom, changesFrom),
    changes: sliceChunks(payload, changesFrom, end),
  }
}

/** Returns an entry's record batches that consumers can read (not the held ones), concatenated. */
export function readableOf({ type, payload }: Content): Chunks {
  if (type === EntryType.records) return payload
  if (type !== EntryType.compound) return emptyChunks
  return required(sectionsOf(payload), 'an entry is verified before it is read').readable
}

export type ReadableBatch = Pick<LogEntry, 'baseOffset' | 'nextOffset' | 'payload'>

/** Returns an entry's record batches that consumers can read (not the held ones), as a list. */
export function batchesOf(entry: Content): ReadableBatch[] {
  return splitBatches(readableOf(entry)).map(
    ({ header: { baseOffset, lastOffsetDelta }, bytes }) => {
      return { baseOffset, nextOffset: baseOffset + lastOffsetDelta + 1, payload: bytes }
    },
  )
}

export interface StoredBatch extends ReadableBatch {
  readonly appendTimeMs: number
}

/** Returns the readable batches of entries, starting with the one that has the offset. */
export function storedBatchesOf(entries: readonly LogEntry[], offset: number): StoredBatch[] {
  const batches: StoredBatch[] = []
  for (const entry of entries) {
    // A records entry is one batch and knows its offsets, so its header need not be parsed.
    const inEntry = entry.type === EntryType.records ? [entry] : batchesOf(entry)
    const { appendTimeMs } = entry
    for (const { baseOffset, nextOffset, payload } of inEntry)
      if (nextOffset > offset) batches.push({ baseOffset, nextOffset, payload, appendTimeMs })
  }
  return batches
}
