// Defines the messages that every replica receives from peers, from storage and from its own timers. Both the
// partition actor and the metadata actor accept them, and replica-shell.ts handles them.
import type { RaftMessage, ReplicaId } from '@quorate/raft'
import type { LogEntry } from '../storage/log/log-entry.ts'
import type { RecoveredShard } from '../storage/storage.ts'
import type { HostCompletion } from './raft-owner.ts'

export type ReplicaMessage =
  | {
      readonly type: 'raft'
      readonly from: ReplicaId
      /** The sender's node. */
      readonly node: string
      readonly message: RaftMessage<LogEntry>
    }
  | {
      readonly type: 'completion'
      readonly incarnation: number
      readonly completion: HostCompletion
    }
  | {
      readonly type: 'checkpoint-saved'
      readonly incarnation: number
      readonly index: number
      readonly error: Error | undefined
    }
  /** Writes a checkpoint for a clean stop, and then responds. */
  | { readonly type: 'checkpoint'; respond(): void }
  | { readonly type: 'tick' }
  /** A late tick, queued again so that the messages that were already waiting are handled first. */
  | { readonly type: 'tick-due' }
  | { readonly type: 'maintain' }
  /** The shard's actual or desired configuration may have changed. */
  | { readonly type: 'members' }
  /** Storage found damage in the log. */
  | { readonly type: 'holes' }
  /** Runs a step of a repair or a replay inside the replica's actor, after a peer or storage has answered or a timer has fired. */
  | { readonly type: 'repair'; readonly incarnation: number; run(): void }
  /** The node's process is gone or, with `isSilent`, it only does not answer. */
  | { readonly type: 'connection-lost'; readonly node: string; readonly isSilent?: boolean }

/** Storage has recovered the shard for this incarnation of the actor, after its earlier writes were fsynced. */
export interface RecoveredMessage {
  readonly type: 'recovered'
  readonly incarnation: number
  readonly error: Error | undefined
  readonly recovered: RecoveredShard | undefined
}
