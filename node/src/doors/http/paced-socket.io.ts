// Passes the input of HTTP connections to the parser in small slices. node:http parses everything that it has read
// at once, and one read can hold thousands of pipelined requests. Without pacing, a few connections without a login
// could block the event loop until other nodes start an election.

import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import type { ClientCertificate } from '../../api/client-certificate.ts'
import { clientCertificateOf } from '../../mesh/accept-tls.io.ts'
import { sourceOf } from '../../scheduling/fair-queue.ts'
import type { ReadTurns } from '../../scheduling/read-turns.io.ts'

const sliceBytes = 1024
/** A body is only copied, so its slices may be larger. */
const bodySliceBytes = 64 * 1024
/** How long a client that is turned away has to read the answer. */
const lastAnswerMs = 1000

/** Stands in for a TCP or TLS socket, with the methods that node:http uses. */
export class PacedSocket extends Duplex {
  readonly socket: Socket
  /** The number of the connection within its door. */
  readonly connection: number
  /** The certificate that the client has presented in the TLS handshake, if any. */
  readonly certificate: ClientCertificate | undefined
  /** The responses of the API on this connection that have not ended. */
  readonly responses = new Set<ServerResponse>()
  readonly #turns: ReadTurns
  /** With whom the connection shares its turns: its address, or its user once it has logged in. */
  #source: string
  /** The idle time that replaces the server's own, if `keep` has set one. */
  #keepAliveMs: number | undefined
  /** The response with which the connection ends, if it is being turned away. */
  #lastAnswer: string | undefined
  #isWanted = false
  #holds = 0
  /** The number of bytes that may still be read in large slices. */
  #bodyBytes = 0

  constructor(socket: Socket, connection: number, turns: ReadTurns) {
    // Slices that piled up in this stream would be parsed all at once, so it buffers at most one.
    super({ readableHighWaterMark: 1 })
    // Each pipelined request listens for the end of the connection. The size of a slice bounds their number.
    this.setMaxListeners(0)
    this.socket = socket
    this.connection = connection
    this.certificate = socket instanceof TLSSocket ? clientCertificateOf(socket) : undefined
    this.#turns = turns
    this.#source = sourceOf(socket.remoteAddress ?? '')
    socket
      .on('readable', () => this.#requestTurn())
      .on('end', () => this.push(null))
      .on('timeout', () => this.emit('timeout'))
      .on('error', () => this.destroy())
      .on('close', () => this.destroy())
  }

  /** Stops reading until the returned function is called. */
  hold(): () => void {
    this.#holds += 1
    this.#requestTurn()
    return () => {
      this.#holds -= 1
      this.#requestTurn()
    }
  }

  /** Lets the next `bytes` arrive in large slices, because they belong to the body of an accepted request. */
  expectBody(bytes: number): void {
    this.#bodyBytes = bytes
  }

  /** Lets the connection stay idle for longer than that of a stranger. The response announces that to the client. */
  keep(response: ServerResponse, keepAliveMs: number, user?: string): void {
    this.#keepAliveMs = keepAliveMs
    if (user !== undefined) this.#source = `user ${user}`
    if (response.shouldKeepAlive)
      response.setHeader('keep-alive', `timeout=${Math.floor(keepAliveMs / 1000)}`)
  }

  /** node:http sets a timeout only for an idle connection. Like its own, this one is a second longer than announced. */
  setTimeout(timeoutMs: number): void {
    const keptMs = timeoutMs > 0 ? this.#keepAliveMs : undefined
    this.socket.setTimeout(keptMs === undefined ? timeoutMs : keptMs + 1000)
  }

  /** Ends the connection's requests at once, and sends `answer` unless another response has begun. */
  turnAway(answer: string): void {
    const hasBegun = this.writableLength > 0 || [...this.responses].some((each) => each.headersSent)
    if (!hasBegun) this.#lastAnswer = answer
    this.destroy()
  }

  destroySoon(): void {
    this.end(() => this.destroy())
  }

  override _read(): void {
    this.#isWanted = true
    this.#requestTurn()
  }

  override _write(chunk: Buffer, _encoding: string, done: (error?: Error | null) => void): void {
    this.socket.write(chunk, done)
  }

  override _final(done: () => void): void {
    this.socket.end(done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    const { socket } = this
    if (this.#lastAnswer === undefined) socket.destroy()
    else {
      // Closing a socket with unread input resets the connection, and the client might then miss the answer.
      const timer = setTimeout(() => socket.destroy(), lastAnswerMs)
      socket.removeAllListeners('readable').once('close', () => clearTimeout(timer))
      socket.end(this.#lastAnswer).resume()
    }
    done(error)
  }

  get #mayRead(): boolean {
    return this.#isWanted && this.#holds === 0 && !this.destroyed
  }

  #requestTurn(): void {
    if (this.#mayRead) this.#turns.request(this.#source, this.#readSlice)
    // A socket emits `end` only when it is read. Without this, a long poll would not notice that its client has left.
    else if (this.#holds > 0 && this.socket.readableLength === 0) this.socket.read(0)
  }

  readonly #readSlice = (): void => {
    if (!this.#mayRead) return
    const size = Math.max(sliceBytes, Math.min(this.#bodyBytes, bodySliceBytes))
    // Asking an empty socket for a byte makes it emit `readable` when there is one, or `end`.
    const slice = this.socket.read(Math.min(this.socket.readableLength, size) || 1)
    if (slice === null) return
    this.#bodyBytes -= slice.byteLength
    this.#isWanted = false
    this.push(slice)
  }
}
