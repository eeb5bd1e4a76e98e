// Reads the claims of a token from an OpenID Connect issuer, which is a JSON Web Token. The client verifies nothing. It
// uses the claims only to renew the token in time, and to explain a refusal.
import { Buffer } from 'node:buffer'
import { Mismatch, readJson, s } from '@quorate/protocol/private'

type Claims = Readonly<Record<string, unknown>>

/** A token of quorate or of an issuer. Its text is private, so that inspecting a client cannot show it. */
export class LoginToken {
  /** The claim `iat`, in milliseconds. It is `-Infinity` if the token has none. */
  readonly issuedMs: number
  /** The claim `exp`, in milliseconds. It is `Infinity` if the token has none. */
  readonly expiresMs: number
  readonly #text: string
  /** The claims, if this is a JSON Web Token. */
  readonly #claims: Claims | undefined

  constructor(text: string) {
    // A token is often read from a file that ends with a line break.
    this.#text = text.trim()
    this.#claims = claimsOf(this.#text)
    this.issuedMs = timeMs(this.#claims?.['iat']) ?? Number.NEGATIVE_INFINITY
    this.expiresMs = timeMs(this.#claims?.['exp']) ?? Number.POSITIVE_INFINITY
  }

  equals(other: LoginToken): boolean {
    return this.#text === other.#text
  }

  /** Returns the fields of CONNECT. An issuer's token can match several users, and `user` then chooses one. */
  fields(user: string | undefined): Claims {
    return { auth_token: this.#text, ...(this.#claims && user !== undefined && { user }) }
  }

  /** Says what to check after a node has refused an issuer's token. `nowMs` is the wall-clock time. */
  refusalAdvice(nowMs: number): string | undefined {
    const claims = this.#claims
    if (claims === undefined) return undefined
    const expiry = new Date(this.expiresMs).toJSON() ?? 'missing'
    const facts = ['iss', 'aud', 'sub'].map((name) => `${name} ${shownClaim(claims[name])}`)
    const advice =
      this.expiresMs <= nowMs
        ? 'It has expired, unless the clock of this machine is wrong'
        : "Compare these claims with the node's --oidc-issuer and --oidc-audience, and with `quorate user ls`"
    return `(${facts.join(', ')}, exp ${expiry}). ${advice}; the node logs the cause as audit.login-failed`
  }
}

function claimsOf(text: string): Claims | undefined {
  const payload = /^eyJ[\w-]+\.([\w-]+)\.[\w-]*$/.exec(text)?.[1]
  if (payload === undefined) return undefined
  const claims = readJson(s.dictionary(s.anything), Buffer.from(payload, 'base64url').toString())
  return claims instanceof Mismatch ? undefined : claims
}

function timeMs(seconds: unknown): number | undefined {
  return typeof seconds === 'number' ? seconds * 1000 : undefined
}

function shownClaim(value: unknown): string {
  return JSON.stringify(value)?.slice(0, 200) ?? 'missing'
}
