// Encodes NATS protocol lines and messages. Payloads are passed by reference. Only a small message
// is copied into one piece, because a vectored write of many tiny pieces costs more than the copy.
// nats-parser.ts does the decoding.

import { allocate } from '../bytes/bytes.ts'
import type { Chunks } from '../bytes/chunks.ts'
import { smallPieceBytes } from '../bytes/piece-gatherer.ts'
import { shortList } from '../bytes/short-list.ts'
import { utf8ByteLength, utf8Bytes, writeUtf8 } from '../bytes/utf8.ts'
import { QuorateError } from '../errors/error.ts'

const crlf = utf8Bytes('\r\n')
const pingLine = utf8Bytes('PING\r\n')
const pongLine = utf8Bytes('PONG\r\n')
const okLine = utf8Bytes('+OK\r\n')
const separator = /[\s\0]/
const space = 0x20

/** Validates an argument. The receiver would read white space in it as a separator. */
function argument(text: string): string {
  if (text === '' || separator.test(text)) {
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      `${JSON.stringify(text)} is not a valid NATS argument: it is empty, or contains white space or NUL`,
    )
  }
  return text
}

function optional(text: string | undefined): string {
  return text === undefined ? '' : ` ${argument(text)}`
}

export const natsWriter: {
  info(info: object): Uint8Array
  connect(options: object): Uint8Array
  pub(
    subject: string,
    reply: string | undefined,
    headers: Uint8Array | undefined,
    payload: Chunks,
  ): Chunks
  msg(
    subject: string,
    sid: string,
    reply: string | undefined,
    headers: Uint8Array | undefined,
    payload: Chunks,
  ): Chunks
  sub(subject: string, queue: string | undefined, sid: string): Uint8Array
  unsub(sid: string, max?: number): Uint8Array
  ping(): Uint8Array
  pong(): Uint8Array
  ok(): Uint8Array
  error(text: string): Uint8Array
} = {
  info: (info) => utf8Bytes(`INFO ${JSON.stringify(info)}\r\n`),
  connect: (options) => utf8Bytes(`CONNECT ${JSON.stringify(options)}\r\n`),
  pub: (subject, reply, headers, payload) =>
    message(headers ? 'HPUB' : 'PUB', subject, undefined, reply, headers, payload),
  msg: (subject, sid, reply, headers, payload) =>
    message(headers ? 'HMSG' : 'MSG', subject, sid, reply, headers, payload),
  sub: (subject, queue, sid) =>
    utf8Bytes(`SUB ${argument(subject)}${optional(queue)} ${argument(sid)}\r\n`),
  unsub: (sid, max) => utf8Bytes(`UNSUB ${argument(sid)}${max === undefined ? '' : ` ${max}`}\r\n`),
  ping: () => pingLine,
  pong: () => pongLine,
  ok: () => okLine,
  error: (text) => utf8Bytes(`-ERR '${text.replace(/[\r\n']/g, ' ')}'\r\n`),
}

/** Writes the control line field by field, because building it as a string would allocate more than the message itself. */
function message(
  operation: 'PUB' | 'HPUB' | 'MSG' | 'HMSG',
  subject: string,
  sid: string | undefined,
  reply: string | undefined,
  headers: Uint8Array | undefined,
  payload: Chunks,
): Chunks {
  const headerBytes = headers?.byteLength ?? 0
  const size = headerBytes + payload.byteLength
  const addressBytes = argumentBytes(subject) + argumentBytes(sid) + argumentBytes(reply)
  const sizeBytes = (headers === undefined ? 0 : numberBytes(headerBytes)) + numberBytes(size)
  const lineBytes = operation.length + addressBytes + sizeBytes + crlf.length
  const copiesHeaders = headerBytes < smallPieceBytes
  const copiesAll = copiesHeaders && payload.byteLength < smallPieceBytes
  const copiedBytes = copiesAll ? size + crlf.length : copiesHeaders ? headerBytes : 0
  const head = allocate(lineBytes + copiedBytes)
  let position = writeArgument(head, writeUtf8(head, 0, operation), subject)
  position = writeArgument(head, writeArgument(head, position, sid), reply)
  if (headers !== undefined) position = writeNumber(head, position, headerBytes)
  position = writeUtf8(head, writeNumber(head, position, size), '\r\n')
  if (headers !== undefined && copiesHeaders) head.set(headers, position)
  if (!copiesAll) {
    const pieces = shortList<Uint8Array>()
    pieces.push(head)
    if (headers !== undefined && !copiesHeaders) pieces.push(headers)
    for (const piece of payload.pieces) pieces.push(piece)
    pieces.push(crlf)
    return { pieces, byteLength: lineBytes + size + crlf.length }
  }
  position += headerBytes
  for (const piece of payload.pieces) {
    head.set(piece, position)
    position += piece.byteLength
  }
  writeUtf8(head, position, '\r\n')
  return { pieces: [head], byteLength: head.byteLength }
}

/** Validates an argument, and returns its size with the space before it. */
function argumentBytes(text: string | undefined): number {
  return text === undefined ? 0 : 1 + utf8ByteLength(argument(text))
}

function writeArgument(bytes: Uint8Array, position: number, text: string | undefined): number {
  if (text === undefined) return position
  bytes[position] = space
  return writeUtf8(bytes, position + 1, text)
}

/** Returns the size of a number in decimal digits, with the space before it. */
function numberBytes(value: number): number {
  let byteLength = 2
  for (let rest = value; rest >= 10; rest = Math.floor(rest / 10)) byteLength += 1
  return byteLength
}

function writeNumber(bytes: Uint8Array, position: number, value: number): number {
  const end = position + numberBytes(value)
  bytes[position] = space
  for (let at = end - 1, rest = value; at > position; at -= 1, rest = Math.floor(rest / 10))
    bytes[at] = 0x30 + (rest % 10)
  return end
}
