// What programs experience in a locked cluster: their grants are enough for every feature, and a missing
// right fails the call at once, with the name of that right.
import { DatabaseSync } from 'node:sqlite'
import { type Client, sqliteStore, TerminalError, topic, topics } from '@quorate/client'
import { Audit } from '@quorate/node/access/audit'
import { callOperation, type GrantRight } from '@quorate/protocol/private'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type ProcessContext, runChaos, testCluster } from '../../src/testing/index.ts'

const orders = topic<string>('shop.orders')
const invoices = topic<string>('shop.invoices')
const group = 'billing'
const users = {
  shop: { produce: [orders.name] },
  billing: { consume: [orders.name], group: [group] },
  invoicing: { consume: [orders.name], group: [group], produce: [invoices.name] },
}
const refused = (text: string, outcome = 'not-applied') => ({
  code: 'QUORATE_PERMISSION',
  outcome,
  message: expect.stringContaining(text),
})

async function locked(nodes: 1 | 3 = 1) {
  const c = await testCluster({ nodes, seed: 1, users })
  onTestFinished(() => c.close())
  const admin = await c.connect()
  for (const each of [orders, invoices]) await admin.admin.createTopic(each, { partitions: 1 })
  const change = (how: 'grant' | 'revoke', name: string, right: GrantRight, on: string) =>
    callOperation(admin.admin, { verb: 'user-set', body: { name, [how]: [{ right, on }] } })
  const warnings = () => c.timeline.filter(({ text }) => text.includes('warns: QUORATE_PERMISSION'))
  /** Resolves with the error of a call, which must come within a second. */
  const failure = async (call: Promise<unknown>) => {
    const startMs = c.now()
    const error = await call.then(
      () => undefined,
      (thrown: unknown) => thrown,
    )
    expect(c.now() - startMs).toBeLessThan(1_000)
    return error
  }
  return { c, admin, change, warnings, failure }
}

async function read(client: Client, from = orders): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of client.stream(from, { from: 'earliest', until: 'end' }))
    values.push(value)
  return values
}

test('the smallest grants allow every feature, and no request is refused on the way', async () => {
  const { c, admin } = await locked(3)
  const refusals = vi.spyOn(Audit.prototype, 'refused')
  const shop = await c.connect({ user: 'shop' })
  await shop.admin.createTopic(orders, { ifNotExists: true })
  const producer = shop.producer()
  await producer.send(orders, 'keyed', { idempotencyKey: 'k' })
  await producer.send(orders, 'delayed', { delay: 10 })
  const { id } = await producer.send(orders, 'cancelled', { delay: '1m' })
  expect(await producer.cancel(id)).toBe(true)
  await producer.transaction((send) => send(orders, 'transaction'))
  const half = await shop.halfMessages(orders, { producerGroup: 'p', check: () => 'commit' })
  await half.send('half', () => {})
  await half.send('checked', () => Promise.reject(new Error('lost'))).catch(() => {})
  const store = sqliteStore(new DatabaseSync(':memory:'))
  await shop.producer({ store }).transaction((send) => send(orders, 'database'))

  const handled: string[] = []
  let isBroken = true
  const invoicing = await c.connect({ user: 'invoicing' })
  const consumer = await invoicing.consume(
    orders,
    { group, from: 'earliest', onError: () => {} },
    (message) => {
      if (isBroken && message.value === 'keyed') throw new TerminalError('broken')
      message.send(invoices, message.value)
      handled.push(message.value)
    },
  )
  await c.until(() => handled.length === 5)
  const billing = await c.connect({ user: 'billing' })
  await c.until(async () => (await billing.admin.listDeadLetters(group)).length === 1)
  isBroken = false
  await admin.admin.replayDeadLetters(group, {})
  await c.until(async () => (await read(admin, invoices)).length === 6)
  await consumer.close()

  await producer.send(orders, 'stored')
  const stored = await billing.consume(orders, { group, store }, ({ value }) => handled.push(value))
  await c.until(() => handled.includes('stored'))
  await stored.close()
  for await (const message of billing.stream(orders, { group, until: 'end' })) message.ack()
  expect(await read(billing)).toHaveLength(7)
  expect(refusals.mock.calls).toEqual([])
  await expect(billing.admin.clusterStatus()).rejects.toMatchObject(refused('monitor'))
  expect(refusals).toHaveBeenCalledOnce()
})

test('a call without its right fails at once and names the right', async () => {
  const { c, admin, failure } = await locked()
  await admin.producer().send(orders, 'first')
  const [shop, billing, invoicing] = [
    await c.connect({ user: 'shop' }),
    await c.connect({ user: 'billing' }),
    await c.connect({ user: 'invoicing' }),
  ]
  const produce = refused('lacks produce on topic shop.orders; grant --produce shop.orders')
  // These users may describe the topic. The first may produce to no topic, and the second to another one.
  for (const client of [billing, invoicing]) {
    const producer = client.producer()
    expect(await failure(producer.send(orders, 'a'))).toMatchObject(produce)
    expect(await failure(producer.send(orders, 'b', { delay: 10 }))).toMatchObject(produce)
    expect(await failure(producer.transaction((send) => send(orders, 'c')))).toMatchObject(produce)
    const half = await client.halfMessages(orders, { producerGroup: 'p', check: () => 'commit' })
    expect(await failure(half.send('d', () => expect.unreachable()))).toMatchObject(produce)
  }
  const unseen = refused(
    'user shop lacks produce on topic shop.invoices; grant --produce shop.invoices',
  )
  expect(await failure(shop.producer().send(invoices, 'e'))).toMatchObject(unseen)
  expect(await failure(read(shop, invoices))).toMatchObject(
    refused('consume on topic shop.invoices'),
  )
  const consume = refused('consume on topic shop.orders')
  expect(await failure(read(shop))).toMatchObject(consume)
  expect(await failure(shop.stream(topics('shop.*'), { from: 'earliest' }).next())).toMatchObject(
    consume,
  )
  const joining = billing.consume(orders, { group: 'other' }, () => {})
  expect(await failure(joining)).toMatchObject(
    refused('consume on group other; grant --group other'),
  )

  const producer = invoicing.producer()
  const sends = [producer.send(orders, 'f'), producer.send(invoices, 'g')]
  expect(await Promise.allSettled(sends)).toMatchObject([
    { reason: produce },
    { status: 'fulfilled' },
  ])
  expect([await read(admin), await read(admin, invoices)]).toEqual([['first'], ['g']])
})

test.each([false, true])(
  'a message waits for the grant that its handler lacks, without using up an attempt (store: %s)',
  async (hasStore) => {
    const { c, admin, change } = await locked()
    await admin.producer().send(orders, 'a')
    const billing = await c.connect({ user: 'billing' })
    const attempts: number[] = []
    const onError = vi.fn()
    const store = hasStore && { store: sqliteStore(new DatabaseSync(':memory:')) }
    const options = { group, retry: { attempts: 1 }, timeout: '2s', onError, ...store } as const
    await billing.consume(orders, options, (message) => {
      attempts.push(message.attempt)
      message.send(invoices, 'b')
    })
    await c.advance('70s')
    const lack =
      'QUORATE_PERMISSION: user billing lacks produce on topic shop.invoices; grant --produce shop.invoices'
    const warnings = c.timeline.filter(({ text }) => text.includes('QUORATE_CONSUMER_STALLED'))
    expect(warnings.map(({ text }) => text)).toEqual(Array(3).fill(expect.stringContaining(lack)))
    expect(JSON.stringify(await admin.admin.diagnose(orders))).toContain(lack)
    expect(attempts).toEqual([1])

    await change('grant', 'billing', 'produce', invoices.name)
    await c.advance('6s')
    expect(await read(admin, invoices)).toEqual(['b'])
    // A store has rolled the first run back.
    expect(attempts).toEqual(hasStore ? [1, 1] : [1])
    expect(await admin.admin.describeGroup(group)).toMatchObject([{ lag: 0 }])
    expect([await admin.admin.listDeadLetters(group), onError.mock.calls]).toEqual([[], []])
  },
)

test.each([false, true])(
  'a consumer that waits for a grant closes at once, and leaves its message to others (store: %s)',
  async (hasStore) => {
    const { c, admin, failure } = await locked()
    await admin.producer().send(orders, 'a')
    const store = hasStore && { store: sqliteStore(new DatabaseSync(':memory:')) }
    const join = async (user: string) =>
      (await c.connect({ user })).consume(
        orders,
        { group, retry: { attempts: 1 }, ...store },
        (message) => message.send(invoices, `attempt ${message.attempt}`),
      )
    const consumer = await join('billing')
    await c.advance('10s')
    expect(await failure(consumer.close())).toBeUndefined()
    await join('invoicing')
    await c.advance('1s')
    expect(await read(admin, invoices)).toEqual(['attempt 1'])
  },
)

test('a consumer that loses its right ends', async () => {
  const { c, change, failure } = await locked()
  const consumer = await (await c.connect({ user: 'billing' })).consume(orders, { group }, () => {})
  const ended = failure(consumer.closed)
  await change('revoke', 'billing', 'group', group)
  expect(await ended).toMatchObject(refused('billing at shop.orders: user billing lacks consume'))
})

test('a call that got no answer has an unknown outcome if its repetition is refused', async () => {
  const { c, change } = await locked()
  const shop = await c.connect({ name: 'shop', user: 'shop' })
  const producer = shop.producer()
  await producer.send(orders, 'a')
  await c.partition('shop')
  const calls = Promise.allSettled([producer.send(orders, 'b'), shop.admin.describeTopic(orders)])
  await change('revoke', 'shop', 'produce', orders.name)
  await c.heal()
  const reason = refused('shop.orders', 'unknown')
  expect(await calls).toMatchObject([{ reason }, { reason }])
})

test('a half message whose sender loses its right is delivered once the right is back', async () => {
  const { c, admin, change, warnings } = await locked()
  const shop = await c.connect({ user: 'shop' })
  const half = await shop.halfMessages(orders, { producerGroup: 'p', check: () => 'commit' })
  await half.send('a', () => change('revoke', 'shop', 'produce', orders.name))
  await c.advance('12s')
  expect(
    warnings()
      .map(({ text }) => /stays undecided|receives no checks/.exec(text)?.[0])
      .sort(),
  ).toEqual(['receives no checks', 'stays undecided'])
  expect(await read(admin)).toEqual([])
  await change('grant', 'shop', 'produce', orders.name)
  await c.until(async () => (await read(admin)).length === 1)
})

test('allowed sends are stored once and in order while rights change under faults', async () => {
  const values = Array.from({ length: 12 }, (_, number) => String(number))
  const grant = [{ right: 'produce', on: invoices.name }] as const
  await runChaos(
    'users',
    async (c, faults) => {
      const admin = await c.connect()
      await admin.admin.createTopic(orders, { partitions: 1 })
      let isDone = false
      const program = async ({ connect, sleep }: ProcessContext) => {
        const producer = (await connect()).producer({ deliveryTimeout: '2m' })
        await expect(producer.send(invoices, 'x')).rejects.toMatchObject(refused(invoices.name))
        const sends: Promise<unknown>[] = []
        for (const value of values) {
          await sleep(250)
          sends.push(producer.send(orders, value))
        }
        await Promise.all(sends)
        isDone = true
      }
      c.process('shop', program, { user: 'shop' })
      await c.advance(200)
      await c.underFaults(faults, async () => {
        // Each revocation closes the connections of the user.
        for (let round = 0; !isDone; round += 1) {
          const body = { name: 'shop', [round % 2 === 0 ? 'grant' : 'revoke']: grant }
          await callOperation(admin.admin, { verb: 'user-set', body }).catch(() => {})
          await c.advance(125)
        }
      })
      expect(await read(admin)).toEqual(values)
    },
    { runs: 2, seed: 1, users, faults: { kinds: ['partition'] } },
  )
})
