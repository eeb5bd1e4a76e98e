// The operations of `transact` and their results (verdicts). A partition's leader applies them to held batches,
// which are stored but not yet visible. Every operation is safe to repeat and may arrive late. transact-codec.ts
// has the encoding.

import type { LeaderHint } from '../bodies/topic-bodies.ts'
import type { Chunks } from '../bytes/chunks.ts'
import type { ErrorCode } from '../errors/error.ts'

export interface PartitionName {
  readonly topicId: number
  readonly partition: number
}

/** One of a transaction's batches for a partition. On commit, the batches get their offsets in the order of `part`. */
export interface HeldPart {
  /** The transaction id (see transaction-id.ts). It contains a deadline, after which batches are refused. */
  readonly id: string
  /** The index of this batch. Invariant: `0 <= part < parts`. */
  readonly part: number
  readonly parts: number
  /** The records. The batch has no producer id, because the transaction id already makes it idempotent. */
  readonly batch: Chunks
  /**
   * If set, the batch has one record, and the commit turns it into a delayed record instead of making it readable.
   * A client may send this only to a cluster that has `timersLevel`.
   */
  readonly delay?: PartDelay | undefined
}

/** The delay of a record in a transaction. */
export interface PartDelay {
  /** The due time in cluster time, or `cancellingDueMs` if the cluster has `timerControlLevel`. */
  readonly dueMs: number
  /** The name of the timer that the record sets, which is also the record's key. */
  readonly timer?: string | undefined
}

/** Says which producers are asked to decide a half message. It is the same for all batches of that half message. */
export interface HalfOwner {
  readonly producerGroup: string
  /** The member of the producer group that sent the half message. */
  readonly sender: string
  /**
   * The hashes of the half message's ordering keys. Half messages of one producer group that share a hash become
   * visible in the order in which they were stored.
   */
  readonly keyHashes: readonly number[]
}

/** Identifies the message that a transaction acknowledges. That message's partition is the coordinator. */
export interface TransactionAck {
  readonly session: string
  readonly member: number
  readonly term: number
  readonly token: number
  readonly offset: number
}

export interface CommitOperation {
  readonly kind: 'commit'
  readonly id: string
  /** The participant partitions. The coordinator is among them if it holds batches in addition to `batch`. */
  readonly others: readonly PartitionName[]
  readonly ack?: TransactionAck | undefined
  /** The coordinator partition's own records. It is empty if there are none. */
  readonly batch: Chunks
}

/** One operation of `transact`. Each comment names the possible verdicts. */
export type TransactOperation =
  /**
   * Stores a batch without making it visible. The verdict is `open` or `aborted`, or `committed` for a late
   * duplicate.
   */
  | ({ readonly kind: 'hold'; readonly home: PartitionName } & HeldPart)
  | ({ readonly kind: 'half' } & HalfOwner & HeldPart)
  /**
   * Commits the transaction. It is sent to the coordinator once all batches are held. Any verdict is possible, and
   * `open` means that the client should retry.
   */
  | CommitOperation
  /**
   * Asks the coordinator for the transaction's state (a `Verdict`) without changing anything. Any verdict is
   * possible.
   */
  | { readonly kind: 'ask'; readonly id: string }
  /**
   * Sent to a participant. `release` commits, and `drop` rolls back. Clients are allowed to send `release` only for
   * half messages. The verdict is that of the first decision (`committed`, `releasing` or `aborted`). It can also
   * be `unknown`, or `open` while some of the batches are missing.
   */
  | { readonly kind: 'release' | 'drop'; readonly id: string }
  /**
   * Works like `release` for a Kafka transaction. The participant logs the commit even if it holds no batch. Only
   * nodes send it, and only in a cluster that has `kafkaLevel`.
   */
  | { readonly kind: 'kafka-release'; readonly id: string; readonly home: PartitionName }
  /**
   * Cancels a delayed record. The verdict is `aborted`, or `unknown` if the record is already visible or is not
   * found.
   */
  | { readonly kind: 'cancel'; readonly number: number }
  /**
   * A node sends this before it deletes a topic. The verdict `committed` means that every transaction committed by
   * this partition has been fully released, so its records are readable.
   */
  | { readonly kind: 'close' }
  /**
   * Asks whether the topic would accept a record with this due time, and changes nothing. The result is `open` or
   * QUORATE_DELAY_TOO_LONG. A client may send this only to a cluster that has `timersLevel`.
   */
  | { readonly kind: 'check-delay'; readonly dueMs: number }

/**
 * The state of a transaction. It is reported only once the log entry that establishes it is committed.
 * - `open`: it is not decided yet.
 * - `committed`: it is committed, and all its records are readable.
 * - `releasing`: it is committed, but some records were not yet readable after a short wait.
 * - `aborted`: it will never commit. For a hold, the batch came too late or after a rollback.
 * - `lease-lost`: it was aborted, because the sender lost the lease of the message that it acknowledges.
 * - `unknown`: the partition does not remember it.
 */
export type Verdict = 'open' | 'committed' | 'releasing' | 'aborted' | 'lease-lost' | 'unknown'

/** The result of one operation. An error describes only this attempt, so an earlier attempt may have taken effect. */
export type TransactResult = Verdict | { readonly error: ErrorCode; readonly detail?: string }

export interface TransactRequest extends PartitionName {
  /** The leader processes the operations in this order. */
  readonly operations: readonly TransactOperation[]
}

export interface TransactReply {
  /** One result for each operation, in the same order. */
  readonly results: readonly TransactResult[]
  /** The leader to which the operations should be sent instead. */
  readonly leader?: LeaderHint | undefined
}
