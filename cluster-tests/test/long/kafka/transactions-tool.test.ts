// Runs each command of `kafka-transactions.sh` against a cluster with an open transaction.
import { PlannedCluster } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { runKafkaTool } from '../../../src/kafka/apache-kafka.ts'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import { transactionalBatch, WireConnection } from '../../support/kafka/wire-connection.ts'
import { needs } from '../../support/needs.ts'

const transactionalId = 'payments'

/** Opens a transaction with one record in partition 0 of `orders`. */
async function openTransaction(inspector: KafkaInspector) {
  const coordinator = await WireConnection.open(await inspector.coordinator('any'))
  const init = { transactionalId, transactionTimeoutMs: 3_600_000 }
  const { producerId, producerEpoch } = await coordinator.request('InitProducerId', init)
  const producer = { transactionalId, producerId, producerEpoch }
  const topics = [{ name: 'orders', partitions: [0] }]
  await coordinator.request('AddPartitionsToTxn', { ...producer, topics })
  const metadata = await coordinator.request('Metadata', { topics })
  const { leaderId } = metadata.topics[0]!.partitions[0]!
  const leader = await WireConnection.open(
    metadata.brokers.find((each) => each.nodeId === leaderId)!,
  )
  const record = { key: null, value: Buffer.from('a'), timestampMs: Date.now() }
  const partitionData = [{ index: 0, records: transactionalBatch(producer, [record]) }]
  const topicData = [{ name: 'orders', partitionData }]
  const sent = await leader.request('Produce', {
    ...producer,
    acks: -1,
    timeoutMs: 30_000,
    topicData,
  })
  expect(sent.responses[0]!.partitionResponses[0]!.errorCode).toBe(0)
  return { producerId, followerId: (leaderId % 3) + 1 }
}

test('kafka-transactions.sh shows an open transaction, and ends it only as a whole', {
  ...needs('kafka'),
  timeout: 600_000,
}, async () => {
  const cluster = await PlannedCluster.start({ kafka: true })
  onTestFinished(() => cluster.stop())
  const brokers = brokersOf(cluster)
  const inspector = new KafkaInspector(brokers)
  await inspector.createTopics(['orders'], 1, 3)
  const { producerId, followerId } = await openTransaction(inspector)
  const run = (words: string) =>
    runKafkaTool('TransactionsCommand', ['--bootstrap-server', brokers, ...words.split(' ')])
  /** Returns the rows of the printed table, by the names of its columns. */
  const tableOf = async (words: string) => {
    const { exitCode, stdout, stderr } = await run(words)
    expect(exitCode, stderr).toBe(0)
    const [names, ...rows] = stdout
      .trim()
      .split('\n')
      .map((line) => line.trim().split(/\s+/))
    return rows.map((row) => Object.fromEntries(row.map((cell, at) => [names![at], cell])))
  }
  const ongoing = { TransactionalId: transactionalId, TransactionState: 'Ongoing' }

  expect(await tableOf('list --duration-filter 1 --transactional-id-pattern pay.*')).toMatchObject([
    ongoing,
  ])
  expect(await tableOf('describe --transactional-id payments')).toMatchObject([
    { ...ongoing, TransactionTimeoutMs: '3600000', TopicPartitions: 'orders-0' },
  ])
  expect(await tableOf('describe-producers --topic orders --partition 0')).toMatchObject([
    { ProducerId: `${producerId}`, LastSequence: '0', CurrentTransactionStartOffset: '0' },
  ])
  const findHanging = `find-hanging --broker-id ${followerId} --max-transaction-timeout 0`
  expect(await tableOf(findHanging)).toEqual([])

  const refused = await run('abort --topic orders --partition 0 --start-offset 0')
  expect(refused.exitCode).toBe(1)
  expect(refused.stderr).toContain('does not support WRITE_TXN_MARKERS')
  expect(await tableOf('forceTerminateTransaction --transactionalId payments')).toEqual([])
  expect(await tableOf('list')).toMatchObject([{ ...ongoing, TransactionState: 'Empty' }])
})
