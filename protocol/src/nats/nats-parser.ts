// Parses the bytes of a NATS connection into events, for the server or the client side. It passes payloads by
// reference, and emits the same events however the input is split into chunks. It checks only the grammar and the
// size limits. The listener validates subjects, checks permissions and handles errors. nats-writer.ts does the
// encoding.
//
//   line    = operation *( SP argument ) [CR] LF          ; operation in any case, SP or TAB
//   server reads
//     CONNECT json | PUB subject [reply] size | HPUB subject [reply] header-size size
//     SUB subject [queue] sid | UNSUB sid [max] | PING | PONG
//     +OK | INFO json                                     ; accepted and ignored
//   client reads
//     INFO json | MSG subject sid [reply] size | HMSG subject sid [reply] header-size size
//     +OK | -ERR 'text' | PING | PONG
//   after PUB, HPUB, MSG and HMSG: size bytes and CR LF; the first header-size bytes are headers

import type { Chunks } from '../bytes/chunks.ts'
import { joinChunks, sliceChunks } from '../bytes/chunks.ts'
import { PieceGatherer } from '../bytes/piece-gatherer.ts'
import type { NatsOperation } from './nats-control-line.ts'
import { ControlLine } from './nats-control-line.ts'

export type ProtocolErrorKind = 'unknown-operation' | 'max-payload' | 'control-line' | 'malformed'

export interface NatsMessage {
  /** The subject as it was sent. The listener must check it with `validSubject`. */
  readonly subject: string
  readonly reply?: string
  /** The header block (see nats-headers.ts). It is a view of the input, or a copy if it spans several chunks. */
  readonly headers?: Uint8Array
  /** The payload. It is a view of the chunks passed to `push`, so the caller must not overwrite them. */
  readonly payload: Chunks
}

export interface NatsDelivery extends NatsMessage {
  readonly sid: string
}

interface EventsOfBoth {
  ping(): void
  pong(): void
  /** Reports invalid input. No further events follow, and the listener must close the connection. */
  protocolError(kind: ProtocolErrorKind, text: string): void
}

export interface NatsServerEvents extends EventsOfBoth {
  connect(options: Record<string, unknown>): void
  pub(message: NatsMessage): void
  /**
   * Decides about a message above `maxPayloadBytes` before its payload is read. With `skip`, the payload is discarded,
   * and `pub` gets the message without it. With undefined, the size is a protocol error.
   */
  oversized?(subject: string, byteLength: number): 'read' | 'skip' | undefined
  sub(subject: string, queue: string | undefined, sid: string): void
  unsub(sid: string, max: number | undefined): void
}

export interface NatsClientEvents extends EventsOfBoth {
  info(info: Record<string, unknown>): void
  msg(message: NatsDelivery): void
  ok(): void
  error(text: string): void
}

export interface NatsParserLimits {
  /** The maximum size of one message's header block and payload together. */
  readonly maxPayloadBytes: number
  /** The maximum length of one control line, without its line ending. */
  readonly maxControlLineBytes: number
  /** A higher limit for a CONNECT, which may carry a long token. */
  readonly maxConnectLineBytes?: number | undefined
}

const lineFeed = 0x0a
const carriageReturn = 0x0d

export class NatsParser {
  readonly #server: NatsServerEvents | undefined
  readonly #client: NatsClientEvents | undefined
  #limits: NatsParserLimits
  readonly #line: ControlLine = new ControlLine()
  #ended = false
  #paused = false
  /** The input that has not been parsed because the parser is paused. */
  #rest: Uint8Array[] = []

  /** Buffers an incomplete control line. It is allocated when it is first needed. */
  #partial: Uint8Array | undefined
  #partialLength = 0

  /** The size of the payload being read, or -1 while a control line is expected. */
  #payloadBytes = -1
  /** The size of the header block, or -1 if the message has none. */
  #headerBytes = -1
  /** The number of payload bytes that are still to be discarded. */
  #skippedBytes = 0
  /** How many bytes of the CR LF after the payload have arrived. */
  #lineEndBytes = 0
  #subject = ''
  #sid = ''
  #reply: string | undefined
  readonly #payload: PieceGatherer = new PieceGatherer()

  constructor(role: 'server', events: NatsServerEvents, limits: NatsParserLimits)
  constructor(role: 'client', events: NatsClientEvents, limits: NatsParserLimits)
  constructor(
    role: 'server' | 'client',
    events: NatsServerEvents | NatsClientEvents,
    limits: NatsParserLimits,
  ) {
    if (role === 'server') this.#server = events as NatsServerEvents
    else this.#client = events as NatsClientEvents
    this.#limits = limits
  }

  /** Parses a chunk and emits its events synchronously and in order, unless the parser is paused. */
  push(chunk: Uint8Array): void {
    let position = 0
    while (position < chunk.length && !this.#ended && !this.#paused) {
      position =
        this.#payloadBytes === -1
          ? this.#readLine(chunk, position)
          : this.#readPayload(chunk, position)
    }
    this.#line.forget()
    if (this.#paused && !this.#ended && position < chunk.length)
      this.#rest.push(chunk.subarray(position))
  }

  /** Changes the maximum payload size for the messages that follow. An event handler may call it. */
  setPayloadLimit(maxPayloadBytes: number): void {
    this.#limits = { ...this.#limits, maxPayloadBytes }
  }

  /** Stops events until `resume`, even for bytes already pushed. An event handler may call it. */
  pause(): void {
    this.#paused = true
  }

  /** Continues parsing where `pause` stopped it. */
  resume(): void {
    const rest = this.#rest
    this.#rest = []
    this.#paused = false
    for (const chunk of rest) this.push(chunk)
  }

  /** Stops events permanently, even for bytes already pushed. An event handler may call it. */
  close(): void {
    this.#ended = true
  }

  #readLine(chunk: Uint8Array, start: number): number {
    const end = chunk.indexOf(lineFeed, start)
    if (end === -1) {
      this.#keep(chunk, start, chunk.length)
      return chunk.length
    }
    if (this.#partialLength === 0) {
      this.#parseLine(chunk, start, end)
    } else if (this.#keep(chunk, start, end)) {
      const length = this.#partialLength
      this.#partialLength = 0
      this.#parseLine(this.#partial!, 0, length)
    }
    return end + 1
  }

  /** Buffers part of a line. One byte over the limit is allowed, because it may be the final CR. */
  #keep(chunk: Uint8Array, start: number, end: number): boolean {
    const { maxControlLineBytes, maxConnectLineBytes = maxControlLineBytes } = this.#limits
    const length = this.#partialLength + end - start
    if (length > maxConnectLineBytes + 1) {
      this.#failLineTooLong()
      return false
    }
    if (this.#partial === undefined || length > this.#partial.length) {
      const isLong = length > maxControlLineBytes + 1
      const grown = new Uint8Array((isLong ? maxConnectLineBytes : maxControlLineBytes) + 1)
      if (this.#partial !== undefined) grown.set(this.#partial)
      this.#partial = grown
    }
    this.#partial.set(chunk.subarray(start, end), this.#partialLength)
    this.#partialLength = length
    return true
  }

  #parseLine(bytes: Uint8Array, start: number, lineEnd: number): void {
    const end = lineEnd > start && bytes[lineEnd - 1] === carriageReturn ? lineEnd - 1 : lineEnd
    if (end - start > this.#limits.maxControlLineBytes && !this.#isLongConnect(bytes, start, end)) {
      this.#failLineTooLong()
      return
    }
    const operation = this.#line.parse(bytes, start, end)
    if (operation === 'ping' || operation === 'pong') {
      const events = this.#server ?? this.#client!
      events[operation]()
      return
    }
    const known =
      this.#server === undefined
        ? this.#clientOperation(operation, this.#client!)
        : this.#serverOperation(operation, this.#server)
    if (known) return
    const word = excerpt(bytes, start, end)
    // What a client sends in place of an operation may be a secret, unless it is as short as an operation.
    const isShown = this.#server === undefined || /^[+-]?[A-Za-z]{1,8}$/.test(word)
    this.#fail('unknown-operation', isShown ? word : 'a line without an operation')
  }

  #isLongConnect(bytes: Uint8Array, start: number, end: number): boolean {
    const { maxConnectLineBytes = 0 } = this.#limits
    return end - start <= maxConnectLineBytes && this.#line.parse(bytes, start, end) === 'connect'
  }

  /** Handles an operation from a client. Returns false if clients are not allowed to send it. */
  #serverOperation(operation: NatsOperation | undefined, events: NatsServerEvents): boolean {
    switch (operation) {
      case 'pub':
        this.#beginMessage(false, false)
        return true
      case 'hpub':
        this.#beginMessage(true, false)
        return true
      case 'sub':
        this.#subscribe(events)
        return true
      case 'unsub':
        this.#unsubscribe(events)
        return true
      case 'connect': {
        const options = this.#line.json()
        if (!this.#lineIsMalformed('CONNECT')) events.connect(options)
        return true
      }
      case 'ok':
        return true
      case 'info':
        this.#line.json()
        this.#lineIsMalformed('INFO')
        return true
      case 'error':
        this.#fail('malformed', `the client says: ${this.#line.rest()}`)
        return true
      default:
        return false
    }
  }

  /** Handles an operation from a server. Returns false if servers are not allowed to send it. */
  #clientOperation(operation: NatsOperation | undefined, events: NatsClientEvents): boolean {
    switch (operation) {
      case 'msg':
        this.#beginMessage(false, true)
        return true
      case 'hmsg':
        this.#beginMessage(true, true)
        return true
      case 'ok':
        events.ok()
        return true
      case 'error': {
        const text = this.#line.rest()
        if (!this.#lineIsMalformed('-ERR')) events.error(text.replace(/^'(.*)'$/, '$1'))
        return true
      }
      case 'info': {
        const info = this.#line.json()
        if (!this.#lineIsMalformed('INFO')) events.info(info)
        return true
      }
      default:
        return false
    }
  }

  /**
   * Parses `subject [sid] [reply] [header-size] size`. `hasSid` and `hasHeaders` say whether `sid` and
   * `header-size` are present, so the number of arguments shows whether `reply` is.
   */
  #beginMessage(hasHeaders: boolean, hasSid: boolean): void {
    const line = this.#line
    const count = line.countArguments()
    const least = 2 + (hasHeaders ? 1 : 0) + (hasSid ? 1 : 0)
    if (count !== least && count !== least + 1) line.malformed = true
    if (this.#lineIsMalformed('a message', count)) return
    this.#subject = line.subject()
    this.#sid = hasSid ? line.text(1) : ''
    this.#reply = count === least ? undefined : line.text(hasSid ? 2 : 1)
    const size = line.number(count - 1)
    const headerBytes = hasHeaders ? line.number(count - 2) : -1
    if (headerBytes > size) line.malformed = true
    if (this.#lineIsMalformed('a message')) return
    const way =
      size > this.#limits.maxPayloadBytes ? this.#server?.oversized?.(this.#subject, size) : 'read'
    if (way === undefined) {
      this.#fail('max-payload', `${size} of ${this.#limits.maxPayloadBytes} bytes`)
      return
    }
    this.#headerBytes = way === 'skip' ? -1 : headerBytes
    this.#payloadBytes = way === 'skip' ? 0 : size
    this.#skippedBytes = size - this.#payloadBytes
    this.#lineEndBytes = 0
  }

  #subscribe(events: NatsServerEvents): void {
    const line = this.#line
    const count = line.countArguments()
    if (count !== 2 && count !== 3) line.malformed = true
    const subject = line.text(0)
    const queue = count === 3 ? line.text(1) : undefined
    const sid = line.text(count - 1)
    if (!this.#lineIsMalformed('SUB', count)) events.sub(subject, queue, sid)
  }

  #unsubscribe(events: NatsServerEvents): void {
    const line = this.#line
    const count = line.countArguments()
    if (count !== 1 && count !== 2) line.malformed = true
    const sid = line.text(0)
    // A message limit that is not a number is treated as absent, so the subscription ends immediately.
    const max = count === 2 ? line.digits(1) : undefined
    if (!this.#lineIsMalformed('UNSUB', count)) events.unsub(sid, max)
  }

  #readPayload(chunk: Uint8Array, start: number): number {
    if (this.#skippedBytes > 0) {
      const skipped = Math.min(this.#skippedBytes, chunk.length - start)
      this.#skippedBytes -= skipped
      return start + skipped
    }
    let position = start
    const missing = this.#payloadBytes - this.#payload.byteLength
    if (missing > 0) {
      position = Math.min(start + missing, chunk.length)
      const whole = start === 0 && position === chunk.length
      this.#payload.add(whole ? chunk : chunk.subarray(start, position))
    }
    for (; position < chunk.length; position++) {
      if (chunk[position] !== (this.#lineEndBytes === 0 ? carriageReturn : lineFeed)) {
        this.#fail('unknown-operation', 'payload is longer than its size')
        break
      }
      this.#lineEndBytes += 1
      if (this.#lineEndBytes === 2) {
        this.#endMessage()
        return position + 1
      }
    }
    return position
  }

  #endMessage(): void {
    const all = this.#payload.finish()
    const headerBytes = this.#headerBytes
    const subject = this.#subject
    const payload = headerBytes < 0 ? all : sliceChunks(all, headerBytes)
    this.#payloadBytes = -1
    if (this.#server !== undefined) this.#server.pub(this.#complete({ subject, payload }, all))
    else this.#client!.msg(this.#complete({ subject, payload, sid: this.#sid }, all))
  }

  /** Adds the optional fields to a new message. Spreading them into it would cost more than the parsing. */
  #complete<Message extends NatsMessage>(message: Message, all: Chunks): Message {
    const optional: { reply?: string; headers?: Uint8Array } = message
    if (this.#reply !== undefined) optional.reply = this.#reply
    if (this.#headerBytes >= 0)
      optional.headers = joinChunks(sliceChunks(all, 0, this.#headerBytes))
    return message
  }

  /**
   * Returns true and reports a protocol error if the current line is malformed. If the line has no arguments at all
   * (`count` is 0), the error is `unknown-operation`.
   */
  #lineIsMalformed(what: string, count = 1): boolean {
    if (this.#line.malformed) {
      this.#fail(count === 0 ? 'unknown-operation' : 'malformed', `arguments of ${what}`)
    }
    return this.#line.malformed
  }

  #failLineTooLong(): void {
    this.#fail('control-line', `more than ${this.#limits.maxControlLineBytes} bytes`)
  }

  #fail(kind: ProtocolErrorKind, text: string): void {
    this.#ended = true
    const events = this.#server ?? this.#client!
    events.protocolError(kind, text)
  }
}

/**
 * Returns the first word of a line for an error message, as at most 32 printable ASCII characters. The arguments
 * are left out, because those of a mistyped CONNECT may hold a password.
 */
function excerpt(bytes: Uint8Array, start: number, end: number): string {
  let text = ''
  for (let position = start; position < Math.min(end, start + 32); position++) {
    const byte = bytes[position]!
    text += byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.'
  }
  return text.trimStart().replace(/[ {"].*/, '')
}
