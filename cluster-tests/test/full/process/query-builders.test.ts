// `tx` with real query builders, and with better-sqlite3.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { postgresStore, runOnce, sqliteStore, TerminalError } from '@quorate/client'
import Database from 'better-sqlite3'
import type { Pool, PoolClient } from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { needs } from '../../support/needs.ts'
import { withDrizzle, withKnex, withKysely } from '../../support/query-builders.ts'
import { testFolder } from '../../support/small-servers.ts'

const call = { operation: 'order', caller: null, input: 1 }

test('the manual shows the code that these tests run', () => {
  const read = (path: string) =>
    readFileSync(join(import.meta.dirname, path), 'utf8').replaceAll(/^ +/gm, '')
  const [section] = /^## Use a query builder$[\s\S]*?^## /m.exec(
    read('../../../../docs/guides/exactly-once.md'),
  )!
  const blocks = section.match(/(?<=^```ts\n)[^`]*/gm)!
  expect(blocks).toHaveLength(3)
  for (const code of blocks) expect(read('../../support/query-builders.ts')).toContain(code)
})

describe('postgresStore', needs('postgres'), () => {
  let server: PostgresServer
  let pool: Pool
  beforeAll(async () => {
    server = await PostgresServer.start()
    pool = server.pool()
  })
  afterAll(() => server?.stop())
  beforeEach(async () => {
    await pool.query(`drop schema public cascade; create schema public;
      create table orders (id int primary key)`)
  })
  const run = (work: (tx: PoolClient) => unknown) => runOnce(postgresStore(pool), call, work)
  const ids = async () => (await pool.query('table orders')).rows.map(({ id }) => id)
  const onInsertOf = (id: number, action: string) =>
    pool.query(`create function act() returns trigger language plpgsql
        as $$ begin ${action}; return new; end $$;
      create trigger act before insert on orders for each row when (new.id = ${id})
        execute function act()`)
  const terminate = 'perform pg_terminate_backend(pg_backend_pid()), pg_sleep(10)'
  const lost = { code: 'QUORATE_TRANSACTION_ABORTED', retriable: true }

  test('a change through the pool is reported once, but no read and no change of another caller', async () => {
    using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const own = server.pool({ max: 3 })
    const insert = (id: number) => own.query('insert into orders values ($1)', [id])
    const runOnOwn = (input: number, work: (tx: PoolClient) => Promise<unknown>) =>
      runOnce(postgresStore(own), { ...call, input }, async (tx) => void (await work(tx)))
    const { promise: hasReader, resolve } = Promise.withResolvers<void>()
    // These callers wait for the connection that the work releases.
    const others = hasReader.then(() => Promise.all([1, 2, 3].map(insert)))
    await runOnOwn(1, async (tx) => {
      await own.query('delete from orders where id = 0')
      const reader = await own.connect()
      resolve()
      await hasReader
      reader.release()
      await Promise.all([others, tx.query('insert into orders values (4)')])
    })
    expect(warned).not.toHaveBeenCalled()
    for (const id of [5, 6]) await runOnOwn(id, () => insert(id))
    expect(warned.mock.calls.map(([text]) => text)).toEqual([
      expect.stringMatching(/the work for once\/.* ran INSERT on another connection than tx/),
    ])
  })

  test('work that waits on the pool for a row that it has locked is reported', async () => {
    const own = server.pool()
    const { promise: warning, resolve } = Promise.withResolvers<unknown>()
    using _warned = vi.spyOn(process, 'emitWarning').mockImplementation(resolve)
    await pool.query('insert into orders values (1)')
    let blocked: Promise<unknown> | undefined
    const text = await runOnce(postgresStore(own), call, async (tx) => {
      await tx.query('select from orders for update')
      blocked = own.query('select from orders for update')
      return warning
    })
    await blocked
    expect(text).toContain('has used another connection than tx for 5 s')
  })

  describe.each([
    ['Drizzle', withDrizzle],
    ['Knex', withKnex],
    ['Kysely', withKysely],
  ])('with %s', (_name, insert) => {
    test('queries roll back and commit with the work, once', async () => {
      const failing = run((tx) => insert(tx, 1).then(() => Promise.reject(new Error('no stock'))))
      await expect(failing).rejects.toThrow('no stock')
      for (const id of [2, 4]) await run((tx) => insert(tx, id).then(() => insert(tx, id + 1)))
      expect(await ids()).toEqual([2, 3])
    })

    test('a connection that is lost during a query gives a retriable error', async () => {
      await onInsertOf(1, terminate)
      await expect(run((tx) => insert(tx, 1))).rejects.toMatchObject(lost)
    })

    test('a connection that is lost between queries gives a retriable error', async () => {
      const done = run(async (tx) => {
        const ended = new Promise((resolve) => tx.once('end', resolve))
        await tx.query('set local idle_in_transaction_session_timeout = 1')
        await ended
        await insert(tx, 1)
      })
      await expect(done).rejects.toMatchObject(lost)
    })

    test('work runs again after a serialisation failure', async () => {
      await onInsertOf(1, 'raise serialization_failure')
      let runs = 0
      await run((tx) => insert(tx, ++runs))
      expect(await ids()).toEqual([2])
    })

    test('a failed query that the work swallows is named', async () => {
      const done = run((tx) => insert(tx, 1).then(() => insert(tx, 1).catch(() => {})))
      await expect(done).rejects.toThrow(
        /insert into .* failed earlier in the transaction: .*duplicate key/,
      )
    })
  })

  test('a TerminalError stays one when its cause is a lost connection', async () => {
    await onInsertOf(1, terminate)
    const giveUp = (cause: unknown) => Promise.reject(new TerminalError('give up', { cause }))
    await expect(run((tx) => withDrizzle(tx, 1).catch(giveUp))).rejects.toThrow('give up')
  })
})

describe.each([
  ['better-sqlite3', (path: string) => new Database(path, { timeout: 0 }) as never as DatabaseSync],
  ['node:sqlite', (path: string) => new DatabaseSync(path)],
])('sqliteStore with %s', (_name, open) => {
  test.each([
    ['returns', () => {}, [1, 2, 3, 4]],
    ['throws', () => Promise.reject(new Error('no stock')), [1, 2, 4]],
  ])('an iterator is closed when the work %s, and the file is free', async (_how, end, ids) => {
    const path = join(testFolder('sqlite'), 'shop')
    const [own, other] = [open(path), open(path)]
    onTestFinished(() => {
      for (const each of [own, other]) each.close()
    })
    own.exec('create table orders (id int); insert into orders values (1), (2)')
    let rows: Iterator<unknown> | undefined
    await runOnce(sqliteStore(own), call, (tx) => {
      for (const _row of tx.prepare('select id from orders').iterate()) break
      tx.exec('insert into orders values (3)')
      rows = tx.prepare('select id from orders').iterate()
      rows.next()
      return end()
    }).catch((error) => expect(error.message).toBe('no stock'))
    other.exec('insert into orders values (4)')
    expect(other.prepare('select id from orders').all().flatMap(Object.values)).toEqual(ids)
    expect(() => rows!.next()).toThrow('after its work had ended')
  })
})

test('an iterator of better-sqlite3 from outside tx fails the work, but keeps no write lock', async () => {
  const path = join(testFolder('sqlite'), 'shop')
  const [own, other] = [new Database(path), new Database(path, { timeout: 0 })]
  own.exec('pragma journal_mode = wal; create table orders (id int); insert into orders values (1)')
  const [store, select] = [sqliteStore(own), own.prepare('select id from orders')]
  let rows: Iterator<unknown> | undefined
  const done = runOnce(store, call, () => {
    rows = select.iterate()
    rows.next()
  })
  await expect(done).rejects.toThrow('busy executing a query')
  other.exec('insert into orders values (2)').close()
  rows!.return!()
  expect(await runOnce(store, call, () => 'done')).toBe('done')
  own.close()
})
