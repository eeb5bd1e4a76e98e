// Turns a password, a token or an NKey seed into the fields of CONNECT, and a program's token function into a source of
// tokens. The secret stays in a closure, so that inspecting a client cannot show it.
import { createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { decodeNkeySeed, encodePublicNkey, type LoginCredentials } from '@quorate/protocol/private'
import type { CredentialLogin, Info } from '../transport/handshake.ts'
import { LoginToken } from '../transport/token.ts'
import type { TokenRenewalOptions } from '../transport/token-renewal.ts'

/** The PKCS#8 encoding of an Ed25519 private key, up to its 32 key bytes. */
const keyPrefix = Buffer.from('302e020100300506032b657004220420', 'hex')

/** `login` must have passed `loginOf`. `origin` says where it came from, as in "in shop.json". */
export function credentialLogin(login: LoginCredentials, origin: string): CredentialLogin {
  const { user, password, token, nkeySeed } = login
  if (nkeySeed !== undefined) {
    return { name: `the NKey ${origin}`, fields: (info) => nkeyFields(nkeySeed, info) }
  }
  if (token !== undefined) {
    const fixed = new LoginToken(token)
    return {
      name: `the token ${origin}`,
      fields: () => fixed.fields(user),
      refusalAdvice: () => fixed.refusalAdvice(Date.now()),
    }
  }
  return { name: `the user and password ${origin}`, fields: () => ({ user, pass: password }) }
}

/** Returns a source that calls `give`. Whatever `give` throws or returns becomes a token or an error. */
export function tokenSource(give: () => unknown): TokenRenewalOptions['source'] {
  return (done) =>
    void new Promise((resolve) => resolve(give())).then(
      (token) => {
        const problem = whyNoToken(token)
        done(problem ? new Error(`the token function returned ${problem}`) : String(token))
      },
      (cause: unknown) => done(new Error(`the token function failed: ${textOf(cause)}`, { cause })),
    )
}

/** Describes a value that cannot be a token, without quoting it. Returns undefined if it can be one. */
export function whyNoToken(value: unknown): string | undefined {
  if (value === undefined || value === null) return `${value} instead of a token`
  if (typeof value !== 'string') return `a value of type ${typeof value} instead of a string`
  const text = value.trim()
  if (text === '') return 'an empty text instead of a token'
  if (text.startsWith('{')) return 'JSON instead of a token; use only its field access_token'
  return /\s/.test(text) ? 'several words instead of only the token' : undefined
}

/** The errors of `fetch` say only "fetch failed", and name the reason in their cause. */
function textOf(thrown: unknown): string {
  if (!(thrown instanceof Error)) return typeof thrown === 'string' ? thrown : 'it threw no Error'
  const { message, cause } = thrown
  return cause instanceof Error && cause.message ? `${message} (${cause.message})` : message
}

function nkeyFields(seed: string, { nonce }: Info): Info {
  // A node without users sends no nonce, and needs no login.
  if (typeof nonce !== 'string') return {}
  // NATS reserves such nonces, so that a server cannot have a client sign a structured document.
  if (nonce.startsWith('{')) throw new Error('the node sent a nonce that is not safe to sign')
  const der = Buffer.from([...keyPrefix, ...decodeNkeySeed(seed)!])
  const key = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
  const publicKey = createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32)
  const signature = sign(null, Buffer.from(nonce), key)
  return { nkey: encodePublicNkey(publicKey), sig: signature.toString('base64url') }
}
