// Sends again what the database has committed and a restored cluster lacks. Run it after a restore and before the other
// programs, with the time that the restore has printed: `node reconcile.ts 2027-01-31T12:00:00Z`. It is safe to repeat.
import { say } from '../stage/story.ts'
import { connectToCluster } from './cluster.ts'
import { database, query } from './database.ts'
import { idempotencyKey, type Order, orders, payWithin, timeouts } from './topics.ts'

/** Covers the longest transaction, and the difference between the clocks of the shop and the cluster. */
const marginMs = 15 * 60_000
/** The store keeps its marks for 40 days, so it might not recognise an older event. */
const ageMsMax = 39 * 24 * 3_600_000

const pointMs = Date.parse(process.argv[2] ?? '')
if (!(pointMs <= Date.now() + marginMs))
  throw new Error('give the time of the restore point, such as 2027-01-31T12:00:00Z')

await using client = await connectToCluster()
await using producer = client.producer()

// 1. Find out how far back to look. A half message that the restore has left undecided may be older than the point.
const undecided = (await client.admin.listTransactions()).filter(
  ({ restored, topic }) => restored && [orders.name, timeouts.name].includes(topic),
)
const sinceMs = Math.min(pointMs, ...undecided.map((each) => each.startedTimestampMs)) - marginMs
if (sinceMs < Date.now() - ageMsMax)
  throw new Error(
    `events since ${new Date(sinceMs).toISOString()} are too old to send again safely`,
  )

// 2. Read which events the cluster has. This only saves duplicate mails, because the other handlers skip duplicates.
const present = new Set<string>()
const recent = client.stream(orders, { from: { time: new Date(sinceMs) }, until: 'end' })
for await (const { value } of recent) present.add(idempotencyKey(value))

// 3. Send the other events. The handlers may have seen them in the old cluster, which their idempotency keys reveal.
const history = `select id, customer, product, quantity, shop_history.status
  from shop_history join shop_orders on id = order_id where at_ms >= $1 order by at_ms`
const events = await query<Order>(database, history, [sinceMs])
const lost = events.filter((event) => !present.has(idempotencyKey(event)))
await Promise.all(lost.map((event) => producer.send(orders, event)))

// 4. Set the timers of open orders again. Customers get the whole time to pay, because the shop was closed.
const open = await query<Order>(database, `select id from shop_orders where status = 'placed'`)
await Promise.all(
  open.map(({ id }) => producer.send(timeouts, { id }, { delay: payWithin, timer: id })),
)

// 5. Roll back the undecided half messages. If the database has committed one, its records were just sent again.
const ids = new Set(undecided.map(({ id }) => id))
for (const id of ids) await client.admin.decideTransaction(id, 'rollback')

say(`events sent again: ${lost.length}, timers set: ${open.length}, rolled back: ${ids.size}`)
