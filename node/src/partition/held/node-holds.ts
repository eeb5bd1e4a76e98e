// The interfaces for a node's held batches (delayed records and open transactions): what handlers and other
// services may ask of a leader, and what leaders ask of their node. This file has only types. held-service.ts
// implements LedHolds, and the handlers implement OtherPartitions.

import type {
  Chunks,
  CommitOperation,
  SettlementResult,
  TransactOperation,
  TransactResult,
} from '@quorate/protocol'
import type { ShardId, ShardKey } from '../../storage/log/log-entry.ts'
import type { BatchPlace, Checks, Hold } from '../parts/held-change.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { OwnTransactionIds } from './own-transaction-ids.ts'

/** The state that all partitions of a node share for held records (delayed records and open transactions). */
export interface NodeHolds {
  /** The `HeldService` of each partition that this node leads and is ready to serve. */
  readonly led: Map<ShardKey, LedHolds>
  /** The leaders that have a backlog of due delayed records, that is more than `roundBatches`. */
  readonly backlogged: Set<LeaderContext>
  readonly others: OtherPartitions
  /** Returns the wall-clock time that the nodes agree on. */
  clusterTimeMs(): number
  /** Returns the time by which records are due. It is earlier than cluster time while that is in doubt. */
  earliestTimeMs(): number
}

/**
 * Looks up the timer whose name has this hash. The verdict is `committed` if it is pending, `aborted` if it was
 * cancelled, and `unknown` if it was delivered or never set. `open` means that a transaction may still set it.
 */
export interface FindTimer {
  readonly kind: 'find-timer'
  readonly hash: string
  /** Receives the number of a pending timer. The number must not be used before the verdict has arrived. */
  readonly found: (number: number) => void
}

/**
 * Pauses or resumes a schedule, or fires a delayed record or a schedule. The verdict is `committed` if that is done, and
 * `unknown` if there is no such record. `releasing` means that a fired record is not readable yet. `open` means that
 * nothing has changed, because a transaction may still set or cancel the name.
 */
export interface Reschedule {
  readonly kind: 'reschedule'
  readonly action: 'pause' | 'resume' | 'fire'
  /** The number of the delayed record, or the hash of its name. */
  readonly target: number | string
}

interface CappedOperation {
  /** Set if the sender is over its disk quota. The operation's batch is then refused with this detail, if it is new. */
  readonly refusal?: string
}

/** An operation whose topic ids are the cluster's internal ones and whose batch is validated. */
export type HeldOperation =
  | (Exclude<TransactOperation, CommitOperation | { kind: 'check-delay' }> & CappedOperation)
  | (CommitOperation &
      CappedOperation & {
        /**
         * Settles the records that the transaction consumes. It is called when nothing else prevents the
         * commit. If it returns `done`, it has passed at most 16 KiB of settlements to the cursor writer, and
         * they go into the same entry as the commit.
         */
        readonly settle?: (() => SettlementResult) | undefined
      })
  | { readonly kind: 'release'; readonly id: string; readonly byCoordinator: true }
  | { readonly kind: 'ask' | 'drop'; readonly id: string; readonly byClient: true }
  /**
   * Stores the progress of a half message's checks. The result is `open`, unless the half message is already
   * decided.
   */
  | { readonly kind: 'check'; readonly id: string; readonly checks: Checks }
  | FindTimer
  | Reschedule

/** Called once, with one result for each operation. */
export type Transacted = (results: readonly TransactResult[]) => void

export interface LedHolds {
  readonly leadership: LeaderContext
  readonly ownIds: OwnTransactionIds
  /** Queues the operations. It may be called from outside the partition actor. */
  transact(operations: readonly HeldOperation[], done: Transacted): void
  /** Returns the hold at the end of the log, which includes uncommitted decisions. */
  hold(id: string): Hold | undefined
  /** Returns the applied decision: true to commit, false to roll back, or undefined if unknown. */
  decision(id: string): boolean | undefined
  /** Returns the holds of the applied state, in no particular order. */
  holds(): Iterable<Hold>
  /**
   * Visits the delayed records that have not been released, in no particular order, and possibly some cancelled ones.
   * If `visit` returns false, the records that come after that one, by due time and then by number, may be skipped.
   */
  visitDelayed(visit: (number: number, dueMs: number) => boolean): void
  /** Reads a held batch. `done` gets undefined if it cannot be read now, and is not called if the leadership ends. */
  read(place: BatchPlace, done: (batch: Chunks | undefined) => void): void
}

export interface OtherPartitions {
  /**
   * Sends the operations once to that partition's leader, on any node. QUORATE_UNKNOWN_TOPIC means that the
   * topic is permanently gone. `done` may be called synchronously, or from outside the partition actor.
   * `extraMs` extends the timeout of the request, so that large batches have time to arrive.
   */
  transact(
    shard: ShardId,
    operations: readonly TransactOperation[],
    done: Transacted,
    extraMs?: number,
  ): void
  /**
   * Returns whether this topic's partitions may coordinate transactions. The metadata log must first mark the
   * topic as a coordinator, so that deleting it waits for its commits. If the mark is missing, this call
   * requests it.
   */
  mayDecide(topicId: number): boolean
}
