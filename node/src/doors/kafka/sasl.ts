// The login of one Kafka connection, with SASL PLAIN or SCRAM. After version 1 of SaslHandshake, the client sends its
// tokens in SaslAuthenticate requests. After version 0, which older releases of kafka-python and sarama use by default,
// each token is a frame of its own. `Logins` checks, throttles and audits the credentials.

import type { Authentication, Credentials, LoginResult, Logins } from '../../access/logins.ts'
import type { ScramChallenge } from '../../access/scram.ts'
import type { ConnectedCaller } from '../../api/caller.ts'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { CloseCause } from './door-context.ts'
import type { KafkaResponse } from './wire/messages.ts'

const mechanisms = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const

interface Negotiation {
  readonly mechanism: (typeof mechanisms)[number]
  readonly hasBareTokens: boolean
  challenge?: ScramChallenge | undefined
}

/** The SASL token to send to the client, or the reason why the login has failed. */
type TokenOutcome = Uint8Array | CloseCause

export class SaslLogin {
  /** True once the client may send any request. On a cluster that is not locked, it may be anonymous. */
  isAdmitted = false
  authentication: Authentication | undefined
  readonly #logins: Logins
  readonly #caller: ConnectedCaller
  /** The state of the SASL exchange, from the handshake until the login has succeeded. */
  #negotiation: Negotiation | undefined

  constructor(logins: Logins, caller: ConnectedCaller) {
    this.#logins = logins
    this.#caller = caller
  }

  get isNegotiating(): boolean {
    return this.#negotiation !== undefined
  }

  get expectsBareToken(): boolean {
    return this.#negotiation?.hasBareTokens === true
  }

  /** Answers SaslHandshake. It is refused once the client has been admitted, so a connection's user never changes. */
  handshake(name: string, version: number): KafkaResponse<'SaslHandshake'> {
    if (this.isAdmitted || this.#negotiation !== undefined)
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
    const text = Buffer.from(token).toString()
    if (negotiation.mechanism !== 'PLAIN') return this.#scram(negotiation, text)
    const result = yield* this.#check(plainCredentials(text))
    return this.#admit(result, 'the user name or password is wrong') ?? new Uint8Array()
  }

  /**
   * Admits a client that sends `api` without a login. If the node requires one, it returns the reason to disconnect.
   */
  *admitAnonymously(api: string): Task<CloseCause | undefined> {
    const refusal = `the client sent ${api} without a login; set its security.protocol to SASL_SSL or SASL_PLAINTEXT`
    return this.#admit(yield* this.#check(undefined), refusal)
  }

  #scram(negotiation: Negotiation, text: string): TokenOutcome {
    const { mechanism, challenge } = negotiation
    if (challenge !== undefined) {
      const { result, serverFinal } = this.#logins.finishScram(challenge, text, this.#caller)
      const refusal = 'the user name or password is wrong; a token needs the mechanism PLAIN'
      return this.#admit(result, refusal) ?? Buffer.from(serverFinal)
    }
    const hash = mechanism === 'SCRAM-SHA-256' ? 'sha256' : 'sha512'
    negotiation.challenge = this.#logins.beginScram(hash, text, this.#caller)
    if (negotiation.challenge !== undefined) return Buffer.from(negotiation.challenge.serverFirst)
    return { reason: 'login-refused', text: 'the first SCRAM message is not valid' }
  }

  /** Verifies the credentials. If the connection closes first, the check is cancelled and this task never returns. */
  #check(credentials: Credentials | undefined): Task<LoginResult> {
    return waitFor((resume) => {
      this.#caller.whenClosed(this.#logins.authenticate(credentials, this.#caller, resume))
    })
  }

  /** Admits the client if the result allows that, and otherwise returns why the connection must be closed. */
  #admit(result: LoginResult, refusal: string): CloseCause | undefined {
    if (result === 'refused') return { reason: 'login-refused', text: refusal }
    if (result === 'unchecked') return { reason: 'login-unjudged' }
    this.#negotiation = undefined
    this.isAdmitted = true
    this.authentication = result === 'anonymous' ? undefined : result
    this.#caller.login = this.authentication?.login
    return undefined
  }
}

/** Parses a SASL PLAIN token (RFC 4616). Returns undefined if it is malformed, or asks to act as another user. */
function plainCredentials(text: string): Credentials | undefined {
  const [actingAs, user, password, extra] = text.split('\0', 4)
  if (!user || !password || extra !== undefined) return undefined
  return actingAs === '' || actingAs === user ? { user, password } : undefined
}
