// A stand-in for an OpenID Connect issuer, and for the verifiers with which nodes check its tokens. A token has the form
// of a JSON Web Token with a real `exp`, so that clients can read when it expires, but its signature is only a checksum.
// As with the real verifier, a node's process fetches a signing key once, and then does not need the issuer for it.

import type { Host } from '@quorate/actors'
import { type Simulation, simulatedEpochMs } from '@quorate/actors/testing'
import type { TokenResult, TokenVerifier } from '@quorate/node/access/external-identity'
import { crc32c } from '@quorate/protocol'

export interface TokenClaims extends Readonly<Record<string, unknown>> {
  readonly sub: string
}

export class SimulatedIssuer {
  /** While it is true, nodes cannot fetch keys, so a token whose key a node lacks is `unchecked` there. */
  isDown = false
  /** Each check of a token takes a random time up to this. With 0, a verifier answers before it returns. */
  delayMsMax = 5
  /** How many tokens have been issued, and how many checks have had each result. */
  readonly counts = { issued: 0, verified: 0, refused: 0, unchecked: 0 }
  readonly #simulation: Pick<Simulation, 'nowMs' | 'random'>
  #keyId = 1

  constructor(simulation: Pick<Simulation, 'nowMs' | 'random'>) {
    this.#simulation = simulation
  }

  /** The issuer's wall clock, which is always right. */
  get wallMs(): number {
    return simulatedEpochMs + this.#simulation.nowMs
  }

  /** Returns a new token, even if the issuer is down. Its `exp` is rounded up to a whole second. */
  issue(claims: TokenClaims, lifetimeMs: number): string {
    this.counts.issued += 1
    const header = { alg: 'simulated', kid: String(this.#keyId) }
    const iat = Math.floor(this.wallMs / 1000)
    const exp = Math.ceil((this.wallMs + lifetimeMs) / 1000)
    const signed = `${encode(header)}.${encode({ iat, exp, jti: this.counts.issued, ...claims })}`
    return `${signed}.${signatureOf(signed)}`
  }

  /** Signs later tokens with a new key, which each node must fetch. The earlier keys stay valid. */
  rotateKey(): void {
    this.#keyId += 1
  }

  /** Returns the verifier of one process of a node. It leaves `exp` to the node, which compares it with its own clock. */
  verifier(host: Pick<Host, 'setTimer'>): TokenVerifier {
    let knownKeyId = 0
    const check = (token: string): TokenResult => {
      const [header = '', payload = '', signature] = token.split('.')
      if (signature !== signatureOf(`${header}.${payload}`))
        return { refused: 'the signature of the token is wrong' }
      if (!this.isDown) knownKeyId = this.#keyId
      if (Number(decode(header)['kid']) > knownKeyId) return 'unchecked'
      const claims = decode(payload)
      return { subject: String(claims['sub']), expiresMs: expiryOf(token), claims }
    }
    return {
      verify: (token, _source, done) => {
        const conclude = (): void => {
          const result = check(token)
          if (result === 'unchecked') this.counts.unchecked += 1
          else this.counts['refused' in result ? 'refused' : 'verified'] += 1
          done(result)
        }
        const { random } = this.#simulation
        if (this.delayMsMax === 0) conclude()
        else host.setTimer(conclude, random.integer('issuer/delay', this.delayMsMax + 1))
      },
    }
  }
}

/** Returns the wall-clock time at which a token of a simulated issuer expires. */
export function expiryOf(token: string): number {
  return Number(decode(token.split('.')[1] ?? '')['exp']) * 1000
}

export function subjectOf(token: string): string {
  return String(decode(token.split('.')[1] ?? '')['sub'])
}

function encode(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url')
}

function decode(part: string): Readonly<Record<string, unknown>> {
  return JSON.parse(Buffer.from(part, 'base64url').toString())
}

function signatureOf(signed: string): string {
  return crc32c(Buffer.from(signed)).toString(16)
}
