// The encoded record that the public API gives to the core, either for a send or for a transaction.
import type { RecordHeader, RecordInput } from '@quorate/protocol'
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
