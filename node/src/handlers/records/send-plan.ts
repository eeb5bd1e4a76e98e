// Turns the records of a `send` request into writes. It validates each record, chooses its partition as the client
// library would, and packs the records of each partition into as few batches or bundles as the limits allow.

import {
  batchHeaderBytes,
  type Chunks,
  chunksOf,
  encodeBatch,
  encodeBundle,
  heldLimits,
  joinChunks,
  maxBatchBytes,
  partitionForKey,
  QuorateError,
  type RecordInput,
} from '@quorate/protocol'
import {
  delayedBundleBytesMax,
  idempotencyHashes,
  invalid,
  largeRecordAdvice,
  noProducer,
  partitionForIdempotency,
  quietDurationMs,
  type Recurrence,
  recurrenceOf,
  relativeDelay,
  rfc3339Ms,
  type SendRecord,
  type SendTerms,
  shown,
  sizeOf,
  sizeRefusal,
  timedRecord,
  timerKey,
  ttlMsOf,
} from '@quorate/protocol/private'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { firstPartitionCount } from '../../metadata/state.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { checkPartition } from '../common/topic-lookup.ts'
import type { SendNumbering } from './send-producer.ts'

/** A valid record of a `send` request. */
export interface CheckedRecord extends RecordInput {
  /** The record's position in the request. */
  readonly at: number
  readonly partition: number | undefined
  readonly terms: SendTerms
  /** An upper bound on the record's size in a batch. */
  readonly sizeBytes: number
}

/** Consecutive records of one partition, which one write stores. */
export type RecordRun = readonly CheckedRecord[]

/** Validates the records, and throws for the first one that is invalid. `nowMs` becomes their timestamp. */
export function* checkRecords(
  records: readonly SendRecord[],
  nowMs: number,
): Steps<CheckedRecord[]> {
  const checked: CheckedRecord[] = []
  for (const [at, given] of records.entries()) {
    if (at > 0) yield
    checked.push(naming(at, records.length, () => checkRecord(given, at, nowMs)))
  }
  return checked
}

function checkRecord(given: SendRecord, at: number, nowMs: number): CheckedRecord {
  const { partition, headers, delay, ttl, idempotencyKey, timer } = given
  const recurrence = scheduleOf(given)
  const key = timer === undefined ? (given.key ?? null) : timerKey(timer, given)
  if (given.value === null && key === null) throw keylessTombstone()
  const content = { key, value: given.value && joinChunks(given.value) }
  const terms = {
    timer,
    recurrence,
    delay: delay === undefined ? undefined : delayOf(delay),
    // The time to live of a schedule is part of its recurrence, because it counts from each tick.
    ttlMs: ttl === undefined || recurrence ? undefined : ttlMsOf(ttl, quietDurationMs),
    idempotency:
      idempotencyKey === undefined ? undefined : idempotencyHashes(idempotencyKey, content),
  }
  const record = { ...content, headers, timestampMs: nowMs, at, partition, terms }
  const sizeBytes = sizeOf(record)
  const refusal = sizeRefusal(sizeBytes)
  if (refusal !== undefined)
    throw new QuorateError(refusal.code, `${refusal.detail}; ${largeRecordAdvice}`)
  return { ...record, sizeBytes }
}

export function keylessTombstone(): QuorateError {
  return invalid('a tombstone needs a key, which tells compaction what to delete')
}

/** Runs a check of one record. If the request has several records, an error says which one is meant. */
function naming<Result>(at: number, count: number, check: () => Result): Result {
  try {
    return check()
  } catch (error) {
    if (count === 1 || !(error instanceof QuorateError)) throw error
    throw new QuorateError(error.code, `records[${at}]: ${error.detail}`)
  }
}

/**
 * Returns the recurrence of a record that sets a schedule. It throws if `timer` comes without `delay`, `cron` or
 * `every`. The library only warns about that, to stay compatible with its released versions.
 */
function scheduleOf(given: SendRecord): Recurrence | undefined {
  const { timer, delay, cron, every, timeZone } = given
  if ((cron ?? every) === undefined) {
    if (timeZone !== undefined) throw invalid('timeZone needs cron')
    if (timer === undefined || delay !== undefined) return undefined
    throw invalid('timer needs delay, or cron or every for a schedule')
  }
  const rule = cron === undefined ? 'every' : 'cron'
  if (timer === undefined) throw invalid(`${rule} needs timer, which names the schedule`)
  if (delay !== undefined) throw invalid(`delay and ${rule} cannot be combined`)
  return recurrenceOf(given, quietDurationMs)
}

function delayOf(delay: string | number): SendTerms['delay'] {
  if (typeof delay === 'number' || /^[\d.]+[a-z]+$/.test(delay))
    return relativeDelay(delay, quietDurationMs)
  const atMs = rfc3339Ms(delay)
  if (atMs !== undefined) return { atMs: Math.max(atMs, 0) }
  throw invalid(
    `delay is ${shown(delay)}, neither a duration like '30s' nor a time like '2030-01-31T09:00:00Z'`,
  )
}

/**
 * Returns the records of each partition, in the order of the request. `draw` is called at most once, and chooses the
 * partition of all records that may go anywhere. A numbered record gets the same partition in every attempt.
 */
export function byPartition(
  records: readonly CheckedRecord[],
  topic: TopicMetadata,
  draw: (partitions: number) => number,
  numbering?: SendNumbering,
): Map<number, CheckedRecord[]> {
  const count = numbering?.partitions ?? topic.partitions.length
  let drawn = numbering && ((numbering.producerId % count) + numbering.sequence) % count
  const partitionOf = ({ at, partition, key, terms }: CheckedRecord): number => {
    if (partition !== undefined) {
      naming(at, records.length, () => checkPartition(topic, partition))
      return partition
    }
    // A timer is hashed by the original partition count, so that later sends and cancellations still find it.
    if (key !== null)
      return partitionForKey(key, terms.timer === undefined ? count : firstPartitionCount(topic))
    if (terms.idempotency !== undefined) return partitionForIdempotency(terms.idempotency, count)
    drawn ??= draw(count)
    return drawn
  }
  const partitions = new Map<number, CheckedRecord[]>()
  for (const record of records) {
    const partition = partitionOf(record)
    if (partitions.get(partition)?.push(record) === undefined) partitions.set(partition, [record])
  }
  return partitions
}

function isHeld({ terms }: CheckedRecord): boolean {
  return terms.delay !== undefined || terms.recurrence !== undefined
}

function needsBundle(record: CheckedRecord): boolean {
  return isHeld(record) || record.terms.idempotency !== undefined
}

/** Splits the records of one partition into runs that each fit into one batch or bundle. */
export function runsOf(records: readonly CheckedRecord[]): RecordRun[] {
  const runs: CheckedRecord[][] = []
  let open = { sizeBytes: 0, isBundle: false, isDelayed: false }
  for (const record of records) {
    // In a bundle, each record is a batch with a header of its own.
    const alone = {
      sizeBytes: batchHeaderBytes + record.sizeBytes,
      isBundle: needsBundle(record),
      isDelayed: isHeld(record),
    }
    const joined = {
      sizeBytes: open.sizeBytes + alone.sizeBytes,
      isBundle: open.isBundle || alone.isBundle,
      isDelayed: open.isDelayed || alone.isDelayed,
    }
    const last = runs.at(-1)
    const fits =
      last !== undefined &&
      joined.sizeBytes <= (joined.isDelayed ? delayedBundleBytesMax : maxBatchBytes) &&
      (!joined.isBundle || last.length < heldLimits.bundleRecords)
    if (fits) last.push(record)
    else runs.push([record])
    open = fits ? joined : alone
  }
  return runs
}

/**
 * Encodes a run. Without a numbering it has no producer id, so that the partition's producer table does not grow.
 * `baseSequence` is the number of records in the request's earlier runs of this partition.
 */
export function encodeRun(
  run: RecordRun,
  numbering?: SendNumbering,
  baseSequence = 0,
): { readonly batch: Chunks; readonly bundle?: true } {
  const producer = numbering
    ? { producerId: numbering.producerId, producerEpoch: numbering.sequence, baseSequence }
    : noProducer
  const timed = run.map((record) => timedRecord(record, record.terms, record.timestampMs, 0))
  const batchOf = (records: RecordInput[], from = producer): Chunks =>
    chunksOf(encodeBatch(records, from))
  if (!run.some(needsBundle)) return { batch: batchOf(timed.map(({ record }) => record)) }
  const records = timed.map(({ record, delay }, at) => {
    const { idempotency, timer, recurrence } = run[at]!.terms
    return { batch: batchOf([record], noProducer), delay, idempotency, timer, recurrence }
  })
  return { batch: encodeBundle({ ...producer, records }), bundle: true }
}
