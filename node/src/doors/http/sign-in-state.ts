// Keeps the state of the console's sign-in in the browser, so that each step may reach another node. Everything is
// derived from the cluster secret or sealed with it. This file does no IO, and its callers pass the random bytes.

import { createCipheriv, createDecipheriv, createHash } from 'node:crypto'
import { s } from '@quorate/protocol/private'
import { equalSecrets, signClaims } from '../../access/verifiers.ts'
import type { CookieSigner } from './cookie.ts'

export const beginSignInBody = s.closed(s.inline({ redirectUri: s.text }, 'SignInRequest'))
/** Apart from `redirectUri`, the fields are the query parameters with which the issuer has sent the browser back. */
export const finishSignInBody = s.closed(
  s.inline(
    {
      redirectUri: s.text,
      state: s.text,
      code: s.optional(s.text),
      error: s.optional(s.text),
      errorDescription: s.optional(s.text),
    },
    'SignInResponse',
  ),
)

/** The keys depend on the issuer, so that a change of `--oidc-issuer` sends no code or refresh token to the new one. */
export interface SignInSigner extends CookieSigner {
  readonly issuer: string
}

/** How long a person may take to sign in at the issuer. */
export const attemptLifetimeMs = 15 * 60_000

/** The secrets of one authorization request (RFC 6749, RFC 7636). */
export interface SignInAttempt {
  readonly state: string
  readonly nonce: string
  readonly codeVerifier: string
}

/** What ties an attempt to its browser. Without it, a stolen code could be redeemed, or be planted in another browser. */
export interface AttemptBinding {
  /** A random value that only the browser's cookie has. */
  readonly browser: string
  readonly redirectUri: string
}

export function newAttempt(
  signer: SignInSigner,
  binding: AttemptBinding,
  random: string,
  nowMs: number,
): SignInAttempt {
  const claims = `${random}.${nowMs + attemptLifetimeMs}`
  return attemptOf(keyOf(signer, signer.secrets.proven(), 'attempt'), binding, claims)
}

/** Returns the attempt with this `state`, or undefined if it has expired or belongs to another browser or URL. */
export function attemptWithState(
  signer: SignInSigner,
  binding: AttemptBinding,
  state: string,
  nowMs: number,
): SignInAttempt | undefined {
  const [, claims = '', endMs] = /^(\w+\.(\d+))\.\w+$/.exec(state) ?? []
  if (!(nowMs < Number(endMs))) return undefined
  return signer.secrets
    .accepted()
    .map((secret) => attemptOf(keyOf(signer, secret, 'attempt'), binding, claims))
    .find((attempt) => equalSecrets(state, attempt.state))
}

function attemptOf(key: string, binding: AttemptBinding, claims: string): SignInAttempt {
  const derive = (purpose: string): string =>
    signClaims(key, [purpose, claims, binding.browser, binding.redirectUri])
  const state = `${claims}.${derive('state')}`
  return { state, nonce: derive('nonce'), codeVerifier: derive('code verifier') }
}

export function codeChallengeOf({ codeVerifier }: SignInAttempt): string {
  return createHash('sha256').update(codeVerifier).digest('base64url')
}

/** What a browser needs in order to stay signed in after its ID token has expired. */
export interface SignInRenewal {
  readonly subject: string
  /** It is absent if the issuer gave none. The browser must then visit the issuer again. */
  readonly refreshToken?: string | undefined
  /** The wall-clock time from which the login can be renewed. */
  readonly dueMs: number
  /** The wall-clock time at which the sign-in ends, however often it was renewed. */
  readonly endMs: number
}

const cipher = 'aes-256-gcm'
export const sealRandomBytes = 12
const authTagLength = 16

/** Encrypts a renewal, so that only the nodes can read its refresh token. `random` has `sealRandomBytes` bytes. */
export function sealRenewal(
  signer: SignInSigner,
  renewal: SignInRenewal,
  random: Uint8Array,
): string {
  const key = Buffer.from(keyOf(signer, signer.secrets.proven(), 'renewal'), 'hex')
  const sealer = createCipheriv(cipher, key, random, { authTagLength })
  const sealed = sealer.update(JSON.stringify(renewal))
  sealer.final()
  return [Buffer.from(random), sealed, sealer.getAuthTag()]
    .map((part) => part.toString('base64url'))
    .join('.')
}

/** Returns undefined if the value was not sealed by this cluster, or the sign-in has ended. */
export function openRenewal(
  signer: SignInSigner,
  value: string,
  nowMs: number,
): SignInRenewal | undefined {
  const [random, sealed, tag] = value.split('.', 3).map((part) => Buffer.from(part, 'base64url'))
  if (random === undefined || sealed === undefined || tag === undefined) return undefined
  for (const secret of signer.secrets.accepted()) {
    try {
      const key = Buffer.from(keyOf(signer, secret, 'renewal'), 'hex')
      const opener = createDecipheriv(cipher, key, random, { authTagLength }).setAuthTag(tag)
      const text = opener.update(sealed).toString()
      opener.final()
      const renewal: SignInRenewal = JSON.parse(text)
      return nowMs < renewal.endMs ? renewal : undefined
    } catch {
      // The value is damaged, or was sealed with another secret.
    }
  }
  return undefined
}

function keyOf({ clusterId, issuer }: SignInSigner, secret: string, purpose: string): string {
  return signClaims(secret, [`quorate sign-in ${purpose} key`, clusterId, issuer])
}
