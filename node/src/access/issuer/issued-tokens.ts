// Decides which of the issuer's tokens is checked next, and remembers the valid ones, because an HTTP client sends its
// token with every request. Addresses are served in turn, so a stranger's tokens cannot keep other clients out. A token
// with an unknown key is refused only after a fetch that began later than its check, because the key may be new.

import { hash } from 'node:crypto'
import type { Clock } from '@quorate/actors'
import { FairQueue } from '../../scheduling/fair-queue.ts'
import {
  type TokenResult,
  type TokenVerifier,
  tokenLengthMax,
  type VerifiedToken,
} from '../external-identity.ts'
import type { IssuerKeys, KeySet } from './issuer-keys.ts'

/** Signatures are verified in the thread pool, which must keep room for the disk's work. */
const runningMax = 2
export const queuedMax = 1024
export const waitingForKeysMax = 256
/** The total length of the tokens whose claims are remembered. It is enough for about 4,000 usual tokens. */
export const rememberedLengthMax: number = 4 * 1024 * 1024

export const expiredToken = { refused: 'the token has expired' } as const
const unknownKey = { refused: 'the token is not signed with a key of the issuer' } as const

/** With `unknown-key`, the token claims to be from the issuer, but none of the given keys is the one that it names. */
export type TokenCheck = Exclude<TokenResult, 'unchecked'> | 'unknown-key'

export interface IssuedTokensOptions {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly keys: IssuerKeys
  /** Checks a token's signature and claims. It must call `done` once, after it has returned. */
  check(token: string, keys: KeySet | undefined, done: (result: TokenCheck) => void): void
}

interface Pending {
  readonly token: string
  readonly digest: string
  readonly source: string
  readonly done: (result: TokenResult) => void
  /** The number of the first fetch that begins after the token has arrived. */
  readonly laterFetch: number
}

export class IssuedTokens implements TokenVerifier {
  readonly #options: IssuedTokensOptions
  readonly #queued = new FairQueue<Pending>(queuedMax)
  /** Invariant: the key of each of these tokens is not in `#keys`. */
  readonly #waitingForKeys = new FairQueue<Pending>(waitingForKeysMax)
  #running = 0
  /** The tokens that are valid with `#keys`, by their hash and oldest first. */
  readonly #remembered = new Map<string, { verified: VerifiedToken; length: number }>()
  #rememberedLength = 0
  #keys: KeySet | undefined
  /** The number of the last fetch that has succeeded. */
  #lastFetch = 0

  constructor(options: IssuedTokensOptions) {
    this.#options = options
    this.#keys = options.keys.current
    options.keys.onFetched(() => this.#fetched())
  }

  verify(token: string, source: string, done: (result: TokenResult) => void): void {
    if (token.length > tokenLengthMax) {
      done({ refused: `the token is longer than ${tokenLengthMax} characters` })
      return
    }
    const digest = hash('sha256', token, 'base64')
    const known = this.#remembered.get(digest)
    if (known !== undefined) done(this.#unlessExpired(known.verified))
    else {
      const laterFetch = this.#options.keys.startedFetches + 1
      this.#queue({ token, digest, source, done, laterFetch })
    }
  }

  #queue(pending: Pending): void {
    this.#queued.add(pending.source, pending)?.done('unchecked')
    this.#serve()
  }

  #serve(): void {
    while (this.#running < runningMax) {
      const pending = this.#queued.take()
      if (pending === undefined) return
      const known = this.#remembered.get(pending.digest)
      if (known === undefined) this.#check(pending)
      else pending.done(this.#unlessExpired(known.verified))
    }
  }

  #check(pending: Pending): void {
    const keys = this.#keys
    this.#running += 1
    this.#options.check(pending.token, keys, (result) => {
      this.#running -= 1
      if (keys !== this.#keys) this.#queue(pending)
      else if (result === 'unknown-key') this.#waitForKeys(pending)
      else if ('refused' in result) pending.done(result)
      else {
        const answer = this.#unlessExpired(result)
        if (answer === result) this.#remember(pending, result)
        pending.done(answer)
      }
      this.#serve()
    })
  }

  #waitForKeys(pending: Pending): void {
    const { keys } = this.#options
    if (this.#lastFetch >= pending.laterFetch) {
      pending.done(unknownKey)
      return
    }
    keys.hurry()
    if (keys.isFailing) pending.done('unchecked')
    else this.#waitingForKeys.add(pending.source, pending)?.done('unchecked')
  }

  #fetched(): void {
    const { keys } = this.#options
    if (!keys.isFailing) this.#lastFetch = keys.startedFetches
    const isChanged = keys.current !== this.#keys
    if (isChanged) {
      this.#keys = keys.current
      this.#remembered.clear()
      this.#rememberedLength = 0
    }
    const waiting = Array.from({ length: this.#waitingForKeys.size }, () =>
      this.#waitingForKeys.take(),
    ).filter((pending) => pending !== undefined)
    for (const pending of waiting) {
      if (isChanged) this.#queue(pending)
      else this.#waitForKeys(pending)
    }
  }

  #remember({ digest, token: { length } }: Pending, verified: VerifiedToken): void {
    if (this.#remembered.has(digest)) return
    this.#remembered.set(digest, { verified, length })
    this.#rememberedLength += length
    for (const [oldest, entry] of this.#remembered) {
      if (this.#rememberedLength <= rememberedLengthMax) return
      this.#remembered.delete(oldest)
      this.#rememberedLength -= entry.length
    }
  }

  #unlessExpired(verified: VerifiedToken): TokenResult {
    return verified.expiresMs > this.#options.clock.wallMs() ? verified : expiredToken
  }
}
