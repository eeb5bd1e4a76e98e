// Decides what pausing or resuming a schedule does, and what firing a timer or a schedule does. Each of these only
// changes a due time, so the usual code releases the record or writes the tick. This file does no IO.

import { carrying, type TransactResult } from '@quorate/protocol'
import { pausedDueMs } from '@quorate/protocol/private'
import { delays } from '../parts/delays.ts'
import type { Schedule } from '../parts/held-change.ts'
import { heldDelays } from '../parts/held-delays.ts'
import { schedules } from '../parts/schedules.ts'
import { timers } from '../parts/timers.ts'
import { isValidRecurrence, nextTickMs } from '../schedules/tick-times.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { CompoundDraft } from './compound-draft.ts'
import type { Reschedule } from './node-holds.ts'
import type { HoldRefusal } from './transaction-rules.ts'

/** A schedule cannot be fired if its last tick lies further ahead than this, because its ticks only move forward. */
const aheadMsMax = 5000

/** The user is not named, because only a monitor may learn who has set a schedule. */
const setterOverQuota = carrying(
  'QUORATE_DISK_QUOTA_EXCEEDED',
  'the user who set this schedule is over its quota; see: quorate user top',
)

type Leader = Pick<LeaderContext, 'clusterTimeMs' | 'diskCaps' | 'storage' | 'wouldRefuse'>

/** Decides the operation, whose type explains the verdicts. `changed` is called if it has added a change to the draft. */
export function judgeReschedule(
  { action, target }: Reschedule,
  draft: CompoundDraft,
  leader: Leader,
  changed: (number: number, dueMs: number) => void,
): TransactResult {
  if (typeof target === 'string' && draft.part(heldDelays).holdsName(target)) return 'open'
  const number = typeof target === 'string' ? draft.part(timers).numberOf(target) : target
  const record = number === undefined ? undefined : draft.part(delays).get(number)
  if (number === undefined || record === undefined) return 'unknown'
  const schedule = draft.part(schedules).get(number)
  if (schedule === undefined && action !== 'fire') return 'unknown'
  if (action === 'fire' && leader.diskCaps.isExceeded(draft.part(schedules).setterOf(number)?.user))
    return { error: 'QUORATE_OVERLOADED', detail: setterOverQuota }
  const wasPaused = draft.part(schedules).isPaused(number)
  const isPaused = action === 'fire' ? wasPaused : action === 'pause'
  const wanted = schedule ? dueTimeAfter(action, schedule, leader) : leader.clusterTimeMs()
  if (typeof wanted !== 'number') return wanted
  // Only the start of a pause postpones anything. Otherwise a tick that is overdue or was fired would be lost.
  const dueMs = isPaused && !wasPaused ? wanted : Math.min(wanted, record.dueMs)
  if (dueMs === record.dueMs && isPaused === wasPaused) return 'committed'
  draft.add({ kind: 'reschedule', number, dueMs, isPaused })
  changed(number, dueMs)
  return 'committed'
}

function dueTimeAfter(
  action: Reschedule['action'],
  { recurrence, throughMs }: Schedule,
  leader: Leader,
): number | HoldRefusal {
  if (action === 'pause') return pausedDueMs
  const nowMs = leader.clusterTimeMs()
  if (!isValidRecurrence(recurrence, nowMs))
    return refusal("the leader does not know the schedule's time zone; set it with another zone")
  if (action === 'resume') return nextTickMs(recurrence, Math.max(nowMs, throughMs))
  if (throughMs - nowMs > aheadMsMax)
    return refusal("the schedule is ahead of the cluster's clock; cancel it and set it again")
  // The tick would wait as long as new records are refused, so tell the caller why it cannot run now.
  const [error, detail] = [leader.storage.writable(), leader.wouldRefuse()]
  if (error !== undefined) return { error }
  if (detail !== undefined) return { error: 'QUORATE_OVERLOADED', detail }
  return Math.max(nowMs, throughMs + 1)
}

function refusal(detail: string): HoldRefusal {
  return { error: 'QUORATE_INVALID_ARGUMENT', detail }
}
