// The codecs that convert values to bytes and back. The broker never interprets a value: it stores the
// bytes that the codec produced, and every reader of the topic gets those bytes.
import { viewOfBytes } from './bytes.ts'
import { copyOfValue } from './value-copy.ts'

/** Converts a topic's values to bytes and back. Implement it for formats such as Protobuf or Avro. */
export interface Codec<Value> {
  /** Encodes a value, once for each `send`. The result is copied immediately, so you can reuse the buffer. */
  encode(value: Value): Uint8Array
  /**
   * Decodes a stored value. If it throws, the reader fails with QUORATE_DECODE_FAILED. `bytes` is a
   * view of a buffer that holds other records too, so copy any bytes that you keep or transfer.
   */
  decode(bytes: Uint8Array): Value
}

/** A built-in codec: `'json'` for JSON, `'text'` for UTF-8 strings, or `'bytes'` for a `Uint8Array`. */
export type CodecName = 'json' | 'text' | 'bytes'

const encoder = new TextEncoder()
// Invalid UTF-8 throws instead of becoming a replacement character, so that no data is lost silently.
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Calls `JSON.stringify`, and replaces its stack overflow on a deeply nested value with a clearer error. */
function stringified(value: unknown): unknown {
  try {
    return JSON.stringify(value)
  } catch (cause) {
    if (!(cause instanceof Error) || !cause.message.startsWith('Maximum call stack')) throw cause
    const limit = "about 4,000 levels with Node's default stack"
    throw new RangeError(`it is nested deeper than JSON.stringify can write (${limit})`, { cause })
  }
}

function jsonText(value: unknown): string {
  const text = stringified(value)
  if (typeof text === 'string') return text
  throw new TypeError(`a value of type ${typeof value} cannot be encoded as JSON`)
}

function plainText(value: unknown): string {
  if (typeof value === 'string') return value
  throw new TypeError(`the codec 'text' takes a string, not a value of type ${typeof value}`)
}

const json: Codec<unknown> = {
  encode: (value) => encoder.encode(jsonText(value)),
  decode: (bytes) => JSON.parse(decoder.decode(bytes)) as unknown,
}

const text: Codec<unknown> = {
  encode: (value) => encoder.encode(plainText(value)),
  decode: (bytes) => decoder.decode(bytes),
}

const bytes: Codec<unknown> = {
  encode(value) {
    const given = viewOfBytes(value)
    if (given !== undefined) return given
    throw new TypeError(`the codec 'bytes' takes a Uint8Array, not a value of type ${typeof value}`)
  },
  // Copy the value. Otherwise a program that keeps the value would keep its whole batch in memory, and
  // transferring the value to another thread would detach the batch's buffer.
  decode: copyOfValue,
}

export const codecs: Readonly<Record<CodecName, Codec<unknown>>> = { json, text, bytes }

/**
 * Encodes a value for `takeBytes`. The codecs `'json'` and `'text'` stop at the string, because a buffer for each value
 * would cost more than the rest of a send.
 */
export function encodeValue(codec: Codec<unknown>, value: unknown): Uint8Array | string | null {
  if (codec === json) return jsonText(value)
  if (codec === text) return plainText(value)
  const inner = innerCodecs.get(codec)
  return inner === undefined || value === null ? codec.encode(value) : encodeValue(inner, value)
}

/** Maps each result of `tombstoneCodec` to the codec that it wraps. */
const innerCodecs = new WeakMap<Codec<unknown>, Codec<unknown>>()

/** Returns a codec that encodes `null` as a missing value, and every other value as `inner` does. */
export function tombstoneCodec(inner: Codec<unknown>): Codec<unknown> {
  const codec: Codec<unknown> = Object.create(inner, {
    encode: { value: (value: unknown) => (value === null ? null : inner.encode(value)) },
    decode: { value: (stored: Uint8Array) => inner.decode(stored) },
  })
  innerCodecs.set(codec, inner)
  return codec
}

/** Whether the codec is a result of `tombstoneCodec` or inherits from one, as a test cluster's observing codec does. */
export function isTombstoneCodec(codec: Codec<unknown>): boolean {
  return innerCodecs.has(codec) || innerCodecs.has(Object.getPrototypeOf(codec))
}

/** Whether the codec is `'json'` or inherits from it, as a tombstone codec and a test cluster's observing codec do. */
export function isJsonCodec(codec: Codec<unknown>): boolean {
  return codec === json || Object.prototype.isPrototypeOf.call(json, codec)
}
