// Tests Kafka transactions in a simulated cluster of three nodes, across failovers and restarts.

import { expect, test } from 'vitest'
import { KafkaTestClient } from '../../kafka/support.ts'
import { errorIn } from '../../kafka/topics-rig.ts'
import { Brokers, TestProducer } from '../../kafka/transactions-rig.ts'
import { checkedCluster } from '../../node/per-test.ts'

function start(nodes: number, options: object = {}) {
  const cluster = checkedCluster('kafka-transactions', nodes, { kafka: true })
  cluster.client('n1').create('out', { partitions: 3, ...options })
  const brokers = new Brokers(cluster)
  brokers.coordinatorNode()
  cluster.pass(1000)
  return { cluster, brokers }
}

test('an open transaction survives the loss of its coordinator and of a leader', () => {
  const { cluster, brokers } = start(3)
  const producer = TestProducer.started(brokers)
  for (const partition of [0, 1, 2]) producer.send(partition, 'before')
  producer.offset(9)
  cluster.crash(brokers.coordinatorNode(), 'power')
  cluster.pass(3000)
  producer.control = brokers.coordinator()
  expect(brokers.committed()).toBe('UNSTABLE_OFFSET_COMMIT')
  for (const partition of [0, 1, 2]) {
    expect(producer.produce(partition, ['before'], 0)).toBe(0)
    expect(producer.produce(partition, ['after'])).toBe(1)
  }
  expect([producer.end('commit'), producer.end('commit')]).toEqual([
    'COORDINATOR_LOAD_IN_PROGRESS',
    'NONE',
  ])
  for (const partition of [0, 1, 2]) expect(brokers.values(partition)).toEqual(['before', 'after'])
  expect(brokers.committed()).toBe(9)
})

test('a node that cannot issue a producer id sends a transactional producer back to look up its coordinator', () => {
  const { cluster, brokers } = start(3)
  const [alone, ...others] = ['n1', 'n2', 'n3'].filter((node) => node !== brokers.coordinatorNode())
  for (const node of [brokers.coordinatorNode(), ...others]) cluster.crash(node)
  const client = new KafkaTestClient(cluster, alone)
  const init = (transactionalId: string | null) =>
    errorIn(client.request('InitProducerId', { transactionalId, transactionTimeoutMs: 10_000 }))
  expect([init('one'), init(null)]).toEqual(['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS'])
})

test('a participant that was down learns of a commit and of an abort, and the next producer waits for the commit', () => {
  const { cluster, brokers } = start(3, { replicas: 1 })
  const partition = [0, 1, 2].find(
    (each) => brokers.leaderNode(each) !== brokers.coordinatorNode(),
  )!
  const [committing, aborting] = ['one', 'other'].map((id) =>
    TestProducer.started(brokers, id, 3000),
  )
  committing!.send(partition, 'committed')
  aborting!.send(partition, 'aborted')
  const node = brokers.leaderNode(partition)
  cluster.crash(node)
  expect([aborting!.end('abort'), committing!.end('commit')]).toEqual(['NONE', 'NONE'])
  const next = new TestProducer(brokers, 'one')
  expect(next.init()).toBe('COORDINATOR_LOAD_IN_PROGRESS')
  cluster.start(node)
  cluster.untilReady()
  cluster.pass(3000)
  expect(next.init()).toBe('NONE')
  expect([brokers.values(partition), brokers.undecided()]).toEqual([['committed'], 0])
})

test('hundreds of pipelined batches keep their order through checkpoints, retention and a restart', () => {
  const { cluster, brokers } = start(1, { segmentBytes: 65_536, retentionMs: 1000 })
  const producer = TestProducer.started(brokers, 'payments', 300_000)
  producer.add(0)
  const values = Array.from({ length: 300 }, (_, at) => `${at}`.padEnd(600))
  const leader = brokers.leader(0)
  const pending = values.map((value) => producer.askProduce(leader, 0, [value]))
  expect(new Set(pending.map((each) => errorIn(leader.wait(each))))).toEqual(new Set(['NONE']))
  cluster.pass(30_000)
  cluster.crash('n1', 'power')
  cluster.start('n1')
  cluster.untilReady()
  cluster.pass(500)
  producer.control = brokers.coordinator()
  expect([producer.add(0), producer.end('commit')]).toEqual(['NONE', 'NONE'])
  const read: string[] = []
  for (let left = values.length; left > 0 && read.length < values.length; left -= 1)
    read.push(...brokers.values(0, read.length))
  expect(read).toEqual(values)
})
