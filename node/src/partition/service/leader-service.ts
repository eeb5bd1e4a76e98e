// The interfaces between a partition's leader and its services. A service keeps only in-memory
// state, such as waiting requests and their deadlines, and ends with the leadership.
// partition-leader.ts passes each event to the services, and a new service must be listed there.

import type { Clock } from '@quorate/actors'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { required } from '../../observe/invariants.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { RecentTimes } from '../../observe/recent-times.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import type { RaftHost } from '../../replication/raft-host.ts'
import type { CancellableScope } from '../../scheduling/cancellable-scope.ts'
import type { LogEntry } from '../../storage/log/log-entry.ts'
import type { Storage } from '../../storage/storage.ts'
import type { BatchDecoder } from '../decoding/batch-decoder.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import type { ApplyResult, PartitionMachine } from '../machine/machine.ts'

/** The address at which clients reach a leader. */
export interface LeaderAddress {
  readonly node: string
  readonly address: string
  readonly term: number
}

/**
 * A record at which compaction stops. A record that is too large can be replaced or deleted, but a batch that cannot be
 * decoded must be deleted, because its keys are unknown.
 */
export interface Obstacle {
  readonly offset: number
  readonly reason: 'its batch cannot be decoded' | 'its record is too large without compression'
}

export interface LeaderService {
  /** Called once, when the first entry of the leader's term has committed, just before `applied` is called for it. */
  begun?(): void
  /** Called after these committed entries were applied, with one result for each. */
  applied(entries: readonly LogEntry[], results: readonly ApplyResult[]): void
  /** Called at the time requested with `wakeAt`, or earlier. */
  woken?(): void
  /**
   * Called after `proposeSoon`. The service adds its log entries to `run`, and those of all services are
   * proposed together.
   */
  propose?(run: EntryRun, admission: BatchAdmission): void
  /** Called when leadership has ended. The service must answer all waiting requests. */
  close(leader: LeaderAddress | undefined): void
}

/** What the leader offers to its services. */
export interface LeaderContext {
  readonly host: RaftHost
  readonly machine: PartitionMachine
  /** Says why new records cannot be stored, on this node or on a quorum of the partition's replicas. */
  readonly storage: Pick<Storage, 'writable'>
  /** Applies the disk quota of the user who has set a schedule (see intake/disk-caps.ts). */
  readonly diskCaps: {
    isExceeded(user: string | undefined): boolean
    tryAdmit(user: string | undefined, bytes: number): boolean
  }
  readonly decoder: BatchDecoder
  readonly probe: NodeProbe
  readonly clock: Clock
  /**
   * Runs tasks inside the partition actor. It is cancelled when the leadership ends, before the services are closed. An
   * exception that no task catches restarts the actor.
   */
  readonly scope: CancellableScope
  readonly commitTimes: Pick<RecentTimes, 'typicalMs'>
  /** The state at the end of the log. It is undefined until the leader is ready to serve. */
  readonly admission: BatchAdmission | undefined
  /** Whether leadership is being handed over. Nothing may be appended meanwhile. */
  readonly handingOver: boolean
  /** Returns the topic's settings, or undefined while this node's metadata lags behind the log. */
  config(): TopicConfig | undefined
  /** Returns why new records from producers are refused (see intake/), and counts the refusal. */
  intakeRefusal(others?: readonly number[]): string | undefined
  /** Works like `intakeRefusal`, but counts nothing. */
  wouldRefuse(): string | undefined
  /** Returns false if the partition, or the node of any of its replicas, can remember no more idempotency keys. */
  hasRoomForKey(): boolean
  /** Returns the record at which compaction has stopped, if there is one. */
  compactionObstacle(): Obstacle | undefined
  /** Returns the wall-clock time that the nodes agree on. */
  clusterTimeMs(): number
  /** Returns the time by which records are due. It is earlier than cluster time while that is in doubt. */
  earliestTimeMs(): number
  /** Schedules a call of each service's `propose`, after the actor has handled the messages that are already queued. */
  proposeSoon(): void
  /** Requests a call of `woken` at this time. */
  wakeAt(monotonicMs: number): void
  /**
   * Queues the callback in the partition actor's mailbox. If the actor has stopped, the callback runs
   * immediately, so that no caller hangs.
   */
  runLater(run: () => void): void
  /**
   * Runs one step of a long task, such as a scan. If such steps have used up their time in this turn of the event loop,
   * the step runs in a later turn, inside the partition actor.
   */
  runPaced(step: () => void): void
}

/** Returns the state at the end of the log. The caller must ensure that the leader has begun to serve. */
export function admissionOf({ admission }: LeaderContext): BatchAdmission {
  return required(admission, 'the leader has begun to serve')
}
