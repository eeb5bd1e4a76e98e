// Nothing here has a type annotation: all types come from the topics and the stores.
// Compiled by `npm run check`, never run.
import { DatabaseSync } from 'node:sqlite'
import {
  connect,
  memoryStore,
  postgresStore,
  RetryAfterError,
  runOnce,
  sqliteStore,
  topic,
  topics,
} from '@quorate/client'
import { Pool } from 'pg'
import { testCluster } from 'quorate/testing'
import { z } from 'zod'

const schema = z.object({ id: z.string(), at: z.string().transform((text) => new Date(text)) })
const visits = topic('visits', { schema, key: (visit) => visit.id })
const client = await connect('nats://127.0.0.1:4222')
const producer = client.producer()

// A schema's input goes in, its output comes out.
await producer.send(visits, { id: 'a', at: '2026-12-18' }, { idempotencyKey: 'a', ttl: '1h' })
await client.consume(visits, { group: 'a' }, async ({ value, send }) => {
  value.at.getFullYear().toFixed()
  send(visits, { id: value.id, at: 'tomorrow' })
})
await client.consume(visits, { group: 'a', batch: 100, orderBy: 'none' }, async (messages) => {
  for (const { value, fail } of messages) {
    if (value.at.getTime() > Date.now()) await fail(new RetryAfterError('not yet', value.at))
  }
})
for await (const { value, ack } of client.stream(visits, { group: 'b' })) {
  value.at.getTime().toFixed()
  await ack()
}
for await (const { value } of client.stream(visits, { key: 'a', until: 'end' })) value.at.getTime()
const logs = topics('logs.*', { codec: 'text' })
for await (const { value, topic, ack } of client.stream(logs, { group: 'c' })) {
  console.log(topic, value.trim())
  void ack()
}

// The transaction is that of the store.
const store = postgresStore(new Pool())
await client.consume(
  visits,
  { group: 'd', store, idempotencyKey: ({ id, at }) => `${id}/${at.getTime()}` },
  async ({ value }, tx) => {
    await tx.query('insert into visits values ($1, $2)', [value.id, value.at])
  },
)
const stored = client.producer({ store })
const visit = await stored.transaction(async (send, tx) => {
  const { rows } = await tx.query<{ id: string }>('insert into visits default values returning id')
  for (const { id } of rows) send(visits, { id, at: 'now' })
  return rows.length
})
visit.toFixed()
const sqlite = sqliteStore(new DatabaseSync('visits.db'))
await client.consume(visits, { group: 'd', store: sqlite }, ({ value }, tx) => {
  tx.prepare('insert into visits values (?)').run(value.id)
})
const memory = { group: 'd', store: memoryStore() }
await client.consume(visits, memory, (_, { token }) => token.toFixed())
const count = await runOnce(store, { operation: 'count', caller: null, input: {} }, async (tx) => {
  const { rowCount } = await tx.query('update counts set visits = visits + 1')
  return rowCount ?? 0
})
count.toFixed()

// One result each.
const { offset } = await producer.send(visits, { id: 'a', at: 'now' })
const { id, deliverAt } = await producer.send(visits, { id: 'a', at: 'now' }, { delay: '3m' })
console.log(offset.toFixed(), id.trim(), deliverAt.getTime())
const seven = await producer.transaction((send) => {
  send(visits, { id: 'a', at: 'now' })
  return 7
})
seven.toFixed()
const half = await client.halfMessages(visits, {
  producerGroup: 'door',
  check: ({ value }) => (value.at.getTime() > 0 ? 'commit' : 'unknown'),
})
const reference = await half.send({ id: 'a', at: 'now' }, async (id) => id.trim())
reference.trim()

// The same client in a test.
await using cluster = await testCluster()
const tested = await cluster.connect()
await tested.consume(visits, { group: 'a' }, ({ value }) => value.at.getTime())
