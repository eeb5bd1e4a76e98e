// The rules for storing delayed records, and for setting and finding named ones (timers). A timer replaces the
// pending one of its name in the same log entry, so there is no moment at which the name has two timers or none. The
// rules read the state at the end of the log, which includes uncommitted entries. This file does no IO.

import type { Chunks, TransactResult } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { delays } from '../parts/delays.ts'
import { weightOf } from '../parts/held-change.ts'
import { heldDelays } from '../parts/held-delays.ts'
import { timers } from '../parts/timers.ts'
import type { CompoundDraft } from './compound-draft.ts'
import { heldBytesMax, heldBytesOf } from './held-bytes.ts'
import type { FindTimer } from './node-holds.ts'

export interface NewDelayed {
  /** A batch with exactly one record. */
  readonly batch: Chunks
  /** The `timerHash` of the record's name, if it has one. */
  readonly hash?: string | undefined
}

/**
 * Returns whether the partition's limits allow this record. A timer that replaces one of at least its own size is
 * always allowed, even if the limits have been lowered below what the partition holds.
 */
export function hasRoomFor(
  draft: CompoundDraft,
  config: TopicConfig,
  { batch, hash }: NewDelayed,
): boolean {
  const [records, names] = [draft.part(delays), draft.part(timers)]
  const number = hash === undefined ? undefined : names.numberOf(hash)
  const replaced = number === undefined ? undefined : records.get(number)
  if (replaced === undefined) {
    if (draft.isMemoryShort) return false
    const reserved = draft.part(heldDelays)
    const [delayed, named] = [records.size + reserved.size, names.size + reserved.nameCount]
    if (draft.meets('limit.delayed-records', delayed >= limits.delayedRecordsMax)) return false
    if (hash !== undefined && draft.meets('limit.timers', named >= limits.timersMax)) return false
  }
  const addedBytes = weightOf(batch) - (replaced === undefined ? 0 : weightOf(replaced))
  if (addedBytes <= 0) return true
  return !draft.meets('limit.held-bytes', heldBytesOf(draft) + addedBytes > heldBytesMax(config))
}

/** Stores a delayed record in the draft's open entry, and returns its number. It checks no limit. */
export function addDelayed(
  draft: CompoundDraft,
  { batch, dueMs, hash }: NewDelayed & { readonly dueMs: number },
): number {
  const number = draft.part(delays).nextNumber
  draft.add({ kind: 'delay', number, dueMs, batch: draft.newBatch(batch) })
  if (hash !== undefined) nameDelayed(draft, hash, number)
  return number
}

/**
 * Gives a name to a delayed record that has none, and removes the record that had this name before. Undecided
 * transactions may also hold timers of this name. Those whose `order` is at most `heldOrder` are marked as superseded,
 * so that their commit discards them. By default, all of them are marked.
 */
export function nameDelayed(
  draft: CompoundDraft,
  hash: string,
  number: number,
  heldOrder: number = draft.part(heldDelays).lastOrder,
): void {
  freeName(draft, 'replace', hash, heldOrder)
  draft.add({ kind: 'timer', hash, number })
}

/** Removes the record that has this name, and supersedes the held timers of the name up to `heldOrder`. */
export function freeName(
  draft: CompoundDraft,
  kind: 'cancel' | 'replace',
  hash: string,
  heldOrder: number,
): void {
  if (draft.part(heldDelays).holdsName(hash))
    draft.add({ kind: 'supersede', hash, order: heldOrder })
  const number = draft.part(timers).numberOf(hash)
  if (number !== undefined) draft.add({ kind, number })
}

/** Looks up a name for `cancel`, and changes nothing. `FindTimer` explains the verdicts. */
export function judgeFindTimer({ hash, found }: FindTimer, draft: CompoundDraft): TransactResult {
  if (draft.part(heldDelays).holdsName(hash)) return 'open'
  const names = draft.part(timers)
  const number = names.numberOf(hash)
  if (number === undefined) return names.wasCancelled(hash) ? 'aborted' : 'unknown'
  found(number)
  return 'committed'
}
