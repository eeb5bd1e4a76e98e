// The shop's background work. Any number of these processes can run, and they share the messages.
import { say } from '../stage/story.ts'
import { connectToCluster } from './cluster.ts'
import { addToHistory, query, store } from './database.ts'
import { idempotencyKey, type Order, orders, reports, timeouts } from './topics.ts'

const priceCents: Record<string, number> = { tea: 450, coffee: 725 }
const client = await connectToCluster()

// A subtraction must not be repeated, so this handler has a store. A negative stock means back orders.
await client.consume(orders, { group: 'stock', store, idempotencyKey }, async ({ value }, tx) => {
  const change = { placed: -value.quantity, paid: 0, cancelled: value.quantity }[value.status]
  const update = 'update shop_stock set quantity = quantity + $1 where product = $2'
  await query(tx, update, [change, value.product])
})

// The books say how much the customers owe for open orders, and how much they have paid.
await client.consume(orders, { group: 'books', store, idempotencyKey }, async ({ value }, tx) => {
  const cents = value.quantity * priceCents[value.product]!
  const owed = value.status === 'placed' ? cents : -cents
  const update = 'update shop_books set owed_cents = owed_cents + $1, paid_cents = paid_cents + $2'
  await query(tx, update, [owed, value.status === 'paid' ? cents : 0])
})

// A mail cannot be rolled back, so it may be sent twice after a crash or a restore. Give a real mail service
// `idempotencyKey(value)` as its idempotency key.
await client.consume(orders, { group: 'mail' }, ({ value }) => {
  say(`mail to ${value.customer}: your order of ${value.product} is ${value.status}`)
})

// A timer can fire just as the payment arrives, so the status in the database decides.
await client.consume(timeouts, { group: 'cancel', store }, async (message, tx) => {
  const update = `update shop_orders set status = 'cancelled'
    where id = $1 and status = 'placed' returning *`
  const [cancelled] = await query<Order>(tx, update, [message.value.id])
  if (!cancelled) return
  await addToHistory(tx, cancelled)
  message.send(orders, cancelled)
})

await client.consume(reports, { group: 'report', store }, async (_message, tx) => {
  const counts = 'select status, count(*) as count from shop_orders group by status order by status'
  const rows = await query<{ status: string; count: number | string }>(tx, counts)
  say(`report: ${rows.map(({ status, count }) => `${count} ${status}`).join(', ')}`)
})

// Every worker sets the same schedule, and only the first call changes anything. Because of the ttl, a report that is
// more than 12 hours late is skipped.
const nightly = {
  timer: 'nightly',
  cron: '30 2 * * *',
  timeZone: 'Europe/Berlin',
  ttl: '12h',
} as const
await client.producer().schedule(reports, {}, nightly)

process.send?.('ready')
