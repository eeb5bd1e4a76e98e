// Derives the verifiers of passwords and tokens, and checks secrets against them. A password is stored as the
// SCRAM keys of RFC 5802, so that a protocol which uses SCRAM can accept the same users. The caller supplies
// all randomness.

import {
  createHash,
  createHmac,
  createPublicKey,
  pbkdf2Sync,
  timingSafeEqual,
  verify,
} from 'node:crypto'
import { decodePublicNkey, type Verifier } from '@quorate/protocol/private'
import type { Credential, ScramHash, ScramVerifier } from './table.ts'

export type PasswordVerifier = Extract<Verifier, { kind: 'password' }>

/** The PBKDF2 iterations of a `password` verifier. It is part of the stored format, and the most that Kafka allows. */
export const passwordIterations = 16_384

export const hashBytes = { sha256: 32, sha512: 64 } as const
export const scramMechanisms = { sha256: 'SCRAM-SHA-256', sha512: 'SCRAM-SHA-512' } as const

/** Says how a password is hashed with PBKDF2. */
export type HashParameters = Pick<ScramVerifier, 'hash' | 'salt' | 'iterations'>

/** `salt` is 16 random bytes in hexadecimal digits. */
export function passwordVerifier(password: string, salt: string, generated: boolean): Verifier {
  const keys = (hash: ScramHash) =>
    scramKeys(hash, saltedPassword(password, { hash, salt, iterations: passwordIterations }))
  return {
    kind: 'password',
    generated,
    ...(generated ? { digest: tokenVerifier(password).sha256 } : {}),
    salt,
    sha256: keys('sha256'),
    sha512: keys('sha512'),
  }
}

export function saltedPassword(
  password: string,
  { hash, salt, iterations }: HashParameters,
): Buffer {
  return pbkdf2Sync(password, Buffer.from(salt, 'hex'), iterations, hashBytes[hash], hash)
}

/** `salted` is the result of PBKDF2 with these parameters. */
export function scramVerifier(
  { hash, salt, iterations }: HashParameters,
  salted: Uint8Array,
): ScramVerifier {
  return { kind: 'scram', hash, salt, iterations, ...scramKeys(hash, salted) }
}

/** Returns the keys that a credential has for one SCRAM mechanism, or undefined if it has none. */
export function scramVerifierOf(
  { verifier }: Credential,
  hash: ScramHash,
): ScramVerifier | undefined {
  if (verifier.kind === 'scram') return verifier.hash === hash ? verifier : undefined
  if (verifier.kind !== 'password') return undefined
  const { storedKey, serverKey } = verifier[hash]
  const { salt } = verifier
  return { kind: 'scram', hash, salt, iterations: passwordIterations, storedKey, serverKey }
}

export function tokenVerifier(token: string): Extract<Verifier, { kind: 'token' }> {
  return { kind: 'token', sha256: createHash('sha256').update(token).digest('hex') }
}

/** Returns true if `signature` is the NKey's Ed25519 signature of `nonce`, in standard or URL-safe Base64. */
export function isNkeySignature(nkey: string, nonce: string, signature: string): boolean {
  const publicKey = decodePublicNkey(nkey)
  if (publicKey === undefined || !/^[\w+/-]{86}(==)?$/.test(signature)) return false
  const x = Buffer.from(publicKey).toString('base64url')
  const key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' })
  return verify(null, Buffer.from(nonce), key, Buffer.from(signature, 'base64'))
}

/** Compares two strings in a time that depends only on their lengths. */
export function equalSecrets(given: string, wanted: string): boolean {
  const [left, right] = [Buffer.from(given), Buffer.from(wanted)]
  return left.byteLength === right.byteLength && timingSafeEqual(left, right)
}

/** Signs a list of claims. They are encoded as JSON first, so that different lists never produce the same input. */
export function signClaims(secret: string, claims: readonly (string | number)[]): string {
  return createHmac('sha256', secret).update(JSON.stringify(claims)).digest('hex')
}

function scramKeys(hash: string, salted: Uint8Array): PasswordVerifier['sha256'] {
  const key = (label: string) => createHmac(hash, salted).update(label).digest()
  return {
    storedKey: createHash(hash).update(key('Client Key')).digest('hex'),
    serverKey: key('Server Key').toString('hex'),
  }
}
