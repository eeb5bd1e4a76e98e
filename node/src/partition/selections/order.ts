// An order is an operator's request to forward, park, list, replay or drop some records of one group in one
// partition. This file defines orders and what they need from the group's delivery. handlers/groups/select.ts
// creates them, and selections.ts runs them.
import type { Selector } from '@quorate/protocol'
import type { TopicMetadata } from '../../metadata/state.ts'
import type { NodeHolds } from '../held/node-holds.ts'
import type { GroupContext } from '../leases/group-context.ts'

/** `forward` and `park` act on unsettled records, and the other actions on parked records. */
export type Action = 'forward' | 'park' | 'list' | 'replay' | 'drop'

export interface Order {
  readonly action: Action
  /** An id that is the same for all requests of one command. */
  readonly call: string
  readonly selector: Selector
  /** The maximum number of records that this request acts on. */
  readonly limit: number
  readonly dryRun: boolean
  /** The name of the partition's topic. */
  readonly topic: string
  /** The destination of a forward. Undefined for other actions. */
  readonly target: ForwardTarget | undefined
}

export interface ForwardTarget {
  readonly topic: TopicMetadata
  held(): NodeHolds
  /** Returns 32 random bits. */
  readonly draw: () => number
}

export interface Suspension {
  readonly sinceMs: number
  /**
   * The offsets of the first matching records. For a handler that is working on one of them, the
   * `limits.drainMs` timeout runs from when the handler began, even if that was before the suspension.
   */
  readonly offsets: ReadonlySet<number>
}

export interface SelectedGroup extends GroupContext {
  /** Increases when a window is created or discarded, and when a reset or retention changes the unsettled records. */
  readonly epoch: number
  /** False while a change such as a reset is waiting for its commit, and after the group has been removed. */
  readonly isSteady: boolean
  /** Stops handing out records until this monotonic time. */
  suspend(untilMs: number): void
  /**
   * Discards the window and its leases, unless a handler may still finish within `limits.drainMs`. Returns
   * true once the group has no window and no pending change, so that the applied cursor can be relied on.
   */
  endWindow(suspension: Suspension): boolean
  /**
   * Reports that these parked records were replayed. It must be called as soon as the replay commits, before
   * any delivery.
   */
  unparked(offsets: readonly number[]): void
}

export function takesOpen({ action }: Order): boolean {
  return action === 'forward' || action === 'park'
}

export function changes({ action, dryRun }: Order): boolean {
  return !dryRun && action !== 'list'
}
