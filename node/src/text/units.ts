// Formats sizes, durations and counts for people, in the output of commands such as `quorate doctor`.
import { durationUnits, inLargestUnit, sizeUnits } from '@quorate/protocol/private'

export { counted, durationText, sizeText, topicOptionText } from '@quorate/protocol/private'

/** Formats a size in the largest unit that fits, with one decimal place for values below 10: `1.5GiB`, `812KiB`. */
export function roughSizeText(bytes: number): string {
  const [amount, unit] = inLargestUnit(sizeUnits, bytes)
  return `${amount >= 10 || unit === 'B' ? Math.round(amount) : Math.round(amount * 10) / 10}${unit}`
}

/** Formats a duration, rounded down, in the largest unit that gives a value of at least 2: `90s`, `36h`. */
export function roughDurationText(ms: number): string {
  const [amount, unit] = inLargestUnit(durationUnits, ms, (each) => each >= 2)
  return `${Math.floor(amount)}${unit}`
}
