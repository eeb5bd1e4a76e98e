// The login of `$owner`, in which a command and a node prove to each other that they know the cluster secret.
// Both proofs cover both nonces and the TLS session, so they cannot be replayed or relayed, and the command
// need not verify the node's certificate.

import { QuorateError } from '@quorate/protocol'
import { Mismatch, readValue, type SecretLogin, s } from '@quorate/protocol/private'
import { equalSecrets, signClaims } from './verifiers.ts'

/**
 * The name of the field that carries this login. It is `true` in the first INFO of a node that knows the login, holds
 * the command's nonce and proof in CONNECT, and holds the node's proof in the next INFO.
 */
export const ownerField = 'quorate_owner'

/** The cluster secrets of a node. There are two while the secret is rotated. */
export interface ClusterSecrets {
  /** Returns the secret that this node proves when it dials a peer. */
  proven(): string
  /** Returns the secrets that this node accepts from others. */
  accepted(): readonly string[]
}

/**
 * Returns the command's side of the login. It offers a proof for each secret, because a cluster plan has two during
 * a rotation. If `isOptional` is true, the command connects without a login to a node that does not know this one.
 */
export function ownerLogin(
  secrets: readonly string[],
  newNonce: () => string,
  isOptional: boolean,
): SecretLogin {
  return (info, exporter) => {
    const nodeNonce = info['nonce']
    if (info[ownerField] !== true || typeof nodeNonce !== 'string') {
      if (isOptional) return undefined
      throw new QuorateError('QUORATE_UNSUPPORTED', 'the node has no logins; upgrade it first')
    }
    const nonce = newNonce()
    const proofsOf = (side: Side) =>
      secrets.map((secret) => proofOf(secret, side, [nodeNonce, nonce, exporter]))
    return {
      fields: { [ownerField]: { nonce, proofs: proofsOf('command') } },
      accepts: ({ [ownerField]: proof }) =>
        typeof proof === 'string' && proofsOf('node').some((each) => equalSecrets(proof, each)),
    }
  }
}

const ownerProofs = s.inline({
  nonce: s.text,
  proofs: s.refined(s.list(s.refined(s.text, { ignoreInvalid: true })), { maxItems: 2 }),
})

/** Checks the field that a command sent in CONNECT. Returns the secret that it proved and the node's own proof. */
export function verifyOwnerProof(
  secrets: ClusterSecrets,
  sent: unknown,
  nodeNonce: string,
  exporter: string,
): { readonly secret: string; readonly proof: string } | undefined {
  const given = readValue(ownerProofs, sent)
  if (given instanceof Mismatch) return undefined
  const session = [nodeNonce, given.nonce, exporter]
  // The newest secret comes last, and is preferred because the connection then outlives a rotation.
  const secret = secrets.accepted().findLast((each) => {
    const wanted = proofOf(each, 'command', session)
    return given.proofs.some((proof) => equalSecrets(proof, wanted))
  })
  return secret === undefined ? undefined : { secret, proof: proofOf(secret, 'node', session) }
}

type Side = 'command' | 'node'

function proofOf(secret: string, side: Side, session: readonly string[]): string {
  return signClaims(secret, [`quorate owner ${side}`, ...session])
}
