// Moves the plain links between nodes to TLS once this node has a certificate.

import { accessLevel, s } from '@quorate/protocol/private'
import type { PeerMethod } from '../api/peers.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { NodeParts } from './node-parts.ts'

/** Tells a peer that `node` has a certificate, so that it moves its plain links to that node to TLS. */
export const encryptMethod: PeerMethod<{ readonly node: string }, true, { readonly mesh: Mesh }> = {
  name: 'encrypt-links',
  request: s.inline({ node: s.text }),
  reply: s.oneOf(true),
  serve: ({ mesh }, { node }, done) => {
    mesh.renew(mesh.connections().filter((each) => each.node === node && !each.isEncrypted))
    done({ value: true })
  },
}

/**
 * Asks the peers that connected before this node had a certificate to move their links to TLS. It is called
 * periodically, so a request that fails is repeated. Below `accessLevel`, a peer may know neither the request nor TLS.
 */
export function encryptLinks(
  parts: Pick<NodeParts, 'nodeId' | 'open' | 'environment' | 'level'>,
): void {
  if (parts.environment.certificate?.() === undefined || !parts.level.has(accessLevel)) return
  for (const peer of parts.open.mesh().plainDiallers()) {
    parts.open.context().peers.call(peer, encryptMethod, { node: parts.nodeId }, () => {})
  }
}
