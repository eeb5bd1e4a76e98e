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
import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { kept } from '@quorate/node/partition/parts/kept'
import { batchesOfRecords, unpackRecords } from '@quorate/node/partition/reading/packed-records'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import {
  EntryType,
  type LogEntry,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { type Chunks, decodeBatch, joinChunks } from '@quorate/protocol'
import { type EntryFacts, factsOf } from '../../simulator/checkers/commit-history.ts'

export interface ImageRecord {
  readonly offset: number
  readonly key: string | undefined
  readonly value: string
  readonly appendTimeMs: number
  readonly hasTtl: boolean
  /** The stored size of the record's batch. */
  readonly batchBytes: number
}

export interface PartitionImage extends BackupPartition {
  /** The partition as `topic/number`. */
  readonly name: string
  /** The state at the end of the log. */
  readonly machine: PartitionMachine
  readonly entries: readonly EntryFacts[]
  /** The survivors of compaction below the log start, followed by the records of the log's own entries. */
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
    const originals: ImageRecord[] = []
    const copies = new Map<number, ImageRecord[]>()
    const machine = replayPartition(backup, partition, {
      entry: (entry) => {
        entries.push(factsOf(entry))
        for (const record of recordsIn(entry)) originals.push(record)
        if (entry.type === EntryType.compound) copies.set(entry.index, survivorsIn(entry))
      },
    })
    const { shard, start } = partition.shard
    const survivors = machine.part(kept).ranges.flatMap(({ index, firstOffset, nextOffset }) => {
      const [from, to] = [
        Math.max(firstOffset, machine.readableFrom),
        Math.min(nextOffset, start.endOffset),
      ]
      return (copies.get(index) ?? []).filter(({ offset }) => offset >= from && offset < to)
    })
    const records = [...survivors, ...originals]
    const name = `${partition.topic.name}/${shard.partition}`
    return [shardKey(shard), { ...partition, name, machine, entries, records }] as const
  })
  return { backup, metadata, partitions: new Map(partitions) }
}

export function recordsIn(entry: LogEntry): ImageRecord[] {
  return batchesOf(entry).flatMap(({ payload }) => recordsOfBatch(payload, entry.appendTimeMs))
}

function survivorsIn(entry: LogEntry): ImageRecord[] {
  const packed = changesOf(entry).flatMap((change) => (change.kind === 'keep' ? change.batch : []))
  return packed
    .flatMap(({ bytes }) => batchesOfRecords(unpackRecords(joinChunks(bytes)), Infinity))
    .flatMap(({ payload, appendTimeMs }) => recordsOfBatch(payload, appendTimeMs))
}

function recordsOfBatch(batch: Chunks, appendTimeMs: number): ImageRecord[] {
  return decodeBatch(batch).map(({ offset, key, value, headers }) => {
    const hasTtl = headers.some(({ key }) => key === 'q-expires-at')
    const texts = {
      key: key === null ? undefined : decoder.decode(key),
      value: decoder.decode(value ?? undefined),
    }
    return { offset, ...texts, appendTimeMs, hasTtl, batchBytes: batch.byteLength }
  })
}
