// Which database is asked about a half message: with cloned servers, with a table that is replaced, and
// with producers of earlier releases.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { type Client, postgresStore, type Topic, topic } from '@quorate/client'
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { casesOfTier } from '../../../../scripts/testing/tier.ts'
import { PostgresServer } from '../../../src/process/postgres-server.ts'
import { releasedProgram } from '../../../src/released/released-program.ts'
import { isNewest, levelOf, releases } from '../../../src/released/releases.ts'
import { needs } from '../../support/needs.ts'
import { statementProxy } from '../../support/statement-proxy.ts'

const checkout = resolve(import.meta.dirname, '../../../..')
const dyingProducer = resolve(import.meta.dirname, '../../support/dying-producer-main.ts')
const withStores = releases.filter(({ level }) => level >= levelOf.heldRecords)

describe('two PostgreSQL servers cloned from one empty image', needs('postgres'), () => {
  let original: PostgresServer
  let clone: PostgresServer
  let cluster: PlannedCluster
  let client: Client
  let things: Topic<number>
  /** Selects the test's schema. */
  let options: string
  let tests = 0
  beforeAll(async () => {
    original = await PostgresServer.start()
    // Each test has a schema whose store table has the same oid on both servers.
    const admin = original.pool()
    for (let index = 0; index < 7 + 2 * withStores.length; index += 1) {
      await admin.query(`create schema shop${index} create table things (id int)
        create table quorate_once (key text primary key, signature text not null, result text,
          created_at timestamptz not null, expires_at timestamptz)`)
    }
    clone = await original.clone('independent')
    cluster = await PlannedCluster.start()
    client = await cluster.connect()
  })
  afterAll(() => Promise.all([cluster?.stop(), original?.stop(), clone?.stop()]))
  beforeEach(async () => {
    things = topic<number>(`shop${tests++}`)
    options = `-c search_path=${things.name}`
    await client.admin.createTopic(things.name, { partitions: 1 })
  })

  const producerAt = (server: PostgresServer) => {
    const producer = client.producer({ store: postgresStore(server.pool({ options })) })
    onTestFinished(() => producer.close())
    return producer
  }
  const open = async () =>
    (await client.admin.listTransactions()).filter((each) => each.topic === things.name)
  const waitUntil = (what: string, holds: () => Promise<boolean>) =>
    cluster.waitUntil(what, holds, { timeoutMs: 60_000, everyMs: 100 })

  /** Runs a transaction on the original with the client in `folder`, which is killed at its COMMIT. */
  async function killed(folder: string, value: number, moment: 'before' | 'after'): Promise<void> {
    const words = [dyingProducer, folder, cluster.servers[0]!, things.name, String(value), moment]
    const env = { ...original.environment, PGOPTIONS: options }
    const child = spawn(process.execPath, words, { env, stdio: 'inherit' })
    onTestFinished(() => void child.kill('SIGKILL'))
    expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
  }

  async function delivered(): Promise<number[]> {
    await waitUntil('all are decided', async () => (await open()).length === 0)
    const values: number[] = []
    for await (const { value } of client.stream(things, { from: 'earliest', until: 'end' }))
      values.push(value)
    return values
  }

  // Guarantee 52.
  test('the clone is not asked about a commit of the original, which answers later', async () => {
    await producerAt(clone).transaction(() => {})
    await killed(checkout, 1, 'after')
    const [half] = await open()
    await waitUntil('the cluster has nobody to ask', async () => {
      expect(await client.admin.checkTransaction(half!.id)).toBe('unknown')
      return (await open())[0]!.lastError?.includes('no member') === true
    })
    producerAt(original)
    expect(await delivered()).toEqual([1])
  })

  test('a producer whose pool is moved to the clone no longer decides for the original', async () => {
    const proxy = await statementProxy(original.port)
    const pool = original.pool({ options, port: proxy.port, maxUses: 1 })
    await using moved = client.producer({ store: postgresStore(pool) })
    await moved.transaction(() => {})
    proxy.target = clone.port
    using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    await killed(checkout, 1, 'after')
    await waitUntil('it is asked', async () => warned.mock.calls.join().includes('has changed'))
    producerAt(original)
    expect(await delivered()).toEqual([1])
  })

  test.each(['as it is', 'wrapped'])(
    'a producer with its store %s follows a new table',
    async (kind) => {
      const proxy = await statementProxy(original.port)
      const store = postgresStore(original.pool({ options, port: proxy.port }))
      const wrapper: typeof store = { ...store, once: (entry, work) => store.once(entry, work) }
      await using producer = client.producer({ store: kind === 'wrapped' ? wrapper : store })
      // A committed transaction would be cleaned up later, and the proxy could lose that COMMIT instead.
      const joining = producer.transaction(() => Promise.reject(new Error('only joins')))
      await expect(joining).rejects.toThrow('only joins')
      const admin = original.pool({ options })
      await admin.query('drop table quorate_once')
      await producerAt(original).transaction(() => {})
      using _warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
      const undecided = producer.transaction(async (send, tx) => {
        await tx.query('insert into things values (1)')
        send(things, 1)
        proxy.next = { statement: 'commit', lost: 'answer', after: 'away' }
      })
      await expect(undecided).rejects.toMatchObject({ code: 'QUORATE_UNDECIDED' })
      await producer.close()
      expect((await admin.query('table things')).rows).toEqual([{ id: 1 }])
      expect(await delivered()).toEqual([1])
    },
  )

  test('a cleanup of old rows that never expire keeps the id', async () => {
    const pool = original.pool({ options })
    const id = await postgresStore(pool).databaseId()
    await pool.query('delete from quorate_once where expires_at is null and created_at < now()')
    expect(await postgresStore(pool).databaseId()).toBe(id)
  })

  test('a token that a dump has brought from another database is replaced', async () => {
    const idAt = (server: PostgresServer) => postgresStore(server.pool({ options })).databaseId()
    for (const server of [original, clone]) {
      const restored = `insert into quorate_once values ('', 'postgres/1/2/3', 'token', now(), null)`
      await server.pool({ options }).query(restored)
    }
    const ids = await Promise.all([original, original, clone].map(idAt))
    expect(ids.map((id) => id === ids[0])).toEqual([true, true, false])
  })

  test('a promoted standby decides for its former primary', async () => {
    await killed(checkout, 1, 'after')
    await using standby = await original.clone('standby')
    await standby.pool().query('select pg_promote()')
    await using _answering = client.producer({ store: postgresStore(standby.pool({ options })) })
    expect(await delivered()).toEqual([1])
  })

  describe.each(casesOfTier(withStores, isNewest))('beside a producer of $commit', (release) => {
    const released = needs('git-history')

    test('its half messages are decided, and keep their order with ours', released, async () => {
      const producer = producerAt(original)
      await killed(releasedProgram(release), 1, 'before')
      await killed(releasedProgram(release), 2, 'after')
      await killed(checkout, 3, 'before')
      await producer.transaction((send) => send(things, 4, { key: 'one key' }))
      expect(await delivered()).toEqual([2, 4])
    })

    // A later release names the server in its database id, so a clone is never asked.
    if (release.level >= levelOf.serverBoundStores) return
    test('a clone that is asked first leaves the answer to the original', released, async () => {
      await producerAt(clone).transaction(() => {})
      await killed(releasedProgram(release), 1, 'after')
      const hasAnswered = async () => (await open())[0]!.lastError?.includes('a clone') === true
      await waitUntil('the clone has answered', hasAnswered)
      producerAt(original)
      expect(await delivered()).toEqual([1])
    })
  })
})
