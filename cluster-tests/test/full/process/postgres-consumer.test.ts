import { type Client, type Message, postgresStore, type Topic, topic } from '@quorate/client'
import type { Pool, PoolClient } from 'pg'
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { AccountsRun, problemsOf } from '../../../src/accounts/accounts-run.ts'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { needs } from '../../support/needs.ts'
import { statementProxy } from '../../support/statement-proxy.ts'

type Work = (tx: PoolClient, message: Message<number>) => unknown

describe('a consumer with postgresStore', needs('postgres'), () => {
  let server: PostgresServer
  let cluster: PlannedCluster
  let client: Client
  let pool: Pool
  let scenes = 0
  beforeAll(async () => {
    server = await PostgresServer.start()
    cluster = await PlannedCluster.start()
    client = await cluster.connect()
    pool = server.pool()
  })
  afterAll(() => Promise.all([cluster?.stop(), server?.stop()]))

  const column = async (sql: string) => (await pool.query(sql)).rows.flatMap(Object.values)

  /** So many messages, each of whose handlers inserts a row and sends a record. */
  async function sceneOf(length: number) {
    const group = `things${scenes++}`
    const [input, output]: [Topic<number>, Topic<number>] = [topic(group), topic(`${group}.out`)]
    for (const each of [input, output]) await client.admin.createTopic(each, { partitions: 1 })
    await pool.query(`create table ${group} (id int)`)
    const ids = Array.from({ length }, (_, id) => id)
    await using producer = client.producer()
    await Promise.all(ids.map((id) => producer.send(input, id)))
    const errors: string[] = []
    const onError = (error: unknown) => errors.push(String(error))
    const consume = async (own: Pool, work: Work, timeout = 60_000) => {
      const options = { group, store: postgresStore(own), retry: { backoff: 0 }, timeout, onError }
      const consumer = await client.consume(input, options, async (message, tx) => {
        await tx.query(`insert into ${group} values ($1)`, [message.value])
        message.send(output, message.value)
        await work(tx, message)
      })
      onTestFinished(() => consumer.close())
      return consumer
    }
    const expectOnce = async () => {
      let sent: number[] = []
      const isSettled = async () => {
        if ((await client.admin.describeGroup(group))[0]!.lag !== 0) return false
        sent = []
        for await (const { value } of client.stream(output, { from: 'earliest', until: 'end' }))
          sent.push(value)
        return sent.length >= length
      }
      await cluster.waitUntil('all are settled', isSettled, { timeoutMs: 60_000, everyMs: 100 })
      expect(await column(`select id from ${group} order by 1`)).toEqual(ids)
      expect(sent.sort((one, other) => one - other)).toEqual(ids)
    }
    return { group, input, consume, errors, expectOnce }
  }

  test('two consumers on a pool of 10 whose handlers take a second connection', async () => {
    const { consume, errors, expectOnce } = await sceneOf(200)
    const shared = server.pool({ max: 10 })
    await Promise.all([1, 2].map(() => consume(shared, () => shared.query('select 1'))))
    await expectOnce()
    expect(errors).toEqual([])
  })

  test('a failed statement that is swallowed fails the attempt, which sends nothing', async () => {
    const { consume, errors, expectOnce } = await sceneOf(1)
    await consume(pool, (tx, { attempt }) => tx.query(`select 1 / ${attempt - 1}`).catch(() => {}))
    await expectOnce()
    expect(errors).toEqual([expect.stringMatching(/select 1 \/ 0.*division by zero/)])
  })

  test('8 serializable handlers raise one counter, and spend no attempt', async () => {
    const { consume, errors, expectOnce } = await sceneOf(80)
    await pool.query('create table counter as select 0 as count')
    const raise = vi.fn<Work>((tx) => tx.query('update counter set count = count + 1'))
    await consume(server.pool({ options: '-c default_transaction_isolation=serializable' }), raise)
    await expectOnce()
    expect([await column('select * from counter'), errors]).toEqual([[80], []])
    expect(raise.mock.calls.length).toBeGreaterThan(80)
  })

  test.each([
    ['answer', 1],
    ['request', 2],
  ] as const)('the %s of COMMIT is lost, and the database away', async (lost, runs) => {
    const { consume, errors, expectOnce } = await sceneOf(1)
    const proxy = await statementProxy(server.port)
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const work = vi.fn().mockImplementationOnce(() => {
      proxy.next = { statement: 'commit', lost, after: 'away' }
    })
    const own = server.pool({ port: proxy.port })
    const connect = vi.spyOn(own, 'connect')
    await consume(own, work)
    await cluster.waitUntil('it has tried again and again', () => connect.mock.calls.length > 5)
    proxy.away = false
    await expectOnce()
    expect([work.mock.calls.length, errors]).toEqual([runs, []])
    expect(warn.mock.calls.join()).toContain('waits for the store')
  })

  test('a consumer without rights on the table says so, and spends no attempt until it has them', async () => {
    const { consume, errors, expectOnce } = await sceneOf(1)
    await postgresStore(pool).databaseId()
    await pool.query(`create role clerk login password '${server.environment['PGPASSWORD']}'`)
    using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    await consume(server.pool({ user: 'clerk' }), () => {})
    await cluster.waitUntil('it warns', () => warn.mock.calls.join().includes('grant that right'))
    await pool.query('grant all on all tables in schema public to clerk')
    await expectOnce()
    expect(errors).toEqual([])
  })

  test('a reset during COMMIT loses no record, and the mark is kept for 40 days', async () => {
    const { group, input, consume, expectOnce } = await sceneOf(1)
    await pool.query(`create function wait() returns trigger language plpgsql
        as $$ begin perform pg_advisory_xact_lock(8); return new; end $$;
      create constraint trigger wait after insert on ${group} initially deferred
        for each row execute function wait()`)
    const locker = await pool.connect()
    onTestFinished(() => locker.release(true))
    await locker.query('select pg_advisory_lock(8)')
    const consumer = await consume(server.pool(), () => {})
    const isBlocked = async () =>
      (await column('select 1 from pg_locks where not granted')).length > 0
    await cluster.waitUntil('COMMIT waits', isBlocked)
    await client.admin.resetGroup(group, input, { to: 'latest' })
    await locker.query('select pg_advisory_unlock(8)')
    await expectOnce()
    await consumer.close()
    const days = await column(`select distinct split_part(key, '/', 2)
        || ' ' || extract(day from expires_at - created_at)
      from quorate_once where split_part(key, '/', 3) = '${group}'`)
    expect(days).toEqual(['mark 40'])
  })

  test('a time-out frees the rows of a handler that goes on', async () => {
    const { consume, errors, expectOnce } = await sceneOf(1)
    const work = vi.fn<Work>().mockImplementationOnce(async (tx) => {
      await tx.query('select pg_advisory_xact_lock(7)')
      await pool.query('select pg_advisory_xact_lock(7)')
    })
    await consume(pool, work, 1000)
    await expectOnce()
    expect(errors).toEqual([expect.stringContaining('`timeout`')])
  })

  test.each([
    ['exact with a store', 'store'],
    ['wrong without one', 'plain'],
  ] as const)(
    'while consumers and nodes are killed, balances are %s',
    async (_title, way) => {
      await using run = new AccountsRun(cluster, server, way)
      expect(problemsOf(await run.run(2, 1))).toEqual([])
    },
    180_000,
  )
})
