// Makes a link out of a stream over the fabric, with real TLS inside. node:tls needs a Node.js stream below it, so the
// stream is wrapped in a `Duplex` that behaves like a socket, and the link is the same as for TCP.
import { Duplex } from 'node:stream'
import type { FabricStream, StreamHandlers } from '@quorate/protocol/private'
import { TcpLink } from '../mesh/network.io.ts'
import type { StreamLink } from './fabric-options.ts'

/** The stream plays the part of a socket's send buffer, and takes writes at once until it holds this much. */
const sendBufferBytes = 256 * 1024

export function linkOfStream(stream: FabricStream, peer: string): StreamLink {
  const socket = new BackpressureSocket(stream)
  const link = new TcpLink(socket, peer)
  return {
    link,
    attach: (handlers) => {
      link.attach(handlers)
      return socket.handlers
    },
  }
}

/** A socket that delays writes while its send buffer is full, and pauses the stream while its reader does not read. */
class BackpressureSocket extends Duplex {
  readonly #stream: FabricStream
  /** Completes the write that has filled the send buffer, if there is one. */
  #written: (() => void) | undefined

  readonly handlers: StreamHandlers = {
    data: (chunk) => {
      if (!this.push(chunk)) this.#stream.pause()
    },
    drained: () => this.#completeWrite(),
    closed: (error) => {
      if (error !== undefined) {
        this.destroy(error)
        return
      }
      // The socket closes by itself, once the bytes that have arrived are read.
      this.push(null)
      this.#completeWrite()
    },
  }

  constructor(stream: FabricStream) {
    super({ allowHalfOpen: false })
    this.#stream = stream
  }

  override _read(): void {
    this.#stream.resume()
  }

  override _writev(writes: { readonly chunk: Uint8Array }[], done: () => void): void {
    this.#stream.writeNow(writes.map(({ chunk }) => chunk))
    if (this.#stream.backlogBytes < sendBufferBytes) done()
    else this.#written = done
  }

  override _final(done: () => void): void {
    this.#stream.end()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#stream.destroy()
    done(error)
  }

  #completeWrite(): void {
    const written = this.#written
    this.#written = undefined
    written?.()
  }
}
