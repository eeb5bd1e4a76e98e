// Topics with `LogAppendTime`, as Kafka clients and the client library see them.
import { topic } from '@quorate/client'
import {
  chunksOf,
  decodeBatch,
  emptyChunks,
  encodeBatch,
  splitBatches,
  validateBatch,
} from '@quorate/protocol'
import { appendTimestampOf, withAppendTime } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { readableChecksReply, readableFetchReply } from '../../src/doors/nats/older-clients.ts'
import { withAttributes } from './batches.ts'
import { consumed, jobs, onBothSides, produce, streamed } from './both-sides.ts'
import { expectedAt, TimestampRig, timestampedBatch } from './timestamp-rig.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'
import { Brokers, TestProducer } from './transactions-rig.ts'

const timestampType = 'LogAppendTime'

/** Returns the append timestamp of each fetched batch. */
function stampsOf({ kafka }: TimestampRig, offset = 0): (number | undefined)[] {
  const [fetched] = kafka.fetch('t', [offset])
  return splitBatches(fetched!.records!).map(({ header }) => appendTimestampOf(header))
}

test('the option applies to later batches, whose time the producer, consumers and searches all see', () => {
  const rig = new TimestampRig()
  const send = (compression: 'none' | 'snappy') =>
    rig.kafka.produce('t', chunksOf(timestampedBatch({ timestamps: [7, 4e12, 5], compression })))
      .logAppendTimeMs
  rig.write({ timestamps: [1000] })
  rig.kafka.alter('t', 'set', { 'message.timestamp.type': timestampType })
  const first = send('none')
  rig.cluster.pass(1000)
  const second = send('snappy')
  expect(second - first).toBeGreaterThanOrEqual(1000)
  expect(second - first).toBeLessThan(1100)
  expect(rig.native.call('offsets', 't', { partition: 0, at: { timeMs: first } }).offset).toBe(1)
  // Further batches move these to the disk, where the search depends on the index.
  for (let count = 0; count < 20; count += 1) rig.write({ timestamps: [4e12], valueBytes: 8000 })
  rig.restart()
  expect(stampsOf(rig).slice(0, 3)).toEqual([undefined, first, second])
  const records = rig.records()
  expect(records.slice(0, 7).map(({ timestamp }) => timestamp)).toEqual([
    1000,
    first,
    first,
    first,
    second,
    second,
    second,
  ])
  for (const at of [0, 1001, first, first + 1, second, second + 1, 4e12, -3])
    expect(rig.at(at)).toEqual(expectedAt(records, at))
  rig.kafka.alter('t', 'delete', { 'message.timestamp.type': null })
  expect(send('none')).toBe(-1)
  const claimed = withAttributes(timestampedBatch({ timestamps: [1] }), 0x08)
  expect(errorIn(rig.kafka.produce('t', chunksOf(claimed)))).toBe('INVALID_RECORD')
})

test('a resend gets the time of its original, even from a later leader', () => {
  const rig = new TimestampRig({ timestampType })
  const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
  const batch = chunksOf(encodeBatch([{ key: null, value: null, timestampMs: 1 }], producer))
  const original = rig.kafka.produce('t', batch)
  rig.restart()
  expect(rig.kafka.produce('t', batch)).toEqual(original)
  expect(stampsOf(rig)).toEqual([original.logAppendTimeMs])
})

test('a batch of a transaction keeps the time at which it was sent', () => {
  const rig = new TimestampRig({ timestampType })
  const producer = TestProducer.started(new Brokers(rig.cluster, 't'))
  producer.add(0)
  const send = () =>
    rig.kafka.wait(producer.askProduce(rig.kafka, 0, ['a'], 0)).responses[0]!.partitionResponses[0]!
  const original = send()
  rig.cluster.pass(1000)
  expect(send()).toEqual(original)
  expect(producer.end('commit')).toBe('NONE')
  expect(stampsOf(rig)).toEqual([original.logAppendTimeMs])
})

test('survivors of compaction keep their time and its type', () => {
  const rig = new TimestampRig({ cleanupPolicy: 'compact' })
  rig.write({ timestamps: [5], keyOf: () => 'own' })
  rig.kafka.alter('t', 'set', { 'message.timestamp.type': timestampType })
  rig.write({ timestamps: [1, 2, 3], keyOf: (at) => ['a', 'hot', 'b'][at]! })
  const [, stamp] = stampsOf(rig)
  for (let round = 0; round < 12; round += 1)
    rig.write({ timestamps: [round], valueBytes: 8000, keyOf: () => 'hot' })
  rig.cluster.pass(12_000)
  expect(rig.records().slice(0, 3)).toEqual([
    { offset: 0, timestamp: 5 },
    { offset: 1, timestamp: stamp },
    { offset: 3, timestamp: stamp },
  ])
  expect(stampsOf(rig).slice(0, 3)).toEqual([undefined, stamp, stamp])
  expect(rig.at(6)).toEqual({ offset: 1, timestamp: stamp })
})

test('native streams and groups see the append time of records from every kind of sender', () =>
  onBothSides(1, async (scene) => {
    const { client } = scene
    await client.admin.alterTopic(jobs, { timestampType })
    produce(scene, timestampedBatch({ timestamps: [9, 4e12, 1], valueBytes: 0 }))
    const producer = client.producer()
    const timestamp = new Date(5)
    await producer.send(jobs, 'plain', { timestamp })
    await producer.send(jobs, 'keyed', { timestamp, idempotencyKey: 'k' })
    await producer.send(jobs, 'delayed', { timestamp, delay: '1s' })
    // One of the two partitions coordinates the transaction, and the other holds its record.
    const other = topic('other', { codec: 'text' })
    await client.admin.createTopic(other, { partitions: 1, timestampType })
    await producer.transaction((send) => {
      for (const each of [jobs, other]) send(each, 'committed', { timestamp })
    })
    await scene.sleep(2000)
    const times = (await streamed(scene)).map((record) => record.timestamp.getTime())
    expect(times).toHaveLength(7)
    expect((await streamed(scene, 'other'))[0]!.timestamp.getTime()).toBeGreaterThan(times[0]!)
    expect(times.slice(1, 3)).toEqual([times[0], times[0]])
    expect(Math.max(...times) - Math.min(...times)).toBeLessThan(1000)
    expect(times[0]).toBeGreaterThan(1e12)
    expect((await consumed(scene)).map((message) => message.timestamp.getTime())).toEqual(times)
  }))

test('a released client, which cannot read such a batch, is told to upgrade', () => {
  const batches = withAppendTime(chunksOf(timestampedBatch({ timestamps: [1] })), 5)
  const caller = Object.assign(new ConnectedCaller('nats', 1), { clientLevel: 7 })
  const reply = readableFetchReply({ highWatermark: 1, logStartOffset: 0, batches }, caller)
  expect(reply).toMatchObject({
    error: 'QUORATE_UNSUPPORTED',
    detail: expect.stringContaining('LogAppendTime; upgrade'),
  })
})

test('a released client gets the half message of a check without the flag that it would refuse', () => {
  const stamped = withAppendTime(chunksOf(timestampedBatch({ timestamps: [1] })), 5)
  const name = { shard: '1/0', id: 'id', topic: 't', partition: 0, attempt: 1 }
  const checks = [stamped, emptyChunks].map((batch) => ({ ...name, batch }))
  const batchesFor = (clientLevel: number) => {
    const caller = Object.assign(new ConnectedCaller('nats', 1), { clientLevel })
    const reply = readableChecksReply({ nodes: [], open: [], checks }, caller)
    return reply.checks.map(({ batch }) => batch)
  }
  expect(batchesFor(8)).toEqual([stamped, emptyChunks])
  const [plain, empty] = batchesFor(7)
  expect(validateBatch(plain!).attributes).toBe(0)
  expect(decodeBatch(plain!)).toMatchObject([{ timestampMs: 1 }])
  expect(empty).toBe(emptyChunks)
})

test('a tick keeps its scheduled time, which identifies it', () =>
  onBothSides(1, async (scene) => {
    await scene.client.admin.alterTopic(jobs, { timestampType })
    await scene.client.producer().schedule(jobs, 'tick', { timer: 'beat', every: '1s' })
    await scene.sleep(2500)
    const times = (await streamed(scene)).map((record) => record.timestamp.getTime())
    expect(times[1]! - times[0]!).toBe(1000)
    const [fetched] = new TopicsClient(scene.cluster).fetch(jobs.name, [0])
    expect(appendTimestampOf(splitBatches(fetched!.records!)[0]!.header)).toBeUndefined()
  }))

test('a restore keeps the timestamps and the texts of Kafka options', () =>
  onBothSides(1, async (scene) => {
    const given = { 'message.timestamp.type': timestampType, 'flush.ms': '5', 'segment.ms': '1' }
    new TopicsClient(scene.cluster).alter(jobs.name, 'set', given)
    produce(scene, timestampedBatch({ timestamps: [9], valueBytes: 0 }))
    const [before] = await streamed(scene)
    await scene.restore(scene.backUp(), 60_000)
    expect(new TopicsClient(scene.cluster).overrides(jobs.name)).toEqual(given)
    produce(scene, timestampedBatch({ timestamps: [9], valueBytes: 0 }))
    const [restored, later] = await streamed(scene)
    expect(restored!.timestamp).toEqual(before!.timestamp)
    expect(later!.timestamp.getTime()).toBeGreaterThan(before!.timestamp.getTime() + 60_000)
  }))
