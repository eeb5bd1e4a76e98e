// Handles one NATS connection: the greeting, keep-alive and closing. entrance.ts handles TLS and the login. After that,
// a client's messages go to client-conversation.ts, which is the next step of the write path, and an authenticated
// peer's frames go to the mesh. The `-ERR` messages for clients follow those of nats-server, because several NATS client
// libraries never reconnect after an unknown error. An exception while reading closes only that connection.

import { type NatsMessage, NatsParser, natsWriter, type ProtocolErrorKind } from '@quorate/protocol'
import { maxLargeFrameBytes } from '@quorate/protocol/private'
import { tokenLengthMax } from '../../access/external-identity.ts'
import type { Authentication } from '../../access/logins.ts'
import { ownerField } from '../../access/owner.ts'
import type { Caller } from '../../api/caller.ts'
import type { AcceptedPeer } from '../../mesh/inbox.ts'
import type { LinkHandlers, NetworkLink, TlsSession } from '../../mesh/network.ts'
import { invariant } from '../../observe/invariants.ts'
import { ClientConversation } from './client-conversation.ts'
import { authorizationViolation, connectRefusal, readConnectOptions } from './connect-options.ts'
import type { DoorContext, EndReason } from './door-context.ts'
import { type ConnectFields, Entrance } from './entrance.ts'
import { accessChangeMs, afterLastAnswer, awaitsLastAnswer } from './last-answer.ts'
import { issuedTokenOf, Relogin } from './relogin.ts'
import { globalAccount } from './user-info.ts'

/**
 * The state of a connection. In `entering`, it has not yet been admitted as a client or a node. In `ending`, the last
 * bytes are being flushed.
 */
type State =
  | { readonly kind: 'entering' }
  | { readonly kind: 'client'; readonly conversation: ClientConversation }
  | { readonly kind: 'peer'; readonly peer: AcceptedPeer }
  | { readonly kind: 'ending'; readonly deadlineMs: number }
  | { readonly kind: 'closed' }

/** The facts about a connection that the monitoring pages show. */
export interface ConnectionFacts {
  readonly clientId: number
  readonly from: string
  readonly backlogBytes: number
  readonly acceptedMs: number
  readonly heardMs: number
  /** The TLS session, if the connection has been upgraded. */
  readonly tls?: TlsSession
}

const errorTexts: Readonly<Record<ProtocolErrorKind, string | undefined>> = {
  'unknown-operation': 'Unknown Protocol Operation',
  'max-payload': 'Maximum Payload Violation',
  'control-line': 'maximum control line exceeded',
  malformed: undefined,
}

/** A connection counts as receiving for this long after its last byte. */
const receivingMs = 1000
/** A login that expires within this time gets a timer, because the next sweep could come too late. */
const expiresSoonMs = 2000
const tooManyConnections = 'maximum connections exceeded'

export class NatsConnection implements LinkHandlers {
  readonly #context: DoorContext
  readonly #link: NetworkLink
  readonly #clientId: number
  readonly #entrance: Entrance
  readonly #parser: NatsParser
  readonly #gone: (connection: NatsConnection) => void
  readonly #acceptedMs: number
  #state: State = { kind: 'entering' }
  /** The client's login. It is undefined again once the login has ended. */
  #authentication: Authentication | undefined
  /** It is set once the client has sent a new token. */
  #relogin: Relogin | undefined
  /** Removes the connection from the count of its user's connections. */
  #disconnect: (() => void) | undefined
  /** The subject of the client's latest publish or request. */
  #lastSubject = ''
  #heardMs: number
  /** The number of PINGs sent since the last byte was received. */
  #pingsMissed = 0
  /** When the last PING arrived, or a peer was last sent a PING in place of a PONG. */
  #answeredMs: number
  /** True once the first PONG has been sent. That PONG is followed by an INFO if the client accepts INFO updates. */
  #pongSent = false
  /** True once the link has closed. Input that has arrived before is still served in its turn. */
  #isLinkClosed = false
  /** True while a peer's input is held back until its next turn. A client's conversation has its own flag. */
  #peerAwaitsTurn = false

  constructor(
    context: DoorContext,
    link: NetworkLink,
    clientId: number,
    nonce: string,
    gone: (connection: NatsConnection) => void,
  ) {
    this.#context = context
    this.#link = link
    this.#clientId = clientId
    this.#gone = gone
    this.#acceptedMs = context.monotonicMs()
    this.#heardMs = this.#acceptedMs
    this.#answeredMs = this.#acceptedMs
    this.#parser = this.#createParser()
    this.#entrance = new Entrance(context, link, this.#parser, nonce, {
      admit: (authentication, sent) => this.#admit(authentication, sent),
      end: (reason, text) => this.end(reason, text),
      drop: (reason) => this.#drop(reason),
      attempt: (run) => this.#attempt(run),
    })
    this.#greet()
    if (this.mustLogIn) this.#entrance.countAsStranger()
  }

  /** True if the node required a login when it accepted the connection. */
  get mustLogIn(): boolean {
    return this.#entrance.mustLogIn
  }

  data(chunk: Uint8Array): void {
    this.#heardMs = this.#context.monotonicMs()
    this.#pingsMissed = 0
    this.#attempt(() => this.#read(chunk))
  }

  drained(): void {
    this.#attempt(() => {
      if (this.#state.kind === 'client') this.#state.conversation.checkFlow()
    })
  }

  closed(error?: Error): void {
    if (this.#isLinkClosed) return
    this.#isLinkClosed = true
    const text = this.#entrance.tlsProblem(error)
    if (text !== undefined) {
      this.#context.counts.ended['protocol-error'] += 1
      this.#log.warn('door.protocol-error', { from: this.#link.peer, kind: 'tls', text })
    }
    this.#finishClosing()
  }

  #finishClosing(): void {
    this.#attempt(() => this.#goOn(true))
    const { conversation } = this
    if (conversation?.awaitsTurn || this.#peerAwaitsTurn) return
    if (conversation?.sends.lingers()) {
      this.#attempt(() => conversation.stopDelivering())
      return
    }
    this.#leave({ kind: 'closed' })
    this.#entrance.release()
    this.#gone(this)
  }

  /** Closes the connection, without an error, if the current access table or cluster secret no longer admits it. */
  review(): void {
    this.#attempt(() => this.#review())
  }

  #review(): void {
    const { conversation } = this
    const authentication = this.#authentication
    const close = (): void => this.end('access-changed')
    if (authentication === undefined) {
      // A connection that an open node accepted may be in the middle of a message, or may not know that it must log in.
      const isFromOpenNode = !this.mustLogIn && this.#state.kind !== 'peer'
      const lacksLogin = conversation === undefined ? isFromOpenNode : this.isAnonymous
      if (lacksLogin && this.#context.guard.isLocked) close()
    } else if (conversation !== undefined && !this.#context.logins.isStillValid(authentication)) {
      this.#endLogin()
      if (!awaitsLastAnswer(authentication.user, conversation, this.#lastSubject)) close()
      else {
        // The messages of a login that has been revoked must not be served.
        conversation.sends.clear()
        afterLastAnswer(this.#context, conversation, accessChangeMs, close)
      }
    } else this.#checkExpiry()
  }

  #endLogin(): void {
    this.#authentication = undefined
    this.#relogin?.cancel()
    this.#parser.close()
    this.conversation?.endInput()
  }

  /** Ends the client's login, and closes the connection once the requests in progress are answered. */
  #dismiss(reason: EndReason, text: string | undefined): void {
    const { conversation } = this
    if (conversation === undefined || this.#authentication === undefined) return
    this.#endLogin()
    const { closeDeadlineMs } = this.#context.limits
    afterLastAnswer(this.#context, conversation, closeDeadlineMs, () => this.end(reason, text))
  }

  #checkExpiry(): void {
    const authentication = this.#authentication
    if (authentication !== undefined && this.#context.logins.remainingMs(authentication) <= 0)
      this.#dismiss('login-expired', 'User Authentication Expired')
  }

  #watchExpiry(): void {
    if (this.#authentication === undefined) return
    const remainingMs = this.#context.logins.remainingMs(this.#authentication)
    if (remainingMs < expiresSoonMs) this.#context.after(remainingMs + 1, () => this.review())
  }

  /** Enforces the connection's deadlines and sends keep-alive PINGs. Called about once a second. */
  sweep(nowMs: number): void {
    this.#attempt(() => this.#sweep(nowMs))
    if (this.#isLinkClosed) this.#finishClosing()
  }

  #sweep(nowMs: number): void {
    const { limits } = this.#context
    this.#review()
    const state = this.#state
    if (state.kind === 'ending') {
      if (nowMs >= state.deadlineMs) this.#link.destroy()
      return
    }
    if (state.kind === 'entering') {
      if (nowMs - this.#acceptedMs >= limits.connectDeadlineMs) this.#entrance.expire()
      return
    }
    if (state.kind === 'client') {
      state.conversation.checkFlow()
      state.conversation.checkDeadline(nowMs)
      if (state.conversation.largeRequest.isOverdue(nowMs)) this.end('stale', 'Stale Connection')
      state.conversation.checkQuota()
      this.#relogin?.retry()
      this.#watchExpiry()
      // The client's answer to a PING could not be read.
      if (state.conversation.isHeldForRate || this.#isLinkClosed) return
    }
    if (state.kind === 'peer') this.#reassurePeer(nowMs)
    const intervalMs = state.kind === 'peer' ? limits.peerPingIntervalMs : limits.pingIntervalMs
    if (nowMs - this.#heardMs < intervalMs * (this.#pingsMissed + 1)) return
    if (this.#pingsMissed >= limits.pingsMissedMax) {
      this.end('stale', 'Stale Connection')
      return
    }
    this.#pingsMissed += 1
    this.#link.write(natsWriter.ping())
  }

  /**
   * Sends a PING to a peer whose bytes keep arriving although its PINGs do not. They are queued behind a large frame on
   * a slow path, and the peer would close a link on which it hears nothing.
   */
  #reassurePeer(nowMs: number): void {
    const isReceiving = nowMs - this.#heardMs <= receivingMs
    if (!isReceiving || nowMs - this.#answeredMs < this.#context.limits.peerPingIntervalMs) return
    this.#answeredMs = nowMs
    this.#link.write(natsWriter.ping())
  }

  /**
   * The object that serves the client's publishes and subscriptions, or undefined if this is not an open client
   * connection.
   */
  get conversation(): ClientConversation | undefined {
    return this.#state.kind === 'client' ? this.#state.conversation : undefined
  }

  /** True if this is an open client connection that has not logged in. */
  get isAnonymous(): boolean {
    return this.conversation !== undefined && this.conversation.caller.login === undefined
  }

  get facts(): ConnectionFacts {
    const { peer: from, backlogBytes } = this.#link
    const [acceptedMs, heardMs] = [this.#acceptedMs, this.#heardMs]
    const tls = this.#entrance.tls && { tls: this.#entrance.tls }
    return { clientId: this.#clientId, from, backlogBytes, acceptedMs, heardMs, ...tls }
  }

  /** Sends an updated INFO to a client that accepts updates. The fields of `more` appear only in this INFO. */
  tell(more: Readonly<Record<string, unknown>> = {}): void {
    if (this.conversation !== undefined && this.conversation.options.protocol >= 1)
      this.#sendInfo(more)
  }

  /** Stops reading, sends `text` as an `-ERR` if it is given, and closes the connection. */
  end(reason: EndReason, text?: string): void {
    if (this.#entrance.step === 'upgrading') this.#drop(reason)
    if (!this.#stop(reason)) return
    if (text !== undefined) this.#link.write(natsWriter.error(text))
    this.#link.end()
  }

  /** Closes the connection immediately and discards the unsent bytes. */
  #drop(reason: EndReason): void {
    this.#stop(reason)
    this.#link.destroy()
  }

  /** Stops reading and enters the state `ending`. Returns false if the connection was already ending or closed. */
  #stop(reason: EndReason): boolean {
    if (this.#state.kind === 'ending' || this.#state.kind === 'closed') return false
    const { counts, limits } = this.#context
    counts.ended[reason] += 1
    this.#parser.close()
    const deadlineMs = this.#context.monotonicMs() + limits.closeDeadlineMs
    this.#leave({ kind: 'ending', deadlineMs })
    return true
  }

  #read(chunk: Uint8Array): void {
    // No event announces a change of the cluster secret, so an owner's login is checked before each input.
    if (this.#authentication?.owner !== undefined) this.#review()
    else this.#checkExpiry()
    if (this.#state.kind === 'entering') this.#entrance.read(chunk)
    else {
      this.#pauseIfSpent()
      this.#parser.push(chunk)
    }
  }

  /** Holds back further input until the sender's next turn, if the time for clients is used up. */
  #pauseIfSpent(): void {
    const state = this.#state
    const { shares } = this.#context
    if (state.kind === 'client') {
      if (!state.conversation.awaitsTurn && shares.isSpent) this.#pauseClient(state.conversation)
    } else if (state.kind === 'peer' && state.peer.payer !== undefined) {
      if (!this.#peerAwaitsTurn && shares.isSpent) this.#pausePeer(state.peer.payer)
    }
  }

  #pauseClient(conversation: ClientConversation): void {
    const { shares } = this.#context
    this.#parser.pause()
    conversation.awaitsTurn = true
    conversation.checkFlow()
    shares.run(conversation.caller, () => {
      conversation.awaitsTurn = false
      this.#attempt(() => {
        if (!conversation.blocksInput) this.#parser.resume()
        conversation.checkFlow()
      })
      if (this.#isLinkClosed) this.#finishClosing()
    })
  }

  /** Pauses the whole connection, so that its frames stay in order and the backlog stays in the peer's bounded queue. */
  #pausePeer(payer: Caller): void {
    const { shares } = this.#context
    this.#peerAwaitsTurn = true
    this.#parser.pause()
    this.#link.pause()
    shares.run(payer, () => {
      this.#peerAwaitsTurn = false
      this.#attempt(() => this.#parser.resume())
      if (this.#isLinkClosed) this.#finishClosing()
      else if (!this.#peerAwaitsTurn) this.#link.resume()
    })
  }

  #createParser(): NatsParser {
    const paced =
      <Args extends unknown[]>(serve: (...args: Args) => void) =>
      (...args: Args): void => {
        serve(...args)
        if (this.conversation?.blocksInput) this.#parser.pause()
        this.#pauseIfSpent()
      }
    const events = {
      connect: paced((options: Record<string, unknown>) => this.#connect(options)),
      pub: paced((message: NatsMessage) => this.#publish(message)),
      sub: paced((subject: string, queue: string | undefined, sid: string) =>
        this.#client()?.subscribe(subject, queue, sid),
      ),
      unsub: paced((sid: string, max: number | undefined) => this.#client()?.unsubscribe(sid, max)),
      oversized: (subject: string, byteLength: number) => {
        const { conversation } = this
        return conversation?.largeRequest.begin(conversation.caller, subject, byteLength)
      },
      ping: paced(() => this.#ping()),
      pong: () => {},
      protocolError: (kind: ProtocolErrorKind, text: string) => this.#protocolError(kind, text),
    }
    const { limits, logins } = this.#context
    const { maxPayloadBytes, maxControlLineBytes } = limits
    const maxConnectLineBytes = logins.acceptsIssuedTokens
      ? maxControlLineBytes + tokenLengthMax
      : undefined
    const lineLimits = { maxPayloadBytes, maxControlLineBytes, maxConnectLineBytes }
    return new NatsParser('server', events, lineLimits)
  }

  #ping(): void {
    const { conversation } = this
    this.#answeredMs = this.#heardMs
    if (this.#relogin?.holdsPing()) return
    if (conversation !== undefined) conversation.ping(() => this.#pong())
    else if (this.#entrance.awaitsLogin) this.#entrance.refuse()
    else this.#link.write(natsWriter.pong())
  }

  #pong(): void {
    this.#link.write(natsWriter.pong())
    if (this.#pongSent) return
    this.#pongSent = true
    this.tell({ connect_info: true, remote_account: globalAccount })
  }

  /** Sends the first INFO. A client that must log in learns the other nodes and the version only afterwards. */
  #greet(): void {
    this.#sendInfo({
      ...(this.#context.logins.knowsOwner ? { [ownerField]: true } : {}),
      ...(this.mustLogIn ? { connect_urls: undefined, quorate_version: undefined } : {}),
    })
  }

  #sendInfo(more: Readonly<Record<string, unknown>>): void {
    invariant(this.#entrance.step !== 'upgrading', 'no INFO is sent during the TLS handshake')
    const { mode, isStrict } = this.#context.guard.current
    const own = {
      client_id: this.#clientId,
      client_ip: hostOf(this.#link.peer),
      nonce: this.#entrance.nonce,
      ...(mode === 'open' ? {} : { auth_required: true }),
      ...(this.#entrance.offersTls ? { tls_available: true } : {}),
      ...(isStrict ? { tls_required: true } : {}),
      ...this.conversation?.quotaFields(),
    }
    this.#link.write(natsWriter.info({ ...this.#context.info, ...own, ...more }))
  }

  #connect(sent: ConnectFields): void {
    const isFirst = this.#entrance.step === 'waiting'
    if ('quorate_mesh' in sent) {
      if (isFirst) this.#connectPeer(sent)
      else this.end('protocol-error', 'Second CONNECT')
    } else if (isFirst) {
      this.#entrance.logIn(sent)
    } else {
      // A later CONNECT either brings a new token, or changes the options. Other credentials are ignored.
      const token = this.#context.logins.acceptsIssuedTokens ? issuedTokenOf(sent) : undefined
      if (token === undefined) this.#connectClient(sent)
      else this.#logInAgain(token)
    }
  }

  /** Does nothing if the login does not expire, as on an open cluster, which the client cannot know. */
  #logInAgain(token: string): void {
    const conversation = this.#client()
    const authentication = this.#authentication
    conversation?.acknowledge()
    if (conversation === undefined || authentication?.expiresMs === undefined) return
    const origin = { door: 'nats', peer: this.#link.peer } as const
    this.#relogin ??= new Relogin(this.#context.logins, authentication.login.user, origin, {
      extended: (next) => {
        this.#checkExpiry()
        if (this.#authentication === undefined) return
        this.#authentication = next
        conversation.caller.login = next.login
        this.#watchExpiry()
      },
      failed: (isRefused) =>
        this.#dismiss('login-refused', isRefused ? authorizationViolation : undefined),
      pong: () => this.#ping(),
      attempt: (run) => this.#attempt(run),
    })
    this.#relogin.present(token)
  }

  #admit(authentication: Authentication | undefined, sent: ConnectFields | undefined): void {
    if (this.#becomeClient(authentication) === undefined) return
    if (authentication?.owner !== undefined)
      this.#sendInfo({ [ownerField]: authentication.owner.proof })
    if (sent !== undefined) this.#connectClient(sent)
  }

  #connectClient(sent: ConnectFields): void {
    const conversation = this.#client()
    if (conversation === undefined) return
    const options = readConnectOptions(sent, conversation.options)
    const refusal = options === undefined ? undefined : connectRefusal(options)
    if (options === undefined || refusal !== undefined) this.end('protocol-error', refusal)
    else conversation.configure(options)
  }

  #connectPeer(options: Readonly<Record<string, unknown>>): void {
    const { acceptor, log } = this.#context
    if (acceptor === undefined) {
      this.end('peer-refused', 'QUORATE_PERMISSION: this node takes no peers')
      return
    }
    const close = (): void => this.end('peer-replaced', 'Connection Replaced')
    const { nonce, tls } = this.#entrance
    const outcome = acceptor.accept(options, nonce, close, tls?.exporter ?? '')
    if ('refused' in outcome) {
      const { code, message } = outcome.refused
      this.#log.warn('door.peer-refused', { from: this.#link.peer, code, reason: message })
      if (outcome.info !== undefined) this.#sendInfo(outcome.info)
      this.end('peer-refused', `${code}: ${message}`)
      return
    }
    log.info('door.peer-accepted', { from: this.#link.peer, peer: outcome.peerLabel })
    this.#link.overFabric?.proven()
    this.#context.peers += 1
    this.#entrance.release()
    this.#leave({ kind: 'peer', peer: outcome })
    this.#parser.setPayloadLimit(maxLargeFrameBytes)
    this.#sendInfo({ ...outcome.info, max_payload: maxLargeFrameBytes })
  }

  #publish(message: NatsMessage): void {
    if (this.#state.kind !== 'peer') {
      const conversation = this.#client()
      this.#lastSubject = message.subject
      if (message.headers === undefined || conversation?.options.headers)
        conversation?.publish(message)
      else this.end('protocol-error')
    } else if (message.subject.startsWith('$Q.mesh.')) {
      this.#state.peer.frame(message.payload)
    } else {
      this.end('peer-violation', `Permissions Violation for Publish to "${message.subject}"`)
    }
  }

  /** Retries the message that was blocked by backpressure, and resumes parsing if it has been routed. */
  #goOn(insists = false): void {
    const { conversation } = this
    if (!conversation?.waits) return
    conversation.publishWaiting(insists)
    this.#resumeInput()
  }

  #resumeInput(): void {
    const { conversation } = this
    if (conversation === undefined) return
    if (conversation.blocksInput) this.#parser.pause()
    else if (!conversation.awaitsTurn) this.#parser.resume()
    conversation.checkFlow()
  }

  /**
   * Returns the `ClientConversation`, and creates it on first use, even before CONNECT. Returns undefined and
   * closes the connection if it must log in first, if it belongs to a peer node, or if there are too many clients.
   */
  #client(): ClientConversation | undefined {
    if (this.#state.kind === 'client') return this.#state.conversation
    if (this.#entrance.awaitsLogin) this.#entrance.refuse()
    else if (this.#entrance.step === 'waiting') return this.#becomeClient(undefined)
    else this.end('peer-violation', 'Permissions Violation for Subscription')
    return undefined
  }

  #becomeClient(authentication: Authentication | undefined): ClientConversation | undefined {
    const context = this.#context
    invariant(this.#state.kind === 'entering', 'only a new connection becomes a client')
    const needsLogin = this.mustLogIn && context.guard.isLocked
    invariant(
      !needsLogin || authentication !== undefined,
      'a client of a locked node has logged in',
    )
    if (this.#link.overFabric?.isForNodes) {
      const text = 'a client has used a stream that was opened for a node'
      context.strangerLog.warn('door.protocol-error', { from: this.#link.peer, kind: 'role', text })
      this.end('protocol-error')
      return undefined
    }
    if (context.clients >= context.limits.clientsMax) {
      this.#log.warn('door.connections-full', { clients: context.clients })
      this.end('connections-full', tooManyConnections)
      return undefined
    }
    const login = authentication?.login
    const evict = (): void => this.#dismiss('user-connections-full', tooManyConnections)
    this.#disconnect = context.quotas.connect({ login }, () => this.#attempt(evict))
    if (this.#disconnect === undefined) {
      context.strangerLog.warn('door.connections-full', { user: login?.user })
      this.end('user-connections-full', tooManyConnections)
      return undefined
    }
    context.clients += 1
    const conversation = new ClientConversation(context, this.#link, this.#clientId, {
      tooSlow: () => this.#drop('slow-consumer'),
      tryAgain: () => this.#attempt(() => this.#goOn()),
      madeRoom: () => this.#resumeInput(),
      tell: (fields) => this.tell(fields),
      attempt: (run) => this.#attempt(run),
    })
    conversation.caller.login = login
    this.#authentication = authentication
    this.#entrance.release()
    this.#leave({ kind: 'client', conversation })
    this.#watchExpiry()
    return conversation
  }

  #protocolError(kind: ProtocolErrorKind, text: string): void {
    this.#log.warn('door.protocol-error', { from: this.#link.peer, kind, text })
    if (this.#entrance.awaitsLogin && kind === 'unknown-operation') this.#entrance.refuse()
    else this.end('protocol-error', errorTexts[kind])
  }

  /** The log for warnings about this connection. On a node with users, those about strangers are rationed. */
  get #log(): DoorContext['strangerLog'] {
    const { guard, log, strangerLog } = this.#context
    const isKnown = this.#authentication !== undefined || this.#state.kind === 'peer'
    return isKnown || guard.current.mode === 'open' ? log : strangerLog
  }

  /**
   * Calls `run`, and closes this connection if it throws. An exception is a bug, after which the connection's state
   * is unreliable. The time counts as time spent on clients, unless the connection is a peer's and has no `payer`.
   */
  #attempt(run: () => void): void {
    try {
      if (this.#state.kind === 'peer' && this.#state.peer.payer === undefined) run()
      else this.#context.shares.measure(run)
    } catch (error) {
      this.#context.log.error('door.connection-failed', { from: this.#link.peer, error })
      this.end('failed')
    }
  }

  #leave(next: State): void {
    const previous = this.#state
    this.#state = next
    const { log } = this.#context
    try {
      if (previous.kind === 'client') {
        this.#context.clients -= 1
        this.#disconnect?.()
        this.#relogin?.cancel()
        previous.conversation.close()
      } else if (previous.kind === 'peer') {
        this.#context.peers -= 1
        previous.peer.closed()
      } else if (previous.kind === 'entering') this.#entrance.finish()
    } catch (error) {
      log.error('door.connection-failed', { from: this.#link.peer, error })
    }
  }
}

/** Returns the host of a `host:port`, without the brackets of an IPv6 address. */
export function hostOf(peer: string): string {
  return peer.slice(0, peer.lastIndexOf(':')).replace(/^\[(.*)\]$/, '$1')
}
