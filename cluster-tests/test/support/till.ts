// A program that charges orders through `runOnce`, with each kind of store. The charges lie in the store's
// own database, so that they can be counted after any crash.
import { DatabaseSync } from 'node:sqlite'
import { postgresStore, redisStore, runOnce, type Store, sqliteStore } from '@quorate/client'

export interface Place {
  readonly kind: 'postgres' | 'sqlite' | 'redis' | 'ioredis'
  readonly address: string
  readonly leaseMs?: number
}

export interface Charge {
  readonly wait?: number
  /** Inside the work, before and after its write. */
  readonly before?: () => unknown
  readonly after?: () => unknown
}

export interface Till {
  /** Gives the receipt: a number that is another for each run, with Redis the token. */
  charge(order: string, how?: Charge): Promise<number>
  receipts(order: string): Promise<number[]>
  connections(): number
  close(): unknown
}

/** Gets each statement of the store and of the work before the database does. */
type Step = <Result>(statement: () => Result) => Result

export function openTill(place: Place, step: Step = (statement) => statement()): Promise<Till> {
  const open = { postgres, sqlite, redis, ioredis: redis }
  return open[place.kind](place, step)
}

const draw = () => Math.floor(Math.random() * 2 ** 31)

function charging<Tx>(store: Store<Tx>, write: (tx: Tx, order: string) => Promise<number>) {
  return (order: string, { wait = 10_000, before, after }: Charge = {}) =>
    runOnce(store, { operation: 'charge', caller: null, input: { order }, wait }, async (tx) => {
      await before?.()
      const receipt = await write(tx, order)
      await after?.()
      return receipt
    })
}

function stepping<Target extends object>(target: Target, step: Step, ...names: string[]): Target {
  for (const name of names) {
    const method = Reflect.get(target, name) as (...words: unknown[]) => unknown
    Reflect.set(target, name, (...words: unknown[]) => step(() => method.apply(target, words)))
  }
  return target
}

async function postgres({ address }: Place, step: Step): Promise<Till> {
  const { Pool } = await import('pg')
  const pool = new Pool({ connectionString: address, ssl: false }).on('error', () => {})
  pool.on('connect', (client) => stepping(client, step, 'query'))
  const select = 'select receipt from charges where name = $1'
  return {
    charge: charging(postgresStore(pool), async (tx, order) => {
      const receipt = draw()
      await tx.query('insert into charges values ($1, $2)', [order, receipt])
      return receipt
    }),
    receipts: async (order) => (await pool.query(select, [order])).rows.flatMap(Object.values),
    connections: () => pool.totalCount,
    close: () => pool.end(),
  }
}

async function sqlite({ address }: Place, step: Step): Promise<Till> {
  const database = new DatabaseSync(address, { timeout: 10_000 })
  database.exec(`pragma journal_mode = wal; pragma synchronous = off;
    create table if not exists charges (name, receipt)`)
  const store = sqliteStore({
    exec: (sql: string) => step(() => database.exec(sql)),
    prepare: (sql: string) => stepping(database.prepare(sql), step, 'get', 'run'),
  })
  const select = 'select receipt from charges where name = ?'
  return {
    charge: charging(store, async (tx, order) => {
      const receipt = draw()
      tx.prepare('insert into charges values (?, ?)').run(order, receipt)
      return receipt
    }),
    receipts: async (order) => database.prepare(select).all(order).flatMap(Object.values),
    connections: () => 1,
    close: () => database.close(),
  }
}

/** A client with the defaults of its library. */
export async function redisClient(kind: Place['kind'], url: string) {
  if (kind === 'redis') {
    const client = (await import('redis')).createClient({ url }).on('error', () => {})
    await client.connect()
    const send = (...words: string[]): Promise<unknown> => client.sendCommand(words)
    return { client, send, isReady: () => client.isReady, close: () => client.destroy() }
  }
  const client = new (await import('ioredis')).Redis(url).on('error', () => {})
  await client.ping()
  const send = (...words: string[]) => client.call(words[0]!, ...words.slice(1))
  return {
    client,
    send,
    isReady: () => client.status === 'ready',
    close: () => client.disconnect(),
  }
}

async function redis({ kind, address, leaseMs = 30_000 }: Place, step: Step): Promise<Till> {
  const { client, send, close } = await redisClient(kind, address)
  stepping(client, step, kind === 'redis' ? 'sendCommand' : 'call')
  return {
    charge: charging(redisStore(client, { lease: leaseMs }), async ({ token }, order) => {
      await send('rpush', order, String(token))
      return token
    }),
    receipts: async (order) => ((await send('lrange', order, '0', '-1')) as string[]).map(Number),
    connections: () => 1,
    close,
  }
}
