// The requests and replies of `produce`, `next` and `ack` as values. These operations serve clients that do
// not use the quorate library, and each protocol adapter has its own encoding for them.
import type { Chunks } from '../bytes/chunks.ts'
import type { ErrorBody } from '../errors/error.ts'
import type { RecordHeader } from '../records/record-codec.ts'

/** One record from a client that does not build record batches. */
export interface PlainRecord {
  readonly key: string | undefined
  readonly partition: number | undefined
  readonly headers: readonly (readonly [name: string, value: string])[]
  /** The value is null for a tombstone. */
  readonly value: Chunks | null
}

/** Names the lease of a message that `next` or `receive` has returned, and the node that holds the lease. */
export interface PlainLease {
  readonly node: string
  readonly id: string
}

/** Returns the name by which a client knows a lease. It needs no escaping in a subject or a URL. */
export function leaseName({ node, id }: PlainLease): string {
  return `${node}.${id}`
}

/** Reverses `leaseName`. Returns undefined if the text is not the name of a lease. */
export function parseLease(name: string): PlainLease | undefined {
  const [, node, id] = /^([A-Za-z0-9-]+)\.([\d-]+)$/.exec(name) ?? []
  return node === undefined || id === undefined ? undefined : { node, id }
}

export interface PlainMessage {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly attempt: number
  readonly lease: PlainLease
  readonly key: Uint8Array | null
  /** The record's headers. An item is undefined if that header did not fit into a reply between nodes. */
  readonly headers: readonly (RecordHeader | undefined)[]
  /** The value is null for a tombstone. */
  readonly value: Chunks | null
}

/**
 * An `ack` request from a plain client. Only nodes may send `give-back`, which ends the lease of a message that no
 * client has received. `value` asks for the leased message, and leaves its lease unchanged.
 */
export type PlainAck = { readonly lease: PlainLease } & (
  | { readonly kind: 'ack' | 'give-back' }
  | { readonly kind: 'renew' }
  | { readonly kind: 'value' }
  | { readonly kind: 'fail' | 'terminal'; readonly error: string; readonly afterMs?: number }
)

/** The ways in which several leases can end together. */
export type PlainSettleKind = 'ack' | 'give-back'

/** An `http-settle` request. */
export interface PlainSettle {
  readonly kind: PlainSettleKind
  readonly leases: readonly PlainLease[]
}

/** The reply to `http-settle`. It has a result for each lease, in the order of the request. */
export interface PlainSettleReply {
  readonly results: readonly ({ readonly ok: true } | ErrorBody)[]
}

/** The reply to `ack`. The kind `value` returns the message with its raw `value`, and all other kinds return `ok`. */
export type PlainAckReply = { readonly ok: true } | PlainMessage

/** A `next` request. A client sends an empty one. A node that forwards it adds the group's id and the time to wait. */
export type NextRequest = { readonly groupId: number; readonly waitMs: number } | undefined
