// Builds the `NodeContext`, the services that handlers use, from the parts of the node. It only delegates, and has
// no logic of its own.

import type { ActorRef } from '@quorate/actors'
import type { Peers } from '../api/peers.ts'
import { natsConnections } from '../doors/nats/monitoring.ts'
import { ledShards } from '../duties/led-shards.ts'
import type { NodeParts } from '../duties/node-parts.ts'
import type { ClusterView, MetadataLog, NodeContext } from '../handlers/common/context.ts'
import { FetchStarts } from '../handlers/common/fetch-starts.ts'
import { LongPolls } from '../handlers/common/long-polls.ts'
import { OlderClients } from '../handlers/common/older-clients.ts'
import { ProducerIds } from '../handlers/common/producer-ids.ts'
import { askMetadata } from '../metadata/metadata-forwarder.ts'
import type { MetadataMessage } from '../metadata/metadata-message.ts'
import { readUsage, topicBytesOf } from '../metrics/limit-gauges.ts'
import { BackupSource } from '../replication/backup-source.ts'
import { ReportPacer } from '../scheduling/report-pacer.ts'
import { publicPlanOf } from '../storage/folder/plan.ts'

export function createContext(parts: NodeParts, peers: Peers): NodeContext {
  const metadataActor = parts.open.metadataActor()
  const { nodeId, environment, journal, directory, givenUp, level, health } = parts
  const { host, random } = environment
  const { groups, held, checks, deadLetterIndexes, degrading, attempts, senders } = parts.shared
  const reports = new ReportPacer(host)
  return {
    host: {
      monotonicMs: () => host.monotonicMs(),
      wallMs: () => parts.leadership.clocks.wallMs(),
      draw: (purpose, bound) => random.integer(purpose, bound),
      after: (delayMs, run) => void parts.later.reply({ delayMs, run }),
    },
    cluster: clusterViewOf(parts),
    plan: publicPlanOf(parts.opened.identity.plan),
    guard: parts.guard,
    quotas: parts.quotas,
    log: environment.log,
    shares: parts.shares,
    reports,
    access: parts.access,
    metadata: () => parts.machine,
    connections: () => [
      ...natsConnections(parts.open.door().monitored(host.wallMs())),
      ...(parts.open.kafkaDoor()?.openConnections() ?? []),
    ],
    metadataLog: metadataLogOf(metadataActor, `${nodeId}/${environment.session}`, journal),
    peers,
    replicas: {
      get: (shard) => directory.ref(shard),
      led: () => ledShards(parts.shared.history, metadataActor, reports),
    },
    health: {
      status: () => health.status(),
      refusing: () => health.refusing(),
      diskMs: () => parts.storage.metrics().walWriteMs(host.monotonicMs()),
      levelHeldBy: () => level.heldBy(),
    },
    givenUp: {
      problem: (node) => givenUp.problem(node),
      includes: (node) => givenUp.includes(node),
      giveUp: (node, done) => givenUp.giveUp(node, guarded(journal, 'give-up', done)),
    },
    secrets: parts.secrets,
    groups,
    longPolls: new LongPolls(),
    olderClients: new OlderClients(),
    fetchStarts: new FetchStarts(),
    producerIds: new ProducerIds(),
    held,
    checks,
    deadLetterIndexes,
    degrading,
    fullDisks: parts.shared.fullDisks,
    diskCaps: parts.shared.diskCaps,
    usage: usageOf(parts),
    attempts,
    senders,
    history: parts.shared.history,
    pause: parts.shared.pause,
    kafka: parts.shared.kafka,
    decoder: parts.shared.decoder,
    backupSource: new BackupSource(parts.storage, parts.pacer),
    changes: parts.changes.log,
  }
}

function usageOf(parts: NodeParts): NodeContext['usage'] {
  return {
    *filling(topicIds) {
      return (yield* readUsage(parts, topicIds)).filling
    },
    topicBytes: () => topicBytesOf(parts.directory),
    dataDirectory() {
      const { diskTotalBytes: totalBytes, diskFreeBytes } = parts.storage.metrics()
      // A simulated disk may be infinite.
      const freeBytes = Number.isFinite(diskFreeBytes) ? diskFreeBytes : undefined
      return { path: parts.options.folder, totalBytes, freeBytes }
    },
  }
}

function clusterViewOf(parts: NodeParts): ClusterView {
  const mesh = parts.open.mesh()
  const { nodeId, members, level, health } = parts
  return {
    self: nodeId,
    autoCreateTopics: parts.options.autoCreateTopics,
    leaders: parts.leadership.table,
    topicIds: parts.topicIds,
    level,
    members: () => members.all(),
    nodeIds: () => members.ids(),
    addressOf: (node) => parts.addressOf(node),
    isUp: (node) => node === nodeId || mesh.peerState(node) === 'up',
    wasLostWithin: (node, timeMs) => parts.changes.wasLostWithin(node, timeMs),
    isSilent: (node) => mesh.peerState(node) === 'down' && mesh.isLinked(node),
    metadataLeader: () => health.metadataLeader,
  }
}

function metadataLogOf(
  actor: ActorRef<MetadataMessage>,
  idPrefix: string,
  journal: NodeParts['journal'],
): MetadataLog {
  let ids = 0
  return {
    requestId: () => {
      ids += 1
      return `${idPrefix}-${ids}`
    },
    propose: (request, deadlineMs, done) =>
      askMetadata(actor, {
        type: 'propose',
        request,
        deadlineMs,
        respond: guarded(journal, request.kind, done),
      }),
    synchronize: (deadlineMs, done) =>
      askMetadata(actor, {
        type: 'read',
        deadlineMs,
        respond: guarded(journal, 'synchronize', done),
      }),
  }
}

/**
 * Wraps a callback so that its exceptions are logged. The callback runs inside an unrelated actor, which it must
 * not crash.
 */
function guarded<Args extends readonly unknown[]>(
  journal: NodeParts['journal'],
  subject: string,
  callback: (...args: Args) => void,
): (...args: Args) => void {
  return (...args) => {
    try {
      callback(...args)
    } catch (error) {
      journal.defect(subject, error)
    }
  }
}
