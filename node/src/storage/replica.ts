// A replica while the node runs: its log, its hard state, and the order of what is being persisted.
// Knows nothing of files.
import { QuorateError } from '@quorate/protocol'
import type { HardStateRecord } from './hard-state/hard-state-format.ts'
import type { ShardKey } from './log/log-entry.ts'
import type { ShardLogState } from './log/shard-log.ts'
import type { PersistOrder } from './persist-order.ts'
import type { RecoveredShard } from './storage.ts'

export interface Replica {
  /** Of slots in the hard-state files. */
  readonly pair: number
  readonly log: ShardLogState
  readonly order: PersistOrder
  /** As of the newest request. */
  record: HardStateRecord
}

export function recoveredOf({ log, record }: Replica): RecoveredShard {
  const { shard, replicaId, hardState, tailUnknown } = record
  const { configuration } =
    log.configuration !== undefined && log.configuration.index > record.configurationIndex
      ? log.configuration
      : record
  const condition = tailUnknown ? 'unknown-tail' : 'clean'
  return { shard, replicaId, hardState, configuration, condition, log }
}

export function unknownReplica(shard: ShardKey): QuorateError {
  return new QuorateError('QUORATE_CLOSED', `there is no replica of ${shard} on this node`)
}
