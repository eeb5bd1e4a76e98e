// Converts the key, headers and value of a record to their JSON form. The node does this for every JSON reply that has
// records, and the client for dead letters that are too large for such a reply.
import { isUtf8 } from 'node:buffer'
import type { RecordContent } from '../bodies/record-bodies.ts'
import type { DecodedRecord, RecordHeader } from './record-codec.ts'

/** Returns a record's key, headers and value as text, or as Base64 where they are not UTF-8. */
export function recordContent(
  record: Pick<DecodedRecord, 'key' | 'headers' | 'value'>,
): RecordContent {
  const binary = binaryHeaders(record.headers)
  return {
    ...textOrBase64('key', record.key),
    headers: headersAs('utf8', record.headers),
    ...(binary.length === 0 ? {} : { headersBase64: headersAs('base64', binary) }),
    ...textOrBase64('value', record.value),
  }
}

/** Returns the headers whose values are not UTF-8. If a name is repeated, only its last value counts. */
export function binaryHeaders(headers: readonly RecordHeader[]): RecordHeader[] {
  const binary = new Map<string, RecordHeader>()
  for (const header of headers) {
    if (header.value === null || isUtf8(header.value)) binary.delete(header.key)
    else binary.set(header.key, header)
  }
  return [...binary.values()]
}

/** Returns up to 256 bytes of a key for use in lists, without cutting a UTF-8 character in two. */
export function shortKey(key: Uint8Array | null): Pick<RecordContent, 'key' | 'keyBase64'> {
  let end = 256
  while (key !== null && end > 253 && ((key[end] ?? 0) & 0xc0) === 0x80) end -= 1
  return textOrBase64('key', key?.subarray(0, end) ?? null)
}

function headersAs(
  encoding: 'utf8' | 'base64',
  headers: DecodedRecord['headers'],
): Record<string, string> {
  return Object.fromEntries(
    headers.map(({ key, value }) => [
      key,
      value?.length ? Buffer.from(value).toString(encoding) : '',
    ]),
  )
}

function textOrBase64(name: 'key' | 'value', bytes: Uint8Array | null): Partial<RecordContent> {
  if (bytes === null) return {}
  const copy = Buffer.from(bytes)
  return isUtf8(bytes)
    ? { [name]: copy.toString() }
    : { [`${name}Base64`]: copy.toString('base64') }
}
