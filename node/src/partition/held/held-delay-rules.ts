// The rules for the delayed records of transactions: whether a partition may hold one, and what its commit does.
// Every limit is checked at the hold, because a participant cannot refuse a commit. This file does no IO.
import {
  chunksOf,
  type HeldPart,
  joinChunks,
  readBatchHeader,
  type TransactResult,
} from '@quorate/protocol'
import { cancellingDueMs, delayMsMax, tagBatch, tagOf, timerHash } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { delays } from '../parts/delays.ts'
import { heldDelays } from '../parts/held-delays.ts'
import { holds } from '../parts/holds.ts'
import { timers } from '../parts/timers.ts'
import type { CompoundDraft } from './compound-draft.ts'
import { freeName, nameDelayed } from './timer-rules.ts'

/**
 * How far a due time may exceed the limit. The client computes it from an estimate of cluster time, and a
 * delay that equals the limit must not fail because that estimate is slightly ahead.
 */
export const clockErrorMs = 1000

export function hasRoomToCancel(draft: CompoundDraft): boolean {
  return draft.part(heldDelays).size < limits.exemptCancellationsMax
}

/** Returns an error if the due time is further ahead than a delay can be. `nowMs` is cluster time. */
export function unlessDueInTime(dueMs: number, nowMs: number): TransactResult | undefined {
  if (dueMs - nowMs <= delayMsMax + clockErrorMs) return undefined
  return { error: 'QUORATE_DELAY_TOO_LONG', detail: 'a delay can be at most 10 years' }
}

/**
 * Returns an error if the partition may not hold this delayed record. A timer needs room even if it will replace
 * another, because the old timer may fire before the commit, and an unrelated record may then take its place.
 */
export function unlessDelayFits(
  { dueMs, timer }: NonNullable<HeldPart['delay']>,
  draft: CompoundDraft,
  nowMs: number,
): TransactResult | undefined {
  const refusal = dueMs === cancellingDueMs ? undefined : unlessDueInTime(dueMs, nowMs)
  if (refusal !== undefined) return refusal
  if (draft.isMemoryShort)
    return { error: 'QUORATE_HELD_FULL', detail: 'a node that stores it is short of memory' }
  const reserved = draft.part(heldDelays)
  const records = draft.part(delays).size + reserved.size
  if (draft.meets('limit.delayed-records', records >= limits.delayedRecordsMax))
    return { error: 'QUORATE_HELD_FULL', detail: `it has ${records} delayed records` }
  if (timer === undefined || reserved.holdsName(timerHash(timer))) return undefined
  const names = draft.part(timers).size + reserved.nameCount
  if (!draft.meets('limit.timers', names >= limits.timersMax)) return undefined
  return { error: 'QUORATE_HELD_FULL', detail: `it has ${names} timers` }
}

/**
 * Tags the batch of a delayed record, unless its sender has. The record gets its number only at the commit, so a cluster
 * that is restored from an earlier backup gives it another one. The tag is its identity in both clusters.
 */
export function withDelayTagged(held: HeldPart, partition: number): HeldPart {
  if (held.delay === undefined || tagOf(readBatchHeader(held.batch)) !== undefined) return held
  const batch = new Uint8Array(joinChunks(held.batch))
  tagBatch(batch, `${held.id}/${partition}/${held.part}`)
  return { ...held, batch: chunksOf(batch) }
}

/** Logs the delay of the batch that the preceding change has held. */
export function holdDelay({ id, part, delay }: HeldPart, draft: CompoundDraft): void {
  if (delay === undefined) return
  const hash = delay.timer === undefined ? undefined : timerHash(delay.timer)
  draft.add({ kind: 'hold-delay', id, part, dueMs: delay.dueMs, hash })
}

/**
 * Turns the delayed records of a transaction into ordinary ones, in the entry that has just logged its commit. A timer
 * is discarded if a send that arrived later has already set the same name. That send must win, because a participant
 * learns of a commit late, and the sender may already have seen the transaction's other effects. The same holds
 * for a cancellation, which therefore never removes a timer that was set after it.
 */
export function activateDelays(id: string, draft: CompoundDraft): void {
  const held = draft.part(heldDelays)
  for (const delay of held.of(id).toSorted((one, other) => one.part - other.part)) {
    const { part, dueMs, hash, order } = delay
    if (held.isSuperseded(delay)) {
      draft.add({ kind: 'discard', id, part })
      continue
    }
    if (dueMs === cancellingDueMs) {
      draft.add({ kind: 'discard', id, part })
      freeName(draft, 'cancel', required(hash, 'a cancellation has a name'), order)
      continue
    }
    const place = required(draft.part(holds).get(id)?.places[part], 'a held delay has a batch')
    const number = draft.part(delays).nextNumber
    draft.add({ kind: 'activate', id, part, number, dueMs, place })
    if (hash !== undefined) nameDelayed(draft, hash, number, order)
  }
}
