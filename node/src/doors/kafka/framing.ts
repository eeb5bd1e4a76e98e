// Splits a connection's input into frames. A frame is one request, preceded by its length in four bytes. The length is
// read separately, so that the connection can refuse the frame or wait for memory before it reads the rest. A frame is
// returned as a list of chunks, without joining them into one buffer.

import { type Chunks, joinChunks } from '@quorate/protocol'
import { PieceGatherer } from '@quorate/protocol/private'
import { tlsHandshakeByte } from '../../mesh/network.ts'

const unreadBytesMax = 64 * 1024
const unreadChunksMax = 64

export class KafkaInput {
  /** The chunks that no frame has taken yet, oldest first. Invariant: none is empty. */
  #unread: Uint8Array[] = []
  #unreadBytes = 0
  readonly #gathered = new PieceGatherer()

  get isEmpty(): boolean {
    return this.#unreadBytes === 0
  }

  /**
   * True if so much input is unread that the socket should be paused. Some input is buffered first, because a paused
   * socket does not notice a disconnect.
   */
  get isFull(): boolean {
    return this.#unreadBytes > unreadBytesMax || this.#unread.length > unreadChunksMax
  }

  push(chunk: Uint8Array): void {
    if (chunk.byteLength > 0) this.#unread.push(chunk)
    this.#unreadBytes += chunk.byteLength
  }

  /** Returns the length of the next frame, or undefined if more input is needed. */
  takeLength(): number | undefined {
    const bytes = this.take(4)
    return bytes && joinChunks(bytes).reduce((length, byte) => length * 256 + byte, 0)
  }

  /** Returns the API key of the frame whose length was just taken, or undefined if it has not arrived. */
  peekApiKey(): number | undefined {
    const [high, low] = this.#unread.slice(0, 2).flatMap((chunk) => [...chunk.subarray(0, 2)])
    return high === undefined || low === undefined ? undefined : high * 256 + low
  }

  /**
   * Consumes the next `byteLength` bytes. If they have not all arrived, it returns undefined, and the next call must
   * pass the same length.
   */
  take(byteLength: number): Chunks | undefined {
    while (this.#gathered.byteLength < byteLength) {
      const chunk = this.#unread[0]
      if (chunk === undefined) return undefined
      const piece = chunk.subarray(0, byteLength - this.#gathered.byteLength)
      if (piece.byteLength === chunk.byteLength) this.#unread.shift()
      else this.#unread[0] = chunk.subarray(piece.byteLength)
      this.#unreadBytes -= piece.byteLength
      this.#gathered.add(piece)
    }
    return this.#gathered.finish()
  }

  clear(): void {
    this.#unread = []
    this.#unreadBytes = 0
    this.#gathered.finish()
  }
}

/** Returns a hint for the log if the four bytes of a refused frame length are the start of TLS, HTTP or NATS. */
export function otherProtocol(length: number): string | undefined {
  const bytes = [24, 16, 8, 0].map((shift) => (length >>> shift) & 0xff)
  const start = String.fromCharCode(...bytes)
  if (bytes[0] === tlsHandshakeByte) return 'the client uses TLS, but this node has no certificate'
  if (/^(GET |HEAD|POST|PUT |PATC|DELE|OPTI|PRI )/.test(start))
    return 'the client uses HTTP, and should connect to the port of --http'
  if (/^(CONN|PING|PUB |HPUB|SUB )/i.test(start))
    return 'the client uses NATS, and should connect to the port of --listen'
  return undefined
}
