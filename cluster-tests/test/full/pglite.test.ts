// PostgreSQL handlers on the simulated cluster. PGlite starts slowly, so these tests share the database of the manual's
// code, whose own tests run here too.
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { postgresStore, runOnce, topic } from '@quorate/client'
import { drizzle } from 'drizzle-orm/node-postgres'
import { pgTable, text } from 'drizzle-orm/pg-core'
import pg from 'pg'
import {
  type ProcessFunction,
  runChaos,
  type Scenario,
  type TestCluster,
  testCluster,
} from 'quorate/testing'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { has, needs, pgliteModules } from '../support/needs.ts'

const repository = resolve(import.meta.dirname, '../../..')
const orders = topic<string>('orders')
const invoices = pgTable('invoices', { customer: text() })
const insert = 'insert into invoices values ($1)'

let database: Parameters<TestCluster['postgres']>[0] & {
  exec(sql: string): Promise<unknown>
  close(): Promise<void>
}
let resetDatabase: () => Promise<void>

if (has('pglite')) {
  const folder = mkdtempSync(join(repository, '.cache/manual-'))
  try {
    symlinkSync(pgliteModules, join(folder, 'node_modules'))
    // Without a manifest of its own, the folder would take the repository's root for the package `quorate`.
    writeFileSync(join(folder, 'package.json'), '{}')
    const page = readFileSync(join(repository, 'docs/guides/testing-handlers.md'), 'utf8')
    for (const [, name, code] of page.matchAll(/^```js\n\/\/ (\S+)\n([\s\S]*?)^```$/gm))
      writeFileSync(join(folder, name!), code!)
    ;({ database, resetDatabase } = await import(join(folder, 'database.mjs')))
    await import(join(folder, 'trials.test.mjs'))
  } finally {
    rmSync(folder, { recursive: true })
  }
  afterAll(() => (database.ready ? database.close() : undefined))
}

async function setUp(c: TestCluster) {
  await resetDatabase()
  const client = await c.connect()
  await client.admin.declareTopic(orders, { partitions: 1 })
  const pool = new pg.Pool(c.postgres(database))
  const billed = async (): Promise<string[]> =>
    (await pool.query('select customer from invoices order by 1')).rows.map((row) => row.customer)
  return { c, client, pool, billed }
}

async function started() {
  const c = await testCluster({ seed: 1, nodes: 1 })
  onTestFinished(() => c.close())
  return setUp(c)
}

/** A shop places orders through the outbox, and two workers bill them. Each run adds its hash and rows to `runs`. */
function shopScenario(hasStore: boolean, runs: unknown[] = []): Scenario {
  const ids = ['a', 'b', 'c', 'd']
  const shop: ProcessFunction = async ({ connect, postgres, sleep }) => {
    const store = postgresStore(new pg.Pool(postgres(database)))
    const producer = (await connect()).producer({ store })
    const place = async (input: string, at: number) => {
      await sleep(at < 2 ? 0 : 800)
      await producer.runOnce({ operation: 'order', caller: 'web', input }, async (send, tx) => {
        await tx.query('insert into placed values ($1, gen_random_uuid(), random(), now())', [
          input,
        ])
        send(orders, input)
      })
    }
    await Promise.all(ids.map(place))
    await sleep('1h')
  }
  const billing: ProcessFunction = async ({ connect, postgres }) => {
    const [client, pool] = [await connect(), new pg.Pool(postgres(database))]
    const bill = async (customer: string, on: pg.Pool | pg.PoolClient) => {
      await drizzle({ client: on }).insert(invoices).values({ customer })
    }
    const consumer = await (hasStore
      ? client.consume(orders, { group: 'billing', store: postgresStore(pool) }, ({ value }, tx) =>
          bill(value, tx),
        )
      : client.consume(orders, { group: 'billing' }, ({ value }) => bill(value, pool)))
    await consumer.closed
  }
  return async (c, faults) => {
    const { pool, billed } = await setUp(c)
    await pool.query('create table placed (id text, token uuid, luck float8, at timestamptz)')
    for (const [name, run] of Object.entries({ shop, one: billing, two: billing }))
      c.process(name, run, { restartAfter: '1s' })
    await c.underFaults(faults, () => c.sleep('2s'))
    await c.until(async () => new Set(await billed()).size === ids.length, { within: '2m' })
    expect((await billed()).join(), 'billed').toBe(ids.join())
    const { rows } = await pool.query('select * from placed order by id')
    expect(rows.map(({ id }) => id)).toEqual(ids)
    runs.push([c.hash, rows])
  }
}

describe('PGlite in a test cluster', needs('pglite'), () => {
  test('the outbox and Drizzle handlers take effect once under faults, and a seed repeats its run', async () => {
    const results: unknown[][] = [[], []]
    for (const runs of results)
      await runChaos('shop', shopScenario(true, runs), { seed: 1, runs: 1 })
    expect(results[1]).toEqual(results[0])
  })

  test.each(['once', 'quorate_store.once'])(
    "the manual's reset forgets the work in the table %s",
    async (table) => {
      for (const run of [1, 2]) {
        await using c = await testCluster({ seed: 1, nodes: 1 })
        const { client, pool, billed } = await setUp(c)
        await pool.query('create schema if not exists quorate_store')
        const store = postgresStore(pool, { table })
        await client.consume(orders, { group: 'billing', store }, async ({ value }, tx) => {
          await tx.query(insert, [value])
        })
        await client.producer().send(orders, 'a')
        await c.advance('2s')
        expect(await billed(), `run ${run}`).toEqual(['a'])
      }
    },
  )

  test('a handler without a store is caught billing twice', async () => {
    const options = { seed: 1, runs: 1, nodes: 1, shrinkFor: 1 } as const
    await expect(runChaos('shop', shopScenario(false), options)).rejects.toThrow(
      /billed: .*(\w),\1/,
    )
  })

  test('results and errors are those of pg, and each connection has its own prepared statements', async () => {
    const { c, pool } = await started()
    const named = { name: 'bill', text: insert, values: ['a'] }
    const inserted = { command: 'INSERT', rowCount: 1 }
    expect(await Promise.all([pool.query(named), pool.query(named)])).toMatchObject([
      inserted,
      inserted,
    ])
    await expect(pool.query('select 1 / $1', [0])).rejects.toMatchObject({ code: '22012' })
    await expect(pool.query('copy invoices from stdin')).rejects.toThrow('use INSERT')
    await pool.query('select pg_sleep(1)')
    await c.fastForward('14d')
    const { rows } = await pool.query('select count(*), now(), $1::jsonb from invoices', [{ a: 1 }])
    expect(rows).toEqual([{ count: '2', now: new Date(c.now() - 1), jsonb: { a: 1 } }])
    const large = 'é'.repeat(1_000_000)
    expect((await pool.query('select $1::text', [large])).rows[0].text === large).toBe(true)
    await pool.end()
  })

  test('a crash after any query leaves all of a transaction or nothing, and no code runs afterwards', async () => {
    const { c, billed } = await started()
    const counts: number[] = []
    let resumed = 0
    for (let ms = 1; ms < 30; ms += 1) {
      const name = `shop${ms}`
      let isDead = false
      c.process(name, async ({ postgres }) => {
        const store = postgresStore(new pg.Pool(postgres(database)))
        await runOnce(store, { operation: 'bill', caller: name, input: 1 }, async (tx) => {
          try {
            await tx.query(insert, [name])
            await tx.query(insert, [name])
          } finally {
            if (isDead) resumed += 1
          }
        })
      })
      await c.advance(ms)
      await c.crash(name)
      isDead = true
      counts.push((await billed()).filter((each) => each === name).length)
    }
    expect(counts.join('')).toMatch(/^0+2+$/)
    expect(resumed).toBe(0)
  })

  test('slow concurrent handlers take turns, and a failure undoes only its own writes', async () => {
    const { c, client, pool, billed } = await started()
    const ids = [...'abcdefgh']
    const producer = client.producer()
    for (const id of ids) await producer.send(orders, id, { key: id })
    const failing = new Set(['b', 'e'])
    const options = { group: 'billing', store: postgresStore(pool), concurrency: 8, onError() {} }
    await client.consume(orders, options, async ({ value }, tx) => {
      await tx.query(insert, [value])
      await c.sleep('3s')
      if (failing.delete(value)) throw new Error('declined')
    })
    await c.advance('1m')
    expect(await billed()).toEqual(ids)
  })

  test('the transaction of a frozen process ends after the idle timeout of its store', async () => {
    const { c, billed } = await started()
    const shop: ProcessFunction = async ({ postgres, sleep }) => {
      const store = postgresStore(new pg.Pool(postgres(database)))
      await runOnce(store, { operation: 'bill', caller: 'web', input: 1 }, async (tx) => {
        await tx.query(insert, ['a'])
        await sleep('2s')
      })
    }
    c.process('shop', shop, { restartAfter: '1s' })
    const startMs = c.now()
    await c.advance('1s')
    await c.pause('shop')
    await expect(database.exec('select 1')).rejects.toThrow('open transaction of shop')
    expect(await billed()).toEqual([])
    expect(Math.round((c.now() - startMs) / 1000)).toBe(25)
    await c.resume('shop')
    await c.advance('5s')
    expect(await billed()).toEqual(['a'])
  })

  test('a transaction that waits for a second connection is named as the cause', async () => {
    const { c } = await started()
    c.process('shop', async ({ postgres }) => {
      const pool = new pg.Pool(postgres(database))
      await (await pool.connect()).query('begin')
      await pool.query('select 1')
    })
    await expect(c.until(() => false, { within: '6s' })).rejects.toThrow(
      'a query of shop has waited 5 s for a transaction of shop',
    )
  })

  test('a process may set a timer that never fires, as Prisma does, and it does not keep Node.js alive', async () => {
    const { c } = await started()
    let timer: NodeJS.Timeout | undefined
    onTestFinished(() => clearTimeout(timer))
    c.process('shop', async () => {
      timer = setTimeout(() => {}, 2 ** 31 - 1)
    })
    await c.advance(10)
    expect(timer?.hasRef()).toBe(false)
  })

  test('a database that is not a PGlite, is in use or is closed is refused', async () => {
    const { pool } = await started()
    await using other = await testCluster({ seed: 1, nodes: 1 })
    for (const given of [undefined, 'postgres://', pool, Promise.resolve(database)])
      expect(() => other.postgres(given as never)).toThrow('await PGlite.create()')
    expect(() => other.postgres(database)).toThrow('another test cluster')
    await database.close()
    await expect(pool.query('select 1')).rejects.toThrow('has been closed')
  })
})
