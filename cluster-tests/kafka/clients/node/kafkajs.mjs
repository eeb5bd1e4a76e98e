// Produces or consumes with kafkajs and its default settings.
import { createInterface } from 'node:readline'
import { brokers, library, role, sendLines, settings, topic, transactLines } from './common.mjs'

const { Kafka, logLevel } = library('kafkajs')
const kafka = new Kafka({ brokers, ...settings })

/** Gets a token with the client credentials grant. Like many applications, it reuses one for most of its lifetime. */
function tokenProvider({ tokenEndpoint, clientId, clientSecret }) {
  let cached = { renewMs: 0 }
  return async () => {
    if (Date.now() < cached.renewMs) return cached
    const response = await fetch(tokenEndpoint, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa(`${clientId}:${clientSecret}`)}` },
      body: new URLSearchParams({ grant_type: 'client_credentials' }),
    })
    const { access_token: value, expires_in: seconds } = await response.json()
    cached = { value, renewMs: Date.now() + 700 * seconds }
    return cached
  }
}

/** Returns a client that prints its throttle times, which kafkajs reports only in its debug log. */
function reportingClient(api) {
  const { issuer, ...others } = settings
  const sasl = issuer && { mechanism: 'oauthbearer', oauthBearerProvider: tokenProvider(issuer) }
  const print = ({ level, log }) => {
    if (String(log.message).startsWith('Client side throttling')) console.log(`throttled ${api}`)
    else if (level <= logLevel.WARN) console.log(`${log.message} ${log.error ?? ''}`)
  }
  return new Kafka({ brokers, ...others, sasl, logLevel: logLevel.DEBUG, logCreator: () => print })
}

async function roundTrip() {
  const producer = reportingClient('produce').producer()
  await producer.connect()
  const unread = new Set()
  const sends = []
  for await (const key of createInterface({ input: process.stdin })) {
    unread.add(key)
    sends.push(
      producer.send({ topic, messages: [{ key, value: 'x'.repeat(10_000) }] }).then(
        () => console.log(`acknowledged ${key}`),
        (error) => console.log(`failed ${key}`, error),
      ),
    )
  }
  await Promise.all(sends)
  await producer.disconnect()

  const consumer = reportingClient('fetch').consumer({ groupId: topic, maxWaitTimeInMs: 500 })
  const allRead = Promise.withResolvers()
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    eachMessage: ({ message: { key }, partition }) => {
      console.log(`${unread.delete(String(key)) ? 'received' : 'repeated'} ${key} ${partition}`)
      if (unread.size === 0) allRead.resolve()
    },
  })
  await allRead.promise
  await consumer.disconnect()
}

if (role === 'round-trip') await roundTrip()
else if (role === 'produce') {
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
