// Encodes and decodes the header block of a NATS message. The names of quorate's headers are in
// subjects.ts, and nats-parser.ts and nats-writer.ts handle the rest of the message.
//
//   block  = "NATS/1.0" [ SP status [ SP description ] ] CRLF *( name ":" value CRLF ) CRLF
//   status = 3DIGIT, e.g. 503 "no responders"

import { readStrictUtf8, readUtf8, utf8Bytes } from '../bytes/utf8.ts'
import { maxHeaders } from '../common/limits.ts'
import { QuorateError } from '../errors/error.ts'

export interface NatsStatus {
  readonly code: number
  readonly text?: string
}

export interface NatsHeaders {
  readonly status?: number
  readonly description?: string
  /** Returns the first value of a header. The name is case-insensitive. */
  get(name: string): string | undefined
  /** All headers in order, with repeats and names as sent. */
  readonly entries: readonly (readonly [name: string, value: string])[]
  /**
   * The name of the first header that is not valid UTF-8. Invalid bytes are decoded as U+FFFD, so
   * different values may look equal. Code that stores headers must refuse such a message.
   */
  readonly malformed?: string
}

export type HeaderSource =
  Readonly<Record<string, string>> | Iterable<readonly [name: string, value: string]>

const version = 'NATS/1.0'
const lineEnd = '\r\n'

export function encodeHeaders(headers: HeaderSource, status?: NatsStatus): Uint8Array {
  let text = version
  if (status !== undefined) {
    text += ` ${status.code}`
    if (status.text !== undefined) text += ` ${printable('status', status.text)}`
  }
  text += lineEnd
  const entries = Symbol.iterator in headers ? headers : Object.entries(headers)
  for (const [name, value] of entries as Iterable<readonly [string, string]>) {
    if (!headerName.test(name)) {
      throw new QuorateError(
        'QUORATE_INVALID_ARGUMENT',
        `${JSON.stringify(name)} is not a valid header name`,
      )
    }
    text += `${name}: ${printable(name, value)}${lineEnd}`
  }
  return utf8Bytes(text + lineEnd)
}

/** Splits the text at line endings and returns at most `count` pieces, like `String.split`. */
function linesOf(text: string, count: number): string[] {
  const lines: string[] = []
  let start = 0
  while (lines.length < count) {
    const end = text.indexOf(lineEnd, start)
    lines.push(end === -1 ? text.slice(start) : text.slice(start, end))
    if (end === -1) break
    start = end + lineEnd.length
  }
  return lines
}

/** Decodes a header block. Throws QUORATE_INVALID_REQUEST if it is malformed or has too many headers. */
export function decodeHeaders(bytes: Uint8Array): NatsHeaders {
  const text = readStrictUtf8(bytes, 0, bytes.byteLength)
  // A valid block splits into the first line, the headers and two empty strings.
  const lines = linesOf(text ?? readUtf8(bytes, 0, bytes.byteLength), maxHeaders + 4)
  if (lines.length > maxHeaders + 3) throw invalid(`more than ${maxHeaders} headers`)
  if (lines.length < 3 || lines.pop() !== '' || lines.pop() !== '') {
    throw invalid('header block does not end in an empty line')
  }
  const status = parseStatus(lines[0]!)
  const entries: [string, string][] = []
  for (let index = 1; index < lines.length; index++) {
    const line = lines[index]!
    const colon = line.indexOf(':')
    if (colon < 1) throw invalid('header line without a name')
    entries.push([withoutBlanks(line, 0, colon), withoutBlanks(line, colon + 1, line.length)])
  }
  const malformed = text === undefined ? entries[firstMalformed(bytes)]?.[0] : undefined
  return new DecodedHeaders(entries, status, malformed)
}

/** Trims spaces and tabs only. Other white space is part of the value, and may distinguish keys. */
function withoutBlanks(line: string, from: number, to: number): string {
  let [start, end] = [from, to]
  while (start < end && isBlank(line.charCodeAt(start))) start += 1
  while (end > start && isBlank(line.charCodeAt(end - 1))) end -= 1
  return line.slice(start, end)
}

function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09
}

/** Returns the index of the first header that is not valid UTF-8. */
function firstMalformed(bytes: Uint8Array): number {
  const { buffer, byteOffset, byteLength } = bytes
  const block = Buffer.from(buffer, byteOffset, byteLength)
  let start = block.indexOf(lineEnd) + lineEnd.length
  for (let index = 0; ; index++) {
    const end = block.indexOf(lineEnd, start)
    if (end === -1 || readStrictUtf8(block, start, end) === undefined) return index
    start = end + lineEnd.length
  }
}

/** Parses the status line. A regular expression for it would be open to catastrophic backtracking. */
function parseStatus(line: string): NatsStatus | undefined {
  if (!line.startsWith(version)) throw invalid(`header block does not start with ${version}`)
  const rest = line.slice(version.length)
  const text = rest.trim()
  if (text === '') return undefined
  const code = text.slice(0, 3)
  if (!rest.startsWith(' ') || !/^\d{3}$/.test(code) || !/^($| )/.test(text.slice(3))) {
    throw invalid('the status in the header block is not a three-digit code')
  }
  return { code: Number(code), text: text.slice(3).trim() }
}

class DecodedHeaders implements NatsHeaders {
  readonly entries: readonly (readonly [string, string])[]
  readonly status?: number
  readonly description?: string
  readonly malformed?: string

  constructor(
    entries: readonly (readonly [string, string])[],
    status: NatsStatus | undefined,
    malformed: string | undefined,
  ) {
    this.entries = entries
    if (malformed !== undefined) this.malformed = malformed
    if (status === undefined) return
    this.status = status.code
    if (status.text) this.description = status.text
  }

  get(name: string): string | undefined {
    const wanted = name.toLowerCase()
    return this.entries.find(([each]) => each.toLowerCase() === wanted)?.[1]
  }
}

/** Matches a valid header name: printable ASCII without spaces and colons. */
const headerName = /^[!-9;-~]+$/

function printable(name: string, text: string): string {
  if (/[\r\n]/.test(text)) {
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `the header ${name} contains a line break`)
  }
  return text
}

function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_REQUEST', detail)
}
