// Puts simulated nodes and clients on the simulated NATS. It turns streams into links with simulated TLS, which
// encrypts nothing and only gives both ends the same exporter value.

import type { FabricOptions, StreamLink } from '@quorate/node/fabric/fabric-options'
import type { LinkHandlers, NetworkLink, TlsSession } from '@quorate/node/mesh/network'
import type { Chunks } from '@quorate/protocol'
import type { FabricStream, StreamHandlers } from '@quorate/protocol/private'
import { connectionError } from './simulated-link.ts'
import type { SimulatedNats } from './simulated-nats.ts'
import type { SimulatedBusOptions } from './simulated-nats-bus.ts'
import {
  type ClientTlsSettings,
  clientSide,
  receivedBy,
  SimulatedTls,
  type SimulatedTlsSide,
} from './simulated-tls.ts'

/** How a simulated node uses the fabric. By default it has no port of its own. */
export type NodeFabricSettings = Partial<Omit<FabricOptions, 'buses' | 'linkOf'>> &
  SimulatedBusOptions

/** Connects the process of a node, which must have joined the network, and returns its `NodeEnvironment.fabric`. */
export function simulatedFabric(
  nats: SimulatedNats,
  host: string,
  settings: NodeFabricSettings = {},
): FabricOptions {
  const { name, user, limits = {}, isDirectToo = false } = settings
  const connect = () => nats.connect(host, settings)
  return {
    buses: { control: connect(), bulk: connect(), plain: connect() },
    linkOf: (stream, peer) => new SimulatedStreamLink(nats, stream, peer),
    name,
    user,
    isDirectToo,
    limits,
  }
}

/** Is told what happens at one end of a stream, including the bytes of the TLS handshake. */
export interface StreamObserver {
  wrote(piece: Uint8Array): void
  /** Called when the stream has sent everything that was written. */
  drained(): void
  delivered(chunk: Uint8Array): void
  closed(): void
}

/** A stream as the link of a node or of a client. Nodes begin TLS with `startTls`, and clients with `secure`. */
export class SimulatedStreamLink implements StreamLink, NetworkLink {
  readonly peer: string
  readonly #nats: SimulatedNats
  readonly #stream: FabricStream
  readonly #observer: StreamObserver | undefined
  #handlers: LinkHandlers | undefined
  /** The TLS handshake that is in progress. It receives all incoming bytes until it is complete. */
  #handshake: { readonly tls: SimulatedTls; secured(session: TlsSession): void } | undefined
  #isDestroyed = false

  constructor(nats: SimulatedNats, stream: FabricStream, peer: string, observer?: StreamObserver) {
    this.#observer = observer
    this.#nats = nats
    this.#stream = stream
    this.peer = peer
  }

  get link(): this {
    return this
  }

  attach(handlers: LinkHandlers): StreamHandlers {
    this.#handlers = handlers
    return {
      data: (chunk) => {
        this.#observer?.delivered(chunk)
        this.#receive(chunk)
      },
      closed: (error) => {
        this.#observer?.closed()
        handlers.closed(error)
      },
      drained: () => {
        this.#observer?.drained()
        handlers.drained?.()
      },
    }
  }

  get backlogBytes(): number {
    return this.#stream.backlogBytes
  }

  write(bytes: Chunks | Uint8Array): void {
    for (const piece of bytes instanceof Uint8Array ? [bytes] : bytes.pieces)
      this.#observer?.wrote(piece)
    this.#stream.write(bytes)
  }

  startTls(side: SimulatedTlsSide, secured: (session: TlsSession) => void): void {
    const serial = this.#nats.nextTlsSerial()
    const tls = new SimulatedTls(side, serial, (bytes) => this.write(bytes))
    this.#handshake = { tls, secured }
    const received = receivedBy(side)
    if (received !== undefined) this.#receive(received)
    this.resume()
  }

  secure(settings: ClientTlsSettings, secured: (exporter: () => string) => void): void {
    this.startTls(clientSide(settings), ({ exporter }) => secured(() => exporter))
  }

  pause(): void {
    this.#stream.pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  end(): void {
    this.#stream.end()
  }

  destroy(): void {
    this.#isDestroyed = true
    this.#stream.destroy()
  }

  #receive(chunk: Uint8Array): void {
    const handshake = this.#handshake
    if (handshake === undefined) {
      this.#handlers?.data(chunk)
      return
    }
    const result = handshake.tls.push(chunk)
    if (result === 'failed') {
      this.#stream.destroy(connectionError('ERR_SSL_WRONG_VERSION_NUMBER', this.peer))
    } else if (result !== undefined) {
      this.#handshake = undefined
      handshake.secured(result.session)
      if (result.rest.byteLength > 0 && !this.#isDestroyed) this.#handlers?.data(result.rest)
    }
  }
}
