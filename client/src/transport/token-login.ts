// The login of one link with a token that is renewed. It waits for the first token, and sends a further CONNECT for each
// later one, so that the connection and the sessions on it outlast every single token.
import type { Host, TimerHandle } from '@quorate/actors'
import { apiSubject } from '@quorate/protocol'
import { Mismatch, operations, readJson } from '@quorate/protocol/private'
import { BlockedLogin, type Info, type RenewedLogin } from './handshake.ts'
import type { Link } from './link.ts'
import type { LoginToken } from './token.ts'
import type { TokenFollower } from './token-renewal.ts'

/** How long a link waits for its first token. A node closes a connection that has not logged in after 5 seconds. */
const firstTokenMs = 4_000
const clockTimeoutMs = 10_000

export interface TokenLoginLink extends Pick<Link, 'request'> {
  /** Sends a CONNECT with these fields. */
  connect(fields: Info): void
  fail(error: Error): void
}

export class TokenLogin implements TokenFollower {
  readonly #login: RenewedLogin
  readonly #host: Host
  readonly #link: TokenLoginLink
  /** The token of the latest CONNECT. */
  #sent: LoginToken | undefined
  #newest: LoginToken | undefined
  /** True once the link is open, if its node takes a further CONNECT. */
  #canRenew = false
  #timer: TimerHandle | undefined

  constructor(login: RenewedLogin, host: Host, link: TokenLoginLink) {
    this.#login = login
    this.#host = host
    this.#link = link
  }

  /** Sends the first CONNECT as soon as there is a token, possibly before it returns. */
  start(): void {
    this.#timer = this.#host.setTimer(() => this.giveUp(), firstTokenMs)
    this.#login.tokens.follow(this)
  }

  /** Ends the wait for the first token. The call of the source goes on, and the next link may get its result. */
  giveUp(): void {
    this.failed(new Error(`${this.#login.tokens.name} has not returned yet`))
  }

  offered(token: LoginToken): void {
    this.#stopTimer()
    this.#newest = token
    if (this.#sent === undefined) this.#send(token)
    else this.#renew()
  }

  failed(error: Error): void {
    this.stop()
    this.#link.fail(new BlockedLogin(error.message, { cause: error.cause }))
  }

  /** Called when the link has opened, with the node's latest INFO. */
  opened(info: Info): void {
    this.#canRenew = info['quorate_relogin'] === true
    this.#readClock()
    this.#renew()
  }

  /**
   * Called when the node has refused the token or has ended its login. Returns what the user should check, or an error
   * if the client only has to wait for the next token. A refusal would be final, and end a backup or a consumer.
   */
  refused(): BlockedLogin | string | undefined {
    const [{ tokens }, sent] = [this.#login, this.#sent]
    if (sent === undefined) return undefined
    tokens.refused(sent)
    if (!tokens.isOverdue(sent)) return sent.refusalAdvice(tokens.nowMs())
    return new BlockedLogin(`the token has expired, and ${tokens.name} has no newer one yet`)
  }

  stop(): void {
    this.#stopTimer()
    this.#login.tokens.leave(this)
  }

  /** A login that never expires is left as it is, and so is one that the new token would not extend. */
  #renew(): void {
    const [sent, newest] = [this.#sent, this.#newest]
    if (!this.#canRenew || sent === undefined || newest === undefined) return
    if (newest.expiresMs <= sent.expiresMs || newest.expiresMs === Number.POSITIVE_INFINITY) return
    this.#send(newest)
    this.#readClock()
  }

  #send(token: LoginToken): void {
    this.#sent = token
    this.#link.connect(token.fields(this.#login.user))
  }

  /** The nodes' clocks decide when a token expires. If the request fails, the previous estimate stays in use. */
  #readClock(): void {
    if (this.#sent?.expiresMs === Number.POSITIVE_INFINITY) return
    const body = new TextEncoder().encode('{}')
    this.#link.request(apiSubject('clock'), body, clockTimeoutMs, (_failure, reply) => {
      const clock = readJson(operations.clock.reply, new TextDecoder().decode(reply?.payload))
      if (!(clock instanceof Mismatch)) this.#login.tokens.setClusterTime(clock.nowMs)
    })
  }

  #stopTimer(): void {
    if (this.#timer !== undefined) this.#host.clearTimer(this.#timer)
    this.#timer = undefined
  }
}
