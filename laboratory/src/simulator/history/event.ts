// The format of a history, which lists what the clients of a broker did and saw. Simulated
// clusters, real processes and other brokers all use it, and docs/reference/testing.md describes
// each field. An operation is an `invoke` event and at most one `ok`, `fail` or `info` event whose
// `of` refers to it. `info` is not a failure: the operation may have taken effect, or may still do
// so. Events must be in the order in which they happened, so anyone who merges the histories of
// several machines has to establish that order.

export interface HistoryTopic {
  readonly topic: string
  readonly partitions: number
  /** True if the offsets of each partition start at 0 and have no gaps. Defaults to false. */
  readonly dense?: boolean
}

/** The facts about a run that are known before recording starts. */
export interface HistorySetting {
  /** The origin of the history: `simulation`, `processes`, `jetstream`, or any text of your own. */
  readonly source: string
  readonly seed?: number
  readonly topics: readonly HistoryTopic[]
  /** True if the broker promises to store each record only once, even if its send is retried. */
  readonly idempotent: boolean
  /** True if retention may delete old records during the run. */
  readonly retention: boolean
}

/** The first line of a history file. `history` is the version of the format. */
export interface HistoryHeader extends HistorySetting {
  readonly history: 1
}

export interface HistoryPartition {
  readonly topic: string
  readonly partition: number
}

/** A record as the client sent it. */
export interface SentRecord {
  readonly topic: string
  /** The value must be unique within the history. */
  readonly value: string
  readonly key?: string
  /** If this is absent, the client chooses the partition, by the key if there is one. */
  readonly partition?: number
  /** The producer id, epoch and sequence number by which the broker detects a duplicate. */
  readonly producer?: { readonly id: string; readonly epoch: number; readonly sequence: number }
}

/** Says where a record was stored. `offset` is absent if the broker did not report one. */
export interface SendAnswer {
  readonly partition: number
  readonly offset?: number
}

export interface PolledRecord extends HistoryPartition {
  readonly offset: number
  readonly value: string
  readonly key?: string
}

export interface PollAnswer {
  /** The records, in the order in which the client received them. */
  readonly records: readonly PolledRecord[]
  /** The consumer group for which the process polls. */
  readonly group?: string
}

/** Says that the process has acknowledged a record on behalf of its group. */
export interface Acknowledgement extends HistoryPartition {
  readonly group: string
  readonly offset: number
}

/** Sends that take effect together or not at all. */
export interface HistoryTransaction {
  readonly sends: readonly SentRecord[]
}

export interface TransactionAnswer {
  /** The answer to each send, in the order of the sends. */
  readonly sends: readonly SendAnswer[]
  /** The records that were polled inside the transaction. */
  readonly records?: readonly PolledRecord[]
}

/**
 * Where a reader resumes in a partition: at the first record at or after `offset`. Null means that the
 * position is unknown.
 */
export interface ReadPosition extends HistoryPartition {
  readonly offset: number | null
}

/** Says that the process now reads these partitions, starting at these positions. */
export interface ReadAssignment {
  readonly positions: readonly ReadPosition[]
  /**
   * Marks the final read, in which the process reads everything after all sends have ended. Its
   * positions are the starts of the partitions, and its `ok` event means that it reached their
   * ends.
   */
  readonly final?: boolean
}

/** Reports the end of a partition, which is the offset that its next record will get. */
export interface EndAnswer {
  readonly offset: number
}

/** The value of a register. Null means that the register has no value. */
export type RegisterValue = string | number | boolean | null

export interface RegisterCall {
  readonly register: string
  readonly do: 'read' | 'write' | 'compare-and-set'
  /** The value that a write or a compare-and-set stores. */
  readonly to?: RegisterValue
  /** The value that a compare-and-set expects to find. */
  readonly from?: RegisterValue
}

export interface RegisterAnswer {
  /** The value that was read. A compare-and-set that omits it found the expected value (`from`) and succeeded. */
  readonly value?: RegisterValue
}

/**
 * Exempts partitions from the checks for loss, because they suffered more damage than a cluster
 * must survive.
 */
export interface Excuse {
  readonly partitions: readonly HistoryPartition[]
  readonly why: string
}

/** Says why an operation failed or why its outcome is unknown. */
export interface Reason {
  readonly code?: string
}

type Nothing = Readonly<Record<string, never>>

/** Maps each kind of operation (an event's `f`) to the type of `value` in its `invoke` event. */
export interface Invocations {
  readonly send: SentRecord
  readonly poll: Nothing
  readonly assign: ReadAssignment
  readonly end: HistoryPartition
  readonly register: RegisterCall
  readonly ack: Acknowledgement
  readonly transaction: HistoryTransaction
  readonly excuse: Excuse
}

/** Maps each kind of operation (an event's `f`) to the type of `value` in its `ok` event. */
export interface Answers {
  readonly send: SendAnswer
  readonly poll: PollAnswer
  readonly assign: Nothing
  readonly end: EndAnswer
  readonly register: RegisterAnswer
  readonly ack: Nothing
  readonly transaction: TransactionAnswer
  readonly excuse: Nothing
}

export type HistoryFunction = keyof Invocations

interface EventBase {
  /** The position of the event in the history. Indexes start at 0 and have no gaps. */
  readonly index: number
  /**
   * The name of the client process that performed the operation. Its operations are ordered, but several may
   * be in progress at once.
   */
  readonly process: string
  /** The time since an arbitrary origin that is the same for all events. It never decreases. */
  readonly timeMs: number
}

export type InvokeEvent = {
  readonly [F in HistoryFunction]: EventBase & {
    readonly type: 'invoke'
    readonly f: F
    readonly value: Invocations[F]
  }
}[HistoryFunction]

export type OkEvent = {
  readonly [F in HistoryFunction]: EventBase & {
    readonly type: 'ok'
    readonly f: F
    /** The index of the invocation. A poll has none if its records were pushed to the client. */
    readonly of?: number
    readonly value: Answers[F]
  }
}[HistoryFunction]

export type UnansweredEvent = EventBase & {
  /**
   * `fail` means that the operation had no effect and never will. `info` means that its outcome is
   * unknown.
   */
  readonly type: 'fail' | 'info'
  readonly f: HistoryFunction
  readonly of: number
  readonly value: Reason
}

export type HistoryEvent = InvokeEvent | OkEvent | UnansweredEvent

export interface History {
  readonly header: HistoryHeader
  readonly events: Iterable<HistoryEvent>
}

/** Thrown for a malformed or self-contradictory history, which proves nothing about the broker. */
export class HistoryError extends Error {
  override readonly name: string = 'HistoryError'
}
