// Encodes the payload of a restore entry, which marks where the log of a backup ends and that of a restored cluster
// begins. ../restore/restore-entries.ts writes it, and each part of the state applies the fields that concern it. The
// payload is JSON, because the entry is rare.

import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import { Mismatch, readJson, s } from '@quorate/protocol/private'

export interface Restore {
  /** The offset of the next record. The offsets between the previous end of the log and this one form a gap. */
  readonly offset: number
  /** The number of the next delayed record. */
  readonly delayedNumber: number
  /** The time between the backup and the restore. It counts as a jump of the wall clock, so that nothing expires. */
  readonly calendarJumpMs: number
  /** The corrections that make the cursors of a salvaged backup agree with their dead-letter queues. */
  readonly moved: readonly MovedCount[]
}

export interface MovedCount {
  readonly groupId: number
  /** The new value of `Cursor.moved`. */
  readonly count: number
  /** Where the group starts if its cursor did not survive. */
  readonly startOffset: number
}

const restoreSchema = s.strict({
  offset: s.count,
  delayedNumber: s.count,
  calendarJumpMs: s.count,
  moved: s.list(s.strict({ groupId: s.count, count: s.count, startOffset: s.count })),
})

export function encodeRestore(restore: Restore): Chunks {
  return chunksOf(new TextEncoder().encode(JSON.stringify(restore)))
}

/** Decodes a restore entry. An invalid payload throws a plain Error: hashes rule out damage, so it means a bug. */
export function decodeRestore(payload: Chunks): Restore {
  const restore = readJson(restoreSchema, new TextDecoder().decode(joinChunks(payload)))
  if (restore instanceof Mismatch) throw new Error(`invalid restore entry: ${restore.describe()}`)
  return restore
}
