// The shop's HTTP endpoint, with POST /orders and POST /payments. Any number of these processes can run,
// and a caller can safely repeat any request.
import { randomUUID } from 'node:crypto'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { cancelTimer, QuorateError } from '@quorate/client'
import { z } from 'zod'
import { connectToCluster } from './cluster.ts'
import { addToHistory, query, store } from './database.ts'
import { type Order, orders, payWithin, timeouts } from './topics.ts'

const cart = z.object({ product: z.enum(['tea', 'coffee']), quantity: z.int().min(1).max(100) })
const payment = z.object({ id: z.uuid() })

const client = await connectToCluster()
const producer = client.producer({ store })

/** Commits the row, the event and the timer together. A repeated call only returns the first order. */
function place(customer: string, key: string, input: z.infer<typeof cart>): Promise<Order> {
  const call = { operation: 'order', caller: customer, key, input }
  return producer.runOnce(call, async (send, tx) => {
    const order: Order = { id: randomUUID(), customer, ...input, status: 'placed' }
    const insert = `insert into shop_orders values ($1, $2, $3, $4, 'placed')`
    await query(tx, insert, [order.id, customer, input.product, input.quantity])
    await addToHistory(tx, order)
    send(orders, order)
    send(timeouts, { id: order.id }, { delay: payWithin, timer: order.id })
    return order
  })
}

/** Returns the order, which is either paid or was cancelled earlier, or undefined if it does not exist. */
function pay(customer: string, id: string): Promise<Order | undefined> {
  return producer.transaction(async (send, tx) => {
    // The condition on the status makes this safe to repeat, and decides a race with the timeout.
    const update = `update shop_orders set status = 'paid'
      where id = $1 and customer = $2 and status = 'placed' returning *`
    const [paid] = await query<Order>(tx, update, [id, customer])
    if (paid) {
      await addToHistory(tx, paid)
      send(orders, paid)
    }
    const select = 'select * from shop_orders where id = $1 and customer = $2'
    const order = paid ?? (await query<Order>(tx, select, [id, customer]))[0]
    // A repeated call cancels too, because the commit of a process that has died reaches the cluster only seconds later.
    if (order) cancelTimer(send, timeouts, { timer: id })
    return order
  })
}

async function route(request: IncomingMessage): Promise<[status: number, body: object]> {
  const header = (name: string) =>
    z.string(`${name} is missing`).min(1).parse(request.headers[name])
  // A real shop takes the customer from the login.
  const customer = header('customer')
  if (request.method === 'POST' && request.url === '/orders') {
    return [200, await place(customer, header('idempotency-key'), cart.parse(await json(request)))]
  }
  if (request.method === 'POST' && request.url === '/payments') {
    const order = await pay(customer, payment.parse(await json(request)).id)
    if (order) return [order.status === 'paid' ? 200 : 410, order]
  }
  return [404, { error: 'not found' }]
}

function refusal(error: unknown): [status: number, body: object] {
  if (error instanceof z.ZodError) return [400, { error: z.prettifyError(error) }]
  if (error instanceof SyntaxError) return [400, { error: error.message }]
  const code = error instanceof QuorateError ? error.code : undefined
  if (code === 'QUORATE_IDEMPOTENCY_MISMATCH')
    return [422, { error: 'this idempotency key was used for a different order' }]
  if (code === 'QUORATE_IN_PROGRESS')
    return [409, { error: 'this order is still in progress; try again later' }]
  console.error(error)
  return [503, { error: 'please repeat the request' }]
}

const server = createServer(async (request, response) => {
  const [status, body] = await route(request).catch(refusal)
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}).listen(0, '127.0.0.1', () => {
  process.send?.(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
})
