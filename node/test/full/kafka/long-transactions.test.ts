// Tests Kafka transactions that outlast the deadline in their id, and what tools see of them in a cluster of three
// nodes. Guarantees 84 and 85.

import { deadlineOf } from '@quorate/protocol'
import { expect, onTestFinished, test, vi } from 'vitest'
import { kafkaLevel, sizeLevel } from '../../../src/limits/level.ts'
import { limits } from '../../../src/limits/limits.ts'
import { HeldService } from '../../../src/partition/held/held-service.ts'
import { KafkaTestClient } from '../../kafka/support.ts'
import { errorIn } from '../../kafka/topics-rig.ts'
import { Brokers, TestProducer } from '../../kafka/transactions-rig.ts'
import { changeLimits, checkedCluster } from '../../node/per-test.ts'

const hourMs = 3_600_000

function start(nodes: number, topic: object = {}, options: object = {}) {
  const cluster = checkedCluster('kafka-long-transactions', nodes, { kafka: true, ...options })
  cluster.client('n1').create('out', { partitions: 3, ...topic })
  const brokers = new Brokers(cluster)
  brokers.coordinatorNode()
  cluster.pass(1000)
  return { cluster, brokers }
}

/** Returns a partition whose leader is not the coordinator. */
const elsewhere = (brokers: Brokers): number =>
  [0, 1, 2].find((each) => brokers.leaderNode(each) !== brokers.coordinatorNode())!

test('a transaction commits after 59 minutes, through retention and a restart, and another is aborted at the hour', () => {
  const { cluster, brokers } = start(1, { segmentMs: 600_000, retentionMs: 600_000 })
  const [slow, dead] = ['slow', 'dead'].map((id) => TestProducer.started(brokers, id, hourMs)) as [
    TestProducer,
    TestProducer,
  ]
  slow.send(0, 'first')
  dead.send(0, 'never')
  cluster.pass(30 * 60_000)
  cluster.crash('n1', 'power')
  cluster.start('n1')
  cluster.pass(29 * 60_000)
  slow.control = brokers.coordinator()
  slow.send(0, 'second')
  slow.send(1, 'new share')
  expect([slow.add(2), slow.offset(4), slow.end('commit')]).toEqual(['NONE', 'NONE', 'NONE'])
  expect([brokers.values(0), brokers.values(1)]).toEqual([['first', 'second'], ['new share']])
  expect([brokers.committed(), slow.end('commit'), brokers.undecided()]).toEqual([4, 'NONE', 1])
  cluster.pass(61_000)
  expect(brokers.undecided()).toBe(0)
  expect(dead.end('commit', brokers.coordinator())).toBe('PRODUCER_FENCED')
})

test('finished transactions with a timeout of an hour are remembered no longer than those with one of a minute', () => {
  const { cluster, brokers } = start(1)
  changeLimits({ recentTransactionsMax: 10 })
  const producer = TestProducer.started(brokers, 'payments', hourMs)
  for (let round = 0; round < 3; round += 1) {
    for (let at = 0; at < 8; at += 1) {
      producer.send(0, 'a')
      expect(producer.end(at % 2 === 0 ? 'commit' : 'abort')).toBe('NONE')
    }
    cluster.pass(limits.kafkaDeadlineMsMax + limits.commitMemoryMs + 1000)
  }
})

test('a prolonged transaction survives a failover, and a participant that missed an abort does not wait for the hour', () => {
  changeLimits({ kafkaDeadlineMsMax: 500 })
  const { cluster, brokers } = start(3)
  const producer = TestProducer.started(brokers, 'payments', hourMs)
  for (const partition of [0, 1, 2]) producer.send(partition, 'before')
  const coordinator = brokers.coordinatorNode()
  cluster.crash(coordinator, 'power')
  cluster.pass(3000)
  producer.control = brokers.coordinator()
  for (const partition of [0, 1, 2]) producer.send(partition, 'after')
  expect(producer.end('commit')).toBe('NONE')
  for (const partition of [0, 1, 2]) expect(brokers.values(partition)).toEqual(['before', 'after'])

  cluster.start(coordinator)
  cluster.untilReady()
  cluster.client().create('single', { partitions: 3, replicas: 1 })
  cluster.pass(1000)
  const single = new Brokers(cluster, 'single')
  const aborting = TestProducer.started(single, 'aborting', hourMs)
  const node = single.leaderNode(elsewhere(single))
  aborting.send(elsewhere(single), 'aborted')
  cluster.crash(node)
  expect(aborting.end('abort')).toBe('NONE')
  cluster.start(node)
  cluster.untilReady()
  cluster.pass(3000)
  expect(single.undecided()).toBe(0)
})

test('a batch that the commit of a prolonged transaction has overtaken is refused', () => {
  changeLimits({ kafkaDeadlineMsMax: 100 })
  const { cluster, brokers } = start(1)
  const { holdForKafka } = HeldService.prototype
  const holds = vi.spyOn(HeldService.prototype, 'holdForKafka')
  onTestFinished(() => holds.mockRestore())
  const producer = TestProducer.started(brokers, 'payments', hourMs)
  producer.add(0)
  cluster.pass(200)
  producer.send(0, 'in time')
  expect(producer.end('commit')).toBe('NONE')
  // The next batch reaches the partition with the answer that the coordinator gave before the commit.
  const [staleAnswer] = holds.mock.calls[0]!
  holds.mockImplementation(function (this: HeldService, _answer, batch, draft) {
    return holdForKafka.call(this, staleAnswer, batch, draft)
  })
  producer.add(0)
  expect(producer.produce(0, ['late'])).toBe('NOT_ENOUGH_REPLICAS')
  expect([brokers.values(), brokers.undecided()]).toEqual([['in time'], 0])
})

test('a prolonged transaction commits although the clock has jumped ahead and back', () => {
  const { cluster, brokers } = start(1)
  const producer = TestProducer.started(brokers, 'payments', hourMs)
  producer.send(0, 'before')
  for (const jumpMs of [20 * 60_000, -20 * 60_000]) {
    cluster.node('n1').jumpClock(jumpMs)
    cluster.pass(15_000)
    producer.send(0, 'after')
  }
  expect([producer.end('commit'), brokers.values()]).toEqual(['NONE', ['before', 'after', 'after']])
})

test('a prolonged transaction accepts further batches after the clock was set back', () => {
  const { cluster, brokers } = start(1)
  const producer = TestProducer.started(brokers, 'payments', hourMs)
  producer.send(0, 'before')
  cluster.node('n1').jumpClock(-20 * 60_000)
  cluster.pass(15_000)
  for (const partition of [0, 1]) producer.send(partition, 'after')
  expect(producer.end('commit')).toBe('NONE')
  expect([brokers.values(0), brokers.values(1)]).toEqual([['before', 'after'], ['after']])
})

test('a follower describes producers, only the coordinator lists, and nobody lists without a coordinator', () => {
  const { cluster, brokers } = start(3)
  const producer = TestProducer.started(brokers, 'payments', hourMs)
  producer.send(0, 'a')
  cluster.pass(500)
  const listedBy = (node: string) =>
    new KafkaTestClient(cluster, node).request('ListTransactions', {
      stateFilters: [],
      producerIdFilters: [],
    })
  const coordinator = brokers.coordinatorNode()
  const others = ['n1', 'n2', 'n3'].filter((node) => node !== coordinator)
  for (const node of [coordinator, ...others]) {
    const { topics } = new KafkaTestClient(cluster, node).request('DescribeProducers', {
      topics: [{ name: 'out', partitionIndexes: [0] }],
    })
    expect(topics[0]!.partitions[0]!.activeProducers).toMatchObject([
      { producerId: producer.identity.producerId, currentTxnStartOffset: 0 },
    ])
    expect(listedBy(node).transactionStates).toHaveLength(node === coordinator ? 1 : 0)
  }
  cluster.crash(coordinator)
  cluster.crash(others[0]!)
  cluster.pass(2000)
  expect(errorIn(listedBy(others[1]!))).toBe('COORDINATOR_LOAD_IN_PROGRESS')
})

test('the end of a compacted partition is refused in time if the coordinator cannot say how far a transaction is', () => {
  const { cluster, brokers } = start(3, { replicas: 1, cleanupPolicy: 'compact' })
  const partition = elsewhere(brokers)
  TestProducer.started(brokers).send(partition, 'a')
  const [node, client] = [brokers.leaderNode(partition), brokers.leader(partition)]
  const askEnd = () => {
    const topics = [{ name: 'out', partitions: [{ partitionIndex: partition, timestamp: -1 }] }]
    const pending = client.ask('ListOffsets', { topics })
    cluster.pass(1000)
    return errorIn(pending.response!)
  }
  expect(askEnd()).toBe('NONE')
  for (const other of ['n1', 'n2', 'n3']) if (other !== node) cluster.crash(other)
  expect(askEnd()).toBe('LEADER_NOT_AVAILABLE')
})

test('below feature level 8, a timeout is at most 5 minutes, and the end of a compacted topic waits for every transaction', () => {
  const older = { level: kafkaLevel, levelMax: kafkaLevel }
  const { cluster, brokers } = start(1, { cleanupPolicy: 'compact' }, older)
  expect(new TestProducer(brokers, 'payments', 300_001).init()).toBe('INVALID_TRANSACTION_TIMEOUT')
  const producer = TestProducer.started(brokers, 'payments', 300_000)
  producer.send(0, 'a')
  const [{ id, startedTimestampMs }] = cluster.client().call('txn-list', undefined).transactions
  expect(deadlineOf(id) - startedTimestampMs).toBeCloseTo(300_000, -2)
  const client = brokers.leader(0)
  const latest = [{ name: 'out', partitions: [{ partitionIndex: 0, timestamp: -1 }] }]
  expect(errorIn(client.request('ListOffsets', { topics: latest }))).toBe('LEADER_NOT_AVAILABLE')
  const topics = [{ name: 'out', partitionIndexes: [0] }]
  expect(client.request('DescribeProducers', { topics }).topics[0]!.partitions[0]).toMatchObject({
    errorMessage: expect.stringContaining('needs feature level 8'),
  })

  cluster.stop('n1')
  cluster.start('n1', { levelMax: sizeLevel })
  cluster.pass(120_000)
  producer.control = brokers.coordinator()
  producer.send(0, 'b')
  expect([producer.end('commit'), brokers.values()]).toEqual(['NONE', ['a', 'b']])
  TestProducer.started(brokers, 'payments', hourMs)
})

test('below feature level 8, the end of a compacted topic is found although its transactions overlap', () => {
  const older = { level: kafkaLevel, levelMax: kafkaLevel }
  const { cluster, brokers } = start(1, { cleanupPolicy: 'compact' }, older)
  const [first, second] = ['first', 'second'].map((id) => TestProducer.started(brokers, id, 60_000))
  first!.send(0, 'a')
  const topics = [{ name: 'out', partitions: [{ partitionIndex: 0, timestamp: -1 }] }]
  const client = new KafkaTestClient(cluster, 'n1')
  const pending = client.ask('ListOffsets', { topics })
  cluster.pass(2000)
  // A query that is repeated from now on finds the second transaction, and so on.
  second!.send(0, 'b')
  cluster.pass(2000)
  expect(first!.end('commit')).toBe('NONE')
  expect(client.wait(pending).topics[0]!.partitions).toMatchObject([{ errorCode: 0, offset: 1 }])
})

test('DescribeProducers refuses the partitions whose producers no longer fit into its response', () => {
  changeLimits({ producersMax: 1 })
  const { brokers } = start(1)
  const producer = TestProducer.started(brokers)
  for (const partition of [0, 1, 2]) producer.send(partition, 'a')
  const topics = [{ name: 'out', partitionIndexes: [0, 1, 2] }]
  const { partitions } = brokers.leader(0).request('DescribeProducers', { topics }).topics[0]!
  expect(partitions.map(errorIn).sort()).toEqual(['NONE', 'NONE', 'POLICY_VIOLATION'])
})
