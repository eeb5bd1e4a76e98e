// The types for records inside a producer: a single record (`Entry`), the records collected for the next
// batch (`Gathering`), and an encoded batch with the state of its attempts (`Batch`). lane.ts collects
// records, and delivery.ts sends and settles them.
import { batchHeaderBytes, type QuorateError, type Receipt } from '@quorate/protocol'
import { type TimedRecord, timedRecord } from '@quorate/protocol/private'
import type { OutgoingRecord } from '../base/outgoing-record.ts'
import type { WatchedRequest } from '../cluster/silence-watch.ts'

/** The leader's result for one record of a bundle, the format that carries delays and idempotency keys. */
export interface TopicReceipt extends Receipt {
  readonly topicId: number
}

export interface PendingRecord extends OutgoingRecord {
  /** Called exactly once, unless the record is cancelled. `offset` is -1 if it is unknown. */
  settled(
    error: QuorateError | undefined,
    partition: number,
    offset: number,
    receipt?: TopicReceipt,
  ): void
}

/** A record inside the producer. */
export interface Entry {
  readonly record: PendingRecord
  /** An upper bound on the record's size in a batch. This much is charged to the buffer. */
  readonly sizeBytes: number
  /** When `send` was called, for a record with a time to live. It is 0 for other records. */
  readonly calledMs: number
  /** The size of the largest batch that may hold the record. For a large record, it is undefined until the topic's limit is known. */
  batchBytesMax: number | undefined
  deadlineMs: number
  /** A `waiting` or `queued` record can still be cancelled. A `sent` record is part of an encoded batch. */
  state: 'waiting' | 'queued' | 'sent' | 'settled'
  /** The counter of unsettled records that includes this record. `flush` waits for it to reach 0. */
  group: FlushSpan | undefined
}

/** Counts the unsettled records that were sent between two calls of `flush`. */
export interface FlushSpan {
  unsettled: number
  readonly done: (() => void)[]
}

/** Records that will share a batch. */
export interface Gathering {
  readonly entries: Entry[]
  sizeBytes: number
  /** When the first record was added. */
  readonly sinceMs: number
  /** Set by a flush, so that these records are sent without waiting for `lingerMs`. */
  due: boolean
  /**
   * The format in which the records will be encoded. It determines which further records can be added. A
   * `bundle` can carry delays and idempotency keys, and `delayed` is a bundle that contains a delayed record.
   */
  kind: 'batch' | 'bundle' | 'delayed'
}

export function newGathering(nowMs: number, entries: Entry[] = []): Gathering {
  let sizeBytes = batchHeaderBytes
  for (const entry of entries) sizeBytes += entry.sizeBytes
  return { entries, sizeBytes, sinceMs: nowMs, due: false, kind: 'batch' }
}

/** A write request that is in flight. */
export interface Attempt extends WatchedRequest {
  readonly batches: readonly Batch[]
}

export interface Batch {
  readonly topicId: number
  readonly partition: number
  /** The records of the batch. `emptyBatch` removes them and the `bytes` once the batch is acknowledged. */
  readonly entries: Entry[]
  /** The encoded batch. Every attempt sends exactly these bytes. */
  bytes: Uint8Array
  /**
   * The cluster time at which this batch was encoded, if it is a bundle (see bundle.ts).
   * Otherwise it is undefined.
   */
  readonly bundledMs?: number | undefined
  readonly deadlineMs: number
  /** When the batch was first sent, or infinity before that. */
  firstSentMs: number
  /** The number of requests in flight that carry this batch. */
  attempts: number
  /** The latest attempt. Only its result decides whether the batch is sent again. */
  last: Attempt | undefined
  /**
   * Whether a leader may have stored the batch, because an attempt got no answer or an `unknown` outcome.
   * Invariant: once true it stays true, so a later refusal does not make the batch `not-applied`.
   */
  uncertain: boolean
  needsSend: boolean
  settled: boolean
}

const noBytes = new Uint8Array(0)

/**
 * Drops the records and bytes of a settled batch, so that a minor garbage collection can free them. Removing the batch
 * from its Map is not enough, because a Map's discarded tables keep old batches alive until a full collection.
 */
export function emptyBatch(batch: Batch): void {
  batch.entries.length = 0
  batch.bytes = noBytes
}

/** The current time on the monotonic clock and in cluster time. */
export interface Moment {
  readonly monotonicMs: number
  readonly clusterMs: number
}

/**
 * Converts a record's time to live into its expiry header when the batch is formed. Cluster time is known by then, so
 * the wall clock of this machine plays no part.
 */
export function timed({ record, calledMs }: Entry, now: Moment): TimedRecord {
  return timedRecord(record, record.terms, now.clusterMs, now.monotonicMs - calledMs)
}
