// Bytes of a published message on its way to another node. A message larger than one frame goes in
// parts, in order:
//   first:  version u8 · flags u8 · head length u32 ·
//           head { subject text16 · [reply text16] · queues u16 · { queue text16 }* ·
//           [owner u32 · returns u8, in version 2] · headers length u32 · body length u32 } ·
//           bytes of the body
//   later:  version u8 · flags u8 = 128 · bytes of the body
//   flags:  1 has reply, 2 has headers, 4 for queue groups alone; in version 2 also 8 for nobody else,
//           16 comes back, 32 without echo, 64 its publisher wants to hear of no responders
// The body is the header block followed by the payload; both stay references. `queues` names the
// queue groups of which the receiving node shall serve one member each; when they are too many for
// one head, copies with flag 4 name the rest. Version 1 is what released nodes read. text16 = u16
// length, UTF-8.
import {
  ChunkCursor,
  type Chunks,
  chunksOf,
  FieldReader,
  FieldWriter,
  QuorateError,
  sliceChunks,
  validSubject,
} from '@quorate/protocol'
import type { CoreFormat } from './interest-codec.ts'
import type { CoreMessage, Publisher } from './subscription.ts'

/** Body bytes in one part: with its head it stays below the 1 MiB max_payload of NATS. */
export const partBodyBytes: number = 960 * 1024
/** Names of queue groups in one head, so that head and body stay below it together. */
const queuesBytesMax = 32 * 1024
/** A head that announces more is malformed: no door takes so large a message. */
const bodyBytesMax: number = 16 * 1024 * 1024

const flag = {
  reply: 1,
  headers: 2,
  queuesAlone: 4,
  sole: 8,
  returned: 16,
  silent: 32,
  noResponders: 64,
  later: 128,
} as const
/** Flags that version 1 has. */
const releasedFlags = flag.reply + flag.headers + flag.queuesAlone

/** One copy of a message, between two nodes. */
export interface CoreCopy {
  readonly message: CoreMessage
  /** Queue groups of which the receiving node serves one member each. */
  readonly queues: readonly string[]
  /** Plain subscribers have got it by another copy. */
  readonly queuesAlone: boolean
  /** Nobody else gets it: when nobody is left at its end, its publisher may have to hear of that. */
  readonly sole: boolean
  /** It comes back from where it was sent, since somebody it was meant for is gone. */
  readonly returned: boolean
  /** How often it came back so far. */
  readonly returns: number
  /** As the node knows it where the message was published; undefined: that node itself. */
  readonly publisher: Publisher | undefined
}

/** All parts for one node. */
export function encodeCore(copy: CoreCopy, format: CoreFormat): Chunks[] {
  const { headers, payload } = copy.message
  const { queues } = copy
  const body = headers === undefined ? payload : chunksOf(headers, ...payload.pieces)
  const later = Uint8Array.of(format, flag.later)
  const parts: Chunks[] = []
  let first = 0
  do {
    const end = endOfRun(queues, first)
    const whole = first === 0 && end === queues.length
    const queuesAlone = copy.queuesAlone || first > 0
    const run = whole
      ? copy
      : { ...copy, queues: queues.slice(first, end), queuesAlone, sole: false }
    let prefix = encodeHead(run, format, body.byteLength)
    let start = 0
    do {
      const partEnd = Math.min(start + partBodyBytes, body.byteLength)
      const isWhole = start === 0 && partEnd === body.byteLength
      const part = isWhole ? body : sliceChunks(body, start, partEnd)
      parts.push(chunksOf(prefix, ...part.pieces))
      prefix = later
      start = partEnd
    } while (start < body.byteLength)
    first = end
  } while (first < queues.length)
  return parts
}

/** Queue names from `first` on that fit one head. */
function endOfRun(queues: readonly string[], first: number): number {
  let end = first
  for (let sizeBytes = 0; end < queues.length; end += 1) {
    sizeBytes += textBytes(queues[end]!)
    if (end > first && sizeBytes > queuesBytesMax) break
  }
  return end
}

/** An upper bound: UTF-8 takes at most three bytes for one unit of a string. */
function textBytes(text: string): number {
  return 2 + 3 * text.length
}

function encodeHead(copy: CoreCopy, format: CoreFormat, bodyByteLength: number): Uint8Array {
  const { message, queues, returns, publisher } = copy
  const { subject, reply, headers } = message
  let capacity = fixedBytes + textBytes(subject) + textBytes(reply ?? '')
  for (const queue of queues) capacity += textBytes(queue)
  const head = new FieldWriter(capacity)
  head.uint8(format)
  head.uint8(flagsOf(copy) & (format === 1 ? releasedFlags : 255))
  head.uint32(0)
  head.string(subject)
  if (reply !== undefined) head.string(reply)
  head.uint16(queues.length)
  for (const queue of queues) head.string(queue)
  if (format === 2) {
    head.uint32(publisher?.owner ?? 0)
    head.uint8(returns)
  }
  head.uint32(headers?.byteLength ?? 0)
  head.uint32(bodyByteLength)
  const bytes = head.finish()
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(2, bytes.byteLength - prefixBytes)
  return bytes
}

function flagsOf({ message, queuesAlone, sole, returned, publisher }: CoreCopy): number {
  return (
    (message.reply === undefined ? 0 : flag.reply) +
    (message.headers === undefined ? 0 : flag.headers) +
    (queuesAlone ? flag.queuesAlone : 0) +
    (sole ? flag.sole : 0) +
    (returned ? flag.returned : 0) +
    (publisher?.echo === false ? flag.silent : 0) +
    (publisher?.noResponders === true ? flag.noResponders : 0)
  )
}

/** Version, flags and head length of a first part. */
const prefixBytes = 6
/** The prefix, the count of queues, owner and returns, and the two lengths at the end. */
const fixedBytes = prefixBytes + 15

interface Head extends Omit<CoreCopy, 'message'> {
  readonly format: CoreFormat
  readonly subject: string
  readonly reply: string | undefined
  /** Undefined without a header block. */
  readonly headersByteLength: number | undefined
  readonly bodyByteLength: number
}

export interface ArrivedCore extends CoreCopy {
  /** What its sender writes. */
  readonly format: CoreFormat
}

/** Puts the parts from one peer together. One per peer; a new one after each `peerDown`. */
export class CoreAssembler {
  #head: Head | undefined
  #pieces: Uint8Array[] = []
  #byteLength = 0

  /** The message when `bytes` completes one. `'malformed'` voids the parts before it. */
  push(bytes: Chunks): ArrivedCore | 'incomplete' | 'malformed' {
    const cursor = new ChunkCursor(bytes)
    const [format, flags] = cursor.remaining < 2 ? [] : cursor.takeJoined(2)
    if ((format !== 1 && format !== 2) || flags === undefined) return this.#malformed()
    if (flags !== flag.later) this.#reset(readHead(cursor, format, flags))
    const head = this.#head
    if (head === undefined) return this.#malformed()
    const body = cursor.take(cursor.remaining)
    // A part without a byte would let a peer send parts for ever.
    if (body.byteLength === 0 && flags === flag.later) return this.#malformed()
    this.#pieces.push(...body.pieces)
    this.#byteLength += body.byteLength
    if (this.#byteLength > head.bodyByteLength) return this.#malformed()
    if (this.#byteLength < head.bodyByteLength) return 'incomplete'
    const arrived = toMessage(head, { pieces: this.#pieces, byteLength: this.#byteLength })
    this.#reset(undefined)
    return arrived
  }

  #malformed(): 'malformed' {
    this.#reset(undefined)
    return 'malformed'
  }

  #reset(head: Head | undefined): void {
    this.#head = head
    this.#pieces = []
    this.#byteLength = 0
  }
}

function readHead(cursor: ChunkCursor, format: CoreFormat, flags: number): Head | undefined {
  if (flags > (format === 1 ? releasedFlags : flag.later - 1) || cursor.remaining < 4)
    return undefined
  const headByteLength = new FieldReader(cursor.takeJoined(4)).uint32()
  if (headByteLength > cursor.remaining) return undefined
  try {
    return readHeadFields(new FieldReader(cursor.takeJoined(headByteLength)), format, flags)
  } catch (error) {
    if (error instanceof QuorateError) return undefined
    throw error
  }
}

function readHeadFields(reader: FieldReader, format: CoreFormat, flags: number): Head | undefined {
  const has = (bit: number): boolean => (flags & bit) !== 0
  const subject = reader.string()
  const reply = has(flag.reply) ? reader.string() : undefined
  const queues: string[] = []
  for (let count = reader.uint16(); count > 0; count -= 1) queues.push(reader.string())
  const owner = format === 1 ? 0 : reader.uint32()
  const returns = format === 1 ? 0 : reader.uint8()
  const headers = reader.uint32()
  const bodyByteLength = reader.uint32()
  if (!validSubject(subject) || (reply !== undefined && !validSubject(reply))) return undefined
  if (headers > bodyByteLength || bodyByteLength > bodyBytesMax || reader.remaining > 0) {
    return undefined
  }
  if (!has(flag.headers) && headers > 0) return undefined
  const publisher = { owner, echo: !has(flag.silent), noResponders: has(flag.noResponders) }
  return {
    format,
    subject,
    reply,
    queues,
    queuesAlone: has(flag.queuesAlone),
    sole: has(flag.sole),
    returned: has(flag.returned),
    returns,
    publisher: owner === 0 ? undefined : publisher,
    headersByteLength: has(flag.headers) ? headers : undefined,
    bodyByteLength,
  }
}

function toMessage(head: Head, body: Chunks): ArrivedCore {
  const { format, subject, reply, headersByteLength, queues, queuesAlone, sole } = head
  const { returned, returns, publisher } = head
  const cursor = new ChunkCursor(body)
  const headers = headersByteLength === undefined ? undefined : cursor.takeJoined(headersByteLength)
  const payload = cursor.take(cursor.remaining)
  const message = { subject, reply, headers, payload }
  return { format, message, queues, queuesAlone, sole, returned, returns, publisher }
}
