// The encoded record that the public API gives to the core, either for a send or for a transaction.
import {
  type BatchFields,
  encodeBatch,
  QuorateError,
  type RecordHeader,
  type RecordInput,
} from '@quorate/protocol'
import type { SendTerms } from '@quorate/protocol/private'

export interface OutgoingRecord extends RecordInput {
  readonly topic: string
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
  readonly timestampMs: number
  /** The partition that the caller chose. It takes precedence over the key. */
  readonly partition: number | undefined
  readonly terms?: SendTerms | undefined
}

/** Encodes a batch. Incompressible data can grow beyond the size limit when compressed, and is then left uncompressed. */
export function encodeToFit(records: readonly RecordInput[], fields: BatchFields): Uint8Array {
  try {
    return encodeBatch(records, fields)
  } catch (error) {
    if (fields.compression === 'none' || !(error instanceof QuorateError)) throw error
    return encodeBatch(records, { ...fields, compression: 'none' })
  }
}
