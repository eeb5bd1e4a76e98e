// The services that a node offers its handlers. Each handler file names the services that it uses with
// `Needs`, so that it can be read and tested without the rest of the node. assembly/node-context.ts builds
// them.

import type { ActorRef } from '@quorate/actors'
import type { NodeState, QuorateError, Verb } from '@quorate/protocol'
import type { ReplyOf } from '@quorate/protocol/private'
import type { Guard } from '../../access/guard.ts'
import type { Quotas } from '../../access/quotas.ts'
import type { SecretRotation } from '../../access/rotation.ts'
import type { OpenConnection } from '../../api/open-connection.ts'
import type { PeerMethod, Peers } from '../../api/peers.ts'
import type { ApiCall, ApiRequest, Respond } from '../../api/request.ts'
import type { ClusterLevel } from '../../limits/level.ts'
import type { LimitUsage } from '../../limits/watched-limits.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import type { ProposalResult } from '../../metadata/metadata-message.ts'
import type { MetadataRequest } from '../../metadata/metadata-request.ts'
import type { ChangeLog } from '../../observe/change-log.ts'
import type { EventLog } from '../../observe/log.ts'
import type { NodeHistory } from '../../partition/activity/node-history.ts'
import type { NodeChecks } from '../../partition/checks/node-checks.ts'
import type { NodePause } from '../../partition/cut/node-pause.ts'
import type { DeadLetterIndexes } from '../../partition/dead-letters/dead-letter-index.ts'
import type { BatchDecoder } from '../../partition/decoding/batch-decoder.ts'
import type { LocalGroups } from '../../partition/delivery/local-groups.ts'
import type { NodeHolds } from '../../partition/held/node-holds.ts'
import type { AttemptLog } from '../../partition/inspection/attempt-log.ts'
import type { Senders } from '../../partition/inspection/senders.ts'
import type { Degrading } from '../../partition/intake/degrading.ts'
import type { DiskCaps } from '../../partition/intake/disk-caps.ts'
import type { FullDisks } from '../../partition/intake/full-disks.ts'
import type { PartitionMessage } from '../../partition/interface/partition-message.ts'
import type { LocalCoordinator } from '../../partition/kafka/coordinator-service.ts'
import type { BackupSource } from '../../replication/backup-source.ts'
import type { LeaderTable } from '../../replication/leader-table.ts'
import type { ShardHealth } from '../../replication/shard-health.ts'
import type { ReportPacer } from '../../scheduling/report-pacer.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { Task } from '../../scheduling/task.ts'
import type { TimeShares } from '../../scheduling/time-shares.ts'
import type { GivenUpNode } from '../../storage/folder/given-up-file.ts'
import type { Members, PublicPlan } from '../../storage/folder/plan.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { FetchStarts } from './fetch-starts.ts'
import type { LongPolls } from './long-polls.ts'
import type { OlderClients } from './older-clients.ts'
import type { ProducerIds } from './producer-ids.ts'
import type { TopicIds } from './topic-ids.ts'

export interface NodeContext {
  readonly host: HostServices
  readonly cluster: ClusterView
  /** The cluster plan from which this node was formatted. */
  readonly plan: PublicPlan
  readonly guard: Guard
  readonly quotas: Quotas
  readonly log: Pick<EventLog, 'warn'>
  /** Spreads work that could take long over several turns of the event loop. */
  readonly shares: TimeShares
  /** Does the same for this node's part of a report, whichever node has asked for it. */
  readonly reports: ReportPacer
  readonly access: { report(): AccessReport }
  /** Returns this node's copy of the cluster metadata, which may lag behind the metadata leader. */
  metadata(): MetadataMachine
  /** Returns the connections of the NATS and Kafka clients that this node serves. */
  connections(): readonly OpenConnection[]
  readonly metadataLog: MetadataLog
  readonly peers: Peers
  readonly replicas: LocalReplicas
  readonly health: LocalHealth
  readonly givenUp: GivenUp
  readonly secrets: SecretRotation
  readonly groups: LocalGroups
  readonly longPolls: LongPolls
  readonly olderClients: OlderClients
  readonly fetchStarts: FetchStarts
  readonly producerIds: ProducerIds
  readonly held: NodeHolds
  readonly checks: NodeChecks
  readonly kafka: Readonly<LocalCoordinator>
  readonly deadLetterIndexes: DeadLetterIndexes
  readonly degrading: Pick<Degrading, 'now'>
  readonly fullDisks: Pick<FullDisks, 'isEmpty' | 'isFull' | 'hasRoom'>
  readonly diskCaps: DiskCaps
  readonly usage: LocalUsage
  readonly attempts: Pick<AttemptLog, 'of'>
  readonly senders: Pick<Senders, 'of'>
  readonly decoder: BatchDecoder
  readonly history: NodeHistory
  readonly pause: Pick<NodePause, 'pause' | 'resume'>
  readonly backupSource: Pick<BackupSource, 'logOf' | 'read' | 'readRecent'>
  readonly changes: Pick<ChangeLog, 'read' | 'whenChanged'>
}

export type Needs<Service extends keyof NodeContext> = Pick<NodeContext, Service>

/** A task that serves a request. Its result is the reply, and whatever it throws fails the request. */
export type ReplyTask<Each extends Verb> = Task<ReplyOf<Each>>

/**
 * Serves one operation. A handler returns no task, and calls `request.respond` itself, if it never waits or if it only
 * passes the client library's request to a partition, as `write`, `take` and `settle` do.
 */
export type OperationHandler<Each extends Verb> = (
  context: NodeContext,
  request: ApiRequest<Each>,
) => ReplyTask<Each> | undefined

export type Handlers<Verbs extends Verb> = { readonly [Each in Verbs]: OperationHandler<Each> }

/** A `Dispatch` that also accepts the handler as an argument, which is how Kafka's adapters run their operations. */
export type DispatchWithHandler = <Each extends Verb>(
  call: ApiCall<Each>,
  handler?: OperationHandler<Each>,
) => void

export type AnyPeerMethod = PeerMethod<unknown, unknown, NodeContext>

/** Declares the operations that a handler file serves, and the peer methods that they call. */
export function handlerModule<Verbs extends Verb>(
  operations: Handlers<Verbs>,
  peerMethods: readonly AnyPeerMethod[] = [],
): { readonly operations: Handlers<Verbs>; readonly peerMethods: readonly AnyPeerMethod[] } {
  return { operations, peerMethods }
}

interface HostServices {
  monotonicMs(): number
  /** Returns cluster time, which can be compared with the times in logs even if this node's own clock is wrong. */
  wallMs(): number
  /** Returns a uniformly distributed integer from 0 to `bound - 1`. */
  draw(purpose: string, bound: number): number
  /** Runs the callback after `delayMs`. An exception from the callback is logged, and does not stop the node. */
  after(delayMs: number, run: () => void): void
}

/** What this node knows about the cluster at the moment. Any of it may be out of date. */
export interface ClusterView {
  /** The id of this node. */
  readonly self: string
  /** True if producing to an unknown topic creates it. */
  readonly autoCreateTopics: boolean
  readonly leaders: LeaderTable
  readonly topicIds: TopicIds
  readonly level: ClusterLevel
  members(): Members
  /** Returns the sorted ids of all nodes in the cluster. */
  nodeIds(): readonly string[]
  addressOf(node: string): string | undefined
  /** Returns false if the node is known to be unreachable. */
  isUp(node: string): boolean
  /** Returns true if the node became unreachable during the last `timeMs`. */
  wasLostWithin(node: string, timeMs: number): boolean
  /**
   * Returns true if the node is unreachable although some link to it is still open, as when it is frozen or cut off. A
   * request to it would then not fail until its timeout.
   */
  isSilent(node: string): boolean
  metadataLeader(): { readonly node: string | undefined; readonly term: number }
}

export interface MetadataLog {
  /** Returns a unique id for one proposal of this node, so that a repeated proposal is applied only once. */
  requestId(): string
  propose(request: MetadataRequest, deadlineMs: number, done: Respond<ProposalResult>): void
  /** A linearizable read: afterwards `metadata()` shows everything that was committed before the call. */
  synchronize(deadlineMs: number, done: Respond<number>): void
}

export interface LedShard {
  readonly shard: ShardId
  readonly health: ShardHealth
}

interface LocalReplicas {
  /** Returns the replica of the partition on this node, if there is one. */
  get(shard: ShardId): ActorRef<PartitionMessage> | undefined
  /** Returns the health of the shards that this node leads, including the metadata log. */
  led(): Task<readonly LedShard[]>
}

/** What a node reports when users change, or before the cluster is locked. */
export interface AccessReport {
  /** The index of the access table that is on the node's disk, or -1 if there is none. */
  readonly savedIndex: number
  readonly anonymousClients: number
  /** The time since the node last audited a failed login or a missing right, or null if it never has. */
  readonly sinceRefusalMs: number | null
}

/** What a node reports about itself. */
export type OwnStatus = Omit<NodeState, 'up'>

interface LocalHealth {
  /** Returns the node's status, for which it visits all its replicas. */
  status(): Steps<OwnStatus>
  refusing(): OwnStatus['refusing']
  /** Returns the recent duration of a WAL write on this node, or undefined if it is unknown. */
  diskMs(): number | undefined
  /** Returns the nodes that prevent the cluster from reaching its next feature level. */
  levelHeldBy(): readonly string[]
}

/** Measures how full this node is. Each call visits all its replicas, so call it once for each request. */
interface LocalUsage {
  /**
   * Returns the instances of limits that have reached `warningShare`, the fullest first. With `topicIds`, it may leave
   * out the limits of other topics.
   */
  filling(topicIds?: ReadonlySet<number>): Steps<readonly LimitUsage[]>
  /** Returns the size of this node's logs, by topic id. */
  topicBytes(): ReadonlyMap<number, number>
  /** Returns the path of the data directory, and the latest measurement of its volume. It visits no replica. */
  dataDirectory(): {
    readonly path: string
    readonly totalBytes: number | undefined
    readonly freeBytes: number | undefined
  }
}

/** The nodes whose disks an operator has declared permanently lost. */
interface GivenUp {
  /** Returns the reason why `node` cannot be declared permanently lost, or undefined if it can. */
  problem(node: GivenUpNode): QuorateError | undefined
  includes(node: GivenUpNode): boolean
  /** Records on disk that an operator has declared the node permanently lost. */
  giveUp(node: GivenUpNode, done: (error: QuorateError | undefined) => void): void
}
