// Defines the interfaces between a Raft host (raft-host.ts), the actor that owns it and the node. It also
// derives the boot id that a replica uses in its Raft replies.

import type { Clock } from '@quorate/actors'
import type { Configuration, Draw, RaftInput, RaftMessage, ReplicaId, Role } from '@quorate/raft'
import type { ClusterLevel } from '../limits/level.ts'
import type { LogFields } from '../observe/log.ts'
import type { NodeProbe } from '../observe/probes.ts'
import type { LogEntry, ShardId } from '../storage/log/log-entry.ts'
import type { RecoveredShard, Storage } from '../storage/storage.ts'
import type { FeedCompletion } from './apply-feed.ts'
import type { CatchUpQueue } from './catch-up-queue.ts'
import type { ElectionQueue } from './election-queue.ts'
import type { ClusterTime } from './log-clock.ts'
import type { NodeLiveness } from './node-liveness.ts'
import type { ShardNodes } from './shard-nodes.ts'
import type { SharedBeat } from './shared-beat.ts'
import type { StateSink } from './state-intake.ts'

/**
 * The result of asynchronous work. It arrives in the owner's mailbox, and the owner passes it to `complete`.
 */
export type HostCompletion =
  /** The result of an operation that the Raft core requested, to be passed to the core as an input. */
  | { readonly kind: 'input'; readonly input: RaftInput<LogEntry> }
  | { readonly kind: 'failed'; readonly error: Error }
  | FeedCompletion

export interface RaftHostOwner {
  /**
   * Applies committed entries in index order, and returns how many. It may stop early to limit its work, and then gets
   * the others again later. It returns 0 only if it has halted the host.
   */
  apply(entries: readonly LogEntry[]): number
  /** Called with the entries that `apply` has just applied, once the host's `applied` includes them. */
  applied(entries: readonly LogEntry[]): void
  roleChanged(role: Role, term: number, leader: ReplicaId): void
  readReady(readId: number, index: number): void
  readRefused(readId: number): void
  /** Starts receiving a snapshot. The state machine built from it is kept until `installed` or the next snapshot. */
  prepare(): StateSink
  /** Switches to the state machine that the last `prepare` built from a snapshot. Its state is at `index`. */
  installed(index: number): void
  /** Called when a new configuration takes effect, and when it is committed. */
  configurationChanged(configuration: Configuration, committed: boolean): void
  /** Logs an event for operators. */
  event(name: string, fields: LogFields): void
  /** Called when the host itself proposes a configuration entry on the leader. */
  proposed(entry: LogEntry): void
  /** Called when the replica halts because its log or its disk cannot be trusted. */
  halted(reason: string): void
  /** Delivers the completion to the owner's mailbox, even if the mailbox is full. */
  completeLater(completion: HostCompletion): void
  /** Asks the owner to call `tick` at this monotonic time. */
  wakeAt(monotonicMs: number): void
  /** Called outside the owner's actor when a peer is vouched for, or no longer is. */
  livenessChanged?(): void
  /** Called when a message was dropped because it failed verification. */
  damagedMessage(from: ReplicaId, reason: string): void
}

export interface RaftHostOptions {
  readonly recovered: RecoveredShard
  /** Maps replicas to nodes. It outlives the host, so nothing is forgotten when the actor restarts. */
  readonly nodes: ShardNodes
  readonly bootId: number
  readonly storage: Storage
  readonly probe: NodeProbe
  readonly clock: Clock
  /**
   * The source of cluster time, the wall-clock time that the nodes agree on. Its `monotonicMs` advances at the same
   * rate as the nodes' wall clocks.
   */
  readonly clusterClock: ClusterTime
  readonly draw: Draw
  readonly timing: RaftTiming
  /**
   * The time added to the first election timeout, so that the preferred leader, which campaigns immediately, can win.
   */
  readonly patienceMs?: number
  /**
   * The heartbeat timer that all shards of the node share. If it is absent, the owner must call `tick` for each
   * heartbeat.
   */
  readonly beats?: Pick<SharedBeat, 'join'>
  /** The node's heartbeats, which let an idle shard rest. If it is absent, the shard always sends its own. */
  readonly liveness?: Pick<NodeLiveness, 'add' | 'graceMs'>
  /** Limits the node's simultaneous elections. If it is absent, the replica campaigns as soon as it times out. */
  readonly elections?: Pick<ElectionQueue, 'mayCampaign' | 'leave'>
  /** Limits the reads of old entries of all partitions together. If it is absent, each read starts at once. */
  readonly catchUps?: Pick<CatchUpQueue, 'add'>
  /** The cluster's feature level. If it is absent, the replica never tells its leader that it is replaying its log. */
  readonly level?: Pick<ClusterLevel, 'has'>
  /** Returns true if the node's rate limit allows sending this many bytes of a snapshot now. */
  admitsSnapshot(bytes: number): boolean
  send(
    toNode: string,
    shard: ShardId,
    from: ReplicaId,
    to: ReplicaId,
    message: RaftMessage<LogEntry>,
  ): void
}

export interface RaftTiming {
  /** The interval between a leader's heartbeats. Default 100. */
  readonly heartbeatMs: number
  /** The lower bound of the random election timeout. Default 600. */
  readonly electionTimeoutMinMs: number
  /** The upper bound of the random election timeout. Default 900. */
  readonly electionTimeoutMaxMs: number
  /** The maximum total size of the entries in one append message. Default 512 KiB. */
  readonly appendBytesMax?: number
  /** The maximum number of append messages in flight to one peer. Default 64. */
  readonly inflightMessagesMax?: number
  /** The maximum total size of the entries in flight to one peer. A single entry may exceed it. Default 8 MiB. */
  readonly inflightBytesMax?: number
  /** The size of one chunk of a snapshot. Default 256 KiB. */
  readonly snapshotChunkBytes?: number
}

const bootIdMax = 0xffff_ffff

/**
 * Returns the boot id that a replica puts in its replies, a nonzero uint32. It changes whenever the process or the
 * actor restarts, which makes the leader discard what it knew about the replica's log.
 */
export function replicaBootId(bootId: number, incarnation: number): number {
  return ((bootId - 1 + incarnation) % bootIdMax) + 1
}
