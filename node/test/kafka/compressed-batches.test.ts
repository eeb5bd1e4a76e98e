// The Kafka door checks the records inside compressed batches, and every reader decodes every form of each codec.
import zlib from 'node:zlib'
import { batchHeaderBytes, chunksOf, decodeBatch, type WalkedBatch } from '@quorate/protocol'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Caller } from '../../src/api/caller.ts'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { validateBatches } from '../../src/handlers/kafka/batch-validation.ts'
import { BatchDecoder } from '../../src/partition/decoding/batch-decoder.ts'
import { inflater } from '../../src/partition/decoding/inflater.io.ts'
import { runTask } from '../../src/scheduling/task.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import { TestCluster } from '../node/cluster.ts'
import { batchWithoutDeltas, kafkaBatch, withRecords } from './batches.ts'
import { KafkaTestClient } from './support.ts'

const host = { monotonicMs: () => performance.now(), nextTurn: setImmediate, after: () => {} }
const shares = new TimeShares(host)
const decoder = new BatchDecoder(shares, inflater)
const two = [{ value: 'first' }, { value: 'second' }] as const
const compressions = ['gzip', 'snappy', 'lz4', 'zstd'] as const
const [gzip, zstd] = [1, 4]

/** Checks a batch as a real node does, and returns the message of the refusal. */
function refusalOf(batch: Uint8Array, peer = 'a'): Promise<string | undefined> {
  const [chunks, caller] = [chunksOf(batch), { door: 'kafka', peer } as Caller]
  return new Promise((resolve, failed) =>
    runTask(
      { host, failed },
      validateBatches({ shares, decoder }, caller, [chunks], false),
      (all) => {
        const refusal = all.get(chunks)
        resolve(refusal && `${refusal.code} ${refusal.detail}`)
      },
    ),
  )
}

test.each(compressions)(
  'a malformed %s batch is refused, and a valid one after it is stored',
  (compression) => {
    const cluster = TestCluster.ready('compressed', 1, { kafka: true })
    cluster.client('n1').create('t', { partitions: 1 })
    const kafka = new KafkaTestClient(cluster)
    const valid = kafkaBatch(two, compression)
    const malformed = [
      batchWithoutDeltas(two, compression),
      kafkaBatch(two, compression, 1),
      kafkaBatch(two, compression, 3),
      withRecords(valid, valid.subarray(batchHeaderBytes, -3), valid[22]!),
      withRecords(
        valid,
        Buffer.concat([valid.subarray(batchHeaderBytes), Buffer.from('rest')]),
        valid[22]!,
      ),
    ]
    for (const batch of malformed)
      expect(kafka.produce('t', chunksOf(batch)).errorCode).toBe(kafkaErrors.INVALID_RECORD)
    expect(kafka.produce('t', chunksOf(valid))).toMatchObject({ errorCode: 0, baseOffset: 0 })
  },
)

test.each(compressions)('a large %s batch is checked in the background', async (compression) => {
  const records = Array(6).fill({ value: new Uint8Array(500_000) })
  expect(await refusalOf(kafkaBatch(records, compression))).toBeUndefined()
  expect(await refusalOf(kafkaBatch(records, compression, 5))).toBe(
    'QUORATE_CORRUPT_BATCH bytes after the last record',
  )
})

test('a batch that inflates beyond the limit is refused as too large', async () => {
  const frame = zlib.zstdCompressSync(Buffer.alloc(33 * 1024 * 1024))
  expect(await refusalOf(withRecords(kafkaBatch(two), Buffer.concat([frame, frame]), zstd))).toBe(
    'QUORATE_BATCH_TOO_LARGE zstd: the result has more than 67108864 bytes',
  )
})

test('senders take turns with their large batches', async () => {
  const batch = kafkaBatch([{ value: new Uint8Array(3_000_000) }], 'zstd')
  const order: string[] = []
  await Promise.all(
    [...'aaaaaaaab'].map((peer) => refusalOf(batch, peer).then(() => order.push(peer))),
  )
  expect(order.indexOf('b')).toBeLessThan(8)
})

const plain = kafkaBatch(two).subarray(batchHeaderBytes)
const halves = [plain.subarray(0, 5), plain.subarray(5)]
const skippable = Buffer.from('532a4d1803000000010203', 'hex')
const zstdOf = (bytes: Uint8Array, params = {}): Buffer => zlib.zstdCompressSync(bytes, { params })
/** A frame with one uncompressed block, and the largest window that the format has. */
const widest = Buffer.concat([
  Buffer.from('28b52ffd00ff', 'hex'),
  Uint8Array.of((plain.length << 3) | 1, plain.length >> 5, 0),
  plain,
])
const { ZSTD_c_checksumFlag: checksum, ZSTD_c_contentSizeFlag: contentSize } = zlib.constants

test.each<[string, number, Uint8Array[]]>([
  ['several gzip members', gzip, [new Uint8Array(), ...halves].map((half) => zlib.gzipSync(half))],
  ['several zstd frames', zstd, [new Uint8Array(), ...halves].map((half) => zstdOf(half))],
  ['a zstd frame for each byte', zstd, [...plain].map((byte) => zstdOf(Uint8Array.of(byte)))],
  ['skippable zstd frames', zstd, [skippable, zstdOf(plain), skippable]],
  [
    'zstd checksums without sizes',
    zstd,
    halves.map((half) => zstdOf(half, { [checksum]: 1, [contentSize]: 0 })),
  ],
  ['the largest zstd window', zstd, [widest]],
])(
  'a batch with %s is accepted, and readable by nodes and clients',
  async (_form, codec, parts) => {
    const batch = withRecords(kafkaBatch(two), Buffer.concat(parts), codec)
    expect(await refusalOf(batch)).toBeUndefined()
    const walked = await new Promise<WalkedBatch | undefined>((resolve) =>
      decoder.decode(chunksOf(batch), (run) => run(), resolve),
    )
    expect(walked?.bytes).toEqual(plain)
    expect(decodeBatch(batch)).toEqual(decodeBatch(kafkaBatch(two)))
  },
)

test('thousands of zstd frames do not block the event loop, and only large ones wait for the thread pool', async () => {
  const value = new Uint8Array(100_000)
  const records = kafkaBatch([{ value }]).subarray(batchHeaderBytes)
  const tiny = [...records.subarray(0, 2000)].map((byte) => zstdOf(Uint8Array.of(byte)))
  const frames = Buffer.concat([...tiny, zstdOf(records.subarray(2000))])
  const pool = vi.spyOn(zlib, 'zstdDecompress')
  onTestFinished(() => pool.mockRestore())
  let turns = 0
  const count = (): void => {
    turns += 1
    if (pool.mock.calls.length === 0 && turns < 1000) setImmediate(count)
  }
  count()
  const inflated = await new Promise((resolve) => inflater.large(frames, 'zstd', resolve))
  expect(Buffer.compare(inflated as Uint8Array, records)).toBe(0)
  expect(pool).toHaveBeenCalledTimes(1)
  expect(turns).toBeGreaterThan(20)
})

test('a stored batch with bytes after its zstd frame stays readable', () => {
  const batch = withRecords(
    kafkaBatch(two),
    Buffer.concat([zstdOf(plain), Buffer.from('rest')]),
    zstd,
  )
  expect(decodeBatch(batch)).toHaveLength(2)
})
