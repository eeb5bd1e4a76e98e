// Encodes the payload of a restore entry, which marks where the log of a backup ends and that of a restored cluster
// begins. ../restore/restore-entries.ts writes it, and each part of the state applies the fields that concern it. The
// payload is JSON, because the entry is rare.

import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import { Mismatch, readJson, s, type ValueOf } from '@quorate/protocol/private'

const movedSchema = s.strict({
  groupId: s.count,
  /** The new value of `Cursor.moved`. */
  count: s.count,
  /** Where the group starts if its cursor did not survive. */
  startOffset: s.count,
})
export interface MovedCount extends ValueOf<typeof movedSchema> {}

const restoreSchema = s.strict({
  /** The offset of the next record. The offsets between the previous end of the log and this one form a gap. */
  offset: s.count,
  /** The number of the next delayed record. */
  delayedNumber: s.count,
  /** The time between the backup and the restore. It counts as a jump of the wall clock, so that nothing expires. */
  calendarJumpMs: s.count,
  /** The corrections that make the cursors of a salvaged backup agree with their dead-letter queues. */
  moved: s.list(movedSchema),
})
export interface Restore extends ValueOf<typeof restoreSchema> {}

export function encodeRestore(restore: Restore): Chunks {
  return chunksOf(new TextEncoder().encode(JSON.stringify(restore)))
}

/** Decodes a restore entry. An invalid payload throws a plain Error: hashes rule out damage, so it means a bug. */
export function decodeRestore(payload: Chunks): Restore {
  const restore = readJson(restoreSchema, new TextDecoder().decode(joinChunks(payload)))
  if (restore instanceof Mismatch) throw new Error(`invalid restore entry: ${restore.describe()}`)
  return restore
}
