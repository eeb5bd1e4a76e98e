// Compaction gets past records that are too large without compression, and past malformed batches. Guarantee 83.
import { randomBytes } from 'node:crypto'
import { batchHeaderBytes, decodeBatch, joinChunks, splitBatches } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { batchWithoutDeltas, kafkaBatch, withAttributes } from '../kafka/batches.ts'
import { GroupRig, offsetsOf as takenOffsets } from '../node/raw-member.ts'
import { type Row, TableRig } from './table-rig.ts'

const offsetsOf = (rows: readonly Row[]) => rows.map(({ offset }) => offset)
const large = 'x'.repeat(1_200_000)
const garbage = withAttributes(
  kafkaBatch([{ value: 'a' }, { value: 'b' }], 'gzip').fill(7, batchHeaderBytes),
  1,
)

function batchesFrom(rig: TableRig, offset: number) {
  return splitBatches(rig.client.fetch(rig.topicId, 0, offset).batches)
}

test.each(['gzip', 'zstd'] as const)(
  'large %s records survive passes, keep their codec, and can be replaced',
  (compression) => {
    const rig = new TableRig(3, { segmentMs: 1000 })
    rig.write(
      [
        ['a', '1'],
        ['shared', large],
        ['a', '2'],
        ['stale', large],
      ],
      compression,
    )
    rig.write([['alone', large]], compression)
    rig.write([['stale', 'new']])
    rig.cluster.pass(20_000)
    expect(offsetsOf(rig.read())).toEqual([1, 2, 4, 5])
    expect(batchesFrom(rig, 0).map(({ header }) => header.compression)).toEqual([
      compression,
      'none',
      compression,
      'none',
    ])
    rig.cluster.crash(rig.state().node)
    rig.write([['shared', 'small']])
    rig.cluster.pass(20_000)
    expect(rig.read()).toEqual(rig.latest())
    expect(rig.browse({ order: 'newest' })).toEqual([6, 5, 4, 2])
    expect(rig.events('compaction.stopped')).toEqual([])
  },
)

test('a large record that fills a whole batch after compression survives', () => {
  const rig = new TableRig(3, { segmentMs: 1000 })
  rig.write(
    [
      ['a', '1'],
      ['k'.repeat(30_000), randomBytes(950_000).toString('base64')],
      ['a', '2'],
    ],
    'gzip',
  )
  rig.cluster.pass(20_000)
  expect(rig.state().records).toBe(2)
  expect(rig.read()).toEqual(rig.latest())
})

test('records with wrong offset deltas are renumbered, and compacted like others', () => {
  const rig = new TableRig(1, { segmentMs: 1000 })
  rig.write([
    ['a', '1'],
    ['b', '1'],
  ])
  rig.writeBatch(
    batchWithoutDeltas(
      [
        { key: 'a', value: '2' },
        { key: 'c', value: '2' },
      ],
      'gzip',
    ),
  )
  rig.cluster.pass(20_000)
  const records = batchesFrom(rig, 0).flatMap(({ bytes }) => decodeBatch(bytes))
  expect(
    records.map(
      ({ offset, key, value }) => `${offset} ${Buffer.from(key!)}=${Buffer.from(value!)}`,
    ),
  ).toEqual(['1 b=1', '2 a=2', '3 c=2'])
  expect(rig.events('compaction.malformed-batch')).toMatchObject([
    { fields: { offset: 2, remedy: 'renumbered' } },
  ])
})

test('a batch that cannot be decoded is kept as it is, and the records around it are compacted', () => {
  const rig = new TableRig(1, { segmentMs: 1000 })
  rig.write([
    ['a', '1'],
    ['b', '1'],
  ])
  rig.writeBatch(garbage)
  for (const value of ['2', '3']) {
    rig.writeBatch(kafkaBatch([{ key: 'a', value }]))
    rig.cluster.pass(20_000)
  }
  const batches = batchesFrom(rig, 0)
  expect(batches.map(({ header }) => header.baseOffset)).toEqual([1, 2, 5])
  expect(new Uint8Array(joinChunks(batches[1]!.bytes).subarray(16))).toEqual(garbage.subarray(16))
  expect(batchesFrom(rig, 3)[0]!.header.baseOffset).toBe(2)
  expect(rig.state().retentionHeldBy).toBeUndefined()
  expect(rig.events('compaction.malformed-batch')).toMatchObject([
    { fields: { offset: 2, nextOffset: 4, remedy: 'unchanged' } },
  ])
})

test('a search by time finds the start of a kept batch that cannot be decoded', () => {
  const rig = new TableRig(1, { segmentMs: 1000 })
  const timed = Buffer.from(garbage)
  for (const position of [27, 35]) timed.writeBigInt64BE(500n, position)
  rig.writeBatch(withAttributes(new Uint8Array(timed), 1))
  rig.writeBatch(kafkaBatch(['1', '2'].map((value) => ({ key: 'a', value }))))
  rig.cluster.pass(20_000)
  expect(batchesFrom(rig, 0).map(({ header }) => header.baseOffset)).toEqual([0, 3])
  for (const at of [{ timeMs: 1 }, { timeMs: 500, byTimestamp: true }])
    expect(rig.client.call('offsets', 'table', { partition: 0, at }).offset).toBe(0)
})

test('a record with the lowest timestamp survives', () => {
  const rig = new TableRig(1, { segmentMs: 1000 })
  const batch = Buffer.from(
    kafkaBatch([
      { key: 'a', value: '1' },
      { key: 'a', value: '2' },
    ]),
  )
  batch.writeBigInt64BE(BigInt(Number.MIN_SAFE_INTEGER), 27)
  rig.writeBatch(withAttributes(new Uint8Array(batch), 0))
  rig.cluster.pass(20_000)
  expect(batchesFrom(rig, 0).flatMap(({ bytes }) => decodeBatch(bytes))).toMatchObject([
    { offset: 1, timestampMs: Number.MIN_SAFE_INTEGER },
  ])
})

test('a new group gets past whole batches, which become dead letters', () => {
  const rig = new GroupRig({}, { topic: { cleanupPolicy: 'compact', segmentMs: 1000 } })
  rig.call('group-delete')
  const records = ['1', large, '2'].map((value) => ({
    key: value === large ? 'large' : 'a',
    value,
  }))
  for (const batch of [garbage, kafkaBatch(records, 'gzip')]) rig.write(batch)
  rig.cluster.pass(20_000)
  const { topics } = rig.call('join', { topic: 'jobs' })
  expect(takenOffsets(rig.member(topics[0]).drain())).toEqual([4])
  rig.cluster.pass(3000)
  expect(rig.any().call('read', '$dlq.g').records).toHaveLength(2)
})
