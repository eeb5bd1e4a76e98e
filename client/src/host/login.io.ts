// Turns a password, a token or an NKey seed into the fields of CONNECT. The secret stays in a closure, so
// that inspecting a client cannot show it.
import { createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { decodeNkeySeed, encodePublicNkey, type LoginCredentials } from '@quorate/protocol/private'
import type { CredentialLogin, Info } from '../transport/handshake.ts'

/** The PKCS#8 encoding of an Ed25519 private key, up to its 32 key bytes. */
const keyPrefix = Buffer.from('302e020100300506032b657004220420', 'hex')

/** `login` must have passed `loginOf`. `origin` says where it came from, as in "in shop.json". */
export function credentialLogin(login: LoginCredentials, origin: string): CredentialLogin {
  const { user, password, token, nkeySeed } = login
  if (nkeySeed !== undefined) {
    return { name: `the NKey ${origin}`, fields: (info) => nkeyFields(nkeySeed, info) }
  }
  if (token !== undefined)
    return { name: `the token ${origin}`, fields: () => ({ auth_token: token }) }
  return { name: `the user and password ${origin}`, fields: () => ({ user, pass: password }) }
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
