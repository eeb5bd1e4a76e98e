// Turns a record into the JSON form that `read` returns, and cuts it down to the size that the caller or the reply allows.

import { isUtf8 } from 'node:buffer'
import type { Chunks, DecodedRecord, WalkedBatch } from '@quorate/protocol'
import { maxStoredBatchBytes, type ReadRecord, recordContent } from '@quorate/protocol/private'
import { jsonBytes } from '../../metadata/group-settings.ts'
import { shownHeadersMax } from '../../partition/decoding/batch-decoder.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { positionOf, recordsBytesMax } from '../common/record-replies.ts'

/**
 * Returns the record with at most `maxValueBytes` of its value. A compressed batch can hold a value that is larger than
 * any record that a producer may send, and such a value is always cut.
 */
export function shownRecord(
  topic: string,
  partition: number,
  record: DecodedRecord,
  maxValueBytes = Number.POSITIVE_INFINITY,
): ReadRecord {
  const valueBytes = record.value?.byteLength ?? 0
  const bytesMax = Math.min(maxValueBytes, maxStoredBatchBytes)
  const value = record.value && beginningOf(record.value, bytesMax)
  const isLarge =
    record.headers.length > shownHeadersMax || keyAndHeaderBytes(record) > maxStoredBatchBytes
  return {
    ...positionOf(topic, partition, record),
    ...recordContent(isLarge ? { key: null, headers: [], value } : { ...record, value }),
    valueBytes,
    ...(valueBytes > bytesMax && { truncated: true }),
    ...(isLarge && { large: true }),
  }
}

export interface FittedRecord {
  readonly shown: ReadRecord
  /** The size of `shown` as JSON. */
  readonly bytes: number
  /** True if the record was cut further than the caller asked for. */
  readonly isCut: boolean
}

/** Works like `shownRecord`, but cuts the record further if it would not fit into a reply on its own. */
export function fittedRecord(
  topic: string,
  partition: number,
  record: DecodedRecord,
  maxValueBytes = Number.POSITIVE_INFINITY,
): FittedRecord {
  let shown = shownRecord(topic, partition, record, maxValueBytes)
  let bytes = jsonBytes(shown)
  if (bytes <= recordsBytesMax) return { shown, bytes, isCut: false }
  const isLarge = jsonBytes(shownRecord(topic, partition, record, 0)) > recordsBytesMax / 2
  const kept = isLarge ? { ...record, key: null, headers: [] } : record
  let valueBytes = Math.min(maxValueBytes, shown.valueBytes, maxStoredBatchBytes)
  for (;;) {
    shown = { ...shownRecord(topic, partition, kept, valueBytes), ...(isLarge && { large: true }) }
    bytes = jsonBytes(shown)
    if (bytes <= recordsBytesMax) return { shown, bytes, isCut: true }
    valueBytes = Math.floor(valueBytes * Math.min(0.9, recordsBytesMax / bytes))
  }
}

function keyAndHeaderBytes({ key, headers }: DecodedRecord): number {
  const keyBytes = key?.byteLength ?? 0
  return headers.reduce((sum, each) => sum + each.key.length + (each.value?.length ?? 0), keyBytes)
}

/** Returns up to `bytesMax` bytes. If they are text, no character is cut in two. */
function beginningOf(value: Uint8Array, bytesMax: number): Uint8Array {
  if (value.byteLength <= bytesMax) return value
  let end = bytesMax
  while (end > 0 && end > bytesMax - 3 && (value[end]! & 0xc0) === 0x80) end -= 1
  return value.subarray(0, isUtf8(value.subarray(0, end)) ? end : bytesMax)
}

/** Decodes a batch, and waits for its turn if it is large. A malformed batch gives undefined. */
export function decoded(
  { decoder }: Needs<'decoder'>,
  batch: Chunks,
): Task<WalkedBatch | undefined> {
  return waitFor((resume) => decoder.decode(batch, (run) => run(), resume))
}
