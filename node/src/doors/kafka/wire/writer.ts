// Writes Kafka messages according to the schema table. The result is a whole frame, including its four bytes of length.
// Record batches become pieces of the frame without being copied.

import { type Chunks, FieldWriter } from '@quorate/protocol'
import { utf8Bytes } from '@quorate/protocol/private'
import type { Steps } from '../../../scheduling/steps.ts'
import type { WireLayout } from './fields.ts'
import {
  type ApiName,
  hasTaggedResponseHeader,
  isFlexible,
  type KafkaResponse,
  type MessageType,
  messages,
  type SentKafkaRequest,
} from './messages.ts'

/** The number of bytes, without record batches, after which the writing of a response may pause. */
const stepBytes = 64 * 1024

/** Writes a response, and may pause between the items of its outermost lists, such as topics or groups. */
export function* writeResponse<Api extends ApiName>(
  type: MessageType<Api>,
  correlationId: number,
  body: KafkaResponse<Api>,
): Steps<Chunks> {
  const writer = new MessageWriter(type)
  writer.fields.uint32(correlationId >>> 0)
  if (hasTaggedResponseHeader(type)) writer.noTags()
  yield* writer.valueInSteps(messages[type.api].response.layout, body)
  return writer.finish()
}

/** Writes a request, as the clients of tests and simulations do. */
export function writeRequest<Api extends ApiName>(
  type: MessageType<Api>,
  header: { readonly correlationId: number; readonly clientId: string },
  body: SentKafkaRequest<Api>,
): Chunks {
  const writer = new MessageWriter(type)
  writer.fields.uint16(messages[type.api].key)
  writer.fields.uint16(type.version)
  writer.fields.uint32(header.correlationId >>> 0)
  writer.fields.string(header.clientId)
  writer.noTags()
  writer.value(messages[type.api].request.layout, body)
  return writer.finish()
}

class MessageWriter {
  /** Holds everything except the record batches. */
  readonly fields = new FieldWriter(256)
  /** The record batches, each with the position in `fields` at which it belongs. */
  readonly #inserts: { readonly position: number; readonly batches: Chunks }[] = []
  readonly #version: number
  readonly #isFlexible: boolean

  constructor(type: MessageType) {
    this.#version = type.version
    this.#isFlexible = isFlexible(type)
    // `finish` replaces this with the length of the frame.
    this.fields.uint32(0)
  }

  /** Writes a value, which must have the type that the table derives from `layout`. */
  value(layout: WireLayout, value: unknown = layout.fallback): void {
    if (this.#version < layout.firstVersion || this.#version > layout.lastVersion) return
    const { fields } = this
    if (layout.kind === 'struct') this.#struct(layout, value)
    else if (value === null) this.#length(layout, -1)
    else if (layout.kind === 'bool' || layout.kind === 'int8') fields.uint8(Number(value) & 0xff)
    else if (layout.kind === 'int16') fields.uint16((value as number) & 0xffff)
    else if (layout.kind === 'int32') fields.uint32((value as number) >>> 0)
    else if (layout.kind === 'int64') fields.int64(value as number)
    else if (layout.kind === 'float64') fields.bytes(doubleBytes(value as number))
    else if (layout.kind === 'uuid') fields.hex128(value as string)
    else if (layout.kind === 'array') {
      const items = value as readonly unknown[]
      this.#length(layout, items.length)
      for (const item of items) this.value(layout.item, item)
    } else if (layout.kind === 'records') {
      const batches = value as Chunks
      this.#length(layout, batches.byteLength)
      if (batches.byteLength > 0) this.#inserts.push({ position: fields.byteLength, batches })
    } else {
      // Truncate a string to Kafka's maximum length. Only an error message that quotes a long name can exceed it.
      const bytes =
        typeof value === 'string' ? utf8Bytes(value).subarray(0, 0x7fff) : (value as Uint8Array)
      this.#length(layout, bytes.byteLength)
      fields.bytes(bytes)
    }
  }

  *valueInSteps(layout: WireLayout, value: unknown): Steps {
    if (this.#version < layout.firstVersion || this.#version > layout.lastVersion) return
    if (layout.kind === 'struct' && !layout.isNullable) {
      for (const member of layout.members)
        yield* this.valueInSteps(member, (value as Record<string, unknown>)[member.name])
      this.noTags()
    } else if (layout.kind === 'array' && Array.isArray(value)) {
      this.#length(layout, value.length)
      for (const item of value) {
        if (this.fields.byteLength >= stepBytes) yield
        this.value(layout.item, item)
      }
    } else this.value(layout, value)
  }

  /** Writes an empty list of tagged fields, if the version has one. */
  noTags(): void {
    if (this.#isFlexible) this.fields.uint8(0)
  }

  finish(): Chunks {
    const fields = this.fields.finish()
    const pieces: Uint8Array[] = []
    let { byteLength } = fields
    let from = 0
    for (const { position, batches } of this.#inserts) {
      pieces.push(fields.subarray(from, position))
      for (const piece of batches.pieces) pieces.push(piece)
      byteLength += batches.byteLength
      from = position
    }
    if (from < fields.byteLength) pieces.push(fields.subarray(from))
    new DataView(fields.buffer, fields.byteOffset).setInt32(0, byteLength - 4)
    return { pieces, byteLength }
  }

  /** Writes a struct. One that may be null begins with a byte that says whether it is present. */
  #struct({ isNullable, members }: WireLayout & { readonly kind: 'struct' }, value: unknown): void {
    if (isNullable) this.fields.uint8(value === null ? 0xff : 1)
    if (value === null) return
    for (const member of members)
      this.value(member, (value as Record<string, unknown>)[member.name])
    this.noTags()
  }

  /** Writes the length of a string, an array or bytes. -1 stands for null. */
  #length({ kind }: WireLayout, length: number): void {
    if (this.#isFlexible) {
      let rest = length + 1
      for (; rest >= 0x80; rest >>>= 7) this.fields.uint8((rest & 0x7f) | 0x80)
      this.fields.uint8(rest)
    } else if (kind === 'string') this.fields.uint16(length & 0xffff)
    else this.fields.uint32(length >>> 0)
  }
}

function doubleBytes(value: number): Uint8Array {
  const bytes = Buffer.alloc(8)
  bytes.writeDoubleBE(value)
  return bytes
}
