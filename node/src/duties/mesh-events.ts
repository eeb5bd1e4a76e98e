// Handles the messages that arrive through the mesh, and links that open or close. A Raft message goes to the replica
// that it names, and a request goes to doors/nats/peers.ts.

import type { RaftMessage } from '@quorate/raft'
import type { Peers } from '../api/peers.ts'
import type { MeshEvents, PeerRequest } from '../mesh/events.ts'
import { keepVoteRequest } from '../partition/partition-directory.ts'
import { idleShardsPerWave } from '../replication/peer-watch.ts'
import type { RaftHost } from '../replication/raft-host.ts'
import { type LogEntry, metadataShard, type ShardId, shardKey } from '../storage/log/log-entry.ts'
import type { NodeParts } from './node-parts.ts'

export type ServingPeers = Peers & { serve(request: PeerRequest): void }

/**
 * Applies backpressure to the leaders of this node's replicas. Raft limits the entries in flight to each replica, but
 * not their sum, and not those that a follower has written and must still apply or move to segments.
 */
function dropsAppend(
  { storage, probe }: NodeParts,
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
function replaceLeadersOn(parts: NodeParts, node: string, isSilent: boolean): void {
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

export function meshEvents(parts: NodeParts, rpc: ServingPeers): MeshEvents {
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
