// Replays a backup into memory, so that checkers can compare it with a history or with another backup.

import type { Backup } from '@quorate/backup/files/reader'
import {
  type BackupPartition,
  partitionsOf,
  replayMetadata,
  replayPartition,
} from '@quorate/backup/replay/replay'
import type { MetadataMachine } from '@quorate/node/metadata/machine'
import type { PartitionMachine } from '@quorate/node/partition/machine/machine'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import { type LogEntry, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { decodeBatch } from '@quorate/protocol'
import { type EntryFacts, factsOf } from '../../simulator/checkers/commit-history.ts'

export interface ImageRecord {
  readonly offset: number
  readonly value: string
  readonly appendTimeMs: number
  readonly hasTtl: boolean
}

export interface PartitionImage extends BackupPartition {
  /** The partition as `topic/number`. */
  readonly name: string
  /** The state at the end of the log. */
  readonly machine: PartitionMachine
  readonly entries: readonly EntryFacts[]
  readonly records: readonly ImageRecord[]
}

export interface BackupImage {
  readonly backup: Backup
  readonly metadata: MetadataMachine
  readonly partitions: ReadonlyMap<ShardKey, PartitionImage>
}

const decoder = new TextDecoder()

export function imageOf(backup: Backup): BackupImage {
  const metadata = replayMetadata(backup)
  const partitions = partitionsOf(backup, metadata).map((partition) => {
    const entries: EntryFacts[] = []
    const records: ImageRecord[] = []
    const machine = replayPartition(backup, partition, {
      entry: (entry) => {
        entries.push(factsOf(entry))
        for (const record of recordsIn(entry)) records.push(record)
      },
    })
    const { shard } = partition.shard
    const name = `${partition.topic.name}/${shard.partition}`
    return [shardKey(shard), { ...partition, name, machine, entries, records }] as const
  })
  return { backup, metadata, partitions: new Map(partitions) }
}

export function recordsIn(entry: LogEntry): ImageRecord[] {
  const { appendTimeMs } = entry
  return [...batchesOf(entry)].flatMap(({ payload }) =>
    decodeBatch(payload).map(({ offset, value, headers }) => {
      const hasTtl = headers.some(({ key }) => key === 'q-expires-at')
      return { offset, value: decoder.decode(value ?? undefined), appendTimeMs, hasTtl }
    }),
  )
}
