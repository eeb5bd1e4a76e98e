// When a record is of no use any more: its header `q-expires-at`, decimal milliseconds since 1970 by the
// cluster's clock. Of several the last one counts, and one that is no such number means never. Written by
// producers; read by leaders (record-walk.ts) and by streams.
import type { RecordHeader, RecordInput } from './record-codec.ts'

export const expiryHeader = 'q-expires-at'
const digitsMax = 16
/** What it adds to a record at most, with the lengths that it makes longer. */
export const expiryHeaderBytes: number = expiryHeader.length + digitsMax + 4
export const neverMs: number = Number.POSITIVE_INFINITY

const encoder = new TextEncoder()

/** In place of one that was passed on from another record. */
export function withExpiry(record: RecordInput, expiryMs: number): Required<RecordInput> {
  const { key, value, timestampMs } = record
  const digits = String(Math.min(Math.ceil(expiryMs), Number.MAX_SAFE_INTEGER))
  const headers = (record.headers ?? []).filter((header) => header.key !== expiryHeader)
  headers.push({ key: expiryHeader, value: encoder.encode(digits) })
  return { key, value, timestampMs, headers }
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
