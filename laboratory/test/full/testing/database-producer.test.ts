import { DatabaseSync } from 'node:sqlite'
import {
  cancelTimer,
  type DatabaseProducer,
  type DatabaseStore,
  type Decision,
  memoryStore,
  runOnce,
  sqliteStore,
  TerminalError,
  type TransactionalSend,
  topic,
} from '@quorate/client'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type ProcessContext, testCluster } from '../../../src/testing/index.ts'

const orders = topic<string>('orders', { key: () => 'order-7' })
const never = () => new Promise<never>(() => {})
const refusal = (code: string, text = '') => ({
  code: `QUORATE_${code}`,
  message: expect.stringContaining(text),
})

async function shop() {
  const cluster = await testCluster({ nodes: 1, seed: 1 })
  onTestFinished(() => cluster.close())
  const client = await cluster.connect()
  await client.admin.createTopic('orders', { partitions: 1 })
  const database = new DatabaseSync(':memory:')
  database.exec('create table orders (name text)')
  const rows = (sql = 'select name from orders') =>
    database.prepare(sql).all().flatMap(Object.values)
  const delivered = async () => {
    for (let seconds = 0; (await client.admin.listTransactions()).length > 0; seconds += 1) {
      expect(seconds).toBeLessThan(15)
      await cluster.advance('1s')
    }
    await cluster.advance(100)
    const values: string[] = []
    for await (const { value } of client.stream(orders, { from: 'earliest', until: 'end' }))
      values.push(value)
    return values
  }
  /** A process with a producer, which lives on after `run`. */
  const service = <Tx>(
    store: DatabaseStore<Tx>,
    run: (producer: DatabaseProducer<Tx>, context: ProcessContext) => Promise<unknown>,
  ) =>
    cluster.process('service', async (context) => {
      await run((await context.connect()).producer({ store }), context)
      await never()
    })
  return { cluster, client, database, store: sqliteStore(database), rows, delivered, service }
}

const order = (producer: DatabaseProducer<DatabaseSync>, name: string, then?: () => unknown) =>
  producer.transaction(async (send, tx) => {
    tx.prepare('insert into orders values (?)').run(name)
    send(orders, name)
    await then?.()
    return name
  })

/** A store of somebody else, whose key enters with COMMIT. `fences`: `decide` inserts what it has not found. */
function mapStore(beforeCommit: () => unknown = () => {}, fences = true) {
  const keys = new Map<string, Decision>()
  const store: DatabaseStore<undefined> = {
    databaseId: async () => 'any text, ü',
    once: async ({ key, signature }, work) => {
      const result = await work(undefined)
      await beforeCommit()
      if (keys.has(key)) throw new Error('duplicate key')
      keys.set(key, 'commit')
      return { state: 'done', first: true, signature, result }
    },
    decide: async (key) => {
      if (fences && !keys.has(key)) keys.set(key, 'rollback')
      return keys.get(key) ?? 'rollback'
    },
  }
  return { store, commits: () => [...keys.values()].filter((each) => each === 'commit').length }
}

test('work may outlast the time-out; close waits for it and leaves no row of its own', async () => {
  const { cluster, client, store, rows, delivered } = await shop()
  const producer = client.producer({ store })
  const done = order(producer, 'slow', () => cluster.sleep('12s'))
  await producer.close()
  expect([rows(), await delivered(), await done]).toEqual([['slow'], ['slow'], 'slow'])
  expect(rows(`select key from quorate_once where key != ''`)).toEqual([])
  await expect(order(producer, 'late')).rejects.toMatchObject(refusal('CLOSED'))
})

test('work that never returns is rolled back after 5 minutes, or by a close that does not wait', async () => {
  const { cluster, client, store, rows } = await shop()
  const producer = client.producer({ store })
  await expect(order(producer, 'a', never)).rejects.toMatchObject(
    refusal('TRANSACTION_ABORTED', 'not returned'),
  )
  const open = Promise.allSettled([order(producer, 'b', never), order(producer, 'c')])
  await cluster.advance(10)
  for (const each of [producer, client.producer({ store })]) {
    await expect(each.transaction(never, { timeout: 50 })).rejects.toThrow(
      'all connections of the store are in use',
    )
  }
  await client.close({ signal: AbortSignal.abort() })
  expect(await open).toMatchObject(Array(2).fill({ reason: refusal('CLOSED') }))
  expect(rows()).toEqual([])
})

test('a delay, an unknown topic and a transaction inside fail the row too', async () => {
  const { client, store, database, rows, delivered } = await shop()
  expect(() => client.producer({ store: database as never })).toThrow('pass postgresStore(pool)')
  const producer = client.producer({ store })
  const sending = (name: string, options: object) =>
    producer.transaction((send, tx) => {
      tx.exec(`insert into orders values ('a')`)
      send(orders, 'a')
      send(topic(name), 'b', options)
    })
  await expect(sending('orders', { delay: '4000d' })).rejects.toMatchObject(
    refusal('DELAY_TOO_LONG'),
  )
  await expect(sending('odrers', {})).rejects.toMatchObject(refusal('UNKNOWN_TOPIC'))
  await expect(order(producer, 'a', () => order(producer, 'b'))).rejects.toThrow('inside another')
  await producer.transaction((_send, tx) => tx.exec(`insert into orders values ('silent')`))
  expect([rows(), await delivered()]).toEqual([['silent'], []])
})

// Guarantee 52.
test('wherever a process is killed, records are the rows, in order; and runs repeat', async () => {
  const run = async () => {
    const { cluster, client, store, rows, delivered, service } = await shop()
    let begun = 0
    service(store, async (producer, { sleep }) => {
      for (;;) await order(producer, `order ${begun++}`, () => sleep(1))
    })
    for (let life = 0; life < 20; life += 1) {
      const before = begun
      await cluster.until(() => begun > before + 1)
      await cluster.advance(life)
      await cluster.restart('service')
    }
    await cluster.crash('service')
    for (let count = 0; count < 3; count += 1) client.producer({ store })
    expect(await delivered()).toEqual(rows())
    expect(rows('select key from quorate_once where result is null')).not.toEqual([])
    return cluster.hash
  }
  expect(await run()).toBe(await run())
})

const create = (producer: DatabaseProducer<DatabaseSync>): Promise<unknown> =>
  order(producer, 'created')

/** Has committed its work, and is dead before it could tell the broker. */
async function killedAfterCommit(work = create) {
  const all = await shop()
  const store = sqliteStore(all.database, { keep: 1 })
  let isCommitted = false
  const once: typeof store.once = async (entry, work) => {
    await store.once(entry, work)
    isCommitted = true
    return never()
  }
  all.service({ ...store, once }, work)
  await all.cluster.until(() => isCommitted)
  await all.cluster.crash('service')
  return { ...all, store }
}

test('a later record of the key waits for that of a killed process, whose row outlives `keep`', async () => {
  const { cluster, client, store, delivered } = await killedAfterCommit()
  await cluster.advance(100)
  await order(client.producer({ store }), 'paid')
  expect(await delivered()).toEqual(['created', 'paid'])
})

test.each(['cancel', 'replace'])(
  'whoever has seen the commit of a killed process can %s its timer',
  async (action) => {
    const timer = { delay: '5s', timer: 'order-7' } as const
    const { cluster, client, store, delivered } = await killedAfterCommit((producer) =>
      producer.transaction((send) => send(orders, 'timeout', timer)),
    )
    const plain = client.producer()
    const acting =
      action === 'cancel'
        ? plain.cancel(orders, { timer: timer.timer })
        : plain.send(orders, 'newer', timer)
    await cluster.advance(500)
    client.producer({ store })
    if (action === 'cancel') expect(await acting).toBe(true)
    await cluster.advance('6s')
    expect(await delivered()).toEqual(action === 'cancel' ? [] : ['newer'])
  },
)

test('a producer that sends nothing answers, also when its database comes late', async () => {
  const { cluster, client, store, delivered } = await killedAfterCommit()
  await cluster.advance('20s')
  const databaseId = vi.fn(store.databaseId).mockRejectedValueOnce(new Error('starting up'))
  client.producer({ store: { ...store, databaseId } })
  expect(await delivered()).toEqual(['created'])
  expect(JSON.stringify(cluster.timeline)).toContain('keeps trying: starting up')
})

test.each([
  ['with the fence, the COMMIT of a frozen sender fails', true, 0, 'duplicate key'],
  [
    '"no row, so rollback" without the fence loses the message',
    false,
    1,
    'the database has committed',
  ],
])('%s', async (_title, fences, committed, told) => {
  const { cluster, client, delivered, service } = await shop()
  let sleep: ProcessContext['sleep']
  const beforeCommit = vi.fn(() => sleep(100))
  const { store, commits } = mapStore(beforeCommit, fences)
  let error: unknown
  service(store, async (producer, context) => {
    sleep = context.sleep
    error = await producer.transaction((send) => send(orders, 'a')).catch(String)
  })
  client.producer({ store })
  await cluster.until(() => beforeCommit.mock.calls.length)
  await cluster.pause('service', { for: '40s' })
  await cluster.advance('41s')
  await cluster.until(() => error)
  expect([commits(), await delivered()]).toEqual([committed, []])
  expect(error).toContain(told)
})

test('while the cluster is away, one transaction at a time has a connection', async () => {
  const { cluster, client, delivered } = await shop()
  const { store, commits } = mapStore()
  let connections = 0
  const once: typeof store.once = (entry, work) => {
    connections += 1
    return store.once(entry, work).finally(() => connections--)
  }
  const producer = client.producer({ store: { ...store, once } })
  const next = () => producer.transaction((send) => send(orders, 'a'))
  await next()
  await cluster.crash('n1')
  const calls: Promise<unknown>[] = []
  const used: number[] = []
  while (calls.length < 400) {
    calls.push(next().catch((error) => error.outcome))
    await cluster.advance(100)
    used.push(connections)
  }
  expect(Math.max(...used)).toBeLessThanOrEqual(11)
  expect(Math.max(...used.slice(120))).toBe(1)
  await cluster.restart('n1')
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['not-applied', undefined]))
  expect(await delivered()).toHaveLength(commits())
})

test('another store may repeat the work, lose the answer to COMMIT, or give up during the hold', async () => {
  const { cluster, client, delivered } = await shop()
  const { store, commits } = mapStore()
  const [once, decide] = [vi.fn(store.once), vi.fn(store.decide)]
  const producer = client.producer({ store: { ...store, once, decide } })
  let runs = 0
  const next = () => producer.transaction((send) => send(orders, `run ${++runs}`))
  const fail = () => Promise.reject(new Error('connection reset'))

  once.mockImplementationOnce((entry, work) => work(undefined).then(() => store.once(entry, work)))
  await next()
  once.mockImplementation((entry, work) => store.once(entry, work).then(fail))
  await next()
  decide.mockResolvedValueOnce('yes' as never)
  await expect(next()).rejects.toMatchObject(refusal('UNDECIDED', 'connection reset'))
  once.mockImplementation((entry, work) =>
    Promise.race([store.once(entry, work), cluster.sleep(0).then(fail)]),
  )
  await expect(next()).rejects.toThrow('connection reset')
  expect([await delivered(), commits()]).toEqual([['run 2', 'run 3', 'run 4'], 3])
})

const call = { operation: 'order', caller: 'ada', key: 'k', input: 'tea' }
const sending =
  (name: string, then?: () => unknown) =>
  async (send: TransactionalSend): Promise<string> => {
    send(orders, name)
    await then?.()
    return name
  }

const stores: [string, (database: DatabaseSync) => DatabaseStore<unknown>][] = [
  ['sqliteStore', (database) => sqliteStore(database)],
  ['memoryStore', memoryStore],
]

describe.each(stores)('producer.runOnce with %s', (_name, storeOn) => {
  // Guarantee 71.
  test('repeated and concurrent calls get the first result and send nothing', async () => {
    const { cluster, client, database, delivered } = await shop()
    const store = storeOn(database)
    const [one, other] = [client.producer({ store }), client.producer({ store })]
    const first = one.runOnce(
      call,
      sending('first', () => cluster.sleep('12s')),
    )
    await cluster.advance(100)
    for (const producer of [one, other]) {
      await expect(
        producer.runOnce({ ...call, wait: 200 }, sending('impatient')),
      ).rejects.toMatchObject(refusal('IN_PROGRESS'))
    }
    const waiting = [one, other].map((each) => each.runOnce({ ...call, wait: '1m' }, sending('b')))
    await one.close()
    expect(await Promise.all([first, ...waiting])).toEqual(['first', 'first', 'first'])
    await expect(one.runOnce(call, sending('c'))).rejects.toMatchObject(refusal('CLOSED'))
    expect(await other.runOnce(call, sending('d'))).toBe('first')
    await expect(other.runOnce({ ...call, input: 'coffee' }, sending('e'))).rejects.toMatchObject(
      refusal('IDEMPOTENCY_MISMATCH'),
    )
    // The function `runOnce` and the method share their results. The function runs in a simulated process, because
    // by the real clock the method's result has long expired.
    const results: string[] = []
    cluster.process('job', async () => {
      results.push(await runOnce(store, call, () => 'f'))
      results.push(await runOnce(store, { ...call, key: 'plain' }, () => 'plain'))
      await never()
    })
    await cluster.advance('1s')
    expect(results).toEqual(['first', 'plain'])
    expect(await other.runOnce({ ...call, key: 'plain' }, sending('g'))).toBe('plain')
    expect(await delivered()).toEqual(['first'])
  })

  test('work that fails sends nothing, and only a TerminalError is remembered', async () => {
    const { client, database, delivered } = await shop()
    const producer = client.producer({ store: storeOn(database) })
    const failing = (error: Error) =>
      producer.runOnce(
        call,
        sending('a', () => Promise.reject(error)),
      )
    await expect(failing(new Error('declined'))).rejects.toThrow('declined')
    const dated = producer.runOnce(call, (send) => [send(orders, 'b'), new Date()][1])
    await expect(dated).rejects.toMatchObject(refusal('INVALID_ARGUMENT', 'Date'))
    const misspelt = producer.runOnce(call, (send) => send(topic('odrers'), 'c'))
    await expect(misspelt).rejects.toMatchObject(refusal('UNKNOWN_TOPIC'))
    await expect(failing(new TerminalError('sold out'))).rejects.toThrow('sold out')
    await expect(producer.runOnce(call, sending('d'))).rejects.toEqual(
      new TerminalError('sold out'),
    )
    expect(await delivered()).toEqual([])
  })
})

describe.each(stores)('producer.runOnce with %s under faults', (_name, storeOn) => {
  // Guarantee 71.
  test('wherever a process is killed, each call that it repeats sends its record once', async () => {
    const { cluster, client, database, delivered, service } = await shop()
    const store = storeOn(database)
    const results: string[] = []
    let [runs, repeated] = [0, 0]
    const next = async (producer: DatabaseProducer<unknown>, pause?: () => unknown) => {
      const before = runs
      const key = String(results.length)
      const work = (send: TransactionalSend) => sending(`run ${runs++}`, pause)(send)
      results.push(await producer.runOnce({ ...call, key }, work))
      if (runs === before) repeated += 1
    }
    service(store, async (producer, { sleep }) => {
      for (;;) await next(producer, () => sleep(10))
    })
    for (let life = 0; life < 12; life += 1) {
      const before = results.length
      await cluster.until(() => results.length > before + 1)
      await cluster.advance(life * 3)
      await cluster.restart('service')
    }
    await cluster.crash('service')
    await next(client.producer({ store }))
    expect(await delivered()).toEqual(results)
    // Some processes were killed before their commit, and some after it.
    expect(Math.min(runs - results.length, repeated)).toBeGreaterThan(0)
  })
})

test('while the cluster is down, runOnce commits only work that sends nothing', async () => {
  const { cluster, client, store, rows, delivered } = await shop()
  const producer = client.producer({ store })
  const insert = (key: string, sends = true) =>
    producer.runOnce({ ...call, key }, (send, tx) => {
      tx.prepare('insert into orders values (?)').run(key)
      if (sends) send(orders, key)
      return key
    })
  await insert('before')
  await cluster.crash('n1')
  await expect(insert('during')).rejects.toMatchObject({ outcome: 'not-applied' })
  expect([await insert('before'), await insert('silent', false)]).toEqual(['before', 'silent'])
  expect(rows()).toEqual(['before', 'silent'])
  await cluster.restart('n1')
  await insert('during')
  await producer.close()
  expect(await delivered()).toEqual(['before', 'during'])
  expect(rows(`select substr(key, 1, 5) from quorate_once where key != ''`)).toEqual(
    Array(3).fill('once/'),
  )
})

test('runOnce refuses a custom store, a missing store, invalid options and nesting', async () => {
  const { client, store } = await shop()
  const work = vi.fn()
  for (const custom of [mapStore().store, { ...store }]) {
    await expect(
      client.producer<unknown>({ store: custom }).runOnce(call, work),
    ).rejects.toMatchObject(refusal('UNSUPPORTED', 'custom store'))
  }
  // @ts-expect-error A producer without a store has no usable `runOnce`.
  await expect(client.producer().runOnce(call, work)).rejects.toThrow('needs a store')
  const producer = client.producer({ store })
  await expect(producer.runOnce({ ...call, caller: '' }, work)).rejects.toThrow('caller is')
  await expect(producer.runOnce(call, 'work' as never)).rejects.toThrow('not a function')
  await expect(producer.runOnce(call, () => producer.runOnce(call, work))).rejects.toThrow(
    'inside another',
  )
  expect(work).not.toHaveBeenCalled()
})

// Guarantee 91.
test('runOnce cancels a timer with its first successful call, and not again when it is repeated', async () => {
  const { client, store } = await shop()
  const producer = client.producer({ store })
  const set = () => client.producer().send(orders, 'ends', { delay: '14d', timer: 'trial' })
  const pending = async () => (await client.admin.listDelayed(orders)).length
  const pay = (then = () => {}) =>
    producer.runOnce({ operation: 'pay', caller: 'ada', key: '1', input: {} }, (send) => {
      cancelTimer(send, orders, { timer: 'trial' })
      then()
    })
  await set()
  await expect(pay(() => expect.fail('declined'))).rejects.toThrow('declined')
  expect(await pending()).toBe(1)
  await pay()
  expect(await pending()).toBe(0)
  await set()
  await pay()
  await producer.close()
  expect(await pending()).toBe(1)
})

test('a check completes the cancellation of a process that was killed after COMMIT', async () => {
  const { client, store, delivered } = await killedAfterCommit(async (producer) => {
    await producer.send(orders, 'ends', { delay: '14d', timer: 'trial' })
    await producer.transaction((send) => cancelTimer(send, orders, { timer: 'trial' }))
  })
  expect(await client.admin.listDelayed(orders)).toHaveLength(1)
  client.producer({ store })
  expect([await delivered(), await client.admin.listDelayed(orders)]).toEqual([[], []])
})

test('runOnce without a quorum says that it found no leader, and what to check', async () => {
  await using cluster = await testCluster({ nodes: 3, seed: 1 })
  const client = await cluster.connect()
  await client.admin.createTopic(orders, { partitions: 1 })
  const producer = client.producer({ store: sqliteStore(new DatabaseSync(':memory:')) })
  const place = (key: string) => producer.runOnce({ ...call, key }, (send) => send(orders, key))
  await place('before')
  const leader = await cluster.leader(orders)
  for (const node of ['n1', 'n2', 'n3']) if (node !== leader) await cluster.crash(node)
  await expect(place('during')).rejects.toThrow(
    /orders\/0; no leader was found before the deadline.*quorate cluster status/,
  )
})
