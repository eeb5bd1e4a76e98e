// The rules for the options of a schedule. The client library and the operation `send` both apply them. Only a leader
// can tell whether a time zone exists, because its time zone data is what counts.

import type { Recurrence } from '../codecs/bundle-codec.ts'
import { invalid, shown } from '../errors/arguments.ts'
import { cronExpression } from './cron-expression.ts'
import { type ToMs, ttlMsOf } from './send-terms.ts'
import { durationText } from './units.ts'

/** The maximum number of schedules in a partition. */
export const schedulesMax = 10_000
export const timeZoneLengthMax = 64
const everyMsMin = 1000
const everyMsMax = 3650 * 86_400_000

export interface RecurrenceOptions<Duration> {
  readonly cron?: string | null | undefined
  readonly timeZone?: string | null | undefined
  readonly every?: Duration | null | undefined
  readonly ttl?: Duration | null | undefined
}

/** Validates the options of a schedule, or throws QUORATE_INVALID_ARGUMENT with the reason. */
export function recurrenceOf<Duration>(
  options: RecurrenceOptions<Duration>,
  toMs: ToMs<Duration>,
): Recurrence {
  const [cron, timeZone] = [options.cron ?? undefined, options.timeZone ?? undefined]
  const [every, ttl] = [options.every ?? undefined, options.ttl ?? undefined]
  const ttlMs = ttl === undefined ? undefined : ttlMsOf(ttl, toMs)
  if (every === undefined) {
    if (cron === undefined) throw invalid('a schedule needs either cron or every')
    return { cron: cronExpression(cron), timeZone: zoneName(timeZone ?? 'UTC'), ttlMs }
  }
  if (cron !== undefined) throw invalid('a schedule takes either cron or every, not both')
  if (timeZone !== undefined)
    throw invalid('timeZone applies only to cron, because every counts from 1970 in UTC')
  const everyMs = toMs('every', every)
  if (everyMs >= everyMsMin && everyMs <= everyMsMax) return { everyMs, ttlMs }
  const given = everyMs === 0 ? '0' : durationText(everyMs)
  throw invalid(`every is ${given}, but must be from 1s to ${durationText(everyMsMax)}`)
}

/**
 * Checks the form of a zone's name. JavaScript also accepts offsets, and abbreviations that are not IANA names. Those
 * are refused, because they mislead: `BST`, for example, would be the time of Bangladesh.
 */
function zoneName(given: unknown): string {
  const isName =
    typeof given === 'string' &&
    given.length <= timeZoneLengthMax &&
    /^[a-z][\w+-]*(?:\/[\w+-]+)*$/i.test(given) &&
    (!/^[a-z]{2}t$/i.test(given) || /^(?:gmt|uct|[cemw]et|[emh]st)$/i.test(given))
  if (isName) return given
  throw invalid(`timeZone is ${shown(given)}, not an IANA name like 'Europe/Berlin'`)
}

/** The detail of the QUORATE_OVERLOADED with which a leader postpones the change of a schedule. */
export const overdueTicksDetail = 'a schedule is changed only after its overdue ticks are written'
