// The interfaces through which handlers and metrics reach the groups on their own node: the partitions that
// it leads, and the members that have a session with it. node-groups.ts implements them. Every `done`
// callback is called exactly once, either synchronously or later.

import type {
  DecodedRecord,
  GroupMember,
  GroupPartition,
  GroupStart,
  MemberDescription,
  QuorateError,
  SelectionReply,
  Settlement,
  SettlementResult,
} from '@quorate/protocol'
import type { CallResult, Respond } from '../../api/request.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { Inspection } from '../inspection/inspection.ts'
import type { NodeCounts } from '../leases/group-context.ts'
import type { LargeRecord } from '../leases/large-records.ts'
import type { Attendee } from '../leases/member.ts'
import type { NodeRates } from '../rate/node-rates.ts'
import type { Order } from '../selections/order.ts'
import type { MirroredCursor } from './mirrored-cursor.ts'
import type { Sessions } from './sessions.ts'

export interface LocalGroups {
  /** Returns the group's partitions that this node leads. Each appears once the group's start is committed. */
  ledOf(groupId: number): readonly LedGroup[]
  /** Returns what `ledOf` returns, for all groups. */
  allLed(): Iterable<LedGroup>
  /** Returns the delivery of replayed dead letters, if this node leads `$dlq.<group>` and some were replayed. */
  replaysOf(groupId: number): LedGroup | undefined
  /** Returns the members at this node. A member has a session with each node that has a replica of its topic. */
  membersOf(groupId: number): readonly GroupMember[]
  /** Returns the same members as `membersOf`, together with their latest reports. */
  describeMembers(groupId: number): readonly MemberDescription[]
  /** Returns whether any member with a session here has a store, or undefined if there is no such member. */
  usesStore(groupId: number): boolean | undefined
  /** Returns the members with a session here, and those that have left recently. */
  attendeesOf(groupId: number): readonly Attendee[]
  /** Returns true if a plain consumer has a lease, or has recently asked for a record or settled one. */
  hasPlainConsumers(groupId: number): boolean
  /** How long this node has been running. */
  readonly uptimeMs: number
  /** Returns the client process whose session most recently timed out, provided that its connection is still open. */
  silentOf(groupId: number): { readonly process: string; readonly silentMs: number } | undefined
  readonly sessions: Pick<
    Sessions,
    'renew' | 'get' | 'has' | 'callerOf' | 'groupOf' | 'refusalOf' | 'acknowledge'
  >
  readonly plain: PlainConsumers
  readonly rates: Pick<NodeRates, 'lend'>
  readonly counts: Readonly<NodeCounts>
}

/** One group in one partition, at its leader. */
export interface LedGroup {
  readonly group: GroupRecord
  readonly partition: number
  /** Keeps the cursor equal to the group's committed offset. Only a Kafka group has it. */
  readonly mirror?: MirroredCursor | undefined
  /** The leader's term. If two nodes answer for one partition, the one with the higher term is right. */
  readonly term: number
  /** The log time at which the group last had a member, accurate to about an hour. */
  readonly seenMs: number
  /** The number of attempts that have failed under this leader. */
  readonly failures: number
  /** `moved` counts the dead letters that have moved to `$dlq.<group>`, and `unmoved` those still in this partition. */
  readonly moved: number
  readonly unmoved: number
  /**
   * A cheap sort key for reports. It is normally the lag. A group that is stopped, or that has failed or lost
   * records, ranks above all other groups.
   */
  readonly concern: number
  /**
   * Returns the state without reading the log. `oldestTimestampMs` may therefore be absent or a few seconds
   * old, and `stopped` names no keys.
   */
  state(): GroupPartition
  /** Whether `describe` would read the log, because the oldest unsettled record has changed since the last read. */
  readonly isAgeStale: boolean
  describe(done: (state: GroupPartition) => void): void
  /**
   * Moves the group to `to`. This ends all leases, and forgets failed attempts. `way` says what becomes of the parked
   * records, and of the dead letters that are not in `$dlq.<group>` yet. `done` is called after the commit, or with
   * QUORATE_OFFSET_OUT_OF_RANGE, QUORATE_NOT_LEADER, QUORATE_UNKNOWN_OUTCOME or a read error. With `keepsMarks`,
   * consumers' stores still recognise the repeated records.
   */
  reset(
    to: ResetTarget,
    way: ResetWay,
    done: (outcome: CallResult<PartitionReset>) => void,
    keepsMarks?: boolean,
  ): void
  inspect(): Inspection
  /** Runs the next step of an operator's command, such as a park or forward. See ../selections/selections.ts. */
  select(order: Order, done: Respond<SelectionReply>): void
  /** Returns the dead letters that have not moved to `$dlq.<group>` yet, sorted by offset. */
  deadLetters(): readonly FailedRecord[]
  /** Reads one record. `done` gets neither an error nor a record if the batch cannot be decoded. */
  read(offset: number, done: (error?: QuorateError, record?: DecodedRecord) => void): void
}

export type ResetTarget = GroupStart | { readonly offset: number }
/**
 * The kind of cursor change that a reset writes, which depends on the feature level. A dry run writes none. Only
 * `keeping-reset`, which needs feature level 8, keeps the parked records and dead letters below the new offset.
 */
export type ResetWay = 'start' | 'reset' | 'keeping-reset' | 'dry-run'

export interface PartitionReset {
  readonly partition: number
  readonly from: number
  readonly to: number
  /** The number of settled records that will be delivered again. */
  readonly repeated: number
  /** The number of unsettled records below `to`, which will never be delivered. */
  readonly skipped: number
  /** The numbers of parked records below `to`, and of the dead letters there that are not in `$dlq.<group>` yet. */
  readonly setAside: { readonly deadLetters: number; readonly parked: number }
  /** The number of dead letters that had already moved to `$dlq.<group>`. `setAside` does not include them. */
  readonly moved?: number
  /**
   * The log start, if it is above `to` and dead letters have moved. Compaction may have removed the record of a dead letter
   * below it, and the group would not receive that record again.
   */
  readonly compactedBelow?: number
}

export interface FailedRecord {
  readonly offset: number
  readonly attempts: number
  readonly failedTimestampMs: number
  readonly error: string
}

/** Serves consumers that have no session. Each record gets its own lease, which ends after a timeout. */
export interface PlainConsumers {
  /**
   * Leases one record from a partition that this node leads. `done` gets undefined if none came in `waitMs`, and an error
   * if the group waits for a record that is too large for a NATS message.
   */
  next(
    groupId: number,
    waitMs: number,
    done: (taken: PlainDelivery | QuorateError | undefined) => void,
  ): void
  /**
   * Leases the records that are ready, each of a different key, or waits for the first. The request also gets records
   * from partitions that this node begins to lead while it waits. `done` is called later. Returns a function that ends
   * the wait.
   */
  take(
    group: GroupRecord,
    wanted: PlainWanted,
    done: (taken: readonly PlainDelivery[]) => void,
  ): () => void
  /** Reads a leased record again. The outcome is `lost` if its lease has ended. */
  read(lease: string, done: (outcome: CallResult<PlainDelivery> | 'lost') => void): void
  /**
   * Settles a leased record, and calls `done` after the commit. `unknown` means that leadership ended first,
   * and that the next leader may still commit the settlement.
   */
  settle(lease: string, how: PlainSettlement, done: (result: PlainSettled) => void): void
  /** Works like `settle` for several leases. `done` gets their results in the same order, after the last commit. */
  settleAll(
    leases: readonly string[],
    how: PlainSettlement,
    done: (results: PlainSettled[]) => void,
  ): void
  /** Extends a lease. Returns false if it has already ended. */
  renew(lease: string): boolean
}

export interface PlainWanted {
  readonly max: number
  /** The approximate size of the records as JSON. The first record may exceed it. */
  readonly bytesMax: number
  readonly waitMs: number
  /** The name under which the consumer is listed. */
  readonly member?: string | undefined
  /** Returns false while the records could not reach the consumer, so that none is leased to it. */
  readonly isConnected?: () => boolean
  /** Is given if the consumer cannot receive large records. It is called when the group waits for one. */
  readonly refuseLarge?: (record: LargeRecord) => void
}

export type PlainSettlement = Pick<Settlement, 'kind' | 'afterMs' | 'error'>
export type PlainSettled = SettlementResult | 'unknown'

export interface PlainDelivery {
  /** The id of the lease. It consists of digits and `-`, and is never reused. */
  readonly lease: string
  readonly partition: number
  readonly attempt: number
  readonly record: DecodedRecord
  /** True if the record may have crashed a consumer, so that it is delivered alone. */
  readonly isIsolated: boolean
}
