// Follows docs/operating/second-site.md with examples/shop as the application. The shop loses its whole site under load,
// goes on at the standby, and returns. It keeps the same PostgreSQL, which is then some seconds ahead of the cluster.
import { existsSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { type Client, topic } from '@quorate/client'
import type { Pool } from 'pg'
import { waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { casesOfTier } from '../../../../scripts/testing/tier.ts'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { s3ServerKinds } from '../../../src/process/s3-server.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import {
  BucketSite,
  onEach,
  type Place,
  restoredTimeIn,
  secondSitePage,
  untilPrepared,
} from '../../support/bucket-site.ts'
import { needs } from '../../support/needs.ts'
import { Runbook } from '../../support/page-blocks.ts'
import { recordsOf } from '../../support/runbook-site.ts'
import {
  areHandled,
  blockCommit,
  type Order,
  type Purchase,
  purchase,
  Shop,
  untilBlocked,
} from '../../support/shop.ts'

const orders = topic<Order>('orders')
const priceCents: Record<string, number> = { tea: 450, coffee: 725 }
const patiently = { timeoutMs: 60_000, everyMs: 100 }
const addressesOf = ({ nodes }: Place): string[] => nodes.map(({ address }) => address)

/** Customers who order one after the other, and remember what they were told. */
class Customers {
  readonly purchases: Promise<Purchase>[] = []
  readonly #shop: Shop
  #placed = 0
  #isRunning = false
  #loop: Promise<unknown> | undefined

  constructor(shop: Shop) {
    this.#shop = shop
    onTestFinished(() => {
      this.#isRunning = false
    })
  }

  /** Starts the purchase of the customer with this number, and resolves when the order is placed. */
  order(number: number): Promise<void> {
    const placed = Promise.withResolvers<void>()
    const done = purchase(this.#shop, number, placed.resolve)
    // A failure is reported by `stop`.
    done.catch(() => {})
    this.purchases.push(done)
    return placed.promise
  }

  start(): void {
    this.#isRunning = true
    const customer = async (): Promise<void> => {
      while (this.#isRunning) {
        // The pause limits the load.
        await Promise.all([this.order(1000 + this.purchases.length), pause(250)])
        this.#placed += 1
      }
    }
    this.#loop = Promise.all([customer(), customer(), customer()])
  }

  async untilMore(count: number): Promise<void> {
    const target = this.#placed + count
    await waitUntil('more orders are placed', () => this.#placed >= target, patiently)
  }

  async stop(): Promise<Purchase[]> {
    this.#isRunning = false
    await this.#loop
    return Promise.all(this.purchases)
  }
}

interface Story {
  readonly site: BucketSite
  readonly shop: Shop
  readonly customers: Customers
  readonly pool: Pool
}

async function countOf(pool: Pool, rows: string): Promise<number> {
  return Number((await pool.query(`select count(*) from ${rows}`)).rows[0].count)
}

const committedEvents = (pool: Pool) => countOf(pool, 'shop_history')
const bookedEvents = (pool: Pool) =>
  countOf(pool, `quorate_once where key like 'quorate/mark/books/%/key/%'`)

/**
 * Destroys the first site while customers order. The database then has events after the last restore point, of which the
 * books have counted only some. The point also has two undecided orders, and the database has committed only one of them.
 */
async function loseSite({ site, shop, customers, pool }: Story): Promise<void> {
  const [commitFirst, unblockSecond] = [await blockCommit(pool, 3), await blockCommit(pool, 6)]
  customers.start()
  await customers.untilMore(15)
  const firstPlaced = customers.order(3)
  void customers.order(6)
  const [, secondPid] = await Promise.all([untilBlocked(pool, 3), untilBlocked(pool, 6)])
  await site.untilNewPoint('prod', site.first)
  site.first.backup.freeze('quorate-journal')
  commitFirst()
  await Promise.all([firstPlaced, customers.untilMore(6)])
  const committed = await committedEvents(pool)
  const isBooked = async () => (await bookedEvents(pool)) >= committed
  await waitUntil('the books have counted lost events', isBooked, patiently)
  const locker = await pool.connect()
  await locker.query('begin; lock shop_books, shop_stock in exclusive mode')
  await customers.untilMore(6)

  const { nodes, backup } = site.first
  await Promise.all([shop.close(), backup.burn(), ...nodes.map((machine) => machine.burn())])
  await pool.query('select pg_terminate_backend($1, 30000)', [secondPid])
  unblockSecond()
  locker.release(true)
}

/** Follows the step that turns the standby of a place into nodes. */
async function formatNodes(site: BucketSite, place: Place, plan: string, step: string) {
  for (const machine of place.nodes) site.desk.copyTo(machine, plan, 'plan.json')
  await onEach(place, step)
  await Promise.all(place.nodes.map((machine) => machine.untilReady()))
  // The prepared files have become the data directory.
  expect(place.nodes.filter(({ data }) => existsSync(`${data}.standby/data`))).toEqual([])
}

async function resumeBackup({ desk }: BucketSite, { backup }: Place, step: string): Promise<void> {
  desk.copyTo(backup, 'backup.json', '/etc/quorate/backup.json')
  await backup.paste(step)
}

async function takeOver({ site, shop, pool }: Story): Promise<Client> {
  const { desk, first, second } = site
  const runbook = new Runbook(secondSitePage, 'Take over at the standby')
  await first.backup.paste(runbook.next('disable --now quorate-journal'))
  await onEach(first, runbook.next('disable --now quorate\n'))
  const time = restoredTimeIn((await desk.paste(runbook.next('--new-plan'))).stderr)
  await formatNodes(site, second, 'takeover/plan.json', runbook.next('--node n1'))
  await desk.paste(runbook.next('cert trust'))
  expect((await desk.paste(runbook.next('doctor'))).stdout).toMatch(/half messages?.* backup/)

  const client = await site.connect(second.nodes)
  const restoredEvents = (await recordsOf(client, orders)).length
  expect(restoredEvents).toBeGreaterThan(0)
  expect(await bookedEvents(pool)).toBeGreaterThan(restoredEvents)
  expect(await committedEvents(pool)).toBeGreaterThan(await bookedEvents(pool))
  const undecided = (await client.admin.listTransactions()).filter(({ restored }) => restored)
  expect(new Set(undecided.map(({ id }) => id)).size).toBeGreaterThanOrEqual(2)

  shop.moveTo(addressesOf(second))
  await shop.run('reconcile', time)
  await shop.run('reconcile', time)
  expect([...shop.printed].filter((line) => line.startsWith('events sent again'))).toEqual([
    expect.not.stringContaining('again: 0'),
    expect.stringMatching(/again: 0, .* rolled back: 0$/),
  ])
  await shop.open()
  await resumeBackup(site, second, runbook.last('prod-2'))
  return client
}

async function positionsOf(client: Client): Promise<string[]> {
  const positions: string[] = []
  for await (const { partition, offset, value } of client.stream(orders, { until: 'end' }))
    positions.push(`${partition}/${offset} ${value.id} ${value.status}`)
  return positions.sort()
}

/** The shop does not reconcile here, so its books balance only if the switch has lost nothing. */
async function goBack({ site, shop, customers }: Story, oldClient: Client): Promise<Client> {
  const { desk, first, second } = site
  const runbook = new Runbook(secondSitePage, 'Go back to the first site')
  const [follow, showLog] = [runbook.next('quorate-standby'), runbook.next('journalctl')]
  customers.start()
  site.prepareMachines(first)
  await onEach(first, follow)
  await untilPrepared(first, showLog, site.clusterIdIn('takeover/plan.json'))
  await customers.untilMore(6)
  await customers.stop()
  // These customers never pay, so their timers must move to the first site.
  await Promise.all([9, 12, 15].map((number) => customers.order(number)))
  const list = runbook.next('txn ls')
  const isDecided = async () => (await desk.paste(list, '-o json')).stdout.trim() === '[]'
  await waitUntil('no transaction is undecided', isDecided, patiently)
  await shop.close()
  await waitUntil('the workers have left none either', isDecided, patiently)
  const before = await positionsOf(oldClient)
  await oldClient.close()

  const log = (await second.backup.paste(runbook.next('disable --now quorate-journal'))).stdout
  const time = restoredTimeIn((await desk.paste(runbook.next('--new-plan'))).stderr)
  expect(log).toContain(`the last restore point is ${time}`)
  await onEach(second, runbook.next('disable --now quorate\n'))
  await formatNodes(site, first, 'return/plan.json', runbook.next('--node n1'))
  await desk.paste(runbook.next('cert trust'))
  const client = await site.connect(first.nodes)
  expect(await positionsOf(client)).toEqual(expect.arrayContaining(before))
  shop.moveTo(addressesOf(first))
  await shop.open()
  customers.start()
  await resumeBackup(site, first, runbook.last('prod-3'))
  await site.untilNewPoint('prod-3', first)
  await onEach(second, follow.replace('prod-2', 'prod-3'))
  await untilPrepared(second, showLog, site.clusterIdIn('return/plan.json'))
  return client
}

/** What the shop must end with. It follows only from what the customers were told. */
function expectedBooks(purchases: readonly Purchase[]) {
  const paid = purchases.filter(({ status }) => status === 'paid').map(({ order }) => order)
  const sum = (amount: (order: Order) => number) => paid.reduce((all, one) => all + amount(one), 0)
  const left = (name: string) => 1000 - sum((one) => (one.product === name ? one.quantity : 0))
  const events = purchases.flatMap(({ order, status }) => [order, { ...order, status }])
  return {
    isIdle: true,
    deadLetters: [],
    orders: purchases.map(({ order, status }) => ({ ...order, status })).sort(byId),
    events: distinct(events.map((event) => JSON.stringify(event))),
    stock: { tea: left('tea'), coffee: left('coffee') },
    books: { owed: 0, paid: sum(({ product, quantity }) => quantity * priceCents[product]!) },
    mails: distinct(
      events.map((one) => `mail to ${one.customer}: your order of ${one.product} is ${one.status}`),
    ),
  }
}

const distinct = (texts: readonly string[]): string[] => [...new Set(texts)].sort()
const byId = (left: Order, right: Order): number => (left.id < right.id ? -1 : 1)

async function actualBooks({ shop, pool }: Story, client: Client) {
  const { admin } = client
  const events = await recordsOf(client, orders)
  const pending = [await admin.listTransactions(), await admin.listDelayed('payment-timeouts')]
  const groups = ['cancel', 'stock', 'books', 'mail']
  const books = 'select owed_cents::int as owed, paid_cents::int as paid from shop_books'
  return {
    isIdle: pending.flat().length === 0 && (await areHandled(client, groups)),
    deadLetters: (await Promise.all(groups.map((name) => admin.listDeadLetters(name)))).flat(),
    orders: (await pool.query<Order>('table shop_orders')).rows.sort(byId),
    events: distinct(events.map((event) => JSON.stringify(event))),
    stock: Object.fromEntries(
      (await pool.query({ text: 'table shop_stock', rowMode: 'array' })).rows,
    ),
    books: (await pool.query(books)).rows[0],
    mails: distinct([...shop.printed].filter((line) => line.startsWith('mail to '))),
  }
}

async function expectBalanced(story: Story, client: Client): Promise<void> {
  await story.customers.untilMore(6)
  const expected = expectedBooks(await story.customers.stop())
  expect(expected.books.paid).toBeGreaterThan(0)
  await expect
    .poll(() => actualBooks(story, client), { timeout: 60_000, interval: 500 })
    .toEqual(expected)
  expect(story.shop.problems).toEqual([])
}

const untilTakeover = { kind: 'rclone', ending: 'stays there' } as const
const cases = [untilTakeover, ...s3ServerKinds.map((kind) => ({ kind, ending: 'returns' }))]

test.for(casesOfTier(cases, (each) => each === untilTakeover))(
  'with $kind, the books of the shop balance when it loses its site under load, goes on at the standby and $ending',
  { ...needs('postgres', 's3-servers'), timeout: 400_000 },
  async ({ kind, ending }) => {
    const postgres = stoppedAfterwards(await PostgresServer.start())
    const site = await BucketSite.open(kind)
    const credentials = site.desk.path('ada.json')
    const shop = stoppedAfterwards(new Shop(addressesOf(site.first), postgres, credentials))
    const story = { site, shop, customers: new Customers(shop), pool: postgres.pool() }
    await shop.open()
    await site.untilNewPoint('prod', site.first)
    await site.setUpStandby()

    await loseSite(story)
    const client = await takeOver(story)
    await expectBalanced(story, client)
    if (ending === 'returns') await expectBalanced(story, await goBack(story, client))
  },
)
