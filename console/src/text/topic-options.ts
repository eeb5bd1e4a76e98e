// Converts the options of a topic between their values in the API and the text of the command line.
import { type TopicOption, unlimited } from '@quorate/protocol/browser'
import { exactAmount, parseAmount } from './format.ts'

export function optionText(option: TopicOption, value: string | number): string {
  if (typeof value === 'string' || option.kind === 'choice') return String(value)
  if (value === unlimited) return 'unlimited'
  return option.kind === 'count' ? String(value) : exactAmount(option.kind, value)
}

/** Returns undefined if the text is not a value of the option's kind, or is out of its range. */
export function optionValue(option: TopicOption, text: string): string | number | undefined {
  if (option.kind === 'choice') return option.choices.includes(text) ? text : undefined
  if (text === 'unlimited') return option.allowsUnlimited && unlimited
  const count = /^\d+$/.test(text) ? Number(text) : undefined
  const value = option.kind === 'count' ? count : parseAmount(option.kind, text)
  return value !== undefined && value >= option.min && value <= option.max ? value : undefined
}

/** Returns true if changing the option from one value to the other may delete data. */
export function deletesData(
  option: TopicOption,
  from: string | number,
  to: string | number,
): boolean {
  if (option.kind === 'choice') return to === option.deletingChoice && from !== to
  const limit = (value: string | number): number =>
    value === unlimited ? Number.POSITIVE_INFINITY : Number(value)
  return option.lowerDeletes === true && limit(to) < limit(from)
}

/** Returns a label such as "Retention bytes". */
export function optionLabel({ flag }: TopicOption): string {
  return flag.charAt(2).toUpperCase() + flag.slice(3).replaceAll('-', ' ')
}
