// Labels the options of a topic, and reads their values in the syntax of the command line.
import {
  durationUnits,
  parseAmount,
  sizeUnits,
  type TopicOption,
  unlimited,
} from '@quorate/protocol/browser'

/** Returns undefined if the text is not a value of the option's kind, or is out of its range. */
export function optionValue(option: TopicOption, text: string): string | number | undefined {
  if (option.kind === 'choice') return option.choices.includes(text) ? text : undefined
  if (text === 'unlimited') return option.allowsUnlimited && unlimited
  const count = /^\d+$/.test(text) ? Number(text) : Number.NaN
  const units = option.kind === 'size' ? sizeUnits : durationUnits
  const value = option.kind === 'count' ? count : parseAmount(units, text)
  return value >= option.min && value <= option.max ? value : undefined
}

/** Returns a label such as "Retention bytes". */
export function optionLabel({ flag }: TopicOption): string {
  return flag.charAt(2).toUpperCase() + flag.slice(3).replaceAll('-', ' ')
}
