// The client's TCP and TLS connections. Writes are collected until the next `process.nextTick` callback, and then sent
// together without copying. A connection attempt can be cancelled at any time, and a closing socket is
// destroyed within a second even if the peer hangs, so no socket keeps a finished process alive.
import { connect } from 'node:net'
import { nextTick } from 'node:process'
import type { Duplex } from 'node:stream'
import { setTimeout } from 'node:timers'
import type { Chunks } from '@quorate/protocol'
import { FabricError } from '@quorate/protocol/private'
import type { ByteLink, ByteLinkHandlers, ByteNetwork } from './byte-link.ts'
import { TlsFailure, type TlsSettings } from './handshake.ts'

/** How long a closing socket may take to flush its last bytes to a peer that does not read. */
const lastWriteMs = 1_000

/** The part of a TCP socket that a link uses. */
interface Socket extends Duplex {
  readonly remoteAddress?: string | undefined
  destroySoon(): void
  unref(): unknown
}

export function nodeNetwork(): ByteNetwork {
  return {
    connect(address, handlers, open) {
      const port = Number(address.slice(address.lastIndexOf(':') + 1))
      const socket = connect({ host: hostOf(address), port, noDelay: true })
      const link = new SocketLink(socket, address, handlers)
      socket.on('connect', () => open(link))
      handlers.dialing?.(() => link.destroy())
    },
  }
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/^\[(.*)\]$/, '$1')
}

export class SocketLink implements ByteLink {
  /** The TCP socket, or after `secure` the TLS socket on top of it. */
  #socket: Socket
  readonly #host: string
  readonly #handlers: ByteLinkHandlers
  readonly #data = (chunk: Uint8Array): void => this.#handlers.data(chunk)
  readonly #closed = (): void => this.#handlers.closed(this.#failure)
  #failure: Error | undefined
  #isCorked = false

  constructor(socket: Socket, address: string, handlers: ByteLinkHandlers) {
    this.#socket = socket
    this.#host = hostOf(address)
    this.#handlers = handlers
    socket.on('error', (error) => this.#failed(error))
    socket.on('data', this.#data).on('close', this.#closed)
  }

  /** The peer's actual address decides, because a name such as `localhost` can resolve to anything. */
  get isLoopback(): boolean {
    return /^(?:::1$|(?:::ffff:)?127\.)/.test(this.#socket.remoteAddress ?? '')
  }

  secure(settings: TlsSettings | 'unverified', secured: (exporter: () => string) => void): void {
    const plain = this.#socket
    // The socket keeps flowing without a listener, so bytes that arrive before the handshake are dropped.
    plain.off('data', this.#data)
    import('./tls.io.ts')
      .then(({ startTls, exporterOf, tlsFailure }) => {
        if (plain.destroyed) return
        const socket = startTls(plain, this.#host, settings)
        const name = (settings !== 'unverified' && settings.servername) || this.#host
        const hasCa = settings !== 'unverified' && settings.ca !== undefined
        let isSecure = false
        plain.off('close', this.#closed)
        this.#socket = socket.on('close', this.#closed).on('error', (error) => {
          if (isSecure) this.#failed(error)
          else this.#failure = tlsFailure(error, name, hasCa)
          // Node keeps the socket open after a forged record, although nothing can be read from it any more.
          socket.destroy()
        })
        socket.once('secureConnect', () => {
          isSecure = true
          socket.on('data', this.#data)
          secured(() => exporterOf(socket))
        })
      })
      .catch((cause: Error) => {
        this.#failure = new TlsFailure(`TLS could not be started: ${cause.message}`, { cause })
        plain.destroy()
      })
  }

  write(bytes: Chunks | Uint8Array): void {
    const socket = this.#socket
    if (!socket.writable) return
    if (!this.#isCorked) {
      this.#isCorked = true
      socket.cork()
      nextTick(() => this.#uncork())
    }
    if (bytes instanceof Uint8Array) socket.write(bytes)
    else for (const piece of bytes.pieces) if (piece.byteLength > 0) socket.write(piece)
  }

  end(): void {
    const socket = this.#socket
    this.#uncork()
    socket.destroySoon()
    if (!socket.destroyed) setTimeout(() => socket.destroy(), lastWriteMs).unref()
    socket.unref()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  #failed(error: NodeJS.ErrnoException): void {
    if (error instanceof FabricError) this.#failure ??= error
    // If a host name resolves to several addresses, Node's error has no message, so use its code instead.
    const text = error.code === 'ECONNREFUSED' ? 'connection refused' : error.message
    this.#failure ??= new Error(text || error.code, { cause: error })
  }

  #uncork(): void {
    if (this.#isCorked) this.#socket.uncork()
    this.#isCorked = false
  }
}
