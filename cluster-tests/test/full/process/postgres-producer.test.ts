import {
  type Client,
  postgresStore,
  type Topic,
  type TransactionalSend,
  topic,
} from '@quorate/client'
import type { Pool, PoolClient } from 'pg'
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { OrdersRun } from '../../../src/orders/orders-run.ts'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { needs } from '../../support/needs.ts'
import { statementProxy } from '../../support/statement-proxy.ts'

describe('a producer with postgresStore', needs('postgres'), () => {
  let server: PostgresServer
  let cluster: PlannedCluster
  let client: Client
  let pool: Pool
  let things: Topic<number>
  let tests = 0
  beforeAll(async () => {
    server = await PostgresServer.start()
    cluster = await PlannedCluster.start()
    client = await cluster.connect()
    pool = server.pool()
  })
  afterAll(() => Promise.all([cluster?.stop(), server?.stop()]))
  beforeEach(async () => {
    things = topic<number>(`things-${tests++}`)
    await client.admin.createTopic(things.name, { partitions: 1 })
    await pool.query('drop table if exists things, quorate_once')
    await pool.query('create table things (id int unique deferrable initially deferred)')
  })

  const insert = 'insert into things values ($1)'
  const column = async (sql: string) => (await pool.query(sql)).rows.flatMap(Object.values)
  async function delivered(from: Topic<never, unknown> = things): Promise<unknown[]> {
    const isDecided = async () => (await client.admin.listTransactions()).length === 0
    await cluster.waitUntil('all are decided', isDecided, { timeoutMs: 60_000, everyMs: 200 })
    // The commit of a half message waits only briefly for its records to become readable.
    for (const node of cluster.nodes) {
      const holdsNothing = async () => (await node.metric('quorate_held_bytes')) === 0
      await cluster.waitUntil(`${node.id} has released everything`, holdsNothing)
    }
    const values: unknown[] = []
    for await (const { value } of client.stream(from, { from: 'earliest', until: 'end' }))
      values.push(value)
    return values
  }

  /** `commits` loses COMMIT or its answer, and leaves the database away. */
  async function undecided(lost: 'request' | 'answer') {
    const proxy = await statementProxy(server.port)
    const producer = client.producer({ store: postgresStore(server.pool({ port: proxy.port })) })
    const commits = async (before: () => unknown = () => {}) => {
      const done = producer.transaction(async (send, tx) => {
        await tx.query(insert, [1])
        send(things, 1)
        await before()
        proxy.next = { statement: 'commit', lost, after: 'away' }
      })
      await expect(done).rejects.toMatchObject({ code: 'QUORATE_UNDECIDED', outcome: 'unknown' })
    }
    return { proxy, producer, commits }
  }

  test('the payment program stores row and record', async () => {
    await client.admin.createTopic('payments', { partitions: 1 })
    await pool.query('create table payments (id serial, order_id text, cents int)')
    const environment = { ...server.environment, QUORATE_SERVER: cluster.servers[0]! }
    for (const [name, value] of Object.entries(environment)) vi.stubEnv(name, value)
    const program = await import('../../support/payment.ts')
    const payment = await program.pay('order-7', 1250)
    await program.client.close()
    await program.pool.end()
    vi.unstubAllEnvs()
    expect(payment).toEqual({ id: 1, order: 'order-7', cents: 1250 })
    expect(await column('select * from payments')).toEqual([1, 'order-7', 1250])
    expect(await delivered(topic('payments'))).toEqual([payment])
  })

  test('no record is seen before its row, and work that throws sends nothing', async () => {
    const producer = client.producer({ store: postgresStore(pool) })
    const ids = Array.from({ length: 200 }, (_, id) => id)
    const sending = Promise.allSettled(
      ids.map((id) =>
        producer.transaction(async (send, tx) => {
          send(things, id)
          await tx.query(insert, [id])
          await tx.query('select pg_sleep(0.02)')
          if (id % 10 === 0) throw new Error('declined')
        }),
      ),
    )
    let seen = 0
    for await (const { value } of client.stream(things, { from: 'earliest' })) {
      expect(await column(`select id from things where id = ${value}`)).toEqual([value])
      if (++seen === 180) break
    }
    expect((await sending).filter(({ status }) => status === 'rejected')).toHaveLength(20)
    await producer.close()
    expect(await delivered()).toHaveLength(180)
    expect(await column(`select key from quorate_once where key <> ''`)).toEqual([])
  })

  test('a swallowed error sends nothing, and the failed statement is named', async () => {
    await using producer = client.producer({ store: postgresStore(pool) })
    const done = producer.transaction(async (send, tx) => {
      await tx.query(insert, [1])
      for (const sql of ['select 1 / 0', 'select 2']) await tx.query(sql).catch(() => {})
      send(things, 1)
    })
    await expect(done).rejects.toThrow(
      '"select 1 / 0" failed earlier in the transaction: division by zero',
    )
    expect([await delivered(), await column('select id from things')]).toEqual([[], []])
  })

  test('what was held for a COMMIT that fails is dropped, also when the work runs again', async () => {
    await pool.query(`create function conflict() returns trigger language plpgsql
      as $$ begin raise serialization_failure; end $$;
      create constraint trigger conflict after insert on things initially deferred
      for each row when (new.id < 3) execute function conflict()`)
    await using producer = client.producer({ store: postgresStore(pool) })
    const ids = [1, 2, 3, 3]
    const next = () =>
      producer.transaction(async (send, tx) => {
        const id = ids.shift()!
        await tx.query(insert, [id])
        send(things, id)
        return id
      })
    expect(await next()).toBe(3)
    await expect(next()).rejects.toMatchObject({ code: '23505' })
    expect(await delivered()).toEqual([3])
  })

  test('a signal destroys the connection of a statement that hangs', async () => {
    const [own, stop] = [server.pool(), new AbortController()]
    await using producer = client.producer({ store: postgresStore(own) })
    const done = producer.transaction(
      (_send, tx) => Promise.all([tx.query('select pg_sleep(1)'), stop.abort()]),
      { signal: stop.signal },
    )
    await expect(done).rejects.toMatchObject({ name: 'AbortError' })
    expect(own.totalCount).toBe(0)
  })

  test.each([
    ['answer', [1]],
    ['request', []],
  ] as const)('the %s of COMMIT is lost, and the cluster finds out', async (lost, ids) => {
    const { proxy, producer, commits } = await undecided(lost)
    await commits()
    proxy.away = false
    await expect.poll(() => delivered(), { timeout: 60_000 }).toEqual(ids)
    expect(await column('select id from things')).toEqual(ids)
    await producer.close()
  })

  const call = { operation: 'insert', caller: null, input: 1 }
  const inserting =
    (id: number, then: (tx: PoolClient) => unknown = () => {}) =>
    async (send: TransactionalSend, tx: PoolClient) => {
      await tx.query(insert, [id])
      send(things, id)
      await then(tx)
      return id
    }

  // Guarantee 71.
  test.each(['read committed', 'serializable'])(
    'concurrent calls of runOnce commit one row and one record at the level %s',
    async (level) => {
      const options = `-c default_transaction_isolation=${level.replace(' ', '\\ ')}`
      const producers = Array.from({ length: 4 }, () =>
        client.producer({ store: postgresStore(server.pool({ options })) }),
      )
      const results = await Promise.all(
        producers.map((producer, id) =>
          producer.runOnce(
            call,
            inserting(id, (tx) => tx.query('select pg_sleep(0.1)')),
          ),
        ),
      )
      await Promise.all(producers.map((producer) => producer.close()))
      const [first] = results
      expect(results).toEqual(Array(4).fill(first))
      expect([await column('table things'), await delivered()]).toEqual([[first], [first]])
      expect(await column(`select result from quorate_once where key <> ''`)).toEqual([
        `{"value":${first}}`,
      ])
    },
  )

  test('the work of runOnce may switch to a role that has no rights on the store', async () => {
    await pool.query('create role tenant')
    await using producer = client.producer({ store: postgresStore(pool) })
    const work = inserting(1, (tx) => tx.query('savepoint open; set local role tenant'))
    expect(await producer.runOnce(call, work)).toBe(1)
    expect(await delivered()).toEqual([1])
  })

  test.each([
    ['answer', 'broken', 1],
    ['request', 'broken', 2],
    ['answer', 'away', 1],
    ['request', 'away', 2],
  ] as const)(
    'runOnce is safe to repeat if the %s of COMMIT is lost and the database is %s',
    async (lost, after, id) => {
      const proxy = await statementProxy(server.port)
      await using producer = client.producer({
        store: postgresStore(server.pool({ port: proxy.port })),
      })
      const lose = () => {
        proxy.next = { statement: 'commit', lost, after }
      }
      const first = await producer.runOnce(call, inserting(1, lose)).catch((error) => error.code)
      const known = lost === 'answer' ? 1 : 'QUORATE_TRANSACTION_ABORTED'
      expect(first).toBe(after === 'away' ? 'QUORATE_UNDECIDED' : known)
      proxy.away = false
      // The repetition comes before the cluster's check. The check must not mistake its result for a commit of
      // the first call.
      expect(await producer.runOnce(call, inserting(2))).toBe(id)
      await expect.poll(() => delivered(), { timeout: 60_000 }).toEqual([id])
      expect(await column('table things')).toEqual([id])
    },
  )

  test('a restored copy is never asked; the original answers later', async () => {
    const { producer, commits } = await undecided('answer')
    await commits(() => server.copyTo('staging'))
    await producer.close()
    const [original, copy] = [
      postgresStore(pool),
      postgresStore(server.pool({ database: 'staging' })),
    ]
    expect(await copy.databaseId()).not.toBe(await original.databaseId())
    const decide = vi.fn(copy.decide)
    await using staging = client.producer({ store: { ...copy, decide } })
    await staging.transaction((send) => send(things, 2))
    const [open] = await client.admin.listTransactions()
    expect(await client.admin.checkTransaction(open!.id)).toBe('unknown')
    await using _answering = client.producer({ store: original })
    await expect.poll(() => delivered(), { timeout: 60_000 }).toEqual([2, 1])
    expect(decide).not.toHaveBeenCalled()
  })

  // Guarantee 52.
  test('while services and nodes are killed, the records are exactly the rows', async () => {
    await using run = new OrdersRun(cluster, server, 600)
    const { kills, ...result } = await run.run(1)
    expect(result).toMatchObject({ rows: 600, delivered: 600, problems: [] })
    expect(Math.min(kills.services, kills.nodes)).toBeGreaterThan(0)
  })
})
