// The real `Network`, over TCP. Everything written to a link during one event-loop callback is sent in one
// write, or in several if it exceeds about 1 MiB. Pieces below 512 bytes are copied together, and larger ones are
// passed by reference. This is one of the few files that may import node:net.
import net from 'node:net'
import { Duplex } from 'node:stream'
import tls from 'node:tls'
import type { Chunks } from '@quorate/protocol'
import { shortList, tlsExporter } from '@quorate/protocol/private'
import { formatAddress, parseAddress } from '../text/address.ts'
import { acceptTls, clientCertificateOf } from './accept-tls.io.ts'
import type {
  LinkHandlers,
  Listener,
  Network,
  NetworkLink,
  TlsSession,
  TlsSide,
} from './network.ts'

/**
 * Pieces below this size are copied together, which costs less than adding each as its own buffer
 * to the vectored write.
 */
const copyBelowBytes = 512
/**
 * The maximum size of a copy that is allocated from Node's shared buffer pool. A pooled copy keeps
 * the whole pool in memory until it has been sent.
 */
const pooledCopyBytes = 4096
/**
 * Large writes are passed to the socket in steps of about this size. A socket reports only
 * completed writes, so `backlogBytes` would otherwise show no progress.
 */
const writeStepBytes = 1024 * 1024
/**
 * The connections that the operating system keeps until the node accepts them. It drops further attempts, which are
 * repeated only after a second or more. Node.js keeps 511 by default, fewer than may wait to log in.
 */
const acceptBacklog = 4096
/**
 * Every TCP socket reads into this buffer. By default, Node.js allocates 64 KiB for each read, and a second buffer if
 * the read is shorter. Invariant: no view of it leaves `sharedReads`, so reusing it cannot change bytes that are in use.
 */
const readBuffer = new Uint8Array(256 * 1024)
/**
 * A node names this protocol in its TLS hello. It is then not asked for a client certificate, which spares its link the
 * cost of handshake-gate.io.ts. The name grants nothing, so a stranger may use it too. It is searched for in the whole
 * hello, which also has the node's host name, so it must contain a character that no host name has.
 */
const nodeProtocol = 'quorate/node'
const noBytes = Buffer.alloc(0)
const noListener: Listener = { address: '', close: () => {} }

export function networkOfNode(): Network {
  return { listen, connect }
}

function listen(
  address: string,
  accept: (link: NetworkLink) => LinkHandlers,
  done: (error: Error | undefined, listener: Listener) => void,
): void {
  const server = net.createServer({ noDelay: true, pauseOnConnect: true }, (accepted) => {
    const socket = withSharedReads(accepted)
    const link = new TcpLink(socket, peerOf(socket))
    link.attach(accept(link))
  })
  const failed = (error: Error): void => done(error, noListener)
  try {
    const { host, port } = parseAddress(address)
    server.once('error', failed)
    server.listen({ host, port, backlog: acceptBacklog }, () => {
      server.off('error', failed)
      // A failed accept, for example for lack of file descriptors, must not end the process.
      server.on('error', () => {})
      const bound = server.address() as net.AddressInfo
      done(undefined, {
        address: formatAddress(host, bound.port),
        close: () => server.close(),
      })
    })
  } catch (error) {
    process.nextTick(failed, error as Error)
  }
}

function connect(
  address: string,
  handlers: LinkHandlers,
  open: (link: NetworkLink) => void,
  options: { readonly timeoutMs?: number } = {},
): void {
  let socket: net.Socket
  try {
    socket = sharedReadSocket({ noDelay: true }).connect(parseAddress(address))
  } catch (error) {
    process.nextTick(() => handlers.closed(error as Error))
    return
  }
  const link = new TcpLink(socket, address)
  link.attach(handlers)
  let timer: NodeJS.Timeout | undefined
  const { timeoutMs } = options
  if (timeoutMs !== undefined) {
    timer = setTimeout(() => socket.destroy(connectTimeoutError(address, timeoutMs)), timeoutMs)
    socket.once('close', () => clearTimeout(timer))
  }
  socket.once('connect', () => {
    clearTimeout(timer)
    open(link)
  })
}

export function connectTimeoutError(address: string, timeoutMs: number): Error {
  const error = new Error(`no connection to ${address} within ${timeoutMs} ms`)
  return Object.assign(error, { code: 'ETIMEDOUT' })
}

const sharedReads: net.OnReadOpts = {
  buffer: readBuffer,
  callback(this: net.Socket, sizeBytes) {
    const chunk = new Uint8Array(readBuffer.subarray(0, sizeBytes))
    // The stream's own queue is needed only for a paused link.
    if (this.readableFlowing !== true || this.readableLength > 0) return this.push(chunk)
    this.emit('data', chunk)
    return true
  },
}

/**
 * Creates a socket that uses `sharedReads`, with the flow control of an ordinary stream. With `onread`, a socket's own
 * `pause` would not notice that the other end closes, and its `read` and `resume` would read however much is queued.
 */
function sharedReadSocket(options: net.SocketConstructorOpts): net.Socket {
  const { pause, read, resume } = Duplex.prototype
  return Object.assign(new net.Socket({ ...options, onread: sharedReads }), { pause, read, resume })
}

/**
 * Moves a paused connection to a new socket that uses `sharedReads`, because a server has no `onread` option. That needs
 * the socket's handle, which is not a documented interface, so other versions of Node.js keep the original socket.
 */
function withSharedReads(accepted: net.Socket): net.Socket {
  if (!process.versions.node.startsWith('26.')) return accepted.resume()
  const handle: net.SocketConstructorOpts['handle'] = Reflect.get(accepted, '_handle')
  Reflect.set(accepted, '_handle', null)
  accepted.destroy()
  return sharedReadSocket({ handle })
}

function peerOf(socket: net.Socket): string {
  return formatAddress(socket.remoteAddress ?? 'unknown', socket.remotePort ?? 0)
}

export class TcpLink implements NetworkLink {
  readonly peer: string
  /** The TCP or TLS socket, a stream over a fabric, or after `silence` a stream that discards what is written. */
  #socket: Duplex
  /** Makes `next` the link's socket, and moves the listeners that `attach` registered to it. */
  #moveListeners: ((next: Duplex) => void) | undefined
  readonly #flush = (): void => this.#flushPending()
  readonly #taken = (): void => {
    if (this.#socket.destroyed || this.#socket.writableLength > 0) return
    if (this.#waitingBytes > 0) this.#giveWaiting(writeStepBytes)
    else if (this.#pendingBytes === 0) this.#drained?.()
  }
  /** The pieces written during the current event-loop callback. Invariant: they are flushed when it ends. */
  #pending: Uint8Array[] = []
  #pendingBytes = 0
  /** The flushed pieces that wait until the operating system has accepted earlier writes. */
  #waiting: Uint8Array[] = []
  #waitingBytes = 0
  #drained: (() => void) | undefined

  constructor(socket: Duplex, peer: string) {
    this.#socket = socket
    this.peer = peer
  }

  attach(handlers: LinkHandlers): void {
    let failure: Error | undefined
    this.#drained = handlers.drained?.bind(handlers)
    const data = (chunk: Uint8Array): void => handlers.data(chunk)
    const failed = (error: Error): void => {
      failure = error
    }
    const closed = (): void => {
      this.#pending = []
      this.#pendingBytes = 0
      this.#waiting = []
      this.#waitingBytes = 0
      handlers.closed(failure)
    }
    this.#moveListeners = (next) => {
      this.#socket.off('data', data).off('close', closed)
      this.#socket = next.on('data', data).on('error', failed).on('close', closed)
    }
    this.#moveListeners(this.#socket)
  }

  startTls(side: TlsSide, secured: (session: TlsSession) => void): void {
    const plain = this.#socket
    if (plain.destroyed) return
    this.#flushPending()
    plain.pause()
    let socket: tls.TLSSocket
    if (side === 'dial') {
      socket = tls.connect({
        socket: plain,
        minVersion: 'TLSv1.3',
        rejectUnauthorized: false,
        ALPNProtocols: [nodeProtocol],
      })
    } else {
      plain.unshift(side.received)
      const isFromNode = Buffer.from(side.received).includes(nodeProtocol)
      const certificate = { ...side.certificate, ...(isFromNode && { verifiesClients: false }) }
      socket = acceptTls(plain as net.Socket, certificate, this.peer)
    }
    this.#moveListeners?.(socket)
    // After the handshake, Node reports a forged record or a renegotiation only with this event, and keeps the socket.
    socket.on('_tlsError', (error: Error) => socket.destroy(error))
    socket.once(side === 'dial' ? 'secureConnect' : 'secure', () => {
      // A renegotiation would repeat the handshake's cost outside the limit on handshakes.
      socket.disableRenegotiation()
      const exporter = socket.exportKeyingMaterial(tlsExporter.bytes, tlsExporter.label, noBytes)
      const clientCertificate = side === 'dial' ? undefined : clientCertificateOf(socket)
      secured({
        exporter: exporter.toString('hex'),
        version: socket.getProtocol() ?? '',
        ...(clientCertificate && { clientCertificate }),
      })
    })
  }

  /**
   * Detaches the link from its socket permanently, for isolation.io.ts. Bytes in both directions
   * are discarded, and neither end learns when the other one closes. Returns the socket, which the
   * caller must close, or undefined if it is closed already.
   */
  silence(): Duplex | undefined {
    const socket = this.#socket
    if (socket.destroyed) return undefined
    this.#moveListeners?.(
      new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() }),
    )
    return socket.resume()
  }

  get backlogBytes(): number {
    return this.#pendingBytes + this.#waitingBytes + this.#socket.writableLength
  }

  write(bytes: Chunks | Uint8Array, isBatched = false): void {
    if (!this.#socket.writable) return
    if (isBatched && this.#pending.length === 0 && !(bytes instanceof Uint8Array)) {
      this.#send(bytes.pieces, bytes.byteLength)
      return
    }
    // Flush once the current callback ends. All ready actors have run by then, so their writes are sent together.
    if (this.#pending.length === 0 && !isBatched) process.nextTick(this.#flush)
    if (bytes instanceof Uint8Array) this.#pending.push(bytes)
    else for (const piece of bytes.pieces) this.#pending.push(piece)
    this.#pendingBytes += bytes.byteLength
    if (isBatched) this.#flushPending()
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  end(): void {
    this.#flushPending()
    this.#giveWaiting(Number.POSITIVE_INFINITY)
    this.#socket.end()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  #flushPending(): void {
    const pieces = this.#pending
    if (pieces.length === 0) return
    const sizeBytes = this.#pendingBytes
    this.#pending = shortList()
    this.#pendingBytes = 0
    if (this.#socket.writable) this.#send(pieces, sizeBytes)
  }

  #send(pieces: readonly Uint8Array[], sizeBytes: number): void {
    const isIdle = this.#waitingBytes + this.#socket.writableLength === 0
    if (isIdle && sizeBytes <= pooledCopyBytes) {
      // One plain write of a small copy costs less than a vectored write.
      const bytes =
        pieces.length === 1 ? pieces[0]! : copyRun(pieces, 0, pieces.length, sizeBytes, true)
      this.#giveSmall(bytes)
      return
    }
    const gathered = gather(pieces, isIdle)
    if (isIdle && sizeBytes <= writeStepBytes) {
      this.#give(gathered)
      return
    }
    for (const piece of gathered) this.#waiting.push(piece)
    this.#waitingBytes += sizeBytes
    if (isIdle) this.#giveWaiting(writeStepBytes)
  }

  /** Passes waiting pieces to the socket, until at least `sizeBytes` have been passed or none are left. */
  #giveWaiting(sizeBytes: number): void {
    let count = 0
    let givenBytes = 0
    while (count < this.#waiting.length && givenBytes < sizeBytes) {
      givenBytes += this.#waiting[count]!.byteLength
      count += 1
    }
    this.#waitingBytes -= givenBytes
    this.#give(this.#waiting.splice(0, count))
  }

  /** Writes to an idle socket. A callback would cost a tick, so it is added only if something may wait for it. */
  #giveSmall(bytes: Uint8Array): void {
    const socket = this.#socket
    const isPlainTcp = Object.getPrototypeOf(socket) === net.Socket.prototype
    if (this.#drained !== undefined || !isPlainTcp) {
      socket.write(bytes, this.#taken)
      return
    }
    socket.write(bytes)
    if (socket.writableLength > 0) socket.write(noBytes, this.#taken)
  }

  #give(pieces: readonly Uint8Array[]): void {
    const socket = this.#socket
    const last = pieces.length - 1
    if (last < 0) return
    socket.cork()
    for (let index = 0; index < last; index++) socket.write(pieces[index]!)
    // Only the last write needs a callback, because writes complete in order.
    socket.write(pieces[last]!, this.#taken)
    socket.uncork()
  }
}

/**
 * Copies adjacent small pieces into one buffer, and keeps large pieces as they are. `atOnce` is
 * true if the bytes go to the operating system now. Otherwise they may wait for a long time, so the
 * copies avoid Node's shared buffer pool, because a waiting copy would keep the whole pool in
 * memory.
 */
function gather(pieces: readonly Uint8Array[], atOnce: boolean): readonly Uint8Array[] {
  if (pieces.length === 1) return pieces
  const gathered: Uint8Array[] = []
  let runStart = 0
  let runBytes = 0
  for (let index = 0; index <= pieces.length; index++) {
    const piece = pieces[index]
    if (piece !== undefined && piece.byteLength < copyBelowBytes) {
      runBytes += piece.byteLength
      continue
    }
    if (index - runStart === 1) gathered.push(pieces[runStart]!)
    else if (index > runStart) gathered.push(copyRun(pieces, runStart, index, runBytes, atOnce))
    if (piece !== undefined) gathered.push(piece)
    runStart = index + 1
    runBytes = 0
  }
  return gathered
}

function copyRun(
  pieces: readonly Uint8Array[],
  start: number,
  end: number,
  sizeBytes: number,
  atOnce: boolean,
): Uint8Array {
  const pooled = atOnce && sizeBytes <= pooledCopyBytes
  const copy = pooled ? Buffer.allocUnsafe(sizeBytes) : Buffer.allocUnsafeSlow(sizeBytes)
  let position = 0
  for (let index = start; index < end; index++) {
    const piece = pieces[index]!
    copy.set(piece, position)
    position += piece.byteLength
  }
  return copy
}
