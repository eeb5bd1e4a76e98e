// Builds batches that only Kafka producers write: of any size, with any header names and timestamps, and compressed by
// the snappy and LZ4 encoders of @platformatic/kafka.
import { compressionsAlgorithms } from '@platformatic/kafka'
import { batchHeaderBytes, crc32c, viewOf } from '@quorate/protocol'
import { type StoredCompression, writeVarlong } from '@quorate/protocol/private'

type Field = string | Uint8Array | null

export interface KafkaRecordFields {
  readonly key?: Field
  readonly value: Field
  readonly headers?: readonly (readonly [name: Field, value: Field])[]
}

function varint(value: number): Uint8Array {
  const bytes = new Uint8Array(5)
  return bytes.subarray(0, writeVarlong(bytes, 0, value))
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
  const { bitmask, compressSync } = compressionsAlgorithms[compression]
  const batch = Buffer.concat([
    Buffer.alloc(batchHeaderBytes),
    compressSync(Buffer.concat(encoded)),
  ])
  // protocol/src/records/record-batch.ts has the layout. Both timestamps and the producer id are -1.
  batch.writeInt32BE(batch.length - 12, 8)
  batch.writeInt8(2, 16)
  batch.writeInt32BE(recordCount - 1, 23)
  batch.fill(0xff, 27, 51)
  batch.writeInt32BE(recordCount, 57)
  return withAttributes(new Uint8Array(batch), bitmask)
}

/** Sets the attributes of a batch, and renews its CRC. */
export function withAttributes(batch: Uint8Array, attributes: number): Uint8Array {
  viewOf(batch).setInt16(21, attributes)
  viewOf(batch).setUint32(17, crc32c(batch.subarray(21)))
  return batch
}

/** Returns the value of a record without key and headers that fills a batch of about 1 MiB to exactly this size. */
export function valueFilling(batchBytes: number): string {
  return 'x'.repeat(batchBytes - batchHeaderBytes - 11)
}

/** Returns a batch with the header of `batch`, and with other bytes in the place of its records. */
export function withRecords(
  batch: Uint8Array,
  records: Uint8Array,
  attributes: number,
): Uint8Array {
  const changed = Buffer.concat([batch.subarray(0, batchHeaderBytes), records])
  changed.writeInt32BE(changed.length - 12, 8)
  return withAttributes(new Uint8Array(changed), attributes)
}

/** Returns a batch of two short records that both have the offset delta 0, as some old producers wrote them. */
export function batchWithoutDeltas(
  records: readonly [KafkaRecordFields, KafkaRecordFields],
  compression: StoredCompression,
): Uint8Array {
  const each = records.map((record) => kafkaBatch([record]).subarray(batchHeaderBytes))
  const { bitmask, compressSync } = compressionsAlgorithms[compression]
  return withRecords(kafkaBatch(records), compressSync(Buffer.concat(each)), bitmask)
}
