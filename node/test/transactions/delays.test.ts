// `delay` and `timer` in transactions and half messages, through the client library. The forms with a store are in
// testing/database-producer.test.ts and full/consuming/store.test.ts.
import { cancelTimer, TerminalError, topic } from '@quorate/client'
import { apiSubject } from '@quorate/protocol'
import { delayMsMax } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { jobs, never, range } from '../consuming/support/scene.ts'
import { credits, debits, ledgerOf, refusal } from './support/ledger.ts'
import { recordOf, senderOf } from './support/sender.ts'

test('a delay counts from the end of the callback, and a ttl from the due time', async () => {
  const { cluster, client, producer, readBoth } = await ledgerOf()
  let endedMs = 0
  await producer.transaction(async (send) => {
    send(debits, 'own', { delay: '2s', ttl: '1s' })
    send(debits, 'now')
    send(credits, 'other', { delay: '2s', timer: 'a' })
    send(credits, 'overdue', { delay: new Date(0), ttl: '1m' })
    await cluster.sleep(3000)
    endedMs = cluster.now()
  })
  await cluster.advance(1800 - (cluster.now() - endedMs))
  expect(await readBoth()).toEqual([['now'], ['overdue']])
  const [own] = await client.admin.listDelayed(debits)
  expect(own!.headers['q-expires-at']).toBe(String(own!.deliverAtMs + 1000))
  await cluster.advance(300)
  expect(await readBoth()).toEqual([
    ['now', 'own'],
    ['overdue', 'other'],
  ])
})

test('100 delayed records keep their order, and the last of one name counts', async () => {
  const { cluster, producer, readBoth } = await ledgerOf()
  await producer.send(credits, 'before', { delay: '500ms', timer: 'a' })
  await producer.transaction((send) => {
    for (const each of range(150)) send(credits, `a${each}`, { delay: '1s', timer: 'a' })
    send(debits, 'a', { delay: '1s', timer: 'a' })
    for (const each of range(98)) send(debits, each, { delay: '1s' })
  })
  await cluster.advance(1100)
  expect(await readBoth()).toEqual([['a', ...range(98)], ['a149']])
})

test('a delay may be ten years whatever the retention, and a longer one aborts everything', async () => {
  const { client, producer, read } = await ledgerOf()
  const short = topic<unknown>('short')
  await client.admin.createTopic(short, { partitions: 1, retention: '1h' })
  const sending = (delay: '3653d' | '3654d') =>
    producer.transaction((send) => {
      send(debits, delay)
      send(credits, delay, { delay, timer: 'a' })
      send(short, delay, { delay })
    })
  await sending('3653d')
  const pending = await client.admin.listDelayed(credits)
  await expect(sending('3654d')).rejects.toMatchObject(refusal('DELAY_TOO_LONG', '10 years'))
  expect([await read(debits), await client.admin.listDelayed(credits)]).toEqual([
    ['3653d'],
    pending,
  ])
  expect(await client.admin.listTransactions()).toEqual([])
})

test.each([
  ['has ended', 0],
  ['continues', 1500],
])('a delay may equal the limit after a slow clock reading, if the slowness %s', (_, laterMs) => {
  const sender = senderOf()
  const { host } = sender.core.environment
  sender.call('create', 'short', { partitions: 1, retentionMs: 3_600_000 })
  // Only the request is slow, so the time in the reply is recent, but the client cannot know that.
  let slowMs = 1500
  for (const link of sender.links) {
    const request = link.request.bind(link)
    link.request = (...given) => {
      if (given[0] === apiSubject('clock')) host.setTimer(() => request(...given), slowMs)
      else request(...given)
    }
  }
  const sending = (name: string, afterMs: number) => {
    const delay = { terms: { delay: { afterMs } }, delayFromMs: host.monotonicMs() }
    sender.begin(name, 10_000, [{ ...recordOf(name, 0, 'short'), ...delay }])
    return sender.end(name)
  }
  expect(sending('first', delayMsMax)).toBe('committed')
  sender.core.clock.doubt()
  sender.commit('reads the clock slowly')
  slowMs = laterMs
  expect(sending('equal', delayMsMax)).toBe('committed')
  expect(sending('longer', delayMsMax + 10_000)).toBe('QUORATE_DELAY_TOO_LONG not-applied')
})

test.each([
  ['commit', true],
  ['rollback', false],
])('cancel waits for the %s of a half message, and nothing else does', async (_, commits) => {
  const { cluster, client, producer, read } = await ledgerOf()
  const half = await client.halfMessages(credits, { producerGroup: 'shop', check: never })
  const work = async () => {
    await cluster.sleep(2000)
    if (!commits) throw new TerminalError('no')
  }
  const sent = half.send('timer', work, { delay: '4s', timer: 'a' }).catch(() => {})
  await cluster.advance(200)
  let cancelled: boolean | undefined
  void producer.cancel(credits, { timer: 'a' }).then((result) => {
    cancelled = result
  })
  await expect(producer.cancel(credits, { timer: 'a' }, { timeout: 300 })).rejects.toMatchObject({
    code: 'QUORATE_TIMEOUT',
  })
  await producer.send(credits, 'plain')
  expect(await producer.cancel(credits, { timer: 'b' })).toBe(false)
  expect([cancelled, await read(credits)]).toEqual([undefined, ['plain']])
  await sent
  await cluster.advance(3000)
  expect([cancelled, await read(credits)]).toEqual([commits, ['plain']])
})

test('a new leader knows the timer that a half message holds, and the one that it replaces', async () => {
  const { cluster, client, producer, read } = await ledgerOf(3)
  const half = await client.halfMessages(credits, { producerGroup: 'shop', check: never })
  await producer.send(credits, 'old', { delay: '4s', timer: 'a' })
  const failOver = async () => cluster.crash(await cluster.leader(credits))
  await half.send('new', failOver, { delay: '4s', timer: 'a' })
  expect(await read(credits)).toEqual([])
  await cluster.advance('5s')
  expect(await read(credits)).toEqual(['new'])
})

test('message.send stores a delayed record once, and only for the attempt that succeeds', async () => {
  const { scene, cluster, read } = await ledgerOf()
  await scene.send(1)
  await scene.member('a', { retry: { backoff: 10 } }, ({ attempt, send }) => {
    send(credits, attempt, { delay: '1s' })
    send(jobs, { key: 'later', number: 1 }, { delay: '1h', timer: 'later' })
    if (attempt === 1) throw new Error('again')
  })
  await scene.settled()
  expect(await read(credits)).toEqual([])
  await cluster.advance(1100)
  expect(await read(credits)).toEqual([2])
  expect(await scene.client.admin.listDelayed(jobs)).toMatchObject([{ timer: 'later' }])
})

test('nodes that report no feature level are sent no delayed record, and still commit others', () => {
  const sender = senderOf()
  sender.answer = ({ verb }, reply) => {
    if (verb !== 'clock') return reply
    const { nowMs, nodes } = JSON.parse(Buffer.from(reply.payload).toString())
    return { ...reply, payload: Buffer.from(JSON.stringify({ nowMs, nodes })) }
  }
  const holds = sender.sent('hold').length
  const delayed = { ...recordOf('delayed', 1), terms: { delay: { afterMs: 1 } } }
  sender.begin('delayed', 10_000, [recordOf('with it', 0), delayed])
  expect(sender.end('delayed')).toBe('QUORATE_UNSUPPORTED not-applied')
  expect(sender.sent('hold')).toHaveLength(holds)
  sender.commit('plain')
  expect(sender.readBoth()).toEqual([
    ['first', 'plain'],
    ['first', 'plain'],
  ])
})

// Guarantee 91.
test('cancelTimer takes effect only at the commit, and the last call for a name counts', async () => {
  const { cluster, producer, readBoth } = await ledgerOf()
  for (const timer of ['cancelled', 'rolled back', 'set again', 'alone'])
    await producer.send(credits, timer, { delay: '2s', timer })
  await producer.schedule(credits, 'tick', { timer: 'schedule', every: '100d' })
  const refused = producer.transaction((send) => {
    cancelTimer(send, credits, { timer: 'rolled back' })
    send(debits, 'too late', { delay: '4000d' })
  })
  await expect(refused).rejects.toMatchObject(refusal('DELAY_TOO_LONG', '10 years'))
  await producer.transaction((send) => {
    send(debits, 'event')
    send(credits, 'own', { delay: 0, timer: 'own' })
    for (const timer of ['cancelled', 'set again', 'own', 'schedule', 'ü'.repeat(128)])
      cancelTimer(send, credits, { timer })
    send(credits, 'new', { delay: '2s', timer: 'set again' })
  })
  await producer.transaction((send) => cancelTimer(send, credits, { timer: 'alone' }))
  await cluster.advance(2100)
  expect(await readBoth()).toEqual([['event'], ['rolled back', 'new']])
  expect(await (await cluster.connect()).admin.listDelayed(credits)).toEqual([])
  expect(await producer.cancel(credits, { timer: 'cancelled' })).toBe(true)
})

test('a mistake in cancelTimer is named, and fails the transaction even if it is caught', async () => {
  const { producer, read } = await ledgerOf()
  expect(() => cancelTimer(producer as never, credits, { timer: 'a' })).toThrow('not the `send`')
  for (const [selector, text] of [
    ['a', 'not an object with timer'],
    [undefined, 'not an object with timer'],
    [{ id: 'a' }, "no option 'id'"],
    [{ timer: 7 }, 'timer is 7'],
  ] as const) {
    const sending = producer.transaction((send) => {
      send(debits, 'event')
      expect(() => cancelTimer(send, credits, selector as never)).toThrow(text)
    })
    await expect(sending).rejects.toMatchObject(refusal('INVALID_ARGUMENT', text))
  }
  expect(await read(debits)).toEqual([])
})
