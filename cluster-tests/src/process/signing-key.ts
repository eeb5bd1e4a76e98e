// Signs JSON Web Tokens for tests, also those that no real issuer would make. It does not use jose, so that the node's
// verifier is tested against another implementation.
import { createHmac, generateKeyPairSync, randomUUID, sign } from 'node:crypto'

export type SignedClaims = Readonly<Record<string, unknown>>

export class SigningKey {
  readonly id: string = randomUUID()
  readonly algorithm: 'RS256' | 'ES256'
  readonly #pair: ReturnType<typeof newPair>

  /** An ES256 key is much faster to make. */
  constructor(algorithm: 'RS256' | 'ES256' = 'ES256') {
    this.algorithm = algorithm
    this.#pair = newPair(algorithm)
  }

  jwk(part: 'publicKey' | 'privateKey' = 'publicKey') {
    const members = this.#pair[part].export({ format: 'jwk' })
    return { ...members, kid: this.id, alg: this.algorithm, use: 'sig' }
  }

  sign(claims: SignedClaims, header: SignedClaims = {}): string {
    const text = encode({ alg: this.algorithm, kid: this.id, ...header }, claims)
    const key = { key: this.#pair.privateKey, dsaEncoding: 'ieee-p1363' } as const
    return `${text}.${sign('sha256', Buffer.from(text), key).toString('base64url')}`
  }

  /** Returns tokens that differ from a valid one with these claims in one way each. A node must refuse them all. */
  badTokens(claims: SignedClaims) {
    const nowSeconds = Math.floor(Date.now() / 1000)
    const stranger = new SigningKey()
    const symmetric = encode({ alg: 'HS256', kid: this.id }, claims)
    const publicPem = this.#pair.publicKey.export({ type: 'spki', format: 'pem' })
    const [header, , signature] = this.sign({ ...claims, sub: 'somebody-else' }).split('.')
    return {
      expired: this.sign({ ...claims, exp: nowSeconds - 1 }),
      notYetValid: this.sign({ ...claims, nbf: nowSeconds + 600 }),
      withoutExpiry: this.sign({ ...claims, exp: undefined }),
      unsigned: `${encode({ alg: 'none' }, claims)}.`,
      /** Another issuer has signed it with its own key. */
      foreign: stranger.sign({ ...claims, iss: 'https://stranger.invalid' }),
      /** It has the signature of another token. */
      forged: `${header}.${base64(claims)}.${signature}`,
      wrongIssuer: this.sign({ ...claims, iss: 'https://stranger.invalid' }),
      wrongAudience: this.sign({ ...claims, aud: 'another-service' }),
      /** It is signed with HS256, and the secret is the public key. */
      wrongAlgorithm: `${symmetric}.${createHmac('sha256', publicPem).update(symmetric).digest('base64url')}`,
    }
  }
}

function newPair(algorithm: 'RS256' | 'ES256') {
  return algorithm === 'RS256'
    ? generateKeyPairSync('rsa', { modulusLength: 2048 })
    : generateKeyPairSync('ec', { namedCurve: 'P-256' })
}

function encode(header: SignedClaims, claims: SignedClaims): string {
  return `${base64(header)}.${base64(claims)}`
}

function base64(value: SignedClaims): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url')
}
