// Checks the signature and the claims of a JSON Web Token with jose. The reason for a refusal goes to the audit log, so
// it never quotes the token.

import {
  type CryptoKey,
  createLocalJWKSet,
  decodeJwt,
  errors,
  type JWTPayload,
  type JWTVerifyOptions,
  jwtVerify,
} from 'jose'
import { expiredToken, type TokenCheck } from './issued-tokens.ts'
import type { KeySet } from './issuer-keys.ts'
import { issuerSpellings } from './issuer-urls.ts'

/** Only algorithms with a private key are accepted. With HS256, whoever knows the public key could sign. */
const algorithms = [
  ...['RS', 'PS', 'ES'].flatMap((family) => [256, 384, 512].map((bits) => `${family}${bits}`)),
  'EdDSA',
  'Ed25519',
]
/** How far the issuer's clock may be ahead of the node's. It applies to `nbf`; `IssuedTokens` judges `exp` exactly. */
const clockToleranceSeconds = 60
const subjectLengthMax = 512
/** The number of keys that are tried for a token that does not name its key. */
const triedKeysMax = 8

const noKeys: KeySet = { text: '{"keys":[]}', ids: [] }

export class TokenChecker {
  readonly #issuers: string[]
  readonly #audience: string
  readonly #imported = new WeakMap<KeySet, ReturnType<typeof createLocalJWKSet>>()

  constructor(issuer: string, audience: string) {
    this.#issuers = issuerSpellings(issuer)
    this.#audience = audience
  }

  /** It never rejects. */
  async check(token: string, keys: KeySet = noKeys): Promise<TokenCheck> {
    try {
      const { sub: subject, exp = 0, ...others } = await this.#verify(token, keys)
      if (typeof subject !== 'string' || subject === '' || subject.length > subjectLengthMax)
        return { refused: `the token's claim sub is not 1 to ${subjectLengthMax} characters` }
      const expiresMs = Math.min(Math.floor(exp * 1000), Number.MAX_SAFE_INTEGER)
      return { subject, expiresMs, claims: { ...others, sub: subject, exp } }
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) return this.#refusal(error)
      return this.#withoutKey(token)
    }
  }

  async #verify(token: string, keys: KeySet): Promise<JWTPayload> {
    const options: JWTVerifyOptions = {
      algorithms,
      issuer: this.#issuers,
      audience: this.#audience,
      requiredClaims: ['exp', 'sub'],
      clockTolerance: clockToleranceSeconds,
    }
    const keyOf = this.#imported.get(keys) ?? createLocalJWKSet(JSON.parse(keys.text))
    this.#imported.set(keys, keyOf)
    try {
      return (await jwtVerify(token, keyOf, options)).payload
    } catch (error) {
      if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error
      return verifyWithAny(token, error, options)
    }
  }

  /** The token of another issuer also has an unknown key. It is refused at once, so that it causes no fetch. */
  #withoutKey(token: string): TokenCheck {
    try {
      const { iss = '' } = decodeJwt(token)
      return this.#issuers.includes(iss) ? 'unknown-key' : this.#wrongClaim('iss')
    } catch (error) {
      return this.#refusal(error)
    }
  }

  #refusal(error: unknown): TokenCheck {
    if (error instanceof errors.JWTExpired) return expiredToken
    if (error instanceof errors.JWTClaimValidationFailed)
      return error.reason === 'check_failed'
        ? this.#wrongClaim(error.claim)
        : { refused: `the token has no valid claim ${error.claim}` }
    if (error instanceof errors.JOSEAlgNotAllowed)
      return { refused: 'the token is not signed with an RSA, ECDSA or Ed25519 key' }
    if (error instanceof errors.JWSSignatureVerificationFailed)
      return { refused: "the token's signature is wrong" }
    return error instanceof errors.JOSEError
      ? { refused: 'the token is malformed' }
      : { refused: "the issuer's key for the token is damaged, or is RSA with under 2048 bits" }
  }

  #wrongClaim(claim: string): TokenCheck {
    if (claim === 'iss') return { refused: `the token is not from the issuer ${this.#issuers[0]}` }
    if (claim === 'aud') return { refused: `the token is not for the audience ${this.#audience}` }
    return { refused: "the token is not valid yet; check the node's clock" }
  }
}

async function verifyWithAny(
  token: string,
  candidates: AsyncIterable<CryptoKey>,
  options: JWTVerifyOptions,
): Promise<JWTPayload> {
  let tried = 0
  for await (const key of candidates) {
    try {
      return (await jwtVerify(token, key, options)).payload
    } catch (error) {
      if (!(error instanceof errors.JWSSignatureVerificationFailed)) throw error
    }
    tried += 1
    if (tried === triedKeysMax) break
  }
  throw new errors.JWSSignatureVerificationFailed()
}
