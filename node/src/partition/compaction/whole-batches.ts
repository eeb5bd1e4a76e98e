// Stores the survivors of more than 1 MiB. Each becomes the only record of a whole batch (../reading/packed-records.ts),
// so that a newer record can still replace it. That batch exceeds Kafka's default limit only if the record's original batch
// did, so that a topic without large records stays readable for older clients.

import {
  batchHeaderBytes,
  type Chunks,
  type Compression,
  joinChunks,
  maxBatchBytes,
  readBatchHeader,
} from '@quorate/protocol'
import { maxKafkaBatchBytes, maxStoredLargeBytes } from '@quorate/protocol/private'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { LogReading } from '../reading/log-reads.ts'
import {
  aloneInBatch,
  compressedBatchOf,
  isPackable,
  type RawRecord,
  wholeBatchRecord,
} from '../reading/packed-records.ts'

/**
 * The largest key, value and headers that fit into a batch. The record's length, attributes and deltas take 6 bytes.
 */
const contentBytesMax = maxKafkaBatchBytes - batchHeaderBytes - 6
/** The key is also stored beside the batch, and both must fit into one frame between nodes. */
const keyBytesMax = 32 * 1024
const largeKeyBytesMax = maxBatchBytes

export function needsWholeBatch(record: RawRecord): boolean {
  const { contentFrom, contentTo, timestampMs, storedMs } = record
  return contentTo - contentFrom > contentBytesMax || !isPackable(timestampMs, storedMs)
}

/** Returns a record of the batch `source` as a whole batch, or undefined if no batch can hold it. */
export function* asWholeBatch(
  { decoder }: LogReading,
  record: RawRecord,
  source: Chunks,
  isSourceValid: boolean,
): Task<RawRecord | undefined> {
  const isLarge = source.byteLength > maxKafkaBatchBytes
  if (record.keyTo - record.contentFrom > (isLarge ? largeKeyBytesMax : keyBytesMax))
    return undefined
  const { recordCount, compression: original } = readBatchHeader(source)
  if (recordCount === 1 && isSourceValid) return wholeBatchRecord(source, record.storedMs, record)
  const whole = (compression: Compression, bytes: Uint8Array): RawRecord =>
    wholeBatchRecord(compressedBatchOf(record, compression, bytes), record.storedMs, record)
  if (isLarge && original === 'none') return whole(original, joinChunks(aloneInBatch(record)))
  const bytesMax = isLarge ? maxStoredLargeBytes : maxKafkaBatchBytes
  // Every client can read gzip, so zstd is used only if the producer has chosen it, or if gzip is not enough.
  const compressions: Compression[] = original === 'zstd' ? ['zstd', 'gzip'] : ['gzip', 'zstd']
  for (const compression of compressions) {
    const bytes = yield* waitFor<Uint8Array | undefined>((resume) =>
      decoder.deflate(aloneInBatch(record), compression, resume),
    )
    if (bytes !== undefined && batchHeaderBytes + bytes.byteLength <= bytesMax)
      return whole(compression, bytes)
  }
  return undefined
}
