// Builds batches that only Kafka producers write: of any size, with any header names and timestamps, and compressed by
// the snappy and LZ4 encoders of @platformatic/kafka.
import { compressionsAlgorithms } from '@platformatic/kafka'
import type { StoredCompression } from '../src/compression.ts'
import { batchHeaderBytes, sealBatch, writeBatchHeader } from '../src/record-batch.ts'
import { writeVarint } from '../src/varint.ts'

type Field = string | Uint8Array | null

export interface KafkaRecordFields {
  readonly key?: Field
  readonly value: Field
  readonly headers?: readonly (readonly [name: Field, value: Field])[]
}

export function compressed(bytes: Uint8Array, compression: StoredCompression): Uint8Array {
  return new Uint8Array(compressionsAlgorithms[compression].compressSync(Buffer.from(bytes)))
}

function varint(value: number): Uint8Array {
  const bytes = new Uint8Array(5)
  return bytes.subarray(0, writeVarint(bytes, 0, value))
}

function field(content: Field): Uint8Array {
  if (content === null) return varint(-1)
  const bytes = Buffer.from(content)
  return Buffer.concat([varint(bytes.length), bytes])
}

/** Returns a batch whose records have no timestamp. `recordCount` is what its header claims. */
export function kafkaBatch(
  records: readonly KafkaRecordFields[],
  compression: StoredCompression = 'none',
  recordCount: number = records.length,
): Uint8Array {
  const encoded = records.map(({ key = null, value, headers = [] }, at) => {
    const start = [Uint8Array.of(0, 0), varint(at), field(key), field(value)]
    return field(Buffer.concat([...start, varint(headers.length), ...headers.flat().map(field)]))
  })
  const body = compressed(Buffer.concat(encoded), compression)
  const batch = new Uint8Array(batchHeaderBytes + body.length)
  batch.set(body, batchHeaderBytes)
  writeBatchHeader(batch, {
    ...{ baseOffset: 0, byteLength: batch.length, leaderEpoch: 0 },
    ...{ attributes: compressionsAlgorithms[compression].bitmask },
    ...{ recordCount, lastOffsetDelta: recordCount - 1, baseTimestampMs: -1, maxTimestampMs: -1 },
    ...{ producerId: -1, producerEpoch: 0, baseSequence: 0 },
  })
  sealBatch(batch)
  return batch
}

/** Returns the value of a record without key and headers that fills a batch of about 1 MiB to exactly this size. */
export function valueFilling(batchBytes: number): string {
  return 'x'.repeat(batchBytes - batchHeaderBytes - 11)
}
