// Parses an input line of `quorate produce`. A line is a plain value, a key followed by a value, a JSON object with
// the key in a field, a whole record as JSON, or the key of a tombstone. json-line.ts parses the JSON.
import type { SendOptions } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import { checkText, headerOf, oneOf } from '../common/arguments.ts'
import { UsageError } from '../common/errors.ts'
import { jsonField, jsonOf, recordOf } from './json-line.ts'

export interface LineOptions {
  readonly input?: string
  readonly key?: string
  readonly keyField?: string
  readonly keySeparator?: string
  readonly header?: readonly string[]
  readonly tombstone?: boolean
}

export interface LineRecord {
  /** The value is null for a tombstone. */
  readonly value: Uint8Array | null
  readonly options: SendOptions
}

/**
 * Converts an input line to a record, or returns undefined to skip it. `place` names the line in errors, such
 * as `line 3`.
 */
export type LineReader = (line: Uint8Array, place: string) => LineRecord | undefined

const inputFormats = ['raw', 'jsonl'] as const

/** Returns the `LineReader` for these options. Throws a UsageError if they cannot be combined. */
export function lineReader(options: LineOptions): LineReader {
  const { input = 'raw', key, keyField, keySeparator } = options
  const given = Object.fromEntries((options.header ?? []).map(headerOf))
  oneOf('--input', input, inputFormats)
  checkKeys(options)
  checkText('--key', key)
  checkText('--key-field', keyField)
  if (input === 'jsonl') {
    return (line, place) => {
      if (isBlank(line)) return undefined
      return recordOf(jsonOf(line, place), place, given)
    }
  }
  const common = Object.keys(given).length === 0 ? {} : { headers: given }
  if (options.tombstone === true) {
    return (line) =>
      line.byteLength === 0 ? undefined : { value: null, options: { ...common, key: line } }
  }
  if (keyField !== undefined) {
    return (line, place) =>
      isBlank(line)
        ? undefined
        : { value: line, options: { ...common, key: jsonField(line, keyField, place) } }
  }
  if (keySeparator !== undefined) {
    const separator = separatorBytes(keySeparator)
    return (line, place) => {
      if (line.byteLength === 0 || (line.byteLength === 1 && line[0] === carriageReturn)) {
        return undefined
      }
      const { key: found, value } = keyBefore(line, separator, place)
      return { value, options: found === undefined ? common : { ...common, key: found } }
    }
  }
  const same = key === undefined ? common : { ...common, key }
  return (line) => ({ value: line, options: same })
}

function checkKeys({ input, key, keyField, keySeparator, tombstone }: LineOptions): void {
  const ways = [
    ['--key', key],
    ['--key-field', keyField],
    ['--key-separator', keySeparator],
    ['--input jsonl', input === 'jsonl' ? input : undefined],
  ].flatMap(([flag, value]) => (value === undefined ? [] : [flag]))
  if (tombstone === true && ways.length > 0) {
    throw new UsageError(
      `--tombstone and ${ways[0]} cannot be combined, because --tombstone reads one key from each line`,
    )
  }
  if (ways.length > 1)
    throw new UsageError(
      `${ways.join(' and ')} cannot be combined, because each of them sets the key`,
    )
}

/** Validates `--key-separator`, and returns its bytes. `\t` stands for a tab. */
export function separatorBytes(text: string): Uint8Array {
  checkText('--key-separator', text)
  if (text === '' || text.includes('\n')) {
    throw new UsageError(
      '--key-separator must be one or more characters other than a newline, such as : or \\t',
    )
  }
  return Buffer.from(text.replaceAll('\\t', '\t'))
}

/** Splits a line into key and value. An empty key means no key, to match what `consume` prints for a missing key. */
function keyBefore(line: Uint8Array, separator: Uint8Array, place: string) {
  const end = Buffer.from(line.buffer, line.byteOffset, line.byteLength).indexOf(separator)
  if (end === -1) {
    const text = Buffer.from(separator).toString()
    throw new QuorateError(
      'QUORATE_DECODE_FAILED',
      `${place} does not contain the key separator ${JSON.stringify(text)}`,
    )
  }
  const value = line.subarray(end + separator.byteLength)
  return { key: end === 0 ? undefined : line.subarray(0, end), value }
}

const carriageReturn = 13
const jsonSpace = new Set([9, carriageReturn, 32])

function isBlank(line: Uint8Array): boolean {
  return line.every((byte) => jsonSpace.has(byte))
}
