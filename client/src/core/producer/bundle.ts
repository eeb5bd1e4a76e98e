// Records with a delay or an idempotency key are sent in a bundle instead of a batch. The leader answers a
// bundle with one result per record, called a receipt. This file decides which records share a bundle, encodes
// it, and settles each record by its receipt.
import {
  type BatchFields,
  type BundledRecord,
  type BundleResult,
  batchHeaderBytes,
  type Compression,
  chunksOf,
  encodeBundle,
  heldLimits,
  joinChunks,
  QuorateError,
  type RecordInput,
} from '@quorate/protocol'
import {
  delayedBundleBytesMax,
  encodeBatchWithin,
  noProducer,
  refusalText,
} from '@quorate/protocol/private'
import { encodeToFit } from '../base/outgoing-record.ts'
import type { TargetPartition } from '../transact/sender.ts'
import { type Entry, type Gathering, type Moment, timed } from './batch.ts'

/**
 * The maximum number of consecutive plain records (without a delay or an idempotency key) in a bundle.
 * Allowing some keeps batching effective for a program that alternates between plain records and others.
 */
const plainRecordsMax = 8
/**
 * The minimum size at which a record in a bundle is compressed. Each is compressed separately, so small ones
 * gain nothing.
 */
const compressedBytesMin = 512

export function needsBundle(entry: Entry): boolean {
  const { terms } = entry.record
  return terms !== undefined && (isDelayed(entry) || terms.idempotency !== undefined)
}

export function isDelayed({ record }: Entry): boolean {
  return (record.terms?.delay ?? record.terms?.recurrence) !== undefined
}

export function fitsBundle(open: Gathering, entry: Entry, maxBatchBytes: number): boolean {
  const { entries } = open
  const sizeBytes = open.sizeBytes + entries.length * batchHeaderBytes + entry.sizeBytes
  if (entries.length >= heldLimits.bundleRecords || sizeBytes > maxBatchBytes) return false
  if (sizeBytes > delayedBundleBytesMax && (open.kind === 'delayed' || isDelayed(entry)))
    return false
  return needsBundle(entry) || entries.slice(-plainRecordsMax).some(needsBundle)
}

export function bundleBytes(
  entries: readonly Entry[],
  { compression = 'none', ...sequence }: BatchFields,
  moment: Moment,
): Uint8Array {
  const records = entries.map((entry): BundledRecord => {
    const { record, delay } = timed(entry, moment)
    const { idempotency, timer, recurrence } = entry.record.terms ?? {}
    // The leader decodes a schedule's record at each tick, and accepts it only uncompressed.
    const batch = chunksOf(batchOf(record, recurrence ? 'none' : compression, entry.batchBytesMax!))
    return { batch, delay, idempotency, timer, recurrence }
  })
  return joinChunks(encodeBundle({ ...sequence, records }))
}

/** Encodes one record as a batch. The result never exceeds the uncompressed size, which `fitsBundle` relies on. */
function batchOf(record: RecordInput, compression: Compression, bytesMax: number): Uint8Array {
  const plain = encodeBatchWithin([record], noProducer, bytesMax)
  if (compression === 'none' || plain.byteLength < compressedBytesMin) return plain
  const compressed = encodeToFit([record], { ...noProducer, compression }, bytesMax)
  return compressed.byteLength < plain.byteLength ? compressed : plain
}

export interface BundleAnswer {
  readonly lane: TargetPartition
  readonly result: BundleResult | undefined
  /** The cluster time at which the bundle was formed. */
  readonly madeMs: number
}

export function settleByReceipts(entries: readonly Entry[], answer: BundleAnswer): void {
  const { lane, result } = answer
  const { topic, topicId, partition } = lane
  if (result?.receipts.length !== entries.length) {
    const detail = `${topic}/${partition} received the record, but no longer knows whether it stored or refused it`
    const error = new QuorateError('QUORATE_UNKNOWN_OUTCOME', detail)
    for (const entry of entries) {
      entry.record.settled(needsBundle(entry) ? error : undefined, partition, -1)
    }
    return
  }
  for (const [index, entry] of entries.entries()) {
    const receipt = result.receipts[index]!
    const { error, offset } = receipt
    if (error === undefined) {
      entry.record.settled(undefined, partition, offset, { ...receipt, topicId })
    } else {
      const detail = refusalText(error, entry.record.terms ?? {}, answer, result)
      const refusal = new QuorateError(error, detail, { outcome: 'not-applied' })
      entry.record.settled(refusal, partition, -1)
    }
  }
}
