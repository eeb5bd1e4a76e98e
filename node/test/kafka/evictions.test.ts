// Tests what a new producer or transactional id sees when a table is full, and what an evicted one sees when it returns.

import { chunksOf, encodeBatch } from '@quorate/protocol'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Evictions } from '../../src/partition/eviction/evictions.ts'
import { changeLimits, checkedCluster } from '../node/per-test.ts'
import { errorIn } from './topics-rig.ts'
import { Brokers, TestProducer } from './transactions-rig.ts'

function start(nodes = 1): Brokers {
  const cluster = checkedCluster('evictions', nodes, { kafka: true })
  cluster.client('n1').create('out', { partitions: 1 })
  return new Brokers(cluster)
}

function restart({ cluster }: Brokers): void {
  cluster.stop('n1')
  cluster.start('n1')
  cluster.untilReady()
}

function committed(brokers: Brokers, id: string): TestProducer {
  const producer = TestProducer.started(brokers, id)
  producer.send(0, id)
  expect(producer.end('commit')).toBe('NONE')
  return producer
}

describe('a full table of transactional ids', () => {
  test('evicts the oldest idle id, and never one with an open transaction', () => {
    changeLimits({ kafkaTransactionalIdsMax: 3 })
    const brokers = start()
    const open = TestProducer.started(brokers, 'open')
    open.send(0, 'open')
    const [a, b, c, d] = ['a', 'b', 'c', 'd'].map((id) => committed(brokers, id))
    expect([a, b, c, d].map((each) => each!.add(0))).toEqual([
      'INVALID_PRODUCER_ID_MAPPING',
      'INVALID_PRODUCER_ID_MAPPING',
      'NONE',
      'NONE',
    ])
    expect(new TestProducer(brokers, 'e').init()).toBe('POLICY_VIOLATION')
    expect(open.end('commit')).toBe('NONE')
    expect(brokers.values()).toEqual(['a', 'b', 'c', 'd', 'open'])
    expect(new TestProducer(brokers, 'e').init()).toBe('NONE')
  })

  test('evicts idle ids when a new id or a transaction needs their bytes', () => {
    changeLimits({ kafkaTransactionBytesMax: 700 })
    const brokers = start()
    const ids = ['a', 'b', 'c', 'd', 'e', 'f'].map((letter) => letter.repeat(190))
    const producers = ids.map((id) => committed(brokers, id))
    expect(brokers.values()).toEqual(ids)
    expect(producers[0]!.add(0)).toBe('INVALID_PRODUCER_ID_MAPPING')
  })

  test('keeps an id until its commit is readable', () => {
    changeLimits({ kafkaTransactionalIdsMax: 1 })
    const brokers = start(3)
    const { cluster } = brokers
    cluster.client('n1').create('single', { partitions: 3, replicas: 1 })
    const single = new Brokers(cluster, 'single')
    const producer = TestProducer.started(single, 'slow')
    const partition = [0, 1, 2].find((at) => single.leaderNode(at) !== single.coordinatorNode())!
    const leader = single.leaderNode(partition)
    producer.send(partition, 'slow')
    cluster.crash(leader)
    expect(producer.end('commit')).toBe('NONE')
    const newcomer = new TestProducer(single, 'new')
    expect(newcomer.init()).toBe('COORDINATOR_LOAD_IN_PROGRESS')
    cluster.start(leader)
    cluster.pass(10_000)
    expect([new TestProducer(single, 'new').init(), single.values(partition)]).toEqual([
      'NONE',
      ['slow'],
    ])
  })

  test('answers a repeated EndTxn of an evicted id with its real outcome, also after a restart', () => {
    changeLimits({ kafkaTransactionalIdsMax: 1 })
    const brokers = start()
    const done = committed(brokers, 'done')
    const timedOut = TestProducer.started(brokers, 'timed out', 1000)
    timedOut.send(0, 'lost')
    brokers.cluster.pass(2000)
    const aborted = TestProducer.started(brokers, 'aborted')
    aborted.send(0, 'aborted')
    aborted.end('abort')
    committed(brokers, 'last')
    restart(brokers)
    const over = brokers.coordinator()
    expect([done, timedOut, aborted].map((each) => each.end('commit', over))).toEqual([
      'NONE',
      'INVALID_PRODUCER_ID_MAPPING',
      'INVALID_PRODUCER_ID_MAPPING',
    ])
    expect(brokers.values()).toEqual(['done', 'last'])
  })

  test('does not let a fenced producer take its evicted id back', () => {
    changeLimits({ kafkaTransactionalIdsMax: 1 })
    const brokers = start()
    const zombie = committed(brokers, 'job')
    committed(brokers, 'job')
    committed(brokers, 'other')
    expect([zombie.init(), zombie.produce(0, ['late']), zombie.end('commit')]).toEqual([
      'PRODUCER_FENCED',
      'INVALID_PRODUCER_ID_MAPPING',
      'INVALID_PRODUCER_ID_MAPPING',
    ])
    committed(brokers, 'job')
    expect(brokers.values()).toEqual(['job', 'job', 'other', 'job'])
  })
})

describe('a full producer table', () => {
  /** Sends one record, and returns its offset or the name of the error. */
  function send(brokers: Brokers, producerId: number, baseSequence: number, producerEpoch = 0) {
    const record = {
      key: null,
      value: Buffer.from(`${producerId}/${baseSequence}`),
      timestampMs: 1,
    }
    const batch = encodeBatch([record], { producerId, producerEpoch, baseSequence })
    const result = brokers.leader(0).produce('out', chunksOf(batch))
    return result.errorCode === 0 ? result.baseOffset : errorIn(result)
  }

  test('admits every newcomer, and still knows the epoch and sequence of those it has evicted', () => {
    changeLimits({ producersMax: 2 })
    const brokers = start()
    expect([1, 2, 3, 4, 5, 600].map((id) => send(brokers, id, 0, 1))).toEqual([0, 1, 2, 3, 4, 5])
    restart(brokers)
    expect([
      send(brokers, 1, 0, 1),
      send(brokers, 2, 0, 0),
      send(brokers, 3, 2, 1),
      send(brokers, 4, 1, 1),
      send(brokers, 4, 1, 1),
      send(brokers, 1, 1, 1),
    ]).toEqual([-1, 'INVALID_PRODUCER_EPOCH', 'OUT_OF_ORDER_SEQUENCE_NUMBER', 6, 6, 7])
    expect(brokers.values()).toEqual(['1/0', '2/0', '3/0', '4/0', '5/0', '600/0', '4/1', '1/1'])
  })

  test('takes only an exact resend of an evicted producer for a success', () => {
    changeLimits({ producersMax: 1 })
    const brokers = start()
    const record = { key: null, value: Buffer.from('pair'), timestampMs: 1 }
    const pair = encodeBatch([record, record], { producerId: 1, producerEpoch: 0, baseSequence: 1 })
    const sendPair = () => brokers.leader(0).produce('out', chunksOf(pair)).errorCode
    expect([send(brokers, 1, 0), sendPair(), send(brokers, 1, 3), send(brokers, 2, 0)]).toEqual([
      0, 0, 3, 4,
    ])
    expect([send(brokers, 1, 0), sendPair(), send(brokers, 1, 1)]).toEqual([
      -1,
      0,
      'OUT_OF_ORDER_SEQUENCE_NUMBER',
    ])
    expect(brokers.values()).toHaveLength(5)
  })

  test('logs nothing for the resends and refused batches of evicted producers', () => {
    changeLimits({ producersMax: 1 })
    const brokers = start()
    expect([1, 2, 3].map((id) => send(brokers, id, 0))).toEqual([0, 1, 2])
    const restore = vi.spyOn(Evictions.prototype, 'makeRoomForProducer')
    onTestFinished(() => restore.mockRestore())
    expect([send(brokers, 1, 0), send(brokers, 2, 0), send(brokers, 1, 5)]).toEqual([
      -1,
      -1,
      'OUT_OF_ORDER_SEQUENCE_NUMBER',
    ])
    expect(restore).not.toHaveBeenCalled()
    expect(send(brokers, 1, 1)).toBe(3)
    expect(restore).toHaveBeenCalledOnce()
  })

  test('lets an open transaction go on, and keeps a late batch out of the next one', () => {
    changeLimits({ producersMax: 1 })
    const brokers = start()
    const producer = TestProducer.started(brokers)
    producer.send(0, 'first')
    send(brokers, 9000, 0)
    producer.send(0, 'second')
    producer.end('commit')
    send(brokers, 9001, 0)
    producer.add(0)
    expect(producer.produce(0, ['first'], 0)).toBe('OUT_OF_ORDER_SEQUENCE_NUMBER')
    producer.end('commit')
    expect(brokers.values()).toEqual(['9000/0', 'first', 'second', '9001/0'])
  })

  test('refuses a newcomer only while all evicted producers may still resend', () => {
    changeLimits({ producersMax: 1, evictedProducersMax: 2, producerSilenceMs: 5000 })
    const brokers = start()
    expect([1, 2, 3, 4].map((id) => send(brokers, id, 0))).toEqual([0, 1, 2, 'NOT_ENOUGH_REPLICAS'])
    expect(send(brokers, 1, 1)).toBe(3)
    brokers.cluster.pass(6000)
    expect([4, 5, 6].map((id) => send(brokers, id, 0))).toEqual([4, 5, 6])
  })
})
