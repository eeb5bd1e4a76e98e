// Formats figures for people.
import {
  counted as countedAs,
  durationUnits,
  inLargestUnit,
  sizeUnits,
} from '@quorate/protocol/browser'

const wholeNumber = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 })
const threeDigits = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 })

export function formatCount(value: number): string {
  return wholeNumber.format(value)
}

/** Formats a number with three significant digits, but keeps all digits of its whole part. */
function formatNumber(value: number): string {
  return value >= 100 ? formatCount(value) : threeDigits.format(Math.round(value * 100) / 100)
}

export function formatRate(perSecond: number): string {
  return `${formatNumber(perSecond)}/s`
}

export function counted(count: number, noun: string): string {
  return countedAs(count, noun, formatCount(count))
}

/** Compares names so that `orders-2` comes before `orders-10`. */
export const compareNames: (a: string, b: string) => number = new Intl.Collator('en', {
  numeric: true,
}).compare

export function formatBytes(bytes: number): string {
  const [amount, unit] = inLargestUnit(sizeUnits, bytes)
  return `${formatNumber(amount)} ${unit}`
}

export function formatDuration(ms: number): string {
  const [amount, unit] = inLargestUnit(durationUnits, ms)
  const rounded = amount >= 10 ? Math.round(amount) : Math.round(amount * 10) / 10
  return `${formatNumber(unit === 'ms' ? amount : rounded)} ${unit === 'm' ? 'min' : unit}`
}

/** Returns a time in the reader's zone, in the form of an `<input type="datetime-local">`. */
export function localTime(ms: number): string {
  return (new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toJSON() ?? '').slice(0, 19)
}

/** Turns a message of the API, which begins in lower case and has no full stop, into a sentence. */
export function sentence(text: string): string {
  // A first word with digits or punctuation is a name, whose case must not change.
  const opened = /^[a-z]+[ ,:;]/.test(text) ? text.charAt(0).toUpperCase() + text.slice(1) : text
  return /[.!?]$/.test(opened) ? opened : `${opened}.`
}
