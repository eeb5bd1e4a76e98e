// Produces or consumes with @platformatic/kafka and its default settings.
import { brokers, library, role, sendLines, settings, topic, transactLines } from './common.mjs'

const { Consumer, Producer, stringSerializers } = library('@platformatic/kafka')
const options = { clientId: 'platformatic', bootstrapBrokers: brokers, ...settings }

if (role === 'produce') {
  const producer = new Producer({ ...options, serializers: stringSerializers })
  await sendLines((value) => producer.send({ messages: [{ topic, key: value, value }] }))
  await producer.close()
} else if (role === 'transact') {
  const identity = { idempotent: true, transactionalId: 'platformatic' }
  const producer = new Producer({ ...options, ...identity, serializers: stringSerializers })
  await transactLines(
    () => producer.beginTransaction(),
    (transaction, value) => transaction.send({ messages: [{ topic, key: value, value }] }),
  )
  await producer.close()
} else {
  const consumer = new Consumer({ ...options, groupId: topic })
  consumer.on('consumer:group:join', ({ generationId }) => console.log(`assigned ${generationId}`))
  // The library retries a fetch as a whole. If its partitions have moved to different leaders, the stream fails.
  for (let mode = 'latest'; ; mode = 'committed') {
    const stream = await consumer.consume({ topics: [topic], mode })
    try {
      for await (const { value, partition } of stream) console.log(`received ${value} ${partition}`)
    } catch (error) {
      if (!error.message.startsWith('fetch failed')) throw error
      console.error(`reopening the stream: ${error.errors.at(-1).message}`)
    }
  }
}
