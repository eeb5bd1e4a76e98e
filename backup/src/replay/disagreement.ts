// Checks that the partitions of a consistent backup agree about their transactions, as they do at any one instant.
import type { MetadataMachine } from '@quorate/node/metadata/machine'
import { parseShardKey, type ShardKey } from '@quorate/node/storage/log/log-entry'
import { shardName } from '../files/manifest.ts'
import type { Backup } from '../files/reader.ts'
import { matchTransactions } from './matching.ts'

/**
 * Describes a transaction about which the logs of a consistent backup disagree, if there is one. A salvaged backup has
 * its report instead. `idle` is as in `MatchOptions`. Throws QUORATE_BACKUP_DAMAGED if a file is damaged.
 */
export function disagreementIn(
  backup: Backup,
  metadata: MetadataMachine,
  idle: ReadonlySet<ShardKey> = new Set(),
): string | undefined {
  if (backup.manifest.kind !== 'consistent') return undefined
  const options = { idle, isConsistent: true, mismatchesMax: 1 }
  const { mismatches, isTruncated } = matchTransactions(backup, metadata, options)
  const [first] = mismatches
  if (first === undefined) return undefined
  const [name] = first.lacking.map(parseShardKey).map((shard) => {
    const topic = metadata.topicById(shard.topicId)?.name
    return shardName(topic === undefined ? { shard } : { shard, topic })
  })
  const others = isTruncated ? ', and other transactions disagree too' : ''
  return `transaction ${first.id} is committed, but ${name} lacks its part${others}`
}
