// Decodes a stored record for a node that copies it or reads only a few of its headers. If the record has many headers,
// most of them stay encoded (encoded-headers.ts).

import { skipField, VarintReader } from '../bytes/varint.ts'
import { EncodedHeaders } from './encoded-headers.ts'
import { addedHeadersMax } from './letter-copy.ts'
import { type DecodedRecord, readHeader } from './record-codec.ts'
import { skipToHeaders } from './record-index.ts'
import type { WalkedBatch } from './record-walk.ts'

/** Headers stay encoded only if there are at least this many of them. Decoding fewer is cheap. */
const encodedCountMin = 64

/**
 * Returns a record that `encodeBatch` can copy with all its headers. The first `leadingCount` headers are always
 * decoded, and so are the last ones, which describe a dead letter.
 */
export function compactRecord(batch: WalkedBatch, offset: number, leadingCount = 0): DecodedRecord {
  const reader = new VarintReader(batch.bytes, batch.positionOf(offset))
  const encodedCount = skipToHeaders(reader) - leadingCount - addedHeadersMax
  if (encodedCount < encodedCountMin) return batch.recordAt(offset)
  const headers = Array.from({ length: leadingCount }, () => readHeader(reader))
  const encodedFrom = reader.position
  for (let field = 0; field < 2 * encodedCount; field += 1) skipField(reader)
  headers.push(new EncodedHeaders(batch.bytes.subarray(encodedFrom, reader.position), encodedCount))
  for (let left = addedHeadersMax; left > 0; left -= 1) headers.push(readHeader(reader))
  return { ...batch.recordAt(offset, 0), headers }
}
