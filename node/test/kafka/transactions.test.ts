// Tests Kafka transactions through the Kafka door of a simulated node. Guarantees 84, 85 and 86.

import { chunksOf, emptyChunks, readBatchHeader, validateBatch } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { RecentEnds } from '../../src/partition/held/recent-ends.ts'
import { Login } from '../access/rights-rig.ts'
import { batchOf } from '../node/client.ts'
import { changeLimits, checkedCluster } from '../node/per-test.ts'
import { errorIn } from './topics-rig.ts'
import { Brokers, TestProducer } from './transactions-rig.ts'

function start(options: object = {}, timeoutMs?: number) {
  const cluster = checkedCluster('kafka-transactions', 1, { kafka: true })
  const native = cluster.client('n1')
  const topicId = native.create('out', { partitions: 2, ...options })
  const brokers = new Brokers(cluster)
  return {
    cluster,
    native,
    topicId,
    brokers,
    producer: TestProducer.started(brokers, 'payments', timeoutMs),
  }
}

describe('a transaction', () => {
  test('shows its records and offsets together at its commit, and none after an abort', () => {
    const { brokers, producer } = start()
    for (const outcome of ['abort', 'commit'] as const) {
      producer.send(0, `${outcome} 0`)
      producer.send(1, `${outcome} 1`)
      expect([producer.addOffsets(), producer.offset(7)]).toEqual(['NONE', 'NONE'])
      expect([brokers.values(0), brokers.values(1), brokers.undecided()]).toEqual([[], [], 2])
      expect([brokers.committed(), brokers.committed(false)]).toEqual([
        'UNSTABLE_OFFSET_COMMIT',
        -1,
      ])
      expect(producer.end(outcome)).toBe('NONE')
      expect(brokers.committed()).toBe(outcome === 'commit' ? 7 : -1)
      expect(brokers.undecided()).toBe(0)
      expect(producer.end(outcome)).toBe('NONE')
      expect(producer.end(outcome === 'commit' ? 'abort' : 'commit')).toBe('INVALID_TXN_STATE')
    }
    expect([brokers.values(0), brokers.values(1)]).toEqual([['commit 0'], ['commit 1']])
    const { records } = brokers.leader(0).fetch('out', [0])[0]!
    expect(validateBatch(records!)).toEqual({ ...readBatchHeader(records!), attributes: 0 })
  })

  test('does not undo an offset that was committed after it had sent its own', () => {
    const { brokers, producer } = start()
    producer.addOffsets()
    producer.offset(7)
    const partitions = [{ partitionIndex: 0, committedOffset: 2, committedMetadata: '' }]
    const reset = { groupId: 'g', memberId: '', topics: [{ name: brokers.topic, partitions }] }
    brokers.coordinator().request('OffsetCommit', reset)
    expect([producer.end('commit'), brokers.committed()]).toEqual(['NONE', 2])
  })

  test.each(['OffsetDelete', 'DeleteGroups', 'group rm'])(
    'does not bring back an offset that %s has removed, also after a restart',
    (removal) => {
      const { cluster, brokers, native, producer } = start()
      const begin = () => {
        producer.send(0, 'a')
        expect([producer.addOffsets(), producer.offset(7)]).toEqual(['NONE', 'NONE'])
      }
      const end = () => producer.end('commit')
      begin()
      expect([end(), brokers.committed()]).toEqual(['NONE', 7])
      begin()
      const topics = [{ name: brokers.topic, partitions: [{ partitionIndex: 0 }] }]
      producer.control.request('TxnOffsetCommit', {
        ...producer.identity,
        groupId: 'other',
        topics: [{ name: brokers.topic, partitions: [{ partitionIndex: 0, committedOffset: 5 }] }],
      })
      if (removal === 'group rm')
        native.wait(native.ask('$Q.1.group-delete.g', chunksOf(Buffer.from('{}'))))
      else if (removal === 'DeleteGroups') producer.control.request(removal, { groupNames: ['g'] })
      else producer.control.request('OffsetDelete', { groupId: 'g', topics })
      expect(brokers.committed()).toBe(-1)
      cluster.stop('n1')
      cluster.start('n1')
      cluster.pass(3000)
      producer.control = brokers.coordinator()
      expect([end(), end()]).toEqual(['COORDINATOR_LOAD_IN_PROGRESS', 'NONE'])
      expect([brokers.committed(), brokers.values()]).toEqual([-1, ['a', 'a']])
      const other = producer.control.request('OffsetFetch', { groupId: 'other', topics: null }, 7)
      expect(other.topics[0]!.partitions).toMatchObject([{ committedOffset: 5 }])
    },
  )

  test('holds a repeated batch once, and answers with provisional offsets', () => {
    const { brokers, producer } = start()
    producer.add(0)
    expect([producer.produce(0, ['a', 'b']), producer.produce(0, ['c'])]).toEqual([0, 2])
    expect(producer.produce(0, ['c'], 2)).toBe(2)
    brokers.leader(0).produce('out', batchOf({ values: ['plain'] }))
    producer.end('commit')
    expect(brokers.values()).toEqual(['plain', 'a', 'b', 'c'])
  })

  test('refuses a batch for a partition that was not added, and a sequence number of an earlier transaction', () => {
    const { producer } = start()
    expect(producer.produce(0, ['a'], 0)).toBe('INVALID_TXN_STATE')
    expect(producer.add(0, 2)).toBe('OPERATION_NOT_ATTEMPTED')
    producer.add(1)
    expect(producer.produce(0, ['a'], 0)).toBe('INVALID_TXN_STATE')
    producer.send(1, 'a')
    producer.end('abort')
    producer.add(1)
    expect(producer.produce(1, ['b'], 0)).toBe('OUT_OF_ORDER_SEQUENCE_NUMBER')
  })

  test('refuses the offsets of a member that its group does not know', () => {
    const { producer } = start()
    expect(producer.offset(1)).toBe('INVALID_TXN_STATE')
    producer.addOffsets()
    expect(producer.offset(1, undefined, { memberId: 'zombie', generationId: 3 })).toBe(
      'ILLEGAL_GENERATION',
    )
  })

  test('cannot be decided by a native client that knows its id', () => {
    const { brokers, cluster, native, producer, topicId } = start()
    producer.send(0, 'a')
    const [{ id }] = native.call('txn-list', undefined).transactions
    const client = new Login('', 'n1', native)
    for (const kind of ['drop', 'release'] as const)
      expect(client.transact(topicId, { kind, id })).toEqual(['QUORATE_INVALID_REQUEST'])
    const home = { topicId, partition: 0 }
    expect(client.transact(topicId, { kind: 'kafka-release', id, home })).toEqual([
      'QUORATE_PERMISSION',
    ])
    const other = native.create('other', { partitions: 1 })
    const commit = { kind: 'commit', id, others: [home], batch: emptyChunks } as const
    client.transact(other, commit)
    cluster.pass(500)
    expect(client.transact(other, commit)).toEqual(['committed'])
    expect(brokers.values()).toEqual([])
    expect(native.call('txn-decide', undefined, { id, decision: 'rollback' }).error.code).toBe(
      'QUORATE_INVALID_ARGUMENT',
    )
    producer.end('commit')
    expect(brokers.values()).toEqual(['a'])
  })

  test('can replace an existing offset although the limit on the size of all offsets is exceeded', () => {
    const { brokers, producer } = start()
    producer.addOffsets()
    producer.offset(1)
    changeLimits({ kafkaOffsetBytesMax: 1 })
    producer.end('commit')
    expect([producer.addOffsets(), producer.offset(2), producer.end('commit')]).toEqual([
      'NONE',
      'NONE',
      'NONE',
    ])
    expect(brokers.committed()).toBe(2)
  })

  test('is refused beyond its limits', () => {
    const { brokers, producer } = start()
    changeLimits({
      kafkaHeldBatchesMax: 1,
      kafkaTransactionalIdsMax: 1,
      kafkaPendingOffsetBytesMax: 10,
    })
    producer.send(0, 'a')
    expect(producer.produce(0, ['b'])).toBe('POLICY_VIOLATION')
    expect(producer.offset(1)).toBe('INVALID_COMMIT_OFFSET_SIZE')
    expect(new TestProducer(brokers, 'second').init()).toBe('POLICY_VIOLATION')
    expect(new TestProducer(brokers, 'payments', 3_600_001).init()).toBe(
      'INVALID_TRANSACTION_TIMEOUT',
    )
    expect(new TestProducer(brokers, 'x'.repeat(256)).init()).toBe('INVALID_REQUEST')
  })
})

describe('fencing', () => {
  test('a new producer aborts the transaction of the old one, which can do nothing more', () => {
    const { brokers, producer: zombie } = start()
    zombie.send(0, 'zombie')
    zombie.offset(5)
    const next = TestProducer.started(brokers)
    expect(next.identity).toEqual({ ...zombie.identity, producerEpoch: 1 })
    next.send(0, 'next')
    expect(zombie.produce(0, ['late'])).toBe('INVALID_PRODUCER_EPOCH')
    expect(zombie.end('commit', undefined, 1)).toBe('INVALID_PRODUCER_EPOCH')
    expect(new Set([zombie.add(1), zombie.end('commit'), zombie.init()])).toEqual(
      new Set(['PRODUCER_FENCED']),
    )
    expect(next.end('commit')).toBe('NONE')
    expect([brokers.values(), brokers.committed()]).toEqual([['next'], -1])
  })

  test('the deadline aborts a transaction, and its producer may ask for the next epoch', () => {
    const { brokers, cluster, producer } = start({}, 1000)
    producer.send(0, 'slow')
    producer.offset(5)
    cluster.pass(1100)
    expect([brokers.undecided(), brokers.committed()]).toEqual([0, -1])
    expect(producer.end('commit')).toBe('PRODUCER_FENCED')
    const old = producer.identity
    expect([producer.init(old), producer.init(old)]).toEqual(['NONE', 'NONE'])
    expect(producer.identity.producerEpoch).toBe(1)
    producer.send(0, 'quick')
    producer.end('commit')
    expect(brokers.values()).toEqual(['quick'])
  })

  test('an idle transactional id is forgotten, and then gets a new producer id', () => {
    const { cluster, producer } = start()
    changeLimits({ kafkaTransactionalIdIdleMs: 1 })
    const { producerId } = producer.identity
    cluster.pass(11_000)
    expect([producer.add(0), producer.init()]).toEqual(['INVALID_PRODUCER_ID_MAPPING', 'NONE'])
    expect(producer.identity.producerId).not.toBe(producerId)
  })
})

describe('a late request on an abandoned connection', () => {
  test.each(['commit', 'abort'] as const)('cannot %s the next transaction', (late) => {
    const { brokers, producer } = start()
    const abandoned = producer.control
    producer.send(0, 'first')
    producer.control = brokers.coordinator()
    expect([producer.end(late), producer.end(late)]).toEqual([
      'COORDINATOR_LOAD_IN_PROGRESS',
      'NONE',
    ])
    producer.send(0, 'second')
    expect(producer.end(late, abandoned)).toBe('COORDINATOR_LOAD_IN_PROGRESS')
    expect(brokers.undecided()).toBe(1)
  })

  test('cannot pass for the batch that reuses its sequence numbers in the next transaction', () => {
    const { brokers, producer } = start()
    producer.add(0)
    producer.end('abort')
    producer.add(0)
    expect(['given up', 'new', 'given up'].map((value) => producer.produce(0, [value], 0))).toEqual(
      [0, 'OUT_OF_ORDER_SEQUENCE_NUMBER', 0],
    )
    producer.end('abort')
    expect(brokers.values()).toEqual([])
  })

  test('cannot add its offsets to the transaction after an abort', () => {
    const { brokers, producer } = start()
    const abandoned = brokers.coordinator()
    producer.addOffsets()
    expect([producer.offset(1, abandoned), producer.offset(1, abandoned)]).toEqual([
      'COORDINATOR_LOAD_IN_PROGRESS',
      'NONE',
    ])
    producer.end('abort')
    producer.send(0, 'a')
    expect(producer.offset(2, abandoned)).toBe('COORDINATOR_LOAD_IN_PROGRESS')
    producer.end('commit')
    expect(brokers.committed()).toBe(-1)
  })
})

describe('the end offset', () => {
  const latest = (name: string) => ({ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] })
  /** Returns a function that gives the offset or the error of each topic, once the response has arrived. */
  const askEnd = (
    brokers: Brokers,
    isolationLevel: number,
    names = ['out'],
    timeoutMs = 30_000,
  ) => {
    const request = { isolationLevel, topics: names.map(latest), timeoutMs }
    const pending = brokers.leader(0).ask('ListOffsets', request)
    brokers.cluster.pass(100)
    return () =>
      pending.response?.topics.map((topic) =>
        errorIn(topic) === 'NONE' ? topic.partitions[0]!.offset : errorIn(topic),
      )
  }

  test('of a compacted topic waits only for a transaction with offsets, and only with read_uncommitted', () => {
    const { brokers, cluster, native, producer } = start({ cleanupPolicy: 'compact' })
    native.create('other', { partitions: 1, cleanupPolicy: 'compact' })
    producer.send(0, 'a')
    TestProducer.started(brokers, 'idle').send(0, 'b')
    expect(askEnd(brokers, 0)()).toEqual([0])
    producer.offset(1)
    expect(askEnd(brokers, 1)()).toEqual([0])
    expect(askEnd(brokers, 0, ['out'], 50)()).toEqual(['LEADER_NOT_AVAILABLE'])
    const refused = askEnd(brokers, 0, ['out', 'other'])
    cluster.pass(500)
    expect(refused()).toEqual(['LEADER_NOT_AVAILABLE', 0])
    const end = askEnd(brokers, 0)
    expect(end()).toBeUndefined()
    producer.end('commit')
    cluster.pass(100)
    expect(end()).toEqual([1])
  })

  test('of any other topic does not wait', () => {
    const { brokers, producer } = start()
    producer.send(0, 'a')
    producer.offset(1)
    expect(askEnd(brokers, 0)()).toEqual([0])
  })
})

test('a leader knows which transactions have ended since a recent time, and suspects all before that', () => {
  const ends = new RecentEnds(1000)
  expect([999, 1000].map((sinceMs) => ends.mayHaveEnded('a', sinceMs))).toEqual([true, false])
  ends.add('a', 5900)
  ends.tick(6000)
  expect(['a', 'b'].map((id) => ends.mayHaveEnded(id, 5800))).toEqual([true, false])
  ends.tick(11_000)
  expect([5800, 6000].map((sinceMs) => ends.mayHaveEnded('a', sinceMs))).toEqual([true, false])
})
