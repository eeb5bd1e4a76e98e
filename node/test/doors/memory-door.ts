// A NATS door without sockets: simulated time, and links on which a test speaks NATS as bytes and
// reads what came back. Nothing runs by itself.

import { type Host, keyedRandom } from '@quorate/actors'
import { Simulation } from '@quorate/actors/testing'
import { type Chunks, joinChunks } from '@quorate/protocol'
import type { PeerTransport } from '../../src/core-messaging/peer-transport.ts'
import { CoreRouter } from '../../src/core-messaging/router.ts'
import type { NatsDoorLimits } from '../../src/doors/nats/limits.ts'
import { type NatsDoor, type NatsDoorOptions, openNatsDoor } from '../../src/doors/nats/listener.ts'
import type { WireHandler } from '../../src/doors/nats/wire.ts'
import type { MeshAcceptor } from '../../src/mesh/inbox.ts'
import type {
  LinkHandlers,
  Network,
  NetworkLink,
  TlsSession,
  TlsSide,
} from '../../src/mesh/network.ts'
import type { EventLog } from '../../src/observe/log.ts'
import { strictLog } from './strict-log.ts'

export interface MemoryDoorOptions {
  readonly api?: WireHandler
  readonly acceptor?: MeshAcceptor
  readonly otherNodes?: () => readonly string[]
  readonly limits?: Partial<NatsDoorLimits>
  readonly isMemoryShort?: () => boolean
  readonly transport?: PeerTransport
  /** Returns the parts that check logins, which need the door's clock and log. */
  readonly access?: (
    host: Host,
    log: EventLog,
  ) => Pick<NatsDoorOptions, 'guard' | 'logins' | 'shares' | 'certificate'>
}

export class MemoryDoor {
  readonly simulation = new Simulation('memory-door')
  readonly log = strictLog()
  readonly router: CoreRouter
  readonly door: NatsDoor
  #accept: ((link: NetworkLink) => LinkHandlers) | undefined

  constructor(options: MemoryDoorOptions = {}) {
    const network: Network = {
      listen: (_address, accept, done) => {
        this.#accept = accept
        done(undefined, { address: '127.0.0.1:4222', close: () => {} })
      },
      connect: () => {
        throw new Error('a door does not connect')
      },
    }
    const host = this.simulation.host('n1')
    this.router = new CoreRouter({
      nodeId: 'n1',
      random: keyedRandom('memory-door'),
      transport: options.transport ?? { send: () => {}, fill: () => 0 },
      after: (delayMs, run) => void host.setTimer(run, delayMs),
    })
    let opened: NatsDoor | undefined
    let nonces = 0
    openNatsDoor(
      {
        network,
        host,
        address: '127.0.0.1:4222',
        nodeId: 'n1',
        serverId: 'n1-0123456789abcdef',
        version: '0.1.0',
        cluster: 'c1',
        nonce: () => `nonce-${++nonces}`,
        router: this.router,
        api: options.api ?? (() => {}),
        log: this.log,
        isMemoryShort: options.isMemoryShort ?? (() => false),
        ...options.access?.(host, this.log),
        ...(options.otherNodes === undefined ? {} : { otherNodes: options.otherNodes }),
        ...(options.acceptor === undefined ? {} : { acceptor: options.acceptor }),
        ...(options.limits === undefined ? {} : { limits: options.limits }),
      },
      (_error, door) => {
        opened = door
      },
    )
    this.door = opened!
  }

  /** A link that has been greeted. */
  link(peer?: string): MemoryLink {
    const link = new MemoryLink(peer)
    link.handlers = this.#accept!(link)
    return link
  }

  /** A link that sent CONNECT; what it was sent so far is forgotten. */
  client(options: Readonly<Record<string, unknown>> = {}): MemoryLink {
    const link = this.link()
    const connect = {
      verbose: false,
      pedantic: false,
      headers: true,
      no_responders: true,
      ...options,
    }
    link.say(`CONNECT ${JSON.stringify(connect)}\r\nPING\r\n`)
    link.heard()
    return link
  }

  pass(milliseconds: number): void {
    this.simulation.runUntil(this.simulation.nowMs + milliseconds)
  }
}

export class MemoryLink implements NetworkLink {
  readonly peer: string
  handlers!: LinkHandlers
  /** What the operating system is said not to have taken. */
  backlogBytes = 0
  paused = false
  /** `end` was called: the other side would see the end of the stream. */
  ended = false
  destroyed = false
  /** Every byte written adds to the backlog. */
  stuck = false
  /** Every piece written, as it was handed over. */
  readonly pieces: Uint8Array[] = []
  #written: string[] = []

  /** The TLS handshake that the door has started, if any. The test finishes it by calling `secured`. */
  handshake: { readonly side: TlsSide; secured(session: TlsSession): void } | undefined

  constructor(peer = '127.0.0.1:50000') {
    this.peer = peer
  }

  startTls(side: TlsSide, secured: (session: TlsSession) => void): void {
    this.handshake = { side, secured }
  }

  write(bytes: Chunks | Uint8Array): void {
    const whole = bytes instanceof Uint8Array ? bytes : joinChunks(bytes)
    if (this.stuck) this.backlogBytes += whole.byteLength
    this.pieces.push(...(bytes instanceof Uint8Array ? [bytes] : bytes.pieces))
    this.#written.push(new TextDecoder().decode(whole))
  }

  pause(): void {
    this.paused = true
  }

  resume(): void {
    this.paused = false
  }

  end(): void {
    this.ended = true
  }

  destroy(): void {
    this.destroyed = true
  }

  say(text: string): void {
    this.handlers.data(new TextEncoder().encode(text))
  }

  /** The other side is gone. */
  hangUp(): void {
    this.handlers.closed()
  }

  /** What was written since the last call. */
  heard(): string {
    const text = this.#written.join('')
    this.#written = []
    return text
  }
}
