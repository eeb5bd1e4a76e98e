// Divides the records of a transaction among their partitions and encodes them. An explicit partition or a key
// is treated as in `send`. A topic's other records all go to one partition, because each additional partition
// costs two more writes.

import {
  batchHeaderBytes,
  type Chunks,
  type Compression,
  chunksOf,
  type HeldPart,
  heldLimits,
  maxBatchBytes,
  murmur2,
  partitionForKey,
  recordByteLength,
} from '@quorate/protocol'
import { invalid, maxLargeBatchBytes, noProducer, tagBatch } from '@quorate/protocol/private'
import { encodeToFit, type OutgoingRecord } from '../base/outgoing-record.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { isLargeRecord } from '../cluster/record-sizes.ts'
import { keyPartition, type TopicRoute } from '../cluster/routing.ts'
import type { TargetPartition } from './sender.ts'

export interface TransactionRecord extends OutgoingRecord {
  /** The monotonic time from which `terms.delay` counts, which is when the transaction's callback ended. */
  readonly delayFromMs?: number | undefined
  /** The due time in cluster time. `Placement` derives it from `terms.delay`, unless it is set already. */
  readonly dueMs?: number | undefined
  /**
   * A name that is the same whenever this record is sent again from a mark. A batch is tagged with the name of its first
   * record, so that a consumer with a store recognises the repetition.
   */
  readonly name?: string
}

export type SharePart = Pick<HeldPart, 'batch' | 'delay'>

/** The records of a transaction that go to one partition. */
export interface PartitionShare extends TargetPartition {
  /** The records without a delay. */
  readonly records: TransactionRecord[]
  /** The encoding of `records`, in order. */
  readonly batches: Chunks[]
  /** The delayed records in order, each encoded as a batch of its own. */
  readonly delayed: { readonly batch: Chunks; readonly delay: NonNullable<HeldPart['delay']> }[]
  /** The total size of `batches`. */
  sizeBytes: number
}

/**
 * Divides and encodes the records, or throws a QuorateError. The routes of all their topics must be known.
 */
export function sharesOf(
  records: readonly TransactionRecord[],
  compression: Compression,
  parts: CoreParts,
): PartitionShare[] {
  const shares: PartitionShare[] = []
  const byTopic = new Map<string, Map<number, PartitionShare>>()
  for (const record of records) {
    const { topic, key } = record
    const route = parts.routing.route(topic)!
    const ofTopic = byTopic.get(topic) ?? new Map<number, PartitionShare>()
    const partition =
      record.partition ??
      (key === null
        ? (ofTopic.keys().next().value ?? anyPartition(route, record, parts))
        : keyPartition(route, key, record.terms?.timer !== undefined))
    let share = ofTopic.get(partition)
    if (share === undefined) {
      if (partition >= route.leaders.length) throw invalid(`${topic} has no partition ${partition}`)
      const { topicId } = route
      share = { topic, topicId, partition, records: [], batches: [], delayed: [], sizeBytes: 0 }
      byTopic.set(topic, ofTopic.set(partition, share))
      shares.push(share)
    }
    if (record.dueMs === undefined) share.records.push(record)
    else {
      const delay = { dueMs: record.dueMs, timer: record.terms?.timer }
      share.delayed.push({ batch: chunksOf(encodePart([record], compression)), delay })
    }
  }
  if (shares.length > heldLimits.partitions) {
    throw invalid(
      `a transaction can have at most ${heldLimits.partitions} partitions, not ${shares.length}`,
    )
  }
  for (const share of shares) encode(share, compression)
  return shares
}

export function isDelayed({ terms }: TransactionRecord): boolean {
  return terms?.delay !== undefined
}

/** Returns the batches that the share's partition must hold, in the order of their part numbers. */
export function partsOf({ batches, delayed }: PartitionShare): SharePart[] {
  return [...batches.map((batch) => ({ batch })), ...delayed]
}

/** Returns the key hashes by which a partition orders half messages. Throws if there are too many keys. */
export function keyHashesOf({ topic, partition, records }: PartitionShare): number[] {
  const hashes = new Set<number>()
  for (const { key } of records) if (key !== null) hashes.add(murmur2(key) >>> 0)
  if (hashes.size <= heldLimits.orderedKeys) return [...hashes]
  const bound = `${heldLimits.orderedKeys} keys per partition`
  throw invalid(
    `a transaction can have at most ${bound}, not ${hashes.size} in ${topic}/${partition}`,
  )
}

/**
 * Returns a random partition, preferring one that has a leader. A record with a name gets the same one each time, so
 * that a repeated transaction forms the same batches, even if the topic has grown meanwhile.
 */
function anyPartition(
  { leaders, partitionCounts }: TopicRoute,
  { name }: TransactionRecord,
  { environment }: CoreParts,
): number {
  const start =
    name === undefined
      ? environment.random.integer('client/sticky', leaders.length)
      : partitionForKey(Buffer.from(name), partitionCounts[0]!)
  for (let step = 0; step < leaders.length; step += 1) {
    const partition = (start + step) % leaders.length
    if (leaders[partition]!.address !== undefined) return partition
  }
  return start
}

function encode(share: PartitionShare, compression: Compression): void {
  const { records } = share
  for (let from = 0, to = 0; from < records.length; from = to) {
    for (let sizeBytes = batchHeaderBytes; to < records.length; to += 1) {
      sizeBytes += recordByteLength(records[to]!)
      if (sizeBytes > maxBatchBytes && to > from) break
    }
    const bytes = encodePart(records.slice(from, to), compression)
    share.batches.push(chunksOf(bytes))
    share.sizeBytes += bytes.byteLength
  }
}

function encodePart(records: readonly TransactionRecord[], compression: Compression): Uint8Array {
  // `Placement` has checked a large record against the limit of its topic.
  const isLarge = records.length === 1 && isLargeRecord(recordByteLength(records[0]!))
  const batch = encodeToFit(
    records,
    { ...noProducer, compression },
    isLarge ? maxLargeBatchBytes : maxBatchBytes,
  )
  const name = records[0]?.name
  if (name !== undefined) tagBatch(batch, name)
  return batch
}
