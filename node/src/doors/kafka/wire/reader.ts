// Reads Kafka messages according to the schema table. A frame is passed without its four bytes of length. Every length
// is checked before anything is allocated, and a malformed frame throws QUORATE_INVALID_REQUEST.

import { type Chunks, FieldReader, joinChunks } from '@quorate/protocol'
import { readUtf8 } from '@quorate/protocol/private'
import { invalidRequest } from '../../../api/request.ts'
import type { WireLayout } from './fields.ts'
import {
  type ApiName,
  hasTaggedResponseHeader,
  isFlexible,
  type KafkaRequest,
  type MessageType,
  messages,
  type ReceivedKafkaResponse,
} from './messages.ts'

/** These limits bound the time and the memory that reading one message takes. */
export const readerLimits = {
  /** The number of array items and tagged fields in the whole message. */
  itemsMax: 50_000,
  /** The total size of strings and opaque bytes. Record batches do not count, because they are not copied. */
  copiedBytesMax: 8 * 1024 * 1024,
  stringBytesMax: 0x7fff,
} as const

/** The first fields of a request, which are the same for every API and version. */
export interface RequestStart {
  readonly apiKey: number
  readonly version: number
  readonly correlationId: number
}

export function readRequestStart(frame: Chunks): RequestStart {
  const reader = new MessageReader(frame, 0, false)
  return { apiKey: reader.integer(2), version: reader.integer(2), correlationId: reader.integer(4) }
}

/** Reads a request whose API and version are in the table. Like Kafka, it ignores bytes after the last field. */
export function readRequest<Api extends ApiName>(
  type: MessageType<Api>,
  frame: Chunks,
): { readonly clientId: string; readonly body: KafkaRequest<Api> } {
  const reader = new MessageReader(frame, type.version, isFlexible(type))
  const clientId = clientIdAt(reader)
  reader.skipTags()
  return { clientId, body: reader.value(messages[type.api].request.layout) as KafkaRequest<Api> }
}

/** Reads only the client id of a request. */
export function readClientId(frame: Chunks): string {
  return clientIdAt(new MessageReader(frame, 0, false))
}

function clientIdAt(reader: MessageReader): string {
  reader.take(8)
  // The length prefix of the client id is an int16 even in flexible versions, where other strings use a varint.
  return reader.text(Math.max(0, reader.integer(2)))
}

/** Reads a response, as the clients of tests and simulations do. */
export function readResponse<Api extends ApiName>(
  type: MessageType<Api>,
  frame: Chunks,
): { readonly correlationId: number; readonly body: ReceivedKafkaResponse<Api> } {
  const reader = new MessageReader(frame, type.version, isFlexible(type))
  const correlationId = reader.integer(4)
  if (hasTaggedResponseHeader(type)) reader.skipTags()
  const body = reader.value(messages[type.api].response.layout) as ReceivedKafkaResponse<Api>
  return { correlationId, body }
}

class MessageReader {
  readonly #pieces: readonly Uint8Array[]
  /** The read position: `#index` selects a piece, and `#within` is the offset in it, which may be the piece's end. */
  #index = 0
  #within = 0
  #remaining: number
  readonly #version: number
  readonly #isFlexible: boolean
  #items = 0
  #copiedBytes = 0

  constructor(frame: Chunks, version: number, flexible: boolean) {
    this.#pieces = frame.pieces
    this.#remaining = frame.byteLength
    this.#version = version
    this.#isFlexible = flexible
  }

  value(layout: WireLayout): unknown {
    if (this.#version < layout.firstVersion || this.#version > layout.lastVersion)
      return layout.fallback
    switch (layout.kind) {
      case 'bool':
        return this.integer(1) !== 0
      case 'int8':
        return this.integer(1)
      case 'int16':
        return this.integer(2)
      case 'int32':
        return this.integer(4)
      case 'int64':
        return Math.max(Number.MIN_SAFE_INTEGER, Math.min(this.integer(8), Number.MAX_SAFE_INTEGER))
      case 'float64':
        return Buffer.from(joinChunks(this.take(8))).readDoubleBE()
      case 'uuid':
        return FieldReader.of(this.take(16)).hex128()
      case 'struct': {
        if (layout.isNullable && this.integer(1) < 0) return null
        const fields: Record<string, unknown> = {}
        for (const member of layout.members) fields[member.name] = this.value(member)
        this.skipTags()
        return fields
      }
      default:
        return this.#withLength(layout)
    }
  }

  take(byteLength: number): Chunks {
    this.#claim(byteLength)
    const pieces: Uint8Array[] = []
    for (let left = byteLength; left > 0;) {
      const part = this.#piece().subarray(this.#within, this.#within + left)
      pieces.push(part)
      this.#within += part.length
      left -= part.length
    }
    return { pieces, byteLength }
  }

  /** Reads a signed big-endian integer. Most fields are integers, so this allocates nothing. */
  integer(byteLength: number): number {
    this.#claim(byteLength)
    let value = (this.#piece()[this.#within++]! << 24) >> 24
    for (let at = 1; at < byteLength; at += 1) value = value * 256 + this.#piece()[this.#within++]!
    return value
  }

  text(byteLength: number): string {
    const text = readUtf8(joinChunks(this.#takeToCopy(byteLength)), 0, byteLength)
    // Check the size after decoding. Replacement characters make invalid UTF-8 longer, and the string must still fit
    // into a response that repeats it.
    if (Buffer.byteLength(text) > readerLimits.stringBytesMax)
      throw invalidRequest(`a string has more than ${readerLimits.stringBytesMax} bytes`)
    return text
  }

  skipTags(): void {
    if (!this.#isFlexible) return
    for (let left = this.#counted(this.#varint()); left > 0; left -= 1) {
      this.#varint()
      this.take(this.#varint())
    }
  }

  #claim(byteLength: number): void {
    if (byteLength > this.#remaining) throw invalidRequest('the frame ends inside a field')
    this.#remaining -= byteLength
  }

  /**
   * Advances to the piece that has the next byte, and returns it. Call `#claim` first, to check that the byte exists.
   */
  #piece(): Uint8Array {
    while (this.#within === this.#pieces[this.#index]!.length) {
      this.#index += 1
      this.#within = 0
    }
    return this.#pieces[this.#index]!
  }

  #withLength(layout: WireLayout): unknown {
    const length = this.#isFlexible
      ? this.#varint() - 1
      : this.integer(layout.kind === 'string' ? 2 : 4)
    if (length < 0) {
      if (layout.isNullable) return null
      throw invalidRequest(`${layout.name || 'an item of an array'} must not be null`)
    }
    if (layout.kind === 'string') return this.text(length)
    if (layout.kind === 'bytes') return new Uint8Array(joinChunks(this.#takeToCopy(length)))
    if (layout.kind !== 'array') return this.take(length)
    const items: unknown[] = []
    for (let left = this.#counted(length); left > 0; left -= 1) items.push(this.value(layout.item))
    return items
  }

  #counted(count: number): number {
    this.#items += count
    if (this.#items > readerLimits.itemsMax)
      throw invalidRequest(`the message has more than ${readerLimits.itemsMax} items`)
    return count
  }

  #takeToCopy(byteLength: number): Chunks {
    const bytes = this.take(byteLength)
    this.#copiedBytes += byteLength
    if (this.#copiedBytes > readerLimits.copiedBytesMax)
      throw invalidRequest(
        `the message has more than ${readerLimits.copiedBytesMax} bytes besides its records`,
      )
    return bytes
  }

  #varint(): number {
    let value = 0
    for (let scale = 1; scale <= 2 ** 28; scale *= 128) {
      const byte = this.integer(1)
      value += (byte & 0x7f) * scale
      if (byte >= 0) return value
    }
    throw invalidRequest('a varint has more than 5 bytes')
  }
}
