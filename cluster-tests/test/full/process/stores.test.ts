import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { type DatabaseStore, postgresStore, type StoreOptions, sqliteStore } from '@quorate/client'
import { withStoreCaller } from '@quorate/client/testing'
import type { Pool, PoolClient } from 'pg'
import { temporaryFolder, waitUntil } from 'quorate/laboratory'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { needs } from '../../support/needs.ts'
import { statementProxy } from '../../support/statement-proxy.ts'

const entry = (key: string, waitMs = 10_000) => ({ key, signature: `of ${key}`, waitMs })
const nothing = async () => ''
const refused = (promise: Promise<unknown>, code: string, text = '') =>
  expect(promise).rejects.toMatchObject({
    code: `QUORATE_${code}`,
    message: expect.stringContaining(text),
  })

/** A transaction that runs until it is told to end. */
async function begun<Tx>(store: DatabaseStore<Tx>, key: string) {
  const [start, end] = [Promise.withResolvers<Tx>(), Promise.withResolvers<string>()]
  const done = store.once(entry(key), (tx) => {
    start.resolve(tx)
    return end.promise
  })
  done.catch(start.reject)
  return { tx: await start.promise, done, ...end }
}

/** Timers of the stores that `run` calls fire when the test says so. */
function byHand<Result>(run: () => Result) {
  const timers = new Set<{ fire(): void; ms: number }>()
  const host = {
    monotonicMs: () => Math.floor(performance.now()),
    wallMs: Date.now,
    nextTurn: setImmediate,
    setTimer: (fire: () => void, ms: number) => [...timers.add({ fire, ms })].at(-1),
    clearTimer: (timer: unknown) => timers.delete(timer as never),
  }
  let result!: Result
  withStoreCaller({ host, random: { integer: () => 0 }, warn: undefined }, () => {
    result = run()
  })
  const fire = (ms: number) => {
    for (const timer of [...timers]) if (timer.ms === ms && timers.delete(timer)) timer.fire()
  }
  return { result, fire, timers }
}

interface Kind<Tx> {
  /** As another process would. */
  open(options?: StoreOptions): DatabaseStore<Tx>
  run(tx: Tx, sql: string): Promise<unknown>
  column(sql: string): Promise<unknown[]>
}

function rulesOfOnce<Tx>({ open, run, column }: Kind<Tx>): void {
  const insert = (tx: Tx) => run(tx, 'insert into things values (1)').then(() => `it's ü`)

  test('of many calls with one key, from several connections, one works and all get its result', async () => {
    const stores = [open(), open(), open()]
    const all = await Promise.all(
      [...stores, ...stores].map((each) => each.once(entry('a'), insert)),
    )
    const kept = { state: 'done', signature: 'of a', result: `it's ü` }
    expect(all).toMatchObject(Array(6).fill(kept))
    expect(all.filter((each) => 'first' in each && each.first)).toHaveLength(1)
    expect(await open().once({ ...entry('a'), signature: 'other' }, insert)).toMatchObject(kept)
    expect(await column('select id from things')).toEqual([1])
  })

  test('work that throws is rolled back and frees its key', async () => {
    const [store, error] = [open(), new Error('no stock')]
    await expect(
      store.once(entry('a'), (tx) => insert(tx).then(() => Promise.reject(error))),
    ).rejects.toBe(error)
    expect(await store.once(entry('a'), insert)).toMatchObject({ first: true })
  })

  test('a key that runs is in progress and unknown; afterwards it is committed, and its tx refuses', async () => {
    const stores = [open(), open()]
    const running = await begun(stores[0]!, 'a')
    for (const store of stores) {
      expect(await store.once(entry('a', 0), insert)).toEqual({ state: 'in-progress' })
      expect(await store.decide('a')).toBe('unknown')
    }
    running.resolve('')
    await running.done
    expect(await stores[1]!.decide('a')).toBe('commit')
    await refused(insert(running.tx), 'TRANSACTION_ENDED', 'await')
  })

  test.each(['COMMIT', 'begin', 'select 1; /* done */ end', 'rollback'])(
    'work that says %s commits nothing, also when it catches the refusal',
    async (sql) => {
      const work = (tx: Tx) => insert(tx).then(() => run(tx, sql).then(nothing, nothing))
      await refused(open().once(entry('a'), work), 'INVALID_ARGUMENT', 'return to commit')
      expect(await column('select id from things')).toEqual([])
    },
  )

  test('work may mend a failed statement by a savepoint', async () => {
    await open().once(entry('a'), async (tx) => {
      await insert(tx)
      await run(tx, 'savepoint again')
      return insert(tx).catch(() => run(tx, 'rollback to again').then(nothing))
    })
    expect(await column('select id from things')).toEqual([1])
  })

  test('a transaction inside another is refused, one that the work leaves for later is not', async () => {
    const [store, over] = [open(), Promise.withResolvers<void>()]
    let later: Promise<unknown> | undefined
    await store.once(entry('a'), async () => {
      later = over.promise.then(() => store.once(entry('c'), nothing))
      await refused(store.once(entry('b'), nothing), 'INVALID_ARGUMENT', 'inside another')
      return ''
    })
    over.resolve()
    expect(await later).toMatchObject({ first: true })
  })
}

function rulesOfTable<Tx>({ open, column }: Kind<Tx>): void {
  test('after `keep` a key is forgotten, but neither a rollback nor a half message is', async () => {
    const store = open({ keep: 1, table: 'Order' })
    expect(await store.decide('late')).toBe('rollback')
    await store.once(entry('quorate/half/1'), nothing)
    await store.once(entry('a'), nothing)
    await expect.poll(() => store.once(entry('a'), nothing)).toMatchObject({ first: true })
    expect(await store.decide('quorate/half/1')).toBe('commit')
    await refused(store.once(entry('late'), nothing), 'ROLLED_BACK')
  })

  test('the rollback of a half message goes after `keep`, and the answer stays the same', async () => {
    const store = open({ keep: 1 })
    expect(await store.decide('quorate/half/1')).toBe('rollback')
    const fences = () => column('select key from quorate_once where result is null')
    expect(await fences()).toEqual(['quorate/half/1'])
    await expect.poll(() => store.once(entry('a'), nothing).then(fences)).toEqual([])
    expect(await store.decide('quorate/half/1')).toBe('rollback')
  })

  test('old rows go 1,000 at a time, with each transaction until none is left', async () => {
    await open().decide('a')
    await column(`with recursive up(n) as (select 1 union all select n + 1 from up where n < 2500)
      insert into quorate_once (key, signature, result, created_at, expires_at)
      select n, 'old', '', created_at, created_at from up, quorate_once`)
    const store = open()
    for (const left of [1500, 500, 0]) {
      await store.once(entry(`at ${left}`), nothing)
      expect(await column(`select 1 from quorate_once where signature = 'old'`)).toHaveLength(left)
    }
  })

  test('the id is that of database and table, for whoever asks', async () => {
    const ids = await Promise.all(
      [open(), open(), open({ table: 'other' })].map((each) => each.databaseId()),
    )
    expect(ids.map((id) => id === ids[0])).toEqual([true, true, false])
  })

  test('bad input is refused by name', async () => {
    expect(() => open({ table: 'a"; drop table things' })).toThrow('table is')
    expect(() => open({ keep: 0 })).toThrow('keep is 0')
    expect(() => open({ tabel: 'a' } as never)).toThrow(`did you mean 'table'`)
    await refused(open({ table: 'things' }).databaseId(), 'INVALID_ARGUMENT', 'columns of a store')
    const store = open()
    for (const key of ['', 'a\0', '\ud800', 'ü'.repeat(513)]) {
      await refused(store.once(entry(key), nothing), 'INVALID_ARGUMENT', 'key')
    }
    await refused(
      store.once(entry('a'), async () => 7 as never),
      'INVALID_ARGUMENT',
      'result is 7',
    )
  })
}

function rulesOfLostTable<Tx>({ open, column }: Kind<Tx>): void {
  test('a dropped table is created again with a warning, and the database gets another id', async () => {
    const store = open()
    const id = await store.databaseId()
    await column('drop table quorate_once')
    using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    expect(await store.once(entry('a'), nothing)).toMatchObject({ first: true })
    expect(warned.mock.calls.join()).toContain('table quorate_once is gone')
    expect(await store.databaseId()).not.toBe(id)
    expect(await store.databaseId()).toBe(await open().databaseId())
  })

  test.each(['drop table', 'delete from'])(
    'after "%s", the new table does not decide for the old one',
    async (removal) => {
      const store = open()
      await store.databaseId()
      await store.once(entry('quorate/half/1'), nothing)
      await column(`${removal} quorate_once`)
      await open().databaseId()
      await refused(store.decide('quorate/half/1'), 'TRANSACTION_ABORTED', 'emptied or replaced')
    },
  )
}

describe('sqliteStore', () => {
  let folder: string
  const opened: DatabaseSync[] = []
  const database = (name = 'shop') => {
    opened.unshift(new DatabaseSync(join(folder, name), { timeout: 60_000 }))
    return opened[0]!
  }
  beforeEach(() => {
    folder = temporaryFolder('sqlite')
    database().exec('create table things (id integer primary key)')
  })
  afterEach(() => {
    for (const each of opened.splice(0)) each.close()
    rmSync(folder, { recursive: true })
  })
  const kind: Kind<DatabaseSync> = {
    open: (options) => sqliteStore(database(), options),
    run: async (tx, sql) => tx.exec(sql),
    column: async (sql) => database().prepare(sql).all().flatMap(Object.values),
  }
  rulesOfOnce(kind)
  rulesOfTable(kind)
  rulesOfLostTable(kind)

  test.each(['begin exclusive', 'begin; select * from things'])(
    'a file that is locked by "%s" is waited for by timer',
    async (lock) => {
      const [other, work] = [database(), vi.fn(nothing)]
      other.exec(lock)
      const { result, timers, fire } = byHand(() => kind.open().once(entry('a'), work))
      await waitUntil('it waits', () => timers.size > 0)
      other.exec('commit')
      fire(5)
      expect(await result).toMatchObject({ first: true })
      expect(work).toHaveBeenCalledOnce()
    },
  )

  test('transactions back to back let another connection in', async () => {
    const busy = kind.open()
    const running = await begun(busy, 'first')
    let result: unknown
    void kind
      .open()
      .once(entry('other'), nothing)
      .then((given) => {
        result = given
      })
    running.resolve('')
    const untilMs = performance.now() + 10_000
    while (!result && performance.now() < untilMs) await busy.once(entry('first'), nothing)
    expect(result).toMatchObject({ first: true })
  })

  test('transactions back to back let the event loop run, also if the process loses its CPU between them', async () => {
    const busy = kind.open()
    await busy.once(entry('first'), nothing)
    let [nowMs, turns] = [0, 0]
    const host = {
      monotonicMs: () => nowMs,
      wallMs: Date.now,
      nextTurn: setImmediate,
      setTimer: setTimeout,
      clearTimer: (timer: unknown) => clearTimeout(timer as never),
    }
    setImmediate(() => turns++)
    for (; nowMs < 2000; nowMs += 20) {
      let done: Promise<unknown> | undefined
      // Several clients may share a store, and each has its own host.
      withStoreCaller({ host: { ...host }, random: { integer: () => 0 }, warn: undefined }, () => {
        done = busy.once(entry('first'), nothing)
      })
      await done
    }
    expect(turns).toBe(1)
  })

  test('after a swallowed error that has rolled back, no statement commits by itself', async () => {
    const done = kind.open().once(entry('a'), async (tx) => {
      const insert = tx.prepare('insert or rollback into things values (?)')
      insert.run(1)
      for (const id of [1, 2]) expect(() => insert.run(id)).toThrow('UNIQUE')
      return ''
    })
    await refused(done, 'TRANSACTION_ABORTED', 'things.id')
    expect(await kind.column('select id from things')).toEqual([])
  })

  test('a COMMIT past tx is noticed, and marks nothing as done', async () => {
    const own = database()
    const done = sqliteStore(own).once(entry('a'), async () => String(own.exec('commit')))
    await refused(done, 'INVALID_ARGUMENT', 'a connection of its own')
    expect(await kind.column('select key from quorate_once')).toEqual([])
  })

  test('a copy of the file is another database', async () => {
    const id = await kind.open().databaseId()
    copyFileSync(join(folder, 'shop'), join(folder, 'copy'))
    expect(await sqliteStore(database('copy')).databaseId()).not.toBe(id)
  })

  test('two uses of an empty template get different ids, even with the same inode', async () => {
    await kind.open().once(entry('a'), nothing)
    const template = readFileSync(join(folder, 'shop'))
    const id = await kind.open().databaseId()
    writeFileSync(join(folder, 'shop'), template)
    expect(await kind.open().databaseId()).not.toBe(id)
  })

  test('a read-only file is named, and the error is not retriable', async () => {
    opened.push(new DatabaseSync(join(folder, 'shop'), { readOnly: true }))
    await expect(sqliteStore(opened.at(-1)!).once(entry('a'), nothing)).rejects.toMatchObject({
      retriable: false,
      message: expect.stringContaining('open the file for writing'),
    })
  })
})

describe('postgresStore', needs('postgres'), () => {
  let server: PostgresServer
  let admin: Pool
  beforeAll(async () => {
    server = await PostgresServer.start()
    admin = server.pool()
  })
  afterAll(() => server?.stop())
  beforeEach(async () => {
    await admin.query('drop schema public cascade; create schema public')
    await admin.query('create table things (id integer primary key)')
  })
  const kind: Kind<PoolClient> = {
    open: (options) => postgresStore(server.pool(), options),
    run: (tx, sql) => tx.query(sql),
    column: async (sql) => (await admin.query(sql)).rows.flatMap(Object.values),
  }
  rulesOfOnce(kind)
  rulesOfTable(kind)
  rulesOfLostTable(kind)

  test('the stores of a pool together leave two connections free', async () => {
    const pool = server.pool({ max: 4 })
    const stores = [postgresStore(pool), postgresStore(pool, { table: 'public.other' })]
    const two = await Promise.all(stores.map((store) => begun(store, 'first')))
    const work = () => pool.query('select 1').then(nothing)
    const rest = [...'abcdefgh'].map((key, at) => stores[at % 2]!.once(entry(key), work))
    await admin.query('select 1')
    expect([pool.totalCount, pool.waitingCount]).toEqual([2, 0])
    for (const { resolve } of two) resolve('')
    expect(await Promise.all(rest)).toMatchObject(Array(8).fill({ first: true }))
  })

  test('a failed statement that nobody has awaited fails the transaction', async () => {
    const store = kind.open()
    const forgotten = async (tx: PoolClient) => String(tx.query('select 1 / 0'))
    await refused(store.once(entry('a'), forgotten), 'TRANSACTION_ABORTED', 'select 1 / 0')
    const called = (tx: PoolClient) =>
      new Promise((done) => tx.query('select 1 / 0', done)).then(nothing)
    await refused(
      store.once(entry('quorate/half/1'), called),
      'TRANSACTION_ABORTED',
      'PostgreSQL cannot commit',
    )
  })

  test('serializable work runs again when it conflicts, and only then', async () => {
    const store = postgresStore(
      server.pool({ options: '-c default_transaction_isolation=serializable' }),
    )
    await admin.query('insert into things values (0)')
    const raise = 'update things set id = id + 1'
    const work = (conflicts: number) =>
      vi.fn(async (tx: PoolClient) => {
        if (conflicts-- > 0) await admin.query(raise)
        return tx.query(raise).then(nothing)
      })
    expect(await store.once(entry('a'), work(3))).toMatchObject({ first: true })
    await expect(store.once(entry('b'), work(101))).rejects.toMatchObject({ code: '40001' })
    expect(await kind.column('select id from things')).toEqual([105])
    const apart = vi.fn((tx: PoolClient) => tx.query('select pg_sleep(0.02)').then(() => 'done'))
    await Promise.all([...'cdefghijklmn'].map((key) => store.once(entry(key), apart)))
    expect(apart).toHaveBeenCalledTimes(12)
  })

  test('the work has its own lock time-out, and nothing stays in the session', async () => {
    const pool = server.pool({ max: 1, options: '-c lock_timeout=7s -c synchronous_commit=off' })
    const look = async (at: Pool | PoolClient) => {
      const { rows } = await at.query(`select concat_ws(' ', current_setting('lock_timeout'),
        current_setting('idle_in_transaction_session_timeout'), current_setting('synchronous_commit'),
        (select count(*) from pg_prepared_statements)) as seen`)
      return rows[0].seen
    }
    expect(await postgresStore(pool).once(entry('a'), look)).toMatchObject({
      result: '7s 25s on 0',
    })
    expect(await look(pool)).toBe('7s 0 off 0')
  })

  test('slow work shows that it lives, and the key of a silent process is freed', async () => {
    const { result, fire, timers } = byHand(() => begun(kind.open(), 'a'))
    const { tx, resolve, done } = await result
    fire(5000)
    const last = `select query from pg_stat_activity where state = 'idle in transaction'`
    await expect.poll(() => kind.column(last), { timeout: 10_000 }).toEqual(['select 1'])
    await tx.query('set local idle_in_transaction_session_timeout = 20')
    expect(await kind.open().once(entry('a'), nothing)).toMatchObject({ first: true })
    resolve('')
    await refused(done, 'TRANSACTION_ABORTED')
    expect(timers.size).toBe(0)
  })

  test.each([
    ['answer', 'broken', { first: true, result: 'paid' }],
    ['request', 'broken', { retriable: true, outcome: 'not-applied' }],
    ['answer', 'away', { retriable: true, outcome: 'unknown' }],
    ['request', 'away', { retriable: true, outcome: 'unknown' }],
  ] as const)('the %s of COMMIT is lost, the line is %s', async (lost, after, told) => {
    const proxy = await statementProxy(server.port)
    const done = postgresStore(server.pool({ port: proxy.port })).once(entry('a'), async () => {
      proxy.next = { statement: 'commit', lost, after }
      return 'paid'
    })
    expect(await done.catch((error) => error)).toMatchObject(told)
    expect(await kind.open().once(entry('a'), nothing)).toMatchObject({ first: lost === 'request' })
  })

  test('a connection that does not answer ROLLBACK is destroyed', async () => {
    const proxy = await statementProxy(server.port)
    const pool = server.pool({ port: proxy.port })
    proxy.next = { statement: 'rollback', lost: 'request', after: 'silent' }
    const { result, fire } = byHand(() =>
      postgresStore(pool).once(entry('a'), () => Promise.reject(new Error('no stock'))),
    )
    await waitUntil('ROLLBACK is lost', () => proxy.next === undefined)
    fire(10_000)
    await expect(result).rejects.toThrow('no stock')
    expect(pool.totalCount).toBe(0)
  })

  test('a role that may neither create nor delete works with a table that is there, and is warned', async () => {
    await admin.query(`create role clerk login password '${server.environment['PGPASSWORD']}'`)
    await admin.query('grant usage on schema public to clerk')
    const store = postgresStore(server.pool({ user: 'clerk' }))
    await refused(store.databaseId(), 'TRANSACTION_ABORTED', 'permission denied')
    await kind.open().databaseId()
    await admin.query('grant select, insert, update on quorate_once to clerk')
    using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    expect(await store.once(entry('a'), nothing)).toMatchObject({ first: true })
    expect(warned.mock.calls[0]?.[0]).toContain('cannot delete expired rows')
  })
})
