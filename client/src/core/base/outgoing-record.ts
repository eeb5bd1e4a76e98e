// The encoded record that the public API gives to the core, either for a send or for a transaction.
import {
  type BatchFields,
  type Compression,
  QuorateError,
  type RecordHeader,
} from '@quorate/protocol'
import {
  type CopiedRecord,
  encodeBatchWithin,
  type SendTerms,
  sizeOf,
  sizeRefusal,
} from '@quorate/protocol/private'

export interface OutgoingRecord extends CopiedRecord {
  readonly topic: string
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  headers: readonly RecordHeader[]
  /** The headers of a large record with its trace context. They are used only if its topic leaves room for them. */
  readonly tracedHeaders?: readonly RecordHeader[] | undefined
  readonly timestampMs: number
  /** The partition that the caller chose. It takes precedence over the key. */
  readonly partition: number | undefined
  readonly terms?: SendTerms | undefined
}

/** Gives a large record its trace context, if it then still fits into a batch of `bytesMax`. */
export function addContextIfRoom(record: OutgoingRecord, bytesMax: number): void {
  const headers = record.tracedHeaders
  if (headers !== undefined && sizeRefusal(sizeOf({ ...record, headers }), bytesMax) === undefined)
    record.headers = headers
}

/**
 * Returns true if a record that is loaded from an export must be sent in a batch of its own. That is the case if it is too
 * large without compression, or if its timestamp is so extreme that its difference from another one may not be a safe
 * integer. `sizeBytes` is the record's size.
 */
export function needsOwnBatch({ isCopy, timestampMs }: CopiedRecord, sizeBytes: number): boolean {
  if (isCopy !== true) return false
  return timestampMs < -1 || timestampMs > 2 ** 52 || sizeRefusal(sizeBytes) !== undefined
}

/**
 * Encodes a batch. Incompressible data can grow beyond the size limit when compressed, and is then left uncompressed. A
 * copy that is too large without compression is compressed, with gzip if that is enough, because every client can read it.
 * `bytesMax` is the size of the largest batch that the topic accepts.
 */
export function encodeToFit(
  records: readonly CopiedRecord[],
  fields: BatchFields,
  bytesMax: number,
): Uint8Array {
  let others: Compression[] = fields.compression === 'none' ? [] : ['none']
  if (records.length === 1 && records[0]!.isCopy) others = [...others, 'gzip', 'zstd']
  for (let attempt = fields; ;) {
    try {
      return encodeBatchWithin(records, attempt, bytesMax)
    } catch (error) {
      const compression = others.shift()
      if (compression === undefined || !(error instanceof QuorateError)) throw error
      attempt = { ...fields, compression }
    }
  }
}
