// Half messages through the public client on a simulated cluster: who is asked, when, and what follows.
import { AsyncLocalStorage } from 'node:async_hooks'
import {
  type Decision,
  type HalfMessage,
  type HalfMessageOptions,
  TerminalError,
  topic,
} from '@quorate/client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { chaosTest, testCluster } from '../../src/testing/index.ts'

type Check = HalfMessageOptions<string>['check']

const orders = topic('orders', { codec: 'text' })
const refusal = (code: string, words = '') => ({ code, message: expect.stringContaining(words) })
const never = () => new Promise<never>(() => {})
const says = (decision: Decision) => vi.fn<Check>(() => decision)
const breaks = () => {
  throw new Error('no answer from the bank')
}

async function withOrders(nodes: 1 | 3 = 1, partitions = 1) {
  const cluster = await testCluster({ nodes, seed: 7 })
  onTestFinished(() => cluster.close())
  const client = await cluster.connect()
  const { admin } = client
  await admin.createTopic(orders, { partitions })
  const member = (check: Check, of = orders) =>
    client.halfMessages(of, { producerGroup: 'shop', check })
  const delivered = async () => {
    const values: string[] = []
    for await (const { value } of client.stream(orders, { from: 'earliest', until: 'end' }))
      values.push(value)
    return values
  }
  /** A process that is in the middle of their work. Gives their ids. */
  const working = async (...values: string[]) => {
    const ids: string[] = []
    cluster.process('sender', async ({ connect }) => {
      const halves = await (await connect()).halfMessages(orders, {
        producerGroup: 'shop',
        check: never,
      })
      await Promise.all(
        values.map((value) => halves.send(value, (id) => new Promise(() => ids.push(id)))),
      )
    })
    await cluster.until(() => ids.length === values.length)
    return ids
  }
  return { cluster, client, admin, member, delivered, working }
}

test('work that returns sends, a TerminalError drops, and after any other error check decides', async () => {
  const { cluster, member, delivered } = await withOrders()
  const check = says('commit')
  const halves = await member(check)
  expect(await halves.send('paid', delivered)).toEqual([])
  const declined = new TerminalError('declined')
  await expect(halves.send('declined', () => Promise.reject(declined))).rejects.toBe(declined)
  const work = vi.fn<(id: string) => never>(breaks)
  const options = { key: 'k', headers: { region: 'eu' } }
  await expect(halves.send('open', work, options)).rejects.toMatchObject({
    code: 'QUORATE_UNDECIDED',
    cause: { message: 'no answer from the bank' },
  })
  expect(await delivered()).toEqual(['paid'])
  await cluster.advance('3s')
  expect(check.mock.calls).toMatchObject([
    [{ ...options, id: work.mock.calls[0]![0], value: 'open', attempt: 1 }],
  ])
  expect(await delivered()).toEqual(['paid', 'open'])
  const request = new AsyncLocalStorage<string>()
  expect(await request.run('mine', () => halves.send('x', () => request.getStore()))).toBe('mine')
})

test('while the sender lives nobody is asked about its work, also by a new leader', async () => {
  const { cluster, admin, member, delivered } = await withOrders(3)
  const check = says('rollback')
  const halves = await member(check)
  await member(check)
  const sends = Array.from({ length: 60 }, async (_, at) => {
    const endedMs = await halves.send(`${at}`, () => cluster.sleep(5 + 1500 * at).then(cluster.now))
    return cluster.now() - endedMs
  })
  await cluster.advance('30s')
  await cluster.restart(await cluster.leader(orders))
  await cluster.advance('50s')
  expect(new Set((await admin.listTransactions()).map(({ checks }) => checks))).toEqual(
    new Set([0]),
  )
  const [slowest, , third] = (await Promise.all(sends)).sort((one, other) => other - one)
  expect(slowest).toBeLessThan(2000)
  expect(third).toBeLessThan(50)
  expect(check).not.toHaveBeenCalled()
  expect(await delivered()).toHaveLength(60)
})

// Guarantee 51.
test('a sender that stood still for 40 s hears that another member has rolled back', async () => {
  const { cluster, member, delivered } = await withOrders()
  const check = says('rollback')
  await member(check)
  let outcome: unknown
  cluster.process('sender', async ({ connect, sleep }) => {
    const halves = await (await connect()).halfMessages(orders, { producerGroup: 'shop', check })
    outcome = await halves.send('late', () => sleep('60s')).catch((error: unknown) => error)
  })
  await cluster.advance('1s')
  await cluster.pause('sender', { for: '40s' })
  await cluster.advance('28s')
  expect(check).not.toHaveBeenCalled()
  await cluster.advance('33s')
  expect(outcome).toMatchObject({ code: 'QUORATE_ROLLED_BACK', outcome: 'not-applied' })
  expect(check).toHaveBeenCalledOnce()
  expect(await delivered()).toEqual([])
})

test('a node that stood still, or has just started, takes no sender for dead', async () => {
  const { cluster, member, working } = await withOrders()
  const check = says('rollback')
  await member(check)
  await working('a')
  await cluster.pause('n1', { for: '40s' })
  await cluster.advance('50s')
  await cluster.pause('sender', { for: '7s' })
  await cluster.restart('n1')
  await cluster.advance('20s')
  expect(check).not.toHaveBeenCalled()
  await cluster.crash('sender')
  await cluster.until(() => check.mock.calls.length === 1, { within: '5s' })
})

// Guarantee 51.
test('checkers that know nothing, throw, hang or talk nonsense leave it to a person', async () => {
  const { cluster, admin, member, delivered } = await withOrders()
  const checkers: Record<string, () => unknown> = {
    unknown: () => 'unknown',
    throws: breaks,
    hangs: never,
    nonsense: () => 'COMMIT',
  }
  const asked: HalfMessage<string>[] = []
  const halves = await member((message) => {
    asked.push(message)
    return checkers[message.value]!() as Decision
  })
  await Promise.allSettled(Object.keys(checkers).map((value) => halves.send(value, breaks)))
  await cluster.advance('100s')
  await cluster.restart('n1')
  await cluster.advance('27m')
  const listed = await admin.listTransactions({ state: 'unanswered' })
  expect(listed).toMatchObject(
    ["answered 'unknown'", 'no answer from the bank', 'within 10 s', 'returned "COMMIT"'].map(
      (words) => ({
        kind: 'half-message',
        producerGroup: 'shop',
        checks: 30,
        lastError: expect.stringContaining(words),
      }),
    ),
  )
  const attempts = asked.filter(({ value }) => value === 'throws').map(({ attempt }) => attempt)
  expect(attempts).toEqual(Array.from({ length: 30 }, (_, at) => at + 1))

  const [first, second, third] = listed.map(({ id }) => id) as [string, string, string]
  expect(await admin.decideTransaction(third.slice(-8), 'commit')).toBe('commit')
  expect(await admin.decideTransaction(third, 'rollback')).toBe('commit')
  expect(await admin.checkTransaction(first)).toBe('unknown')
  expect(await admin.listTransactions({ state: 'open' })).toMatchObject([{ id: first, checks: 31 }])
  checkers['throws'] = () => 'rollback'
  expect(await admin.checkTransaction(second)).toBe('rollback')
  // A mended program is asked without anybody's help.
  await halves.close()
  await member(says('commit'))
  await cluster.advance('2s')
  expect(await delivered()).toEqual(['hangs', 'nonsense'])
})

test('only members with its topic are asked, also one that comes when it is unanswered', async () => {
  const { cluster, client, admin, member, delivered, working } = await withOrders()
  const mails = topic('mails', { codec: 'text' })
  await admin.createTopic(mails, { partitions: 1 })
  const stranger = says('rollback')
  await member(stranger, mails)
  await client.halfMessages(orders, { producerGroup: 'other', check: stranger })
  await working('a')
  await cluster.crash('sender')
  await cluster.advance('302s')
  expect(await admin.listTransactions()).toMatchObject([
    { state: 'unanswered', checks: 0, lastError: expect.stringContaining('no member') },
  ])
  await member(says('commit'))
  await cluster.advance('2s')
  expect(await delivered()).toEqual(['a'])
  expect(stranger).not.toHaveBeenCalled()
})

test('members take turns, so a broken one keeps nothing open; the largest records reach check', async () => {
  const { cluster, member, delivered, working } = await withOrders()
  await member(breaks)
  await member(({ value }) => (value.length === 980_000 ? 'commit' : 'rollback'))
  await working(...[...'abc'].map((letter) => letter.repeat(980_000)), ...'0123456789'.repeat(4))
  await cluster.crash('sender')
  await cluster.advance('8s')
  expect((await delivered()).map(([letter]) => letter).sort()).toEqual([...'abc'])
})

test('a commit that no node has heard is told until one has', async () => {
  const { cluster, member, delivered } = await withOrders()
  const check = says('rollback')
  await (await member(check)).send('a', () => cluster.crash('n1'))
  await cluster.restart('n1')
  await cluster.advance('5s')
  expect(await delivered()).toEqual(['a'])
  expect(check).not.toHaveBeenCalled()
})

test('a commit that arrives after a rollback, when its call has resolved, is a process warning', async () => {
  const { cluster, admin } = await withOrders()
  const far = await cluster.connect('far')
  const halves = await far.halfMessages(orders, { producerGroup: 'shop', check: never })
  const id = await halves.send('a', (given) => cluster.partition('far').then(() => given))
  await admin.decideTransaction(id, 'rollback')
  await cluster.heal()
  await cluster.advance('10s')
  expect(JSON.stringify(cluster.timeline)).toMatch(
    new RegExp(`far warns: QUORATE_ROLLED_BACK.*${id}`),
  )
})

test('work never runs without its record, and what is given up before it is dropped', async () => {
  const { cluster, admin, member, delivered } = await withOrders()
  const check = says('commit')
  const halves = await member(check)
  const work = vi.fn()
  await cluster.pause('n1', { for: '11s' })
  const abort = new AbortController()
  const sends = Promise.allSettled([
    halves.send('a', work, { signal: abort.signal }),
    halves.send('b', work),
  ])
  await cluster.advance('1s')
  abort.abort()
  const failed = { reason: { outcome: 'not-applied' } }
  expect(await sends).toMatchObject([failed, failed])
  await cluster.advance('8s')
  expect(
    [work.mock.calls, check.mock.calls, await delivered(), await admin.listTransactions()].flat(),
  ).toEqual([])
  await expect(halves.send('c', () => admin.deleteTopic(orders))).rejects.toMatchObject(
    refusal('QUORATE_UNKNOWN_TOPIC', 'deleted'),
  )
})

test('close waits for work; when it is given up, other members are asked at once', async () => {
  const { cluster, admin, member, delivered } = await withOrders()
  const other = await cluster.connect()
  const patient = await other.halfMessages(orders, { producerGroup: 'shop', check: never })
  await Promise.all([patient.send('a', () => cluster.sleep('3s')), other.close()])
  await expect(patient.send('b', never)).rejects.toMatchObject(refusal('QUORATE_CLOSED'))
  const hasty = await member(never)
  await member(says('commit'))
  const abort = new AbortController()
  const work = () => new Promise(() => abort.abort())
  await expect(hasty.send('c', work, { signal: abort.signal })).rejects.toMatchObject({
    outcome: 'unknown',
  })
  const { id } = (await admin.listTransactions())[0]!
  expect(await admin.checkTransaction(id)).toBe('unknown')
  expect(await admin.listTransactions()).toMatchObject([{ lastError: 'its work is still running' }])
  await expect(hasty.close({ signal: abort.signal })).rejects.toBe(abort.signal.reason)
  await cluster.advance('2s')
  expect(await delivered()).toEqual(['a', 'c'])
})

test('the list has each once and in order over pages and nodes, and never lacks a partition', async () => {
  const { cluster, admin, working } = await withOrders(3, 3)
  const ids = await working(...'x'.repeat(3000))
  const listed = await admin.listTransactions()
  expect(listed.map(({ id }) => id).sort()).toEqual(ids.sort())
  const starts = listed.map(({ startedTimestampMs }) => startedTimestampMs)
  expect(starts).toEqual(starts.toSorted())
  const [end] = [...Map.groupBy(ids, (id) => id.slice(-4))].find(([, same]) => same.length > 1)!
  await expect(admin.decideTransaction(end, 'commit')).rejects.toMatchObject(
    refusal('QUORATE_INVALID_ARGUMENT', 'ids end in'),
  )
  await admin.createTopic('lonely', { partitions: 1, replicas: 1 })
  await cluster.crash(await cluster.leader('lonely'))
  await expect(
    admin.listTransactions({ state: 'unanswered', timeout: '3s' }),
  ).rejects.toMatchObject(refusal('QUORATE_NO_LEADER', 'lonely/0'))
})

test('bad input is refused with its cause', async () => {
  const { client, admin, member } = await withOrders()
  const halves = await member(never)
  const calls: Record<string, () => Promise<unknown>> = {
    'options are undefined': () => client.halfMessages(orders, undefined as never),
    'producerGroup is "a b"': () =>
      client.halfMessages(orders, { producerGroup: 'a b', check: never }),
    'check is undefined': () => member(undefined as never),
    'work is a Promise': () => halves.send('a', never() as never),
    'cannot have an `idempotencyKey`': () =>
      halves.send('a', never, { idempotencyKey: 'k' } as never),
    'no partition 1': () => halves.send('a', never, { partition: 1 }),
    'state is "parked"': () => admin.listTransactions({ state: 'parked' as never }),
    'id is ""': () => admin.decideTransaction('', 'commit'),
    'decision is "unknown"': () => admin.decideTransaction('abcd', 'unknown' as never),
    'ends in abcd': () => admin.checkTransaction('ABCD'),
    'there is no half message': () => admin.decideTransaction('a'.repeat(32), 'rollback'),
  }
  for (const [words, call] of Object.entries(calls)) {
    await expect(call()).rejects.toMatchObject(refusal('QUORATE_INVALID_ARGUMENT', words))
  }
})

chaosTest(
  'what is delivered is exactly the work that was done, wherever the sender is killed',
  async (cluster, faults) => {
    const client = await cluster.connect()
    await client.admin.createTopic(orders, { partitions: 2 })
    let sends = true
    const shop = cluster.process(
      'shop',
      async ({ connect, store, sleep, random }) => {
        const halves = await (await connect()).halfMessages(orders, {
          producerGroup: 'shop',
          check: async ({ id }) => ((await store.get(id)) === undefined ? 'rollback' : 'commit'),
        })
        while (sends) {
          const value = `${random()}`
          await halves.send(value, async (id) => {
            await sleep('100ms')
            await store.set(id, value)
            await sleep('100ms')
          })
        }
        await never()
      },
      { restartAfter: '100ms' },
    )
    await cluster.underFaults(faults, async () => {
      for (let kill = 0; kill < 5; kill += 1)
        await cluster.advance(500 + 50 * kill).then(() => cluster.restart('shop'))
    })
    sends = false
    await cluster.advance('45s')
    expect(await client.admin.listTransactions()).toEqual([])
    const values: string[] = []
    for await (const { value } of client.stream(orders, { from: 'earliest', until: 'end' }))
      values.push(value)
    expect(values).not.toEqual([])
    expect(values.sort()).toEqual(
      shop
        .stored<string>()
        .map(([, value]) => value)
        .sort(),
    )
  },
  { test, seed: 1, runs: 2 },
)
