// Connects the client that asks for a change of a schedule with the leader that decides it. Only the leader knows
// whether an id or a timer's name belongs to a schedule, and whether a definition is new. It therefore reports each
// change to the handler, which writes the audit log. This file does no IO.
import { timerHash } from '@quorate/protocol/private'
import { schedules } from '../parts/schedules.ts'
import { timers } from '../parts/timers.ts'
import type { CompoundDraft } from './compound-draft.ts'

export interface ScheduleChange {
  /**
   * `replace` sets a timer with the schedule's name, and `hold` does so when its transaction commits. `hold-cancel`
   * cancels the schedule when its transaction commits.
   */
  readonly action: 'set' | 'cancel' | 'replace' | 'hold' | 'hold-cancel'
  /** The number of the schedule's delayed record. */
  readonly number: number
  /** The schedule's name. It is undefined for a cancellation if the partition does not know who set the schedule. */
  readonly timer: string | undefined
}

/** Stands for the client of a request that may change schedules. */
export interface ScheduleAuthor {
  /** The user to store with the schedules that the request sets. It is undefined below `scheduleUsersLevel`. */
  readonly user: string | undefined
  /** Receives a change when the leader proposes it. The answer to the request says whether it was committed. */
  proposed(change: ScheduleChange): void
}

/** Reports the schedule that a timer of this name would replace or cancel, if there is one. */
export function reportReplacement(
  author: ScheduleAuthor | undefined,
  action: 'replace' | 'hold' | 'hold-cancel',
  timer: string | undefined,
  draft: CompoundDraft,
): void {
  if (author === undefined || timer === undefined || draft.part(schedules).size === 0) return
  const number = draft.part(timers).numberOf(timerHash(timer))
  if (number !== undefined && draft.part(schedules).get(number) !== undefined)
    author.proposed({ action, number, timer })
}
