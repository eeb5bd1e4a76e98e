// Keeps one current token for all links of a client. It asks its source for a new token when half of the old one's time
// has passed, and offers that to the links, which log in again. It has a timer only while a link follows it, so it
// never keeps a process alive. It does no IO, so it runs in the simulator.
import type { Host, TimerHandle } from '@quorate/actors'
import type { ErrorCode } from '@quorate/protocol'
import { durationText } from '@quorate/protocol/private'
import { LoginToken } from './token.ts'

export interface TokenRenewalOptions {
  readonly host: Host
  /** Names the source in messages, such as "the token function". */
  readonly name: string
  /** Calls `done` with a token or an error, possibly before it returns. It may also never call it. */
  readonly source: (done: (result: string | Error) => void) => void
  /** True if the source only reads a file. It is then also asked for each new link. */
  readonly isFile?: boolean
  readonly warn?: ((code: ErrorCode, text: string) => void) | undefined
}

/** A link that logs in with the current token. */
export interface TokenFollower {
  /** Called with the token for the first login, and later with each token that replaces it. */
  offered(token: LoginToken): void
  /** Called instead of the first `offered` if there is no token to try. */
  failed(error: Error): void
}

const tokenLimits = {
  /** A call of the source counts as failed after this time. If it still returns a newer token, that is used. */
  callMs: 10_000,
  /** The first and the longest pause between calls that bring no better token. The pause doubles each time. */
  pauseMs: [500, 10_000],
  /** The pause shrinks to this as the token's expiry nears, so that a late replacement still arrives in time. */
  pauseMinMs: 100,
  warningMs: 60_000,
  /** A node's clock may be this far ahead of the client's estimate. */
  clockErrorMs: 5_000,
} as const

export class TokenRenewal {
  readonly name: string
  readonly #options: TokenRenewalOptions
  readonly #host: Host
  /** The links that have been offered a token. */
  readonly #followers = new Set<TokenFollower>()
  /** The links that wait for their first token. Invariant: it is empty unless a call is in progress. */
  readonly #waiting = new Set<TokenFollower>()
  #token: LoginToken | undefined
  /** The monotonic time at which `#token` arrived. */
  #receivedMs = 0
  /** True if a node has refused `#token` since the source last answered. */
  #isRefused = false
  /** Why the latest call brought no token. */
  #failure: Error | undefined
  #call: { readonly startedMs: number } | undefined
  /** What to add to the monotonic clock to get the cluster's time, once a node has reported it. */
  #offsetMs: number | undefined
  #pauseMs: number = tokenLimits.pauseMs[0]
  #pausedUntilMs = Number.NEGATIVE_INFINITY
  #warnedMs = Number.NEGATIVE_INFINITY
  #timer: TimerHandle | undefined

  constructor(options: TokenRenewalOptions) {
    this.name = options.name
    this.#options = options
    this.#host = options.host
  }

  /** Offers tokens to a link until `leave` is called, possibly before it returns. */
  follow(follower: TokenFollower): void {
    const isDoubted = this.#isRefused || this.#remainingMs(this.#token) <= 0
    const mayCall = this.#call !== undefined || this.#host.monotonicMs() >= this.#pausedUntilMs
    if (this.#options.isFile || (isDoubted && mayCall)) {
      this.#waiting.add(follower)
      if (this.#call === undefined) this.#callSource()
    } else this.#answer(follower)
    this.#schedule()
  }

  leave(follower: TokenFollower): void {
    this.#followers.delete(follower)
    this.#waiting.delete(follower)
    this.#schedule()
  }

  /** Makes the next link ask the source, because a node has refused this token or has ended its login. */
  refused(token: LoginToken): void {
    if (token === this.#token) this.#isRefused = true
  }

  /** Sets the time by which tokens expire. Until then this machine's wall clock is used, which may be wrong. */
  setClusterTime(nowMs: number): void {
    this.#offsetMs = nowMs - this.#host.monotonicMs()
    this.#schedule()
  }

  /** Returns true if a client that has logged in before is only late with the successor of this token. */
  isOverdue({ expiresMs }: LoginToken): boolean {
    return this.#offsetMs !== undefined && expiresMs <= this.nowMs() + tokenLimits.clockErrorMs
  }

  /** Returns the best estimate of the time at the nodes. */
  nowMs(): number {
    const monotonicMs = this.#host.monotonicMs()
    if (this.#offsetMs !== undefined) return monotonicMs + this.#offsetMs
    // The token was issued before it arrived, however far behind this machine's clock is.
    const issuedMs = this.#token?.issuedMs ?? Number.NEGATIVE_INFINITY
    return Math.max(this.#host.wallMs(), issuedMs + monotonicMs - this.#receivedMs)
  }

  #remainingMs(token: LoginToken | undefined): number {
    return token === undefined ? 0 : token.expiresMs - this.nowMs()
  }

  /** Gives a link its first token. An expired one is tried too if the source has just returned it, so that the node decides. */
  #answer(follower: TokenFollower): void {
    const token = this.#token
    if (this.#failure !== undefined && this.#remainingMs(token) <= 0) follower.failed(this.#failure)
    else if (token !== undefined) {
      this.#followers.add(follower)
      follower.offered(token)
    }
  }

  #schedule(): void {
    if (this.#timer !== undefined) this.#host.clearTimer(this.#timer)
    this.#timer = undefined
    if (this.#followers.size + this.#waiting.size === 0) return
    const delayMs = this.#dueMs() - this.#host.monotonicMs()
    if (delayMs === Number.POSITIVE_INFINITY) return
    this.#timer = this.#host.setTimer(() => this.#tick(), Math.max(Math.ceil(delayMs), 1))
  }

  /** Returns the monotonic time at which the call in progress times out, or at which the next call is due. */
  #dueMs(): number {
    if (this.#call !== undefined) return this.#call.startedMs + tokenLimits.callMs
    const expiresMs = this.#host.monotonicMs() + this.#remainingMs(this.#token)
    return Math.max((this.#receivedMs + expiresMs) / 2, this.#pausedUntilMs)
  }

  #tick(): void {
    this.#timer = undefined
    // A host fires a timer of many days early.
    if (this.#host.monotonicMs() < this.#dueMs()) this.#schedule()
    else if (this.#call === undefined) this.#callSource()
    else {
      const problem = `${this.name} has not returned within ${durationText(tokenLimits.callMs)}`
      this.#concludeCall(new Error(problem))
    }
  }

  #callSource(): void {
    const call = { startedMs: this.#host.monotonicMs() }
    this.#call = call
    this.#schedule()
    this.#options.source((result) => {
      const outcome = typeof result === 'string' ? new LoginToken(result) : result
      const newestMs = this.#token?.expiresMs ?? Number.NEGATIVE_INFINITY
      const isNewer = outcome instanceof LoginToken && outcome.expiresMs > newestMs
      if (this.#call === call || isNewer) this.#concludeCall(outcome)
    })
  }

  #concludeCall(outcome: LoginToken | Error): void {
    const nowMs = this.#host.monotonicMs()
    const isReplaced = outcome instanceof LoginToken && this.#isReplacement(outcome)
    if (isReplaced) {
      this.#token = outcome
      this.#receivedMs = nowMs
    }
    const remainingMs = this.#remainingMs(this.#token)
    // The pause keeps growing while nodes refuse each new token, so that such a client cannot flood the issuer.
    if (isReplaced && remainingMs > 0 && !this.#isRefused) this.#pauseMs = tokenLimits.pauseMs[0]
    const urgentMs = Math.max(remainingMs / 2, tokenLimits.pauseMinMs)
    this.#pausedUntilMs = nowMs + Math.min(this.#pauseMs, remainingMs > 0 ? urgentMs : Infinity)
    this.#pauseMs = Math.min(2 * this.#pauseMs, tokenLimits.pauseMs[1])
    this.#call = undefined
    this.#isRefused = false
    this.#failure = outcome instanceof LoginToken ? undefined : outcome
    if (this.#failure !== undefined && remainingMs > 0) this.#warn(this.#failure)
    if (isReplaced) for (const follower of [...this.#followers]) follower.offered(outcome)
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const follower of waiting) this.#answer(follower)
    this.#schedule()
  }

  /** An expired token never replaces one that is still valid. */
  #isReplacement(token: LoginToken): boolean {
    if (this.#token?.equals(token)) return false
    return this.#remainingMs(token) > 0 || this.#remainingMs(this.#token) <= 0
  }

  #warn({ message }: Error): void {
    const nowMs = this.#host.monotonicMs()
    if (nowMs - this.#warnedMs < tokenLimits.warningMs) return
    this.#warnedMs = nowMs
    const text = `${message}. The client keeps the token that it has, and tries again.`
    this.#options.warn?.('QUORATE_CONNECTION_FAILED', text)
  }
}
