import { expect, test } from 'vitest'
import { notes, range, refusalOf, sceneOf } from '../../later/support/scene.ts'

test('a key that is used again gives the first place, and with another value an error', async () => {
  const { producer, readable } = await sceneOf()
  const options = { idempotencyKey: 'user/7' }
  const first = await producer.send(notes, 'A', options)
  const [again, other, otherKey, next] = await Promise.all([
    producer.send(notes, 'A', { ...options, headers: { try: '2' }, timestamp: 5, ttl: '1h' }),
    refusalOf(producer.send(notes, 'B', options)),
    refusalOf(producer.send(notes, '', { ...options, key: 'A' })),
    producer.send(notes, 'C'),
  ])
  expect([first.duplicate, again, next.offset]).toEqual([false, { ...first, duplicate: true }, 1])
  const mismatch = { code: 'QUORATE_IDEMPOTENCY_MISMATCH', outcome: 'not-applied' }
  expect([other, otherKey]).toMatchObject([mismatch, mismatch])
  const delayed = await producer.send(notes, 'A', { ...options, delay: '1h' })
  expect([delayed.duplicate, await producer.cancel(delayed.id)]).toEqual([true, false])
  expect(await readable()).toEqual(['A', 'C'])
})

test('a cron job on four machines makes one report, also when its hour comes twice', async () => {
  const { cluster, readable, jump } = await sceneOf(1, { partitions: 6, idempotencyWindow: '24h' })
  const run = async () => {
    await using client = await cluster.connect()
    return await client.producer().send(notes, 'report', { idempotencyKey: 'report/2026-11-01' })
  }
  const results = await Promise.all(range(4).map(run))
  await cluster.crash('n1')
  await jump('105m')
  await cluster.restart('n1')
  await cluster.advance('2s')
  results.push(await run())
  expect(results.filter(({ duplicate }) => !duplicate)).toHaveLength(1)
  expect(await readable()).toEqual(['report'])
})

test('the key of a delayed record lasts while it waits, and for the window after that', async () => {
  const { cluster, producer, readable, jump } = await sceneOf()
  const send = () => producer.send(notes, 'reminder', { delay: '24h', idempotencyKey: 'cart-17' })
  const sendAfter = async (minutes: number) => {
    await cluster.crash('n1')
    await jump(`${minutes}m`)
    await cluster.restart('n1')
    await cluster.advance('2s')
    return send()
  }
  const first = await send()
  for (const minutes of [60, 240, 1140, 30]) {
    expect(await sendAfter(minutes)).toEqual({ ...first, duplicate: true })
  }
  expect(await readable()).toEqual(['reminder'])
  expect((await sendAfter(31)).duplicate).toBe(false)
})

// Guarantee 47.
test('only what is in the log is a duplicate, whenever leaders die, and after a restart of all', async () => {
  const { cluster, producer, readable, killLeader } = await sceneOf(3)
  const send = (each: number) => producer.send(notes, `${each}`, { idempotencyKey: `${each}` })
  await send(0)
  for (const each of range(9).slice(1)) {
    const sent = send(each)
    await cluster.advance(each % 4)
    await killLeader()
    expect(await sent).toEqual({ partition: 0, offset: each, duplicate: false })
    await cluster.advance(500)
  }
  for (const node of cluster.nodes) await cluster.restart(node)
  const again = await Promise.all(range(9).map(send))
  expect(again).toEqual(range(9).map((offset) => ({ partition: 0, offset, duplicate: true })))
  expect(await readable()).toEqual(range(9).map(String))
})

test('repetitions do not extend the window', async () => {
  const { cluster, producer } = await sceneOf(1, { idempotencyWindow: '10s' })
  const offsets: number[] = []
  for (const _round of range(5)) {
    offsets.push((await producer.send(notes, 'a', { idempotencyKey: 'a' })).offset)
    await cluster.advance('9s')
  }
  expect(offsets).toEqual([0, 0, 1, 1, 2])
})

test.each(['none', 'gzip'] as const)(
  'keyed and plain sends keep their order over a fail-over (%s)',
  async (compression) => {
    const { cluster, producer, readable, killLeader } = await sceneOf(3, {}, { compression })
    await producer.send(notes, 'first', { idempotencyKey: 'first' })
    const values = range(600).map((each) => `${each}`.padEnd(each % 50 === 0 ? 5000 : 0))
    const sends = values.map((value, each) => {
      const isKeyed = each % (each < 300 ? 2 : 25) === 0
      return producer.send(notes, value, isKeyed ? { idempotencyKey: value } : {})
    })
    await cluster.advance(3)
    await killLeader()
    expect((await Promise.all(sends)).map(({ offset }) => offset - 1)).toEqual(range(600))
    expect(await readable()).toEqual(['first', ...values])
  },
)

test('the largest record can have a key, a delay and a ttl', async () => {
  const { producer, readable, jump } = await sceneOf()
  const send = (length: number) =>
    producer.send(notes, 'x'.repeat(length), { idempotencyKey: 'k', delay: 5, ttl: '1h' })
  const { detail } = await refusalOf(send(1_000_000))
  const [has, may] = detail!.match(/\d+/g)!.map(Number)
  const largest = 1_000_000 - has! + may!
  await send(largest)
  await jump(0)
  expect((await readable()).map(({ length }) => length)).toEqual([largest])
})
