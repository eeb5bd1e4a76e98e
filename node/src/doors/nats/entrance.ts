// Takes a NATS connection from its first byte to its login. It chooses between TLS and a plain connection, limits
// what a stranger may send, and holds input back while a password or a token is checked. connection.ts serves the connection
// once it has become a client or a peer.

import type { NatsParser } from '@quorate/protocol'
import type { Authentication, LoginResult, Origin } from '../../access/logins.ts'
import { ownerField } from '../../access/owner.ts'
import { type NetworkLink, type TlsSession, tlsHandshakeByte } from '../../mesh/network.ts'
import { invariant } from '../../observe/invariants.ts'
import { sourceOf } from '../../scheduling/fair-queue.ts'
import { handshakeProblem, TlsUpgrade } from '../common/tls-upgrade.ts'
import { authorizationViolation, credentialsOf } from './connect-options.ts'
import type { DoorContext, EndReason } from './door-context.ts'

/** The fields of a CONNECT, as they were sent. */
export type ConnectFields = Readonly<Record<string, unknown>>

/**
 * In `waiting`, the other side has not yet shown whether it is a client or a node. In `upgrading`, the TLS handshake is
 * awaited or running, and nothing may be written. In `authenticating`, the password or token of the CONNECT in `sent` is
 * being checked.
 */
type Step =
  | { readonly kind: 'waiting' }
  | { readonly kind: 'upgrading'; readonly upgrade: TlsUpgrade }
  | {
      readonly kind: 'authenticating'
      readonly sent: ConnectFields
      heldBytes: number
      cancel?: () => void
    }
  | { readonly kind: 'over' }

/** The callbacks through which an entrance controls its connection. The first three must lead to `finish`. */
export interface EntranceEvents {
  /** Makes the connection a client. `sent` is undefined if it has sent no CONNECT. */
  admit(authentication: Authentication | undefined, sent: ConnectFields | undefined): void
  end(reason: EndReason, text?: string): void
  drop(reason: EndReason): void
  /** Calls `run`, and closes the connection if it throws. */
  attempt(run: () => void): void
}

const tlsRequired = 'Secure Connection - TLS Required'
const lineFeed = 0x0a

export class Entrance {
  /** True if the node required a login when it accepted the connection. The first line must then be a CONNECT. */
  readonly mustLogIn: boolean
  /** True if the node had a certificate when it accepted the connection. */
  readonly offersTls: boolean
  readonly nonce: string
  readonly #context: DoorContext
  readonly #link: NetworkLink
  readonly #parser: NatsParser
  readonly #events: EntranceEvents
  /** Closes the connection to make room for another one that has not logged in. */
  readonly #displace = (): void => this.#events.drop('login-crowded')
  #step: Step = { kind: 'waiting' }
  #hasReceived = false
  #tls: TlsSession | undefined

  constructor(
    context: DoorContext,
    link: NetworkLink,
    parser: NatsParser,
    nonce: string,
    events: EntranceEvents,
  ) {
    this.#context = context
    this.#link = link
    this.#parser = parser
    this.#events = events
    this.nonce = nonce
    this.mustLogIn = context.guard.isLocked
    this.offersTls = link.startTls !== undefined && context.certificate() !== undefined
  }

  /** The TLS session, if the connection has been upgraded. */
  get tls(): TlsSession | undefined {
    return this.#tls
  }

  get step(): Step['kind'] {
    return this.#step.kind
  }

  /** True if the connection must send a CONNECT before anything else. */
  get awaitsLogin(): boolean {
    return this.mustLogIn && this.#step.kind === 'waiting'
  }

  /** Subjects the connection to the limit on strangers, until `release` is called. */
  countAsStranger(): void {
    this.#context.strangers.add(sourceOf(this.#link.peer), this.#displace)?.()
  }

  /** Called when the connection has been admitted, or its link has closed. */
  release(): void {
    this.#context.strangers.delete(this.#displace)
  }

  /** Cancels the handshake or the password check, if one is in progress. */
  finish(): void {
    this.#leave({ kind: 'over' })
  }

  read(chunk: Uint8Array): void {
    if (!this.#hasReceived && chunk.byteLength > 0) this.#chooseTransport(chunk[0])
    const step = this.#step
    if (step.kind === 'upgrading') step.upgrade.push(chunk)
    else if (this.awaitsLogin) this.#readFirstLine(chunk)
    else this.#parser.push(chunk)
    if (step.kind !== 'authenticating') return
    // A link that keeps reading notices when the client hangs up, so it is paused only if input piles up.
    step.heldBytes += chunk.byteLength
    if (step.heldBytes > this.#context.limits.maxControlLineBytes) this.#link.pause()
  }

  /** Authenticates a client by its first CONNECT. */
  logIn(sent: ConnectFields): void {
    invariant(this.step === 'waiting', 'a connection logs in only once')
    const { guard, logins } = this.#context
    invariant(
      !guard.current.isStrict || this.#tls !== undefined,
      'a strict node reads credentials only over TLS',
    )
    if (ownerField in sent) {
      this.#logInOwner(sent)
      return
    }
    const authenticating: Step = { kind: 'authenticating', sent, heldBytes: 0 }
    this.#step = authenticating
    // Most results come at once, while the parser is still running. It is paused only for those that do not.
    let isLater = false
    const credentials = credentialsOf(sent, this.nonce)
    authenticating.cancel = logins.authenticate(credentials, this.#origin, (result) => {
      if (isLater) this.#events.attempt(() => this.#resumeWith(sent, result))
      else this.#follow(sent, result)
    })
    if (this.#step !== authenticating) return
    isLater = true
    this.#parser.pause()
    this.countAsStranger()
  }

  /** Closes a connection that has sent something other than its login. */
  refuse(): void {
    const isLocked = this.#context.guard.current.mode === 'locked'
    if (isLocked) this.#events.end('login-refused', authorizationViolation)
    else this.#events.end('login-unjudged')
  }

  /**
   * Called when the time to log in is over. On an open node, the connection then becomes a client, so that it does not
   * use up the connections that are reserved for other nodes.
   */
  expire(): void {
    const step = this.#step
    if (this.mustLogIn || step.kind === 'upgrading') this.#events.drop('connect-timeout')
    else if (step.kind === 'authenticating') this.#resumeWith(step.sent, 'anonymous')
    else this.#events.admit(undefined, undefined)
  }

  /** Returns the likely cause if the link has just closed because TLS failed. `error` is that of the link. */
  tlsProblem(error: Error | undefined): string | undefined {
    const { kind } = this.#step
    // With TLS 1.3, a client may finish the handshake before it rejects the certificate.
    const isAbandoned = kind === 'waiting' && this.#tls !== undefined
    return kind === 'upgrading' || isAbandoned ? handshakeProblem(error) : undefined
  }

  get #origin(): Origin {
    return { door: 'nats', peer: this.#link.peer, certificate: this.#tls?.clientCertificate }
  }

  /** Starts TLS if the first byte asks for it. A strict node parses nothing that arrives in the clear. */
  #chooseTransport(firstByte: number | undefined): void {
    this.#hasReceived = true
    if (firstByte === tlsHandshakeByte && this.offersTls) {
      const upgrade = new TlsUpgrade(this.#context, this.#link, {
        secured: (session) => {
          this.#tls = session
          if (this.#step.kind === 'upgrading') this.#leave({ kind: 'waiting' })
        },
        failed: (reason) => this.#events.drop(reason),
      })
      this.#step = { kind: 'upgrading', upgrade }
      this.countAsStranger()
    } else if (this.#context.guard.current.isStrict) this.#events.end('tls-required', tlsRequired)
  }

  /** Parses only up to the end of the first line, so that a stranger cannot make the node buffer a payload. */
  #readFirstLine(chunk: Uint8Array): void {
    const end = chunk.indexOf(lineFeed) + 1
    this.#parser.push(end === 0 ? chunk : chunk.subarray(0, end))
    if (end === 0) return
    if (this.#step.kind === 'waiting') this.refuse()
    else if (end < chunk.byteLength) this.read(chunk.subarray(end))
  }

  #logInOwner(sent: ConnectFields): void {
    // A command always uses TLS that is offered. If it has not, somebody on the path may have removed the offer,
    // in order to relay the proof and then take over the connection.
    if (this.offersTls && this.#tls === undefined) {
      this.#events.end('tls-required', tlsRequired)
      return
    }
    const { logins } = this.#context
    const exporter = this.#tls?.exporter ?? ''
    this.#follow(
      sent,
      logins.authenticateOwner(sent[ownerField], this.nonce, exporter, this.#origin),
    )
  }

  /** Follows a result that the connection has waited for, and goes on with the input that was held back. */
  #resumeWith(sent: ConnectFields, result: LoginResult): void {
    this.#link.resume()
    this.#follow(sent, result)
    this.#parser.resume()
  }

  #follow(sent: ConnectFields, result: LoginResult): void {
    if (result === 'refused') this.#events.end('login-refused', authorizationViolation)
    else if (result === 'unchecked') this.#events.end('login-unjudged')
    else this.#events.admit(result === 'anonymous' ? undefined : result, sent)
    invariant(this.step === 'over', 'the result of a login admits or ends the connection')
  }

  #leave(next: Step): void {
    const previous = this.#step
    this.#step = next
    if (previous.kind === 'upgrading') previous.upgrade.cancel()
    else if (previous.kind === 'authenticating') previous.cancel?.()
  }
}
