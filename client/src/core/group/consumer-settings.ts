// The types for a consumer's settings, and for the events that it reports to the code that runs its handlers.
import type { GroupSettings, GroupStart, QuorateError } from '@quorate/protocol'
import type { Lease } from './lease.ts'

export interface ConsumerSettings extends GroupSettings {
  readonly group: string
  /** A topic name or a pattern. */
  readonly topic: string
  readonly from: GroupStart
  readonly concurrency: number
  /** The maximum number of records in one handler call. */
  readonly batch: number
  /** The time limit of one handler call. It may be infinite. */
  readonly timeoutMs: number
  /** Whether the program pulls messages one by one in a loop, instead of passing a handler. */
  readonly isLoop: boolean
  /** Whether the consumer closes once no record is left that could be delivered now. */
  readonly untilEnd: boolean
  /**
   * Whether the consumer has a store. The nodes must then supply a `markScope`, which is part of the key
   * under which the store marks a message as handled.
   */
  readonly marks?: boolean
  readonly diagnostics?: boolean
  /** Whether the consumer adopts the group's settings, and applies its own only if the group has none. */
  readonly keepsSettings?: boolean
}

export interface ConsumerListener {
  /**
   * The consumer has joined, and the group's start position is fixed. The consumer requests no records until
   * `ConsumerCore.start` is first called.
   */
  started(): void
  /** A call of `start` may now return work. */
  ready(): void
  /** The lease of a started record was aborted. The listener must not call back into the consumer. */
  aborted(lease: Lease): void
  /**
   * Called when the handler call for these records has timed out. Their attempts fail, but the handler keeps
   * running.
   */
  timedOut(leases: readonly Lease[], error: QuorateError): void
  /** The transaction that carried the lease's acknowledgement has committed. */
  committed?(lease: Lease): void
  /** The transaction that carried the lease's acknowledgement was aborted, so the attempt has failed. */
  notCommitted?(lease: Lease, thrown: unknown): void
  /** The consumer is closing and will start no more work. */
  draining?(): void
  /** Called once, when the consumer has ended. `error` is set if a permanent failure ended it. */
  ended(error?: QuorateError): void
}
