// What the held batches of all partitions of a node share: who leads here, the way to other partitions,
// and the time that due times and deadlines are made of. Made by assembly/node-parts.ts.
import type { ShardKey } from '../../storage/log/log-entry.ts'
import type { NodeChecks } from '../checks/node-checks.ts'
import type { LedHolds, OtherPartitions } from './led-holds.ts'

export interface NodeHolds {
  /** Of the leaders that may serve. */
  readonly led: Map<ShardKey, LedHolds>
  readonly others: OtherPartitions
  readonly checks: NodeChecks
  /** As the nodes agree on it. */
  calendarMs(): number
}
