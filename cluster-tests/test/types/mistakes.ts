// What people will write, and what the compiler says to it. Compiled by `npm run check`, never run.
import { connect, redisStore, topic, topics } from '@quorate/client'

const orders = topic<{ id: string }>('orders')
const client = await connect('nats://127.0.0.1:4222')
const producer = client.producer()
const handler = async () => {}

// @ts-expect-error Property 'group' is missing
await client.consume(orders, {}, handler)
// @ts-expect-error Expected 3 arguments, but got 2
await client.consume(orders, { group: 'g' })
// @ts-expect-error 'string' is not assignable to parameter of type 'Topic<never, unknown>'
await client.consume('orders', { group: 'g' }, handler)
// @ts-expect-error 'concurency' does not exist. Did you mean to write 'concurrency'?
await client.consume(orders, { group: 'g', concurency: 3 }, handler)
// @ts-expect-error "3 min" is not assignable to type '"unlimited" | Duration'
await client.consume(orders, { group: 'g', timeout: '3 min' }, handler)
// @ts-expect-error 'number' is not assignable to type '`${number}/h` | `${number}/m` | `${number}/s`'
await client.consume(orders, { group: 'g', rate: 200 }, handler)
// @ts-expect-error Property 'idd' does not exist on type '{ id: string; }'
await client.consume(orders, { group: 'g' }, ({ value }) => value.idd)
// @ts-expect-error Property 'ack' does not exist on type 'Message': returning is the ack
await client.consume(orders, { group: 'g' }, (message) => message.ack())
// @ts-expect-error Property 'value' does not exist on type 'readonly ManualMessage[]'
await client.consume(orders, { group: 'g', batch: 5 }, ({ value }) => value)
// @ts-expect-error Property 'ack' does not exist on type 'StreamRecord': the group is missing
for await (const record of client.stream(orders)) await record.ack()
// @ts-expect-error Property 'close' does not exist on type 'Promise<Consumer>': an await is missing
client.consume(orders, { group: 'g' }, handler).close()
// @ts-expect-error 'number' is not assignable to type 'string'
await producer.transaction((send) => send(orders, { id: 3 }))
// @ts-expect-error nothing can be sent to a pattern
await producer.send(topics('orders.*'), { id: 'a' })
// @ts-expect-error Redis has no transaction that could carry a record
client.producer({ store: redisStore({ sendCommand: async () => null }) })
// @ts-expect-error "comit" is not assignable to type 'Decision'
await client.halfMessages(orders, { producerGroup: 'shop', check: () => 'comit' })
