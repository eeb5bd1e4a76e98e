// Decodes a stored record for a node that copies it or reads only a few of its headers. If the record has many headers,
// most of them stay encoded in a `HeaderRun`.

import { HeaderRun } from './header-run.ts'
import { addedHeadersMax } from './letter-copy.ts'
import { type DecodedRecord, readHeader } from './record-codec.ts'
import { skipToHeaders } from './record-index.ts'
import type { WalkedBatch } from './record-walk.ts'
import { skipField, VarintReader } from './varint.ts'

/** The minimum number of headers in a run. A shorter run would save little. */
const runCountMin = 64

/**
 * Returns a record that `encodeBatch` can copy with all its headers. The first `leadingCount` headers are always
 * decoded, and so are the last ones, which describe a dead letter.
 */
export function compactRecord(batch: WalkedBatch, offset: number, leadingCount = 0): DecodedRecord {
  const reader = new VarintReader(batch.bytes, batch.positionOf(offset))
  const runCount = skipToHeaders(reader) - leadingCount - addedHeadersMax
  if (runCount < runCountMin) return batch.recordAt(offset)
  const headers = Array.from({ length: leadingCount }, () => readHeader(reader))
  const runFrom = reader.position
  for (let field = 0; field < 2 * runCount; field += 1) skipField(reader)
  headers.push(new HeaderRun(batch.bytes.subarray(runFrom, reader.position), runCount))
  for (let left = addedHeadersMax; left > 0; left -= 1) headers.push(readHeader(reader))
  return { ...batch.recordAt(offset, 0), headers }
}
