// The types shared by the classes that deliver to one group in one partition. GroupContext gives them the
// group's settings, its committed cursor and the cursor writer. ../delivery/group-delivery.ts implements it.

import type { Clock } from '@quorate/actors'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import type { Cursor } from '../cursors/cursor.ts'
import type { Failure } from '../cursors/failures.ts'
import type { CursorWriter } from '../service/cursor-writer.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { Flow } from './flow.ts'
import type { AbandonedRecords, Run } from './leases.ts'
import type { PartitionBatches } from './partition-batches.ts'

export interface NodeCounts {
  sessions: number
  windowBytes: number
  windowBytesMax?: number
  /** The size of the batches that are cached for delivery. */
  batchBytes: number
  /** The numbers of records that were delivered, acknowledged and expired since the node started. */
  delivered: number
  acknowledged: number
  expired: number
  /**
   * The last token given to a `Run` (a member's lease on a key). All partitions share the counter, so a lower
   * token means an older lease.
   */
  token: number
  /** The number of keys that are leased to a member, or that wait for their last settlement to commit. */
  runs: number
}

export interface GroupContext {
  readonly group: GroupRecord
  readonly partition: number
  /** The number of partitions of the topic. */
  readonly partitions: number
  readonly term: number
  /**
   * The applied cursor. It may lag for leased keys, but is current for all other keys and for records outside
   * the window.
   */
  readonly cursor: Cursor
  /** True if cursor changes store the reason why a record was not handled, such as expiry. Once true, it stays true. */
  readonly isCounting: boolean
  /** True if the option `maxMessageBytes` of the group's topic has been raised. */
  readonly allowsLargeRecords: boolean
  /** The high watermark. */
  readonly endOffset: number
  readonly writer: CursorWriter
  readonly batches: Pick<PartitionBatches, 'at' | 'readAhead' | 'walkedBytes'>
  readonly counts: NodeCounts
  readonly flow: Flow
  readonly abandoned: AbandonedRecords
  readonly clock: Clock
  readonly probe: NodeProbe
  logTimeMs(): number
  /** Returns the wall-clock time that the nodes agree on. */
  clusterTimeMs(): number
  /** Schedules delivery for this group, because there may be a record to hand out. */
  wake(): void
  wakeAt(monotonicMs: number): void
  /** Starts to change the cursor to the sparse form. Returns false if the cluster's feature level is too low. */
  beginSparse(): boolean
  attemptFailed(run: Run, failure: Failure): void
}

export interface Sleeper {
  wake(): void
}

/** What the classes that work on a group need from its partition. DeliveryService implements it. */
export interface LedPartition {
  readonly leadership: LeaderContext
  readonly writer: CursorWriter
  readonly event: TellEvent
  wakeAt(sleeper: Sleeper, monotonicMs: number): void
}
