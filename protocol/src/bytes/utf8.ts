// Converts strings such as header names, node ids and subjects to and from UTF-8. Short ASCII
// strings, which are the usual case, bypass native code, whose call overhead
// exceeds the work. Lone surrogates become U+FFFD on every path, so computed lengths match the
// written bytes.

import { allocate } from './bytes.ts'

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const strictDecoder = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true })

/** Up to these lengths, a loop is faster than a call into native code. */
const loopMaxWrite = 24
const loopMaxRead = 8

/** Buffer's internal Latin-1 decoder and UTF-8 encoder, which work on any Uint8Array and not only on a Buffer. */
const { latin1Slice, utf8Write } = Buffer.prototype as unknown as {
  latin1Slice(this: Uint8Array, start: number, end: number): string
  utf8Write(this: Uint8Array, text: string, position: number, byteLength: number): number
}

export function utf8ByteLength(text: string): number {
  if (text.length > loopMaxWrite) return Buffer.byteLength(text)
  for (let index = 0; index < text.length; index++) {
    if (text.charCodeAt(index) >= 0x80) return Buffer.byteLength(text)
  }
  return text.length
}

/** Writes `text` and returns the position after it. There must be room for `utf8ByteLength(text)`. */
export function writeUtf8(bytes: Uint8Array, position: number, text: string): number {
  if (text.length > loopMaxWrite) return writeEncoded(bytes, position, text)
  for (let index = 0; index < text.length; index++) {
    const character = text.charCodeAt(index)
    if (character >= 0x80) return writeEncoded(bytes, position, text)
    bytes[position + index] = character
  }
  return position + text.length
}

/** This avoids `TextEncoder.encodeInto`, which on Node.js 26 can stop early if the text fits exactly. */
function writeEncoded(bytes: Uint8Array, position: number, text: string): number {
  return position + utf8Write.call(bytes, text, position, bytes.length - position)
}

/** Encodes a string into newly allocated bytes. */
export function utf8Bytes(text: string): Uint8Array {
  const bytes = allocate(utf8ByteLength(text))
  writeUtf8(bytes, 0, text)
  return bytes
}

/** Decodes the bytes [start, end) as UTF-8. Malformed sequences become U+FFFD. */
export function readUtf8(bytes: Uint8Array, start: number, end: number): string {
  return readAscii(bytes, start, end) ?? decoder.decode(bytes.subarray(start, end))
}

/** Decodes the bytes [start, end) as UTF-8, or returns `undefined` if they are not valid UTF-8. */
export function readStrictUtf8(bytes: Uint8Array, start: number, end: number): string | undefined {
  const ascii = readAscii(bytes, start, end)
  if (ascii !== undefined) return ascii
  try {
    return strictDecoder.decode(bytes.subarray(start, end))
  } catch {
    return undefined
  }
}

function readAscii(bytes: Uint8Array, start: number, end: number): string | undefined {
  for (let position = start; position < end; position++) {
    if (bytes[position]! >= 0x80) return undefined
  }
  if (end - start > loopMaxRead) return latin1Slice.call(bytes, start, end)
  let text = ''
  for (let position = start; position < end; position++) {
    text += String.fromCharCode(bytes[position]!)
  }
  return text
}
