// Runs the programs of examples/shop on a real PostgreSQL, and plays its customers.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import { keyedRandom } from '@quorate/actors'
import { type Client, topic } from '@quorate/client'
import type { Pool } from 'pg'
import { disownProcess, ownProcess, waitUntil } from 'quorate/laboratory'
import { expect } from 'vitest'
import type { PostgresServer } from '../../src/process/postgres-server.ts'

export interface Order {
  readonly id: string
  readonly customer: string
  readonly product: string
  readonly quantity: number
  readonly status: string
}

/** What a customer has been told. */
export interface Purchase {
  readonly order: Order
  /** The status with which the order must end. */
  readonly status: string
  /** Whether the payment was confirmed so early that it must have cancelled the timer. */
  readonly isPaidEarly: boolean
}

export const payWithinMs = 3_000
const random = keyedRandom('customers')

/** The processes of the shop: two endpoints and two workers. */
export class Shop {
  /** Every line that a worker has printed. */
  readonly printed = new Set<string>()
  readonly problems: string[] = []
  readonly #environment: NodeJS.ProcessEnv
  readonly #running = new Map<string, ChildProcess>()
  readonly #addresses: string[] = []
  #log = ''
  #isStopped = false

  constructor(servers: readonly string[], postgres: PostgresServer, credentials?: string) {
    const { PGUSER, PGPASSWORD, PGHOST, PGPORT, PGDATABASE } = postgres.environment
    this.#environment = {
      ...process.env,
      ...postgres.environment,
      DATABASE_URL: `postgres://${PGUSER}:${PGPASSWORD}@${PGHOST}:${PGPORT}/${PGDATABASE}`,
      QUORATE_SERVER: servers.join(','),
      SHOP_CREDENTIALS: credentials,
      PAY_WITHIN: `${payWithinMs}ms`,
    }
  }

  /** Runs a program to its end, and demands that it succeeds. */
  async run(program: 'setup' | 'reconcile', ...words: string[]): Promise<void> {
    expect(await once(this.#fork(program, 0, words), 'close'), this.#log).toEqual([0, null])
  }

  async open(): Promise<void> {
    await this.run('setup')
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
      const address = this.#addresses[(endpoint + attempts++) % 2]
      if (address === undefined) return false
      const reply = await fetch(address + path, request)
      const order = (await reply.json()) as Order
      return ![409, 503].includes(reply.status) && { status: reply.status, order }
    }
    const options = { timeoutMs: 90_000, everyMs: 50, explain: () => this.#log }
    return waitUntil(`${path} answers ${customer}`, answered, options).then(({ status, order }) => {
      expect(status, JSON.stringify(order)).toBe(order.status === 'cancelled' ? 410 : 200)
      return order
    })
  }

  /** Kills all processes. Customers repeat their requests until the shop is open again. */
  async close(): Promise<void> {
    this.#addresses.length = 0
    await Promise.all([...this.#running.values()].map(kill))
  }

  /** Gives the programs that start from now on other addresses of the cluster. */
  moveTo(servers: readonly string[]): void {
    this.#environment['QUORATE_SERVER'] = servers.join(',')
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.close()
  }

  #fork(program: string, index: number, words: string[] = []): ChildProcess {
    if (this.#isStopped) throw new Error('the test has ended')
    const path = resolve(import.meta.dirname, `../../../examples/shop/${program}.ts`)
    const child = fork(path, words, { env: this.#environment, execArgv: [], silent: true })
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
export async function purchase(
  shop: Shop,
  number: number,
  onPlaced: () => void,
): Promise<Purchase> {
  const startMs = performance.now()
  const order = await orderTwice(shop, number).finally(onPlaced)
  if (number % 3 === 0) return { order, status: 'cancelled', isPaidEarly: false }
  const lateMs = payWithinMs - 800 + random.integer('payment', 1_000)
  if (number % 3 === 1) await setTimeout(lateMs)
  const { status } = await shop.post('/payments', order.customer, { id: order.id }, number)
  // The margin covers the error of the client's estimate of cluster time.
  return { order, status, isPaidEarly: performance.now() - startMs < payWithinMs / 2 }
}

export async function isHandled({ admin }: Client, group: string): Promise<boolean> {
  return (await admin.describeGroup(group)).every(({ lag }) => lag === 0)
}

/** Checks the groups in turn. List them along the path of a record, so that none can slip between two checks. */
export async function areHandled(client: Client, groups: readonly string[]): Promise<boolean> {
  for (const group of groups) if (!(await isHandled(client, group))) return false
  return true
}

export async function recordsById(client: Client, name: string): Promise<Map<string, Order[]>> {
  const stream = client.stream(topic<Order>(name), { from: 'earliest', until: 'end' })
  const values: Order[] = []
  for await (const { value } of stream) values.push(value)
  return Map.groupBy(values, ({ id }) => id)
}

/** Makes the database commit of this customer's order wait until the returned function is called. */
export async function blockCommit(pool: Pool, customer: number): Promise<() => void> {
  await pool.query(`
    create function wait_${customer}() returns trigger language plpgsql as
      'begin perform pg_advisory_xact_lock(${customer}); return null; end';
    create constraint trigger blocked_${customer} after insert on shop_orders initially deferred
      for each row when (new.customer = 'customer-${customer}') execute function wait_${customer}()`)
  const connection = await pool.connect()
  await connection.query(`select pg_advisory_lock(${customer})`)
  return () => connection.release(true)
}

/** Waits until `blockCommit` holds this customer's order, and returns the id of its process in PostgreSQL. */
export function untilBlocked(pool: Pool, customer: number): Promise<number> {
  const waiting = `select pid from pg_locks where locktype = 'advisory' and objid = ${customer} and not granted`
  const pid = async () => (await pool.query<{ pid: number }>(waiting)).rows[0]?.pid
  return waitUntil('the order waits for its commit', pid, { timeoutMs: 30_000 })
}
