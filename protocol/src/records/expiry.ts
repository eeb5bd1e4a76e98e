// Reads and writes the header `q-expires-at`, which holds a record's expiry in cluster time, as
// decimal milliseconds since 1970. If the header is repeated, the last one counts. An invalid value
// means that the record never expires. Producers write it, and leaders (record-walk.ts) and streams
// read it.
import { separateHeaders } from './encoded-headers.ts'
import type { CopiedRecord, RecordHeader, RecordInput } from './record-codec.ts'

export const expiryHeader = 'q-expires-at'
const digitsMax = 16
/** The maximum number of bytes that the header adds to a record, including the growth of length fields. */
export const expiryHeaderBytes: number = expiryHeader.length + digitsMax + 4
export const neverMs: number = Number.POSITIVE_INFINITY

const encoder = new TextEncoder()

/** Returns the record with this expiry, replacing any expiry header copied from another record. */
export function withExpiry(record: RecordInput, expiryMs: number): Required<RecordInput> {
  const { key, value, timestampMs, isCopy } = record as CopiedRecord
  const digits = String(Math.min(Math.ceil(expiryMs), Number.MAX_SAFE_INTEGER))
  const headers = separateHeaders(record.headers ?? [], expiryHeader).others
  headers.push({ key: expiryHeader, value: encoder.encode(digits) })
  return { key, value, timestampMs, headers, ...(isCopy && { isCopy }) }
}

export function expiryOf(headers: readonly RecordHeader[]): number {
  let expiryMs = neverMs
  for (const { key, value } of headers) {
    if (key === expiryHeader && value !== null) expiryMs = expiryBetween(value, 0, value.length)
  }
  return expiryMs
}

export function namesExpiry(bytes: Uint8Array, from: number, to: number): boolean {
  if (to - from !== expiryHeader.length) return false
  for (let at = from; at < to; at += 1) {
    if (bytes[at] !== expiryHeader.charCodeAt(at - from)) return false
  }
  return true
}

export function expiryBetween(bytes: Uint8Array, from: number, to: number): number {
  if (to === from || to - from > digitsMax) return neverMs
  let expiryMs = 0
  for (let at = from; at < to; at += 1) {
    const digit = bytes[at]! - 0x30
    if (digit < 0 || digit > 9) return neverMs
    expiryMs = 10 * expiryMs + digit
  }
  return expiryMs
}
