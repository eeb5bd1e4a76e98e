// Formats sizes, durations and counts for people, in the output of commands such as `quorate doctor`.
// cli/src/common/arguments.ts parses the same units.
import { type TopicOption, unlimited } from '@quorate/protocol/private'

export type Units = readonly (readonly [name: string, size: number])[]

export const sizeUnits: Units = [
  ['TiB', 1024 ** 4],
  ['GiB', 1024 ** 3],
  ['MiB', 1024 ** 2],
  ['KiB', 1024],
  ['B', 1],
]
export const durationUnits: Units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
  ['ms', 1],
]

/** Formats a size exactly, in the largest unit that needs no fraction. */
export function sizeText(bytes: number): string {
  return inUnits(bytes, sizeUnits)
}

/** Formats a size in the largest unit that fits, with one decimal place for values below 10: `1.5GiB`, `812KiB`. */
export function roughSizeText(bytes: number): string {
  const [name, size] = sizeUnits.find(([, each]) => bytes >= each) ?? ['B', 1]
  const value = bytes / size
  return `${value >= 10 || size === 1 ? Math.round(value) : Math.round(value * 10) / 10}${name}`
}

export function durationText(ms: number): string {
  return inUnits(ms, durationUnits)
}

/** Formats a duration, rounded down, in the largest unit that gives a value of at least 2: `90s`, `36h`. */
export function roughDurationText(ms: number): string {
  const [name, size] = durationUnits.find(([, each]) => ms >= 2 * each) ?? ['ms', 1]
  return `${Math.floor(ms / size)}${name}`
}

/** Formats the value of a topic option in the syntax that its command-line flag accepts. */
export function topicOptionText({ kind }: TopicOption, value: number | string): string {
  if (value === unlimited) return 'unlimited'
  if (typeof value === 'string' || kind === 'count') return String(value)
  return kind === 'size' ? sizeText(value) : durationText(value)
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

function inUnits(value: number, units: Units): string {
  const [name, size] = units.find(([, each]) => value % each === 0 && value >= each) ?? ['', 1]
  return `${value / size}${name}`
}
