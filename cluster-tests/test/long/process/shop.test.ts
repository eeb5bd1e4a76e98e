// Runs examples/shop on a real PostgreSQL while its endpoints, its workers and the nodes are killed, and across a
// restore of its cluster. The variable SHOP_ORDERS sets the number of orders in the first test.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import { keyedRandom } from '@quorate/actors'
import { type Client, topic } from '@quorate/client'
import type { Pool } from 'pg'
import {
  disownProcess,
  type LocalCluster,
  ownProcess,
  quorate,
  waitUntil,
} from 'quorate/laboratory'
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
const patiently = { timeoutMs: 90_000, everyMs: 250 }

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
async function isIdle(client: Client, orders: number): Promise<boolean> {
  const { admin } = client
  // The checks follow the path of a record, so that none can slip between two of them.
  const isDecided = async () => (await admin.listTransactions()).length === 0
  if (!(await isDecided()) || (await admin.listDelayed('payment-timeouts')).length > 0) return false
  if (!(await isHandled(client, 'cancel')) || !(await isDecided())) return false
  // A committed transaction is no longer listed, but the lag counts its records only once they are released.
  const ends = await admin.offsets('orders', { at: 'latest' })
  if (ends.reduce((sum, { offset }) => sum + offset, 0) < 2 * orders) return false
  return (await isHandled(client, 'stock')) && (await isHandled(client, 'mail'))
}

async function isHandled({ admin }: Client, group: string): Promise<boolean> {
  return (await admin.describeGroup(group)).every(({ lag }) => lag === 0)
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
  await cluster.waitUntil('the shop is idle', () => isIdle(client, orderCount), patiently)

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

async function run(...words: string[]): Promise<void> {
  const { exitCode, stderr } = await quorate(words, { timeoutMs: 60_000 })
  expect(exitCode, stderr).toBe(0)
}

/** Replaces the cluster with three nodes that are restored from the backup, at the same addresses. */
async function restore(cluster: LocalCluster, backup: string): Promise<void> {
  const plan = join(cluster.folder, 'restored.json')
  const format = ['server', 'format', '--backup', backup]
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  await run(
    ...format,
    '--new-plan',
    plan,
    '--nodes',
    cluster.nodes.map(({ address }) => address).join(','),
  )
  for (const { id, data } of cluster.nodes) {
    rmSync(data, { recursive: true })
    await run(...format, '--plan', plan, '--node', id, '--data', data)
  }
  await Promise.all(cluster.nodes.map(({ id }) => cluster.restart(id)))
}

/** Makes the database commit of this customer's order wait until the returned function is called. */
async function blockCommit(pool: Pool, customer: string): Promise<() => void> {
  await pool.query(`
    create function wait_for_lock() returns trigger language plpgsql as
      'begin perform pg_advisory_xact_lock(1); return null; end';
    create constraint trigger blocked after insert on shop_orders initially deferred
      for each row when (new.customer = '${customer}') execute function wait_for_lock()`)
  const connection = await pool.connect()
  await connection.query('select pg_advisory_lock(1)')
  return () => connection.release(true)
}

/** Backs the cluster up while customers order, and returns their purchases. The first one commits after the backup. */
async function backUpUnderLoad(
  shop: Shop,
  cluster: LocalCluster,
  pool: Pool,
  backup: string,
): Promise<Purchase[]> {
  const unblock = await blockCommit(pool, 'customer-3')
  const purchases = [purchase(shop, 3, () => {})]
  const waiting = `select from pg_locks where locktype = 'advisory' and objid = 1 and not granted`
  await waitUntil(
    'the first order waits for its commit',
    async () => (await pool.query(waiting)).rowCount === 1,
  )
  let end = Number.POSITIVE_INFINITY
  const customers = async (): Promise<void> => {
    while (purchases.length < end) {
      const placed = Promise.withResolvers<void>()
      const done = purchase(shop, 3 + purchases.length, placed.resolve)
      // A failure is reported below, where the promise is awaited.
      done.catch(() => {})
      purchases.push(done)
      await Promise.all([placed.promise, setTimeout(100)])
    }
  }
  const load = Promise.all(Array.from({ length: 4 }, customers))
  try {
    await waitUntil('20 orders are placed', () => purchases.length > 20, { timeoutMs: 30_000 })
    await run('backup', 'create', backup, '--server', cluster.nodes[0]!.address)
  } finally {
    unblock()
    end = purchases.length + 20
  }
  await load
  return Promise.all(purchases)
}

/** Maps each record of a topic, by a name that it has in both clusters, to its partition and offset. */
async function positionsIn(client: Client, name: string): Promise<Map<string, string>> {
  const positions = new Map<string, string>()
  const stream = client.stream(topic<Order>(name), { from: 'earliest', until: 'end' })
  for await (const { value, timestamp, partition, offset } of stream) {
    const own =
      { orders: `${value.id} ${value.status}`, reports: timestamp.toISOString() }[name] ?? value.id
    expect(positions.has(own), `${name} has ${own} twice`).toBe(false)
    positions.set(own, `${partition}/${offset}`)
  }
  return positions
}

/** Ends the frequent reports, waits until they are handled, and returns the records of the shop's topics. */
async function historyOf(client: Client) {
  await client.producer().cancel(topic('reports'), { timer: 'frequent' })
  await waitUntil('the reports are written', () => isHandled(client, 'report'), patiently)
  return {
    events: await positionsIn(client, 'orders'),
    timers: await positionsIn(client, 'payment-timeouts'),
    ticks: await positionsIn(client, 'reports'),
  }
}

/** Commits the half messages that the restore has left undecided, and waits until the shop has handled everything. */
async function catchUp(client: Client, purchases: readonly Purchase[]): Promise<void> {
  const { admin } = client
  const cancelled = purchases.filter(({ status }) => status === 'cancelled')
  const hasCaughtUp = async (): Promise<boolean> => {
    const open = await admin.listTransactions()
    // No process was killed, so the database has committed all of them.
    for (const { id, restored } of open) if (restored) await admin.decideTransaction(id, 'commit')
    if (open.length > 0 || (await admin.listDelayed('payment-timeouts')).length > 0) return false
    const [events, timers] = [
      await recordsById(client, 'orders'),
      await recordsById(client, 'payment-timeouts'),
    ]
    const known = cancelled.filter(
      ({ order }, at) => at === 0 || events.has(order.id) || timers.has(order.id),
    )
    if (known.some(({ order }) => (events.get(order.id)?.length ?? 0) < 2)) return false
    return (await isHandled(client, 'cancel')) && (await isHandled(client, 'stock'))
  }
  await waitUntil('the restored shop has caught up', hasCaughtUp, patiently)
}

// Guarantee 74.
test('after a restore against the same database, no timer, tick or transaction of the backup is applied twice', {
  ...needs('postgres'),
  timeout: 240_000,
}, async () => {
  const postgres = stoppedAfterwards(await PostgresServer.start())
  const pool = postgres.pool()
  const cluster = await plannedCluster()
  const backup = join(cluster.folder, 'backup')
  const tables = () =>
    Promise.all(
      ['shop_orders', 'shop_stock'].map(
        async (name) => (await pool.query(`table ${name} order by 1`)).rows,
      ),
    )

  const lostShop = stoppedAfterwards(new Shop(cluster, postgres))
  await lostShop.open()
  const lostClient = await cluster.connect()
  await lostClient.producer().schedule(topic('reports'), {}, { timer: 'frequent', every: '1s' })
  const purchases = await backUpUnderLoad(lostShop, cluster, pool, backup)
  await waitUntil('the shop is idle', () => isIdle(lostClient, purchases.length), patiently)
  const lost = await historyOf(lostClient)
  const before = await tables()
  await Promise.all([lostShop.stop(), lostClient.close()])

  await restore(cluster, backup)
  const shop = stoppedAfterwards(new Shop(cluster, postgres))
  await shop.open()
  const client = await cluster.connect()
  await catchUp(client, purchases)
  const restored = await historyOf(client)

  // Both clusters have released records of each kind, at different offsets.
  const moved = (kind: keyof typeof lost): string[] =>
    [...restored[kind]]
      .filter(([name, at]) => (lost[kind].get(name) ?? at) !== at)
      .map(([name]) => name)
  const { id } = purchases[0]!.order
  expect(moved('events')).toEqual(expect.arrayContaining([`${id} placed`, `${id} cancelled`]))
  expect(moved('timers')).toContain(id)
  expect(Math.min(moved('timers').length, moved('ticks').length)).toBeGreaterThan(1)

  expect(await tables()).toEqual(before)
  // The other two handlers leave no trace of a repetition in the tables, but each of their commits writes one mark.
  const marks = 'select from quorate_once where key ~ $1'
  for (const [group, kind] of [
    ['stock', 'events'],
    ['cancel', 'timers'],
    ['report', 'ticks'],
  ] as const) {
    const { rowCount } = await pool.query(marks, [`^quorate/mark/${group}/[^/]+/\\d+/`])
    expect(rowCount, group).toBe(new Set([...lost[kind].keys(), ...restored[kind].keys()]).size)
  }
  expect([...lostShop.problems, ...shop.problems]).toEqual([])
})
