// Parses durations such as `'10s'` and times, for the client and the nodes alike.
import { invalid, shown } from '../errors/arguments.ts'
import { durationUnits, parseAmount } from './units.ts'

/**
 * Whether a number is a timestamp from the years 2020 to 2065. As a duration it would be 50 to 95
 * years.
 */
export function looksLikeTimestamp(duration: unknown): boolean {
  return typeof duration === 'number' && duration >= 1.6e12 && duration < 3e12
}

export function timestampText(name: string, ms: number): string {
  const years = Math.floor(ms / (365.25 * durationUnits.get('d')!))
  return `${name} is ${ms}, which looks like a timestamp but is taken as a duration of ${years} years.`
}

/** Converts the option `name` to milliseconds. It does not warn about a number that looks like a timestamp. */
export function quietDurationMs(name: string, duration: string | number): number {
  const ms = typeof duration === 'string' ? parseAmount(durationUnits, duration) : duration
  if (Number.isFinite(ms) && ms >= 0 && ms <= Number.MAX_SAFE_INTEGER) return Math.round(ms)
  throw invalid(
    `${name} is ${shown(duration)}, not milliseconds or a string like '250ms', '10s' or '7d'`,
  )
}

const rfc3339 = /^(\d{4}-\d\d-\d\d)[T ](?:[01]\d|2[0-3]):\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/i

/** Converts an RFC 3339 time to milliseconds since 1970. Returns undefined if the text is not such a time. */
export function rfc3339Ms(text: string): number | undefined {
  // biome-ignore lint/style/noRestrictedGlobals: parsing a time does not read the clock.
  const Time = Date
  const day = rfc3339.exec(text)?.[1]
  const ms = Time.parse(text)
  // `parse` turns 30 February into a day in March, so the day is checked separately.
  const exists = day !== undefined && new Time(day).toJSON()?.startsWith(day)
  return exists && Number.isFinite(ms) ? ms : undefined
}
