// Formats values for display. Text that comes from other programs, such as keys, errors and process names, is
// escaped so that it cannot control the terminal.
import type { DeadLetter } from '@quorate/client'
import { escaped, printable } from '@quorate/node/observe/printable'
import { roughDurationText } from '@quorate/node/text/units'
import { shellWord } from '@quorate/protocol/private'
import { type FabricFlags, fabricWords } from './fabric-flags.ts'

export { printable }

/** Formats a time as ISO 8601, or as a plain number if a producer set it outside the range of `Date`. */
export function timeText(timeMs: number): string {
  return new Date(timeMs).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? `${timeMs}`
}

export function spanText(ms: number | undefined): string {
  return ms === undefined ? '?' : roughDurationText(ms)
}

export function keyText({ key, keyBase64 }: Pick<DeadLetter, 'key' | 'keyBase64'>): string {
  const text = shortened(keyBase64 === undefined ? (key ?? '') : `base64:${keyBase64}`, 40)
  // The padding of a table would hide a space at either end.
  return printable(text).replace(/^\s|\s$/g, escaped)
}

export function errorLine(error: string): string {
  return printable(shortened(error.split('\n', 1)[0]!, 100))
}

export function shortened(text: string, lengthMax: number): string {
  const characters = [...text.slice(0, 2 * lengthMax + 1)]
  return characters.length > lengthMax ? `${characters.slice(0, lengthMax - 1).join('')}…` : text
}

/** Draws a progress bar. `share` is the filled fraction, from 0 to 1. */
export function bar(share: number, columns = 30): string {
  const filled = Math.round(share * columns)
  return `[${'#'.repeat(filled)}${'.'.repeat(columns - filled)}]`
}

export function percentBar(share: number): string {
  const part = Math.min(1, share)
  return `${bar(part)} ${String(Math.floor(part * 100)).padStart(3)} %`
}

/** Returns these flags as the end of a suggested command, each after a space. */
export function fabricText(flags: Partial<FabricFlags>): string {
  return fabricWords(flags)
    .map((word) => ` ${shellWord(word)}`)
    .join('')
}
