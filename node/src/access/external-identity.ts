// Finds the user that a client certificate or a token of an OpenID Connect issuer stands for. Both only say who the
// client is. Its rights are those of the user, as after any other login.

import type { Verifier } from '@quorate/protocol/private'
import type { Login } from '../api/caller.ts'
import type { ClientCertificate } from '../api/client-certificate.ts'

/** A token whose signature, issuer, audience and lifetime have been checked. */
export interface VerifiedToken {
  /** The claim `sub`. */
  readonly subject: string
  /** The wall-clock time at which the token expires. */
  readonly expiresMs: number
  readonly claims: Readonly<Record<string, unknown>>
}

/**
 * The result of checking a token. `refused` gives the cause for the audit log, and contains no part of the token. With
 * `unchecked`, the node cannot judge the token now, for example because it has no keys of the issuer yet.
 */
export type TokenResult = VerifiedToken | { readonly refused: string } | 'unchecked'

/** Checks the tokens of the issuer that the node trusts. */
export interface TokenVerifier {
  /**
   * Calls `done` exactly once, possibly before it returns. `source` is the client's address as `sourceOf` gives it, by
   * which the work is shared fairly.
   */
  verify(token: string, source: string, done: (result: TokenResult) => void): void
}

/** The length of the longest token that a node checks. Every door has room for it before the login. */
export const tokenLengthMax = 16_384

/** Claims may be nested this deeply, as in `kubernetes.io.serviceaccount.name`, which has three levels. */
const claimDepthMax = 3

/** The logins of a table by the key of their credential. See `credentialKey`. */
export type LoginIndex = ReadonlyMap<string, Login>

/** Returns true if the text has the form of a signed or unsigned JSON Web Token. */
export function isWebToken(text: string): boolean {
  return /^eyJ[\w-]+\.[\w-]+\.[\w-]*$/.test(text)
}

/** Returns the key by which a credential is found without a user name, or undefined for a password. No two users share a key. */
export function credentialKey(verifier: Verifier): string | undefined {
  switch (verifier.kind) {
    case 'token':
      return verifier.sha256
    case 'nkey':
      return verifier.publicKey
    case 'certificate':
      return certificateKey(verifier.id)
    case 'oidc':
      return claimKey(verifier.claim, verifier.value)
    default:
      return undefined
  }
}

/**
 * Returns the login of a verified certificate. A URI goes before a DNS name, and a DNS name before the subject. Among
 * users that match in the same way, the one whose name sorts first wins.
 */
export function loginByCertificate(
  index: LoginIndex,
  { uris, dnsNames, subjects }: ClientCertificate,
): Login | undefined {
  const find = (ids: readonly string[]): Login | undefined =>
    firstByName(index, ids.map(certificateKey))
  return find(uris) ?? find(dnsNames) ?? find(subjects)
}

/**
 * Returns the login of a verified token. A user that matches the claim `sub` wins, and otherwise the matching user
 * whose name sorts first. If `name` is given, only that user can match.
 */
export function loginByToken(
  index: LoginIndex,
  { subject, claims }: VerifiedToken,
  name?: string,
): Login | undefined {
  // An issuer that says so has not checked that the address belongs to the subject.
  const isUnverified = claims['email_verified'] === false || claims['email_verified'] === 'false'
  const usable = isUnverified ? { ...claims, email: undefined } : claims
  return (
    firstByName(index, [claimKey('sub', subject)], name) ??
    firstByName(index, claimKeys(usable, '', claimDepthMax), name)
  )
}

function firstByName(index: LoginIndex, keys: Iterable<string>, name?: string): Login | undefined {
  let first: Login | undefined
  for (const key of keys) {
    const login = index.get(key)
    if (login === undefined || (name !== undefined && login.user !== name)) continue
    if (first === undefined || login.user < first.user) first = login
  }
  return first
}

function* claimKeys(claims: object, prefix: string, depth: number): Generator<string> {
  for (const [name, value] of Object.entries(claims)) {
    for (const item of Array.isArray(value) ? value : [value]) {
      // JSON rounds larger numbers, so that the ids of two people could look the same.
      if (typeof item === 'string' || typeof item === 'boolean' || Number.isSafeInteger(item))
        yield claimKey(prefix + name, String(item))
      else if (item === value && typeof item === 'object' && item !== null && depth > 1)
        yield* claimKeys(item, `${prefix}${name}.`, depth - 1)
    }
  }
}

function certificateKey(id: string): string {
  return `certificate ${id}`
}

function claimKey(claim: string, value: string): string {
  return `oidc ${JSON.stringify([claim, value])}`
}
