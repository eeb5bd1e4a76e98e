// Runs examples/shop on a real PostgreSQL while its endpoints, its workers and the nodes are killed. The
// variable SHOP_ORDERS sets the number of orders.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import { keyedRandom } from '@quorate/actors'
import { type Client, topic } from '@quorate/client'
import { disownProcess, type LocalCluster, ownProcess, waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { plannedCluster, stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

interface Order {
  readonly id: string
  readonly customer: string
  readonly product: string
  readonly quantity: number
  readonly status: string
}

/** What a customer has been told. */
interface Purchase {
  readonly order: Order
  /** The status with which the order must end. */
  readonly status: string
  /** Whether the payment was confirmed so early that it must have cancelled the timer. */
  readonly isPaidEarly: boolean
}

const orderCount = Number(process.env['SHOP_ORDERS'] ?? 300)
const ordersPerKill = 50
const payWithinMs = 3_000
const random = keyedRandom('shop')

/** The processes of the shop: two endpoints and two workers. */
class Shop {
  /** Every line that a worker has printed. */
  readonly printed = new Set<string>()
  readonly problems: string[] = []
  readonly #environment: NodeJS.ProcessEnv
  readonly #running = new Map<string, ChildProcess>()
  readonly #addresses: string[] = []
  #log = ''
  #isStopped = false

  constructor(cluster: LocalCluster, postgres: PostgresServer) {
    const { PGUSER, PGPASSWORD, PGHOST, PGPORT, PGDATABASE } = postgres.environment
    this.#environment = {
      ...process.env,
      ...postgres.environment,
      DATABASE_URL: `postgres://${PGUSER}:${PGPASSWORD}@${PGHOST}:${PGPORT}/${PGDATABASE}`,
      QUORATE_SERVER: cluster.servers.join(','),
      PAY_WITHIN: `${payWithinMs}ms`,
    }
  }

  async open(): Promise<void> {
    expect(await once(this.#fork('setup', 0), 'close'), this.#log).toEqual([0, null])
    await Promise.all(
      [0, 1].flatMap((index) => [this.restart('endpoint', index), this.restart('workers', index)]),
    )
  }

  /** Kills the process if it is running, starts a new one, and waits until that is ready. */
  async restart(program: 'endpoint' | 'workers', index: number): Promise<void> {
    await kill(this.#running.get(`${program} ${index}`))
    const child = this.#fork(program, index)
    const ended = once(child, 'close').then(() => {
      if (!child.killed) this.problems.push(`${program} ended by itself: ${this.#log}`)
      return []
    })
    const [said] = await Promise.race([once(child, 'message'), ended])
    expect(said, this.#log).toBeDefined()
    if (program === 'endpoint') this.#addresses[index] = said
  }

  /** Repeats a request, at alternating endpoints, until it gets a final answer. */
  post(path: string, customer: string, body: object, endpoint: number): Promise<Order> {
    const headers = { customer, 'idempotency-key': 'first-order' }
    const request = { method: 'POST', headers, body: JSON.stringify(body) }
    let attempts = 0
    const answered = async () => {
      if (this.#isStopped) return { status: 0, order: {} as Order }
      const reply = await fetch(this.#addresses[(endpoint + attempts++) % 2] + path, request)
      const order = (await reply.json()) as Order
      return ![409, 503].includes(reply.status) && { status: reply.status, order }
    }
    const options = { timeoutMs: 90_000, everyMs: 50, explain: () => this.#log }
    return waitUntil(`${path} answers ${customer}`, answered, options).then(({ status, order }) => {
      expect(status, JSON.stringify(order)).toBe(order.status === 'cancelled' ? 410 : 200)
      return order
    })
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all([...this.#running.values()].map(kill))
  }

  #fork(program: string, index: number): ChildProcess {
    if (this.#isStopped) throw new Error('the test has ended')
    const path = resolve(import.meta.dirname, `../../../../examples/shop/${program}.ts`)
    const child = fork(path, { env: this.#environment, execArgv: [], silent: true })
    this.#running.set(`${program} ${index}`, child)
    ownProcess(child.pid!)
    child.once('exit', () => disownProcess(child.pid!))
    createInterface(child.stdout!).on('line', (line) => this.printed.add(line.trim()))
    child.stderr!.on('data', (text) => {
      this.#log = `${this.#log}${text}`.slice(-4_000)
    })
    return child
  }
}

async function kill(child: ChildProcess | undefined): Promise<void> {
  if (child?.kill('SIGKILL')) await once(child, 'exit')
}

/** Posts an order twice. Even numbers are posted at once to both endpoints, and odd ones in sequence. */
async function orderTwice(shop: Shop, number: number): Promise<Order> {
  const cart = { product: number % 5 < 2 ? 'tea' : 'coffee', quantity: 1 + (number % 7) }
  const post = (endpoint: number) => shop.post('/orders', `customer-${number}`, cart, endpoint)
  const [first, second] =
    number % 2 === 0 ? await Promise.all([post(0), post(1)]) : [await post(0), await post(1)]
  expect(first).toMatchObject({ customer: `customer-${number}`, ...cart })
  expect(second).toEqual(first)
  return first
}

/** A third of the customers pay at once, a third at about the deadline, and a third never. */
async function purchase(shop: Shop, number: number, onPlaced: () => void): Promise<Purchase> {
  const startMs = performance.now()
  const order = await orderTwice(shop, number).finally(onPlaced)
  if (number % 3 === 0) return { order, status: 'cancelled', isPaidEarly: false }
  const lateMs = payWithinMs - 800 + random.integer('payment', 1_000)
  if (number % 3 === 1) await setTimeout(lateMs)
  const { status } = await shop.post('/payments', order.customer, { id: order.id }, number)
  // The margin covers the error of the client's estimate of cluster time.
  return { order, status, isPaidEarly: performance.now() - startMs < payWithinMs / 2 }
}

/** Takes the orders in rounds. In each round, one process is killed while orders are in flight. */
async function takeOrders(shop: Shop, cluster: LocalCluster): Promise<Purchase[]> {
  const victims = [
    () => shop.restart('endpoint', random.integer('endpoint', 2)),
    async () => {
      const node = cluster.nodes[random.integer('node', cluster.nodes.length)]!
      await node.kill()
      await cluster.restart(node.id)
    },
    () => shop.restart('workers', random.integer('workers', 2)),
  ]
  const purchases: Promise<Purchase>[] = []
  for (let round = 0; purchases.length < orderCount; round += 1) {
    const end = Math.min(purchases.length + ordersPerKill, orderCount)
    const killAt = Math.min(purchases.length + 10 + random.integer('kill', 30), end)
    let restarted: Promise<void> | undefined
    const customers = async (): Promise<void> => {
      while (purchases.length < end) {
        const placed = Promise.withResolvers<void>()
        const done = purchase(shop, purchases.length, placed.resolve)
        // A failure is reported below, where the promise is awaited.
        done.catch(() => {})
        if (purchases.push(done) === killAt) restarted = victims[round % victims.length]!()
        await placed.promise
      }
    }
    await Promise.all(Array.from({ length: 8 }, customers))
    await restarted
  }
  return Promise.all(purchases)
}

/** Whether no timer is pending, both events of each order are readable, and every group has handled everything. */
async function isIdle({ admin }: Client): Promise<boolean> {
  // The checks follow the path of a record, so that none can slip between two of them.
  const isDecided = async () => (await admin.listTransactions()).length === 0
  const isHandled = async (group: string) =>
    (await admin.describeGroup(group)).every(({ lag }) => lag === 0)
  if (!(await isDecided()) || (await admin.listDelayed('payment-timeouts')).length > 0) return false
  if (!(await isHandled('cancel')) || !(await isDecided())) return false
  // A committed transaction is no longer listed, but the lag counts its records only once they are released.
  const ends = await admin.offsets('orders', { at: 'latest' })
  if (ends.reduce((sum, { offset }) => sum + offset, 0) < 2 * orderCount) return false
  return (await isHandled('stock')) && (await isHandled('mail'))
}

async function recordsById(client: Client, name: string): Promise<Map<string, Order[]>> {
  const stream = client.stream(topic<Order>(name), { from: 'earliest', until: 'end' })
  const values: Order[] = []
  for await (const { value } of stream) values.push(value)
  return Map.groupBy(values, ({ id }) => id)
}

// Guarantees 53 and 71.
test('while processes are killed, each order has one row and one event, and is paid or cancelled once', {
  ...needs('postgres'),
  timeout: 180_000 + orderCount * 300,
}, async () => {
  expect(
    Number.isInteger(orderCount) && orderCount >= 150,
    'SHOP_ORDERS must be a whole number of at least 150',
  ).toBe(true)
  const postgres = stoppedAfterwards(await PostgresServer.start())
  const cluster = await plannedCluster()
  const shop = stoppedAfterwards(new Shop(cluster, postgres))
  await shop.open()
  const purchases = await takeOrders(shop, cluster)
  const client = await cluster.connect()
  await cluster.waitUntil('the shop is idle', () => isIdle(client), {
    timeoutMs: 90_000,
    everyMs: 250,
  })

  const pool = postgres.pool()
  const { rows } = await pool.query<Order>('table shop_orders')
  const rowsById = new Map(rows.map((row) => [row.id, row]))
  const events = await recordsById(client, 'orders')
  const timeouts = await recordsById(client, 'payment-timeouts')
  expect([rows.length, events.size, shop.problems]).toEqual([orderCount, orderCount, []])
  expect([...timeouts.keys()].filter((id) => !rowsById.has(id))).toEqual([])
  const stock: Record<string, number> = { tea: 1000, coffee: 1000 }
  for (const { order, status, isPaidEarly } of purchases) {
    const { id, customer, product, quantity } = order
    expect(rowsById.get(id)).toEqual({ ...order, status })
    // The event and the timer are released in different partitions, so a cancellation may be stored first.
    const stored = events.get(id) ?? []
    const isOvertaken = stored[0]?.status === 'cancelled'
    expect(isOvertaken ? stored.toReversed() : stored).toEqual([order, { ...order, status }])
    const firings = isPaidEarly ? [0] : status === 'cancelled' ? [1] : [0, 1]
    expect(firings, `timeouts of ${customer}`).toContain(timeouts.get(id)?.length ?? 0)
    if (status === 'paid') stock[product]! -= quantity
  }
  const stocked = await pool.query({ text: 'table shop_stock', rowMode: 'array' })
  expect(Object.fromEntries(stocked.rows)).toEqual(stock)
  const mails = [...events.values()]
    .flat()
    .map(
      ({ customer, product, status }) =>
        `mail to ${customer}: your order of ${product} is ${status}`,
    )
  await expect.poll(() => mails.filter((mail) => !shop.printed.has(mail))).toEqual([])
  expect(await client.admin.listDelayed('reports')).toMatchObject([{ timer: 'nightly' }])

  const count = (holds: (each: Purchase) => boolean) => purchases.filter(holds).length
  const paid = count(({ status }) => status === 'paid')
  const early = count(({ isPaidEarly }) => isPaidEarly)
  expect(early).toBeGreaterThan(0)
  const kills = Math.ceil(orderCount / ordersPerKill)
  console.log(
    `${orderCount} orders, ${kills} kills: ${paid} paid (${early} early), ${orderCount - paid} cancelled`,
  )
})
