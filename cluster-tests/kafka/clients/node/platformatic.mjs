// Produces or consumes with @platformatic/kafka and its default settings.
import { brokers, library, role, sendLines, settings, topic } from './common.mjs'

const { Consumer, Producer, stringSerializers } = library('@platformatic/kafka')
const options = { clientId: 'platformatic', bootstrapBrokers: brokers, ...settings }

if (role === 'produce') {
  const producer = new Producer({ ...options, serializers: stringSerializers })
  await sendLines((value) => producer.send({ messages: [{ topic, key: value, value }] }))
  await producer.close()
} else {
  const consumer = new Consumer({ ...options, groupId: topic })
  consumer.on('consumer:group:join', () => console.log('assigned'))
  for await (const { value, partition } of await consumer.consume({ topics: [topic] })) {
    console.log(`received ${value} ${partition}`)
  }
}
