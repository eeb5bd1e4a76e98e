// Picks the messages without headers out of the bytes that a NATS server sends, and passes all other operations on
// unchanged. It never copies a payload. `NatsParser` does not fit here: it ends a connection for a subject that is not
// UTF-8, and a server relays such subjects from any of its clients.
import { type Chunks, joinChunks } from '@quorate/protocol'
import { PieceGatherer } from '@quorate/protocol/private'

export interface MessageReaderEvents {
  message(sid: number, subject: string, reply: string | undefined, payload: Chunks): void
  /** Receives the bytes of all other operations, in order. */
  other(bytes: Uint8Array): void
}

const lineFeed = 0x0a
const lineEndBytes = 2
/** The longest line is an INFO, which lists the servers of a cluster. */
const lineBytesMax = 1024 * 1024
/** The highest `max_payload` that the official client accepts. */
const payloadBytesMax = 64 * 1024 * 1024
const messageLine = /^MSG[ \t]+([^ \t]+)[ \t]+(\d+)[ \t]+(?:([^ \t]+)[ \t]+)?(\d+)\s+$/i
const lineWithPayload = /^H?MSG[ \t].*[ \t](\d+)\s+$/is

export class MessageReader {
  readonly #events: MessageReaderEvents
  /** The part of the current line or payload that has arrived. */
  readonly #gathered = new PieceGatherer()
  /** The line of the current operation, if that is a message without headers. */
  #message: RegExpExecArray | null = null
  /** The bytes that the current payload and its line ending still lack. It is 0 while a line is being read. */
  #missingBytes = 0

  /** The first chunk must begin with an operation. */
  constructor(events: MessageReaderEvents) {
    this.#events = events
  }

  /** Reads a chunk, which must not change afterwards. Throws if a line or a payload is too long. */
  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      at = this.#missingBytes === 0 ? this.#readLine(chunk, at) : this.#readPayload(chunk, at)
    }
  }

  #readLine(chunk: Buffer, start: number): number {
    const lineEnd = chunk.indexOf(lineFeed, start) + 1
    if (lineEnd > 0 && this.#gathered.byteLength === 0) {
      this.#begin(chunk, start, lineEnd)
      return lineEnd
    }
    this.#gathered.add(chunk.subarray(start, lineEnd || chunk.length))
    if (this.#gathered.byteLength > lineBytesMax)
      throw new Error(`the NATS server has sent a line of more than ${lineBytesMax} bytes`)
    if (lineEnd === 0) return chunk.length
    const line = Buffer.from(joinChunks(this.#gathered.finish()))
    this.#begin(line, 0, line.length)
    return lineEnd
  }

  #begin(bytes: Buffer, start: number, end: number): void {
    const line = bytes.toString('utf8', start, end)
    this.#message = messageLine.exec(line)
    if (this.#message === null) this.#events.other(bytes.subarray(start, end))
    const size = this.#message?.[4] ?? lineWithPayload.exec(line)?.[1]
    if (size === undefined) return
    const sizeBytes = Number(size)
    if (sizeBytes > payloadBytesMax)
      throw new Error(`the NATS server has announced a message of ${sizeBytes} bytes`)
    this.#missingBytes = sizeBytes + lineEndBytes
  }

  #readPayload(chunk: Buffer, start: number): number {
    const end = Math.min(chunk.length, start + this.#missingBytes)
    const payloadBytes = Math.min(end - start, this.#missingBytes - lineEndBytes)
    this.#missingBytes -= end - start
    const line = this.#message
    if (line === null) {
      this.#events.other(chunk.subarray(start, end))
      return end
    }
    if (payloadBytes > 0) this.#gathered.add(chunk.subarray(start, start + payloadBytes))
    if (this.#missingBytes === 0)
      this.#events.message(Number(line[2]), line[1]!, line[3], this.#gathered.finish())
    return end
  }
}
