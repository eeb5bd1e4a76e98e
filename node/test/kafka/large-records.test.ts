// Who may send and receive a record of more than 1 MiB. ../full/kafka/large-records.test.ts combines such records with
// other features, and follows the largest one through storage and replication.

import { apiSubject, chunksOf } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { TestCluster } from '../node/cluster.ts'
import { GroupRig } from '../node/raw-member.ts'
import { kafkaBatch } from './batches.ts'
import { consumed, jobs, onBothSides, produce, routeOf, streamed } from './both-sides.ts'
import { large, mib, shapesOf, withLargeRecords } from './large-records.ts'
import { KafkaTestClient } from './support.ts'

test('a topic refuses records above its limit by name, and accepts them as soon as it is raised', () =>
  onBothSides(1, async (scene) => {
    const { admin } = scene.client
    const producer = scene.client.producer({ compression: 'gzip' })
    const kafka = new KafkaTestClient(scene.cluster)
    const fromKafka = (value: string) =>
      kafka.produce(jobs.name, chunksOf(kafkaBatch([{ value }]))).errorCode
    const refusal = {
      code: 'QUORATE_RECORD_TOO_LARGE',
      outcome: 'not-applied',
      message: expect.stringContaining('raise the option maxMessageBytes of topic jobs'),
    }
    await expect(producer.send(jobs, large('a'))).rejects.toMatchObject(refusal)
    await expect(producer.transaction((send) => send(jobs, large('a')))).rejects.toMatchObject(
      refusal,
    )
    expect(fromKafka(large('a'))).toBe(kafkaErrors.MESSAGE_TOO_LARGE)

    await admin.alterTopic(jobs, { maxMessageBytes: 2 * mib })
    const sends = ['b', large('c'), large('d', 2 * mib), 'e'].map((each) =>
      producer.send(jobs, each),
    )
    const outcomes = (await Promise.allSettled(sends)).map(({ status }) => status)
    expect(outcomes).toEqual(['fulfilled', 'fulfilled', 'rejected', 'fulfilled'])
    expect(fromKafka(large('f'))).toBe(kafkaErrors.NONE)
    const miscounted = kafkaBatch([{ value: large('x') }], 'none', 2)
    expect(kafka.produce(jobs.name, chunksOf(miscounted)).errorCode).toBe(
      kafkaErrors.INVALID_RECORD,
    )
    expect(fromKafka(large('g', 2 * mib))).toBe(kafkaErrors.MESSAGE_TOO_LARGE)

    const expected = ['b1', 'c1300000', 'e1', 'f1300000']
    expect(shapesOf(await streamed(scene))).toEqual(expected)
    expect(shapesOf(await consumed(scene))).toEqual(expected)

    await admin.alterTopic(jobs, { maxMessageBytes: 1000 })
    expect(fromKafka(large('h', 1000))).toBe(kafkaErrors.MESSAGE_TOO_LARGE)
  }))

test('a reader that cannot carry a large record gets an error in its place, and the group skips nothing', () =>
  withLargeRecords(1, async (scene) => {
    produce(scene, ...['a', large('b'), 'c'].map((value) => kafkaBatch([{ key: 'k', value }])))
    const older = scene.cluster.client('n1', () => ({ quorate_level: 7 }))
    const fetched = [0, 1, 2].map((offset) => older.fetch(routeOf(scene).topicId, 0, offset))
    expect(fetched.map(({ error }) => error)).toEqual([undefined, 'QUORATE_UNSUPPORTED', undefined])

    const next = () => older.wait(older.ask(apiSubject('next', jobs.name, 'plain'), chunksOf()))
    older.wait(older.ask(next().reply!, chunksOf()))
    for (const { error, text } of [next(), next()]) {
      expect(error).toBe('QUORATE_UNSUPPORTED')
      expect(text).toContain('group plain waits for the record at offset 1 of partition 0')
    }
    const { messages } = older.callGroup('receive', 'plain', {}, jobs.name)
    expect(messages).toMatchObject([{ offset: 1, attempt: 1, large: true }])
    const ack = (text: string) =>
      older.wait(older.ask(messages[0].ack, chunksOf(Buffer.from(text))))
    expect(ack('+GET').error).toBe('QUORATE_UNSUPPORTED')
    expect(ack('+ACK').error).toBeUndefined()
    expect(next().text).toBe('c')
  }))

test('the consumer of an older client is refused at a large record, which stays undelivered', () => {
  const rig = new GroupRig({}, { kafka: true, topic: { maxMessageBytes: 2 * mib } })
  const batch = kafkaBatch(['a', large('b'), 'c'].map((value) => ({ key: 'k', value })))
  new KafkaTestClient(rig.cluster).produce('jobs', chunksOf(batch))
  const member = rig.member()
  const first = member.take()
  expect(first.map(({ record }) => record.offset)).toEqual([0])
  member.settle(first)
  expect(member.take()).toEqual([])
  expect(member.renew().refused).toMatchObject([
    { code: 'QUORATE_UNSUPPORTED', detail: expect.stringContaining('offset 1 of partition 0') },
  ])
  expect(rig.state).toMatchObject({ lag: 2, leased: 0 })
})

test('raising the limit returns only when every running node knows it', () => {
  const cluster = TestCluster.ready('limit', 3)
  const first = cluster.client('n1')
  first.create('jobs')
  for (const name of cluster.names) {
    const maxMessageBytes = (2 + cluster.names.indexOf(name)) * mib
    const others = cluster.names.map((each) => cluster.client(each, () => ({ quorate_level: 8 })))
    cluster.client(name).call('alter', 'jobs', { maxMessageBytes })
    const routes = others.map((other) => [other, other.askJson('route', 'jobs')] as const)
    for (const [other, route] of routes)
      expect(JSON.parse(other.wait(route).text)).toMatchObject({ maxMessageBytes })
  }
})
