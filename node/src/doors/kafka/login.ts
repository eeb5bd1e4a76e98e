// The login of one Kafka connection, with SASL or with a client certificate. `Logins` checks, throttles and audits the
// credentials.
//
// After version 1 of SaslHandshake, the client sends its SASL messages in SaslAuthenticate requests. After version 0,
// which older releases of kafka-python and sarama use by default, each message is a frame of its own. A login that
// expires can be renewed by another SASL exchange on the same connection (KIP-368).

import type { Authentication, Credentials, LoginResult } from '../../access/logins.ts'
import type { ScramChallenge } from '../../access/scram.ts'
import type { ConnectedCaller } from '../../api/caller.ts'
import type { ClientCertificate } from '../../api/client-certificate.ts'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { CloseCause, KafkaDoorContext } from './door-context.ts'
import { bearerCredentials, bearerFailure, plainCredentials } from './sasl.ts'
import type { ApiName, KafkaResponse } from './wire/messages.ts'

const mechanisms = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const
type Mechanism = (typeof mechanisms)[number]

interface Negotiation {
  readonly mechanism: Mechanism
  readonly hasBareTokens: boolean
  challenge?: ScramChallenge | undefined
}

/** The SASL token to send to the client, or the reason why the login has failed. */
type TokenOutcome = Uint8Array | CloseCause

type LoginContext = Pick<KafkaDoorContext, 'logins' | 'quotas'>

/** Clients give the lifetime to timers, which overflow above this value. */
const sessionLifetimeMsMax = 0x7fffffff

export class KafkaLogin {
  /** True once the client may send any request. On a cluster that is not locked, it may be anonymous. */
  isAdmitted = false
  /** Invariant: once the client is admitted, the user of this login never changes. */
  authentication: Authentication | undefined
  /** The certificate of the TLS handshake. It is used only if the client sends a request without having used SASL. */
  certificate: ClientCertificate | undefined
  readonly #context: LoginContext
  readonly #caller: ConnectedCaller
  readonly #close: (cause: CloseCause) => void
  /** The state of the SASL exchange, from the handshake until the login has succeeded. */
  #negotiation: Negotiation | undefined
  /** The mechanism of the first login, which a renewal must use too. */
  #mechanism: Mechanism | undefined
  /** Set once OAUTHBEARER has refused a token. Whatever the client sends next ends the connection. */
  #refusal: CloseCause | undefined
  #leaveQuota: (() => void) | undefined

  /** `close` is called if the user's limit of connections is lowered, and this connection is one too many. */
  constructor(context: LoginContext, caller: ConnectedCaller, close: (cause: CloseCause) => void) {
    this.#context = context
    this.#caller = caller
    this.#close = close
  }

  get isNegotiating(): boolean {
    return this.#negotiation !== undefined
  }

  get expectsBareToken(): boolean {
    return this.#negotiation?.hasBareTokens === true
  }

  /** The time until the login expires. It is 0 or less afterwards, and `Infinity` for a login that never does. */
  get remainingMs(): number {
    return this.authentication ? this.#context.logins.remainingMs(this.authentication) : Infinity
  }

  /** The value for the latest SaslAuthenticate response. It is 0 during the exchange, and if the login never expires. */
  get sessionLifetimeMs(): number {
    const { remainingMs } = this
    if (this.isNegotiating || remainingMs === Infinity) return 0
    return Math.max(1, Math.min(Math.floor(remainingMs), sessionLifetimeMsMax))
  }

  /** Answers SaslHandshake. Once the client is admitted, it may only renew a login that expires. */
  handshake(name: string, version: number): KafkaResponse<'SaslHandshake'> {
    const isRenewal = this.remainingMs !== Infinity && name === this.#mechanism && version > 0
    if (this.isNegotiating || (this.isAdmitted && !isRenewal))
      return { errorCode: kafkaErrors.ILLEGAL_SASL_STATE, mechanisms }
    const mechanism = mechanisms.find((each) => each === name)
    if (mechanism === undefined)
      return { errorCode: kafkaErrors.UNSUPPORTED_SASL_MECHANISM, mechanisms }
    this.#negotiation = { mechanism, hasBareTokens: version === 0 }
    return { errorCode: kafkaErrors.NONE, mechanisms }
  }

  /** Takes the client's next token. After a failure, the connection must be closed. */
  *receive(token: Uint8Array): Task<TokenOutcome> {
    const negotiation = this.#negotiation
    if (negotiation === undefined)
      return { reason: 'protocol-error', text: 'SaslAuthenticate must follow SaslHandshake' }
    if (this.#refusal !== undefined) return this.#refusal
    const text = Buffer.from(token).toString()
    if (negotiation.mechanism === 'OAUTHBEARER') return yield* this.#bearer(text)
    if (negotiation.mechanism !== 'PLAIN') return this.#scram(negotiation, text)
    const result = yield* this.#check(plainCredentials(text))
    return this.#admit(result, 'the user name or password is wrong') ?? new Uint8Array()
  }

  /**
   * Returns the reason to disconnect a client that sends `api`, or undefined if the request may be served. A client that
   * has skipped SASL is logged in by its certificate here, or admitted anonymously. Requests are also served during a
   * renewal, because kafkajs sends them between its SASL messages.
   */
  admitRequest(api: ApiName): CloseCause | undefined {
    if (api === 'SaslHandshake' || api === 'SaslAuthenticate') return undefined
    if (this.#refusal !== undefined) return this.#refusal
    if (!this.isAdmitted) return api === 'ApiVersions' ? undefined : this.#admitWithoutSasl(api)
    return this.remainingMs > 0 ? undefined : this.expiry
  }

  /** Logs a client in by its certificate if it has one and has skipped SASL. Returns the reason to disconnect, if any. */
  admitByCertificate(): CloseCause | undefined {
    const isDue = !this.isAdmitted && !this.isNegotiating && this.certificate !== undefined
    return isDue ? this.#admitWithoutSasl('a request') : undefined
  }

  /** The cause for closing a connection whose login has expired. */
  get expiry(): CloseCause {
    const text = `the token of the user ${this.#caller.login?.user} has expired, and the client has not logged in again`
    return { reason: 'login-expired', text }
  }

  /** Stops counting the connection for its user. */
  end(): void {
    this.#leaveQuota?.()
  }

  #admitWithoutSasl(api: string): CloseCause | undefined {
    const { door, peer } = this.#caller
    const certificate = this.isNegotiating ? undefined : this.certificate
    let result: LoginResult = 'unchecked'
    // Without credentials, `authenticate` gives its result before it returns.
    this.#context.logins.authenticate(undefined, { door, peer, certificate }, (given) => {
      result = given
    })
    const refusal = certificate
      ? certificateRefusal(certificate)
      : `the client sent ${api} without a login; set its security.protocol to SASL_SSL or SASL_PLAINTEXT, or give it a certificate`
    return this.#admit(result, refusal)
  }

  *#bearer(text: string): Task<TokenOutcome> {
    const sent = bearerCredentials(text)
    const result = yield* this.#check(sent && { token: sent.token })
    if (typeof result !== 'string' && sent?.actingAs !== undefined) {
      const { user, subject } = result.login
      const text = "the authorization id is neither the token's subject nor the name of its user"
      if (![user, subject].includes(sent.actingAs)) return { reason: 'login-refused', text }
    }
    if (result !== 'refused' || sent === undefined)
      return this.#admit(result, 'the OAUTHBEARER message is not valid') ?? new Uint8Array()
    // RFC 7628 reports a refused token in a challenge. The login fails when the client has acknowledged that.
    this.#refusal = {
      reason: 'login-refused',
      text: "the token is not valid or matches no user; the node's audit log names the cause",
    }
    return Buffer.from(bearerFailure)
  }

  #scram(negotiation: Negotiation, text: string): TokenOutcome {
    const { logins } = this.#context
    const { mechanism, challenge } = negotiation
    if (challenge !== undefined) {
      const { result, serverFinal } = logins.finishScram(challenge, text, this.#caller)
      const refusal =
        'the user name or password is wrong; a token needs the mechanism PLAIN or OAUTHBEARER'
      return this.#admit(result, refusal) ?? Buffer.from(serverFinal)
    }
    const hash = mechanism === 'SCRAM-SHA-256' ? 'sha256' : 'sha512'
    negotiation.challenge = logins.beginScram(hash, text, this.#caller)
    if (negotiation.challenge !== undefined) return Buffer.from(negotiation.challenge.serverFirst)
    return { reason: 'login-refused', text: 'the first SCRAM message is not valid' }
  }

  /** Verifies the credentials. If the connection closes first, the check is cancelled and this task never returns. */
  *#check(credentials: Credentials | undefined): Task<LoginResult> {
    let stopWatching = (): void => {}
    const result = yield* waitFor<LoginResult>((resume) => {
      const cancel = this.#context.logins.authenticate(credentials, this.#caller, resume)
      stopWatching = this.#caller.whenClosed(cancel)
    })
    stopWatching()
    return result
  }

  /** Admits the client if the result allows that, and otherwise returns why the connection must be closed. */
  #admit(result: LoginResult, refusal: string): CloseCause | undefined {
    if (result === 'refused') return { reason: 'login-refused', text: refusal }
    if (this.isAdmitted) return this.#renew(result)
    if (result === 'unchecked') return { reason: 'login-unjudged' }
    if (result !== 'anonymous') {
      const evict = (): void => this.#close(this.#tooMany(result))
      this.#leaveQuota = this.#context.quotas.connect(result, evict)
      if (this.#leaveQuota === undefined) return this.#tooMany(result)
      this.#adopt(result)
    }
    this.#mechanism = this.#negotiation?.mechanism
    this.#negotiation = undefined
    this.isAdmitted = true
    return undefined
  }

  /**
   * Replaces the login by a new one of the same user. If the node cannot judge the new token now, the old login stays.
   * The client is told how long that lasts, and tries again before then.
   */
  #renew(result: Exclude<LoginResult, 'refused'>): CloseCause | undefined {
    const user = this.#caller.login?.user
    if (result === 'anonymous') {
      const text = `the new token of the user ${user} is not valid; the node's audit log names the cause`
      return { reason: 'login-expired', text }
    }
    if (result === 'unchecked') {
      if (this.remainingMs <= 0) return { reason: 'login-unjudged' }
    } else if (result.login.user === user) this.#adopt(result)
    else {
      const text = `a connection of the user ${user} cannot log in again as ${result.login.user}`
      return { reason: 'login-refused', text }
    }
    this.#negotiation = undefined
    return undefined
  }

  #adopt(authentication: Authentication): void {
    this.authentication = authentication
    this.#caller.login = authentication.login
  }

  #tooMany(authentication: Authentication): CloseCause {
    const limit = this.#context.quotas.limitOf(authentication, 'maxConnections')
    const text = `the user ${authentication.login.user} has reached its --max-connections of ${limit} on this node`
    return { reason: 'user-connections-full', text }
  }
}

function certificateRefusal({ problem, uris, dnsNames, subjects }: ClientCertificate): string {
  if (problem !== undefined) return `the client's certificate is refused: ${problem}`
  const names = [...uris, ...dnsNames, ...subjects.slice(0, 1)].join('; ')
  return `no user has a name of the client's certificate: ${names}`
}
