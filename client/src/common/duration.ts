// Parses and formats durations such as `'10s'`. Inside the client, every duration is a whole number of
// milliseconds, and its name ends in `Ms`.

import {
  durationText,
  durationUnits,
  looksLikeTimestamp,
  quietDurationMs,
  timestampText,
} from '@quorate/protocol/private'
import { warnOnce } from './warning.io.ts'

export { durationText, looksLikeTimestamp, quietDurationMs, timestampText }

/**
 * A length of time: a number of milliseconds, or a string such as `'250ms'`, `'10s'`, `'5m'`, `'1h'` or
 * `'7d'`.
 */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

/** Converts the option `name` to milliseconds. Warns if it is a number that looks like a timestamp. */
export function durationMs(name: string, duration: Duration): number {
  const ms = quietDurationMs(name, duration)
  if (looksLikeTimestamp(duration)) {
    const advice = "Pass the length of time alone, such as '60s', without Date.now()."
    warnOnce(
      `timestamp ${name}`,
      'QUORATE_INVALID_ARGUMENT',
      `${timestampText(name, ms)} ${advice}`,
    )
  }
  return ms
}

/**
 * Formats a pause for display. It uses the largest unit (days, hours or minutes) that fits at least twice,
 * and otherwise seconds.
 */
export function pauseText(ms: number): string {
  const units = [
    ['days', durationUnits.get('d')!],
    ['hours', durationUnits.get('h')!],
    ['minutes', durationUnits.get('m')!],
  ] as const
  const unit = units.find(([, unitMs]) => ms >= 2 * unitMs)
  return unit === undefined ? `${ms / 1000} s` : `${Number((ms / unit[1]).toFixed(1))} ${unit[0]}`
}
