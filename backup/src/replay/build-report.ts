// Computes the report of a salvaged backup from its logs. report.ts defines the fields.

import type { MetadataMachine } from '@quorate/node/metadata/machine'
import { required } from '@quorate/node/observe/invariants'
import { type DeadLetterMismatch, surveyPartitions } from '@quorate/node/partition/restore/survey'
import {
  metadataKey,
  parseShardKey,
  type ShardId,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { deadlineOf, isLetterTopic } from '@quorate/protocol'
import { readFilesAhead } from '../files/data-file.ts'
import type { BackupShard } from '../files/manifest.ts'
import { filesOf } from '../files/manifest.ts'
import { hasTransactions, matchTransactions } from './matching.ts'
import type { TransactionMismatch } from './mismatch.ts'
import { partitionsOf, type ReplaySource, replayMetadata, replayPartition } from './replay.ts'
import {
  type LogOrigin,
  type ReportedDeadLetters,
  type ReportedLog,
  type ReportedPlace,
  type ReportedTransaction,
  type SalvageReport,
  transactionsMax,
} from './report.ts'

/** Replays all logs, which verifies them, and compares them. Throws QUORATE_BACKUP_DAMAGED. */
export function buildReport(
  source: ReplaySource,
  originOf: (shard: ShardId) => LogOrigin,
  nodes: readonly string[] = [],
): SalvageReport {
  const metadata = replayMetadata(source)
  const partitions = partitionsOf(source, metadata)
  const byKey = new Map(partitions.map((each) => [shardKey(each.shard.shard), each]))
  readFilesAhead(
    source,
    partitions.flatMap(({ shard }) => filesOf(shard)),
  )
  const idle = new Set<ShardKey>()
  const facts = surveyPartitions(metadata, (shard, visitor) => {
    const partition = required(byKey.get(shardKey(shard)), 'a backup has every partition')
    const machine = replayPartition(source, partition, visitor)
    if (!hasTransactions(machine)) idle.add(shardKey(shard))
    return machine
  })
  const options = { idle, isConsistent: false, mismatchesMax: transactionsMax }
  const { mismatches, isTruncated } = matchTransactions(source, metadata, options)
  const listed = mismatches.filter(({ problem, isHalf }) => isHalf || problem !== 'undecided')
  const listedIds = new Set(listed.map(({ id }) => id))
  const logOf = ({ shard, end }: BackupShard): ReportedLog => {
    const replicas = [...new Set(metadata.replicasOf(shard).map(({ nodeId }) => nodeId))].sort()
    return { lastTimeMs: end.appendTimeMs, ...originOf(shard), replicas }
  }
  const ofMetadata = source.manifest.shards.find(({ shard }) => shardKey(shard) === metadataKey)
  return {
    nodes,
    metadata: logOf(required(ofMetadata, 'a backup has the metadata')),
    partitions: partitions.map(({ shard }) => ({
      ...placeOf(metadata, shard.shard),
      lastOffset: shard.end.endOffset - 1,
      ...logOf(shard),
    })),
    transactions: listed.map((mismatch) => transactionOf(metadata, mismatch)),
    isTruncated,
    released: facts.committed.filter((id) => !listedIds.has(id)).length,
    retiredUntilMs: partitions
      .filter(({ shard }) => !idle.has(shardKey(shard.shard)))
      .reduce((latestMs, { shard }) => Math.max(latestMs, shard.start.appendTimeMs), 0),
    deadLetters: facts.deadLetters.map((each) => deadLettersOf(metadata, each)),
  }
}

function placeOf(metadata: MetadataMachine, { topicId, partition }: ShardId): ReportedPlace {
  return { topic: metadata.topicById(topicId)?.name ?? `#${topicId}`, topicId, partition }
}

function transactionOf(
  metadata: MetadataMachine,
  mismatch: TransactionMismatch,
): ReportedTransaction {
  const { id, isHalf, problem, lacking, having, released, participants } = mismatch
  const named = (key: ShardKey): ReportedPlace => placeOf(metadata, parseShardKey(key))
  const ordinary = mismatch.isKafka ? 'kafka-transaction' : 'transaction'
  const isMove = participants.some((key) => isLetterTopic(named(key).topic))
  return {
    id,
    kind: isHalf ? 'half-message' : isMove ? 'dead-letter-move' : ordinary,
    problem,
    deadlineMs: deadlineOf(id),
    lacking: lacking.map(named),
    having: having.map((key) => {
      const own = released.filter(({ at }) => at === key)
      const records = own.map(({ offset, count }) => ({ offset, count }))
      return { ...named(key), ...(records.length > 0 && { records }) }
    }),
  }
}

function deadLettersOf(metadata: MetadataMachine, counts: DeadLetterMismatch): ReportedDeadLetters {
  const { groupId, moved, arrived } = counts
  return {
    ...placeOf(metadata, counts),
    group: metadata.groupById(groupId)?.name ?? `#${groupId}`,
    lost: Math.max(0, moved - arrived),
    repeated: Math.max(0, arrived - moved),
  }
}
