// Encodes and decodes the items of a frame other than Raft messages: forwarded requests, their replies,
// and the opaque messages that other modules exchange. An item is encoded before it is queued, so
// that an encoding error reaches its caller.
//
//   request = id uint64 | time-out ms uint32 | subject text16 | headers | payload
//   reply   = id uint64 | asker's boot id uint32 | error uint16 (0 none) | outcome uint8
//             | detail text16 | headers | payload
//   actor   = flags uint8 (1 reply) | path text16 | type text16 | payload
//   interest, core, leaders = payload
//   headers = count uint16 | { name text16 | value text16 }*        text16 = length uint16 | UTF-8
//   request, reply and actor begin with the length of the fields before the payload, uint32
import {
  type Chunks,
  emptyChunks,
  errorByCode,
  errorByNumber,
  FieldReader,
  FieldWriter,
  type Outcome,
  QuorateError,
} from '@quorate/protocol'
import { damaged, type FrameReader } from './frame-reader.ts'
import type { FrameWriter } from './frame-writer.ts'
import { ItemKind } from './item-kind.ts'

/**
 * The kinds of messages that the mesh carries without decoding them. Messages on the same link
 * arrive in the order in which they were sent.
 */
export type MeshMessageKind = 'interest' | 'core' | 'leaders'

export interface MeshReply {
  readonly headers?: Readonly<Record<string, string>>
  readonly payload: Chunks
}

/** An encoded item, ready to be added to a frame. The frame copies `head`, but keeps only a reference to `payload`. */
export interface PreparedItem {
  readonly kind: ItemKind
  readonly head: Uint8Array
  readonly payload: Chunks
}

export interface RequestItem {
  readonly type: 'request'
  readonly id: number
  readonly timeoutMs: number
  readonly subject: string
  readonly headers: HeaderList | undefined
  readonly payload: Chunks
}

export interface ReplyItem {
  readonly type: 'reply'
  readonly id: number
  /** The requester's boot id, which is needed because request ids start at 1 again after a restart. */
  readonly session: number
  readonly outcome: QuorateError | MeshReply
}

export interface MessageItem {
  readonly type: 'message'
  readonly kind: MeshMessageKind
  readonly bytes: Chunks
}

export type CallItem = RequestItem | ReplyItem | MessageItem

/** The headers of a request, with their order and the case of their names preserved. */
export class HeaderList {
  readonly entries: readonly (readonly [name: string, value: string])[]

  constructor(entries: readonly (readonly [name: string, value: string])[]) {
    this.entries = entries
  }

  /** Returns the first value with this name, ignoring case. */
  get(name: string): string | undefined {
    const wanted = name.toLowerCase()
    return this.entries.find(([each]) => each.toLowerCase() === wanted)?.[1]
  }
}

const outcomes: readonly Outcome[] = ['applied', 'not-applied', 'unknown', 'none']
const messageKinds: Readonly<Record<MeshMessageKind, ItemKind>> = {
  interest: ItemKind.interest,
  core: ItemKind.core,
  leaders: ItemKind.leaders,
}
const messageKindOf = new Map(
  Object.entries(messageKinds).map(([name, kind]) => [kind, name as MeshMessageKind]),
)
const headLengthBytes = 4
const noHead = new Uint8Array(0)
const timeoutMsMax = 0xffff_ffff
/** The detail of an error is truncated to this many characters before it is sent. */
const detailLengthMax = 1024

/** Encodes a request to a peer. Throws QUORATE_INVALID_ARGUMENT if a header or the subject is too long. */
export function prepareRequest(
  id: number,
  timeoutMs: number,
  subject: string,
  headers: Iterable<readonly [name: string, value: string]>,
  payload: Chunks,
): PreparedItem {
  const writer = new FieldWriter(64 + subject.length)
  writer.uint64(id)
  writer.uint32(Math.min(Math.max(0, Math.ceil(timeoutMs)), timeoutMsMax))
  writer.string(subject)
  writeHeaders(writer, headers)
  return { kind: ItemKind.request, head: writer.finish(), payload }
}

/** Encodes the reply to a peer's request. Throws QUORATE_INVALID_ARGUMENT if a header is too long. */
export function prepareReply(
  id: number,
  bootId: number,
  outcome: QuorateError | MeshReply,
): PreparedItem {
  const error = outcome instanceof QuorateError ? outcome : undefined
  const reply = outcome instanceof QuorateError ? undefined : outcome
  const writer = new FieldWriter(64)
  writer.uint64(id)
  writer.uint32(bootId)
  writer.uint16(error === undefined ? 0 : errorByCode(error.code).number)
  writer.uint8(error === undefined ? 0 : outcomes.indexOf(error.outcome))
  writer.string(error?.detail?.slice(0, detailLengthMax) ?? '')
  writeHeaders(writer, Object.entries(reply?.headers ?? {}))
  return { kind: ItemKind.reply, head: writer.finish(), payload: reply?.payload ?? emptyChunks }
}

export function prepareMessage(kind: MeshMessageKind, bytes: Chunks): PreparedItem {
  return { kind: messageKinds[kind], head: noHead, payload: bytes }
}

function writeHeaders(
  writer: FieldWriter,
  headers: Iterable<readonly [name: string, value: string]>,
): void {
  const entries = [...headers]
  if (entries.length > 0xffff) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `${entries.length} headers`)
  }
  writer.uint16(entries.length)
  for (const [name, value] of entries) {
    writer.string(name)
    writer.string(value)
  }
}

/** Returns the size of the item's body in bytes. */
export function preparedBodyBytes({ kind, head, payload }: PreparedItem): number {
  const framed = messageKindOf.has(kind) ? 0 : headLengthBytes
  return framed + head.byteLength + payload.byteLength
}

export function writePrepared(writer: FrameWriter, item: PreparedItem): void {
  const { kind, head, payload } = item
  writer.begin(kind, preparedBodyBytes(item))
  if (!messageKindOf.has(kind)) {
    const at = writer.head(headLengthBytes + head.byteLength)
    writer.view.setUint32(at, head.byteLength)
    writer.bytes.set(head, at + headLengthBytes)
  }
  writer.payload(payload)
}

/**
 * Decodes a request, a reply or an opaque message. Returns undefined for any other kind of item,
 * and throws if the item is malformed.
 */
export function readCall(reader: FrameReader, kind: number): CallItem | undefined {
  const messageKind = messageKindOf.get(kind as ItemKind)
  if (messageKind !== undefined) {
    return { type: 'message', kind: messageKind, bytes: reader.payload(reader.itemRemaining) }
  }
  switch (kind) {
    case ItemKind.request:
      return readRequest(reader)
    case ItemKind.reply:
      return readReply(reader)
    default:
      return undefined
  }
}

function headOf(reader: FrameReader): FieldReader {
  const lengthAt = reader.head(headLengthBytes)
  const headBytes = reader.view.getUint32(lengthAt)
  const at = reader.head(headBytes)
  const { view } = reader
  return new FieldReader(new Uint8Array(view.buffer, view.byteOffset + at, headBytes))
}

function endOf(head: FieldReader): void {
  if (head.remaining > 0) throw damaged('head is longer than its fields')
}

function readRequest(reader: FrameReader): RequestItem {
  const head = headOf(reader)
  const id = head.uint64()
  const timeoutMs = head.uint32()
  const subject = head.string()
  const entries = readHeaders(head)
  endOf(head)
  const headers = entries.length === 0 ? undefined : new HeaderList(entries)
  const payload = reader.payload(reader.itemRemaining)
  return { type: 'request', id, timeoutMs, subject, headers, payload }
}

function readReply(reader: FrameReader): ReplyItem {
  const head = headOf(reader)
  const id = head.uint64()
  const bootId = head.uint32()
  const number = head.uint16()
  const outcome = outcomes[head.uint8()]
  const detail = head.string()
  const entries = readHeaders(head)
  endOf(head)
  if (outcome === undefined) throw damaged('outcome')
  const payload = reader.payload(reader.itemRemaining)
  if (number === 0) {
    const headers = entries.length === 0 ? {} : { headers: Object.fromEntries(entries) }
    return { type: 'reply', id, session: bootId, outcome: { ...headers, payload } }
  }
  const code = errorByNumber(number)
  const error =
    code === undefined
      ? new QuorateError('QUORATE_INTERNAL', `error ${number} of a newer version`, { outcome })
      : new QuorateError(code, detail === '' ? undefined : detail, { outcome })
  return { type: 'reply', id, session: bootId, outcome: error }
}

/** Skips an item of the kind `actor`. The wire format defines this kind, but no node sends or handles it. */
export function skipActorItem(reader: FrameReader): void {
  const head = headOf(reader)
  const flags = head.uint8()
  head.string() // The path of the actor.
  head.string() // The type of the message.
  endOf(head)
  if (flags > 1) throw damaged('unknown flags')
  reader.payload(reader.itemRemaining)
}

function readHeaders(head: FieldReader): [name: string, value: string][] {
  const count = head.uint16()
  const entries: [string, string][] = []
  for (let index = 0; index < count; index++) entries.push([head.string(), head.string()])
  return entries
}
