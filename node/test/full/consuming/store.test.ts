// Consumers with a store: which messages find a mark, and what their acks send.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { describeFailure } from '@quorate/cli/failure'
import { inFlagWords } from '@quorate/cli/flag-wording'
import {
  type ConsumeOptions,
  cancelTimer,
  type Message,
  memoryStore,
  runOnce,
  type Store,
  sqliteStore,
  topic,
} from '@quorate/client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type Job, jobs, never, range, sceneOf } from '../../consuming/support/scene.ts'

const results = topic<number>('results')
const byKey = { idempotencyKey: ({ key }: Job) => key }
const oneAttempt = { retry: { attempts: 1 } }

async function shopOf({ nodes = 1 as 1 | 3, partitions = 1, seed = 1, file = ':memory:' } = {}) {
  const scene = await sceneOf(nodes, partitions, seed)
  const { cluster, client } = scene
  await client.admin.createTopic(results, { partitions: 1 })
  const database = new DatabaseSync(file)
  database.exec('pragma synchronous = off; create table if not exists done (number int)')
  const store = sqliteStore(database)
  const producer = client.producer()
  const errors: string[] = []
  const consume = (
    options: Partial<ConsumeOptions<Job, DatabaseSync>> = {},
    then: (message: Message<Job>) => unknown = () => {},
    own = client,
  ) => {
    const onError = (error: unknown) => errors.push(Object(error).code ?? Object(error).message)
    return own.consume(jobs, { group: 'g', store, onError, ...options }, (message, tx) => {
      tx.prepare('insert into done values (?)').run(message.value.number)
      message.send(results, message.value.number)
      return then(message)
    })
  }
  /** The store shares this connection, so a row is visible before its COMMIT. */
  const untilCommitted = (count: number) =>
    cluster.until(() => rows().length === count && !database.isTransaction)
  const rows = () => database.prepare('select * from done order by 1').all().flatMap(Object.values)
  const sent = async () => {
    const records = []
    for await (const record of client.stream(results, { from: 'earliest', until: 'end' }))
      records.push(record)
    return records
  }
  return {
    ...{
      scene,
      cluster,
      client,
      admin: client.admin,
      database,
      store,
      errors,
      consume,
      rows,
      sent,
      untilCommitted,
    },
    send: (number: number, partition = 0, key = `k${number}`) =>
      producer.send(jobs, { key, number }, { partition, timestamp: new Date(1) }),
    /** The store, with something between COMMIT and ack. */
    afterCommit: (then: () => unknown): Store<DatabaseSync> => ({
      once: async (entry, work) => {
        const done = await store.once(entry, work)
        if (done.state === 'done' && done.first) await then()
        return done
      },
    }),
    expectDone: async (numbers: number[]) => {
      await scene.settled()
      const values = (await sent()).map(({ value }) => value).sort((one, other) => one - other)
      expect({ rows: rows(), values }).toEqual({ rows: numbers, values: numbers })
    },
  }
}

function databaseFile(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-marks-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return join(folder, 'shop.db')
}

const lose = () => Promise.reject(new Error('lost'))

test('a crash between COMMIT and ack repeats no work, and loses nothing of what was sent', async () => {
  const { scene, cluster, consume, send, rows, sent, afterCommit, untilCommitted } = await shopOf()
  const options = { key: 'ü\0', headers: { empty: '' }, timestamp: new Date(7), ttl: '1h' } as const
  await send(1)
  cluster.process('first', async ({ connect }) => {
    await consume(
      { store: afterCommit(never) },
      (it) => it.send(results, 2, options),
      await connect(),
    )
    await never()
  })
  await untilCommitted(1)
  await cluster.crash('first')
  expect(await sent()).toEqual([])
  await consume({}, lose)
  await scene.settled()
  const headers = { empty: '', 'q-expires-at': expect.any(String) }
  expect(rows()).toEqual([1])
  expect(await sent()).toMatchObject([
    { value: 1, key: null },
    { value: 2, key: options.key, timestamp: options.timestamp, headers },
  ])
})

test('a crash between COMMIT and ack restarts no delay, and only such a mark is closed to version 0.2.0', async () => {
  const { scene, cluster, admin, database, consume, send, rows, afterCommit, untilCommitted } =
    await shopOf()
  await send(1)
  let handledMs = 0
  cluster.process('first', async ({ connect }) => {
    const delaying = (message: Message<Job>) => {
      handledMs = cluster.now()
      message.send(results, 2, { delay: '1h', timer: 'ü', ttl: '1m' })
    }
    await consume({ store: afterCommit(never) }, delaying, await connect())
    await never()
  })
  await untilCommitted(1)
  await cluster.advance('3s')
  await cluster.crash('first')
  await send(3)
  await consume()
  await scene.settled()
  const [pending, ...more] = await admin.listDelayed(results)
  const dueMs = pending!.deliverAtMs
  expect([rows(), pending!.timer, more]).toEqual([[1, 3], 'ü', []])
  expect(dueMs - handledMs).toBeGreaterThanOrEqual(3_600_000)
  expect(dueMs - handledMs).toBeLessThan(3_600_050)
  expect(pending!.headers['q-expires-at']).toBe(String(dueMs + 60_000))
  // Version 0.2.0 reads a mark with `JSON.parse(text).sends.map(…)`, and fails the attempt if that throws.
  const marks = database
    .prepare(`select result from quorate_once where key like 'quorate/mark/%' order by key`)
    .all()
  const isOpen = marks.map(({ result }) => Array.isArray(JSON.parse(String(result)).sends))
  expect(isOpen).toEqual([false, true])
})

test('a delay that is too long fails the attempt before the database commits', async () => {
  const { scene, consume, send, rows, sent, errors } = await shopOf()
  await send(1)
  await consume(oneAttempt, (message) => message.send(results, 2, { delay: '4000d' }))
  await scene.settled()
  expect([errors, rows(), await sent()]).toEqual([['QUORATE_DELAY_TOO_LONG'], [], []])
})

test('a new leader knows the resets of the old one, and its delivery finds the mark', async () => {
  const { cluster, admin, consume, send, rows, afterCommit, expectDone, untilCommitted } =
    await shopOf({
      nodes: 3,
    })
  await send(1)
  await consume({ store: afterCommit(() => rows().length === 2 && never()) })
  await expectDone([1])
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  await untilCommitted(2)
  await cluster.crash(await cluster.leader(jobs))
  await expectDone([1, 1])
})

test.each([{}, byKey])(
  'a replayed dead letter finds the mark of its reset, with %o',
  async (key) => {
    const { scene, admin, consume, send, afterCommit, expectDone } = await shopOf()
    const once = vi.fn(afterCommit(lose).once)
    await consume({ ...key, ...oneAttempt, store: { once } })
    await send(1)
    for (const numbers of [[1], [1, 1]]) {
      await scene.settled()
      once.mockImplementationOnce(lose)
      for (const _death of range(2)) {
        expect(await admin.replayDeadLetters('g')).toEqual({ count: 1 })
        await scene.settled()
      }
      await expectDone(numbers)
      await admin.resetGroup('g', jobs, { to: 'earliest' })
    }
  },
)

test('a reset repeats the work, only where it goes back', async () => {
  const { admin, consume, send, rows, afterCommit, expectDone, untilCommitted } = await shopOf({
    partitions: 2,
  })
  await consume({ store: afterCommit(() => rows().length === 2 && never()) })
  await send(1, 0)
  await expectDone([1])
  await send(2, 1)
  await untilCommitted(2)
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  await expectDone([1, 1, 2])
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  await expectDone([1, 1, 1, 2, 2])
})

test('a reset tells whether the group has a store, and can keep its marks', async () => {
  const { scene, admin, consume, send, rows } = await shopOf()
  const reset = (options: object) => admin.resetGroup('g', jobs, { to: 'earliest', ...options })
  const first = await consume()
  await send(1)
  await scene.settled()
  expect(await reset({ dryRun: true })).toMatchObject({ usesStore: true })
  await first.close()
  await send(2)
  expect(await reset({ to: 'latest' })).not.toHaveProperty('usesStore')
  await consume()
  expect(await reset({ keepMarks: true })).toMatchObject({ keepsMarks: true })
  await scene.settled()
  expect(rows()).toEqual([1, 2])

  await reset({ to: { offsets: { 0: 1 } } })
  await scene.settled()
  const refusal = await reset({ keepMarks: true }).catch((error) => error)
  const context = { command: 'quorate group reset', verbose: false }
  expect(describeFailure(inFlagWords(refusal, []), context).text).toMatch(
    /^QUORATE_OFFSET_OUT_OF_RANGE: --keep-marks cannot go back before offset 2 of jobs\/0, because .*\nnext: .* --partition 0 --to 2 /,
  )
  expect(rows()).toEqual([1, 2, 2])
})

test('a group or topic that is made again, and another cluster, meet no old mark', async () => {
  const file = databaseFile()
  const { admin, consume, send, expectDone } = await shopOf({ file })
  const again = async (numbers: number[]) => {
    await using _consumer = await consume()
    await expectDone(numbers)
  }
  await send(1)
  await again([1])
  await admin.deleteGroup('g')
  await again([1, 1])
  await admin.deleteTopic(jobs)
  await admin.createTopic(jobs, { partitions: 1 })
  await send(1).catch(() => send(1))
  await again([1, 1, 1])
  const other = await shopOf({ file, seed: 2 })
  await other.send(1)
  await other.consume()
  await other.scene.settled()
  expect(other.rows()).toEqual([1, 1, 1, 1])
})

test('of records with one key only the first sends, also when the other is acked before it', async () => {
  const shop = await shopOf({ partitions: 2 })
  const { scene, cluster, admin, consume, send, expectDone } = shop
  await consume({ ...byKey, retry: { backoff: '1s' }, store: shop.afterCommit(lose) })
  await Promise.all([send(1, 0), send(1, 1)])
  await cluster.advance(300)
  expect([(await scene.group()).lag, shop.rows(), await shop.sent()]).toEqual([1, [1], []])
  await expectDone([1])
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  await Promise.all([send(1, 0), send(1, 1)])
  await expectDone([1, 1])
})

test('work that a reset repeats is done once, also when the mark of its key expires meanwhile', async () => {
  const { admin, database, consume, send, rows, afterCommit, expectDone } = await shopOf()
  const expire = () => database.exec(`delete from quorate_once where key like '%/key/%'`)
  await consume({
    ...byKey,
    store: afterCommit(() => rows().length === 2 && lose().finally(expire)),
  })
  await send(1)
  await expectDone([1])
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  await expectDone([1, 1])
})

test('another value under a key is a dead letter at once, and an empty key a failure', async () => {
  const { admin, consume, send, expectDone } = await shopOf()
  await consume({ ...byKey, retry: { attempts: 2, backoff: 100 } })
  await Promise.all([send(1), send(2, 0, 'k1'), send(3, 0, '')])
  await expectDone([1])
  expect(await admin.listDeadLetters('g')).toMatchObject([
    { attempts: 2, error: expect.stringContaining('idempotencyKey returned') },
    {
      attempts: 1,
      error: expect.stringMatching(/MISMATCH.*jobs\/0\/0 had the same idempotency key .k1/),
    },
  ])
})

test('a run that the store rolls back and repeats leaves nothing to the next one', async () => {
  const { consume, send, errors, expectDone } = await shopOf()
  const runs: Message<Job>[] = []
  await consume({}, (message) => {
    Object.assign(message.value, { number: 9 })
    if (runs.push(message) < 3) throw Object.assign(new Error('conflict'), { code: '40001' })
    expect(() => runs[0]!.send(results, 8)).toThrow('`await` missing')
  })
  await send(1)
  await expectDone([1])
  expect([runs.map(({ attempt }) => attempt), errors]).toEqual([[1, 1, 1], []])
})

test('a send that is refused rolls the work back, as does a transaction inside it', async () => {
  const { store, consume, send, errors, expectDone } = await shopOf()
  const validate = async () => ({ issues: [{ message: 'no' }] })
  const strict = topic('results', { schema: { '~standard': { version: 1, vendor: '', validate } } })
  const faults: ((message: Message<Job>) => unknown)[] = [
    (it) => expect(() => it.send(results, 1, { idempotencyKey: 'k' } as never)).toThrow(),
    (it) => it.send(strict, 1 as never),
    (it) => it.send(topic('missing'), 1),
    (it) => it.send(results, 1, { partition: 7 }),
    () => store.once({ key: 'inner', signature: '', waitMs: 0 }, async () => ''),
  ]
  await consume({ retry: { backoff: 0 } }, (message) => faults.shift()?.(message))
  await send(1)
  await expectDone([1])
  const wrong = 'QUORATE_INVALID_ARGUMENT'
  expect(errors).toEqual([wrong, 'QUORATE_SCHEMA_INVALID', 'QUORATE_UNKNOWN_TOPIC', wrong, wrong])
})

test.each(['time-out', 'lost lease', 'close'])('a %s ends the transaction', async (end) => {
  const { cluster, admin, database, consume, send, rows, expectDone } = await shopOf()
  const slow = vi.fn().mockImplementationOnce(() => cluster.sleep('3s'))
  const consumer = await consume({ timeout: '1s', retry: { backoff: 0 } }, slow)
  await send(1)
  await cluster.until(() => database.isTransaction)
  if (end === 'lost lease') await admin.resetGroup('g', jobs, { to: 'earliest' })
  if (end === 'close') await consumer.close({ signal: AbortSignal.abort() })
  await cluster.advance(end === 'time-out' ? 1100 : 100)
  expect([database.isTransaction, rows()]).toEqual([false, []])
  if (end === 'close') await consume()
  await expectDone([1])
})

test('a busy file costs no attempt and no time, is warned of, and holds up no close', async () => {
  const file = databaseFile()
  const { scene, cluster, database, consume, errors, expectDone } = await shopOf({ file })
  database.exec('pragma journal_mode = wal')
  const third = new DatabaseSync(file)
  third.exec('begin immediate')
  const member = () => {
    const store = sqliteStore(new DatabaseSync(file))
    return consume({ timeout: 100, retry: { attempts: 2 }, store }, () => cluster.sleep(40))
  }
  const [leaver] = await Promise.all(range(3).map(member))
  await scene.send(40)
  await cluster.advance('3s')
  expect(await scene.timeOf(() => leaver!.close())).toBeLessThan(100)
  await cluster.advance('9s')
  third.exec('commit')
  await expectDone(range(40))
  expect(errors).toEqual([])
  expect(scene.warnings).toEqual(range(2).map(() => expect.stringContaining('waits for the store')))
})

test('a twin in progress is waited for, and its failure leaves the work to the other', async () => {
  const { cluster, consume, send, errors, expectDone } = await shopOf({ partitions: 2 })
  const work = vi.fn().mockImplementationOnce(() => cluster.sleep('3s').then(lose))
  await consume(byKey, work)
  await Promise.all([send(1, 0), send(1, 1)])
  await expectDone([1])
  expect([errors, work.mock.calls.map(([{ attempt }]) => attempt)]).toEqual([['lost'], [1, 1]])
})

test('a store that keeps nothing, or answers nonsense, gets no message acked', async () => {
  const { store, consume, send, errors, expectDone } = await shopOf()
  const once = vi.fn(store.once).mockResolvedValueOnce(undefined as never)
  once.mockResolvedValueOnce({ state: 'done', first: false, signature: '', result: '' })
  await consume({ store: { once }, retry: { backoff: 0 } })
  await send(1)
  await expectDone([1])
  expect(errors).toEqual(range(2).map(() => 'QUORATE_INVALID_ARGUMENT'))
})

// Guarantee 91.
test('a cancellation survives a crash between COMMIT and ack', async () => {
  const { cluster, client, admin, consume, send, afterCommit, expectDone, untilCommitted } =
    await shopOf()
  await client.producer().send(results, 2, { delay: '400d', timer: 'trial' })
  await send(1)
  cluster.process('first', async ({ connect }) => {
    const cancelling = (message: Message<Job>) =>
      cancelTimer(message.send, results, { timer: 'trial' })
    await consume({ store: afterCommit(never) }, cancelling, await connect())
    await never()
  })
  await untilCommitted(1)
  await cluster.advance('1s')
  await cluster.crash('first')
  expect(await admin.listDelayed(results)).toHaveLength(1)
  await consume()
  await expectDone([1])
  expect(await admin.listDelayed(results)).toEqual([])
})

type Shop = Awaited<ReturnType<typeof shopOf>>

const notesOf = ({ database }: Shop): unknown[] =>
  database.prepare(`select key from quorate_once where key like 'quorate/unsent/%'`).all()

/** Leaves one message whose work is committed, and whose process has crashed before the ack. */
async function crashAfterCommit(shop: Shop, options: object = {}, ttl?: '10s'): Promise<void> {
  const { cluster, client, consume, afterCommit } = shop
  await client.producer().send(jobs, { key: 'k1', number: 1 }, ttl ? { ttl } : {})
  let isCommitted = false
  const store = afterCommit(() => {
    isCommitted = true
    return never()
  })
  cluster.process('first', async ({ connect }) => {
    await consume({ ...options, store }, undefined, await connect())
    await never()
  })
  await cluster.until(() => isCommitted)
  await cluster.crash('first')
  await cluster.advance('35s')
}

const endings: Record<string, (shop: Shop) => Promise<unknown>> = {
  expires: (shop) => crashAfterCommit(shop, {}, '10s'),
  'is skipped': async (shop) => {
    await crashAfterCommit(shop, byKey)
    await shop.admin.resetGroup('g', jobs, { to: 'latest' })
  },
  'is parked and dropped': async (shop) => {
    await crashAfterCommit(shop)
    await shop.admin.parkGroup('g')
    await shop.admin.dropParked('g', {})
  },
  'is deleted as a dead letter': async (shop) => {
    await crashAfterCommit(shop, oneAttempt)
    await shop.admin.deleteDeadLetters('g', {})
  },
  'is deleted as a dead letter that has outlived its original': async (shop) => {
    await crashAfterCommit(shop, oneAttempt)
    await shop.admin.alterTopic(jobs, { retention: '2s', force: true })
    await shop.cluster.advance('30s')
    const trace = () => shop.admin.trace(jobs, { partition: 0, offset: 0 })
    await expect(trace()).rejects.toThrow('retention has deleted this record; group g: dead-letter')
    await shop.admin.deleteDeadLetters('g', {})
  },
  'is deleted by retention': async (shop) => {
    await crashAfterCommit(shop)
    await shop.admin.alterTopic(jobs, { retention: '2s', unsettled: 'expire', force: true })
    await shop.cluster.advance('30s')
  },
  'is deleted by retention from a topic with many groups': async (shop) => {
    for (const number of range(12))
      await (await shop.client.consume(jobs, { group: `a${number}` }, () => {})).close()
    await endings['is deleted by retention']!(shop)
  },
}

// Guarantee 53.
test.each(Object.keys(endings))(
  'the records of committed work are sent once if its message then %s',
  async (ending) => {
    const shop = await shopOf()
    await endings[ending]!(shop)
    await Promise.all(range(2).map(() => shop.consume({}, lose)))
    await shop.cluster.advance('10s')
    await shop.expectDone([1])
    expect([notesOf(shop), shop.errors]).toEqual([[], []])
  },
)

/** Returns the shop's store, with a step between the send of unsent records and the COMMIT that records it. */
function afterSend({ store }: Shop, then: () => unknown): Store<DatabaseSync> {
  return {
    once: (entry, work) =>
      store.once(entry, async (tx) => {
        const result = await work(tx)
        if (entry.key.endsWith('/sent')) await then()
        return result
      }),
  }
}

test('a consumer that is closed while it sends the records of a skipped message does not repeat them', async () => {
  const shop = await shopOf()
  await endings['is skipped']!(shop)
  const slow = vi.fn(() => shop.cluster.sleep('3s'))
  // A wrapped store reveals its notes with the first message that sends a record.
  const consumer = await shop.consume({ store: afterSend(shop, slow) })
  await shop.send(2)
  await shop.cluster.advance('55s')
  await shop.cluster.until(() => slow.mock.calls.length > 0)
  await consumer.close()
  await shop.consume()
  await shop.cluster.advance('10s')
  await shop.expectDone([1, 2])
})

test('the records of a skipped message are not repeated if the store fails after they are sent', async () => {
  const shop = await shopOf()
  await endings['is skipped']!(shop)
  const fail = vi.fn().mockImplementationOnce(lose)
  await shop.consume({ store: afterSend(shop, fail) })
  await shop.send(2)
  await shop.cluster.advance('130s')
  await shop.expectDone([1, 2])
  expect([fail.mock.calls.length, notesOf(shop)]).toEqual([1, []])
})

test.each(['wrapped', 'custom'])(
  'a reset between COMMIT and ack loses no record, with a %s store',
  async (kind) => {
    const { cluster, client, admin, send, sent } = await shopOf()
    const kept = new Map<string, string>()
    const custom: Store<unknown> = {
      once: async ({ key, signature }, work) => {
        const first = !kept.has(key)
        if (first) kept.set(key, await work(undefined))
        return { state: 'done', first, signature, result: kept.get(key)! }
      },
    }
    const inner: Store<unknown> = kind === 'custom' ? custom : memoryStore()
    const afterCommit = vi.fn().mockImplementationOnce(() => cluster.sleep('2s'))
    const store: Store<unknown> = {
      once: (entry, work) => inner.once(entry, work).finally(afterCommit),
    }
    await client.consume(jobs, { group: 'g', store }, (message) => message.send(results, 1))
    await send(1)
    await cluster.until(() => afterCommit.mock.calls.length > 0)
    await admin.resetGroup('g', jobs, { to: 'latest' })
    expect(await sent()).toEqual([])
    await cluster.advance('5s')
    expect(await sent()).toMatchObject([{ value: 1 }])
  },
)

test('a dead letter keeps its records for the replay, and an acknowledged message sends no more', async () => {
  const shop = await shopOf()
  await crashAfterCommit(shop, oneAttempt)
  const [{ key }] = notesOf(shop) as [{ key: string }]
  const consumer = await shop.consume(oneAttempt)
  await shop.cluster.advance('10s')
  expect(await shop.sent()).toEqual([])
  await shop.admin.replayDeadLetters('g')
  await shop.send(2)
  await shop.cluster.until(() => shop.rows().length === 2)
  await shop.expectDone([1, 2])
  await consumer.close()
  expect(notesOf(shop)).toEqual([])
  // A crash after the ack leaves the note behind.
  shop.database.prepare(`insert into quorate_once values (?, '', '', 0, null)`).run(key)
  await shop.consume()
  await shop.cluster.advance('3s')
  await shop.expectDone([1, 2])
  expect(notesOf(shop)).toEqual([])
})

test('a dead letter that is replayed on its last day repeats no work, although results of runOnce expire', async () => {
  const shop = await shopOf()
  const { cluster, admin, store } = shop
  const work = vi.fn()
  const call = () => runOnce(store, { operation: 'look', caller: null, input: 1 }, work)
  const inSimulation = async (name: string) => {
    const calls = work.mock.calls.length
    cluster.process(name, call)
    await cluster.until(() => work.mock.calls.length > calls)
  }
  await inSimulation('before')
  await crashAfterCommit(shop, oneAttempt)
  await cluster.fastForward('29d')
  // The store deletes expired rows once a minute.
  await cluster.advance('1m')
  await inSimulation('after')
  await shop.consume(oneAttempt)
  expect(await admin.replayDeadLetters('g')).toEqual({ count: 1 })
  await cluster.advance('3s')
  await shop.expectDone([1])
})
