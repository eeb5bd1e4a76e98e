// Guarantee 83.
import { encodeBatch } from '@quorate/protocol'
import { sealBatch } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { TopicsClient } from '../kafka/topics-rig.ts'
import { changeLimits } from '../node/per-test.ts'
import { type Row, TableRig } from './table-rig.ts'

const keysOf = (rows: readonly Row[]) => rows.map(({ key }) => key)
const offsetsOf = (rows: readonly Row[]) => rows.map(({ offset }) => offset)

test('a busy topic stays small, and its survivors keep their offsets, timestamps and headers', () => {
  const rig = new TableRig()
  rig.write(
    [
      ['cold', 'old'],
      [null, 'no key'],
      ['cold', 'new'],
      ['', 'empty key'],
      ['empty', ''],
    ],
    'gzip',
  )
  rig.churn(60)
  expect(rig.state().sizeBytes).toBeLessThan(60_000)
  const rows = rig.read()
  expect(rows.slice(0, 4)).toEqual(rig.written.slice(1, 5))
  expect(rows).toEqual(rows.map(({ offset }) => rig.written[offset]))
  expect(rows).toEqual(expect.arrayContaining(rig.latest()))
  expect(rig.state()).toMatchObject({ startOffset: 0, records: rows.length })
  expect(rig.read(0, 1)).toEqual(rows)
})

test('a search counts only survivors among the records that it has left', () => {
  const rig = new TableRig(1, { segmentMs: 1000 })
  rig.churn(30)
  rig.cluster.pass(20_000)
  const page = rig.client.call('read', 'table', { contains: '29', limit: 1, order: 'newest' })
  expect(page.remaining).toBeLessThanOrEqual(10)
})

test('every kind of read skips the removed records', () => {
  const rig = new TableRig()
  rig.write([
    ['hot0', 'gone'],
    ['early', 'a'],
  ])
  rig.cluster.pass(3000)
  rig.churn(3)
  rig.write([['late', 'b']])
  rig.churn(30)
  const { client } = rig
  const offsets = offsetsOf(rig.read())
  expect(offsets.slice(0, 2)).toEqual([1, 32])
  expect(rig.browse({})).toEqual(offsets)
  expect(rig.browse({ order: 'newest' })).toEqual(offsets.toReversed())
  expect(rig.browse({ order: 'newest', partition: 0, offset: 20 })).toEqual([1])
  expect(rig.browse({ key: 'late' })).toEqual([32])
  expect([rig.browse({ contains: 'b' }), rig.browse({ contains: 'gone' })]).toEqual([[32], []])
  const traced = client.call('trace', 'table', { partition: 0, offset: 1 })
  const timeMs = traced.storedTimestampMs + 1
  expect(client.call('offsets', 'table', { partition: 0, at: { timeMs } }).offset).toBe(32)
  expect(JSON.stringify(client.call('trace', 'table', { partition: 0, offset: 2 }))).toContain(
    'compaction has removed the record at offset 2',
  )
  const kafka = new TopicsClient(rig.cluster, 'n1')
  const [fetched] = kafka.fetchAt({ topic: 'table' }, 2).responses[0]!.partitions
  expect(fetched).toMatchObject({ errorCode: 0, logStartOffset: 0 })
  expect(Buffer.concat(fetched!.records!.pieces).readBigInt64BE()).toBe(32n)
})

test('an idle topic is compacted, and its tombstones are removed after their retention, except for the last record', () => {
  const rig = new TableRig(1, { segmentMs: 1000, deleteRetentionMs: 60_000 })
  rig.write([
    ['a', '1'],
    ['b', '1'],
    ['c', '1'],
    ['a', null],
    ['c', '2'],
    ['b', null],
  ])
  rig.cluster.pass(20_000)
  expect(offsetsOf(rig.read())).toEqual([3, 4, 5])
  rig.cluster.pass(40_000)
  expect(offsetsOf(rig.read())).toEqual([3, 4, 5])
  rig.cluster.pass(20_000)
  expect(offsetsOf(rig.read())).toEqual([4, 5])
  const { lastIndex } = rig.state()
  rig.cluster.pass(100_000)
  expect(rig.state().lastIndex).toBe(lastIndex)
  rig.write([['d', '1']])
  rig.cluster.pass(20_000)
  expect(keysOf(rig.read())).toEqual(['c', 'd'])
})

test('a jump of the clock does not make a tombstone expire', () => {
  const rig = new TableRig(1, { segmentMs: 1000, deleteRetentionMs: 3_600_000 })
  rig.write([
    ['a', null],
    ['b', '1'],
  ])
  rig.cluster.pass(20_000)
  rig.cluster.node('n1').host!.jumpWall(86_400_000)
  rig.cluster.pass(60_000)
  expect(rig.state().records).toBe(2)
})

test('a record that is younger than the compaction lag is not removed, and replaces no older one', () => {
  const rig = new TableRig(1, { segmentMs: 1000, minCompactionLagMs: 60_000 })
  rig.write([
    ['a', '1'],
    ['a', '2'],
  ])
  rig.cluster.pass(50_000)
  rig.write([['a', '3']])
  expect(offsetsOf(rig.read())).toEqual([0, 1, 2])
  rig.cluster.pass(30_000)
  expect(offsetsOf(rig.read())).toEqual([1, 2])
  rig.cluster.pass(50_000)
  expect(offsetsOf(rig.read())).toEqual([2])
})

test.each([
  ['compact,delete', { retentionMs: 100_000 }],
  ['delete', { retentionMs: 100_000 }],
])('with the policy %s, survivors are deleted at their original age', (cleanupPolicy, limit) => {
  const rig = new TableRig(1, { cleanupPolicy: 'compact,delete', segmentMs: 1000, ...limit })
  rig.write([
    ['old', '1'],
    ['old', '2'],
  ])
  rig.cluster.pass(60_000)
  rig.write([
    ['new', '1'],
    ['new', '2'],
  ])
  rig.cluster.pass(20_000)
  rig.client.call('alter', 'table', { cleanupPolicy })
  expect(offsetsOf(rig.read())).toEqual([1, 3])
  rig.cluster.pass(40_000)
  expect(offsetsOf(rig.read())).toEqual([3])
  expect(rig.client.fetch(rig.topicId, 0, 1).error).toBe('QUORATE_OFFSET_OUT_OF_RANGE')
  rig.cluster.pass(60_000)
  expect(rig.read()).toEqual([])
})

test('a size limit deletes survivors only if they do not fit', () => {
  const rig = new TableRig(1, { cleanupPolicy: 'compact,delete', retentionBytes: 100_000 })
  const writeCold = (from: number, to: number) => {
    for (let key = from; key < to; key += 1) rig.write([[`cold${key}`, 'x'.repeat(5000)]])
  }
  writeCold(0, 8)
  rig.churn(60)
  rig.cluster.pass(10_000)
  expect(rig.read()).toEqual(expect.arrayContaining(rig.latest()))
  writeCold(8, 40)
  rig.cluster.pass(20_000)
  const { startOffset, sizeBytes } = rig.state()
  expect(startOffset).toBeGreaterThan(8)
  expect(sizeBytes).toBeLessThan(160_000)
  expect(rig.read()).toEqual(
    expect.arrayContaining(rig.latest().filter(({ offset }) => offset >= startOffset)),
  )
})

test.each(['keep', 'expire'])(
  'with unsettled=%s, a native group holds compaction back',
  (unsettled) => {
    const rig = new TableRig(1, { unsettled })
    rig.group('join', 'billing', { topic: 'table' })
    rig.churn(30)
    rig.cluster.pass(10_000)
    expect(rig.read()).toEqual(rig.written)
    expect(rig.state().retentionHeldBy).toBe('held-back-by-group: billing')
    expect(rig.group('group-reset', 'billing', { to: 'latest' }, 'table').error).toBeUndefined()
    rig.churn(5)
    rig.cluster.pass(10_000)
    expect(rig.state().records).toBeLessThan(100)
    expect(rig.group('group-describe', 'billing').topics[0].lost).toBe(0)
  },
)

test('a Kafka group neither holds compaction back nor loses its position', () => {
  const rig = new TableRig(1, { unsettled: 'keep' })
  rig.churn(1)
  const kafka = new TopicsClient(rig.cluster, 'n1')
  kafka.request('FindCoordinator', { key: 'g' }, 0)
  const partitions = [{ partitionIndex: 0, committedOffset: 2, committedMetadata: '' }]
  kafka.request('OffsetCommit', {
    groupId: 'g',
    memberId: '',
    topics: [{ name: 'table', partitions }],
  })
  rig.cluster.pass(3000)
  rig.churn(40)
  expect(rig.state().sizeBytes).toBeLessThan(60_000)
  expect(rig.group('group-describe', 'g').topics[0]).toMatchObject({
    lost: 0,
    partitions: [{ offset: 2 }],
  })
})

test('a partition with more keys than the map holds is compacted in several passes', () => {
  changeLimits({ compactionMapBytes: 16 * 16 * 32 })
  const rig = new TableRig(1, { segmentMs: 1000 })
  for (let round = 0; round < 2; round += 1)
    rig.write(Array.from({ length: 400 }, (_, key) => [`k${key}`, `${round}`]))
  rig.cluster.pass(80_000)
  expect(rig.read()).toEqual(rig.latest())
})

test('below feature level 8, a record that is too large without compression stops compaction until it is replaced', () => {
  const rig = new TableRig(1, { segmentMs: 1000 }, 'table', { level: 7, levelMax: 7 })
  rig.write(
    [
      ['a', '1'],
      ['a', '2'],
      ['huge', 'x'.repeat(1_100_000)],
      ['b', '1'],
    ],
    'gzip',
  )
  rig.cluster.pass(20_000)
  expect(rig.client.call('diagnose', undefined, { name: 'table' }).diagnoses[0]).toMatchObject({
    verdict: 'compaction-stopped',
    cause: expect.stringContaining('partition 0 has stopped at offset 2'),
    advice: expect.stringContaining('send a newer record with its key'),
  })
  expect(offsetsOf(rig.read())).toEqual([1, 2, 3])
  rig.write([['huge', 'small']])
  rig.cluster.pass(30_000)
  expect(offsetsOf(rig.read())).toEqual([1, 3, 4])
  expect(rig.state().retentionHeldBy).toBeUndefined()
})

test('below feature level 8, a batch that cannot be decoded is reported once, and stops compaction until retention deletes it', () => {
  const rig = new TableRig(1, { segmentMs: 1000 }, 'table', { level: 7, levelMax: 7 })
  rig.write([
    ['a', '1'],
    ['a', '2'],
  ])
  const fields = {
    producerId: -1,
    producerEpoch: -1,
    baseSequence: -1,
    compression: 'gzip',
  } as const
  const batch = encodeBatch([{ key: null, value: null, timestampMs: 1 }], fields).fill(7, 61)
  sealBatch(batch)
  rig.writeBatch(batch)
  rig.cluster.pass(60_000)
  expect(rig.state()).toMatchObject({
    records: 2,
    retentionHeldBy: 'compaction-stopped: at offset 2, because its batch cannot be decoded',
  })
  expect(rig.events('compaction.stopped')).toHaveLength(1)
  const [{ advice }] = rig.client.call('diagnose', undefined, { name: 'table' }).diagnoses
  expect(advice).toContain('is gone; set the cleanup policy compact,delete')
  rig.client.call('alter', 'table', { cleanupPolicy: 'compact,delete', retentionMs: 30_000 })
  rig.cluster.pass(30_000)
  expect(rig.state()).toMatchObject({ startOffset: 3, endOffset: 3 })
  expect(rig.state().retentionHeldBy).toBeUndefined()
  expect(rig.client.call('diagnose', undefined, { name: 'table' }).diagnoses[0].verdict).not.toBe(
    'compaction-stopped',
  )
})
