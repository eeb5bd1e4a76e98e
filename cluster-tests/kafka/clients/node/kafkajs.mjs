// Produces or consumes with kafkajs and its default settings.
import { brokers, library, role, sendLines, settings, topic, transactLines } from './common.mjs'

const { Kafka } = library('kafkajs')
const kafka = new Kafka({ brokers, ...settings })

if (role === 'produce') {
  const producer = kafka.producer({ idempotent: settings.idempotent })
  await producer.connect()
  await sendLines((value) => producer.send({ topic, messages: [{ key: value, value }] }))
  await producer.disconnect()
} else if (role === 'transact') {
  const producer = kafka.producer({ transactionalId: 'kafkajs' })
  await producer.connect()
  await transactLines(
    () => producer.transaction(),
    (transaction, value) => transaction.send({ topic, messages: [{ key: value, value }] }),
  )
  await producer.disconnect()
} else {
  const consumer = kafka.consumer({ groupId: topic })
  consumer.on(consumer.events.GROUP_JOIN, () => console.log('assigned'))
  await consumer.connect()
  await consumer.subscribe({ topics: [topic] })
  await consumer.run({
    eachMessage: ({ message, partition }) => console.log(`received ${message.value} ${partition}`),
  })
}
