// Starts the actor of a node's metadata replica and the supervisor of its partitions, and routes their events (roles,
// health and topics) to the other parts of the node.

import type { ActorRef } from '@quorate/actors'
import type { Peers } from '../api/peers.ts'
import { lostMetadataReplica, metadataEvents } from '../duties/metadata-events.ts'
import type { NodeParts } from '../duties/node-parts.ts'
import type { Registrar } from '../duties/node-registration.ts'
import { initialMetadata } from '../metadata/initial.ts'
import { MetadataActor } from '../metadata/metadata-actor.ts'
import { meshForwarder } from '../metadata/metadata-forwarder.ts'
import type { MetadataMessage } from '../metadata/metadata-message.ts'
import { PartitionSupervisor, type SupervisorMessage } from '../partition/partition-supervisor.ts'
import { ApplyHistory } from '../replication/apply-history.ts'
import { CatchUpQueue } from '../replication/catch-up-queue.ts'
import { ElectionQueue } from '../replication/election-queue.ts'
import { IdleReplicas } from '../replication/idle-replicas.ts'
import { ShardNodes } from '../replication/shard-nodes.ts'
import { SharedBeat } from '../replication/shared-beat.ts'
import type { ShellOptions } from '../replication/shell-owner.ts'
import { metadataKey, type ShardKey, shardKey } from '../storage/log/log-entry.ts'

function sharedByReplicas(parts: NodeParts, rpc: Peers): Omit<ShellOptions, 'nodes' | 'history'> {
  const { storage, probe, background, journal, pacer } = parts
  const mesh = parts.open.mesh()
  return {
    bootId: parts.environment.session,
    timing: parts.options.timing,
    storage,
    probe,
    background,
    journal,
    rpc,
    isGone: (shard, replica, node) =>
      parts.machine.isGoneForGood(shard, replica) ||
      parts.members.isOutlived(parts.machine, shard, replica) ||
      parts.givenUp.has(node),
    liveness: parts.liveness,
    clusterClock: parts.leadership.clocks,
    send: (toNode, shard, from, to, message) => mesh.sendRaft(toNode, shard, from, to, message),
    admitsSnapshot: (bytes) => pacer.admits(bytes),
  }
}

/** Starts the metadata actor. `reconcile` is called when the topics or the nodes have changed. */
export function spawnMetadata(
  parts: NodeParts,
  rpc: Peers,
  registrar: Registrar,
  reconcile: () => void,
): ActorRef<MetadataMessage> {
  const { system, opened } = parts
  const mesh = parts.open.mesh()
  const { plan, nodeId } = opened.identity
  const nodes = new ShardNodes(() => parts.machine.metadataReplicas())
  const history = new ApplyHistory()
  const events = metadataEvents(parts, registrar, reconcile)
  let lost = lostMetadataReplica(opened)
  const create = () =>
    new MetadataActor({
      ...sharedByReplicas(parts, rpc),
      node: nodeId,
      nodes,
      history,
      initial: () => initialMetadata(plan),
      forwarder: meshForwarder(rpc),
      lost: () => lost,
      replaced: () => {
        lost = undefined
      },
      peers: () => parts.members.ids().filter((node) => node !== nodeId),
      isUp: (node) => node === nodeId || mesh.peerState(node) === 'up',
      events,
    })
  return system.spawn('metadata', create)
}

export function spawnSupervisor(
  parts: NodeParts,
  rpc: Peers,
  registrar: Registrar,
): ActorRef<SupervisorMessage> {
  const { system, opened, leadership, health } = parts
  const files = new Map<ShardKey, number>()
  for (const [key, { replicaId }] of opened.shards) {
    if (key !== metadataKey) files.set(key, replicaId)
  }
  const beats = new SharedBeat(
    parts.environment.host,
    () => parts.open.mesh().flushSigns(),
    () => parts.liveness.heartbeatSlackMs(),
  )
  const elections = new ElectionQueue(parts.environment.host, parts.options.timing, parts.probe)
  const catchUps = new CatchUpQueue(
    parts.environment.host,
    (node) => parts.open.mesh().bulkQueuedBytes(node),
    parts.probe,
  )
  const idle = new IdleReplicas({
    host: parts.environment.host,
    clusterClock: leadership.clocks,
    metadataIndex: () => parts.machine.settingsIndex,
  })
  const create = () =>
    new PartitionSupervisor(
      {
        ...sharedByReplicas(parts, rpc),
        node: opened.identity.nodeId,
        incarnation: opened.identity.incarnation,
        beats,
        idle,
        elections,
        catchUps,
        files,
        isLost: (shard, replicaId) =>
          opened.amnesiac.some(
            (lost) => lost.replicaId === replicaId && shardKey(lost.shard) === shardKey(shard),
          ),
        executedIndex: opened.executedIndex,
        tuneForReplicas: parts.environment.tuneForReplicas,
        metadata: () => parts.machine,
        level: parts.level,
        shared: parts.shared,
        entryApplied: parts.environment.witness?.applied,
        addressOf: (node) => parts.addressOf(node),
        trustedWallMs: () => leadership.clocks.trustedWallMs(),
        events: {
          leaderChanged: (hint) => leadership.observe(hint),
          retentionHeld: (key, reason) => health.retentionHeld(key, reason),
          halted: (key) => health.halted(key),
        },
        dropping: (shard) => {
          leadership.dropped(shard)
          health.dropped(shard)
        },
        removed: (topicId, replicaId) => registrar.confirmDrop(topicId, replicaId),
        isCaughtUp: () => health.isCaughtUp,
        whenCaughtUp: registrar.sharedCatchUp(),
        lost: (shard, replicaId) => registrar.replaceReplica(shard, replicaId),
        replicasChanged: (shard, now, done) => registrar.replicasChanged(shard, now, done),
      },
      parts.directory,
    )
  return system.spawn('partitions', create)
}
