// Exchanges the authorization codes and refresh tokens of the console's sign-in for ID tokens. Anybody can send a made-up
// code, so the node asks the issuer one at a time, serves the sources in turn, and slows down after a failure.

import type { Host, TimerHandle } from '@quorate/actors'
import { FairQueue } from '../../scheduling/fair-queue.ts'
import type { TokenResult, TokenVerifier, VerifiedToken } from '../external-identity.ts'

export type SignInGrant =
  | { readonly code: string; readonly codeVerifier: string; readonly redirectUri: string }
  | { readonly refreshToken: string }

/** `refused` may be shown to the person who signs in, and contains no token. */
export type GrantResult =
  | { readonly idToken: VerifiedToken; readonly refreshToken?: string }
  | { readonly refused: string }
  | 'unavailable'

/** What the console's sign-in needs from the issuer. */
export interface SignIn {
  /** The issuer's URL, without a final slash. */
  readonly issuer: string
  readonly clientId: string
  /** Returns where to send the browser, or undefined while the node has no usable discovery document. */
  authorization(): { readonly endpoint: string; readonly scopes: readonly string[] } | undefined
  /**
   * Calls `done` exactly once, within 10 s. The ID token has been verified with `clientId` as its audience, and the
   * caller must check its `nonce`. `source` is the name by which the work is shared fairly.
   */
  redeem(grant: SignInGrant, source: string, done: (result: GrantResult) => void): void
}

/** The answer of the token endpoint, whose ID token has not been verified yet. */
export type Exchanged =
  | { readonly idToken: string; readonly refreshToken?: string }
  | Exclude<GrantResult, { idToken: unknown }>

export interface GrantsOptions {
  readonly host: Pick<Host, 'setTimer' | 'clearTimer'>
  readonly clientId: string
  /** Verifies tokens whose audience is `clientId`. */
  readonly idTokens: TokenVerifier
  /** Asks the token endpoint. It must call `done` once, and within a bounded time. */
  exchange(grant: SignInGrant, done: (result: Exchanged) => void): void
}

const queuedMax = 64
const deadlineMs = 10_000
/** The pauses after a request to the issuer that has succeeded, and after one that has not. */
const pauseMs = { succeeded: 50, failed: 1000 }

interface Redemption {
  readonly grant: SignInGrant
  readonly source: string
  readonly deadline: TimerHandle
  /** It is absent once it has been called. */
  done: ((result: GrantResult) => void) | undefined
}

export class GrantQueue implements Pick<SignIn, 'redeem'> {
  readonly #options: GrantsOptions
  readonly #queued = new FairQueue<Redemption>(queuedMax)
  /** True during a request and the pause after it. */
  #isBusy = false

  constructor(options: GrantsOptions) {
    this.#options = options
  }

  redeem(grant: SignInGrant, source: string, done: (result: GrantResult) => void): void {
    const late = (): void => this.#finish(redemption, 'unavailable')
    const deadline = this.#options.host.setTimer(late, deadlineMs)
    const redemption: Redemption = { grant, source, deadline, done }
    const dropped = this.#queued.add(source, redemption)
    if (dropped !== undefined) this.#finish(dropped, 'unavailable')
    if (!this.#isBusy) this.#serve()
  }

  #serve(): void {
    const { host, idTokens } = this.#options
    const redemption = this.#queued.take()
    this.#isBusy = redemption !== undefined
    if (redemption === undefined) return
    this.#options.exchange(redemption.grant, (answer) => {
      const hasFailed = answer === 'unavailable' || 'refused' in answer
      host.setTimer(() => this.#serve(), hasFailed ? pauseMs.failed : pauseMs.succeeded)
      if (hasFailed) this.#finish(redemption, answer)
      else
        idTokens.verify(answer.idToken, redemption.source, (result) =>
          this.#finish(redemption, this.#resultOf(result, answer.refreshToken)),
        )
    })
  }

  #resultOf(idToken: TokenResult, refreshToken: string | undefined): GrantResult {
    if (idToken === 'unchecked') return 'unavailable'
    if ('refused' in idToken) return idToken
    const { clientId } = this.#options
    if ((idToken.claims['azp'] ?? clientId) !== clientId)
      return { refused: `the ID token was issued to another client than ${clientId}` }
    return { idToken, ...(refreshToken !== undefined && { refreshToken }) }
  }

  #finish(redemption: Redemption, result: GrantResult): void {
    const { done } = redemption
    redemption.done = undefined
    this.#queued.delete(redemption)
    this.#options.host.clearTimer(redemption.deadline)
    done?.(result)
  }
}
