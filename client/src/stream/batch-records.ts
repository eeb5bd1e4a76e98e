// Decodes a fetched batch for a stream. A few compressed bytes can stand for millions of records and headers, so a batch
// that inflates beyond the size of an uncompressed one is decoded one record at a time.
import {
  type Chunks,
  type DecodedRecord,
  expiryOf,
  neverMs,
  validateBatch,
  WalkedBatch,
} from '@quorate/protocol'
import {
  decodeRecords,
  EncodedHeaders,
  headerObjectsMax,
  maxStoredBatchBytes,
  plainRecordsOf,
  RecordIndex,
  skipToHeaders,
  VarintReader,
} from '@quorate/protocol/private'

export interface BatchRecords {
  /**
   * Returns the record at this position in the batch, or undefined after the last. If it has more than
   * `headerObjectsMax` headers, they are one `EncodedHeaders`.
   */
  at(index: number): DecodedRecord | undefined
  expiryOf(record: DecodedRecord): number
}

export const noRecords: BatchRecords = { at: () => undefined, expiryOf: () => neverMs }

/** Validates the whole batch. Throws QUORATE_CORRUPT_BATCH or QUORATE_UNSUPPORTED. */
export function batchRecordsOf(batch: Chunks): BatchRecords {
  const header = validateBatch(batch, true)
  const plain = plainRecordsOf(batch, header)
  if (plain.byteLength <= maxStoredBatchBytes) {
    const records = decodeRecords(header, plain)
    return { at: (index) => records[index], expiryOf: ({ headers }) => expiryOf(headers) }
  }
  const walked = new WalkedBatch(batch, new RecordIndex(header, plain))
  return {
    at: (index) =>
      index < header.recordCount ? recordAt(walked, header.baseOffset + index) : undefined,
    expiryOf: ({ offset }) => walked.expiryOf(offset),
  }
}

function recordAt(batch: WalkedBatch, offset: number): DecodedRecord {
  const reader = new VarintReader(batch.bytes, batch.positionOf(offset))
  const count = skipToHeaders(reader)
  if (count <= headerObjectsMax) return batch.recordAt(offset)
  const encoded = batch.bytes.subarray(reader.position, batch.positionOf(offset + 1))
  return { ...batch.recordAt(offset, 0), headers: [new EncodedHeaders(encoded, count)] }
}
