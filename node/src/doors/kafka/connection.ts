// Handles the link of one Kafka connection: TLS, backpressure, deadlines and closing. pipeline.ts orders its requests,
// and requests.ts serves them. An exception closes only this connection.

import type { Chunks } from '@quorate/protocol'
import { ConnectedCaller } from '../../api/caller.ts'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { ConnectionTraffic, OpenConnection } from '../../api/open-connection.ts'
import { type LinkHandlers, type NetworkLink, tlsHandshakeByte } from '../../mesh/network.ts'
import { sourceOf } from '../../scheduling/fair-queue.ts'
import { runTask } from '../../scheduling/task.ts'
import type { Payer } from '../../scheduling/time-shares.ts'
import { handshakeProblem, TlsUpgrade } from '../common/tls-upgrade.ts'
import type { CloseCause, KafkaDoorContext } from './door-context.ts'
import { KafkaLogin } from './login.ts'
import { KafkaPipeline } from './pipeline.ts'
import { type FrameReply, KafkaRequests } from './requests.ts'

/**
 * - `silent`: nothing has arrived yet.
 * - `upgrading`: the TLS handshake is awaited or running.
 * - `open`: requests are served.
 * - `hung-up`: the link has closed. Produce requests that have arrived still run, because a producer with `acks=0`
 *   closes without waiting for them.
 * - `closing`: no request is started, and those in progress are answered.
 * - `flushing`: the last bytes are being sent.
 */
type State = 'silent' | 'upgrading' | 'open' | 'hung-up' | 'closing' | 'flushing' | 'closed'

/** A connection that closes this soon without sending anything is taken for a health check, and is not logged. */
const healthCheckMs = 1000
/** A client id can have 32 KiB, and /connz lists a thousand connections at once. */
const shownClientIdLengthMax = 300
/**
 * A connection whose login has expired stays open until it has been quiet for this time. Java's client and kafkajs log in
 * again only before their next request, which may follow a response that was sent after the expiry.
 */
const renewalMs = 1000
/**
 * For this time before its login expires, a producer with `acks=0` is not held to its rate. Its new token is behind the
 * requests that wait, and they would be lost with the connection.
 */
const overdraftMs = 3000
const silentText = 'the client sent nothing; a NATS client should connect to the port of --listen'

export class KafkaConnection implements LinkHandlers {
  readonly #context: KafkaDoorContext
  readonly #link: NetworkLink
  readonly #caller: ConnectedCaller
  readonly #login: KafkaLogin
  readonly #requests: KafkaRequests
  readonly #pipeline: KafkaPipeline
  readonly #gone: () => void
  /** True if the node was locked when it accepted the connection. */
  readonly #mustLogIn: boolean
  readonly #acceptedMs: number
  readonly #displace = (): void => this.drop({ reason: 'login-crowded' })
  readonly #traffic: ConnectionTraffic = { messagesIn: 0, messagesOut: 0, bytesIn: 0, bytesOut: 0 }
  #state: State = 'silent'
  #upgrade: TlsUpgrade | undefined
  #tlsVersion: string | undefined
  /** The time at which the latest request started, or at which the link was accepted if none has. */
  #heardMs: number
  /** The time at which the latest request ended, or at which the link was accepted if no request has ended yet. */
  #activeMs: number
  #closeByMs = Infinity
  /** This connection's part of the context's `unsentBytes`. */
  #unsentBytes = 0
  /** The latest large response, whose buffers are reused once the link has sent it. */
  #largeResponse: Chunks | undefined
  /** True while `#startRequests` runs or is scheduled. */
  #isStarting = false
  #isPaused = false

  constructor(context: KafkaDoorContext, link: NetworkLink, id: number, gone: () => void) {
    this.#context = context
    this.#link = link
    this.#gone = gone
    this.#mustLogIn = context.guard.isLocked
    this.#acceptedMs = context.host.monotonicMs()
    this.#activeMs = this.#acceptedMs
    this.#heardMs = this.#acceptedMs
    this.#caller = new ConnectedCaller('kafka', id, link.peer)
    this.#login = new KafkaLogin(context, this.#caller, (cause) => this.close(cause))
    this.#requests = new KafkaRequests(context, this.#caller, this.#login)
    this.#pipeline = new KafkaPipeline(context, {
      caller: this.#caller,
      identify: () => this.#login.admitByCertificate() ?? this.#leaveStrangers(),
      isBacklogged: () => this.#unsentBytes > context.limits.backlogBytesMax,
      isLoggingIn: () => !this.#login.isAdmitted && (this.#mustLogIn || this.#login.isNegotiating),
      mayOverdraw: () => this.#mayOverdraw,
      isProduce: (frame) => this.#requests.isProduce(frame),
      serve: (frame, done) => this.#serve(frame, done),
      send: (frame) => this.#send(frame),
      close: (cause) => this.close(cause),
      changed: () => this.#proceed(),
    })
    if (this.#mustLogIn) context.strangers.add(sourceOf(link.peer), this.#displace)?.()
  }

  /** True if the client is served without a login. */
  get isAnonymous(): boolean {
    const { isAdmitted, authentication } = this.#login
    return this.#state === 'open' && isAdmitted && authentication === undefined
  }

  get isAnswering(): boolean {
    return !this.#pipeline.isIdle || this.#unsentBytes > 0
  }

  get #lacksLogin(): boolean {
    return this.#mustLogIn && !this.#login.isAdmitted
  }

  get #mayOverdraw(): boolean {
    if (!this.#requests.skipsAcks) return false
    const { remainingMs } = this.#login
    const expiresSoon = remainingMs > 0 && remainingMs <= overdraftMs
    return expiresSoon && this.#context.quotas.mayOverdraw(this.#caller)
  }

  /** Describes the connection for monitoring. Returns undefined if it is closing, or still lacks a required login. */
  describe(): OpenConnection | undefined {
    if (this.#state !== 'open' || this.#lacksLogin) return undefined
    const { clientId, software } = this.#requests
    return {
      cid: this.#caller.connection,
      protocol: 'kafka',
      from: this.#link.peer,
      user: this.#caller.login?.user,
      name: clientId.slice(0, shownClientIdLengthMax),
      software: software.name,
      version: software.version,
      tlsVersion: this.#tlsVersion,
      acceptedMs: this.#acceptedMs,
      heardMs: this.#heardMs,
      backlogBytes: this.#unsentBytes,
      traffic: this.#traffic,
      subscriptionCount: 0,
      subjects: () => [],
    }
  }

  data(chunk: Uint8Array): void {
    this.#attempt(() => {
      if (this.#state === 'silent' && chunk.byteLength > 0) this.#chooseTransport(chunk[0])
      if (this.#state === 'upgrading') this.#upgrade?.push(chunk)
      else if (this.#state === 'open') {
        this.#pipeline.input.push(chunk)
        if (!this.#isStarting) this.#takeTurn()
        this.#adjustFlow()
      }
    })
  }

  drained(): void {
    this.#countUnsent()
    if (this.#largeResponse && this.#state === 'open' && this.#unsentBytes === 0) {
      this.#context.fetchBuffers.recycle(this.#largeResponse)
      this.#largeResponse = undefined
    }
    this.#proceed()
  }

  closed(error?: Error): void {
    this.#attempt(() => {
      const nowMs = this.#context.host.monotonicMs()
      if (this.#state === 'upgrading')
        this.drop({ reason: 'protocol-error', text: `TLS: ${handshakeProblem(error)}` })
      else if (this.#state === 'silent' && nowMs - this.#acceptedMs >= healthCheckMs)
        this.drop({ reason: 'idle', text: silentText })
      else if (this.#state !== 'open' || (this.#lacksLogin && !this.#login.certificate))
        this.#destroy()
      else {
        this.#state = 'hung-up'
        this.#closeByMs = nowMs + this.#context.limits.frameDeadlineMs
        this.#caller.close()
        this.drained()
      }
    })
  }

  /** Closes the connection at once if its login is no longer valid, or the node cannot serve Kafka clients. */
  review(): void {
    const { guard, logins, whyUnavailable } = this.#context
    const { authentication } = this.#login
    const isAllowed = authentication
      ? logins.isStillValid(authentication)
      : !guard.isLocked || this.#lacksLogin
    const text = whyUnavailable()
    if (text !== undefined) this.drop({ reason: 'unavailable', text })
    else if (!isAllowed) this.drop({ reason: 'access-changed' })
  }

  /** Enforces the connection's deadlines. Called about once a second. */
  sweep(nowMs: number): void {
    this.#attempt(() => {
      this.review()
      this.drained()
      this.#pipeline.reviewThrottle()
      this.#endExpiredLogin(nowMs)
      if (this.#pipeline.isThrottled) this.#postponeDeadlines(nowMs)
      const reason = this.#missedDeadline(nowMs)
      if (nowMs >= this.#closeByMs) this.#destroy()
      else if (reason)
        this.drop({ reason, text: this.#state === 'silent' ? silentText : undefined })
    })
  }

  /** Stops reading, answers the requests in progress, and then closes the link. */
  close(cause: CloseCause): void {
    if (this.#isEnding) return
    if (this.#state !== 'open') {
      this.drop(cause)
      return
    }
    this.#log(cause)
    this.#state = 'closing'
    // An expiry is routine, so the requests in progress get all the time that they need. A producer would send
    // unanswered ones again, and could store their records twice.
    if (cause.reason !== 'login-expired') this.#limitClosing()
    this.#pipeline.stopReading()
    this.#adjustFlow()
    this.#proceed()
  }

  /** Closes the link at once, and discards the unsent responses. */
  drop(cause: CloseCause): void {
    if (!this.#isEnding) this.#log(cause)
    this.#destroy()
  }

  get #isEnding(): boolean {
    return this.#state === 'closing' || this.#state === 'flushing' || this.#state === 'closed'
  }

  #limitClosing(): void {
    const { host, limits } = this.#context
    this.#closeByMs = Math.min(this.#closeByMs, host.monotonicMs() + limits.closeDeadlineMs)
  }

  /**
   * Closes the connection if its login has expired, its requests are answered, and the client is not logging in again. A
   * renewal that has begun gets as much time as a first login, because kafkajs fails a send if it is interrupted.
   */
  #endExpiredLogin(nowMs: number): void {
    const { remainingMs, isNegotiating } = this.#login
    if (remainingMs > 0 || !this.#pipeline.isIdle) return
    const isOverdue = -remainingMs >= this.#context.limits.connectDeadlineMs
    if (isOverdue || this.#pipeline.isThrottled) this.close(this.#login.expiry)
    else if (!isNegotiating && nowMs - this.#activeMs >= renewalMs)
      this.close({ reason: 'idle', text: this.#login.expiry.text })
  }

  /** Keeps the time for which a request waits for its user's rate from counting against the client. */
  #postponeDeadlines(nowMs: number): void {
    this.#activeMs = nowMs
    if (this.#state === 'hung-up') this.#closeByMs = nowMs + this.#context.limits.frameDeadlineMs
  }

  #missedDeadline(nowMs: number): CloseCause['reason'] | undefined {
    const { limits, unsentBytes } = this.#context
    const isConnecting = this.#lacksLogin || this.#state === 'upgrading'
    if (isConnecting && nowMs - this.#acceptedMs >= limits.connectDeadlineMs)
      return 'connect-timeout'
    if (this.#pipeline.isFrameLate(nowMs)) return 'frame-timeout'
    const quietMs = nowMs - this.#activeMs
    // Some consumers stop reading while they process records. They are closed only if response memory runs out.
    const holdsScarceMemory = this.#unsentBytes > 0 && unsentBytes >= limits.responseBytesMax
    if (holdsScarceMemory && quietMs >= limits.writeDeadlineMs) return 'slow-consumer'
    return this.#pipeline.isIdle && quietMs >= limits.idleMs ? 'idle' : undefined
  }

  /** Starts TLS if the first byte is that of a TLS handshake. No frame of an allowed length begins with that byte. */
  #chooseTransport(firstByte: number | undefined): void {
    const { certificate, guard } = this.#context
    if (firstByte === tlsHandshakeByte && this.#link.startTls && certificate() !== undefined) {
      this.#state = 'upgrading'
      this.#upgrade = new TlsUpgrade(this.#context, this.#link, {
        secured: ({ version, clientCertificate }) => {
          this.#login.certificate = clientCertificate
          this.#tlsVersion = version
          this.#upgrade?.cancel()
          if (this.#state === 'upgrading') this.#state = 'open'
        },
        failed: (reason) => this.drop({ reason, text: 'the node refused the TLS handshake' }),
      })
    } else if (guard.current.isStrict)
      this.drop({
        reason: 'tls-required',
        text: "set the client's security.protocol to SASL_SSL or SSL",
      })
    else this.#state = 'open'
  }

  /**
   * Schedules the next requests, or continues closing if there are none. Requests start in a later turn of the event
   * loop, because this method may be called from inside an actor.
   */
  #proceed(): void {
    if (this.#pipeline.hasInput) {
      if (!this.#isStarting) this.#context.host.nextTurn(() => this.#takeTurn())
      this.#isStarting = true
    } else if (this.#state === 'hung-up') this.#destroy()
    else if (this.#state === 'closing' && this.#pipeline.isIdle) {
      this.#state = 'flushing'
      this.#limitClosing()
      this.#link.end()
    }
  }

  /** Starts requests as soon as the client's share of the event loop's time allows. */
  #takeTurn(): void {
    this.#isStarting = true
    // Before the login, all connections of an address use one time share, so opening more of them gains no time.
    const payer: Payer = this.#lacksLogin
      ? { login: undefined, door: 'kafka', peer: sourceOf(this.#link.peer) }
      : this.#caller
    this.#context.shares.run(payer, () => this.#attempt(() => this.#startRequests()))
  }

  #startRequests(): void {
    while (this.#pipeline.startNext()) {
      if (!this.#context.shares.isSpent) continue
      this.#takeTurn()
      return
    }
    this.#isStarting = false
    this.#adjustFlow()
    if (!this.#pipeline.hasInput) this.#proceed()
  }

  #adjustFlow(): void {
    if (this.#isPaused === this.#pipeline.input.isFull) return
    this.#isPaused = !this.#isPaused
    if (this.#isPaused) this.#link.pause()
    else this.#link.resume()
  }

  #serve(frame: Chunks, done: (reply: FrameReply) => void): void {
    const { host, taskHost } = this.#context
    if (this.#state === 'hung-up' && !this.#requests.isProduce(frame)) {
      done({})
      return
    }
    this.#heardMs = host.monotonicMs()
    this.#traffic.messagesIn += 1
    this.#traffic.bytesIn += frame.byteLength
    const failed = (error: unknown): void => {
      this.#fail(error)
      done({})
    }
    runTask({ host: taskHost, failed }, this.#requests.serve(frame), (reply) => {
      this.#activeMs = host.monotonicMs()
      const refusal = this.#leaveStrangers()
      if (refusal !== undefined) this.drop(refusal)
      done(reply)
    })
  }

  /** Counts the connection as a client's once it has logged in. Returns the reason to close it if there are too many. */
  #leaveStrangers(): CloseCause | undefined {
    const { strangers, isOverfull } = this.#context
    if (this.#lacksLogin || !strangers.has(this.#displace)) return undefined
    strangers.delete(this.#displace)
    return isOverfull() ? { reason: 'connections-full' } : undefined
  }

  #send(frame: Chunks): void {
    const { limits, unsentBytes } = this.#context
    if (this.#caller.closed) return
    this.#traffic.messagesOut += 1
    this.#traffic.bytesOut += frame.byteLength
    if (unsentBytes >= limits.responseBytesMax && frame.byteLength > limits.backlogBytesMax)
      this.drop({ reason: 'responses-full' })
    else this.#link.write(frame)
    if (frame.byteLength > limits.smallFrameBytes) this.#largeResponse = frame
    this.#countUnsent()
  }

  #countUnsent(): void {
    const isLinked = this.#state !== 'hung-up' && this.#state !== 'closed'
    const bytes = isLinked ? this.#link.backlogBytes : 0
    this.#context.unsentBytes += bytes - this.#unsentBytes
    this.#unsentBytes = bytes
  }

  #destroy(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.#link.destroy()
    this.#upgrade?.cancel()
    this.#context.strangers.delete(this.#displace)
    this.#login.end()
    this.#pipeline.abandon()
    this.#countUnsent()
    this.#gone()
    // `close` calls listeners that must not run inside an actor, and an actor may have called this method.
    this.#context.host.nextTurn(() => this.#caller.close())
  }

  #log(cause: CloseCause): void {
    const { clientId, skipsAcks } = this.#requests
    const from = this.#link.peer
    this.#context.logClosed(cause, { from, clientId })
    if (!skipsAcks || !this.#pipeline.isThrottled) return
    this.#context.requestCounts.add('Produce', kafkaErrors.THROTTLING_QUOTA_EXCEEDED)
    this.#context.log.warn('door.throttled-dropped', { user: this.#caller.login?.user, from })
  }

  #attempt(run: () => void): void {
    try {
      run()
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Closes the connection after an unexpected exception, which leaves its state unreliable. */
  #fail(error: unknown): void {
    this.#destroy()
    this.#context.log.error('door.connection-failed', { from: this.#link.peer, error })
  }
}
