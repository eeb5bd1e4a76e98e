// The format of the NATS messages that carry a stream: `version:uint8 kind:uint8 offset:uint64 limit:uint64 bytes`,
// in big-endian order. `offset` counts the bytes that the sender has sent before this message, and `limit` is the
// offset up to which the receiver may send in the other direction.
import { type Chunks, joinChunks } from '../bytes/chunks.ts'

export const StreamKind = { open: 1, accept: 2, data: 3, end: 4, reset: 5 } as const
export type StreamKind = (typeof StreamKind)[keyof typeof StreamKind]

/**
 * What the dialling side says that it is, in the only byte of an `open` message. `control` is a node's channel for
 * heartbeats and votes, and `peer` is any other channel of a node. The claim is not a proof.
 */
export const streamRoles = ['client', 'peer', 'control'] as const
export type StreamRole = (typeof streamRoles)[number]

export interface StreamMessage {
  readonly kind: StreamKind
  readonly offset: number
  readonly limit: number
  readonly bytes: Uint8Array
}

const version = 1
export const streamHeaderBytes = 18

/** Returns a message with its header filled in, followed by room for `sizeBytes` bytes. */
export function newStreamMessage(
  kind: StreamKind,
  offset: number,
  limit: number,
  sizeBytes = 0,
): Uint8Array {
  const message = new Uint8Array(streamHeaderBytes + sizeBytes)
  message[0] = version
  message[1] = kind
  writeUint64(message, 2, offset)
  writeUint64(message, 10, limit)
  return message
}

/** Returns undefined if the payload is not a stream message of this version. `bytes` is a view of the payload. */
export function decodeStreamMessage(payload: Uint8Array): StreamMessage | undefined {
  if (payload.byteLength < streamHeaderBytes || payload[0] !== version) return undefined
  const kind = payload[1] as StreamKind
  if (kind < StreamKind.open || kind > StreamKind.reset) return undefined
  const offset = readUint64(payload, 2)
  const limit = readUint64(payload, 10)
  return { kind, offset, limit, bytes: payload.subarray(streamHeaderBytes) }
}

/** Returns the pieces of a payload, of which the first holds the whole header if the payload has one. */
export function piecesWithHeader(payload: Chunks): readonly Uint8Array[] {
  const isWhole = (payload.pieces[0]?.byteLength ?? 0) >= streamHeaderBytes
  return isWhole ? payload.pieces : [joinChunks(payload)]
}

function writeUint64(into: Uint8Array, position: number, value: number): void {
  for (let at = position + 7, rest = value; rest > 0; at -= 1, rest = Math.floor(rest / 256)) {
    into[at] = rest % 256
  }
}

function readUint64(from: Uint8Array, position: number): number {
  let value = 0
  for (let at = position; at < position + 8; at += 1) value = value * 256 + from[at]!
  return value
}
