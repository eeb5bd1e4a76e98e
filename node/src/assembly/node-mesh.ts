// Connects the mesh to the rest of the node: it tells the mesh where the peers are, and routes their messages. A Raft
// message goes to the replica that it names, and a request goes to doors/nats/peers.ts.

import { noProbe } from '@quorate/actors'
import { accessLevel, s } from '@quorate/protocol/private'
import type { RaftMessage } from '@quorate/raft'
import type { PeerMethod, Peers } from '../api/peers.ts'
import type { MeshEvents, PeerRequest } from '../mesh/events.ts'
import { Mesh } from '../mesh/mesh.ts'
import { keepVoteRequest } from '../partition/partition-directory.ts'
import { idleShardsPerWave } from '../replication/peer-watch.ts'
import type { RaftHost } from '../replication/raft-host.ts'
import { type LogEntry, metadataShard, type ShardId, shardKey } from '../storage/log/log-entry.ts'
import type { NodeParts } from './node-parts.ts'

type MeshParts = Pick<
  NodeParts,
  | 'open'
  | 'environment'
  | 'network'
  | 'options'
  | 'system'
  | 'opened'
  | 'members'
  | 'givenUp'
  | 'level'
  | 'age'
  | 'secrets'
>
type Receivers = Pick<
  NodeParts,
  | 'router'
  | 'directory'
  | 'leadership'
  | 'background'
  | 'access'
  | 'health'
  | 'liveness'
  | 'storage'
  | 'probe'
>
type ServingPeers = Peers & { serve(request: PeerRequest): void }

export function createNodeMesh(parts: MeshParts & Receivers, rpc: ServingPeers): Mesh {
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

/**
 * Applies backpressure to the leaders of this node's replicas. Raft limits the entries in flight to each replica, but
 * not their sum, and not those that a follower has written and must still apply or move to segments.
 */
function dropsAppend(
  { storage, probe }: Receivers,
  shard: ShardId,
  host: Pick<RaftHost, 'isApplying'>,
  message: RaftMessage<LogEntry>,
): boolean {
  if (message.type !== 'append' || message.entries.length === 0) return false
  const isBehind = storage.isBehind(shardKey(shard), {
    isCatchingUp: message.commit > message.previous.index,
    isApplying: host.isApplying,
  })
  if (isBehind) probe.reached('storage.append-dropped')
  return isBehind
}

/** Tells the replicas whose leader is on `node` to hold an election soon. */
function replaceLeadersOn(parts: MeshParts & Receivers, node: string, isSilent: boolean): void {
  const message = { type: 'connection-lost', node, isSilent } as const
  parts.open.metadataActor().reply(message)
  // A silent node may only be busy, so few of its idle partitions hold early elections. The others wait for a timeout.
  let idleLeft = isSilent ? idleShardsPerWave / 2 : Number.POSITIVE_INFINITY
  const affected = parts.directory.all().filter(({ host }) => {
    // A replica that knows no leader may have the first message of this one in its mailbox.
    if (host?.leaderNode === undefined) return true
    return host.leaderNode === node && (host.isActive || idleLeft-- > 0)
  })
  for (const { ref } of affected) ref?.reply(message)
}

function meshEvents(parts: MeshParts & Receivers, rpc: ServingPeers): MeshEvents {
  const { router, directory, leadership, members, background, age } = parts
  const { standing, refusals } = parts.health
  const { metadataActor: metadata } = parts.open
  const { log } = parts.environment
  return {
    raft: (shard, from, toReplica, message, node) => {
      // A node that hears no Raft message cannot vote, commit or truncate its log, and its leaders step down.
      if (standing.isFenced) return
      if (shard.topicId === metadataShard.topicId) {
        metadata().send({ type: 'raft', from, node, message })
        return
      }
      const replica = directory.get(shard)
      if (replica?.replicaId !== toReplica) return
      if (replica.host?.receiveAhead(from, node, message) === true) return
      if (replica.host !== undefined && dropsAppend(parts, shard, replica.host, message)) return
      const arrival = { type: 'raft', from, node, message } as const
      if (replica.ref === undefined) keepVoteRequest(replica, arrival)
      else replica.ref.send(arrival)
    },
    nodeHeartbeat: (node, message) => {
      if (!standing.isFenced) parts.liveness.receive(node, message)
    },
    request: (request) => rpc.serve(request),
    message: (fromNode, kind, bytes) => {
      if (kind === 'leaders') background.once('gossip', () => leadership.heard(fromNode, bytes))
      else router.receive(fromNode, kind, bytes)
    },
    coreUp: (node, ownChannel) => router.peerUp(node, ownChannel ? 2 : 1),
    coreDown: (node) => router.peerDown(node),
    peerUp: (node) => {
      leadership.peerUp(node)
      members.ask(rpc, node)
      parts.access.fetchNewer()
      refusals.peerUp(node)
      background.once('gossip', () => age.peerUp(node))
    },
    levelNeeded: (level) => parts.level.raise(level),
    strangerRefused: () => members.askAgain(rpc, leadership.peersUp),
    otherClusterRefused: (hello) => parts.health.oldNodes.refused(hello),
    handshakeFailed: (node, error) => refusals.failed(node, error),
    peerDown: (node) => {
      leadership.peerDown(node)
      standing.peerDown(node)
      background.once('gossip', () => age.flush())
    },
    connectionLost: (node) => {
      log.warn('mesh.connection-lost', { peer: node })
      replaceLeadersOn(parts, node, false)
    },
    peerSilent: (node) => {
      if (parts.liveness.graceMs() === 0) replaceLeadersOn(parts, node, true)
    },
    log: ({ event, node: peer, ...fields }) => {
      if (event !== 'mesh.connection-lost') log.info(event, { peer, ...fields })
    },
  }
}
