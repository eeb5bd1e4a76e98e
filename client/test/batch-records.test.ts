// A stream decodes a batch that inflates far one record at a time, and millions of headers only on demand.
import { chunksOf, encodeBatch, expiryHeader, neverMs } from '@quorate/protocol'
import { EncodedHeaders, headerObjectsMax, noProducer } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { batchRecordsOf } from '../src/stream/batch-records.ts'
import { streamRecord } from '../src/stream/stream-record.ts'

test('a record with very many headers has them all, and equal ones share an object', () => {
  const count = headerObjectsMax + 10_000
  const expiry = { key: expiryHeader, value: Buffer.from('5') }
  const headers = [new EncodedHeaders(new Uint8Array(2 * count), count), expiry]
  const bare = { key: null, value: null, timestampMs: 0 }
  const batch = encodeBatch([{ ...bare, headers }, bare], { ...noProducer, compression: 'gzip' })
  const records = batchRecordsOf(chunksOf(batch))
  const [crowded, plain] = [records.at(0)!, records.at(1)!]
  expect([crowded.headers.length, plain.offset, records.at(2)]).toEqual([1, 1, undefined])
  expect([records.expiryOf(crowded), records.expiryOf(plain)]).toEqual([5, neverMs])
  const read = streamRecord(crowded, 't', 0, null)
  expect(read.headers).toEqual({ '': '', [expiryHeader]: '5' })
  expect([read.rawHeaders.length, new Set(read.rawHeaders).size]).toEqual([count + 1, 2])
})
