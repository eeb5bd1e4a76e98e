// Writes and checks the login cookie of the console. The cookie holds the user, the id of the credential, an expiry
// time and, after a login with a token of the issuer, the token's subject. It is signed with a key that is derived from
// the cluster's id and secret. Every node therefore accepts it without storing anything. During a rotation of the secret,
// both secrets are valid. When the rotation ends, the cookies that were signed with the old secret end too.

import type { Authentication } from '../../access/logins.ts'
import type { ClusterSecrets } from '../../access/owner.ts'
import { equalSecrets, signClaims } from '../../access/verifiers.ts'
import type { Login } from '../../api/caller.ts'

export const cookieLifetimeMs = 12 * 3_600_000
/** OpenID Connect allows no longer subject, and a browser drops a cookie of more than 4,096 bytes. */
const subjectLengthMax = 255

export interface CookieSigner {
  readonly clusterId: string
  readonly secrets: ClusterSecrets
}

/** Browsers share cookies between all ports of a host, so the name tells clusters on one machine apart. */
export function cookieName(clusterId: string): string {
  return `quorate-${clusterId}`
}

/** Returns a `Set-Cookie` header. A lifetime of 0 removes the cookie. */
export function cookieHeader(
  name: string,
  value: string,
  lifetimeMs: number,
  isHttps: boolean,
): string {
  const seconds = Math.max(0, Math.ceil(lifetimeMs / 1000))
  // Without `Path`, the cookie belongs to the folder of /api/login, even if a reverse proxy adds a prefix.
  return `${name}=${value}; Max-Age=${seconds}; HttpOnly; SameSite=Strict${isHttps ? '; Secure' : ''}`
}

/**
 * Returns the `Set-Cookie` header that stores the login or, if there is none, clears the cookie. The cookie does not
 * outlive the token from which it is made.
 */
export function setCookie(
  { clusterId, secrets }: CookieSigner,
  authentication: Pick<Authentication, 'login' | 'expiresMs'> | undefined,
  nowMs: number,
  isHttps: boolean,
): string {
  if (authentication === undefined) return cookieHeader(cookieName(clusterId), '', 0, isHttps)
  const { login, expiresMs = Number.POSITIVE_INFINITY } = authentication
  const endMs = Math.floor(Math.min(nowMs + cookieLifetimeMs, expiresMs))
  // Older nodes cannot read a subject. Only logins that need a newer feature level have one.
  const subject = login.subject ? `.${encoded(login.subject.slice(0, subjectLengthMax))}` : ''
  const claims = `${encoded(login.user)}.${login.credential}.${endMs}${subject}`
  const value = `${claims}.${signatureOf(secrets.proven(), clusterId, claims)}`
  return cookieHeader(cookieName(clusterId), value, endMs - nowMs, isHttps)
}

/** Returns the value of the named cookie in a `Cookie` header, or undefined if it has none. */
export function cookieIn(header: string | undefined, name: string): string | undefined {
  const start = `${name}=`
  const pairs = header?.split(';').map((pair) => pair.trim())
  return pairs?.find((pair) => pair.startsWith(start))?.slice(start.length) || undefined
}

/** Returns the login in a cookie's value, or undefined if the cookie has expired or its signature is not valid. */
export function loginOfCookie(
  value: string,
  { clusterId, secrets }: CookieSigner,
  nowMs: number,
): { readonly login: Login; readonly endMs: number } | undefined {
  const [, claims = '', user = '', credential, endMs, subject, signature = ''] =
    /^(([\w-]+)\.(\d+)\.(\d+)(?:\.([\w-]+))?)\.(\w+)$/.exec(value) ?? []
  const isSigned = secrets
    .accepted()
    .some((secret) => equalSecrets(signature, signatureOf(secret, clusterId, claims)))
  if (!isSigned || nowMs >= Number(endMs)) return undefined
  const login = { user: decoded(user), credential: Number(credential) }
  return { login: subject ? { ...login, subject: decoded(subject) } : login, endMs: Number(endMs) }
}

function signatureOf(secret: string, clusterId: string, claims: string): string {
  return signClaims(signClaims(secret, ['quorate cookie key', clusterId]), [claims])
}

function encoded(text: string): string {
  return Buffer.from(text).toString('base64url')
}

function decoded(text: string): string {
  return Buffer.from(text, 'base64url').toString()
}
