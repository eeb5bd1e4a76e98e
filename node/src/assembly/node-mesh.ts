// Creates a node's mesh, and gives it the node's identity and the addresses of its peers.

import { noProbe } from '@quorate/actors'
import { meshEvents, type ServingPeers } from '../duties/mesh-events.ts'
import type { NodeParts } from '../duties/node-parts.ts'
import { Mesh } from '../mesh/mesh.ts'

export function createNodeMesh(parts: NodeParts, rpc: ServingPeers): Mesh {
  const { environment, network, system, opened, members, level } = parts
  const { peers: pinned, version, mesh: limits } = parts.options
  const { identity } = opened
  const { host, session: bootId } = environment
  const { nodeId, incarnation, clusterId } = identity
  const others = members
    .all()
    .nodes.filter((node) => node.nodeId !== nodeId && !parts.givenUp.has(node.nodeId))
  const peers = new Map(
    others.map((node) => {
      const given = pinned.get(node.nodeId)
      const peer = { address: given ?? node.address, incarnation: node.incarnation }
      return [node.nodeId, { ...peer, pinned: given !== undefined }] as const
    }),
  )
  return new Mesh({
    network,
    system,
    clock: host,
    self: {
      nodeId,
      incarnation,
      clusterId,
      secrets: parts.secrets,
      offersTls: () => environment.certificate?.() !== undefined,
      requiresTls: parts.options.isStrict ?? false,
      session: bootId,
      address: parts.open.address(),
      version,
      levels: () => level.levels(),
      ages: parts.age,
      histories: parts.health.standing,
    },
    peers,
    nonce: () => environment.nonce(),
    probe: environment.probe ?? noProbe,
    events: meshEvents(parts, rpc),
    limits,
    graceMs: () => parts.liveness.graceMs(),
    tap: environment.tap,
  })
}
