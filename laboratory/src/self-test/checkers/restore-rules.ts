// Checks what a restored cluster has made of its backup. The rules compare that backup with one of the new cluster,
// with what clients received there, and with the histories of the clusters that came before.
// Guarantees 74, 75, 76, 77 and 79.

import { replayPartition } from '@quorate/backup/replay/replay'
import { reportIn } from '@quorate/backup/replay/report'
import type { GroupRecord } from '@quorate/node/metadata/group-record'
import { letterTopicOf } from '@quorate/node/metadata/letter-topics'
import { type Cursor, firstUnsettled, isParked } from '@quorate/node/partition/cursors/cursor'
import { commits } from '@quorate/node/partition/parts/commits'
import { cursors } from '@quorate/node/partition/parts/cursors'
import { deadLettersOf } from '@quorate/node/partition/parts/dead-letter-rows'
import { type DeadLetters, deadLetters } from '@quorate/node/partition/parts/dead-letters'
import { delays } from '@quorate/node/partition/parts/delays'
import { holds } from '@quorate/node/partition/parts/holds'
import { parseShardKey, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { maxBatchBytes } from '@quorate/protocol'
import {
  allowsLargeRecords,
  kafkaTopicName,
  maxStoredBatchBytes,
  topicOption,
} from '@quorate/protocol/private'
import type {
  CommitHistory,
  EntryFacts,
  TransactionStep,
} from '../../simulator/checkers/commit-history.ts'
import { compactedTopicName } from '../../simulator/plan/plan-compaction.ts'
import type { BackupImage, ImageRecord, PartitionImage } from './backup-image.ts'

/** What the clients of a restored cluster have seen. */
export interface Observed {
  /** For each partition, the values by offset that one reader received, and the end that it had to reach. */
  readonly read: Map<ShardKey, { readonly values: Map<number, string>; readonly end: number }>
  /** The offsets that a group has received, by `deliveryKey`. */
  readonly delivered: Map<string, Set<number>>
  /** The values of the acknowledged records that were sent after the restore. */
  readonly acked: string[]
}

export interface ObservedRestore {
  /** The backup that was restored. */
  readonly before: BackupImage
  /** A backup of the new cluster, taken after it has finished all work. */
  readonly after: BackupImage
  readonly observed: Observed
  /** How long the new cluster has run. */
  readonly elapsedMs: number
  /** The history of the cluster that was backed up, including what it did after the backup. */
  readonly old: CommitHistory
  /** The histories of earlier restores of the same backup. */
  readonly siblings: readonly CommitHistory[]
  readonly own: CommitHistory
  /**
   * Each shard's entries before the new nodes first started, including the entries that the restore added. `own`
   * lacks those entries because no node applies them, and retention may have deleted them from `after`.
   */
  readonly formatted: ReadonlyMap<ShardKey, readonly EntryFacts[]>
  /** The records that the new cluster has committed, including those that retention has deleted since. */
  readonly committed: readonly (ImageRecord & { readonly shard: ShardKey })[]
  count(what: string, times?: number): void
}

/** Delayed records that have been due for this long must have been released. */
const overdueMs = 2_000

export function deliveryKey(groupId: number, partition: number): string {
  return `${groupId}/${partition}`
}

/** Returns a topic's groups without the Kafka groups, which features/kafka-run.ts checks. */
function nativeGroupsOf({ metadata }: BackupImage, topicId: number): GroupRecord[] {
  return [...metadata.groupsOfTopic(topicId)].filter(({ protocol }) => protocol !== 'kafka')
}

/** Describes the work that a restored cluster still has to do. `now` is a backup of it. */
export function unfinishedWork(before: BackupImage, now: BackupImage): string[] {
  const open: string[] = []
  for (const [key, { name, machine, topic }] of now.partitions) {
    for (const { id, owner, committed, checks } of machine.part(holds).all()) {
      const earlier = before.partitions.get(key)?.machine.part(holds).get(id)
      // A half message may stay, and may hold later ones back, but its producer group must have been asked.
      const isAnswered = checks.count > (earlier?.checks.count ?? 0) && checks.lastError !== ''
      if ('topicId' in owner || !(committed || isAnswered)) open.push(`${name} still holds ${id}`)
    }
    machine.part(delays).each((number, dueMs) => {
      if (dueMs < now.backup.manifest.timeMs - overdueMs)
        open.push(`${name} does not release the overdue record ${number}`)
    })
    for (const group of nativeGroupsOf(now, topic.id)) {
      const cursor = machine.part(cursors).get(group.id)
      if (cursor === undefined || firstUnsettled(cursor) < machine.nextOffset)
        open.push(`group ${group.name} does not finish ${name}`)
    }
  }
  return open
}

export function checkRestore(restore: ObservedRestore): string[] {
  const { before, after, observed } = restore
  const wrong = [...checkIds(restore), ...checkTransactions(restore)]
  for (const [key, was] of before.partitions) {
    const is = after.partitions.get(key)
    if (before.metadata.state.closingTopics.has(was.topic.id)) continue
    if (is === undefined) wrong.push(`${was.name} is missing`)
    // table-ledger.ts checks the records of the compacted topic, because it knows which of them may be removed.
    else if (was.topic.name !== kafkaTopicName && was.topic.name !== compactedTopicName)
      wrong.push(...checkRecords(restore, key, was, is), ...checkExpiry(restore, was, is))
    for (const group of is ? nativeGroupsOf(before, was.topic.id) : [])
      wrong.push(...checkGroup(restore, group, was, is!), ...checkDeadLetters(after, group, is!))
  }
  const kept = [...after.partitions.values()].flatMap(({ records }) => records)
  const stored = [...kept, ...expiredRecords(restore)]
  for (const value of observed.acked) {
    const copies = stored.filter((record) => record.value === value).length
    if (copies !== 1) wrong.push(`${value} was acknowledged, and is stored ${copies} times`)
  }
  return wrong
}

/** Returns the records of the new cluster that retention has deleted, as far as the topic's options allow that. */
function expiredRecords({ after, committed }: ObservedRestore): ObservedRestore['committed'] {
  return committed.filter(({ shard, offset, appendTimeMs }) => {
    const partition = after.partitions.get(shard)
    if (partition === undefined || offset >= partition.shard.start.endOffset) return false
    const { config } = partition.topic
    const isOld = after.backup.manifest.timeMs - appendTimeMs > topicOption(config, 'retentionMs')
    return isOld || topicOption(config, 'retentionBytes') >= 0
  })
}

/**
 * Checks that no id names two things. A counter issues consecutive values, so its values in the new cluster must lie
 * above all that came before. A message id is an offset, and a mark is a message id within a group's mark scope.
 */
function checkIds({ before, old, siblings, own }: ObservedRestore): string[] {
  const wrong: string[] = []
  for (const [counter, { first }] of own.issued) {
    // Terms never leave their cluster except together with a topic id or an offset, so two restores may share them.
    const earlier = counter.startsWith('terms') ? [old] : [old, ...siblings]
    const isRestored = counter === 'producer ids' || hasTopicOf(before, counter.split(' ').at(-1)!)
    const last = Math.max(...earlier.map(({ issued }) => issued.get(counter)?.last ?? -1))
    if (isRestored && first <= last)
      wrong.push(`the ${counter} continue at ${first}, but another history has reached ${last}`)
  }
  // The id of a topic or group is the index of the metadata entry that created it.
  const lastId = old.metadataIndex
  for (const [what, { id, publicId }] of own.named) {
    const isNew = !before.metadata.topicById(id) && !before.metadata.groupById(id)
    if (isNew && id <= lastId)
      wrong.push(`${what} has the id ${id}, but the lost history has reached the id ${lastId}`)
    for (const [other, known] of [old, ...siblings].flatMap(({ named }) => [...named])) {
      if (other === what && known.publicId !== publicId)
        wrong.push(`${what} had the ${known.publicId}, and now has the ${publicId}`)
      if (other !== what && known.publicId === publicId)
        wrong.push(`the ${publicId} names both ${other} and ${what}`)
    }
  }
  return wrong
}

/** Returns true if the backup has the shard's topic. A partition that is added later must not reuse ids either. */
function hasTopicOf({ backup }: BackupImage, key: ShardKey): boolean {
  const { topicId } = parseShardKey(key)
  return backup.manifest.shards.some(({ shard }) => shard.topicId === topicId)
}

/** Returns all steps of transactions in a restored partition, since the partition was created in the old cluster. */
function stepsOf(restore: ObservedRestore, key: ShardKey): TransactionStep[] {
  const { before, after, old, own, formatted } = restore
  const was = before.partitions.get(key)!
  const retired = [...(old.logs.get(key)?.values() ?? [])].filter(
    ({ index }) => index <= was.shard.start.index,
  )
  const later = [
    ...(formatted.get(key) ?? []).filter(({ index }) => index > was.shard.end.index),
    ...(after.partitions.get(key)?.entries ?? []),
    ...(own.logs.get(key)?.values() ?? []),
  ]
  return [...retired, ...was.entries, ...later].flatMap(({ steps }) => steps)
}

/**
 * Returns true if retention had deleted a partition's part in a transaction before the salvage. The transaction was
 * then committed and finished before the log start. Guarantee 79 does not promise to report such a transaction.
 */
function isRetired({ before, old }: ObservedRestore, key: ShardKey, id: string): boolean {
  if (before.backup.manifest.kind !== 'salvaged') return false
  const { topic, shard, entries } = before.partitions.get(key)!
  if (entries.some(({ steps }) => steps.some((step) => step.id === id))) return false
  const isCommittedEarlier = [...(old.logs.get(key)?.values() ?? [])].some(
    ({ index, steps }) =>
      index <= shard.start.index &&
      steps.some((step) => step.id === id && (step.kind === 'commit' || step.kind === 'commits')),
  )
  if (!isCommittedEarlier) return false
  const atStart = replayPartition(before.backup, { topic, shard: { ...shard, files: [] } })
  const unfinished = [...atStart.part(commits).unreleased(), ...atStart.part(holds).all()]
  return !unfinished.some((each) => each.id === id)
}

/**
 * Checks that each transaction is whole or absent, unless the report of a salvaged backup lists it, or retention has
 * deleted the evidence.
 */
function checkTransactions(restore: ObservedRestore): string[] {
  const { before, after, count } = restore
  const keys = [...before.partitions.keys()].filter((key) => after.partitions.has(key))
  const steps = new Map(keys.map((key) => [key, stepsOf(restore, key)]))
  const facts = new Set(
    keys.flatMap((key) => steps.get(key)!.map(({ kind, id }) => `${key} ${kind} ${id}`)),
  )
  const nameOf = (key: ShardKey): string => before.partitions.get(key)!.name
  const torn = new Map<string, string>()
  const wrong: string[] = []
  for (const key of keys) {
    for (const step of steps.get(key)!) {
      const { id } = step
      for (const other of step.kind === 'commit' ? step.others : []) {
        const isMissing = steps.has(other) && !facts.has(`${other} commits ${id}`)
        // A participant's own share is evidence too, even if retention has deleted the commit.
        if (isMissing && (facts.has(`${other} hold ${id}`) || !isRetired(restore, key, id)))
          torn.set(id, `is committed in ${nameOf(key)}, but missing in ${nameOf(other)}`)
      }
      const coordinator = step.kind === 'hold' ? step.coordinator : undefined
      if (coordinator === undefined || !steps.has(coordinator)) continue
      const isLost = facts.has(`${key} commits ${id}`) && !facts.has(`${coordinator} commit ${id}`)
      if (isLost && !isRetired(restore, key, id))
        torn.set(id, `is released in ${nameOf(key)}, but not committed in ${nameOf(coordinator)}`)
    }
    for (const { id, owner, committed } of before.partitions.get(key)!.machine.part(holds).all()) {
      const outcome = facts.has(`${key} commits ${id}`) ? 'committed' : 'not committed'
      count(`open ${'topicId' in owner ? 'transactions' : 'half messages'} ${outcome}`)
      if (!('topicId' in owner) && !committed && facts.has(`${key} drops ${id}`))
        wrong.push(`a check has rolled back the restored half message ${id}`)
    }
  }
  const reported = new Set(reportIn(before.backup.manifest)?.transactions.map(({ id }) => id))
  for (const [id, how] of torn) {
    if (reported.has(id)) count('torn transactions')
    else wrong.push(`the torn transaction ${id} is not reported: it ${how}`)
  }
  return wrong
}

/** Checks that a reader receives exactly the restored records and the new ones, in spite of the gap between them. */
function checkRecords(
  restore: ObservedRestore,
  key: ShardKey,
  was: PartitionImage,
  is: PartitionImage,
): string[] {
  const { observed, committed, count } = restore
  const { values, end } = observed.read.get(key)!
  const all = [...was.records, ...is.records]
  const start = is.machine.readableFrom
  const compacts = topicOption(was.topic.config, 'cleanupPolicy') !== 'delete'
  const isRemoved = ({ offset, key }: ImageRecord): boolean =>
    compacts && key !== undefined && all.some((later) => later.key === key && later.offset > offset)
  const missed = all.find((record) => {
    const { offset, value } = record
    return offset >= start && offset < end && values.get(offset) !== value && !isRemoved(record)
  })
  // The last backup is taken after the read, so it lacks the new records that were deleted in between.
  const retired = committed.filter(
    ({ shard, offset }) => shard === key && offset < is.shard.start.endOffset,
  )
  const expired = expiredRecords(restore).filter(({ shard }) => shard === key)
  const deleted = [...expired, ...retired.filter(isRemoved)]
  const known = new Map([...deleted, ...all].map(({ offset, value }) => [offset, value]))
  const invented = [...values].find(([offset, value]) => known.get(offset) !== value)
  count('records read', values.size)
  if (missed !== undefined) return [`a reader does not receive ${was.name}/${missed.offset}`]
  return invented ? [`a reader receives ${was.name}/${invented[0]}, which is in no log`] : []
}

/** Checks that retention by age has deleted only what it would have deleted if no time had passed since the cut. */
function checkExpiry(
  { before, elapsedMs }: ObservedRestore,
  was: PartitionImage,
  is: PartitionImage,
): string[] {
  const { config } = was.topic
  if (topicOption(config, 'retentionBytes') >= 0) return []
  const [from, to] = [was.machine.readableFrom, is.machine.readableFrom]
  const deleted = was.records.findLast(({ offset }) => offset >= from && offset < to)
  if (deleted === undefined) return []
  const cutMs = Math.max(before.backup.manifest.timeMs, was.machine.lastAppendTimeMs)
  const isDue = cutMs + elapsedMs - deleted.appendTimeMs > topicOption(config, 'retentionMs')
  return isDue ? [] : [`${was.name}/${deleted.offset} has expired because its backup was old`]
}

/** Checks that a group receives the records that it had not settled at the cut and the new ones, and no others. */
function checkGroup(
  { observed, after, count }: ObservedRestore,
  group: GroupRecord,
  was: PartitionImage,
  is: PartitionImage,
): string[] {
  if (after.metadata.groupById(group.id) === undefined) return [`group ${group.name} is missing`]
  const [cursor, last] = [was, is].map(({ machine }) => machine.part(cursors).get(group.id))
  const delivered = observed.delivered.get(deliveryKey(group.id, was.shard.shard.partition))
  if (cursor === undefined && group.from !== 'earliest') return []
  const isOvertaken = cursor === undefined || (last?.lost ?? 0) > cursor.lost
  const start = (isOvertaken ? is : was).machine.logStart.offset
  const { end } = observed.read.get(shardKey(was.shard.shard))!
  for (const record of [...was.records, ...is.records]) {
    const { offset, hasTtl } = record
    const isSettled = cursor !== undefined && isSettledIn(cursor, offset)
    const isReceived = delivered?.has(offset) === true
    if (isSettled === true && isReceived)
      return [`group ${group.name} receives the settled record ${was.name}/${offset} again`]
    const mayLeave = hasTtl || group.filter !== undefined || offset < start || offset >= end
    if (isSettled === false && !isReceived && !mayLeave && !isDeadBySize(after, group, is, record))
      return [`group ${group.name} skips ${was.name}/${offset}`]
  }
  count(
    'restored records handled',
    was.records.filter(({ offset }) => delivered?.has(offset)).length,
  )
  return []
}

/**
 * Returns true if a large record has become a dead letter, as it must if the backup was taken while its topic's limit was
 * lowered, and its batch is too small to prove that the limit was ever higher.
 */
function isDeadBySize(
  after: BackupImage,
  group: GroupRecord,
  is: PartitionImage,
  { offset, value, batchBytes }: ImageRecord,
): boolean {
  const isLarge = value.length > maxBatchBytes
  if (!isLarge || batchBytes > maxStoredBatchBytes || allowsLargeRecords(is.topic.config))
    return false
  if (is.machine.part(cursors).get(group.id)?.failures.at(offset)?.dead === true) return true
  const pages = deadLettersIn(after, group)?.pages() ?? []
  return pages
    .flatMap((page) => deadLettersOf(page))
    .some(
      (each) =>
        each.groupId === group.id &&
        each.originPartition === is.shard.shard.partition &&
        each.originOffset === offset,
    )
}

function deadLettersIn(image: BackupImage, group: GroupRecord): DeadLetters | undefined {
  const topicId = letterTopicOf(image.metadata.state, group.name)?.id
  if (topicId === undefined) return undefined
  return image.partitions.get(shardKey({ topicId, partition: 0 }))?.machine.part(deadLetters)
}

/** Checks that a partition and a dead-letter queue agree on how many dead letters have moved. Replays rely on that. */
function checkDeadLetters(after: BackupImage, group: GroupRecord, is: PartitionImage): string[] {
  const moved = is.machine.part(cursors).get(group.id)?.moved ?? 0
  const tally = deadLettersIn(after, group)?.tallyOf(group.id, is.shard.shard.partition)
  if (tally === undefined || tally.arrived === moved) return []
  return [
    `${is.name} counts ${moved} dead letters of ${group.name}, but their queue counts ${tally.arrived}`,
  ]
}

/** Returns undefined if the cursor alone cannot tell whether the record will be delivered. */
function isSettledIn(cursor: Cursor, offset: number): boolean | undefined {
  if (!cursor.passed.has(offset)) return false
  const isInCut = cursor.cuts.some(({ from, to }) => from <= offset && offset < to)
  return isInCut || isParked(cursor, offset) ? undefined : true
}
