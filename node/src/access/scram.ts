// The server's side of SCRAM (RFC 5802), without channel binding. The client proves that it knows the password, and the
// node proves that it knows the verifier. Neither step needs a slow hash on the node.

import { createHash, createHmac } from 'node:crypto'
import type { Credential, ScramHash } from './table.ts'
import { equalSecrets, type HashParameters, scramVerifierOf } from './verifiers.ts'

/** What the node remembers between the client's two messages. */
export interface ScramChallenge extends HashParameters {
  /** The name that the client claims. It need not exist. */
  readonly user: string
  /** The client's nonce, followed by that of the node. */
  readonly nonce: string
  /** The GS2 header of the client's first message, and the rest of that message. */
  readonly header: string
  readonly clientFirstBare: string
  /** The message to send to the client. */
  readonly serverFirst: string
}

/** Answers the client's first message. Returns undefined if it is malformed, or asks to act as another user. */
export function scramChallenge(
  hash: ScramHash,
  clientFirst: string,
  ownNonce: string,
  parametersOf: (user: string) => HashParameters,
): ScramChallenge | undefined {
  // No user name contains `,` or `=`, so names need no unescaping.
  const match = /^([ny],(?:a=([^,]+))?,)n=([^,]+),r=([^,]+)/.exec(clientFirst)
  const [, header = '', actingAs, user = '', clientNonce = ''] = match ?? []
  if (match === null || (actingAs ?? user) !== user) return undefined
  const { salt, iterations } = parametersOf(user)
  const nonce = clientNonce + ownNonce
  const serverFirst = `r=${nonce},s=${Buffer.from(salt, 'hex').toString('base64')},i=${iterations}`
  const clientFirstBare = clientFirst.slice(header.length)
  return { hash, user, salt, iterations, nonce, header, clientFirstBare, serverFirst }
}

/** Verifies the client's final message. Returns the matching credential and the node's reply, or undefined. */
export function verifyScramProof(
  { hash, nonce, header, clientFirstBare, serverFirst }: ScramChallenge,
  clientFinal: string,
  credentials: readonly Credential[],
): { readonly id: number; readonly generated: boolean; readonly serverFinal: string } | undefined {
  const proofAt = clientFinal.lastIndexOf(',p=')
  const [, binding, repeatedNonce = ''] = /^c=([^,]+),r=([^,]+),/.exec(clientFinal) ?? []
  if (proofAt < 0 || binding !== Buffer.from(header).toString('base64')) return undefined
  // Compare only the end, because librdkafka before 2.6.1 prepends its own nonce a second time.
  if (!repeatedNonce.endsWith(nonce)) return undefined
  const proof = Buffer.from(clientFinal.slice(proofAt + ',p='.length), 'base64')
  const signed = `${clientFirstBare},${serverFirst},${clientFinal.slice(0, proofAt)}`
  const sign = (key: string) => createHmac(hash, Buffer.from(key, 'hex')).update(signed).digest()
  const proves = (storedKey: string): boolean => {
    const signature = sign(storedKey)
    const clientKey = proof.map((byte, index) => byte ^ (signature[index] ?? 0))
    return equalSecrets(createHash(hash).update(clientKey).digest('hex'), storedKey)
  }
  // Do the same work for an unknown user, so that the response time does not reveal which users exist.
  if (!credentials.some((each) => scramVerifierOf(each, hash))) proves('')
  for (const credential of credentials) {
    const keys = scramVerifierOf(credential, hash)
    if (keys === undefined || !proves(keys.storedKey)) continue
    const { id, verifier } = credential
    const serverFinal = `v=${sign(keys.serverKey).toString('base64')}`
    return { id, generated: verifier.kind === 'password' && verifier.generated, serverFinal }
  }
  return undefined
}
