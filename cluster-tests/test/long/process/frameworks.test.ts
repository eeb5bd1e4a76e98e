// The code of the guides to ORMs and frameworks, compiled and run with the real libraries, PostgreSQL and a node.
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect as connectSocket } from 'node:net'
import { join } from 'node:path'
import type { Client, DatabaseStore, ErrorCode } from '@quorate/client'
import type { Pool, PoolClient } from 'pg'
import { PlannedCluster, temporaryFolder, waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { freePort, PostgresServer } from '../../../src/process/postgres-server.ts'
import { type OrmModule, type OrmModules, ormFiles } from '../../support/frameworks/orm-modules.ts'
import {
  buildProject,
  frameworksPage,
  ormsPage,
  prepareProjects,
} from '../../support/frameworks/project.ts'
import { needs } from '../../support/needs.ts'
import { block } from '../../support/page-blocks.ts'

const orms = ['prisma7', 'prisma8', 'typeorm'] as const
const lost = { code: 'QUORATE_TRANSACTION_ABORTED', retriable: true }

let folder: string
let server: PostgresServer
let databaseUrl: string
let pool: Pool
let cluster: PlannedCluster
let client: Client
let modules: OrmModules

const column = async (sql: string) => (await pool.query(sql)).rows.flatMap(Object.values)
const invoices = () => column('select "orderId" from "Invoice" order by 1')
const blocked = () => column('select pid from pg_locks where not granted')
const noStock = () => Promise.reject(new Error('no stock'))
const callOf = (input: string = randomUUID()) => ({ operation: 'test', caller: null, input })

/** Collects the process warnings until the test ends. */
function warnings(): string[] {
  const texts: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => {
    texts.push(String(text))
  })
  onTestFinished(() => spy.mockRestore())
  return texts
}

function runIn(store: DatabaseStore<unknown>, work: (tx: unknown) => unknown, input?: string) {
  return modules.quorate.runOnce(store, callOf(input), async (tx) => void (await work(tx)))
}

/** Makes PostgreSQL run `action` for the invoice of the order 'bad'. */
function onBadInvoice(action: string) {
  return pool.query(`create function act() returns trigger language plpgsql
      as $$ begin ${action}; return new; end $$;
    create trigger act before insert on "Invoice" for each row when (new."orderId" = 'bad')
      execute function act()`)
}

/** Blocks all writes to a table until the returned function is called. */
async function lock(table: string): Promise<() => Promise<unknown>> {
  const connection = await pool.connect()
  onTestFinished(() => connection.release(true))
  await connection.query(`begin; lock "${table}" in share mode`)
  return () => connection.query('commit')
}

/** Prisma 7 recognises only the pools of the project's own copy of `pg`. */
function projectPool(options = ''): Pool {
  const created = new modules.Pool({ connectionString: databaseUrl, options })
  onTestFinished(() => created.end())
  return created
}

async function newTopic() {
  const orders = modules.quorate.topic<{ id: string; cents: number }>(randomUUID())
  await client.admin.createTopic(orders, { partitions: 1 })
  return orders
}

async function startService(file: string) {
  const port = await freePort()
  const env = { DATABASE_URL: databaseUrl, QUORATE_SERVER: cluster.servers.join(), PORT: `${port}` }
  const child = spawn(process.execPath, [join(folder, file)], { env, detached: true })
  const ended = once(child, 'close')
  onTestFinished(() => void child.kill('SIGKILL'))
  let errors = ''
  child.stdout.resume()
  child.stderr.on('data', (text) => {
    errors += text
  })
  const listens = () => {
    const socket = connectSocket(port, '127.0.0.1')
    return once(socket, 'connect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy())
  }
  await waitUntil('the service listens', listens, { timeoutMs: 60_000, explain: () => errors })
  const post = async (key: string, cents: number, path = 'orders') => {
    const response = await fetch(`http://127.0.0.1:${port}/${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) },
      body: JSON.stringify({ customer: file, cents }),
    })
    return { status: response.status, body: await response.text() }
  }
  return { child, ended, listens, post, errors: () => errors }
}

describe('the guides to ORMs and frameworks', needs('postgres', 'frameworks'), () => {
  beforeAll(async () => {
    folder = temporaryFolder('frameworks')
    await prepareProjects(folder)
    await buildProject(folder, 'module', ormFiles)
    await buildProject(folder, 'commonjs')
    server = await PostgresServer.start()
    cluster = await PlannedCluster.start({ nodes: 1 })
    pool = server.pool()
    await pool.query(`${block(ormsPage, 'create schema')}
      create table "Order" (id text primary key, customer text not null, cents int not null);
      create table "Invoice" ("orderId" text primary key, cents int not null)`)
    databaseUrl = `postgres://quorate:${server.environment['PGPASSWORD']}@127.0.0.1:${server.port}/postgres`
    vi.stubEnv('DATABASE_URL', databaseUrl)
    modules = await createRequire(import.meta.url)(join(folder, 'module/load.cjs'))
    client = await modules.quorate.connect(cluster.servers)
  }, 240_000)

  afterAll(async () => {
    vi.unstubAllEnvs()
    await client?.close({ signal: AbortSignal.abort() })
    for (const name of orms) await modules?.[name].pool.end()
    await Promise.all([cluster?.stop(), server?.stop()])
    rmSync(folder, { recursive: true, force: true })
  })

  beforeEach(async () => {
    await pool.query('truncate "Order", "Invoice"; drop function if exists act cascade')
  })

  describe.each(orms)('a store with %s', (name) => {
    let orm: OrmModule
    beforeAll(() => {
      orm = modules[name]
    })
    const run = (work: (tx: unknown) => unknown, input?: string) => runIn(orm.store, work, input)
    const nextConnection = async () => (await once(orm.pool, 'acquire'))[0] as PoolClient

    test('queries roll back and commit with the work, once', async () => {
      await expect(run((tx) => orm.insert(tx, 'a').then(noStock), name)).rejects.toThrow('no stock')
      for (const id of ['b', 'c']) await run((tx) => orm.insert(tx, id), name)
      expect(await invoices()).toEqual(['b'])
    })

    test('the outbox commits rows and records together, and the consumer handles them', async () => {
      const orders = await newTopic()
      const producer = client.producer({ store: orm.store })
      // This fails after the ORM has ended its own transaction.
      const unsent = producer.transaction(async (send, tx) => {
        await orm.insert(tx, 'unsent')
        send(modules.quorate.topic('missing'), 1)
      })
      await expect(unsent).rejects.toMatchObject({ code: 'QUORATE_UNKNOWN_TOPIC' })
      const call = callOf()
      for (const id of ['a', 'b']) {
        await producer.runOnce(call, async (send, tx) => {
          send(orders, { id: `sent ${id}`, cents: 1 })
          await orm.insert(tx, id)
        })
      }
      await orm.bill(client, orders)
      await expect.poll(invoices).toEqual(['a', 'sent a'])
      await producer.close()
    })

    test('a handler that is given up is rolled back, and its tx runs no more queries', async () => {
      const orders = await newTopic()
      await client.producer().send(orders, { id: 'a', cents: 1 })
      const { promise, resolve, reject } = Promise.withResolvers<{ tx: unknown }>()
      const consumer = await client.consume(
        orders,
        { group: name, store: orm.store, onError: reject },
        async (_message, tx) => {
          await orm.insert(tx, 'a')
          await new Promise(() => resolve({ tx }))
        },
      )
      const { tx } = await promise
      await consumer.close({ signal: AbortSignal.abort() })
      await expect.poll(() => orm.pool.totalCount - orm.pool.idleCount).toBe(0)
      await expect(async () => orm.insert(tx, 'late')).rejects.toThrow(/ended|closed|released/)
      expect(await invoices()).toEqual([])
    })

    test.each(['returns', 'continues'])(
      'a swallowed error is named if the work %s',
      async (how) => {
        await onBadInvoice(`raise 'no credit'`)
        const done = run(async (tx) => {
          await orm.insert(tx, 'bad').catch(() => {})
          if (how === 'continues') await orm.insert(tx, 'a')
        })
        await expect(done).rejects.toThrow(
          /INSERT INTO .* failed earlier in the transaction: no credit/,
        )
      },
    )

    test("a failed query keeps the ORM's error", async () => {
      await onBadInvoice('raise unique_violation')
      const errors = {
        prisma7: { code: 'P2002' },
        prisma8: { sqlState: '23505' },
        typeorm: { name: 'QueryFailedError' },
      }
      await expect(run((tx) => orm.insert(tx, 'bad'))).rejects.toMatchObject(errors[name])
    })

    test('a nested transaction is a savepoint', async () => {
      await onBadInvoice('raise unique_violation')
      const work = async (tx: unknown) => {
        await orm.nested(tx, (inner) => orm.insert(inner, 'a'))
        const failing = orm.nested(tx, (inner) =>
          orm.insert(inner, 'b').then(() => orm.insert(inner, 'bad')),
        )
        await expect(failing).rejects.toThrow()
        await orm.insert(tx, 'c')
      }
      await expect(run((tx) => work(tx).then(noStock))).rejects.toThrow('no stock')
      expect(await invoices()).toEqual([])
      await run(work)
      expect(await invoices()).toEqual(['a', 'c'])
    })

    test.each(['serialization_failure', 'deadlock_detected'])(
      'work runs again after %s',
      async (state) => {
        await onBadInvoice(`raise ${state}`)
        const ids = ['bad', 'a']
        await run((tx) => orm.insert(tx, ids.shift()!))
        expect(await invoices()).toEqual(['a'])
      },
    )

    test.each(['perform pg_terminate_backend(pg_backend_pid()), pg_sleep(10)', 'raise disk_full'])(
      'a failure of the server is retriable: %s',
      async (action) => {
        await onBadInvoice(action)
        await expect(run((tx) => orm.insert(tx, 'bad'))).rejects.toMatchObject(lost)
      },
    )

    test('a connection that is lost between queries gives a retriable error', async () => {
      const acquired = nextConnection()
      const done = run(async (tx) => {
        const connection = await acquired
        const ended = new Promise((resolve) => connection.once('end', resolve))
        await connection.query('set local idle_in_transaction_session_timeout = 1')
        await ended
        await orm.insert(tx, 'a')
      })
      await expect(done).rejects.toMatchObject(lost)
    })

    test('a socket that is reset during a query gives a retriable error', async () => {
      await lock('Invoice')
      const acquired = nextConnection()
      const done = run((tx) => orm.insert(tx, 'a'))
      await expect.poll(blocked).toHaveLength(1)
      const reset = Object.assign(new Error('reset'), {
        code: 'ECONNRESET',
        syscall: 'read',
        errno: -104,
      })
      const { connection } = await acquired
      connection.stream.destroy(reset)
      await expect(done).rejects.toMatchObject(lost)
    })

    test('more calls than connections keep their transactions apart, and leave nothing behind', async () => {
      const warned = warnings()
      const ids = Array.from({ length: 40 }, (_, index) => `${index + 10}`)
      const commits = (id: string) => Number(id) % 2 === 0
      const work = async (tx: unknown, id: string) => {
        await Promise.all([orm.insert(tx, id), orm.outside()])
        if (!commits(id)) await noStock()
      }
      await Promise.allSettled(ids.map((id) => run((tx) => work(tx, id))))
      expect(await invoices()).toEqual(ids.filter(commits))
      expect(orm.pool.idleCount).toBe(orm.pool.totalCount)
      expect(Object.hasOwn(orm.pool, 'connect')).toBe(false)
      expect(warned.filter((text) => text.includes('can take effect twice'))).toEqual([])
    })

    test("a change through the application's main ORM object is reported", async () => {
      const warned = warnings()
      await run(() => orm.bypass('a'))
      expect(warned).toContainEqual(expect.stringContaining('ran INSERT on another connection'))
    })

    test("the ORM's isolation level must be that of the pool", async () => {
      const insert = (tx: unknown) => orm.insert(tx, 'a')
      await expect(runIn(await orm.serializable(projectPool()), insert)).rejects.toThrow(
        'set the isolation level on the pool',
      )
      const options = '-c default_transaction_isolation=serializable'
      await runIn(await orm.serializable(projectPool(options)), insert)
      expect(await invoices()).toEqual(['a'])
    })
  })

  test('the transaction timeout of Prisma 7 does not end the work', async () => {
    await onBadInvoice('perform pg_sleep(0.05)')
    await runIn(modules.prisma7.impatient, (tx) => modules.prisma7.insert(tx, 'bad'))
    expect(await invoices()).toEqual(['bad'])
  })

  test("Prisma 7 leaves a pool's own connect method in place, also during the work", async () => {
    const { store, pool: own, insert } = modules.prisma7
    using connect = vi.spyOn(own, 'connect')
    await runIn(store, (tx) => {
      expect(own.connect).toBe(connect)
      return insert(tx, 'a')
    })
    expect(connect).toHaveBeenCalledTimes(1)
    expect(own.connect).toBe(connect)
  })

  test('a client of another major version of Prisma is accepted with a warning', () => {
    const warned = warnings()
    modules.prisma7.onOtherPool(pool)
    modules.quorate.postgresStore(pool, {
      orm: { _clientVersion: '6.19.0', $transaction: noStock } as never,
    })
    expect(warned).toEqual([expect.stringMatching(/Prisma 6\.19\.0, .* only with Prisma 7/)])
  })

  test.each([[[]], [[{ afterTransactionCommit: () => {} }]]])(
    'an entity of TypeORM loads a lazy relation after its transaction, with the subscribers %o',
    async (subscribers: object[]) => {
      const { store, find, dataSource } = modules.typeorm
      dataSource.subscribers.push(...subscribers)
      onTestFinished(() => void dataSource.subscribers.splice(0))
      await pool.query(`insert into "Order" values ('a', 'ada', 1);
        insert into "Invoice" values ('a', 1)`)
      await using producer = client.producer({ store })
      const returned = await producer.transaction((_send, tx) => find(tx, 'a'))
      const thrown = await producer
        .transaction(async (_send, tx) => Promise.reject(await find(tx, 'a')))
        .catch((invoice: typeof returned) => invoice)
      for (const invoice of [returned, thrown])
        expect(await invoice.order).toMatchObject({ customer: 'ada' })
    },
  )

  test("TypeORM's subscribers hear of a commit only after the store has committed", async () => {
    const { store, insert, dataSource, pool: own } = modules.typeorm
    const warned = warnings()
    const heard: unknown[] = []
    dataSource.subscribers.push({
      async afterTransactionCommit({ manager }: { manager: Pick<Pool, 'query'> }) {
        heard.push(await invoices())
        await manager.query(`insert into "Invoice" values ('later', 1)`)
        await noStock()
      },
      afterTransactionRollback: () => heard.push('rollback'),
    })
    onTestFinished(() => void dataSource.subscribers.splice(0))
    await using producer = client.producer({ store })
    const unsent = producer.transaction(async (send, tx) => {
      await insert(tx, 'unsent')
      send(modules.quorate.topic('missing'), 1)
    })
    await expect(unsent).rejects.toMatchObject({ code: 'QUORATE_UNKNOWN_TOPIC' })
    await expect(runIn(store, noStock)).rejects.toThrow('no stock')
    await runIn(store, (tx) => insert(tx, 'a'))
    expect(heard).toEqual(['rollback', 'rollback', ['a']])
    expect(await invoices()).toEqual(['a', 'later'])
    expect(warned).toContainEqual(expect.stringContaining('was committed: no stock'))
    await expect.poll(() => own.totalCount - own.idleCount).toBe(0)
  })

  test('tx has the extensions of its Prisma client', async () => {
    expect(await modules.prisma7.extended()).toBe('EUR')
  })

  test('a batch transaction of Prisma 7 on tx rolls back and commits with the work', async () => {
    const { store, batch } = modules.prisma7
    await expect(runIn(store, (tx) => batch(tx).then(noStock))).rejects.toThrow('no stock')
    expect(await invoices()).toEqual([])
    await runIn(store, batch)
    expect(await invoices()).toEqual(['a', 'b', 'from a'])
  })

  test('clients of Prisma 8 leave no prepared statement or listener on a connection', async () => {
    const { serializable, prepared } = modules.prisma8
    const single = server.pool({ max: 1, options: '-c default_transaction_isolation=serializable' })
    const store = await serializable(single)
    for (const name of ['orderId', 'cents']) await runIn(store, (tx) => prepared(tx, name))
    const connection = await single.connect()
    onTestFinished(() => connection.release())
    expect(connection.eventNames()).toEqual([])
  })

  test("TypeORM's synchronize keeps the store's keys", async () => {
    const { store, dataSource } = modules.typeorm
    await runIn(store, () => {}, 'synchronize')
    await dataSource.synchronize()
    await expect(runIn(store, noStock, 'synchronize')).resolves.toBeUndefined()
  })

  test('a wrong orm is refused before the work runs', async () => {
    const { prisma7, typeorm, quorate } = modules
    await expect(runIn(prisma7.onOtherPool(server.pool()), noStock)).rejects.toThrow(
      "give PrismaPg the store's pool",
    )
    await expect(runIn(typeorm.uninitialized, noStock)).rejects.toThrow('not initialized')
    for (const orm of [{}, 'prisma', 7]) {
      expect(() => quorate.postgresStore(pool, { orm: orm as never })).toThrow('not a PrismaClient')
    }
  })

  test('the function for HTTP errors gives each code the status of the table', () => {
    vi.spyOn(console, 'error').mockImplementation(() => {})
    const page = readFileSync(join(import.meta.dirname, '../../../..', frameworksPage), 'utf8')
    const rows = [...page.matchAll(/`(QUORATE_\w+)`(?=.*\| (\d{3}) \|)/g)]
    expect(rows.length).toBeGreaterThan(0)
    for (const [, code, status] of rows) {
      const error = new modules.quorate.QuorateError(code as ErrorCode)
      expect(modules.httpError(error)?.status, code).toBe(Number(status))
    }
  })

  test.each([
    ['NestJS as CommonJS', 'commonjs/dist/main.js', [null, 'SIGTERM']],
    ['NestJS as ES modules', 'module/dist/main.js', [null, 'SIGTERM']],
    ['Fastify', 'module/dist/fastify.js', [0, null]],
    ['Express', 'commonjs/dist/express.js', [0, null]],
  ])('%s answers requests, and finishes its work before it stops', async (_name, file, end) => {
    const { child, ended, listens, post, errors } = await startService(file)
    const unlockInvoices = await lock('Invoice')
    const first = await post('first', 100)
    expect(first.status, errors()).toBe(201)
    expect(await post('first', 100)).toEqual(first)
    const refused = [post('first', 200), post('large', 200_000), post('', 1), post('a', 1, 'other')]
    expect((await Promise.all(refused)).map(({ status }) => status)).toEqual([422, 422, 400, 404])

    // The signal arrives while both a handler and a request wait for a lock.
    const unlockOrders = await lock('Order')
    const running = post('second', 100)
    const waiting = () => column('select distinct relation from pg_locks where not granted')
    await expect.poll(waiting).toHaveLength(2)
    child.kill('SIGTERM')
    await expect.poll(listens).toBe(false)
    await unlockOrders()
    expect((await running).status, errors()).toBe(201)
    await unlockInvoices()
    await expect.poll(() => [child.exitCode, child.signalCode]).toEqual(end)
    await ended
    expect(errors()).toBe('')
    expect(await column('select id from "Order"')).toHaveLength(2)
    expect(await invoices()).toContain(JSON.parse(first.body).id)
    await client.admin.deleteTopic(modules.quorate.topic('orders'), { force: true })
  })
})
