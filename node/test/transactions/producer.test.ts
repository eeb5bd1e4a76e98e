// `producer.transaction` as programs use and misuse it.
import { type TransactionalSend, topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { never, range } from '../consuming/support/scene.ts'
import { both, checkedCredits, credits, debits, ledgerOf, refusal } from './support/ledger.ts'

test('it resolves with what its callback gave when all is readable, and a throw stores nothing', async () => {
  const { producer, readBoth } = await ledgerOf()
  const thrown = new Error('no')
  const throwing = producer.transaction((send) => {
    both('never')(send)
    throw thrown
  })
  await expect(throwing).rejects.toBe(thrown)
  const value = { cents: 1 }
  const result = await producer.transaction(async (send) => {
    both(value)(send)
    value.cents = 2
    return 'booked'
  })
  expect(result).toBe('booked')
  expect(await readBoth()).toEqual([[{ cents: 1 }], [{ cents: 1 }]])
})

test('one that sends nothing needs no cluster', async () => {
  const { cluster, producer } = await ledgerOf()
  await cluster.crash('n1')
  expect(await producer.transaction(() => 7)).toBe(7)
})

test('a key has the partition that send gives it, and headers and timestamp are kept', async () => {
  const { client, producer } = await ledgerOf()
  const wide = topic<string>('wide', { key: (value) => value })
  await client.admin.createTopic(wide, { partitions: 4 })
  const keys = [...'abcdefgh']
  await producer.transaction((send) => {
    for (const key of keys) send(wide, key, { headers: { by: 'ada' }, timestamp: 5 })
  })
  const records = []
  for await (const record of client.stream(wide, { from: 'earliest', until: 'end' })) {
    records.push(record)
  }
  expect(records).toHaveLength(8)
  for (const record of records) {
    const { partition } = await producer.send(wide, record.value)
    expect(record).toMatchObject({ partition, headers: { by: 'ada' }, timestamp: new Date(5) })
  }
})

test('sends before it keep their place, also when they linger or are still checked', async () => {
  const { cluster, client, read } = await ledgerOf()
  const producer = client.producer({ linger: '20s' })
  void producer.send(credits, 1)
  void producer.send(
    checkedCredits(() => cluster.sleep(500)),
    2,
  )
  await producer.transaction(both(3))
  void producer.send(credits, 4)
  await producer.flush()
  expect(await read(credits)).toEqual([1, 2, 3, 4])
})

test.each(['none', 'gzip'] as const)(
  'more than a batch for each partition stays in order (%s)',
  async (compression) => {
    const { client, readBoth } = await ledgerOf()
    await client.producer({ compression }).transaction((send) => {
      for (const number of range(5)) both(String(number).padEnd(400_000))(send)
    })
    expect((await readBoth()).map((values) => values.map(Number))).toEqual([range(5), range(5)])
  },
)

test.each(['flush', 'close'] as const)(
  '%s waits for callbacks, and for those without room',
  async (call) => {
    const { cluster, client } = await ledgerOf()
    const producer = client.producer({ maxBatchBytes: 1024, maxBufferedBytes: 1024 })
    const ended: number[] = []
    for (const number of range(5)) {
      const collect = (send: TransactionalSend) => cluster.sleep(100).then(() => both(number)(send))
      void producer.transaction(collect).then(() => ended.push(number))
    }
    await producer[call]()
    expect(ended).toEqual(range(5))
  },
)

test('a signal, and a close that waits no longer, tell what became of it', async () => {
  const { scene, cluster, producer, readBoth } = await ledgerOf()
  await producer.transaction(both(1))
  await cluster.pause('n1')
  const ends = Promise.allSettled([
    producer.transaction(never, { signal: scene.timeout(50) }),
    producer.transaction(both('held'), { signal: scene.timeout(50) }),
    producer.transaction((send) => send(debits, 2), { signal: scene.timeout(50) }),
    producer.transaction(both('held')),
    producer.transaction((send) => send(debits, 3)),
  ])
  await expect(producer.close({ signal: scene.timeout(100) })).rejects.toThrow('time is over')
  const reasons = [
    ...['not-applied', 'not-applied', 'unknown'].map((outcome) => ({
      message: 'time is over',
      outcome,
    })),
    ...['not-applied', 'unknown'].map((outcome) => refusal('CLOSED', 'producer', outcome)),
  ]
  expect(await ends).toMatchObject(reasons.map((reason) => ({ reason })))
  await expect(producer.transaction(both(4))).rejects.toMatchObject(refusal('CLOSED', 'producer'))
  await cluster.resume('n1')
  await cluster.advance(100)
  expect(await readBoth()).toEqual([[1, 2, 3], [1]])
})

test('a callback that awaits what never comes is warned of, and then aborted', async () => {
  const { scene, cluster, producer } = await ledgerOf()
  await cluster.crash('n1')
  await expect(producer.transaction(never)).rejects.toMatchObject(
    refusal('TRANSACTION_ABORTED', 'its callback has not returned after 300000 ms'),
  )
  expect(scene.warnings).toEqual([expect.stringContaining('flush() and close() wait for it')])
})

test('a send after the callback has returned asks for the missing await', async () => {
  const { producer } = await ledgerOf()
  const send = await producer.transaction((given) => given)
  expect(() => send(debits, 1)).toThrow(
    expect.objectContaining(refusal('TRANSACTION_ENDED', 'is an `await` missing?')),
  )
})

test('each record that is refused fails all of it, also when that is caught', async () => {
  const { cluster, producer, readBoth } = await ledgerOf()
  const large = 'x'.repeat(900_000)
  const mistakes: [(send: TransactionalSend) => unknown, string, string][] = [
    [
      (send) => send(credits, 1, { delay: '30m', timer: 'a', key: 'b' }),
      'INVALID_ARGUMENT',
      'timer',
    ],
    [
      (send) => range(101).map((each) => send(credits, each, { delay: '30m' })),
      'BATCH_TOO_LARGE',
      'at most 100 records with a `delay`',
    ],
    [
      (send) => send(credits, 1, { idempotencyKey: 'k' } as never),
      'INVALID_ARGUMENT',
      'message.id',
    ],
    [
      (send) => send(credits, 1, { partiton: 0 } as never),
      'INVALID_ARGUMENT',
      "did you mean 'partition'",
    ],
    [(send) => send(credits, 1, { partition: 1 }), 'INVALID_ARGUMENT', 'has no partition 1'],
    [(send) => send('credits' as never, 1), 'INVALID_ARGUMENT', 'pass topic("credits")'],
    [(send) => send(credits, 1n), 'INVALID_ARGUMENT', 'value for credits'],
    [(send) => send(checkedCredits(), 'a'), 'SCHEMA_INVALID', 'no number'],
    [
      (send) =>
        send(
          checkedCredits(() => cluster.sleep(5)),
          'a',
        ),
      'SCHEMA_INVALID',
      'no number',
    ],
    [(send) => send(topic('nowhere'), 1), 'UNKNOWN_TOPIC', 'nowhere'],
    [(send) => send(credits, large + large), 'RECORD_TOO_LARGE', 'bytes'],
    [(send) => range(40).map(() => send(credits, large)), 'BATCH_TOO_LARGE', 'can hold at most'],
  ]
  for (const [mistake, code, text] of mistakes) {
    const failing = producer.transaction(async (send) => {
      send(debits, 0)
      await Promise.allSettled([Promise.resolve(send).then(mistake)])
    })
    await expect(failing).rejects.toMatchObject(refusal(code, text))
  }
  await expect(producer.transaction([] as never)).rejects.toThrow('takes a function')
  for (const timeout of [0, '6m'] as const) {
    await expect(producer.transaction(both(1), { timeout })).rejects.toThrow(
      "must be from '1ms' to '5m'",
    )
  }
  expect(await readBoth()).toEqual([[], []])
})

test('more bytes than a partition may hold are refused by name, and smaller ones pass meanwhile', async () => {
  const { client, producer, readBoth } = await ledgerOf()
  await client.admin.alterTopic(credits, { retentionBytes: 2 ** 20 })
  const large = producer.transaction(both('x'.repeat(400_000)), { timeout: 500 })
  await producer.transaction(both(1), { timeout: 400 })
  await expect(large).rejects.toMatchObject(refusal('HELD_FULL', 'the limit is'))
  expect(await readBoth()).toEqual([[1], [1]])
})

test.each([
  ['client1', 365 * 86_400_000],
  ['client1', -365 * 86_400_000],
  ['n1', 20_000],
  ['n1', 3_600_000],
])('a clock that jumps harms none: %s by %i ms', async (name, byMs) => {
  const { cluster, producer, readBoth } = await ledgerOf()
  await producer.transaction(both(1))
  await cluster.skewClock(name, byMs)
  await producer.transaction((send) => send(debits, 2))
  await (await cluster.connect()).producer().transaction(both(3))
  expect(await readBoth()).toEqual([
    [1, 2, 3],
    [1, 3],
  ])
})

test('they go on when the only clock was a year ahead, and is set right', async () => {
  const { cluster, producer, readBoth } = await ledgerOf()
  await cluster.skewClock('n1', 365 * 86_400_000)
  await producer.transaction(both(1))
  await cluster.skewClock('n1', -365 * 86_400_000)
  await (await cluster.connect()).producer().transaction(both(2))
  expect(await readBoth()).toEqual([
    [1, 2],
    [1, 2],
  ])
})

test('if every deadline in reach has passed, it is aborted, and the error says where to look', async () => {
  const { cluster, producer, readBoth } = await ledgerOf()
  await producer.transaction(both(1))
  await cluster.skewClock('n1', -380_000)
  await expect((await cluster.connect()).producer().transaction(both(2))).rejects.toMatchObject(
    refusal('TRANSACTION_ABORTED', 'a clock is wrong; see: quorate cluster status'),
  )
  expect(await readBoth()).toEqual([[1], [1]])
})

test('a topic that somebody else made again gets its records', async () => {
  const { cluster, producer, readBoth } = await ledgerOf()
  await producer.transaction(both(1))
  const { admin } = await cluster.connect()
  await admin.deleteTopic(credits)
  await admin.createTopic(credits, { partitions: 1 })
  await producer.transaction(both(2))
  expect(await readBoth()).toEqual([[1, 2], [2]])
})

test('a partition without a leader aborts it by name, and holds up no other', async () => {
  const { cluster, producer, read } = await ledgerOf(3, 1)
  await producer.transaction(both(1))
  await cluster.crash(await cluster.leader(credits))
  producer.send(credits, 'waits').catch(() => {})
  await producer.transaction((send) => send(debits, 2), { timeout: '1s' })
  await expect(producer.transaction(both(3), { timeout: '1s' })).rejects.toMatchObject(
    refusal('TRANSACTION_ABORTED', 'earlier sends'),
  )
  const other = (await cluster.connect()).producer()
  await expect(other.transaction(both(4), { timeout: '1s' })).rejects.toMatchObject(
    refusal('TRANSACTION_ABORTED', 'credits/0'),
  )
  expect(await read(debits)).toEqual([1, 2])
})

test('a producer goes on after 8 silent days, and after a callback of 12 s with a fail-over', async () => {
  const { cluster, producer, read } = await ledgerOf(3)
  await producer.send(debits, 0)
  await producer.transaction(both(1))
  for (const name of [...cluster.nodes, 'client1']) await cluster.skewClock(name, 8 * 86_400_000)
  await cluster.restart(await cluster.leader(debits))
  await producer.send(debits, 2)
  await producer.transaction(async (send) => {
    both(3)(send)
    await cluster.sleep('12s')
    await cluster.crash(await cluster.leader(debits))
  })
  await Promise.all(range(100).map((number) => producer.send(debits, 4 + number)))
  expect((await read(debits)).slice(-102)).toEqual(range(104).slice(2))
})

test('a process that freezes in a transaction holds up no reader, and leaves no gap', async () => {
  const { cluster, client, producer, readBoth } = await ledgerOf()
  let ending: Promise<unknown> | undefined
  cluster.process('frozen', async ({ connect }) => {
    const own = (await connect()).producer()
    await own.transaction(both(1))
    await cluster.pause('n1')
    ending = own.transaction(both('frozen')).catch((error: unknown) => error)
    await ending
  })
  await cluster.until(() => ending !== undefined)
  await cluster.advance(10)
  await cluster.pause('frozen')
  await cluster.resume('n1')
  const handled: unknown[] = []
  await client.consume(credits, { group: 'live' }, ({ value }) => handled.push(value))
  await producer.transaction(both(2))
  await cluster.until(() => handled.length === 2, { within: 100 })
  expect(await client.admin.listTransactions()).toMatchObject([{ topic: 'credits', state: 'open' }])
  await cluster.advance('12s')
  expect(await client.admin.listTransactions()).toEqual([])
  await cluster.resume('frozen')
  await cluster.advance(10)
  expect(await ending).toMatchObject(refusal('TRANSACTION_ABORTED', ''))
  for await (const { ack } of client.stream(credits, { group: 'job', until: 'end' })) await ack()
  expect(await client.admin.describeGroup('job')).toMatchObject([
    { lag: 0, partitions: [{ offset: 2 }] },
  ])
  expect(await readBoth()).toEqual([
    [1, 2],
    [1, 2],
  ])
})
