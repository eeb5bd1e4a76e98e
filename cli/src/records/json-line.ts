// Reads the lines of JSON that `quorate produce` is given: the key for `--key-field`, or a whole
// record for `--input jsonl`. A line that cannot be read fails with QUORATE_DECODE_FAILED.

import type { SendOptions } from '@quorate/client'
import { bytesOfBase64, utf8Text } from '@quorate/node/text/encoding'
import { isJsonObject, mustBe, shownJson } from '@quorate/node/text/shown-json'
import {
  expiryHeader,
  nearestName,
  originHeader,
  QuorateError,
  type RecordHeader,
} from '@quorate/protocol'
import { type StoredForm, separateHeaders, storedForm } from '@quorate/protocol/private'
import { timeOfText } from '../common/arguments.ts'
import {
  checkedHeaders,
  encodeHeaders,
  lastValuesOf,
  type StoredHeader,
  withChanges,
} from './header-list.ts'
import type { LineRecord } from './record-line.ts'

/**
 * Returns the key from a line of JSON. A top-level field named exactly `field` takes precedence. Otherwise `field`
 * is a dotted path (`user.id`, `items.0.id`). `place` names the line in errors, such as `line 3`.
 */
export function jsonField(line: Uint8Array, field: string, place: string): string {
  const found = jsonOf(line, place)
  const value = fieldOf(found, field)
  if (value === undefined) throw failure(`${place} has no field ${field}${kindNote(found, field)}`)
  if (value === null) throw failure(`${place}: ${field} is null, which cannot be a key`)
  if (typeof value === 'string') {
    // UTF-8 encodes every unpaired surrogate as the same bytes, so two different keys would collide.
    if (!value.isWellFormed())
      throw failure(`${place}: ${field} contains an unpaired surrogate, which is not valid Unicode`)
    return value
  }
  const text = utf8Text(line) ?? ''
  const digits = mayRound.test(text) ? fieldOf(JSON.parse(withQuotedNumbers(text)), field) : value
  const key = keyJson(value, digits)
  if (key !== undefined) return key
  throw failure(
    `${place}: ${field} is nested deeper than ${keyDepthMax} levels, the limit of a key`,
  )
}

/** Parses a line of JSON, which may be nested to any depth. */
export function jsonOf(line: Uint8Array, place: string): unknown {
  const text = utf8Text(line)
  if (text === undefined) throw failure(`${place} is not UTF-8`)
  try {
    return JSON.parse(text)
  } catch (cause) {
    const advice = layoutAdvice(line)
    if (advice === undefined) throw failure(`${place} is not JSON`, cause)
    throw failure(`${place} is not JSON on its own; ${advice}`)
  }
}

/**
 * Returns a suffix for the "has no field" error that says why: the line is not a JSON object. Returns an empty
 * string for an object, and for an array if `field` begins with an index, as in `0.id`.
 */
function kindNote(found: unknown, field: string): string {
  if (isJsonObject(found)) return ''
  if (!Array.isArray(found)) return `, because it is ${shownJson(found)} and not an object`
  return /^\d+(?:\.|$)/.test(field) ? '' : `, because it is an array; ${arrayAdvice}`
}

function failure(detail: string, cause?: unknown): QuorateError {
  return new QuorateError('QUORATE_DECODE_FAILED', detail, { cause })
}

function fieldOf(found: unknown, path: string): unknown {
  if (hasOwn(found, path)) return found[path]
  for (let dot = path.indexOf('.'); dot !== -1; dot = path.indexOf('.', dot + 1)) {
    const name = path.slice(0, dot)
    const value = hasOwn(found, name) ? fieldOf(found[name], path.slice(dot + 1)) : undefined
    if (value !== undefined) return value
  }
  return undefined
}

function hasOwn(found: unknown, name: string): found is Readonly<Record<string, unknown>> {
  if (typeof found !== 'object' || found === null) return false
  // An array has a `length` property, which is not a field of the JSON.
  return Object.hasOwn(found, name) && (!Array.isArray(found) || /^\d+$/.test(name))
}

/** The maximum nesting depth of arrays and objects in a key. */
const keyDepthMax = 10_000

/** Matches a number that `JSON.parse` might round: one with an exponent, or with 16 or more digits and dots. */
const mayRound: RegExp = /[\d.]{16}|\d[eE]/

/** Puts quotes around every number in a JSON text, so that parsing it keeps the structure and the original digits. */
function withQuotedNumbers(json: string): string {
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
    token.startsWith('"') ? token : `"${token}"`,
  )
}

interface Pending {
  readonly value: unknown
  readonly digits: unknown
  readonly depth: number
}

/**
 * Serialises a key as `JSON.stringify` does, except that a number which JavaScript would round keeps its
 * original digits. Two different 19-digit ids therefore stay different keys. It does not use recursion, so
 * its depth limit does not depend on the stack size.
 *
 * `digits` is the same value parsed from `withQuotedNumbers`, or `value` itself if no number can be rounded.
 * Returns undefined if the value is nested deeper than `keyDepthMax`.
 */
function keyJson(value: unknown, digits: unknown): string | undefined {
  let json = ''
  const stack: (Pending | string)[] = [{ value, digits, depth: 0 }]
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    if (typeof next === 'string') json += next
    else if (typeof next.value !== 'object' || next.value === null) json += scalarJson(next)
    else if (next.depth >= keyDepthMax) return undefined
    else for (const part of partsOf(next).reverse()) stack.push(part)
  }
  return json
}

/** Splits an array or an object into the parts to serialise, in order: its punctuation and its members. */
function partsOf({ value, digits, depth }: Pending): (Pending | string)[] {
  const isArray = Array.isArray(value)
  const members = Object.entries(value as object).flatMap(([name, member], index) => [
    (index === 0 ? '' : ',') + (isArray ? '' : `${JSON.stringify(name)}:`),
    { value: member, digits: (digits as Record<string, unknown>)[name], depth: depth + 1 },
  ])
  return isArray ? ['[', ...members, ']'] : ['{', ...members, '}']
}

function scalarJson({ value, digits }: Pending): string {
  const isRounded =
    typeof value === 'number' && typeof digits === 'string' && plain(digits) !== plain(`${value}`)
  return isRounded ? digits : JSON.stringify(value)
}

/**
 * Normalises a decimal number, so that equal numbers such as `1.50` and `1.5`, or `1e3` and `1000`, give the
 * same text.
 */
function plain(number: string): string {
  const [, sign = '', whole = '', fraction = '', exponent = '0'] =
    /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(number) ?? []
  const digits = `${whole}${fraction}`.replace(/^0+/, '')
  const significant = digits.replace(/0+$/, '')
  if (significant === '') return '0'
  const zeros = digits.length - significant.length
  return `${sign}${significant}e${Number(exponent) - fraction.length + zeros}`
}

type Fields = Readonly<Record<string, unknown>>
type HeaderValues = NonNullable<SendOptions['headers']>
type Wrong = (what: string) => QuorateError

/**
 * Converts a parsed line in the format of `consume -o jsonl` into a record. Binary data comes as base64 in fields
 * such as `valueBase64`, and a `value` of null means a tombstone. Throws QUORATE_DECODE_FAILED if a field is missing,
 * invalid or misspelt. The `added` headers replace those of the line that have their names.
 */
export function recordOf(found: unknown, place: string, added: HeaderValues = {}): LineRecord {
  const wrong = (what: string) => failure(`${place}: ${what}`)
  if (Array.isArray(found)) throw wrong(`expected an object, but found an array; ${arrayAdvice}`)
  if (!isJsonObject(found)) {
    throw wrong(`expected an object as consume -o jsonl prints it, but found ${shownJson(found)}`)
  }
  checkFields(found, wrong)
  const value = bytesOf(found, 'value', wrong) ?? null
  if (value === null && found['value'] !== null) {
    if (found['valueBase64'] === null) throw wrong(mustBe('valueBase64', 'base64', null))
    throw wrong(`it has neither value nor valueBase64; ${wholeLines}`)
  }
  const key = bytesOf(found, 'key', wrong)
  const isEmpty = value === null && key === undefined
  // `consume` prints a record that has neither with `"key":null`.
  if (isEmpty && found['key'] !== null)
    throw wrong('value is null, which means a tombstone, but a tombstone needs a key')
  const listed = listedHeaders(found, wrong)
  const headers = { ...headersIn(found, listed, wrong), ...added }
  const timestampMs = timestampOf(found['timestamp'], wrong)
  const stored: StoredForm = {
    headers: listed ? exactHeaders(listed, headers) : encodedHeaders(found, headers, wrong),
    timestampMs,
  }
  const isDate = timestampMs !== undefined && new Date(timestampMs).getTime() >= 0
  const isCopy =
    isEmpty ||
    wasRead(found) ||
    stored.headers !== undefined ||
    (timestampMs !== undefined && !isDate)
  return {
    value,
    options: {
      ...(key === undefined ? {} : { key }),
      ...(Object.keys(headers).length === 0 ? {} : { headers }),
      ...(isDate && { timestamp: new Date(timestampMs) }),
      ...(isCopy && { [storedForm]: stored }),
    },
  }
}

/** Returns true for a line that was read from a topic. */
function wasRead(fields: Fields): boolean {
  return given(fields['offset']) !== undefined
}

const wholeLines = 'to send each line as a value, leave out --input jsonl'

const fieldNames = [
  ...['topic', 'partition', 'offset', 'timestamp', 'headers', 'headersBase64'],
  ...['key', 'keyBase64', 'value', 'valueBase64'],
]

/** Refuses misspelt field names. If `kye` were ignored, the record would silently have no key. */
function checkFields(fields: Fields, wrong: Wrong): void {
  for (const name of Object.keys(fields)) {
    const meant = fieldNames.includes(name) ? undefined : nearestName(name, fieldNames)
    if (meant !== undefined && !Object.hasOwn(fields, meant)) {
      throw wrong(`unknown field ${name}; did you mean ${meant}?`)
    }
  }
}

function bytesOf(fields: Fields, name: string, wrong: Wrong): Uint8Array | undefined {
  const text = given(fields[name])
  const coded = given(fields[`${name}Base64`])
  if (text === undefined) {
    return coded === undefined ? undefined : decoded(coded, `${name}Base64`, wrong)
  }
  if (coded !== undefined) throw wrong(`it has both ${name} and ${name}Base64`)
  return Buffer.from(textOf(text, name, wrong))
}

/**
 * Treats null as absent. `consume` prints null for a missing key.
 */
function given(found: unknown): unknown {
  return found === null ? undefined : found
}

function textOf(found: unknown, name: string, wrong: Wrong): string {
  if (typeof found !== 'string') throw wrong(mustBe(name, 'a string', found))
  // An unpaired surrogate, such as `\ud83d`, cannot be encoded in UTF-8 and would be stored as U+FFFD.
  if (!found.isWellFormed())
    throw wrong(`${name} contains an unpaired surrogate, which is not valid Unicode`)
  return found
}

function decoded(found: unknown, name: string, wrong: Wrong): Uint8Array {
  const bytes = typeof found === 'string' ? bytesOfBase64(found) : undefined
  if (bytes === undefined) throw wrong(mustBe(name, 'base64', found))
  return bytes
}

function headersIn(
  fields: Fields,
  listed: readonly StoredHeader[] | undefined,
  wrong: Wrong,
): HeaderValues {
  const texts = entriesOf(fields, 'headers', wrong)
  const coded = entriesOf(fields, 'headersBase64', wrong)
  const headers = Object.fromEntries<string | Uint8Array>([
    ...(texts === undefined && listed !== undefined ? lastValuesOf(listed) : []),
    ...(texts ?? []).map(
      ([name, value]) => [name, textOf(value, `header ${name}`, wrong)] as const,
    ),
    ...(coded ?? []).map(
      ([name, value]) => [name, decoded(value, `header ${name}`, wrong)] as const,
    ),
  ])
  // A line with an `offset` was read from a topic, so drop its expiry and origin headers, which describe the
  // old record. The client library drops dead-letter headers by itself.
  if (!wasRead(fields)) return headers
  const { [expiryHeader]: _expiry, [originHeader]: _origin, ...own } = headers
  return own
}

function listedHeaders(fields: Fields, wrong: Wrong): StoredHeader[] | undefined {
  const list = given(fields['headerList'])
  if (list === undefined) return undefined
  if (!Array.isArray(list)) throw wrong(mustBe('headerList', 'an array', list))
  return list.map((item: unknown, at) => {
    const wrongItem = (what: string) => wrong(`headerList[${at}]: ${what}`)
    const name = isJsonObject(item) ? bytesOf(item, 'key', wrongItem) : undefined
    if (name === undefined)
      throw wrongItem('expected an object such as {"key":"trace","value":"a"}')
    return { name, value: bytesOf(item as Fields, 'value', wrongItem) ?? null }
  })
}

function exactHeaders(listed: readonly StoredHeader[], wanted: HeaderValues): RecordHeader[] {
  // The client library sends these headers as they are, so those of a dead letter are dropped here.
  const isLetter = Object.hasOwn(wanted, 'q-dead-home')
  const own = Object.entries(wanted).filter(([name]) => !isLetter || !name.startsWith('q-dead-'))
  return [encodeHeaders(withChanges(listed, Object.fromEntries(own)))]
}

/** Returns the headers of `headersEncoded`, if the line has it. The `wanted` ones are added after them. */
function encodedHeaders(
  fields: Fields,
  wanted: HeaderValues,
  wrong: Wrong,
): RecordHeader[] | undefined {
  const coded = given(fields['headersEncoded'])
  if (coded === undefined) return undefined
  const encoded = checkedHeaders(decoded(coded, 'headersEncoded', wrong))
  if (encoded === undefined) throw wrong('headersEncoded is not as consume -o jsonl prints it')
  let headers: RecordHeader[] = [encoded]
  for (const name of wasRead(fields) ? [expiryHeader, originHeader] : [])
    headers = separateHeaders(headers, name).others
  return [...headers, ...exactHeaders([], wanted)]
}

function entriesOf(fields: Fields, name: string, wrong: Wrong): [string, unknown][] | undefined {
  const found = given(fields[name])
  if (found === undefined) return undefined
  if (isJsonObject(found)) return Object.entries(found)
  throw wrong(mustBe(name, 'an object such as {"trace":"a"}', found))
}

/** Returns milliseconds since 1970. They may be negative, as in the records of Kafka producers. */
function timestampOf(found: unknown, wrong: Wrong): number | undefined {
  if (given(found) === undefined) return undefined
  const timeMs = typeof found === 'string' ? timeOfText(found)?.getTime() : found
  if (Number.isSafeInteger(timeMs)) return timeMs as number
  const expected = 'a time such as 2026-12-18T09:00:00Z or whole milliseconds since 1970'
  throw wrong(mustBe('timestamp', expected, found))
}

const sniffedBytes = 256

const arrayAdvice =
  "produce reads one JSON object per line, so convert an array first: jq -c '.[]' FILE"

const indentedAdvice =
  'produce reads one JSON object per line, so convert indented JSON first: jq -c . FILE'

/**
 * Says how to convert JSON that is not one object per line. It reads only the start of the line, so it
 * also works for lines that are too long. Returns undefined for other lines, including log lines such as
 * `[INFO] started` or `[2026-12-18] started`.
 */
export function layoutAdvice(line: Uint8Array): string | undefined {
  const start = Buffer.from(line.subarray(0, sniffedBytes)).toString('latin1')
  if (/^\s*\[\s*(?:$|[{["]|-?[\d.]+\s*,)/.test(start)) return arrayAdvice
  return /^\s*\{\s*$/.test(start) ? indentedAdvice : undefined
}
