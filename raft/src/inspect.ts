// Builds a copy of one replica's state for status pages, traces and tests. The copy does not change
// later, and the core never reads it.
import { learnersOf } from './membership.ts'
import type { ProgressState } from './progress.ts'
import type { Raft } from './raft.ts'
import { type Condition, conditionOf } from './recovery.ts'
import type { Configuration, RaftEntry, ReplicaId, Role } from './types.ts'

/** What a leader knows about the replication to one peer, as reported by `inspectRaft`. */
export interface ProgressInspection {
  readonly id: ReplicaId
  readonly learner: boolean
  readonly state: ProgressState
  readonly match: number
  /** The last index that the peer has synced. Unlike `match`, it includes unreadable entries. */
  readonly reached: number
  /** True while the peer counts toward no quorum, because it may have lost acknowledged entries. */
  readonly recovering: boolean
  /** True while the peer reports that it is replaying its log. No leadership is transferred to it. */
  readonly replaying: boolean
  readonly next: number
  readonly inflightMessages: number
  readonly inflightBytes: number
  readonly paused: boolean
  readonly session: number
  readonly heardMs: number
  /** The first index that the host is reading from disk for this peer, or 0 if no read is pending. */
  readonly readingFrom: number
  /** The snapshot being sent to the peer. It is set once the first bytes have been read. */
  readonly snapshot: SnapshotInspection | undefined
}

/** The progress of a snapshot transfer. `received` and `totalBytes` count bytes. */
export interface SnapshotInspection {
  readonly index: number
  readonly received: number
  readonly totalBytes: number
}

/** A copy of one replica's state at one moment, as returned by `inspectRaft`. */
export interface RaftInspection {
  readonly id: ReplicaId
  readonly role: Role
  readonly term: number
  readonly votedFor: ReplicaId
  /** The leader's id, or 0 if no leader is known. */
  readonly leader: ReplicaId
  readonly commit: number
  readonly stable: number
  /** The index of the first log entry that is still in memory. */
  readonly firstIndex: number
  readonly lastIndex: number
  readonly lastTerm: number
  /** The configuration in force, which may not be committed yet. */
  readonly configuration: Configuration
  /** The index of the configuration's entry, or the log's base if it was restored from there. */
  readonly configurationIndex: number
  readonly configurationCommitted: boolean
  readonly condition: Condition
  /** The last index before the first unreadable entry, or Infinity if there is none. */
  readonly cleanThrough: number
  /**
   * The voters that this replica is waiting for before it can decide whether an unreadable entry
   * was never committed and may be discarded.
   */
  readonly waitsFor: readonly ReplicaId[]
  /** True if the current term and vote are on disk. */
  readonly hardStateStored: boolean
  readonly outstandingPersists: number
  readonly heldReplies: number
  readonly halted: boolean
  /** True if this replica leads and has committed an entry of its term, so it may serve. */
  readonly serving: boolean
  /**
   * The target of the current leadership transfer, or 0 if there is none. The host must not propose
   * entries during a transfer.
   */
  readonly transferring: ReplicaId
  /** The snapshot that this replica is receiving from the leader, if any. */
  readonly snapshot: SnapshotInspection | undefined
  /** The last snapshot that was refused because it exceeded `snapshotBytesMax`. */
  readonly refusedSnapshot: { readonly index: number; readonly totalBytes: number } | undefined
  readonly readPosition: number
  readonly waitingReads: number
  /** The replication progress of each peer. It is empty unless this replica leads. */
  readonly progress: readonly ProgressInspection[]
}

/**
 * Returns a copy of the replica's state for status pages, traces and tests. It includes the role,
 * term, log indexes and configuration, and on a leader the progress of each peer. Later steps do
 * not change the copy.
 */
export function inspectRaft<Entry extends RaftEntry>(raft: Raft<Entry>): RaftInspection {
  const { log, persists, leadership, recovery } = raft
  const progress = leadership?.progress ?? []
  const { configuration, index } = raft.membership.placed
  return {
    id: raft.options.id,
    role: raft.role,
    term: raft.term,
    votedFor: raft.votedFor,
    leader: raft.leader,
    commit: log.commit,
    stable: log.stable,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    configuration,
    configurationIndex: index,
    configurationCommitted: index <= log.commit,
    condition: conditionOf(recovery),
    cleanThrough: recovery.cleanThrough,
    waitsFor: recovery.waitsFor,
    hardStateStored: persists.hardStateId === 0,
    outstandingPersists: persists.outstanding.length,
    heldReplies: persists.held.length,
    halted: raft.halted,
    serving: leadership?.serving ?? false,
    transferring: leadership?.transfer?.to ?? 0,
    snapshot: raft.assembly && {
      index: raft.assembly.snapshot.index,
      received: raft.assembly.received,
      totalBytes: raft.assembly.totalBytes,
    },
    refusedSnapshot: raft.refusedSnapshot,
    readPosition: leadership?.reads.position ?? 0,
    waitingReads: leadership?.reads.waiting.length ?? 0,
    progress: progress.map((peer) => ({
      id: peer.id,
      learner: learnersOf(configuration).includes(peer.id),
      state: peer.state,
      match: peer.match,
      reached: peer.reached,
      recovering: peer.fence !== undefined,
      replaying: peer.isReplaying,
      next: peer.next,
      inflightMessages: peer.inflightMessages,
      inflightBytes: peer.inflightBytes,
      paused: peer.paused,
      session: peer.session,
      heardMs: peer.heardMs,
      readingFrom: peer.readingFrom,
      snapshot: peer.transfer?.point && {
        index: peer.transfer.point.index,
        received: peer.transfer.offset,
        totalBytes: peer.transfer.totalBytes,
      },
    })),
  }
}
