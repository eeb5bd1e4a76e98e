// Defines the changes that make up a compound entry. They hold batches, make them readable or
// decide their fate, and all changes of an entry take effect atomically. change-codec.ts encodes
// them, and the parts in this folder apply them in order.

import type {
  Chunks,
  HalfOwner,
  IdempotencyHashes,
  PartitionName,
  Receipt,
} from '@quorate/protocol'
import type { Recurrence } from '@quorate/protocol/private'
import type { KafkaChange } from './kafka-change.ts'
import type { TransactionalIdChange } from './kafka-transaction-change.ts'
import type { KeepChange } from './keep-change.ts'
import type { ChangeStep } from './part.ts'

/** The batch of a change, with the checksum that identifies it while it is held. */
export interface ChangeBatch {
  readonly bytes: Chunks
  readonly crc: number
  /** The number of records in the batch. */
  readonly count: number
}

/** The location of a held batch in the log. */
export interface BatchPlace {
  readonly index: number
  /** The byte position within the entry's section of held batches. */
  readonly position: number
  readonly byteLength: number
  readonly crc: number
}

/** The state of the checks that ask a producer group about a half message. */
export interface Checks {
  readonly count: number
  /** The log time of the last check, or 0 before the first. A restore moves it forward. */
  readonly timeMs: number
  readonly unanswered: boolean
  /** Why the last check failed, in at most 512 bytes. */
  readonly lastError: string
}

/** Who decides whether a hold commits: a transaction's coordinator partition, or a half message's producer group. */
export type Owner = PartitionName | HalfOwner

/** Identifies one batch of a transaction or, if `id` is '', the delayed record with this number. */
export interface HeldName {
  readonly id: string
  readonly number: number
}

/** A delayed record that recurs. It is a row of schedules.ts. */
export interface Schedule {
  /** The number of the delayed record. */
  readonly number: number
  /** The hash of the value, the headers and the recurrence, by which an identical definition is recognised. */
  readonly definition: string
  /** The scheduled time of the last tick that was written under this name, or 0 before the first. */
  readonly lastTickMs: number
  /** No tick at or before this time will be written. Invariant: `lastTickMs <= throughMs < dueMs`. */
  readonly throughMs: number
  readonly recurrence: Recurrence
}

/** Says who set a schedule. It is a row of schedules.ts. */
export interface ScheduleSetter {
  /** The number of the schedule's delayed record. */
  readonly number: number
  /** The schedule's name. The audit log needs it when the schedule is cancelled by its id. */
  readonly timer: string
  readonly user: string
}

/** Moves a schedule past the time `throughMs`, and makes `nextMs` its due time. */
interface ScheduleStep {
  readonly number: number
  readonly throughMs: number
  readonly nextMs: number
}

/** The place that a producer has reached in its sequence of records for one partition. */
export interface ProducerPosition {
  readonly producerId: number
  readonly producerEpoch: number
  /** The number of records accepted in the epoch, less multiples of 2^31 as needed to fit into 32 bits. */
  readonly accepted: number
  /** The number of records in each of the latest batches, oldest first. */
  readonly counts: readonly number[]
}

export type HeldChange =
  /**
   * Appends records that are readable immediately: those of an undelayed send, or the coordinator's own share
   * of a transaction.
   */
  | { readonly kind: 'records'; readonly batch: ChangeBatch }
  | {
      readonly kind: 'delay'
      readonly number: number
      readonly dueMs: number
      readonly batch: ChangeBatch
    }
  | { readonly kind: 'cancel'; readonly number: number }
  /** Gives a delayed record the name with this `timerHash`. No other record may have that name. */
  | { readonly kind: 'timer'; readonly hash: string; readonly number: number }
  /** Removes a timer that a newer one of the same name replaces. The partition does not remember it as cancelled. */
  | { readonly kind: 'replace'; readonly number: number }
  /** Makes a named delayed record recur. */
  | { readonly kind: 'schedule'; readonly schedule: Schedule }
  /** Records who set a schedule. It needs `scheduleUsersLevel`. */
  | ({ readonly kind: 'set-by' } & ScheduleSetter)
  /** Gives a delayed record another due time, and says whether it is a paused schedule. It needs `timerControlLevel`. */
  | {
      readonly kind: 'reschedule'
      readonly number: number
      readonly dueMs: number
      readonly isPaused: boolean
    }
  /** Appends the readable record of the tick that was scheduled for `throughMs`. */
  | ({ readonly kind: 'tick'; readonly batch: ChangeBatch } & ScheduleStep)
  /** Skips the overdue ticks before `nextMs` without writing them. */
  | ({ readonly kind: 'skip' } & ScheduleStep)
  /** Remembers the idempotency key of the preceding `records` or `delay`. */
  | {
      readonly kind: 'key'
      readonly hashes: IdempotencyHashes
      readonly receipt: Receipt
    }
  /** Sets how long idempotency keys are remembered, including those already stored. */
  | { readonly kind: 'window'; readonly windowMs: number }
  /** Stores the sequence number and the receipts of a bundle. It follows the bundle's records. */
  | {
      readonly kind: 'bundle'
      readonly producerId: number
      readonly producerEpoch: number
      readonly baseSequence: number
      readonly receipts: readonly Receipt[]
    }
  | ({
      readonly kind: 'hold'
      readonly parts: number
      readonly owner: Owner
      readonly batch: ChangeBatch
    } & HeldName)
  /** Marks the batch of the preceding `hold` as a delayed record. `hash` is the `timerHash` of its name. */
  | {
      readonly kind: 'hold-delay'
      readonly id: string
      readonly part: number
      readonly dueMs: number
      readonly hash: string | undefined
    }
  /** Turns a delayed record of a committed transaction into the ordinary delayed record `number`, without a copy. */
  | {
      readonly kind: 'activate'
      readonly id: string
      readonly part: number
      readonly number: number
      readonly dueMs: number
      readonly place: BatchPlace
    }
  /** Drops a timer of a committed transaction, because it is a cancellation or a later send has set the same name. */
  | { readonly kind: 'discard'; readonly id: string; readonly part: number }
  /** Marks the timers of this name that transactions hold as replaced, up to this `HeldDelay.order`. */
  | { readonly kind: 'supersede'; readonly hash: string; readonly order: number }
  | { readonly kind: 'check'; readonly id: string; readonly checks: Checks }
  /**
   * Records a transaction's outcome at a participant. A rollback drops its batches, and after a commit they
   * become readable.
   */
  | { readonly kind: 'decide'; readonly id: string; readonly commits: boolean }
  /**
   * Copies a held batch to the end of the log. `release` makes the copy readable. `carry` keeps it held, so
   * that retention can delete the old entry.
   */
  | ({ readonly kind: 'release' | 'carry'; readonly batch: ChangeBatch } & HeldName)
  /** The coordinator commits the transaction. */
  | { readonly kind: 'commit'; readonly id: string; readonly others: readonly PartitionName[] }
  /**
   * The coordinator logs `refuse` if a commit fails because the lease on its message was lost, and `finish`
   * when all participants have made the records readable.
   */
  | { readonly kind: 'refuse' | 'finish'; readonly id: string }
  /**
   * The settlements that take effect with this entry's transaction commits, encoded like the payload of a
   * cursor entry.
   */
  | { readonly kind: 'cursor'; readonly payload: Uint8Array }
  /** The leader records the cluster time, against which deadlines are measured. */
  | { readonly kind: 'time'; readonly nowMs: number }
  /** Marks this transaction's deadline as passed, even though the cluster time in the log has not passed it. */
  | { readonly kind: 'expire'; readonly id: string }
  /** The topic is being deleted, so no further hold or commit is accepted. */
  | { readonly kind: 'close' }
  /** Copies the records that survive compaction. It needs `kafkaLevel`. */
  | KeepChange
  /** Changes a Kafka group in `$kafka`. It needs `kafkaLevel`. */
  | { readonly kind: 'kafka'; readonly change: KafkaChange }
  /** Changes a transactional id in `$kafka`. This change and the next two need `kafkaLevel`. */
  | { readonly kind: 'transactional-id'; readonly change: TransactionalIdChange }
  /**
   * Holds the next batch of a Kafka transaction, and stores its sequence numbers in the producer table. `offset` is
   * the provisional offset with which the producer is answered.
   */
  | {
      readonly kind: 'kafka-hold'
      readonly id: string
      readonly home: PartitionName
      readonly offset: number
      readonly batch: ChangeBatch
    }
  /** Records the commit of a Kafka transaction at a participant that holds no batch of it. */
  | { readonly kind: 'kafka-empty'; readonly id: string; readonly home: PartitionName }
  /**
   * Keeps a Kafka transaction open at its coordinator beyond the deadline in its id, until it is committed or refused.
   * `untilMs` is the cluster time at which it times out. This change needs `sizeLevel`.
   */
  | { readonly kind: 'prolong'; readonly id: string; readonly untilMs: number }
  /** Moves a producer from the producer table to the evicted producers. This change and the next need `sizeLevel`. */
  | ({ readonly kind: 'evict-producer' } & ProducerPosition)
  /** Moves an evicted producer back to the producer table. */
  | ({ readonly kind: 'restore-producer' } & ProducerPosition)

/** Counts the batches that a Kafka transaction has sent to one partition. They are numbered from 0. */
export interface KafkaHoldCounts {
  /** The index of the log entry that held the first batch. */
  readonly firstIndex: number
  readonly batches: number
  /** The number of records in all of these batches. */
  readonly records: number
  /** The batches below this number are readable. Invariant: `released < batches`. */
  readonly released: number
}

/** A transaction or half message whose batches this partition holds. It is a row of holds.ts. */
export interface Hold {
  readonly id: string
  readonly owner: Owner
  /** The log time at which the hold's first batch was stored. */
  readonly startedMs: number
  /** A rising number, assigned when the hold begins and again when its coordinator commits it. */
  readonly order: number
  /**
   * The location in the log of each of its batches. An element is undefined if the batch has not arrived or
   * is already readable.
   */
  readonly places: readonly (BatchPlace | undefined)[]
  /** True if the hold is committed, and its batches are waiting to be made readable. */
  readonly committed: boolean
  /**
   * True for a half message that was undecided in a restored backup. It may have been committed after the backup, and
   * its producer may have forgotten that since, so only an operator may roll it back.
   */
  readonly restored: boolean
  readonly checks: Checks
  /** Set for a Kafka transaction. It can have many batches, so each has a row of its own, and `places` is empty. */
  readonly kafka?: KafkaHoldCounts
}

/**
 * The overhead that is counted for each held batch. It exceeds the bytes that copying the batch forward
 * (`carry`) adds, so those copies alone cannot push a topic over its size limit again.
 */
const overheadBytes = 64

export function placeOf({ bytes, crc }: ChangeBatch, { index, position }: ChangeStep): BatchPlace {
  return { index, position, byteLength: bytes.byteLength, crc }
}

export function isCopyOf({ bytes, crc }: ChangeBatch, place: BatchPlace): boolean {
  return place.crc === crc && place.byteLength === bytes.byteLength
}

/** Returns the number of bytes that a batch adds to its partition's total of held bytes. */
export function weightOf({ byteLength }: { readonly byteLength: number }): number {
  return byteLength + overheadBytes
}
