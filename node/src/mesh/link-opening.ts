// The dialling side of a connection to a peer, from the first byte to the completed handshake. It
// handles the two INFO lines, TLS and CONNECT, and reports the result to peer-link.ts. It reads no
// frames, because the accepting side sends none on this connection.
import { isErrorCode, NatsParser, natsWriter, QuorateError } from '@quorate/protocol'
import {
  doorNonceOf,
  judgeAnswer,
  type MeshAnswer,
  type MeshChannel,
  type MeshHello,
  type MeshSelf,
  makeHello,
  meshVersion,
  offersTls,
  type PeerLinkSecurity,
  refusalField,
  secretOf,
  takesCore,
} from './handshake.ts'
import type { NetworkLink, TlsSession } from './network.ts'

export interface OpeningOptions {
  readonly self: MeshSelf
  readonly node: string
  readonly registeredIncarnation: string
  readonly channel: MeshChannel
  /** The nonce that this node, as the dialling side, sends in the handshake. */
  readonly nonce: string
}

/** The capabilities that the peer's NATS listener announces in its INFO lines. */
export interface PeerDoor {
  /** The maximum payload size of one message that the peer accepts. */
  readonly payloadBytesMax: number
  /** True if the peer has a separate channel for core messaging. */
  readonly takesCore: boolean
}

export interface OpeningEvents {
  /**
   * Reports the end of the TLS handshake. The receiver must call `secured` of the opening, but only after it has pushed
   * all bytes that arrived earlier. Those were not encrypted, and the opening discards them.
   */
  secured(session: TlsSession): void
  /** Reports that `prove` may be called. */
  ready(): void
  proven(answer: MeshAnswer, door: PeerDoor, security: PeerLinkSecurity): void
  /** Reports that the handshake or the connection has failed, so the link must be closed. */
  failed(error: QuorateError): void
}

/**
 * The size limits for parsing what the peer sends. On this connection it sends only control lines,
 * of which INFO is the longest.
 */
const parserLimits = { maxPayloadBytes: 1024, maxControlLineBytes: 16 * 1024 }

export class LinkOpening {
  readonly #link: NetworkLink
  readonly #options: OpeningOptions
  readonly #events: OpeningEvents
  #parser: NatsParser
  /**
   * What the opening waits for: the first INFO, the end of the TLS handshake, the call of `prove`, or the peer's proof.
   * It is then `proven` until it has `ended`.
   */
  #stage: 'info' | 'tls' | 'prove' | 'answer' | 'proven' | 'ended' = 'info'
  #doorNonce = ''
  #exporter = ''
  #hello: MeshHello | undefined
  /**
   * The age of the peer's data directory (a counter, see node-age.ts) as this node knew it when it sent CONNECT. It is set
   * only if this connection replaces a working one, for example to move the link to TLS.
   */
  #ageAtRenewal: number | undefined
  #door: PeerDoor | undefined
  /** The number of PINGs that have not been answered. */
  #pings = 0
  /** Called when `left` more PONGs have arrived. */
  #drain: { left: number; readonly done: () => void } | undefined

  constructor(link: NetworkLink, options: OpeningOptions, events: OpeningEvents) {
    this.#link = link
    this.#options = options
    this.#events = events
    this.#parser = this.#createParser()
  }

  /** The nonce of this connection's hello. */
  get nonce(): string {
    return this.#options.nonce
  }

  push(chunk: Uint8Array): void {
    this.#parser.push(chunk)
  }

  /** Continues inside TLS. A new parser is used, so that no byte from before the handshake has any effect. */
  secured({ exporter }: TlsSession): void {
    if (this.#stage !== 'tls') return
    this.#exporter = exporter
    this.#parser = this.#createParser()
    this.#stage = 'prove'
    this.#events.ready()
  }

  ping(): void {
    this.#pings += 1
    this.#link.write(natsWriter.ping())
  }

  /** Calls `done` once the peer has handled everything that was written so far. It cancels an earlier call. */
  drain(done: () => void): void {
    this.ping()
    this.#drain = { left: this.#pings, done }
  }

  /** Sends CONNECT. `continues` is the nonce of the connection that this one takes over, if there is one. */
  prove(continues?: string): void {
    if (this.#stage !== 'prove') throw new Error(`cannot prove in the stage ${this.#stage}`)
    const { self, node, registeredIncarnation, channel, nonce } = this.#options
    this.#stage = 'answer'
    if (continues !== undefined) this.#ageAtRenewal = self.ages?.of(node, registeredIncarnation)
    this.#hello = makeHello(self, node, channel, nonce, this.#doorNonce, this.#exporter, continues)
    const connect = {
      verbose: false,
      pedantic: false,
      echo: false,
      headers: true,
      protocol: 1,
      lang: 'quorate',
      version: String(meshVersion),
      name: `${self.nodeId}/${channel}`,
      quorate_mesh: this.#hello,
    }
    this.#link.write(natsWriter.connect(connect))
  }

  #createParser(): NatsParser {
    const broken = (text: string): void =>
      this.#fail(new QuorateError('QUORATE_INVALID_REQUEST', `from ${this.#options.node}: ${text}`))
    return new NatsParser(
      'client',
      {
        info: (info) => this.#info(info),
        msg: () => broken('a message nobody subscribed to'),
        ok: () => {},
        error: (text) => this.#fail(errorOf(text)),
        ping: () => this.#link.write(natsWriter.pong()),
        pong: () => this.#pong(),
        protocolError: (kind, text) => broken(`${kind}: ${text}`),
      },
      parserLimits,
    )
  }

  #pong(): void {
    this.#pings = Math.max(0, this.#pings - 1)
    const drain = this.#drain
    if (drain === undefined) return
    drain.left -= 1
    if (drain.left > 0) return
    this.#drain = undefined
    drain.done()
  }

  #info(info: Readonly<Record<string, unknown>>): void {
    if (this.#stage === 'info') this.#greeted(info)
    else if (this.#stage === 'answer' && this.#hello !== undefined) this.#judge(this.#hello, info)
  }

  #greeted(info: Readonly<Record<string, unknown>>): void {
    const { self, node, channel } = this.#options
    const doorNonce = doorNonceOf(info)
    this.#door = doorOf(info)
    if (doorNonce === undefined || this.#door === undefined) {
      this.#fail(new QuorateError('QUORATE_PERMISSION', `${node} offers no mesh handshake`))
      return
    }
    if (channel === 'core' && !takesCore(info)) {
      this.#fail(
        new QuorateError('QUORATE_UNSUPPORTED', `${node} does not support the channel ${channel}`),
      )
      return
    }
    this.#doorNonce = doorNonce
    if (offersTls(info) && this.#link.startTls !== undefined) {
      this.#stage = 'tls'
      this.#parser.close()
      this.#link.startTls('dial', (session) => this.#events.secured(session))
    } else if (self.requiresTls === true) {
      const detail = `${node} offers no TLS, which ${self.nodeId} requires; give ${node} a certificate with quorate cert issue, or start ${self.nodeId} with --insecure`
      this.#fail(new QuorateError('QUORATE_PERMISSION', detail))
    } else {
      this.#stage = 'prove'
      this.#events.ready()
    }
  }

  #judge(hello: MeshHello, info: Readonly<Record<string, unknown>>): void {
    const claimed = info['quorate_mesh'] ?? info[refusalField]
    if (claimed === undefined) return
    const { self, node, registeredIncarnation } = this.#options
    const session = [this.#doorNonce, this.#exporter] as const
    const answer = judgeAnswer(
      self,
      registeredIncarnation,
      hello,
      claimed,
      ...session,
      this.#ageAtRenewal,
    )
    // Judging a refusal has told this node what the peer knows. The peer's reason follows as an -ERR.
    if (info['quorate_mesh'] === undefined) return
    if (answer instanceof QuorateError) {
      this.#fail(answer)
      return
    }
    // Anybody on the way could have changed the first INFO, so an encrypted link takes nothing from it.
    const isEncrypted = this.#exporter !== ''
    const door = isEncrypted ? doorOf(info) : this.#door
    const secret = secretOf(self, hello, ...session)
    if (door === undefined || secret === undefined) {
      this.#fail(new QuorateError('QUORATE_INVALID_REQUEST', `from ${node}: an incomplete INFO`))
      return
    }
    this.#stage = 'proven'
    // Only this INFO has the peer's `max_payload` for nodes, which is higher than that for clients.
    const { payloadBytesMax } = doorOf(info) ?? door
    this.#events.proven(answer, { ...door, payloadBytesMax }, { secret, isEncrypted })
  }

  #fail(error: QuorateError): void {
    if (this.#stage === 'ended') return
    this.#stage = 'ended'
    this.#parser.close()
    this.#events.failed(error)
  }
}

function doorOf(info: Readonly<Record<string, unknown>>): PeerDoor | undefined {
  const payloadBytesMax = info['max_payload']
  if (typeof payloadBytesMax !== 'number') return undefined
  return { payloadBytesMax, takesCore: takesCore(info) }
}

/**
 * Parses a `-ERR` text. A quorate node starts it with an error code, but a NATS server does not.
 */
function errorOf(text: string): QuorateError {
  const code = /^QUORATE_[A-Z_]+/.exec(text)?.[0] ?? ''
  const detail = text.slice(code.length).replace(/^[:\s]+/, '')
  if (isErrorCode(code)) return new QuorateError(code, `refused by the peer: ${detail}`)
  return new QuorateError('QUORATE_CONNECTION_FAILED', text)
}
