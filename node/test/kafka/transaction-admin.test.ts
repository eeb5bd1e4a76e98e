// Tests the requests with which Kafka's tools list and describe transactions and producers.

import { expect, test } from 'vitest'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import type { SentKafkaRequest } from '../../src/doors/kafka/wire/messages.ts'
import { checkedCluster } from '../node/per-test.ts'
import { Brokers, TestProducer } from './transactions-rig.ts'

function start() {
  const cluster = checkedCluster('kafka-transaction-admin', 1, { kafka: true })
  cluster.client('n1').create('out', { partitions: 2 })
  const brokers = new Brokers(cluster)
  const client = brokers.any()
  const list = (filters: Partial<SentKafkaRequest<'ListTransactions'>> = {}) =>
    client
      .request('ListTransactions', { stateFilters: [], producerIdFilters: [], ...filters })
      .transactionStates.map((each) => `${each.transactionalId} ${each.transactionState}`)
      .sort()
  return { cluster, brokers, client, list }
}

test('transactional ids are listed with their states, and filtered by state, producer, duration and pattern', () => {
  const { cluster, brokers, client, list } = start()
  expect(list()).toEqual([])
  const [aborted, committed, old, young] = ['aborted', 'committed', 'old', 'young', 'unused'].map(
    (id) => TestProducer.started(brokers, id, 3_600_000),
  )
  for (const each of [aborted, committed, old]) each!.send(0, 'a')
  expect([aborted!.end('abort'), committed!.end('commit')]).toEqual(['NONE', 'NONE'])
  cluster.pass(1000)
  young!.add(0)
  expect(list()).toEqual([
    'aborted CompleteAbort',
    'committed CompleteCommit',
    'old Ongoing',
    'unused Empty',
    'young Ongoing',
  ])
  expect(list({ stateFilters: ['Ongoing'] })).toEqual(['old Ongoing', 'young Ongoing'])
  expect(list({ producerIdFilters: [young!.identity.producerId] })).toEqual(['young Ongoing'])
  expect(list({ durationFilter: 500 })).toEqual(['old Ongoing'])
  expect(list({ transactionalIdPattern: 'o.*|you' })).toEqual(['old Ongoing'])
  const invalid = { stateFilters: [], producerIdFilters: [], transactionalIdPattern: '(' }
  expect(client.request('ListTransactions', invalid).errorCode).toBe(
    kafkaErrors.INVALID_REGULAR_EXPRESSION,
  )
  const misspelt = { stateFilters: ['ongoing', 'Dead'], producerIdFilters: [] }
  expect(client.request('ListTransactions', misspelt)).toMatchObject({
    unknownStateFilters: ['ongoing'],
    transactionStates: [],
  })
})

test.each([5000, 3_600_000])(
  'a transaction with a timeout of %i ms is described with its start and its partitions',
  (timeoutMs) => {
    const { brokers, client, cluster } = start()
    const producer = TestProducer.started(brokers, 'payments', timeoutMs)
    const described = () =>
      client.request('DescribeTransactions', { transactionalIds: ['payments', 'unknown'] })
        .transactionStates
    producer.send(1, 'a')
    const [{ startedTimestampMs }] = cluster.client().call('txn-list', undefined).transactions
    expect(described()).toMatchObject([
      {
        ...producer.identity,
        errorCode: 0,
        transactionState: 'Ongoing',
        transactionTimeoutMs: timeoutMs,
        transactionStartTimeMs: expect.closeTo(startedTimestampMs, -2),
        topics: [{ topic: 'out', partitions: [1] }],
      },
      { transactionalId: 'unknown', errorCode: kafkaErrors.TRANSACTIONAL_ID_NOT_FOUND },
    ])
    producer.end('commit')
    expect(described()[0]).toMatchObject({ transactionStartTimeMs: -1, topics: [] })
  },
)

test('the producers of a partition are listed, and only an open transaction has a start offset', () => {
  const { brokers, client } = start()
  const [done, open] = ['done', 'open'].map((id) => TestProducer.started(brokers, id))
  done!.send(0, 'a', 'b')
  done!.end('commit')
  open!.send(0, 'c')
  const { topics } = client.request('DescribeProducers', {
    topics: [{ name: 'out', partitionIndexes: [0, 1, 2] }],
  })
  expect(topics[0]!.partitions).toMatchObject([
    {
      errorCode: 0,
      activeProducers: [
        { producerId: done!.identity.producerId, lastSequence: 1, currentTxnStartOffset: -1 },
        { producerId: open!.identity.producerId, lastSequence: 0, currentTxnStartOffset: 2 },
      ],
    },
    { errorCode: 0, activeProducers: [] },
    { errorCode: kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION },
  ])
})
