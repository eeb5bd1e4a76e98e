// A transactional id that has used up its producer epochs gets a new producer id. Guarantee 85.

import { expect, onTestFinished, test, vi } from 'vitest'
import { TransactionDirectory } from '../../../src/partition/kafka/transaction-directory.ts'
import { Brokers, TestProducer } from '../../kafka/transactions-rig.ts'
import { checkedCluster } from '../../node/per-test.ts'

const lastEpoch = 32_766

/** Returns a producer with the last epoch, whose open transaction has a record and an offset. */
function atLastEpoch(timeoutMs?: number) {
  const cluster = checkedCluster('kafka-last-epoch', 1, { kafka: true })
  cluster.client('n1').create('out', { partitions: 1 })
  const brokers = new Brokers(cluster)
  const producer = TestProducer.started(brokers, 'payments', timeoutMs)
  // The coordinator handles each request up to 1,000 times, because a round trip for every epoch takes too long.
  const { init } = TransactionDirectory.prototype
  const repeated = vi.spyOn(TransactionDirectory.prototype, 'init')
  repeated.mockImplementation(function (this: TransactionDirectory, sender, ...others) {
    let reply = init.call(this, sender, ...others)
    while (reply.producerEpoch % 1000 !== 0 && reply.producerEpoch < lastEpoch)
      reply = init.call(this, { ...sender, producerEpoch: reply.producerEpoch }, ...others)
    return reply
  })
  onTestFinished(() => repeated.mockRestore())
  const { producerId } = producer.identity
  for (let epoch = 0; epoch < lastEpoch; epoch += 1000) expect(producer.init()).toBe('NONE')
  repeated.mockRestore()
  expect(producer.identity).toMatchObject({ producerId, producerEpoch: lastEpoch })
  producer.send(0, 'committed')
  expect(producer.end('commit')).toBe('NONE')
  producer.send(0, 'open')
  expect(producer.offset(5)).toBe('NONE')
  return { cluster, brokers, producer, old: producer.identity }
}

test('the successor of a producer with the last epoch gets a new producer id, and fences the old one', () => {
  const { cluster, brokers, producer: zombie, old } = atLastEpoch()
  const next = TestProducer.started(brokers)
  expect(next.identity.producerEpoch).toBe(0)
  expect(next.identity.producerId).not.toBe(old.producerId)
  next.send(0, 'next')
  cluster.crash('n1', 'power')
  cluster.start('n1')
  cluster.untilReady()
  cluster.pass(500)
  for (const each of [zombie, next]) each.control = brokers.coordinator()
  const refusals = [
    zombie.produce(0, ['late']),
    zombie.add(0),
    zombie.offset(6),
    zombie.end('commit'),
  ]
  expect(new Set(refusals)).toEqual(new Set(['INVALID_PRODUCER_ID_MAPPING']))
  expect(zombie.init()).toBe('PRODUCER_FENCED')
  expect([next.add(0), next.end('commit')]).toEqual(['NONE', 'NONE'])
  // After the restart, one fetch need not return both batches.
  const first = brokers.values()
  const values = [...first, ...brokers.values(0, first.length)]
  expect([values, brokers.committed(), brokers.undecided()]).toEqual([['committed', 'next'], -1, 0])
})

test.each(['its own request', 'the deadline'])(
  'a producer whose last epoch is ended by %s continues with a new producer id',
  (cause) => {
    const { cluster, brokers, producer, old } = atLastEpoch(1000)
    if (cause === 'the deadline') {
      cluster.pass(1100)
      expect(producer.end('commit')).toBe('PRODUCER_FENCED')
    }
    expect(producer.init()).toBe('NONE')
    const renewed = producer.identity
    expect(renewed.producerEpoch).toBe(0)
    expect(renewed.producerId).not.toBe(old.producerId)
    // A producer that has missed the response repeats its request, and gets the same identity.
    expect([producer.init(old), producer.identity]).toEqual(['NONE', renewed])
    producer.send(0, 'renewed')
    const late = new TestProducer(brokers)
    late.identity = old
    expect(late.produce(0, ['late'], 2)).toBe('INVALID_PRODUCER_ID_MAPPING')
    expect(producer.end('commit')).toBe('NONE')
    expect([brokers.values(), brokers.committed()]).toEqual([['committed', 'renewed'], -1])
  },
)
