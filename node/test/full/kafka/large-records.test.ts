// Records of more than 1 MiB together with the other features. ../../kafka/large-records.test.ts tests who may send and
// receive them.

import { createHash } from 'node:crypto'
import { topic } from '@quorate/client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { LogReader } from '../../../src/storage/shard-log/log-reader.ts'
import { kafkaBatch } from '../../kafka/batches.ts'
import { consumed, jobs, onBothSides, produce, routeOf, streamed } from '../../kafka/both-sides.ts'
import { large, mib, shapesOf, withLargeRecords } from '../../kafka/large-records.ts'
import { KafkaTestClient } from '../../kafka/support.ts'
import { Brokers, TestProducer } from '../../kafka/transactions-rig.ts'

test.each([
  ['direct links', {}],
  ['a fabric', { fabric: {} }],
])(
  'a large record and its dead letter survive a failover, a move and a restore over %s',
  (_name, options) =>
    withLargeRecords(
      3,
      async (scene) => {
        const { cluster } = scene
        const shapes = ['a1', 'b1300000', 'c1']
        const check = async (): Promise<void> => {
          expect(shapesOf(await streamed(scene))).toEqual(shapes)
          expect(shapesOf(await streamed(scene, '$dlq.g'))).toEqual(shapes)
        }
        const producer = scene.client.producer()
        await Promise.all(['a', large('b'), 'c'].map((value) => producer.send(jobs, value)))
        expect(shapesOf(await consumed(scene, true))).toEqual(shapes)

        const { leader } = routeOf(scene)
        cluster.crash(leader, 'power')
        await check()
        cluster.start(leader)
        cluster.untilReady()
        const nats = cluster.client('n1')
        cluster.join('node-add', 'n4', nats)
        cluster.untilReady()
        nats.call('move', 'jobs', { partition: 0, replicas: ['n4', 'n1', 'n2'] })
        await scene.until(() => routeOf(scene).leader === 'n4')
        await check()

        await scene.restore(scene.backUp(), 1000)
        await check()
        await scene.client.admin.replayDeadLetters('g', {})
        expect(shapesOf(await consumed(scene)).sort()).toEqual(shapes)
      },
      options,
    ),
)

test('a value of 16 MiB with a key and headers is replicated', () =>
  withLargeRecords(3, async (scene) => {
    const options = { key: 'k'.repeat(1000), headers: { note: 'n'.repeat(100_000) } }
    await scene.client.producer().send(jobs, large('a', 16 * mib), options)
    scene.cluster.crash(routeOf(scene).leader)
    expect(shapesOf(await consumed(scene))).toEqual([`a${16 * mib}`])
  }))

test('a delayed value of 16 MiB becomes readable', () =>
  withLargeRecords(1, async (scene) => {
    const producer = scene.client.producer()
    await producer.send(jobs, large('a', 16 * mib), { delay: '1s' })
    await producer.send(jobs, 'b', { delay: '2s' })
    await scene.sleep(5000)
    expect(shapesOf(await streamed(scene))).toEqual([`a${16 * mib}`, 'b1'])
  }))

test('transactions, delays, timers and idempotency keys carry large records', () =>
  withLargeRecords(3, async (scene) => {
    const { admin } = scene.client
    const copies = topic('copies', { codec: 'text' })
    await admin.createTopic(copies, { partitions: 1, maxMessageBytes: 4 * mib })
    const producer = scene.client.producer()
    await producer.transaction((send) => {
      for (const value of ['a', large('b'), large('c')]) send(jobs, value)
      send(copies, large('d'))
      send(jobs, large('h'), { delay: '20s' })
    })
    await producer.send(jobs, large('g'), { delay: '10s', timer: 'reminder' })
    for (const _ of [1, 2]) await producer.send(jobs, large('e'), { idempotencyKey: 'once' })
    const kafka = TestProducer.started(new Brokers(scene.cluster, jobs.name))
    kafka.send(0, large('f'))
    expect(kafka.end('commit')).toBe('NONE')
    await scene.sleep(25_000)
    const later = [...'bcefgh'].map((letter) => `${letter}1300000`)
    expect(shapesOf(await streamed(scene))).toEqual(['a1', ...later])

    const options = { group: 'g', orderBy: 'partition' } as const
    const consumer = await scene.client.consume(jobs, options, (message) =>
      message.send(copies, message.value),
    )
    await scene.until(async () => (await scene.group()).lag === 0)
    await consumer.close()
    expect(shapesOf(await streamed(scene, 'copies'))).toEqual(['d1300000', 'a1', ...later])
  }))

test('a check decides a large half message', () =>
  withLargeRecords(1, async (scene) => {
    const checked: { value: string }[] = []
    const halves = await scene.client.halfMessages(jobs, {
      producerGroup: 'shop',
      check: (message) => {
        checked.push(message)
        return 'commit'
      },
    })
    const breaks = () => Promise.reject(new Error('the bank is away'))
    for (const value of [large('a'), 'b'])
      await expect(halves.send(value, breaks)).rejects.toMatchObject({ code: 'QUORATE_UNDECIDED' })
    await scene.sleep(30_000)
    expect(shapesOf(checked).sort()).toEqual(['a1300000', 'b1'])
    expect(shapesOf(await streamed(scene)).sort()).toEqual(['a1300000', 'b1'])
    await halves.close()
  }))

test('compaction keeps and replaces large records, whatever batch they came in', () =>
  withLargeRecords(3, async (scene) => {
    const settings = {
      cleanupPolicy: 'compact',
      segmentBytes: 16_384,
      segmentTime: '1s',
      force: true,
    } as const
    await scene.client.admin.alterTopic(jobs, settings)
    const row = (key: string, value: string) => ({ key, value })
    produce(
      scene,
      kafkaBatch([row('stale', large('a')), row('k1', large('b')), row('k2', 'c')]),
      kafkaBatch([row('k'.repeat(100_000), large('d'))]),
      kafkaBatch([row('k3', large('e')), row('k4', large('f'))], 'lz4'),
      kafkaBatch([row('stale', 'g')]),
    )
    await scene.sleep(30_000)
    const survivors = ['b1300000', 'c1', 'd1300000', 'e1300000', 'f1300000', 'g1']
    expect(shapesOf(await streamed(scene))).toEqual(survivors)
    produce(scene, kafkaBatch([row('k1', large('h')), row('k3', 'i'), row('k4', 'j')]))
    // A periodic pass waits longer the more it would have to copy.
    await scene.sleep(90_000)
    scene.cluster.crash(routeOf(scene).leader)
    const latest = ['c1', 'd1300000', 'g1', 'h1300000', 'i1', 'j1']
    expect(shapesOf(await streamed(scene))).toEqual(latest)
    expect(shapesOf(await consumed(scene))).toEqual(latest)
  }))

test('compaction passes an incompressible record whose batch is only just large', () =>
  withLargeRecords(1, async (scene) => {
    const settings = { cleanupPolicy: 'compact', segmentTime: '1s', force: true } as const
    await scene.client.admin.alterTopic(jobs, settings)
    const noise = createHash('shake128', { outputLength: mib }).digest()
    const stale = { key: 'small', value: 'a' }
    produce(scene, kafkaBatch([{ key: 'noise', value: noise }, stale]), kafkaBatch([stale]))
    await scene.sleep(30_000)
    const stream = scene.client.stream(topic(jobs.name, { codec: 'bytes' }), { until: 'end' })
    const offsets: number[] = []
    for await (const { offset } of stream) offsets.push(offset)
    expect(offsets).toEqual([0, 2])
  }))

test('a large record keeps its place among the many waiting records of its key, through a failover', () =>
  withLargeRecords(3, async (scene) => {
    const values = Array.from({ length: 3000 }, (_, at) => (at === 2500 ? large('b') : 'a'))
    produce(scene, kafkaBatch(values.map((value) => ({ key: 'hot', value }))))
    produce(scene, kafkaBatch([{ key: 'other', value: 'z' }]))
    const handled = new Set<number>()
    let isBlocked = true
    const options = {
      group: 'g',
      retry: { attempts: 1000, backoff: ['1s'] },
      onError: () => {},
    } as const
    const consumer = await scene.client.consume(jobs, options, ({ key, offset }) => {
      if (key === 'hot' && isBlocked) throw new Error('not yet')
      handled.add(offset)
    })
    await scene.until(() => handled.has(3000))
    await scene.sleep(1000)
    scene.cluster.crash(routeOf(scene).leader)
    await scene.sleep(3000)
    isBlocked = false
    await scene.until(() => handled.size > 3000)
    expect([...handled]).toEqual([3000, ...values.keys()])
    await consumer.close()
  }))

test('a large dead letter among the waiting records of its key does not return after an upgrade', () =>
  onBothSides(
    1,
    async (scene) => {
      const { cluster } = scene
      const restart = async (): Promise<void> => {
        cluster.crash('n1')
        cluster.start('n1', { levelMax: 8 })
        cluster.untilReady()
        await scene.sleep(10_000)
      }
      const letters = async () => shapesOf(await streamed(scene, '$dlq.g'))
      const hot = (value: string) => ({ key: 'hot', value })
      const small = (count: number) => kafkaBatch(new Array(count).fill(hot('a')))
      produce(scene, small(2500), kafkaBatch([hot(large('b', 1_000_000))]), small(499))
      const handled = new Set<number>()
      let isBlocked = true
      const options = {
        group: 'g',
        retry: { attempts: 1000, backoff: ['1s'] },
        onError: () => {},
      } as const
      await scene.client.consume(jobs, options, ({ offset }) => {
        if (isBlocked) throw new Error('not yet')
        handled.add(offset)
      })
      await scene.sleep(5000)
      expect(await letters()).toEqual(['b1000000'])

      await restart()
      // This record makes the cursor sparse and joins the cut. The next restart shows that the cursor keeps them apart.
      produce(scene, kafkaBatch([hot(large('c', 1_000_000))]))
      await scene.sleep(5000)
      await restart()
      isBlocked = false
      await scene.until(async () => (await scene.group()).lag === 0)
      await scene.sleep(2000)
      expect(await letters()).toEqual(['b1000000', 'c1000000'])
      expect(handled.size).toBe(2999)
    },
    { level: 7, levelMax: 7 },
  ))

test('a lowered limit makes dead letters only of the records that the stored batch does not show to be large', () =>
  withLargeRecords(1, async (scene) => {
    const { admin } = scene.client
    produce(scene, kafkaBatch([{ value: large('a') }]), kafkaBatch([{ value: large('b') }], 'lz4'))
    await admin.alterTopic(jobs, { maxMessageBytes: mib })
    expect(shapesOf(await consumed(scene))).toEqual(['a1300000'])
    expect(await admin.listDeadLetters('g')).toMatchObject([{ offset: 1, attempts: 0 }])
  }))

test('parking and forwarding carry large records to a topic that allows them, and name one that does not', () =>
  withLargeRecords(1, async (scene) => {
    const { admin } = scene.client
    await admin.createTopic('copies', { partitions: 1 })
    await consumed(scene)
    produce(scene, kafkaBatch([{ value: large('a') }]))
    expect(await admin.parkGroup('g')).toEqual({ count: 1 })
    expect(await admin.replayParked('g')).toEqual({ count: 1 })
    await expect(admin.forwardGroup('g', { to: 'copies' })).rejects.toThrow(
      'jobs/0/0 cannot be forwarded',
    )
    await admin.alterTopic('copies', { maxMessageBytes: 2 * mib })
    expect(await admin.forwardGroup('g', { to: 'copies' })).toEqual({ count: 1 })
    expect(shapesOf(await streamed(scene, 'copies'))).toEqual(['a1300000'])
  }))

test('a stream reads large records from many partitions of one node, and a Kafka fetch always gets the first', () =>
  withLargeRecords(1, async (scene) => {
    const wide = topic('wide', { codec: 'text' })
    await scene.client.admin.createTopic(wide, { partitions: 12, maxMessageBytes: 17 * mib })
    const producer = scene.client.producer()
    const value = large('a', 3 * mib)
    await Promise.all(
      Array.from({ length: 24 }, (_, at) => producer.send(wide, value, { partition: at % 12 })),
    )
    const reads = vi.spyOn(LogReader.prototype, 'read')
    onTestFinished(() => reads.mockRestore())
    const shapes: string[] = []
    for await (const record of scene.client.stream(wide, { until: 'end' })) {
      shapes.push(...shapesOf([record]))
      // After the first round, a slow reader makes the node read only what it is about to take.
      if (shapes.length === 12) reads.mockClear()
      await scene.sleep(100)
      if (shapes.length === 14) expect(reads.mock.calls.length).toBeLessThanOrEqual(6)
    }
    expect(shapes).toEqual(new Array(24).fill(`a${value.length}`))
    expect(scene.cluster.events('n1', 'door.slow-consumer')).toEqual([])
    const fetched = new KafkaTestClient(scene.cluster).fetch('wide', [0, 0], { maxBytes: mib })
    expect(fetched.map(({ values }) => values.length)).toEqual([1, 0])
  }))
