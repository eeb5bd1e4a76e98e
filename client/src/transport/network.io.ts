// The client's TCP and TLS connections. Writes are collected until the next `process.nextTick` callback, and then sent
// together. A connection attempt can be cancelled at any time, and a closing socket is
// destroyed within a second even if the peer hangs, so no socket keeps a finished process alive.
import { Buffer } from 'node:buffer'
import { connect, type OnReadOpts } from 'node:net'
import { nextTick, versions } from 'node:process'
import type { Duplex } from 'node:stream'
import { setTimeout } from 'node:timers'
import type { Chunks } from '@quorate/protocol'
import { FabricError, shortList } from '@quorate/protocol/private'
import type { ByteLink, ByteLinkHandlers, ByteNetwork } from './byte-link.ts'
import { TlsFailure, type TlsSettings } from './handshake.ts'

/** How long a closing socket may take to flush its last bytes to a peer that does not read. */
const lastWriteMs = 1_000
/** Pieces are copied together if they have at most this size in all, which costs less than a vectored write. */
const joinedBytesMax = 4000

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
      const socket = connect({ host: hostOf(address), port, noDelay: true, onread: sharedReads() })
      const link = new SocketLink(socket, address, handlers)
      socket.on('connect', () => open(link))
      handlers.dialing?.(() => link.destroy())
    },
  }
}

/**
 * The buffer that all sockets read into, which saves two allocations for each read. Invariant: no view of it leaves
 * `sharedReads`, so reusing it cannot change bytes that are in use.
 */
let readBuffer: Uint8Array | undefined

/** Returns the option that makes a socket bypass its stream's queue. Bun and Deno keep their own way of reading. */
function sharedReads(): OnReadOpts | undefined {
  if ('bun' in versions || 'deno' in versions) return undefined
  readBuffer ??= new Uint8Array(256 * 1024)
  return {
    buffer: readBuffer,
    callback(this: Socket, sizeBytes, buffer) {
      const chunk = Buffer.allocUnsafeSlow(sizeBytes)
      chunk.set(buffer.subarray(0, sizeBytes))
      this.emit('data', chunk)
      return true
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
  /** The pieces that wait for `#flush`. Invariant: a flush is scheduled unless this is empty. */
  #pending: Uint8Array[] = []
  readonly #flushLater = (): void => this.#flush()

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
    const pending = this.#pending
    if (pending.length === 0) nextTick(this.#flushLater)
    if (bytes instanceof Uint8Array) pending.push(bytes)
    else for (const piece of bytes.pieces) if (piece.length > 0) pending.push(piece)
  }

  end(): void {
    const socket = this.#socket
    this.#flush()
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

  #flush(): void {
    const socket = this.#socket
    const pieces = this.#pending
    this.#pending = shortList()
    if (pieces.length === 0 || !socket.writable) return
    let sizeBytes = 0
    for (const piece of pieces) sizeBytes += piece.length
    if (pieces.length === 1) socket.write(pieces[0])
    else if (sizeBytes <= joinedBytesMax) socket.write(smallCopy(pieces, sizeBytes))
    else {
      socket.cork()
      for (const piece of pieces) socket.write(piece)
      socket.uncork()
    }
  }
}

/** Joins the pieces of a small write in Node's buffer pool. `joinChunks` would allocate a buffer for each write. */
function smallCopy(pieces: readonly Uint8Array[], sizeBytes: number): Buffer {
  const copy = Buffer.allocUnsafe(sizeBytes)
  let position = 0
  for (const piece of pieces) {
    copy.set(piece, position)
    position += piece.length
  }
  return copy
}
