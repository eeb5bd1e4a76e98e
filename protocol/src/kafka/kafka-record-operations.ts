// The operations with which the Kafka door writes and reads records. They are part of the table in operations.ts. Each
// takes a list of partitions and returns a result for each, in the same order. An `errorCode` is one of Kafka's.

import type { Chunks } from '../bytes/chunks.ts'
import { nothing } from '../operations/changes.ts'
import { encoded, type Operation } from '../operations/operation.ts'
import { perItem } from '../operations/rights.ts'
import type { KafkaTopicReference } from './kafka-topic-operations.ts'

/** A partition as a Kafka client names it. */
export interface KafkaPartition {
  readonly topic: KafkaTopicReference
  readonly partition: number
}

export interface KafkaWrite extends KafkaPartition {
  readonly topic: { readonly name: string }
  readonly batch: Chunks
}

export interface KafkaWritten {
  readonly errorCode: number
  readonly errorMessage?: string
  readonly baseOffset: number
  readonly logStartOffset?: number
}

export interface KafkaFetch extends KafkaPartition {
  readonly offset: number
  readonly maxBytes: number
}

export interface KafkaFetched {
  readonly errorCode: number
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly records: Chunks
}

export interface KafkaOffsetQuery extends KafkaPartition {
  /**
   * The position to find: a timestamp, -1 for the latest offset, -2 for the earliest or -3 for the record with the highest
   * timestamp, as in ListOffsets. `next` asks for the offset that the next record will get. That differs from the latest
   * offset only while the log ends with the gap in the offsets that a restore leaves.
   */
  readonly at: number | 'next'
  /** If true, the latest offset of a compacted topic is found only after the Kafka transactions held there have ended. */
  readonly awaitsTransactions?: boolean
}

export interface KafkaFoundOffset {
  readonly errorCode: number
  readonly offset: number
  readonly timestamp?: number
}

function atLeaders<Request, Result>(
  meaning: string,
  retry: 'safe' | 'unsafe',
): Operation<Request, readonly Result[]> {
  return {
    meaning,
    request: encoded('internal'),
    reply: encoded('internal'),
    needs: perItem,
    changes: nothing,
    retry,
    servedBy: 'leader',
  }
}

export const kafkaRecordOperations = {
  'kafka-produce': atLeaders<readonly KafkaWrite[], KafkaWritten>(
    "Appends a Kafka producer's record batches.",
    'unsafe',
  ),
  'kafka-fetch': atLeaders<
    {
      readonly clientId: string
      readonly partitions: readonly KafkaFetch[]
      readonly maxBytes: number
      readonly waitMs: number
      /** Provides the memory for reads from the disk. Nothing but the reply may keep a reference to it. */
      readonly allocate: (byteLength: number) => Uint8Array
    },
    KafkaFetched
  >('Reads record batches from several partitions, with a long poll.', 'safe'),
  'kafka-list-offsets': atLeaders<readonly KafkaOffsetQuery[], KafkaFoundOffset>(
    'Finds offsets by position or by the timestamps of records.',
    'safe',
  ),
}
