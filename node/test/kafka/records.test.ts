// Produce, Fetch, ListOffsets and OffsetForLeaderEpoch on simulated nodes.
import { simulatedEpochMs } from '@quorate/actors/testing'
import {
  type Compression,
  chunksOf,
  decodeBatch,
  emptyChunks,
  encodeBatch,
  joinChunks,
} from '@quorate/protocol'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { restore, salvageAll } from '../../../backup/test/restore-rig.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { kafkaErrors as errors } from '../../src/api/kafka-errors.ts'
import { KafkaDoor } from '../../src/doors/kafka/listener.ts'
import { limits } from '../../src/limits/limits.ts'
import { runTask } from '../../src/scheduling/task.ts'
import { batchOf } from '../node/client.ts'
import { TestCluster } from '../node/cluster.ts'
import { kafkaBatch } from './batches.ts'
import { KafkaTestClient, type PendingResponse } from './support.ts'

let cluster: TestCluster
const usualLimits = { ...limits }
afterEach(() => {
  Object.assign(limits, usualLimits)
  expect(cluster.defects).toEqual([])
})

function start(nodes = 1, options: object = {}) {
  cluster = TestCluster.ready('kafka-records', nodes, { kafka: true })
  const native = cluster.client('n1')
  native.create('t', options)
  cluster.pass(200)
  const leader: string = native.call('route', 't').partitions[0].leader
  return { native, leader, kafka: new KafkaTestClient(cluster, leader) }
}

function cutOff(leader: string) {
  const others = cluster.names.filter((name) => name !== leader)
  for (const other of others) {
    cluster.network.cut(leader, other)
    cluster.network.cut(other, leader)
  }
}

const plain = (values: string) => batchOf({ values: [...values] })
const sequenced = (values: string, sequence: number) =>
  batchOf({ values: [...values], producerId: 7, epoch: 0, sequence })
const valuesOf = (results: readonly { values: string[] }[]) =>
  results.map(({ values }) => values.join(''))

describe('Produce', () => {
  test('every valid value of acks stores the records, and an acknowledged one survives a power cut', () => {
    const { kafka, native } = start()
    const unanswered = kafka.askProduce('t', plain('a'), 0, 0)
    expect(kafka.produce('t', plain('bc'))).toMatchObject({ errorCode: 0, baseOffset: 1 })
    expect(unanswered.response).toBeUndefined()
    expect(kafka.produce('t', plain('x'), 0, 2).errorCode).toBe(errors.INVALID_REQUIRED_ACKS)
    native.produce('t', 'd')
    expect(kafka.produce('t', plain('e'), 0, 1).baseOffset).toBe(4)
    cluster.crash('n1', 'power')
    cluster.start('n1')
    cluster.untilReady()
    cluster.pass(2000)
    expect(valuesOf(new KafkaTestClient(cluster).fetch('t', [0]))).toEqual(['abcde'])
  })

  test('each partition of a request is refused or stored by itself', () => {
    const { kafka } = start(1, { partitions: 4 })
    const damaged = joinChunks(plain('x')).with(-1, 1)
    const batches = [
      plain('a'),
      chunksOf(damaged),
      emptyChunks,
      chunksOf(...plain('x').pieces, ...plain('y').pieces),
      plain('x'),
    ]
    const partitionData = batches.map((records, index) => ({ index, records }))
    const first = partitionData.slice(0, 1)
    const topicData = [
      { name: 't', partitionData },
      { name: 't', partitionData: first },
      { name: 'unknown', partitionData: first },
    ]
    const { responses } = kafka.request('Produce', { acks: -1, timeoutMs: 1, topicData })
    expect(
      responses.map((topic) => topic.partitionResponses.map(({ errorCode }) => errorCode)),
    ).toEqual([
      [errors.NONE, ...Array(3).fill(errors.INVALID_RECORD), errors.UNKNOWN_TOPIC_OR_PARTITION],
      [errors.INVALID_REQUEST],
      [errors.UNKNOWN_TOPIC_OR_PARTITION],
    ])
    expect(responses[0]!.partitionResponses[1]!.errorMessage).toContain('CRC')
    expect(valuesOf(kafka.fetch('t', [0, 0, 0, 0]))).toEqual(['a', '', '', ''])
  })

  test.each([1, 3])('a batch of two records that claims to have %i is not stored', (count) => {
    const { kafka } = start()
    const batch = kafkaBatch([{ value: 'first' }, { value: 'second' }], 'none', count)
    expect(kafka.produce('t', chunksOf(batch)).errorCode).toBe(errors.INVALID_RECORD)
    expect(kafka.produce('t', plain('a')).baseOffset).toBe(0)
  })

  test('only an exact duplicate succeeds', () => {
    const { kafka } = start()
    const offsets = [sequenced('ab', 0), sequenced('c', 2), sequenced('ab', 0)].map(
      (batch) => kafka.produce('t', batch).baseOffset,
    )
    expect(offsets).toEqual([0, 2, 0])
    for (const sequence of [0, 1, 4])
      expect(kafka.produce('t', sequenced('x', sequence)).errorCode).toBe(
        errors.OUT_OF_ORDER_SEQUENCE_NUMBER,
      )
    expect(valuesOf(kafka.fetch('t', [0]))).toEqual(['abc'])
  })

  test('four batches after a retriable refusal get its error instead of a sequence error', () => {
    const { kafka } = start()
    const send = (sequence: number) => kafka.produce('t', sequenced('x', sequence)).errorCode
    const overloaded = (sequence: number) => {
      Object.assign(limits, { gatheredWriteBytesMax: -1 })
      expect(send(sequence)).toBe(errors.NOT_ENOUGH_REPLICAS)
      Object.assign(limits, usualLimits)
    }
    expect(send(0)).toBe(errors.NONE)
    overloaded(1)
    const { NONE, NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER } = errors
    expect([2, 3, 4, 5].map(send)).toEqual(Array(4).fill(NOT_ENOUGH_REPLICAS))
    expect([6, 1].map(send)).toEqual([OUT_OF_ORDER_SEQUENCE_NUMBER, NONE])
    overloaded(2)
    expect([3, 2, 4].map(send)).toEqual([NOT_ENOUGH_REPLICAS, NONE, OUT_OF_ORDER_SEQUENCE_NUMBER])
  })

  test('InitProducerId always gives a new id', () => {
    const { kafka } = start()
    const first = kafka.request('InitProducerId', { transactionTimeoutMs: 0 })
    const second = kafka.request('InitProducerId', { ...first, transactionTimeoutMs: 0 })
    expect(second).toMatchObject({ errorCode: 0, producerEpoch: 0 })
    expect(second.producerId).toBeGreaterThan(first.producerId)
  })
})

describe('batches without idempotence', () => {
  const letters = 'abcdefghijklmnop'
  const size = plain('a').byteLength
  const flood = (kafka: KafkaTestClient) =>
    [...letters].map((value) => kafka.askProduce('t', plain(value)))
  const errorsOf = (kafka: KafkaTestClient, pending: PendingResponse<'Produce'>[]) =>
    pending.map((each) => kafka.wait(each).responses[0]!.partitionResponses[0]!.errorCode)

  test('leave room in a partition for native and idempotent writes', () => {
    const { kafka, leader } = start(3)
    const native = cluster.client(leader)
    const { topicId } = native.call('route', 't')
    Object.assign(limits, {
      kafkaWindowBytes: size,
      gatheredWriteBytesMax: 3 * size,
      uncommittedBytesMax: 3 * size,
    })
    const pending = [...flood(kafka), kafka.askProduce('t', sequenced('I', 0))]
    kafka.wait(pending[0]!)
    expect.soft(native.write({ topicId, partition: 0, values: ['N'] })[0]!.error).toBeUndefined()
    expect(errorsOf(kafka, pending)).toEqual(pending.map(() => errors.NONE))
    expect(valuesOf(kafka.fetch('t', [0]))[0]!.replace(/[IN]/g, '')).toBe(letters)
  })

  test('are stored in order while the partition refuses other writes as overloaded', () => {
    const { kafka } = start()
    Object.assign(limits, { kafkaWindowBytes: size, gatheredWriteBytesMax: -1 })
    const first = flood(kafka)
    kafka.wait(first[0]!)
    errorsOf(kafka, flood(kafka))
    expect(valuesOf(kafka.fetch('t', [0]))).toEqual([letters + letters])
  })

  test('are refused once too many bytes are waiting', () => {
    const { kafka } = start(3)
    Object.assign(limits, { kafkaWindowBytes: size, kafkaWaitingBytesMax: 2 * size })
    expect(errorsOf(kafka, flood(kafka)).slice(0, 4)).toEqual([0, 0, 0, errors.NOT_ENOUGH_REPLICAS])
    expect(kafka.produce('t', plain('x')).errorCode).toBe(errors.NONE)
  })

  test('are all answered if the leader loses its quorum while they wait', () => {
    const { kafka, leader } = start(3)
    Object.assign(limits, { kafkaWindowBytes: size })
    cutOff(leader)
    const [appended, ...waiting] = errorsOf(kafka, flood(kafka))
    expect(appended).toBe(errors.REQUEST_TIMED_OUT)
    expect(waiting).toEqual(waiting.map(() => errors.NOT_LEADER_OR_FOLLOWER))
  })

  test('are all answered if the topic is deleted while they wait', () => {
    const { kafka, native } = start()
    Object.assign(limits, { kafkaWindowBytes: size })
    const pending = [...flood(kafka), ...flood(kafka), ...flood(kafka)]
    native.call('delete', 't')
    expect(errorsOf(kafka, pending).at(-1)).not.toBe(errors.NONE)
  })
})

test('a leader that is cut off answers only with retriable errors', () => {
  const { kafka, leader } = start(3)
  const connect = () => new KafkaTestClient(cluster, leader)
  const [waiter, reader, producer] = [connect(), connect(), connect()]
  expect(reader.fetch('t', [5])[0]!.errorCode).toBe(errors.OFFSET_OUT_OF_RANGE)
  const waiting = waiter.askFetch('t', [0], { maxWaitMs: 30_000 })
  cutOff(leader)
  const ahead = reader.askFetch('t', [5])
  const outOfSequence = producer.askProduce('t', sequenced('x', 5))
  expect(kafka.produce('t', plain('a')).errorCode).toBe(errors.REQUEST_TIMED_OUT)
  const others = [
    waiter.fetched(waiting, 50)[0]!,
    reader.fetched(ahead, 50)[0]!,
    producer.wait(outOfSequence, 50).responses[0]!.partitionResponses[0]!,
    kafka.produce('t', plain('b')),
    kafka.offsetAt('t', -1),
  ]
  expect(others.map(({ errorCode }) => errorCode)).toEqual(
    others.map(() => errors.NOT_LEADER_OR_FOLLOWER),
  )
})

describe('Fetch', () => {
  test('it keeps to its limits on size, but always returns one batch', () => {
    const { kafka } = start(1, { partitions: 2 })
    for (const [at, value] of [...'abcd'].entries()) kafka.produce('t', plain(value), at >> 1)
    const size = plain('a').byteLength
    expect(valuesOf(kafka.fetch('t', [0, 0]))).toEqual(['ab', 'cd'])
    expect(valuesOf(kafka.fetch('t', [0, 0], { maxBytes: 0 }))).toEqual(['a', ''])
    expect(valuesOf(kafka.fetch('t', [2, 0], { partitionMaxBytes: 1 }))).toEqual(['', 'c'])
    expect(valuesOf(kafka.fetch('t', [0, 0], { partitionMaxBytes: size }))).toEqual(['a', 'c'])
    expect(kafka.fetch('t', [2, -1])).toMatchObject([
      { errorCode: 0, highWatermark: 2, lastStableOffset: 2, logStartOffset: 0 },
      { errorCode: errors.OFFSET_OUT_OF_RANGE },
    ])
  })

  test("many partitions fill a connection's first response in the order of the request", () => {
    const values = [...'abcdefghij']
    const { kafka } = start(1, { partitions: values.length })
    for (const [partition, value] of values.entries()) kafka.produce('t', plain(value), partition)
    const offsets = values.map((value) => (value === 'c' ? 9 : 0))
    for (const partitionMaxBytes of [plain('a').byteLength, 2 ** 20]) {
      const maxBytes = 6 * plain('a').byteLength
      const results = new KafkaTestClient(cluster).fetch('t', offsets, {
        maxBytes,
        partitionMaxBytes,
      })
      expect(valuesOf(results).join()).toBe('a,b,,d,e,f,g,,,')
      expect(results[2]!.errorCode).toBe(errors.OFFSET_OUT_OF_RANGE)
    }
  })

  test('a small response does not keep a large read of the log in memory', () => {
    const { kafka } = start(1, { segmentBytes: 2 ** 20 })
    for (let count = 0; count < 300; count += 1)
      kafka.produce('t', batchOf({ values: ['x'.repeat(8000)] }))
    cluster.pass(60_000)
    cluster.crash('n1', 'power')
    const opened = vi.spyOn(KafkaDoor.prototype, 'open')
    onTestFinished(() => opened.mockRestore())
    cluster.start('n1')
    cluster.untilReady()
    cluster.pass(2000)
    const reads: number[] = []
    const allocate = (byteLength: number) => {
      reads.push(byteLength)
      return new Uint8Array(byteLength)
    }
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }]
    const request = { maxBytes: 1, sessionId: 0, topics: [{ topic: 't', partitions }] }
    const caller = new ConnectedCaller('kafka', 1, 'test')
    const exchange = { caller, clientId: 'test', version: 12, fetchBuffers: { allocate } }
    const { openSession, taskHost } = (opened.mock.contexts.at(-1) as KafkaDoor).context
    let records = emptyChunks
    runTask(
      { host: taskHost, failed: (error) => expect.fail(String(error)) },
      openSession()('Fetch', exchange as never, request as never),
      ({ responses }) => {
        records = responses[0]!.partitions[0]!.records!
      },
    )
    cluster.until('the fetch is answered', () => records.byteLength > 0)
    expect(Math.max(...reads)).toBeGreaterThan(10 * records.byteLength)
    expect(records.pieces.map(({ buffer }) => buffer.byteLength)).toEqual([records.byteLength])
    expect(decodeBatch(records)).toMatchObject([{ offset: 0 }])
  })

  test('the first record in any partition ends the wait at all of them', () => {
    const { kafka } = start(1, { partitions: 2 })
    const producer = new KafkaTestClient(cluster)
    // A wait that stayed behind at partition 0 would make the next fetch return at once.
    Object.assign(limits, { waitingFetchesMax: 1 })
    for (const offset of [0, 1]) {
      const pending = kafka.askFetch('t', [0, offset], { maxWaitMs: 30_000 })
      cluster.pass(500)
      expect(pending.response).toBeUndefined()
      producer.produce('t', plain('a'), 1)
      expect(valuesOf(kafka.fetched(pending, 50))).toEqual(['', 'a'])
    }
    expect(valuesOf(kafka.fetched(kafka.askFetch('t', [0, 2], { maxWaitMs: 300 }), 350))).toEqual([
      '',
      '',
    ])
  })

  test('a delayed record appears when it is released', () => {
    const { kafka, native } = start()
    native.wait(native.ask('$Q.1.send.t', chunksOf(Buffer.from('b')), { 'q-delay': '1s' }))
    kafka.produce('t', plain('a'))
    expect(valuesOf(kafka.fetch('t', [0]))).toEqual(['a'])
    expect(valuesOf(kafka.fetch('t', [1], { maxWaitMs: 5000 }))).toEqual(['b'])
  })
})

test.each<Compression>(['none', 'gzip'])(
  'ListOffsets finds the first record at a time, with compression %s',
  (compression) => {
    const { kafka } = start()
    const nowMs = simulatedEpochMs + Math.floor(cluster.simulation.nowMs)
    for (const times of [
      [-5000, -3000, -4000],
      [-2000, 500],
    ]) {
      const records = times.map((ms) => ({ key: null, value: null, timestampMs: nowMs + ms }))
      kafka.produce(
        't',
        chunksOf(
          encodeBatch(records, {
            producerId: -1,
            producerEpoch: -1,
            baseSequence: -1,
            compression,
          }),
        ),
      )
    }
    const offsetAt = (timestamp: number) => kafka.offsetAt('t', timestamp).offset
    expect([-2, -1, 0].map(offsetAt)).toEqual([0, 5, 0])
    expect([-3000, -2999, 500, 501, 9000].map((ms) => offsetAt(nowMs + ms))).toEqual([
      1, 3, 4, -1, -1,
    ])
    expect(kafka.offsetAt('t', nowMs - 4000)).toMatchObject({ offset: 1, timestamp: nowMs - 3000 })
    expect(kafka.offsetAt('t', -3)).toMatchObject({ offset: 4, timestamp: nowMs + 500 })
  },
)

test('ListOffsets answers queries about tiered storage as a broker whose whole log is local', () => {
  const { kafka } = start()
  kafka.produce('t', plain('abc'))
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 2 }] }]
  kafka.request('DeleteRecords', { topics, timeoutMs: 1000 })
  expect([-4, -5, -6, -7].map((kind) => kafka.offsetAt('t', kind))).toMatchObject([
    { errorCode: 0, offset: 2 },
    { errorCode: 0, offset: -1 },
    { errorCode: 0, offset: -1 },
    { errorCode: errors.UNSUPPORTED_VERSION },
  ])
})

test('a consumer reaches the end before a restore gap, and continues after it', () => {
  start().kafka.produce('t', plain('ab'))
  cluster.stop('n1')
  restore(cluster, salvageAll(cluster), 1)
  const kafka = new KafkaTestClient(cluster)
  expect(kafka.offsetAt('t', -1).offset).toBe(2)
  expect(kafka.fetch('t', [5])).toMatchObject([{ errorCode: 0, highWatermark: 2, values: [] }])
  const topics = [{ topic: 't', partitions: [{ partition: 0, leaderEpoch: 1 }] }]
  const epochEnd = kafka.request('OffsetForLeaderEpoch', { topics }).topics[0]!.partitions[0]
  const { baseOffset } = kafka.produce('t', plain('c'))
  expect(baseOffset).toBeGreaterThan(1e9)
  expect(epochEnd).toMatchObject({ errorCode: 0, leaderEpoch: 1, endOffset: baseOffset })
  for (const offset of [2, 5, baseOffset])
    expect(kafka.fetch('t', [offset])).toMatchObject([
      { highWatermark: baseOffset + 1, values: ['c'] },
    ])
})
