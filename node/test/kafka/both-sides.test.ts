// Native readers get what Kafka producers write, and Kafka consumers get what nodes write.
// ../full/kafka/large-batches.test.ts follows the largest batch through storage and replication.

import { Reader, readRecordsBatch } from '@platformatic/kafka'
import type { StreamRecord } from '@quorate/client'
import {
  apiSubject,
  chunksOf,
  encodeWriteRequest,
  joinChunks,
  maxBatchBytes,
  splitBatches,
  validateBatch,
} from '@quorate/protocol'
import { maxKafkaBatchBytes } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { kafkaBatch, valueFilling } from './batches.ts'
import { consumed, jobs, onBothSides, produce, routeOf, streamed } from './both-sides.ts'
import { KafkaTestClient } from './support.ts'

const binary = Uint8Array.of(0xff)
const plain = kafkaBatch([{ value: 'plain' }])
const largestValue = valueFilling(maxKafkaBatchBytes)
const largest = kafkaBatch([{ value: largestValue }])
const lengthsOf = (all: readonly { value?: string }[]) => all.map(({ value }) => value?.length)

test('every native reader gets null values, unusual headers and missing timestamps, in each compression', () =>
  onBothSides(1, async (scene) => {
    const options = {
      'q-delay': '1h',
      'q-idempotency-key': 'same',
      'q-dead-id': 'other/1/2',
      'q-ack': 'other',
    }
    const sent = [
      ['none', null],
      ['twice', binary],
      ['twice', 'last'],
      [binary, 'a'],
      ...Object.entries(options),
    ] as const
    const compressions = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
    produce(
      scene,
      ...compressions.map((each) => kafkaBatch([{ value: null, headers: sent }], each)),
    )
    const headers = { none: '', twice: 'last', '\ufffd': 'a', ...options }
    const seen = (all: StreamRecord<string>[]) =>
      all.map((each) => [
        each.offset,
        each.value,
        each.headers,
        each.rawHeaders.length,
        each.timestamp.getTime(),
      ])
    const expected = (timeMs: number) =>
      compressions.map((_, offset) => [offset, null, headers, sent.length, timeMs])
    expect(seen(await streamed(scene))).toEqual(expected(-1))
    expect(seen(await consumed(scene, true))).toEqual(expected(-1))
    await scene.client.admin.replayDeadLetters('g', {})
    expect(seen(await consumed(scene))).toEqual(expected(0))
    expect(await scene.client.admin.trace(jobs, { partition: 0, offset: 2 })).toMatchObject([
      { timestampMs: -1 },
    ])

    const nats = scene.cluster.client('n1')
    const { records } = nats.call('read', jobs.name)
    expect(records).toMatchObject(compressions.map(() => ({ headers, timestampMs: -1 })))
    expect(records[0]).not.toHaveProperty('headersBase64')
    const next = nats.wait(nats.ask(apiSubject('next', jobs.name, 'plain'), chunksOf()))
    expect(next.headers).toMatchObject({ 'q-timestamp': '-1', 'q-ack': next.reply })
  }))

test('a batch whose records do not match its header fails a stream, and is one dead letter of a group', () =>
  onBothSides(1, async (scene) => {
    // The Kafka port would refuse this malformed batch, so the test writes it through the NATS port.
    const batch = chunksOf(kafkaBatch([{ value: 'one' }], 'gzip', 3))
    const native = scene.cluster.client('n1')
    const write = encodeWriteRequest([{ topicId: routeOf(scene).topicId, partition: 0, batch }])
    native.wait(native.ask(apiSubject('write', undefined), write))
    produce(scene, plain)
    await expect(streamed(scene)).rejects.toMatchObject({ code: 'QUORATE_DECODE_FAILED' })
    expect((await consumed(scene)).map(({ offset }) => offset)).toEqual([3])
    expect(scene.cluster.client('n1').call('read', '$dlq.g').records).toMatchObject([
      { headers: { 'q-dead-cause': 'undecodable' } },
    ])
  }))

test('the dead letter of a record that was compressed from several MiB names the option that would allow it', () =>
  onBothSides(1, async (scene) => {
    produce(scene, kafkaBatch([{ value: 'x'.repeat(2_000_000) }], 'gzip'))
    produce(scene, plain)
    expect((await consumed(scene)).map(({ offset }) => offset)).toEqual([1])
    expect(await scene.client.admin.listDeadLetters('g')).toMatchObject([
      { error: expect.stringMatching(/maxMessageBytes.*cannot be replayed/) },
    ])
  }))

test('a record that is too large for a group becomes a dead letter with its content, also after a replay', () =>
  onBothSides(1, async (scene) => {
    const { admin } = scene.client
    const keyed = { key: 'k', value: 'y'.repeat(1_000_000), headers: [['h', 'v']] } as const
    produce(scene, largest, kafkaBatch([keyed, { value: 'small' }], 'lz4'))
    const check = async (): Promise<void> => {
      const letters = (await admin.listDeadLetters('g')).toSorted(
        (one, other) => one.offset - other.offset,
      )
      const death = { attempts: 0, error: expect.stringContaining('too large') }
      expect(letters.map((each) => ({ ...each, value: each.value?.length }))).toMatchObject([
        { ...death, id: 'jobs/0/0', value: largestValue.length },
        { ...death, id: 'jobs/0/1', value: 1_000_000, key: 'k', headers: { h: 'v' } },
      ])
    }
    expect(lengthsOf(await consumed(scene))).toEqual([5])
    await check()
    expect(await admin.replayDeadLetters('g', {})).toEqual({ count: 2 })
    expect(lengthsOf(await consumed(scene))).toEqual([])
    await check()
  }))

test('forwarding copies the records of a compressed batch, and refuses one that fits into no native batch', () =>
  onBothSides(1, async (scene) => {
    const { admin } = scene.client
    await admin.createTopic('copies', { partitions: 1 })
    await consumed(scene)
    produce(scene, kafkaBatch([{ value: null }], 'snappy'))
    await admin.forwardGroup('g', { to: 'copies' })
    expect(await streamed(scene, 'copies')).toMatchObject([{ value: null }])
    const value = valueFilling(maxBatchBytes + 1)
    produce(scene, kafkaBatch([{ value }]))
    await expect(admin.forwardGroup('g', { to: 'copies' })).rejects.toThrow(
      'jobs/0/1 cannot be forwarded',
    )
    expect(lengthsOf(await consumed(scene))).toEqual([value.length])
  }))

test('a client that announces no feature level gets an error in place of a batch that it cannot read', () =>
  onBothSides(1, async (scene) => {
    produce(scene, plain, kafkaBatch([{ value: 'a' }], 'lz4'), largest, plain)
    const older = scene.cluster.client('n1')
    const replies = [0, 1, 2, 3].map((offset) => older.fetch(routeOf(scene).topicId, 0, offset))
    expect(replies.map(({ error, batches }) => error ?? batches.byteLength)).toEqual([
      plain.length,
      'QUORATE_UNSUPPORTED',
      'QUORATE_UNSUPPORTED',
      plain.length,
    ])
    expect(older.call('read', jobs.name, { partition: 0, offset: 2 }).records[0].truncated).toBe(
      true,
    )

    const { topicId, logs } = older.call('backup-logs', undefined).topics.at(-1)
    const errors = Array.from({ length: logs[0].commitIndex }, (_, at) => {
      const piece = { topicId, partition: 0, part: 'entries', index: at + 1 }
      return older.wait(older.askJson('backup-read', undefined, piece)).error ?? []
    })
    expect(errors.flat()).toEqual(['QUORATE_UNSUPPORTED'])

    // This client throws if it gets a message above 1 MiB, such as the reply to another client.
    older.subscribe('>')
    await scene.sleep(100)
    expect(lengthsOf(await streamed(scene))).toEqual([5, 1, largestValue.length, 5])
    expect(older.heard.length).toBeGreaterThan(0)
  }))

test('a Kafka library decodes every kind of batch that a node stores, with its offsets, epoch and timestamps', () =>
  onBothSides(1, async (scene) => {
    const { admin } = scene.client
    const producer = scene.client.producer()
    await admin.createTopic('copies', { partitions: 1 })
    await producer.send(jobs, 'dead')
    await consumed(scene, true)
    await producer.send(jobs, 'keyed', { idempotencyKey: 'k' })
    await producer.transaction((send) => {
      send(jobs, 'committed')
      send(jobs, 'committed later', { delay: '1s' })
    })
    await producer.send(jobs, 'delayed', { delay: '2s', ttl: '1h' })
    await producer.schedule(jobs, 'tick', { timer: 't', every: '3s' })
    await scene.sleep(4000)
    await admin.forwardGroup('g', { to: 'copies' })

    const kafka = new KafkaTestClient(scene.cluster)
    const valuesOf = (name: string): Set<string> => {
      const values: string[] = []
      const { leaderEpoch } = kafka.request('Metadata', { topics: [{ name }] }).topics[0]!
        .partitions[0]!
      for (const { bytes } of splitBatches(kafka.fetch(name, [0])[0]!.records!)) {
        const { records, firstTimestamp } = readRecordsBatch(
          Reader.from(Buffer.from(joinChunks(bytes))),
        )
        const maxTimestampMs = Math.max(
          ...records.map((each) => Number(firstTimestamp + each.timestampDelta)),
        )
        expect(validateBatch(bytes, true)).toMatchObject({
          baseOffset: values.length,
          leaderEpoch,
          maxTimestampMs,
        })
        expect(Math.abs(scene.nowMs - maxTimestampMs)).toBeLessThan(60_000)
        values.push(...records.map(({ value }) => Buffer.from(value!).toString()))
      }
      return new Set(values)
    }
    const forwarded = ['keyed', 'committed', 'committed later', 'delayed', 'tick']
    expect(valuesOf('jobs')).toEqual(new Set(['dead', ...forwarded]))
    expect(valuesOf('copies')).toEqual(new Set(forwarded))
    expect(valuesOf('__dlq.g')).toEqual(new Set(['dead']))
  }))
