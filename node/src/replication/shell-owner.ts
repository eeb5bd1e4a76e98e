// Defines the interfaces between a replica shell (replica-shell.ts), the owner that interprets the log, and
// the actor and node that they run in.

import type { Clock, Random } from '@quorate/actors'
import type { ReplicaId } from '@quorate/raft'
import type { Peers } from '../api/peers.ts'
import type { BackgroundWork } from '../observe/background-work.ts'
import type { LogEntry, ShardId } from '../storage/log/log-entry.ts'
import type { ApplyHistory } from './apply-history.ts'
import type { IdleReplicas } from './idle-replicas.ts'
import type { DesiredConfiguration, ReplicasNow } from './places.ts'
import type { RaftHost } from './raft-host.ts'
import type { RaftHostOptions, RaftHostOwner } from './raft-owner.ts'
import type { Journal } from './replica-events.ts'
import type { AppliedFiles, MaintenanceOptions, ReplicaMaintenance } from './replica-maintenance.ts'
import type { RecoveredMessage, ReplicaMessage } from './replica-message.ts'
import type { StateCodec } from './state-intake.ts'

export interface ShellOptions
  extends Omit<RaftHostOptions, 'recovered' | 'clock' | 'draw' | 'bootId' | 'patienceMs'> {
  /** A number that identifies this run of the process. It changes with every restart. */
  readonly bootId: number
  readonly background: BackgroundWork
  /** Counts the replica's failures to apply an entry. It survives restarts of the actor. */
  readonly history: ApplyHistory
  /** Used to fetch from other nodes what this replica has lost. */
  readonly rpc: Pick<Peers, 'call'>
  readonly journal: Journal
  /** Wakes replicas whose maintenance has stopped. If it is absent, the maintenance never stops. */
  readonly idle?: Pick<IdleReplicas, 'add' | 'remove'>
  /** Returns true if a replica, which was on `node`, is permanently gone together with its data. */
  readonly isGone: IsGone
  /**
   * Asks the cluster to replace this replica. Called when the replica cannot be repaired and none of its data is needed
   * any more.
   */
  giveUp?(): void
}

export type IsGone = (shard: ShardId, replica: ReplicaId, node: string) => boolean

/** The part of the actor's context that `ReplicaShell` uses. */
export interface ShellContext {
  readonly self: { reply(message: ReplicaMessage | RecoveredMessage): boolean }
  readonly incarnation: number
  readonly clock: Clock
  readonly random: Random
  setTimer(name: string, delayMs: number, message: ReplicaMessage): void
}

export interface ShellOwner<Machine>
  extends StateCodec<Machine>,
    Pick<RaftHostOwner, 'proposed' | 'roleChanged' | 'readReady' | 'readRefused' | 'halted'> {
  readonly rule: ReturnType<MaintenanceOptions['rule']>
  readonly checkpointEntries: number
  /** Called with a machine that was recovered or built from a snapshot, before any entry is applied to it. */
  restored?(machine: Machine): void
  /**
   * Called when a snapshot begins to arrive. If two states may not fit into memory, the owner frees the bulk of this one
   * and returns true. The machine then applies no more entries, and is not checkpointed.
   */
  discard?(machine: Machine): boolean
  /** Called when the replica has started. It may still have committed entries to apply. */
  begun(host: RaftHost): void
  /** Applies one entry. Throws MachineDisagreement if the replica must halt. */
  applyEntry(machine: Machine, entry: LogEntry): AppliedFiles
  /** Called after each batch of entries is applied. */
  applied(entries: readonly LogEntry[]): void
  /** Spreads the steps of a long replay over the turns of the event loop. If it is absent, they follow each other at once. */
  readonly pacer?: { run(step: () => void, later: (run: () => void) => void): void } | undefined
  /** Called periodically on every replica. If the replica leads, the owner should call `maintenance.lead`. */
  maintained(maintenance: ReplicaMaintenance): void
  /**
   * Returns true if `maintained` may find work within `aheadMs` of cluster time, although the replica gets no message and
   * the metadata stays as it is. An owner that has this method must call `ReplicaShell.used` for its own messages.
   */
  hasWorkWithin?(aheadMs: number): boolean
  preferred(): ReplicaId | undefined
  /** True if this replica leads and has applied an entry of its own term. */
  readonly leading: boolean
  desired(): DesiredConfiguration | undefined
  transfer(to: ReplicaId): void
  /** True while a leadership transfer waits for consumers to finish their in-flight messages. */
  readonly draining?: boolean
  /** Reports the committed configuration. See `DriverDependencies.changed`. */
  changed(now: ReplicasNow, done: () => void): void
  retentionHeld(reason: string | undefined): void
}
