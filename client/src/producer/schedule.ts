// The options of `producer.schedule`. A schedule is sent like a delayed record (send.ts), with a recurrence in place of
// the delay.
import { recurrenceOf, timerName } from '@quorate/protocol/private'
import { checkSignal, invalid, isGiven } from '../common/arguments.ts'
import { type Duration, durationMs } from '../common/duration.ts'
import { refuseUnknown } from '../common/options.ts'
import type { ScheduleTerms, SendOptions } from './send.ts'

/** Options of `producer.schedule`. Give either `cron` or `every`. */
export interface ScheduleOptions extends Pick<SendOptions, 'headers' | 'signal'> {
  /** The schedule's name, in up to 256 bytes. It is unique within the topic, and is the key of each tick's record. */
  readonly timer: string
  /**
   * A cron expression with the five standard fields: minute, hour, day of month, month and day of week. Extensions
   * such as `L` or `@daily` are refused.
   */
  readonly cron?: string
  /** The IANA name of the time zone in which `cron` is read, such as `'Europe/Berlin'`. Default: `'UTC'`. */
  readonly timeZone?: string
  /**
   * An interval of at least one second. Ticks fall on multiples of the interval, counted from 1970 in UTC, so `'1h'`
   * ticks on the hour.
   */
  readonly every?: Duration
  /**
   * How long after its scheduled time a tick may be delivered. After that, the cluster skips the tick, or its record
   * expires. By default ticks never expire.
   */
  readonly ttl?: Duration
}

const names = ['timer', 'cron', 'timeZone', 'every', 'ttl', 'headers', 'signal']

/** Validates the options of a schedule, or throws QUORATE_INVALID_ARGUMENT. */
export function scheduleTerms(options: ScheduleOptions): ScheduleTerms {
  refuseUnknown('schedule', options, names)
  checkSignal('schedule', options.signal)
  if (!isGiven(options.timer))
    throw invalid("schedule needs the option timer, which is its name, such as 'daily-report'")
  return { timer: timerName(options.timer), recurrence: recurrenceOf(options, durationMs) }
}
