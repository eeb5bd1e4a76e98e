// Starts two endpoints and the workers, sends the requests of two customers, and checks the database.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { connect } from '@quorate/client'
import { kill, say, scene, servers, startService, until } from '../stage/story.ts'
import { database, query } from './database.ts'
import { type Order, orders, reports, timeouts } from './topics.ts'
import './setup.ts'

const start = (file: string) => startService(import.meta.resolve(file))
const [first, second, workers] = await Promise.all([
  start('./endpoint.ts'),
  start('./endpoint.ts'),
  start('./workers.ts'),
])
const client = await connect(servers)
let endpoints = [first.said, second.said]
let requests = 0

/** Sends a request to the next endpoint in turn, as a load balancer would. */
async function post(path: string, customer: string, body: object, key = '') {
  const reply = await fetch(endpoints[requests++ % endpoints.length] + path, {
    method: 'POST',
    headers: { customer, 'idempotency-key': key },
    body: JSON.stringify(body),
  })
  return { status: reply.status, body: (await reply.json()) as Order }
}

const stock = async (product: string) => {
  const sql = 'select quantity from shop_stock where product = $1'
  return (await query<{ quantity: number }>(database, sql, [product]))[0]!.quantity
}
const handled = (group: string) =>
  until(`the group ${group} has caught up`, async () =>
    (await client.admin.describeGroup(group)).every(({ lag }) => lag === 0),
  )
const books = async () => {
  const sql = 'select owed_cents, paid_cents from shop_books'
  const [row] = await query<Record<string, number | string>>(database, sql)
  return { owed: Number(row!['owed_cents']), paid: Number(row!['paid_cents']) }
}
const before = { tea: await stock('tea'), coffee: await stock('coffee'), ...(await books()) }

scene('Ada posts the same order 20 times at once, to two processes.')
const key = randomUUID()
const orderTea = (quantity: number) => post('/orders', 'ada', { product: 'tea', quantity }, key)
const answers = await Promise.all(Array.from({ length: 20 }, () => orderTea(2)))
const { id } = answers[0]!.body
for (const answer of answers) assert.deepEqual([answer.status, answer.body.id], [200, id])
say(`all 20 answers name the order ${id}`)
say(`the same key with another quantity: status ${(await orderTea(3)).status}`)

scene('Ada pays, which cancels the timer of her order.')
const timers = async () => (await client.admin.listDelayed(timeouts, { timer: id })).length
say(`timers before the payment: ${await timers()}`)
assert.equal((await post('/payments', 'ada', { id })).status, 200)
say(`timers after the payment: ${await timers()}`)
await handled('mail')

scene('All processes are killed. Only one endpoint restarts, and it allows 1 second for a payment.')
await Promise.all([first, second, workers].map(({ child }) => kill(child)))
process.env['PAY_WITHIN'] = '1s'
const third = await start('./endpoint.ts')
endpoints = [third.said]
assert.equal((await orderTea(2)).body.id, id)
say('Ada repeats her request, and gets the same order again')
const { body: unpaid } = await post('/orders', 'bob', { product: 'coffee', quantity: 5 }, key)
say(`Bob's order is ${unpaid.status}, but he does not pay`)

scene('The workers restart. They catch up, cancel the unpaid order and put its coffee back.')
const restarted = await start('./workers.ts')
// The event follows the change in the database, and the groups have no lag until it arrives.
const ofUnpaid = { key: unpaid.id, from: 'earliest', signal: AbortSignal.timeout(60_000) } as const
for await (const { value } of client.stream(orders, ofUnpaid)) {
  if (value.status === 'cancelled') break
}
for (const group of ['stock', 'books', 'mail']) await handled(group)
say(`Bob pays too late: status ${(await post('/payments', 'bob', { id: unpaid.id })).status}`)

const [nightly] = await client.admin.listDelayed(reports, { timer: 'nightly' })
const due = new Date(nightly!.deliverAtMs).toISOString()
scene(`The next report is due at ${due}. Here is an extra one.`)
await client.producer().send(reports, {})
await handled('report')

assert.deepEqual([await stock('tea'), await stock('coffee')], [before.tea - 2, before.coffee])
assert.deepEqual(await books(), { owed: before.owed, paid: before.paid + 900 })
scene('One order is paid and one is cancelled, and the stock adds up.')
await Promise.all([kill(third.child), kill(restarted.child), client.close()])
