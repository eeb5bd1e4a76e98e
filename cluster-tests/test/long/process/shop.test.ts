// Runs examples/shop on a real PostgreSQL while its endpoints, its workers and the nodes are killed, and across a
// restore of its cluster. The variable SHOP_ORDERS sets the number of orders in the first test.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { keyedRandom } from '@quorate/actors'
import { type Client, postgresStore, topic } from '@quorate/client'
import type { Pool } from 'pg'
import { type LocalCluster, quorate, waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { plannedCluster, stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'
import {
  areHandled,
  blockCommit,
  isHandled,
  type Order,
  type Purchase,
  purchase,
  recordsById,
  Shop,
  untilBlocked,
} from '../../support/shop.ts'

const orderCount = Number(process.env['SHOP_ORDERS'] ?? 300)
const ordersPerKill = 50
const random = keyedRandom('shop')
const patiently = { timeoutMs: 90_000, everyMs: 250 }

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
  return areHandled(client, ['stock', 'books', 'mail'])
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
  const shop = stoppedAfterwards(new Shop(cluster.servers, postgres))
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

/** Backs the cluster up while customers order, and returns their purchases. The first one commits after the backup. */
async function backUpUnderLoad(
  shop: Shop,
  cluster: LocalCluster,
  pool: Pool,
  backup: string,
): Promise<Purchase[]> {
  const unblock = await blockCommit(pool, 3)
  const purchases = [purchase(shop, 3, () => {})]
  await untilBlocked(pool, 3)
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
  const isDone = () => areHandled(client, ['report', 'audit'])
  await waitUntil('the reports are written', isDone, patiently)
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
    return areHandled(client, ['cancel', 'stock', 'books'])
  }
  await waitUntil('the restored shop has caught up', hasCaughtUp, patiently)
}

/** Handles the events without an idempotency key, unlike the shop, so that only the store can recognise them. */
async function audit(client: Client, pool: Pool): Promise<void> {
  await client.consume(topic('orders'), { group: 'audit', store: postgresStore(pool) }, () => {})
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
      ['shop_orders', 'shop_stock', 'shop_books'].map(
        async (name) => (await pool.query(`table ${name} order by 1`)).rows,
      ),
    )

  const lostShop = stoppedAfterwards(new Shop(cluster.servers, postgres))
  await lostShop.open()
  const lostClient = await cluster.connect()
  await audit(lostClient, pool)
  await lostClient.producer().schedule(topic('reports'), {}, { timer: 'frequent', every: '1s' })
  const purchases = await backUpUnderLoad(lostShop, cluster, pool, backup)
  await waitUntil('the shop is idle', () => isIdle(lostClient, purchases.length), patiently)
  const lost = await historyOf(lostClient)
  const before = await tables()
  await Promise.all([lostShop.stop(), lostClient.close()])

  await restore(cluster, backup)
  const shop = stoppedAfterwards(new Shop(cluster.servers, postgres))
  await shop.open()
  const client = await cluster.connect()
  await audit(client, pool)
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
  // The other handlers leave no trace of a repetition in the tables, but each of their commits writes one mark.
  const marks = 'select from quorate_once where key ~ $1'
  for (const [group, kind] of [
    ['audit', 'events'],
    ['cancel', 'timers'],
    ['report', 'ticks'],
  ] as const) {
    const { rowCount } = await pool.query(marks, [`^quorate/mark/${group}/[^/]+/\\d+/`])
    expect(rowCount, group).toBe(new Set([...lost[kind].keys(), ...restored[kind].keys()]).size)
  }
  expect([...lostShop.problems, ...shop.problems]).toEqual([])
})
