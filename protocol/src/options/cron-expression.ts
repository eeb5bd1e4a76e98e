// Validates cron expressions: the five standard fields, without extensions. Senders and leaders both use it, so that a
// sender can say what is wrong with an expression although only the nodes can compute its ticks.
import { invalid, shown } from '../errors/arguments.ts'

interface CronField {
  readonly title: string
  readonly min: number
  readonly max: number
  readonly stepMax: number
  /** The names of the values, starting at `min`. */
  readonly names?: readonly string[]
}

const months = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']
// Sunday is both 0 and 7.
const weekdays = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun']
const cronFields: readonly CronField[] = [
  { title: 'minute', min: 0, max: 59, stepMax: 60 },
  { title: 'hour', min: 0, max: 23, stepMax: 24 },
  { title: 'day of month', min: 1, max: 31, stepMax: 31 },
  { title: 'month', min: 1, max: 12, stepMax: 12, names: months },
  { title: 'day of week', min: 0, max: 7, stepMax: 7, names: weekdays },
]
const monthDaysMax = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
/** The maximum length of an expression. It is enough to list every value of every field. */
export const cronLengthMax = 512

const nicknames: ReadonlyMap<string, string> = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
])

/** Throws the error for an expression, given the reason. */
type Refuse = (reason: string) => never

/**
 * Returns the expression with single spaces between its fields. Throws QUORATE_INVALID_ARGUMENT if it is malformed, uses
 * an extension or never matches.
 */
export function cronExpression(given: unknown): string {
  if (typeof given !== 'string')
    throw invalid(`cron is ${shown(given)}, not a string like '30 2 * * *'`)
  const refuse: Refuse = (reason) => {
    throw invalid(`cron ${shown(given)} ${reason}`)
  }
  if (given.length > cronLengthMax) refuse(`is longer than ${cronLengthMax} characters`)
  const texts = given.match(/\S+/g) ?? []
  if (texts.length !== cronFields.length) refuse(wrongFieldCount(texts))
  const [, , days, inMonths] = cronFields.map((field, at) => valuesOf(texts[at]!, field, refuse))
  const firstDay = Math.min(...days!)
  // If the day of week is restricted too, a day needs to match only one of the two fields.
  if (texts[4] === '*' && inMonths!.every((month) => monthDaysMax[month - 1]! < firstDay))
    refuse(`never matches, because none of its months has ${firstDay} days`)
  return texts.join(' ')
}

function wrongFieldCount(texts: readonly string[]): string {
  const standard = nicknames.get(texts.join(' ').toLowerCase())
  if (standard !== undefined) return `is an extension that is not supported; write '${standard}'`
  const has = `has ${texts.length} ${texts.length === 1 ? 'field' : 'fields'}`
  const needs = `${has}, but needs 5: minute, hour, day of month, month and day of week`
  if (/^(?:CRON_)?TZ=/.test(texts[0] ?? '')) return `${needs}; pass the zone as timeZone`
  return texts.length > 5 ? `${needs}; for an interval in seconds, use every` : needs
}

function valuesOf(text: string, field: CronField, refuse: Refuse): number[] {
  const values: number[] = []
  for (const item of text.split(',')) {
    const refuseItem: Refuse = (reason) =>
      refuse(`has ${shown(item)} as its ${field.title}, ${reason}`)
    if (item === '*' && text !== '*') refuseItem('which cannot be part of a list')
    const [from, to, step] = rangeOf(item, field, refuseItem)
    for (let value = from; value <= to; value += step) values.push(value)
  }
  return values
}

function rangeOf(
  item: string,
  field: CronField,
  refuse: Refuse,
): readonly [from: number, to: number, step: number] {
  const { min, max, stepMax, names } = field
  if (/[?#]|^(?:\d*l|\d*w|lw|l-\d+)$/i.test(item))
    refuse('but the extensions L, W, # and ? are not supported')
  const match = /^(?:\*|(\d+|[a-z]+)(?:-(\d+|[a-z]+))?)(?:\/(\d+))?$/.exec(item.toLowerCase())
  if (match === null) refuse('which is not *, a value, a range like 1-5 or a step like */2')
  const [, first, last, stepText] = match
  const step = Number(stepText ?? 1)
  if (step < 1 || step > stepMax)
    refuse(`but a step must be from 1 to ${stepMax}; for other intervals, use every`)
  if (first === undefined) return [min, max, step]
  const numberOf = (text: string): number => {
    const value = /^\d/.test(text) ? Number(text) : min + (names?.indexOf(text) ?? -1)
    if (value >= min && value <= max) return value
    const orNames = names ? ` or one of ${[...new Set(names)].join(', ')}` : ''
    return refuse(`but a value must be from ${min} to ${max}${orNames}`)
  }
  const from = numberOf(first)
  if (last === undefined && stepText !== undefined)
    refuse(`but a step needs * or a range before it; write ${from}-${max}/${step}`)
  let to = numberOf(last ?? first)
  if (last === 'sun' && first !== 'sun') to = max
  if (from > to) refuse('but a range must not run backwards; write two ranges with a comma')
  return [from, to, step]
}
