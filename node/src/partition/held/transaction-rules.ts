// The rules of two-phase commit: what a partition answers as a coordinator or as a participant, and
// which changes make that answer true. Requests are judged at the end of the log, and held-service.ts
// sends the answer once the entry is committed. This file does no IO. README.md has the states.

import {
  type Chunks,
  deadlineOf,
  type HeldPart,
  holdsLetters,
  keptError,
  readBatchHeader,
  type TransactResult,
} from '@quorate/protocol'
import { cancellingDueMs } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { commits } from '../parts/commits.ts'
import { delays } from '../parts/delays.ts'
import { type Checks, type Owner, weightOf } from '../parts/held-change.ts'
import { holds } from '../parts/holds.ts'
import { isOutOfReach, type PassedDeadlines } from '../parts/passed-deadlines.ts'
import type { CompoundDraft } from './compound-draft.ts'
import { heldBytesMax, heldBytesOf } from './held-bytes.ts'
import { activateDelays, hasRoomToCancel, holdDelay, unlessDelayFits } from './held-delay-rules.ts'
import type { HeldOperation } from './node-holds.ts'
import { reportReplacement, type ScheduleAuthor } from './schedule-changes.ts'

export type HoldRefusal = Exclude<TransactResult, string>

/** Decides a commit request at the coordinator. For `mayDecide`, see `OtherPartitions.mayDecide`. */
export function judgeCommit(
  { id, others, batch, settle }: HeldOperation & { kind: 'commit' },
  draft: CompoundDraft,
  mayDecide: () => boolean,
): TransactResult {
  const coordinator = draft.part(commits)
  const state = coordinator.stateOf(id)
  if (state !== 'open') return state
  const refusal = unlessRemembered(id, coordinator, draft)
  if (refusal !== undefined) return refusal
  if (others.length > 0 && !mayDecide()) return 'open'
  const settled = settle?.() ?? 'done'
  if (settled === 'retry') return 'open'
  if (settled === 'lost') {
    // The client will now roll back at the participants, so a late duplicate of this commit request must be
    // refused too.
    draft.add({ kind: 'refuse', id })
    return 'lease-lost'
  }
  draft.add({ kind: 'commit', id, others })
  if (batch.byteLength > 0) draft.add({ kind: 'records', batch: draft.newBatch(batch) })
  return 'committed'
}

export function judgeAsk(id: string, draft: Pick<CompoundDraft, 'part'>): TransactResult {
  return draft.part(commits).stateOf(id)
}

export function judgeClose(draft: CompoundDraft): TransactResult {
  const coordinator = draft.part(commits)
  if (!coordinator.isClosed) draft.add({ kind: 'close' })
  return coordinator.unreleasedCount === 0 ? 'committed' : 'releasing'
}

export function judgeHold(
  held: HeldPart & { readonly author?: ScheduleAuthor },
  owner: Owner,
  draft: CompoundDraft,
  config: TopicConfig,
): TransactResult {
  const { id, part, parts, batch } = held
  const table = draft.part(holds)
  const state = table.stateOf(id)
  if (state === 'committed' || state === 'aborted') return state
  const places = table.get(id)?.places
  if (places !== undefined && places.length !== parts) {
    return {
      error: 'QUORATE_INVALID_REQUEST',
      detail: `the number of parts of transaction ${id} is ${places.length}, not ${parts}`,
    }
  }
  if (places?.[part] !== undefined) return 'open'
  if (table.passed.has(id)) return 'aborted'
  // Dead letters may exceed the limit on held bytes if no other transaction is open. They have no sender that
  // could handle the error, and a refusal would block all later dead letters of their partition.
  const isOnlyMove = table.size === 0 && holdsLetters(readBatchHeader(batch))
  const cancels = held.delay?.dueMs === cancellingDueMs
  // A cancellation is small and frees room, so a partition that is full of timers must accept some.
  const isExempt = cancels && hasRoomToCancel(draft)
  const refusal =
    unlessTopicOpen(draft) ??
    unlessRemembered(id, table, draft) ??
    unlessTransactionFits(id, draft) ??
    (isExempt ? undefined : held.delay && unlessDelayFits(held.delay, draft, table.passed.nowMs)) ??
    (isOnlyMove || isExempt ? undefined : unlessBytesFit(batch, draft, config))
  if (refusal !== undefined) return refusal
  draft.add({ kind: 'hold', id, number: part, parts, owner, batch: draft.newBatch(batch) })
  holdDelay(held, draft)
  // A schedule that is set after this hold supersedes the timer, so the commit can end no other schedule.
  reportReplacement(held.author, cancels ? 'hold-cancel' : 'hold', held.delay?.timer, draft)
  return 'open'
}

export function judgeRelease(
  id: string,
  byCoordinator: boolean,
  draft: CompoundDraft,
): TransactResult {
  const table = draft.part(holds)
  const hold = table.get(id)
  if (hold === undefined || hold.committed) return table.stateOf(id)
  const hasCoordinator = 'topicId' in hold.owner
  if (byCoordinator && !hasCoordinator) return 'unknown'
  if (hasCoordinator && !byCoordinator)
    return {
      error: 'QUORATE_INVALID_REQUEST',
      detail: `only its coordinator can commit transaction ${id}`,
    }
  if (!byCoordinator && hold.places.includes(undefined)) return 'open'
  draft.add({ kind: 'decide', id, commits: true })
  activateDelays(id, draft)
  return 'committed'
}

export function judgeDrop(id: string, draft: CompoundDraft): TransactResult {
  const table = draft.part(holds)
  const state = table.stateOf(id)
  if (state === 'unknown' && !table.passed.has(id)) {
    // The rollback may have arrived before the transaction's records, so store it in order to refuse them later.
    const refusal = unlessRemembered(id, table, draft)
    if (refusal !== undefined) return refusal
  } else if (state !== 'open') return state
  draft.add({ kind: 'decide', id, commits: false })
  return 'aborted'
}

export function judgeCheck(id: string, checks: Checks, draft: CompoundDraft): TransactResult {
  const state = draft.part(holds).stateOf(id)
  if (state === 'open')
    draft.add({ kind: 'check', id, checks: { ...checks, lastError: keptError(checks.lastError) } })
  return state
}

export function judgeCancel(number: number, draft: CompoundDraft): TransactResult {
  const table = draft.part(delays)
  if (table.get(number) !== undefined) draft.add({ kind: 'cancel', number })
  return table.wasCancelled(number) ? 'aborted' : 'unknown'
}

/** Writes the cluster time to the log, so that all replicas agree on which deadlines have passed. */
export function tellTime(draft: CompoundDraft, nowMs: number): void {
  if (draft.part(commits).passed.nowMs !== nowMs) draft.add({ kind: 'time', nowMs })
}

/**
 * Expires a transaction whose deadline has passed. A participant's status query also expires one whose
 * deadline is implausibly far ahead, because the participant would otherwise keep its batches until
 * then. A client's query does not, because expired deadlines are joined into spans, and a few chosen
 * ids could then abort all future transactions of the partition.
 */
export function expireIfLate(operation: HeldOperation, draft: CompoundDraft): void {
  if (!('id' in operation)) return
  const { kind, id } = operation
  const { passed } = draft.part(commits)
  const isOfParticipant = kind === 'ask' && !('byClient' in operation)
  const isLate = isOfParticipant ? isOutOfReach(id, passed.nowMs) : deadlineOf(id) <= passed.nowMs
  if (isLate && !passed.has(id)) draft.add({ kind: 'expire', id })
}

/** Returns an error if the topic is being deleted, and so accepts no further held batch. */
export function unlessTopicOpen(draft: CompoundDraft): HoldRefusal | undefined {
  if (!draft.part(commits).isClosed) return undefined
  return { error: 'QUORATE_UNKNOWN_TOPIC', detail: 'the topic is being deleted' }
}

/** Returns an error if the transaction is new to this partition, and the partition has too many open ones. */
export function unlessTransactionFits(id: string, draft: CompoundDraft): HoldRefusal | undefined {
  const table = draft.part(holds)
  if (table.get(id) !== undefined) return undefined
  if (!draft.meets('limit.open-transactions', table.size >= limits.openTransactionsMax))
    return undefined
  return fullOf(`it has ${table.size} open transactions`)
}

/** Returns an error if holding the batch would exceed the partition's limit on held bytes. */
export function unlessBytesFit(
  batch: Chunks,
  draft: CompoundDraft,
  config: TopicConfig,
): HoldRefusal | undefined {
  const heldBytes = heldBytesOf(draft) + weightOf(batch)
  if (!draft.meets('limit.held-bytes', heldBytes > heldBytesMax(config))) return undefined
  return fullOf(`it would hold ${heldBytes} bytes, but the limit is ${heldBytesMax(config)}`)
}

/** Returns QUORATE_HELD_FULL. It does not decide the transaction, so a retry of the same request may be accepted. */
export function fullOf(detail: string): HoldRefusal {
  return { error: 'QUORATE_HELD_FULL', detail }
}

/**
 * Returns an error if the partition cannot keep this transaction's outcome until its deadline, because the
 * table of outcomes is full or the deadline is too far ahead.
 */
function unlessRemembered(
  id: string,
  { passed, remembered: others }: { readonly passed: PassedDeadlines; readonly remembered: number },
  draft: CompoundDraft,
): TransactResult | undefined {
  if (draft.meets('limit.recent-transactions', others >= limits.recentTransactionsMax))
    return fullOf(`it remembers ${others} recent transactions`)
  const aheadMs = deadlineOf(id) - passed.nowMs
  if (aheadMs <= limits.deadlineAheadMsMax) return undefined
  const detail = `the deadline is ${aheadMs} ms ahead of the partition's time; check the clocks with: quorate cluster status`
  return { error: 'QUORATE_INVALID_ARGUMENT', detail }
}
