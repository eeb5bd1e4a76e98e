// The format of a log entry: a 64-byte header with its own CRC, followed by the unchanged payload.
// The WAL, segments and mesh frames all use it. This file creates entries on the leader, and
// verifies them on followers and after reads. The layout is in docs/reference/storage-format.md.

import {
  type BatchHeader,
  batchCrcFrom,
  type Chunks,
  chunksOf,
  crc32c,
  emptyChunks,
  readInt64,
  readUint64,
  viewOf,
  writeInt64,
  writeUint64,
} from '@quorate/protocol'
import { copyHead, crc32cBetween } from '@quorate/protocol/private'
import type { Chain, LogPoint } from '@quorate/raft'
import { nextChain, sameChain } from './chain.ts'
import { sectionsOf } from './compound-entry.ts'
import { decodeConfiguration } from './configuration-entry.ts'
import { EntryType, type LogEntry } from './log-entry.ts'

export { chainText, parseChainText } from './chain.ts'

export const entryHeaderBytes = 64

/**
 * The maximum payload length in a valid entry header. No node accepts a payload this large, so a
 * greater length means damage.
 */
const payloadBytesMax = 64 * 1024 * 1024

/** The positions of the header's fields. `headerCrc` is the CRC-32C of the other 60 bytes. */
const at = {
  headerCrc: 0,
  payloadBytes: 4,
  index: 8,
  term: 16,
  appendTime: 24,
  chainHigh: 32,
  chainLow: 36,
  baseOffset: 40,
  offsetCount: 48,
  payloadCrc: 52,
  type: 56,
} as const

/** The fields of an entry other than its payload. */
export interface EntryHeader {
  readonly index: number
  readonly term: number
  readonly chain: Chain
  readonly sizeBytes: number
  /** An EntryType, or `indexBlockType` in a segment. */
  readonly type: number
  readonly appendTimeMs: number
  readonly payloadBytes: number
  readonly payloadCrc: number
  readonly baseOffset: number
  readonly nextOffset: number
}

export interface EntryFields {
  readonly term: number
  readonly type: EntryType
  readonly appendTimeMs: number
  readonly payload: Chunks
  /** The offset range of all readable batches in the entry together. It is absent if the entry has none. */
  readonly recordsHeader?: Pick<BatchHeader, 'baseOffset' | 'lastOffsetDelta'> | undefined
}

/**
 * Creates the log entry that follows `previous`. Record batches in the payload must already have
 * their offsets, and the payload must not change afterwards.
 */
export function makeEntry(previous: LogPoint, fields: EntryFields): LogEntry {
  const { term, type, appendTimeMs, payload, recordsHeader } = fields
  const hasOffsets = type === EntryType.records || type === EntryType.restore
  if (type !== EntryType.compound && hasOffsets !== (recordsHeader !== undefined)) {
    throw new Error('a records header belongs to records and to nothing else')
  }
  const index = previous.index + 1
  const payloadBytes = payload.byteLength
  const payloadCrc = hashPayload(type, payload)
  const chained = { index, term, type, appendTimeMs, payloadBytes, payloadCrc }
  return withConfiguration({
    index,
    term,
    chain: nextChain(previous.chain, chained),
    sizeBytes: entryHeaderBytes + payloadBytes,
    type,
    appendTimeMs,
    payload,
    payloadCrc,
    baseOffset: recordsHeader === undefined ? -1 : recordsHeader.baseOffset,
    nextOffset:
      recordsHeader === undefined
        ? -1
        : recordsHeader.baseOffset + recordsHeader.lastOffsetDelta + 1,
  })
}

/**
 * Verifies an entry from a peer or from disk, reading its payload once. Returns a description of
 * the fault, or undefined if the entry is intact and follows `previous`.
 */
export function verifyEntry(previous: LogPoint, entry: LogEntry): string | undefined {
  return verifyChain(previous, entry) ?? verifyPayload(entry)
}

/** Like `verifyEntry`, but does not read the payload. */
export function verifyChain(previous: LogPoint, entry: LogEntry): string | undefined {
  const { index, term, type, appendTimeMs, payloadCrc } = entry
  if (index !== previous.index + 1) return `index ${index} after ${previous.index}`
  const payloadBytes = entry.payload.byteLength
  if (entry.sizeBytes !== entryHeaderBytes + payloadBytes) return `length at index ${index}`
  const fields = { index, term, type, appendTimeMs, payloadBytes, payloadCrc }
  const chain = nextChain(previous.chain, fields)
  return sameChain(chain, entry.chain) ? undefined : `chain at index ${index}`
}

/** Like `verifyEntry`, but skips the chain, for an entry whose predecessor is not available. */
export function verifyPayload(entry: LogEntry): string | undefined {
  const { payload, type } = entry
  if (hashPayload(type, payload) !== entry.payloadCrc) return `payload CRC at index ${entry.index}`
  if (type === EntryType.configuration && entry.configuration === undefined) {
    return `configuration at index ${entry.index}`
  }
  if (type === EntryType.compound) return verifyCompound(entry)
  if (type === EntryType.records) return verifyRecords(entry)
  const { baseOffset, nextOffset } = entry
  const isValid = type === EntryType.restore ? baseOffset > 0 : baseOffset === -1
  return isValid && nextOffset === baseOffset ? undefined : `offsets at index ${entry.index}`
}

/** Verifies a compound entry. Its offsets are compared with its batches only when it is applied. */
function verifyCompound({ index, payload, baseOffset }: LogEntry): string | undefined {
  const readable = sectionsOf(payload)?.readable
  if (readable === undefined) return `lengths at index ${index}`
  return (readable.byteLength === 0) === (baseOffset === -1)
    ? undefined
    : `offsets at index ${index}`
}

/** The start of a record batch, up to its last offset delta, is copied here. That costs less than a view of each batch. */
const batchStart = new Uint8Array(batchCrcFrom + 6)
const batchStartView = viewOf(batchStart)

function verifyRecords(entry: LogEntry): string | undefined {
  const { payload } = entry
  if (payload.byteLength < batchStart.length) return `batch length at index ${entry.index}`
  copyHead(payload, 0, batchStart)
  const view = batchStartView
  if (crc32cBetween(payload, batchCrcFrom, payload.byteLength) !== view.getUint32(17)) {
    return `batch CRC at index ${entry.index}`
  }
  const baseOffset = readInt64(view, 0)
  const nextOffset = baseOffset + view.getInt32(23) + 1
  return baseOffset === entry.baseOffset && nextOffset === entry.nextOffset
    ? undefined
    : `offsets at index ${entry.index}`
}

/** Computes `LogEntry.payloadCrc`. For a record batch, it skips what the batch's own CRC covers. */
function hashPayload(type: number, payload: Chunks): number {
  return type === EntryType.records ? crc32cBetween(payload, 0, batchCrcFrom) : crc32c(payload)
}

/** Returns entries in their disk format, each with its header. The payloads are not copied. */
export function encodeEntries(entries: readonly LogEntry[]): Chunks {
  if (entries.length === 0) return emptyChunks
  const pieces: Uint8Array[] = []
  for (const entry of entries) pieces.push(encodeEntryHeader(entry), ...entry.payload.pieces)
  return chunksOf(...pieces)
}

export function encodeEntryHeader(entry: LogEntry): Uint8Array {
  const bytes = new Uint8Array(entryHeaderBytes)
  writeEntryHeader(bytes, entry)
  return bytes
}

/** A header's CRC is computed in this buffer, because copying 64 bytes costs less than creating views of them. */
const scratch = new Uint8Array(entryHeaderBytes)
const scratchView = viewOf(scratch)
const scratchAfterCrc = scratch.subarray(4)

/** Writes an entry's header at `position`, overwriting exactly `entryHeaderBytes` bytes. */
export function writeEntryHeader(
  into: Uint8Array,
  entry: Omit<EntryHeader, 'payloadBytes'>,
  position = 0,
): void {
  const view = scratchView
  view.setUint32(at.payloadBytes, entry.sizeBytes - entryHeaderBytes)
  writeUint64(view, at.index, entry.index)
  writeUint64(view, at.term, entry.term)
  writeUint64(view, at.appendTime, entry.appendTimeMs)
  view.setUint32(at.chainHigh, entry.chain.high)
  view.setUint32(at.chainLow, entry.chain.low)
  writeInt64(view, at.baseOffset, entry.baseOffset)
  const offsetCount = entry.baseOffset < 0 ? 0 : entry.nextOffset - entry.baseOffset
  view.setUint32(at.offsetCount, offsetCount)
  view.setUint32(at.payloadCrc, entry.payloadCrc)
  view.setUint32(at.type, entry.type * 0x100_0000)
  view.setUint32(60, 0)
  view.setUint32(at.headerCrc, crc32c(scratchAfterCrc))
  into.set(scratch, position)
}

/** Decodes an entry's header. Returns undefined if its CRC or one of its fields is invalid. */
export function decodeEntryHeader(view: DataView, position: number): EntryHeader | undefined {
  for (let word = 4; word < entryHeaderBytes; word += 4)
    scratchView.setInt32(word, view.getInt32(position + word))
  if (crc32c(scratchAfterCrc) !== view.getUint32(position + at.headerCrc)) return undefined
  if ((view.getUint32(position + at.type) & 0xff_ffff) !== 0) return undefined
  if (view.getUint32(position + 60) !== 0) return undefined
  const payloadBytes = view.getUint32(position + at.payloadBytes)
  if (payloadBytes > payloadBytesMax) return undefined
  try {
    const baseOffset = readInt64(view, position + at.baseOffset)
    const offsetCount = view.getUint32(position + at.offsetCount)
    return {
      index: readUint64(view, position + at.index),
      term: readUint64(view, position + at.term),
      chain: {
        high: view.getUint32(position + at.chainHigh),
        low: view.getUint32(position + at.chainLow),
      },
      sizeBytes: entryHeaderBytes + payloadBytes,
      type: view.getUint8(position + at.type),
      appendTimeMs: readUint64(view, position + at.appendTime),
      payloadBytes,
      payloadCrc: view.getUint32(position + at.payloadCrc),
      baseOffset,
      nextOffset: baseOffset < 0 ? -1 : baseOffset + offsetCount,
    }
  } catch {
    return undefined
  }
}

/** Combines a decoded header and its payload into an entry, without verifying it. */
export function entryOf(header: EntryHeader, payload: Chunks): LogEntry {
  const { index, term, chain, sizeBytes, appendTimeMs, payloadCrc, baseOffset, nextOffset } = header
  const type = header.type as EntryType
  return withConfiguration({
    index,
    term,
    chain,
    sizeBytes,
    type,
    appendTimeMs,
    payload,
    payloadCrc,
    baseOffset,
    nextOffset,
  })
}

/**
 * Adds the decoded `configuration` to a configuration entry. If the payload is invalid, the entry
 * is returned unchanged, and `verifyPayload` reports it.
 */
function withConfiguration(entry: LogEntry): LogEntry {
  if (entry.type !== EntryType.configuration) return entry
  const decoded = decodeConfiguration(entry.payload)
  return decoded === undefined ? entry : { ...entry, configuration: decoded.configuration }
}
