// Produces or consumes with @confluentinc/kafka-javascript and its default settings.
import { brokers, library, role, sendLines, settings, topic, transactLines } from './common.mjs'

const { Kafka, ErrorCodes } = library('@confluentinc/kafka-javascript', 'peers/clients').KafkaJS
const kafka = new Kafka({ 'bootstrap.servers': brokers.join(','), ...settings })

if (role === 'produce') {
  const producer = kafka.producer()
  await producer.connect()
  await sendLines((value) => producer.send({ topic, messages: [{ key: value, value }] }))
  await producer.disconnect()
} else if (role === 'transact') {
  const producer = kafka.producer({ 'transactional.id': 'confluent-javascript' })
  await producer.connect()
  await transactLines(
    () => producer.transaction(),
    (transaction, value) => transaction.send({ topic, messages: [{ key: value, value }] }),
  )
  await producer.disconnect()
} else {
  const consumer = kafka.consumer({
    'group.id': topic,
    rebalance_cb: ({ code }) => {
      if (code === ErrorCodes.ERR__ASSIGN_PARTITIONS) console.log('assigned')
    },
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic] })
  await consumer.run({
    eachMessage: ({ message, partition }) => console.log(`received ${message.value} ${partition}`),
  })
}
