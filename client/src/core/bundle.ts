// Records with a delay or an idempotency key travel in bundles, which take the place of a batch in their
// lane. Decides which records share one, and makes its bytes. A receipt is smaller than the header of its
// record's batch, so the reply to a request fits wherever the request does. Asked by lane.ts and
// batch-encoder.ts; the way back is receipts.ts.
import {
  type BatchFields,
  type BundledRecord,
  batchHeaderBytes,
  type Compression,
  chunksOf,
  encodeBatch,
  encodeBundle,
  heldLimits,
  joinChunks,
  QuorateError,
  type RecordInput,
} from '@quorate/protocol'
import type { Entry, Gathering } from './batch.ts'
import { type Moment, timed } from './timed-record.ts'

/** The leader reads the whole entry to release one of its records. */
const delayedBytesMax = 32 * 1024
/** So many plain records in a row come along: else sends that take turns would travel one by one. */
const plainRecordsMax = 8
/** A smaller record gains nothing when it is compressed alone. */
const compressedBytesMin = 512
const noProducer: BatchFields = { producerId: -1, producerEpoch: -1, baseSequence: -1 }

export function needsBundle({ record: { terms } }: Entry): boolean {
  return terms !== undefined && (terms.delay !== undefined || terms.idempotency !== undefined)
}

export function isDelayed({ record }: Entry): boolean {
  return record.terms?.delay !== undefined
}

export function fitsBundle(open: Gathering, entry: Entry, maxBatchBytes: number): boolean {
  const { entries } = open
  const sizeBytes = open.sizeBytes + entries.length * batchHeaderBytes + entry.sizeBytes
  if (entries.length >= heldLimits.bundleRecords || sizeBytes > maxBatchBytes) return false
  if (sizeBytes > delayedBytesMax && (open.kind === 'delayed' || isDelayed(entry))) return false
  return needsBundle(entry) || entries.slice(-plainRecordsMax).some(needsBundle)
}

export function bundleBytes(
  entries: readonly Entry[],
  { compression = 'none', ...sequence }: BatchFields,
  moment: Moment,
): Uint8Array {
  const records = entries.map((entry): BundledRecord => {
    const { record, delay } = timed(entry, moment)
    const batch = chunksOf(batchOf(record, compression))
    return { batch, delay, idempotency: entry.record.terms?.idempotency }
  })
  return joinChunks(encodeBundle({ ...sequence, records }))
}

/** Never larger than it is plain, which is what the bundle has counted on. */
function batchOf(record: RecordInput, compression: Compression): Uint8Array {
  const plain = encodeBatch([record], noProducer)
  if (compression === 'none' || plain.byteLength < compressedBytesMin) return plain
  try {
    const compressed = encodeBatch([record], { ...noProducer, compression })
    return compressed.byteLength < plain.byteLength ? compressed : plain
  } catch (error) {
    if (error instanceof QuorateError) return plain
    throw error
  }
}
