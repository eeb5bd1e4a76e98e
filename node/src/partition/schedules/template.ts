// A schedule's template is the record that its ticks repeat. This file validates a template, identifies a schedule's
// definition, and builds the record of a tick.
import { createHash } from 'node:crypto'
import {
  type Chunks,
  chunksOf,
  decodeBatch,
  encodeBatch,
  QuorateError,
  type RecordInput,
  readBatchHeader,
  WalkedBatch,
} from '@quorate/protocol'
import {
  compactRecord,
  noProducer,
  type Recurrence,
  sizeOf,
  sizeRefusal,
  withExpiry,
} from '@quorate/protocol/private'

/**
 * Decodes a template. Returns undefined unless the batch is an uncompressed record whose ticks will fit into a batch.
 * Leaders check only the CRC of other batches, but they must be able to decode this one at every tick.
 */
export function templateOf(batch: Chunks, recurrence: Recurrence): RecordInput | undefined {
  try {
    if (readBatchHeader(batch).compression !== 'none') return undefined
    const [record] = decodeBatch(batch)
    if (record === undefined) return undefined
    return sizeRefusal(sizeOf({ ...record, terms: { recurrence } })) ? undefined : record
  } catch (error) {
    if (error instanceof QuorateError) return undefined
    throw error
  }
}

/** Decodes a template that `templateOf` has accepted, for its ticks. Its headers may stay encoded. */
export function acceptedTemplateOf(batch: Chunks): RecordInput {
  const records = new WalkedBatch(batch)
  return compactRecord(records, records.baseOffset)
}

/**
 * Hashes a schedule's value, headers and recurrence. The timestamp and the order of differently named headers do not
 * count. Never change this hash, because partitions store it.
 */
export function definitionOf({ value, headers = [] }: RecordInput, recurrence: Recurrence): string {
  const when =
    'everyMs' in recurrence ? [recurrence.everyMs] : [recurrence.cron, recurrence.timeZone]
  const sorted = headers.toSorted(({ key }, other) =>
    key < other.key ? -1 : Number(key > other.key),
  )
  const values = [value, ...sorted.map((header) => header.value)]
  const names = sorted.map(({ key }) => key)
  const lengths = values.map((bytes) => bytes?.length ?? -1)
  const hash = createHash('sha256')
  hash.update(JSON.stringify([when, recurrence.ttlMs ?? 0, names, lengths]))
  for (const bytes of values) if (bytes !== null) hash.update(bytes)
  return hash.digest('hex').slice(0, 32)
}

/** Encodes the record of the tick that is scheduled for `tickMs`. */
export function tickBatch(template: RecordInput, { ttlMs }: Recurrence, tickMs: number): Chunks {
  const record = { ...template, timestampMs: tickMs }
  const expiring = ttlMs === undefined ? record : withExpiry(record, tickMs + ttlMs)
  return chunksOf(encodeBatch([expiring], noProducer))
}
