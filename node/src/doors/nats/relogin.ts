// Extends the login of a connection that has logged in with a token of the issuer. The client sends its new token in a
// further CONNECT. The connection is served under the old login while the token is checked, and only the answers to its
// PINGs wait, so that the client can take a PONG as the confirmation.

import { isWebToken } from '../../access/external-identity.ts'
import type { Authentication, LoginResult, Logins, Origin } from '../../access/logins.ts'
import { credentialsOf } from './connect-options.ts'
import type { ConnectFields } from './entrance.ts'

export interface ReloginEvents {
  extended(authentication: Authentication): void
  /** The token is not valid for the connection's user. `isRefused` is false if the cluster is not locked. */
  failed(isRefused: boolean): void
  /** Answers one PING. */
  pong(): void
  /** Calls `run`, and closes the connection if it throws. */
  attempt(run: () => void): void
}

/** Further PINGs are answered at once. */
const heldPingsMax = 16

/** Returns the issuer's token in a CONNECT, or undefined if it has none. */
export function issuedTokenOf(sent: ConnectFields): string | undefined {
  const credentials = credentialsOf(sent, '')
  if (credentials === undefined || 'nkey' in credentials) return undefined
  const secret = 'token' in credentials ? credentials.token : credentials.password
  return isWebToken(secret) ? secret : undefined
}

export class Relogin {
  readonly #logins: Logins
  readonly #user: string
  readonly #origin: Origin
  readonly #events: ReloginEvents
  /** The newest token, until it has been judged. */
  #token: string | undefined
  /** It is set exactly while a token is being checked. Only one is checked at a time. */
  #check: { cancel?: () => void } | undefined
  #heldPings = 0

  constructor(logins: Logins, user: string, origin: Origin, events: ReloginEvents) {
    this.#logins = logins
    this.#user = user
    this.#origin = origin
    this.#events = events
  }

  present(token: string): void {
    this.#token = token
    this.retry()
  }

  /** Checks a token that the node could not judge before, for example because the issuer was down. */
  retry(): void {
    const token = this.#token
    if (token === undefined || this.#check !== undefined) return
    const check: { cancel?: () => void } = {}
    this.#check = check
    // The name selects the connection's user if the token matches several.
    const credentials = { user: this.#user, password: token }
    check.cancel = this.#logins.authenticate(credentials, this.#origin, (result) =>
      this.#events.attempt(() => this.#conclude(token, result)),
    )
  }

  /** Returns true if the PING will be answered when the check has ended. */
  holdsPing(): boolean {
    if (this.#check === undefined || this.#heldPings >= heldPingsMax) return false
    this.#heldPings += 1
    return true
  }

  cancel(): void {
    this.#token = undefined
    this.#check?.cancel?.()
  }

  #conclude(token: string, result: LoginResult): void {
    this.#check = undefined
    if (result === 'refused' || result === 'anonymous') {
      this.#events.failed(result === 'refused')
      return
    }
    if (result !== 'unchecked') this.#events.extended(result)
    if (this.#token !== token) this.retry()
    else if (result !== 'unchecked') this.#token = undefined
    for (; this.#check === undefined && this.#heldPings > 0; this.#heldPings -= 1)
      this.#events.pong()
  }
}
