// Exports and loads the headers that the object `headers` of a JSON line cannot express, such as repeated names and null
// values. The line then also has `headerList`, with every header in order. Headers that would make too long a line are
// `headersEncoded` instead, which is the base64 of their bytes in a record batch.

import { isUtf8 } from 'node:buffer'
import { QuorateError, type RecordHeader } from '@quorate/protocol'
import {
  EncodedHeaders,
  skipField,
  storedNameOf,
  VarintReader,
  varintByteLength,
  writeVarint,
} from '@quorate/protocol/private'

/** A header as it is stored. Its name need not be UTF-8. */
export interface StoredHeader {
  readonly name: Uint8Array
  readonly value: Uint8Array | null
}

type HeaderValues = Readonly<Record<string, string | Uint8Array>>

/** The most bytes of names and values that a line lists. No uncompressed batch has more. */
const listedBytesMax = 2 * 1024 * 1024
/** These decode as the client library does, which drops a byte-order mark only from values. */
const [nameDecoder, valueDecoder] = [
  new TextDecoder('utf-8', { ignoreBOM: true }),
  new TextDecoder(),
]

export function storedHeadersOf(headers: readonly RecordHeader[]): StoredHeader[] {
  return headers.map((header) => ({ name: storedNameOf(header), value: header.value }))
}

/** Returns the encoded headers if they are too large to be listed. */
export function encodedIfLarge(headers: readonly RecordHeader[]): EncodedHeaders | undefined {
  const [first] = headers
  if (first instanceof EncodedHeaders) return first
  const bytes = headers.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0)
  return bytes > listedBytesMax ? encodeHeaders(storedHeadersOf(headers)) : undefined
}

/** Returns true if `texts`, together with `headersBase64`, represents the headers without any loss. */
export function isExact(texts: HeaderValues, headers: readonly RecordHeader[]): boolean {
  const names = Object.keys(texts)
  return headers.every((header, at) => {
    const { key, value } = header
    // An object has each name once, and lists the names that are integers first.
    if (key !== names[at] || value === null) return false
    const hasMark = value[0] === 0xef && value[1] === 0xbb && value[2] === 0xbf
    return !hasMark && (!key.includes('\ufffd') || isUtf8(storedNameOf(header)))
  })
}

/**
 * Returns `listed` with the changes that `wanted` has, for example because a script has edited `headers`. A name that
 * `wanted` lacks is removed, and a name to which it gives another value gets only that one.
 */
export function withChanges(listed: readonly StoredHeader[], wanted: HeaderValues): StoredHeader[] {
  const last = lastValuesOf(listed)
  const unchanged = new Set(
    Object.keys(wanted).filter((key) => isSame(last.get(key), wanted[key]!)),
  )
  const changed = Object.entries(wanted).filter(([key]) => !unchanged.has(key))
  return [
    ...listed.filter(({ name }) => unchanged.has(nameDecoder.decode(name))),
    ...changed.map(([key, value]) => ({ name: Buffer.from(key), value: Buffer.from(value) })),
  ]
}

/** Returns the last value of each name, as `headers` shows it. A null value counts as empty. */
export function lastValuesOf(listed: readonly StoredHeader[]): Map<string, Uint8Array> {
  const empty = new Uint8Array()
  return new Map(listed.map(({ name, value }) => [nameDecoder.decode(name), value ?? empty]))
}

function isSame(stored: Uint8Array | undefined, given: string | Uint8Array): boolean {
  if (stored === undefined) return false
  if (typeof given !== 'string') return Buffer.compare(stored, given) === 0
  return isUtf8(stored) && valueDecoder.decode(stored) === given
}

export function encodeHeaders(headers: readonly StoredHeader[]): EncodedHeaders {
  const fields = headers.flatMap(({ name, value }) => [name, value])
  const sizeOf = (field: Uint8Array | null): number =>
    varintByteLength(field?.length ?? -1) + (field?.length ?? 0)
  const bytes = new Uint8Array(fields.reduce((sum, field) => sum + sizeOf(field), 0))
  let at = 0
  for (const field of fields) {
    at = writeVarint(bytes, at, field?.length ?? -1)
    if (field !== null) bytes.set(field, at)
    at += field?.length ?? 0
  }
  return new EncodedHeaders(bytes, headers.length)
}

/** Returns undefined unless the bytes are a whole number of valid headers. */
export function checkedHeaders(bytes: Uint8Array): EncodedHeaders | undefined {
  const reader = new VarintReader(bytes)
  let count = 0
  try {
    for (; reader.remaining > 0; count += 1) {
      if (skipField(reader) < 0) return undefined
      skipField(reader)
    }
  } catch (error) {
    if (error instanceof QuorateError) return undefined
    throw error
  }
  return new EncodedHeaders(bytes, count)
}
