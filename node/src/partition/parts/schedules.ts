// The part of the partition machine that makes timers recur. A schedule is a named delayed record that is never
// released. Its batch is the template of the ticks' records, and its due time (delays.ts) is the time of the next tick.
// The leader computes all times (../schedules/), so applying them needs no clock and no time zone data. The rows are
// big-endian:
//
//   schedule = number:uint64 definition:16 last-tick:uint64 through:uint64 recurrence   ; see change-codec.ts
//   setter   = number:uint64 name:string user:string
//   paused   = number:uint64

import { cronLengthMax, timeZoneLengthMax } from '@quorate/protocol/private'
import { EntryType } from '../../storage/log/log-entry.ts'
import {
  readSchedule,
  readSetter,
  scheduleBytes,
  setterBytes,
  writeSchedule,
  writeSetter,
} from './change-codec.ts'
import type { HeldChange, Schedule, ScheduleSetter } from './held-change.ts'
import type { PartKind } from './part.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

export const schedules: PartKind<Schedules> = {
  tag: 11,
  entryTypes: [EntryType.compound],
  rowBytesMax: 64 + cronLengthMax + timeZoneLengthMax,
  create: () => new Schedules(),
}

const scheduleFormat: RowFormat<number, Schedule> = {
  bytesOf: scheduleBytes,
  write: (fields, _number, schedule) => writeSchedule(fields, schedule),
  read: (fields) => {
    const schedule = readSchedule(fields)
    return [schedule.number, schedule]
  },
}

const setterFormat: RowFormat<number, ScheduleSetter> = {
  bytesOf: setterBytes,
  write: (fields, _number, setter) => writeSetter(fields, setter),
  read: (fields) => {
    const setter = readSetter(fields)
    return [setter.number, setter]
  },
}

const pausedFormat: RowFormat<number, true> = {
  bytesOf: () => 8,
  write: (fields, number) => fields.uint64(number),
  read: (fields) => [fields.uint64(), true],
}

export class Schedules extends TabledPart {
  readonly #rows = this.table(scheduleFormat)
  /** Invariant: every key is also a key of `#rows`. */
  readonly #setters = this.table(setterFormat)
  /** Invariant: every key is also a key of `#rows`. */
  readonly #paused = this.table(pausedFormat)

  constructor(below?: Schedules) {
    super({}, below)
  }

  layer(): Schedules {
    return new Schedules(this)
  }

  get size(): number {
    return this.#rows.size
  }

  /** Returns the schedule whose template is the delayed record with this number. */
  get(number: number): Schedule | undefined {
    return this.#rows.get(number)
  }

  /** Returns who set the schedule. It is unknown if that client had no login, or the feature level was too low. */
  setterOf(number: number): ScheduleSetter | undefined {
    return this.#setters.get(number)
  }

  /** A paused schedule is due at `pausedDueMs`, unless it has been fired and has not written that tick yet. */
  isPaused(number: number): boolean {
    return this.#paused.get(number) !== undefined
  }

  all(): Iterable<Schedule> {
    return this.#rows.values()
  }

  change(change: HeldChange): string | undefined {
    if (change.kind === 'schedule') {
      const { number } = change.schedule
      if (this.get(number) !== undefined) return `delayed record ${number} is a schedule already`
      this.#rows.set(number, change.schedule)
    } else if (change.kind === 'set-by') {
      const { number, timer, user } = change
      if (this.get(number) === undefined) return `set-by of ${number}, which is not a schedule`
      this.#setters.set(number, { number, timer, user })
    } else if (change.kind === 'reschedule') {
      const { number, dueMs, isPaused } = change
      const schedule = this.get(number)
      if (schedule === undefined)
        return isPaused ? `pause of ${number}, which is not a schedule` : undefined
      if (dueMs <= schedule.throughMs) return `reschedule of schedule ${number} goes back in time`
      if (isPaused) this.#paused.set(number, true)
      else if (this.isPaused(number)) this.#paused.delete(number)
    } else if (change.kind === 'tick' || change.kind === 'skip') {
      const { number, throughMs, nextMs } = change
      const schedule = this.get(number)
      if (schedule === undefined) return `${change.kind} of ${number}, which is not a schedule`
      if (throughMs <= schedule.throughMs || nextMs <= throughMs)
        return `${change.kind} of schedule ${number} goes back in time`
      const lastTickMs = change.kind === 'tick' ? throughMs : schedule.lastTickMs
      this.#rows.set(number, { ...schedule, lastTickMs, throughMs })
    } else if (change.kind === 'cancel' || change.kind === 'replace') {
      if (this.get(change.number) !== undefined) this.#rows.delete(change.number)
      if (this.setterOf(change.number) !== undefined) this.#setters.delete(change.number)
      if (this.isPaused(change.number)) this.#paused.delete(change.number)
    } else if (change.kind === 'release' && change.id === '' && this.get(change.number)) {
      return `release of schedule ${change.number}`
    }
    return undefined
  }

  hasExpired(): boolean {
    return false
  }

  protected sweep(): void {}
}
