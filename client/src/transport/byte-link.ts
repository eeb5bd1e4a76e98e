// Implements `Link` on a byte stream, by speaking the client side of the NATS protocol. The stream is a TCP
// socket (network.io.ts), a simulated connection, or any other `ByteLink`. At its other end is the node's
// NATS listener.
import type { Host, Random, TimerHandle } from '@quorate/actors'
import {
  type Chunks,
  chunksOf,
  decodeHeaders,
  encodeHeaders,
  maxControlLineBytes,
  type NatsDelivery,
  NatsParser,
  natsWriter,
  QuorateError,
} from '@quorate/protocol'
import { FabricError, maxLargeFrameBytes, sizeLevel } from '@quorate/protocol/private'
import {
  clusterIdIn,
  connectError,
  type Info,
  type LinkSecurity,
  loginError,
  needsTls,
  TlsFailure,
  type TlsSettings,
  UndecidedLogin,
} from './handshake.ts'
import {
  type ChunkLink,
  type LinkMessage,
  type LinkOpener,
  linkMessage,
  type Replied,
  type RequestFailure,
} from './link.ts'
import { TokenLogin } from './token-login.ts'

export interface ByteLink {
  /** True if the other end is on this machine's loopback interface. */
  readonly isLoopback?: boolean
  /**
   * Upgrades the connection to TLS. Nothing is delivered, and nothing may be written, until `secured` is called. If
   * the handshake fails, the connection closes with an error instead. The method is absent if there is no TLS.
   */
  secure?(settings: TlsSettings | 'unverified', secured: (exporter: () => string) => void): void
  write(bytes: Chunks | Uint8Array): void
  /** Sends the pending bytes, and then closes the connection. */
  end(): void
  /** Closes the connection immediately, and discards pending bytes. */
  destroy(): void
}

export interface ByteLinkHandlers {
  /** Called synchronously with a function that cancels the connection attempt, if the network supports that. */
  dialing?(giveUp: () => void): void
  data(chunk: Uint8Array): void
  /** Called exactly once when the connection ends, or when it could not be established. */
  closed(error?: Error): void
}

export interface ByteNetwork {
  connect(address: string, handlers: ByteLinkHandlers, open: (link: ByteLink) => void): void
}

const maxPings = 2
const noRespondersCode = 503
const connectOptions = {
  verbose: false,
  pedantic: false,
  protocol: 1,
  headers: true,
  no_responders: true,
  lang: 'quorate',
  name: 'quorate-client',
  // This tells the node that the client reads snappy, lz4 and replies of up to `maxLargeFrameBytes`.
  quorate_level: sizeLevel,
}

/**
 * How long to wait for the server's INFO line after connecting. A longer silence suggests that the address is
 * not a node's client port.
 */
const greetingMs = 2_500

export interface ByteLinkOptions {
  /** The interval between pings. Two unanswered pings close the link. By default no pings are sent. */
  readonly pingIntervalMs?: number
  /** Returns the token of a new link's inbox. By default it is one draw from `random`, which suits a simulation. */
  readonly inboxToken?: () => string
  /** Returns the login and the TLS settings for a new connection. By default there is no login. */
  readonly security?: () => LinkSecurity
}

export function byteLinkOpener(
  network: ByteNetwork,
  host: Host,
  random: Random,
  { pingIntervalMs, inboxToken, security }: ByteLinkOptions = {},
): LinkOpener {
  return {
    open(address, events) {
      let link: BytesLink | undefined
      let error: Error | undefined
      let giveUpDial = () => {}
      events.opening?.(() => {
        if (link === undefined) giveUpDial()
        else link.destroy()
      })
      network.connect(
        address,
        {
          dialing: (giveUp) => {
            giveUpDial = giveUp
          },
          data: (chunk) => link?.received(chunk),
          closed: (reason) => {
            const wasOpen = link?.opened === true
            const failure = error ?? link?.interruption(reason) ?? reason
            link?.ended(reason ?? error)
            if (wasOpen) return
            const ended = failure ?? new Error(`${address} closed the connection`)
            events.failed(ended, link?.claimedClusterId)
          },
        },
        (bytes) => {
          const token = inboxToken?.() ?? random.integer('client/inbox', 2 ** 40).toString(36)
          link = new BytesLink(address, bytes, host, `_INBOX.${token}.`, security?.() ?? {}, {
            loggingIn: () => events.loggingIn?.(),
            informed: (info) => events.informed?.(info),
            opened: (opened) => {
              if (pingIntervalMs !== undefined) opened.ping(pingIntervalMs)
              events.opened(opened)
            },
            closed: (reason) => events.closed(reason),
            refused: (reason) => {
              error = reason
            },
          })
        },
      )
    },
  }
}

interface LinkEvents {
  loggingIn(): void
  informed(info: Info): void
  opened(link: BytesLink): void
  closed(error?: Error): void
  /** Reports why the link is about to fail, such as an -ERR line from the other side. */
  refused(error: Error): void
}

interface PendingRequest {
  readonly subject: string
  readonly timeoutMs: number
  readonly done: Replied
  timer: TimerHandle
}

class BytesLink implements ChunkLink {
  readonly address: string
  clusterId: string | undefined
  claimedClusterId: string | undefined
  readonly takesChunks = true
  readonly #bytes: ByteLink
  readonly #host: Host
  readonly #inbox: string
  readonly #events: LinkEvents
  readonly #security: LinkSecurity
  #parser: NatsParser
  readonly #pending = new Map<string, PendingRequest>()
  readonly #subscriptions = new Map<string, (message: LinkMessage) => void>()
  /** During the handshake, the state names what the link is waiting for. */
  #state: 'info' | 'tls' | 'token' | 'pong' | 'second-info' | 'open' | 'closed' = 'info'
  /** Whether the handshake includes TLS or a login, which a busy node may break off without an -ERR line. */
  #isLoggingIn = false
  /** While it is set, the link cannot open before the node has sent a second INFO for which it returns true. */
  #accepts: ((info: Info) => boolean) | undefined
  /** The latest INFO of the node. */
  #info: Info = {}
  #tokenLogin: TokenLogin | undefined
  /** During the handshake, the timeout for the server's INFO line. After it, the timer for the next ping. */
  #timer: TimerHandle | undefined
  /** The number of pings sent since the last byte was received. */
  #pings = 0
  #nextToken = 1
  #nextSid = 1

  constructor(
    address: string,
    bytes: ByteLink,
    host: Host,
    inbox: string,
    security: LinkSecurity,
    events: LinkEvents,
  ) {
    this.address = address
    this.#bytes = bytes
    this.#host = host
    this.#inbox = inbox
    this.#security = security
    this.#events = events
    this.#parser = this.#newParser()
    this.#timer = host.setTimer(() => {
      events.refused(
        new Error(
          'connected, but the server sent no greeting: use the NATS port (4222 by default), not the Kafka or HTTP port',
        ),
      )
      this.#bytes.destroy()
    }, greetingMs)
  }

  /** Whether the handshake is over, because the link has either opened or closed. */
  get opened(): boolean {
    return this.#state === 'open' || this.#state === 'closed'
  }

  /** Returns the error for a connection that ended during its login, or undefined if `reason` says more. */
  interruption(reason: Error | undefined): Error | undefined {
    if (!this.#isLoggingIn || reason instanceof TlsFailure) return undefined
    if (reason instanceof FabricError && reason.code === 'EACCES') return undefined
    return new UndecidedLogin('the node closed the connection during the login', { cause: reason })
  }

  /** Sends pings at this interval, and closes the link if the other side has stopped answering. */
  ping(intervalMs: number): void {
    this.#timer = this.#host.setTimer(() => {
      if (this.#pings === maxPings) this.#bytes.destroy()
      else {
        this.#pings += 1
        this.#bytes.write(natsWriter.ping())
        this.ping(intervalMs)
      }
    }, intervalMs)
  }

  destroy(): void {
    this.#bytes.destroy()
  }

  received(chunk: Uint8Array): void {
    this.#pings = 0
    this.#parser.push(chunk)
  }

  publish(subject: string, payload: Uint8Array, headers?: Readonly<Record<string, string>>): void {
    this.#publish(subject, undefined, payload, headers)
  }

  request(
    subject: string,
    payload: Chunks | Uint8Array,
    timeoutMs: number,
    done: Replied,
    headers?: Readonly<Record<string, string>>,
  ): void {
    const token = String(this.#nextToken)
    this.#nextToken += 1
    this.#pending.set(token, { subject, timeoutMs, done, timer: this.#timeOut(token, timeoutMs) })
    if (this.#state === 'open') this.#publish(subject, this.#inbox + token, payload, headers)
    else this.#host.nextTurn(() => this.#finish(token, 'closed', undefined))
  }

  restartTimeouts(subjects: readonly string[]): void {
    for (const [token, pending] of this.#pending) {
      if (!subjects.includes(pending.subject)) continue
      this.#host.clearTimer(pending.timer)
      pending.timer = this.#timeOut(token, pending.timeoutMs)
    }
  }

  #timeOut(token: string, timeoutMs: number): TimerHandle {
    return this.#host.setTimer(() => this.#finish(token, 'timeout', undefined), timeoutMs)
  }

  subscribe(subject: string, receive: (message: LinkMessage) => void): () => void {
    const sid = this.#subscribe(subject, receive)
    return () => {
      if (this.#subscriptions.delete(sid) && this.#state === 'open') {
        this.#bytes.write(natsWriter.unsub(sid))
      }
    }
  }

  close(): void {
    if (this.#state === 'closed') return
    this.#tokenLogin?.stop()
    this.#bytes.end()
    this.#host.nextTurn(() => this.ended())
  }

  ended(error?: Error): void {
    if (this.#state === 'closed') return
    const wasOpen = this.#state === 'open'
    this.#state = 'closed'
    this.#stopTimer()
    this.#tokenLogin?.stop()
    this.#parser.close()
    for (const token of [...this.#pending.keys()]) this.#finish(token, 'closed', undefined)
    if (wasOpen) this.#events.closed(error)
  }

  #stopTimer(): void {
    if (this.#timer !== undefined) this.#host.clearTimer(this.#timer)
    this.#timer = undefined
  }

  #newParser(): NatsParser {
    return new NatsParser(
      'client',
      {
        info: (info) => this.#informed(info),
        msg: (delivery) => this.#delivered(delivery),
        ok: () => {},
        error: (text) => this.#errorReceived(text),
        ping: () => this.#bytes.write(natsWriter.pong()),
        pong: () => this.#ponged(),
        protocolError: (_kind, text) => {
          // The other end may be repeating the CONNECT line, which holds a secret.
          const isPrivate = this.#tokenLogin !== undefined || (this.#isLoggingIn && !this.opened)
          this.#fail(new Error(isPrivate ? 'unreadable bytes' : `unreadable bytes: ${text}`))
        },
      },
      { maxPayloadBytes: maxLargeFrameBytes, maxControlLineBytes: maxControlLineBytes * 4 },
    )
  }

  #errorReceived(text: string): void {
    const error = loginError(this.address, this.#security, text, () => this.#tokenLogin?.refused())
    if (this.opened) this.#events.refused(error ?? new Error(text))
    else if (this.#state === 'token' && error instanceof UndecidedLogin) this.#tokenLogin?.giveUp()
    else this.#fail(error ?? connectError(text))
  }

  #fail(error: Error): void {
    this.#events.refused(error)
    this.#parser.close()
    this.#bytes.destroy()
  }

  /** Runs a step of the handshake, and closes the link if the step throws. */
  #step(run: () => void): void {
    try {
      run()
    } catch (error) {
      this.#fail(error as Error)
    }
  }

  #informed(info: Info): void {
    this.#info = info
    if (this.#state === 'info') {
      this.#step(() => this.#greeted(info))
      return
    }
    // A node sends INFO again after its first PONG, and whenever its cluster has changed.
    this.#events.informed(info)
    const isAwaited = this.#state === 'second-info'
    if (this.#accepts === undefined || this.#accepts(info)) {
      this.#accepts = undefined
      this.clusterId = clusterIdIn(info)
      if (isAwaited) this.#open()
    } else if (isAwaited) {
      const detail = `${this.address} did not prove that it knows the cluster secret`
      this.#fail(new QuorateError('QUORATE_AUTHENTICATION', detail))
    }
  }

  #greeted(info: Info): void {
    const security = this.#security
    const { login, secretLogin } = security
    this.#stopTimer()
    this.claimedClusterId = clusterIdIn(info)
    const isTls = needsTls(security, info, this.#bytes.isLoopback === true)
    this.#isLoggingIn =
      isTls || (login ?? secretLogin) !== undefined || info['auth_required'] === true
    if (this.#isLoggingIn) this.#events.loggingIn()
    if (!isTls) {
      this.clusterId = clusterIdIn(info)
      this.#logIn(info, () => '')
      return
    }
    if (this.#bytes.secure === undefined) throw new Error('this network has no TLS')
    // Anybody on the path could have sent the bytes so far. The parser is dropped with whatever it still
    // holds, and the cluster id is taken from the INFO that the node sends inside TLS.
    this.#state = 'tls'
    this.#parser.close()
    this.#accepts = () => true
    this.#bytes.secure(secretLogin === undefined ? security : 'unverified', (exporter) => {
      if (this.#state !== 'tls') return
      this.#parser = this.#newParser()
      this.#step(() => this.#logIn(info, exporter))
    })
  }

  #logIn(info: Info, exporter: () => string): void {
    const { login, secretLogin, tls } = this.#security
    const owner = secretLogin?.(info, exporter())
    if (owner !== undefined) this.#accepts = (second) => owner.accepts(second)
    else if (secretLogin !== undefined && tls === true) {
      throw new Error('the node cannot be verified, because it has no login by the cluster secret')
    }
    this.#state = 'token'
    if (owner !== undefined || login === undefined) this.#connect(owner?.fields)
    else if ('fields' in login) this.#connect(login.fields(info))
    else {
      this.#tokenLogin = new TokenLogin(login, this.#host, {
        connect: (fields) => this.#connect(fields),
        fail: (error) => this.#fail(error),
        request: (...request) => this.request(...request),
      })
      this.#tokenLogin.start()
    }
  }

  /** Sends the first CONNECT, or a later one that extends the login. */
  #connect(fields: Info | undefined): void {
    this.#bytes.write(natsWriter.connect({ ...connectOptions, ...fields }))
    if (this.#state === 'token') {
      this.#state = 'pong'
      this.#subscribe(`${this.#inbox}*`, (message) => this.#replied(message))
    }
    this.#bytes.write(natsWriter.ping())
  }

  #ponged(): void {
    if (this.#state !== 'pong') return
    if (this.#accepts === undefined) this.#open()
    else this.#state = 'second-info'
  }

  #open(): void {
    this.#state = 'open'
    this.#tokenLogin?.opened(this.#info)
    this.#events.opened(this)
  }

  #subscribe(subject: string, receive: (message: LinkMessage) => void): string {
    const sid = String(this.#nextSid)
    this.#nextSid += 1
    this.#subscriptions.set(sid, receive)
    this.#bytes.write(natsWriter.sub(subject, undefined, sid))
    return sid
  }

  #publish(
    subject: string,
    reply: string | undefined,
    payload: Chunks | Uint8Array,
    headers: Readonly<Record<string, string>> | undefined,
  ): void {
    if (this.#state !== 'open') return
    const block = headers === undefined ? undefined : encodeHeaders(headers)
    const chunks = payload instanceof Uint8Array ? chunksOf(payload) : payload
    this.#bytes.write(natsWriter.pub(subject, reply, block, chunks))
  }

  #delivered({ sid, subject, headers, payload }: NatsDelivery): void {
    const receive = this.#subscriptions.get(sid)
    if (receive === undefined) return
    receive(linkMessage(subject, headerRecord(headers), payload))
  }

  #replied(message: LinkMessage): void {
    const token = message.subject.slice(this.#inbox.length)
    const refused = message.headers[statusHeader] === String(noRespondersCode)
    if (refused && message.payload.byteLength === 0) this.#finish(token, 'no-responders', undefined)
    else this.#finish(token, undefined, message)
  }

  #finish(
    token: string,
    failure: RequestFailure | undefined,
    reply: LinkMessage | undefined,
  ): void {
    const pending = this.#pending.get(token)
    if (pending === undefined) return
    this.#pending.delete(token)
    this.#host.clearTimer(pending.timer)
    pending.done(failure, reply)
  }
}

/**
 * The pseudo-header that carries the status code from the first line of a NATS header block. No real header
 * can have this name.
 */
const statusHeader = ':status'

function headerRecord(block: Uint8Array | undefined): Readonly<Record<string, string>> {
  if (block === undefined) return {}
  const { entries, status } = decodeHeaders(block)
  const record: Record<string, string> = {}
  for (const [name, value] of entries) record[name.toLowerCase()] ??= value
  if (status !== undefined) record[statusHeader] = String(status)
  return record
}
