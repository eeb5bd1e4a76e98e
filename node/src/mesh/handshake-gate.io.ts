// Stands between a socket and TLS on a node that asks for client certificates, and bounds what a handshake can cost.
// OpenSSL checks every signature in a client's chain, even if no authority has signed it. It takes a chain of 100 KiB,
// which can block the event loop for longer than an election timeout, and Node.js has no option against that. The gate
// therefore passes on only a limited number of bytes until the handshake is complete, each piece in its turn.

import { Duplex } from 'node:stream'
import { HandshakePace, type HandshakeStep } from './handshake-pace.ts'

/** The most that a client may send in its handshake. It leaves room for four certificates with RSA keys of 4,096 bits. */
export const handshakeBytesMax: number = 12 * 1024

/** All doors share the pace, because they share the event loop. */
const pace = new HandshakePace({
  monotonicMs: () => performance.now(),
  setTimer: (fire, delayMs) => setTimeout(fire, delayMs),
})

type Done = (error?: Error | null) => void

export class HandshakeGate extends Duplex {
  readonly #socket: Duplex
  readonly #source: string
  readonly #refuse: (error: Error) => void
  readonly #step: HandshakeStep = { run: () => this.#passPiece(), abort: () => this.destroy() }
  #leftBytes = handshakeBytesMax
  #isOpen = false

  /** `socket` must be paused. `refuse` is called if the handshake is too large, and must destroy the gate. */
  constructor(socket: Duplex, source: string, refuse: (error: Error) => void) {
    super()
    this.#socket = socket
    this.#source = source
    this.#refuse = refuse
    // TLS may still have something to write when the client has ended its side.
    socket.allowHalfOpen = true
    socket.on('end', () => this.push(null))
    socket.on('error', (error) => this.destroy(error)).on('close', () => this.destroy())
    this.#awaitPiece()
  }

  /** Passes on everything from now on. Call it when the handshake is complete. */
  open(): void {
    this.#isOpen = true
    this.#socket.off('data', this.#queuePiece).on('data', (chunk) => {
      if (!this.push(chunk)) this.#socket.pause()
    })
    this.#socket.resume()
  }

  #awaitPiece(): void {
    this.#socket.once('data', this.#queuePiece).resume()
  }

  /** The bytes wait in the socket, so that its end cannot overtake them. */
  readonly #queuePiece = (chunk: Uint8Array): void => {
    this.#socket.pause().unshift(chunk)
    pace.add(this.#source, this.#step)
  }

  #passPiece(): void {
    const sizeBytes = Math.min(this.#leftBytes, this.#socket.readableLength)
    const piece = this.#socket.read(sizeBytes)
    if (this.destroyed || piece === null) return
    this.#leftBytes -= sizeBytes
    // `push` might deliver the piece later, outside the time that is measured.
    this.emit('data', piece)
    if (this.#isOpen) return
    if (this.#leftBytes > 0) this.#awaitPiece()
    else {
      const error = new Error(`the TLS handshake is larger than ${handshakeBytesMax} bytes`)
      // This is the code with which OpenSSL refuses a chain beyond its own limit.
      this.#refuse(Object.assign(error, { code: 'ERR_SSL_EXCESSIVE_MESSAGE_SIZE' }))
    }
  }

  override _read(): void {
    if (this.#isOpen) this.#socket.resume()
  }

  override _writev(pieces: { chunk: Uint8Array }[], done: Done): void {
    this.#socket.cork()
    for (const [index, { chunk }] of pieces.entries())
      this.#socket.write(chunk, index === pieces.length - 1 ? done : undefined)
    this.#socket.uncork()
  }

  override _final(done: Done): void {
    this.#socket.end(done)
  }

  override _destroy(error: Error | null, done: Done): void {
    pace.cancel(this.#step)
    this.#socket.destroy()
    done(error)
  }
}
