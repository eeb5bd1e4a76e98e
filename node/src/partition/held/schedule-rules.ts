// Decides at a leader what setting a schedule does. An identical definition changes nothing, and any other replaces the
// timer or schedule of that name. ticks.ts writes the ticks.
import type { Bundle, Chunks, ErrorCode, Receipt } from '@quorate/protocol'
import { pausedDueMs, type Recurrence, schedulesMax, timerHash } from '@quorate/protocol/private'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { required } from '../../observe/invariants.ts'
import { delays } from '../parts/delays.ts'
import type { Schedule } from '../parts/held-change.ts'
import { heldDelays } from '../parts/held-delays.ts'
import { schedules } from '../parts/schedules.ts'
import { timers } from '../parts/timers.ts'
import { definitionOf, templateOf } from '../schedules/template.ts'
import { isValidRecurrence, nextTickMs } from '../schedules/tick-times.ts'
import type { CompoundDraft } from './compound-draft.ts'
import type { ScheduleAuthor } from './schedule-changes.ts'
import { addDelayed, hasRoomFor } from './timer-rules.ts'

interface ScheduleRecord {
  readonly batch: Chunks
  readonly timer: string
  readonly recurrence: Recurrence
  readonly author: ScheduleAuthor | undefined
}

/** Sets a schedule, and returns its receipt or the reason for refusing it. `nowMs` must be cluster time. */
export function admitSchedule(
  { batch, timer, recurrence, author }: ScheduleRecord,
  draft: CompoundDraft,
  config: TopicConfig,
  nowMs: number,
): Receipt | ErrorCode {
  const template = templateOf(batch, recurrence)
  if (template === undefined) return 'QUORATE_CORRUPT_BATCH'
  const hash = timerHash(timer)
  const definition = definitionOf(template, recurrence)
  const old = scheduleNamed(draft, hash)
  const recordSetter = (number: number): void => {
    if (author?.user !== undefined && draft.part(schedules).setterOf(number) === undefined)
      draft.add({ kind: 'set-by', number, timer, user: author.user })
  }
  if (old?.definition === definition) {
    // A schedule whose user is unknown gets the first user who sets it again, as services do when they start.
    recordSetter(old.number)
    // Although nothing changes, this is the latest request to set the name. A timer that a transaction has held since
    // earlier must therefore not replace the schedule at its commit.
    const held = draft.part(heldDelays)
    if (held.holdsName(hash)) draft.add({ kind: 'supersede', hash, order: held.lastOrder })
    return { error: undefined, duplicate: true, offset: -1, number: old.number, dueMs: old.dueMs }
  }
  if (!isValidRecurrence(recurrence, nowMs)) return 'QUORATE_INVALID_ARGUMENT'
  const isFull = old === undefined && draft.part(schedules).size >= schedulesMax
  if (isFull || !hasRoomFor(draft, config, { batch, hash })) return 'QUORATE_HELD_FULL'
  // The ticks of a name must increase even across a change of its definition, and even if the clock has gone back.
  const lastTickMs = old?.lastTickMs ?? 0
  const throughMs = Math.max(nowMs, lastTickMs)
  // A deployment that changes the definition must not undo an operator's pause.
  const isPaused = old !== undefined && draft.part(schedules).isPaused(old.number)
  const dueMs = isPaused ? pausedDueMs : nextTickMs(recurrence, throughMs)
  const number = addDelayed(draft, { batch, dueMs, hash })
  draft.add({
    kind: 'schedule',
    schedule: { number, definition, lastTickMs, throughMs, recurrence },
  })
  if (isPaused) draft.add({ kind: 'reschedule', number, dueMs, isPaused })
  recordSetter(number)
  author?.proposed({ action: 'set', number, timer })
  return { error: undefined, duplicate: false, offset: -1, number, dueMs }
}

/** A schedule whose ticks from `dueMs` on are overdue. */
interface OverdueSchedule {
  readonly timer: string
  readonly number: number
  readonly dueMs: number
  /** True if this node does not know the schedule's time zone, and so can never write those ticks. */
  readonly isStalled: boolean
}

/**
 * Returns the schedules with overdue ticks whose definitions the bundle would change. Those ticks belong to the old
 * definitions, so the bundle must wait until they are written, unless the schedules are stalled.
 */
export function overdueSchedulesOf(
  { records }: Bundle,
  draft: CompoundDraft,
  nowMs: number,
): OverdueSchedule[] {
  const found = new Map<string, OverdueSchedule>()
  for (const { batch, timer, recurrence } of records) {
    if (timer === undefined || recurrence === undefined) continue
    const old = scheduleNamed(draft, timerHash(timer))
    if (old === undefined || old.dueMs > nowMs) continue
    const template = templateOf(batch, recurrence)
    if (template === undefined || definitionOf(template, recurrence) === old.definition) continue
    const isStalled = !isValidRecurrence(old.recurrence, nowMs)
    found.set(timer, { timer, number: old.number, dueMs: old.dueMs, isStalled })
  }
  return [...found.values()]
}

function scheduleNamed(
  draft: CompoundDraft,
  hash: string,
): (Schedule & { readonly dueMs: number }) | undefined {
  const number = draft.part(timers).numberOf(hash)
  const schedule = number === undefined ? undefined : draft.part(schedules).get(number)
  if (schedule === undefined) return undefined
  const record = required(
    draft.part(delays).get(schedule.number),
    'a schedule has a delayed record',
  )
  return { ...schedule, dueMs: record.dueMs }
}
