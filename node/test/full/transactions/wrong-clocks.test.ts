// Starts a cluster cold with wrong clocks, through the client library. The simple rules for choosing a time are tested
// in replication/gossip.test.ts.
import { topic } from '@quorate/client'
import { describe, expect, test } from 'vitest'
import { jobs } from '../../consuming/support/scene.ts'
import { both, credits, debits, ledgerOf } from '../../transactions/support/ledger.ts'

const [minuteMs, hourMs] = [60_000, 3_600_000]

describe('one wrong clock at a cold start', () => {
  // Guarantee 46.
  test.each([
    ['an hour ahead', hourMs, 'n1'],
    ['an hour ahead', hourMs, 'n2'],
    ['two minutes ahead', 2 * minuteMs, 'n1'],
    ['an hour behind', -hourMs, 'n1'],
    ['years behind', -20_000 * hourMs, 'n2'],
  ])('that is %s (%i ms, on %s) moves no deadline, timer or window', async (_, skewMs, wrong) => {
    const { cluster, client, producer, read } = await ledgerOf(3)
    // Each node is the only replica of one of these partitions, so it leads before it has heard another clock.
    await client.admin.createTopic('sole', { partitions: 3, replicas: 1 })
    await client.admin.alterTopic(credits, { retention: '30m', idempotencyWindow: '10m' })
    const sole = topic<unknown>('sole')
    for (const partition of [0, 1, 2])
      await producer.send(sole, 'timer', { delay: '90s', partition })
    await producer.transaction(both('before'))
    await producer.send(debits, 'timer', { delay: '90s' })
    await producer.send(credits, 'once', { idempotencyKey: 'once' })
    const dueMs = cluster.now() + 90_000

    for (const node of cluster.nodes) await cluster.crash(node)
    await cluster.skewClock(wrong, skewMs)
    await cluster.restart(wrong)
    await cluster.advance('1s')
    await cluster.restart(wrong === 'n1' ? 'n2' : 'n1')
    await cluster.advance('7s')
    await producer.transaction(both('disputed'))
    await producer.send(debits, 'set meanwhile', { delay: '5m' })

    await cluster.restart('n3')
    await cluster.advance('2s')
    await producer.transaction(both('outvoted'))
    await cluster.skewClock(wrong, -skewMs)
    await cluster.advance('1s')
    await producer.transaction(both('corrected'))
    const repeated = await producer.send(credits, 'once', { idempotencyKey: 'once' })
    expect(repeated.duplicate).toBe(true)
    expect(await read(credits)).toEqual(['before', 'once', 'disputed', 'outvoted', 'corrected'])
    const sent = ['before', 'disputed', 'outvoted', 'corrected']
    expect([await read(debits), await read(sole)]).toEqual([sent, []])
    await cluster.fastForward(dueMs - cluster.now() + 100)
    expect([await read(debits), await read(sole)]).toEqual([
      [...sent, 'timer'],
      ['timer', 'timer', 'timer'],
    ])
  })
})

describe('after the only clock was wrong', () => {
  test.each([
    ['a minute ahead', minuteMs],
    ['an hour ahead', hourMs],
    ['an hour behind', -hourMs],
  ])(
    'by being %s, transactions, half messages and `message.send` work again',
    async (_, skewMs) => {
      const { cluster, client, producer, read } = await ledgerOf()
      await client.consume(jobs, { group: 'relay' }, ({ value, send }) => send(credits, value.key))
      await producer.transaction(both('before'))
      await cluster.crash('n1')
      await cluster.skewClock('n1', skewMs)
      await cluster.advance('35s')
      await cluster.restart('n1')
      await producer.transaction(both('wrong'))
      await cluster.skewClock('n1', -skewMs)
      await cluster.advance('1s')

      await producer.transaction(both('corrected'))
      await producer.send(jobs, { key: 'relayed', number: 1 })
      await cluster.until(async () => (await read(credits)).includes('relayed'), { within: '3s' })
      expect(await read(credits)).toEqual(['before', 'wrong', 'corrected', 'relayed'])

      // Another client knows nothing yet. Each of its half messages that is refused gives the next a later deadline.
      const other = await cluster.connect()
      const halves = await other.halfMessages(debits, {
        producerGroup: 'p',
        check: () => 'rollback',
      })
      const attempt = () =>
        halves
          .send('half', async () => {})
          .then(
            () => true,
            () => false,
          )
      const attempts = [await attempt(), await attempt(), await attempt(), await attempt()]
      expect(attempts.at(-1)).toBe(true)
    },
  )
})
