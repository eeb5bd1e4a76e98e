// A TCP proxy in front of one address, which injects the faults of one link. In mode `pass` it forwards
// bytes, possibly with a delay. In mode `drop` it acts as a network that loses packets: connections stay open
// and nothing passes. When the mode returns to `pass`, connections that are still open deliver the waiting
// bytes, as TCP would. In mode `refuse` it acts as a closed port: connections break and new ones are refused.
import net from 'node:net'
import { freePorts } from '@quorate/node/mesh/free-ports.io'

export type ProxyMode = 'pass' | 'drop' | 'refuse'

interface Relay {
  readonly near: net.Socket
  /** The connection to the target, which is not opened until the proxy is in mode `pass`. */
  far: net.Socket | undefined
  directions: readonly ProxyDirection[]
  /** True if one end closed in mode `drop`. The other end is closed when the mode returns to `pass`. */
  broken: boolean
}

export class TcpProxy {
  readonly #target: { readonly host: string; readonly port: number }
  readonly #relays = new Set<Relay>()
  #server: net.Server
  readonly #host: string
  readonly #port: number
  #mode: ProxyMode = 'pass'
  #delayMs: (() => number) | undefined

  private constructor(target: string, host: string, port: number) {
    const { hostname, port: targetPort } = new URL(`tcp://${target}`)
    this.#target = { host: hostname, port: Number(targetPort) }
    this.#host = host
    this.#port = port
    this.#server = this.#createServer()
  }

  /** Starts a proxy for `target`, a `host:port` on which nothing needs to listen yet. It listens on `host`. */
  static async start(target: string, host = '127.0.0.1'): Promise<TcpProxy> {
    // Do not listen on port 0: the system could give an ephemeral port to another socket while the proxy is
    // in mode `refuse`.
    const [port] = (await freePorts(1)) as [number]
    const proxy = new TcpProxy(target, host, port)
    await proxy.#listen()
    return proxy
  }

  /** The `host:port` on which the proxy listens. */
  get address(): string {
    return `${this.#host}:${this.#port}`
  }

  get mode(): ProxyMode {
    return this.#mode
  }

  /** The number of open connections. */
  get connections(): number {
    return this.#relays.size
  }

  async set(mode: ProxyMode): Promise<void> {
    if (mode === this.#mode) return
    const before = this.#mode
    this.#mode = mode
    if (mode === 'refuse') {
      await this.#stopListening()
      return
    }
    for (const relay of this.#relays) this.#steer(relay)
    if (before === 'refuse') await this.#listen()
  }

  /** Delays each further chunk by the time that `ms` returns. Pass undefined to stop delaying. */
  delay(ms: (() => number) | undefined): void {
    this.#delayMs = ms
  }

  /** Breaks all connections and loses the bytes in flight. New connections are still accepted. */
  reset(): void {
    for (const relay of [...this.#relays]) this.#destroy(relay)
  }

  async close(): Promise<void> {
    if (this.#mode !== 'refuse') await this.#stopListening()
    this.#mode = 'refuse'
  }

  #createServer(): net.Server {
    return net.createServer((near) => {
      const relay: Relay = { near, far: undefined, directions: [], broken: false }
      this.#relays.add(relay)
      near.pause()
      near.setNoDelay(true)
      near.on('error', () => this.#end(relay))
      near.on('close', () => this.#end(relay))
      this.#steer(relay)
    })
  }

  #steer(relay: Relay): void {
    if (this.#mode === 'drop') {
      relay.near.pause()
      relay.far?.pause()
      return
    }
    if (relay.broken) this.#destroy(relay)
    else if (relay.far === undefined) this.#dial(relay)
    else for (const direction of relay.directions) direction.resume()
  }

  #dial(relay: Relay): void {
    const far = net.connect(this.#target)
    relay.far = far
    far.setNoDelay(true)
    far.on('error', () => this.#end(relay))
    far.on('close', () => this.#end(relay))
    const link = {
      passes: () => this.#mode === 'pass',
      delayMs: () => this.#delayMs?.() ?? 0,
    }
    relay.directions = [
      new ProxyDirection(relay.near, far, link),
      new ProxyDirection(far, relay.near, link),
    ]
    if (this.#mode === 'pass') relay.near.resume()
  }

  #end(relay: Relay): void {
    if (this.#mode === 'drop') relay.broken = true
    else this.#destroy(relay)
  }

  #destroy(relay: Relay): void {
    this.#relays.delete(relay)
    relay.near.destroy()
    relay.far?.destroy()
  }

  #listen(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(this.#port, this.#host, () => resolve())
    })
  }

  #stopListening(): Promise<void> {
    const closed = new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
    })
    for (const relay of [...this.#relays]) this.#destroy(relay)
    this.#server = this.#createServer()
    return closed
  }
}

export interface LinkCondition {
  passes(): boolean
  /** Returns the delay for the chunk that has just arrived. */
  delayMs(): number
}

interface Piece {
  /** The bytes to forward, or undefined for the end of the stream. */
  readonly bytes: Uint8Array | undefined
  readonly dueMs: number
}

/**
 * One direction of a proxied connection. It forwards the bytes and the end of the stream in order, with
 * backpressure from the receiver, and with a delay if the link is slow.
 */
class ProxyDirection {
  readonly #from: net.Socket
  readonly #to: net.Socket
  readonly #link: LinkCondition
  #kept: Piece[] = []
  #timer: NodeJS.Timeout | undefined
  #full = false

  constructor(from: net.Socket, to: net.Socket, link: LinkCondition) {
    this.#from = from
    this.#to = to
    this.#link = link
    from.on('data', (bytes: Buffer) => this.#take(bytes))
    // `end` fires even on a paused socket. The `close` event that follows marks the relay as broken.
    from.on('end', () => this.#take(undefined))
    to.on('drain', () => {
      this.#full = false
      this.resume()
    })
    to.on('close', () => clearTimeout(this.#timer))
  }

  /** Resumes forwarding after the link has been restored or the receiver has drained. */
  resume(): void {
    if (!this.#link.passes() || this.#full) return
    this.#deliver()
    if (!this.#full) this.#from.resume()
  }

  #take(bytes: Uint8Array | undefined): void {
    const nowMs = performance.now()
    const last = this.#kept.at(-1)
    const dueMs = Math.max(last?.dueMs ?? 0, nowMs + this.#link.delayMs())
    this.#kept.push({ bytes, dueMs })
    this.#deliver()
  }

  #deliver(): void {
    clearTimeout(this.#timer)
    while (this.#link.passes() && !this.#full) {
      const piece = this.#kept[0]
      if (piece === undefined) return
      const waitMs = piece.dueMs - performance.now()
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.resume(), Math.ceil(waitMs))
        return
      }
      this.#kept.shift()
      if (piece.bytes === undefined) this.#to.end()
      else if (!this.#to.write(piece.bytes)) {
        this.#full = true
        this.#from.pause()
      }
    }
  }
}
