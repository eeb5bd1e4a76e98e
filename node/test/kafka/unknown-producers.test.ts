// Tests how an idempotent Kafka producer continues at a partition that has no history of it.

import { describe, expect, test } from 'vitest'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { kafkaLevel } from '../../src/limits/level.ts'
import { limits } from '../../src/limits/limits.ts'
import { batchOf } from '../node/client.ts'
import type { TestClusterOptions } from '../node/cluster.ts'
import { changeLimits, checkedCluster } from '../node/per-test.ts'
import type { KafkaTestClient } from './support.ts'
import { errorIn } from './topics-rig.ts'
import { Brokers, TestProducer } from './transactions-rig.ts'

const again = 'NOT_ENOUGH_REPLICAS'
const outOfOrder = 'OUT_OF_ORDER_SEQUENCE_NUMBER'

function start(nodes = 1, options: TestClusterOptions = {}): Brokers {
  const cluster = checkedCluster('unknown-producers', nodes, { kafka: true, ...options })
  cluster.client('n1').create('out', { partitions: 1 })
  cluster.pass(200)
  return new Brokers(cluster)
}

/** Pipelines batches of one record, whose value is its sequence number. Returns their offsets or errors. */
function send(over: KafkaTestClient, ...sequences: number[]): (number | string)[] {
  const pending = sequences.map((sequence) =>
    over.askProduce('out', batchOf({ values: [`${sequence}`], producerId: 7, epoch: 0, sequence })),
  )
  return pending.map((each) => {
    const result = over.wait(each).responses[0]!.partitionResponses[0]!
    return result.errorCode === 0 ? result.baseOffset : errorIn(result)
  })
}

function recreate({ cluster }: Brokers): void {
  const native = cluster.client('n1')
  native.call('delete', 'out')
  native.create('out', { partitions: 1 })
  cluster.pass(200)
}

describe('after its topic was created again', () => {
  test('a producer continues with its retry, in order, and the next leader recognizes its resends', () => {
    const brokers = start(3)
    expect(send(brokers.leader(0), 0, 1)).toEqual([0, 1])
    recreate(brokers)
    const over = brokers.leader(0)
    expect(send(over, 2, 3, 4)).toEqual([again, again, again])
    expect(send(over, 2, 3, 4)).toEqual([0, 1, 2])
    brokers.cluster.crash(brokers.leaderNode(0))
    brokers.cluster.pass(2000)
    expect(send(brokers.leader(0), 4, 1, 6, 5)).toEqual([2, outOfOrder, outOfOrder, 3])
    expect(brokers.values()).toEqual(['2', '3', '4', '5'])
  })

  test('a transactional producer continues with its retry, and a late batch is not held', () => {
    const brokers = start()
    const producer = TestProducer.started(brokers)
    producer.send(0, 'old')
    producer.end('commit')
    recreate(brokers)
    producer.add(0)
    expect(producer.produce(0, ['late'], 1)).toBe(again)
    const over = brokers.leader(0)
    const attempt = (): string => errorIn(over.wait(producer.askProduce(over, 0, ['new'], 2)))
    expect([attempt(), attempt(), producer.end('commit')]).toEqual([again, 'NONE', 'NONE'])
    expect(brokers.values()).toEqual(['new'])
  })
})

describe('a batch that has overtaken the first one', () => {
  test('is refused for as long as the first one is', () => {
    const brokers = start()
    const over = brokers.leader(0)
    const usual = limits.gatheredWriteBytesMax
    for (let round = 0; round < 3; round += 1) {
      changeLimits({ gatheredWriteBytesMax: -1 })
      expect(send(over, 0)).toEqual([again])
      changeLimits({ gatheredWriteBytesMax: usual })
      expect(send(over, 1, 2, 3, 4, 5, 6)).toEqual(Array(6).fill(again))
    }
    expect(send(over, 0, 1, 2)).toEqual([0, 1, 2])
  })

  test('is not accepted because a copy of it has arrived over another connection', () => {
    const brokers = start()
    expect([1, 1, 0].flatMap((each) => send(brokers.leader(0), each))).toEqual([again, again, 0])
  })
})

describe('a producer that has expired', () => {
  test('continues at once while the partition has its row, and its resends are not stored again', () => {
    changeLimits({ producerExpiryMs: 2000 })
    const brokers = start()
    const over = brokers.leader(0)
    send(over, 0, 1)
    brokers.cluster.pass(3000)
    expect(send(over, 0, 1, 2)).toEqual([-1, -1, 2])
    expect(brokers.values()).toEqual(['0', '1', '2'])
  })

  test('continues with its retry after the row is gone, also across the wrap of its sequence', () => {
    changeLimits({ producerExpiryMs: 2000, producerPurgeEveryEntries: 1 })
    const brokers = start()
    const over = brokers.leader(0)
    const last = 2 ** 31 - 1
    send(over, last - 1)
    send(over, last - 1)
    brokers.cluster.pass(3000)
    brokers.cluster.client('n1').produce('out', 'other')
    expect([last, last].flatMap((each) => send(over, each))).toEqual([again, 2])
    expect(send(over, 0, 1)).toEqual([3, 4])
  })
})

test('below feature level 8, an unknown producer must begin at sequence 0', () => {
  const over = start(1, { level: kafkaLevel, levelMax: kafkaLevel }).leader(0)
  const batch = batchOf({ values: ['x'], producerId: 7, epoch: 0, sequence: 3 })
  const refusal = { errorCode: kafkaErrors.UNKNOWN_PRODUCER_ID, logStartOffset: 0 }
  expect([over.produce('out', batch), over.produce('out', batch)]).toMatchObject([refusal, refusal])
  expect(send(over, 0)).toEqual([0])
})
