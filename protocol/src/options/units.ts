// The units of durations and sizes, with which the client, the nodes, the command line and the console read and write
// amounts such as `7d` and `64MiB`.

/** Maps the name of each unit to its size. The largest unit comes first, and the last one has the size 1. */
export type Units = ReadonlyMap<string, number>

export const durationUnits: Units = new Map([
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
  ['ms', 1],
])
export const sizeUnits: Units = new Map([
  ['TiB', 1024 ** 4],
  ['GiB', 1024 ** 3],
  ['MiB', 1024 ** 2],
  ['KiB', 1024],
  ['B', 1],
])

/** Parses an amount such as `90s` or `1.5GiB`, rounded to the smallest unit. Returns NaN for any other text. */
export function parseAmount(units: Units, text: string): number {
  const match = /^(\d+(?:\.\d+)?)([a-zA-Z]+)$/.exec(text)
  if (match === null) return Number.NaN
  return Math.round(Number(match[1]) * (units.get(match[2]!) ?? Number.NaN))
}

/** Converts a value to the largest unit in which its amount `fits`, or else to the smallest unit. */
export function inLargestUnit(
  units: Units,
  value: number,
  fits: (amount: number) => boolean = (amount) => amount >= 1,
): [amount: number, unit: string] {
  const [unit, size] = [...units].find(([, each]) => each === 1 || fits(value / each))!
  return [value / size, unit]
}

const isWhole = (amount: number): boolean => amount !== 0 && Number.isInteger(amount)

/** Formats a duration exactly, in the largest unit that needs no fraction. */
export function durationText(ms: number): string {
  return inLargestUnit(durationUnits, ms, isWhole).join('')
}

/** Formats a size exactly, in the largest unit that needs no fraction. */
export function sizeText(bytes: number): string {
  return inLargestUnit(sizeUnits, bytes, isWhole).join('')
}

/** Returns a text such as `1 record` or `2 records`. */
export function counted(count: number, noun: string, digits: string = String(count)): string {
  return `${digits} ${noun}${count === 1 ? '' : 's'}`
}
