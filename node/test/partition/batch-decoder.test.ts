// Decodes batches with the inflater of a real node.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { chunksOf, decodeBatch, encodeBatch, type WalkedBatch } from '@quorate/protocol'
import { headerCount, noProducer } from '@quorate/protocol/private'
import { expect, onTestFinished, test, vi } from 'vitest'
import {
  BatchDecoder,
  boundedRecord,
  shownHeadersMax,
} from '../../src/partition/decoding/batch-decoder.ts'
import { inflater } from '../../src/partition/decoding/inflater.io.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import { kafkaBatch } from '../kafka/batches.ts'

const host = { monotonicMs: () => performance.now(), nextTurn: setImmediate }
const decoder = new BatchDecoder(new TimeShares(host), inflater)
const empty = { key: null, value: null, timestampMs: 0 }
const decoded = (batch: Uint8Array): Promise<WalkedBatch | undefined> =>
  new Promise((resolve) => decoder.decode(chunksOf(batch), (run) => run(), resolve))

test.each(['gzip', 'zstd'] as const)(
  'only a large %s batch waits for its turn',
  async (compression) => {
    const records = Array.from({ length: 5 }, (_, at) => ({
      ...empty,
      key: Uint8Array.of(at),
      value: new Uint8Array(500_000),
    }))
    const small = encodeBatch(records.slice(0, 1), { ...noProducer, compression })
    const large = encodeBatch(records, { ...noProducer, compression })
    expect(decoder.atOnce(chunksOf(small))).toMatchObject({ baseOffset: 0 })
    expect(decoder.atOnce(chunksOf(large))).toBe('large')
    const damaged = large.slice().fill(7, 70, 90)
    const [first, second] = await Promise.all([decoded(damaged), decoded(large)])
    expect(first).toBeUndefined()
    expect(second?.recordAt(4).key).toEqual(decodeBatch(large)[4]!.key)
  },
)

test.each(['gzip', 'zstd'] as const)(
  'the event loop does not copy a large %s batch',
  async (compression) => {
    const records = Array(20).fill({ ...empty, value: new Uint8Array(500_000) })
    const batch = encodeBatch(records, { ...noProducer, compression })
    const concat = vi.spyOn(Buffer, 'concat')
    onTestFinished(() => concat.mockRestore())
    expect((await decoded(batch))?.bytes.byteLength).toBeGreaterThan(10_000_000)
    expect(concat.mock.results.filter(({ value }) => value.byteLength > 5_000_000)).toHaveLength(0)
  },
)

test('an uncompressed batch waits for its turn only if it has several MiB of small records', async () => {
  const batchOf = (records: number) =>
    kafkaBatch(Array(records).fill({ value: new Uint8Array(3_000_000 / records) }))
  expect(decoder.atOnce(chunksOf(batchOf(1)))).toMatchObject({ baseOffset: 0 })
  const many = batchOf(300)
  expect(decoder.atOnce(chunksOf(many))).toBe('large')
  expect((await decoded(many))?.recordAt(299).value).toHaveLength(10_000)
})

test('tasks that wait for the same large batch share one decoding', async () => {
  const batchOf = (key: number): Uint8Array => {
    const record = { ...empty, key: Uint8Array.of(key), value: new Uint8Array(3_000_000) }
    return encodeBatch([record], { ...noProducer, compression: 'zstd' })
  }
  const [first, other, again] = await Promise.all([1, 2, 1].map((key) => decoded(batchOf(key))))
  expect(again?.bytes === first?.bytes).toBe(true)
  expect([first, other].map((each) => each?.recordAt(0).key?.[0])).toEqual([1, 2])
})

test('headers are left out only of a record that is too large to be delivered', async () => {
  const records = [40_000, 1_000_000, 1].map((count) => ({
    ...empty,
    headers: Array(count).fill({ key: 'h', value: null }),
  }))
  const walked = await decoded(encodeBatch(records, { ...noProducer, compression: 'zstd' }))
  const counts = [0, 1, 2].map((offset) => headerCount(boundedRecord(walked!, offset).headers))
  expect(counts).toEqual([40_000, shownHeadersMax + 1, 1])
})

test.each(['snappy', 'lz4'] as const)(
  'the event loop runs while a large %s batch is decoded',
  async (compression) => {
    const record = { value: new Uint8Array(500_000) }
    expect(decoder.atOnce(chunksOf(kafkaBatch([record], compression)))).toMatchObject({
      baseOffset: 0,
    })
    const large = kafkaBatch(Array(18).fill(record), compression)
    expect(decoder.atOnce(chunksOf(large))).toBe('large')
    expect(await decoded(large.subarray(0, -9))).toBeUndefined()
    let turns = 0
    const decoding = decoded(large)
    while ((await Promise.race([decoding, nextTurn('turn')])) === 'turn') turns += 1
    expect(turns).toBeGreaterThanOrEqual(6)
    expect((await decoding)?.recordAt(17).value).toHaveLength(500_000)
  },
)
