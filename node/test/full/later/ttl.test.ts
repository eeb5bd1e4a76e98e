import { emptyChunks } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { notes, range, sceneOf } from '../../later/support/scene.ts'
import { TestCluster } from '../../node/cluster.ts'

test('the ttl of a delayed record begins when it is due', async () => {
  const { producer, jump, arrivals, readable } = await sceneOf()
  await producer.send(notes, 'a', { delay: '2h', ttl: '1h' })
  const got: number[][] = []
  for (const after of ['2h', '30m', '1h'] as const) {
    await jump(after)
    const times = await arrivals(after)
    await jump(0)
    got.push([times.size, (await readable()).length])
  }
  expect(got).toEqual([
    [1, 1],
    [1, 1],
    [0, 0],
  ])
})

test('the clocks of sender, reader and one node do not count', async () => {
  const { cluster, client, producer, arrivals, readable, settled } = await sceneOf(3)
  await cluster.skewClock('own', -86_400_000)
  await producer.send(notes, 'long', { ttl: '1m', headers: { 'q-expires-at': '1' } })
  await producer.send(notes, 'short', { ttl: '1s' })
  await producer.transaction((send) => send(notes, 'short too', { ttl: '1s' }))
  await producer.send(notes, 'odd', { headers: { 'q-expires-at': '-1' } })
  expect(await readable()).toHaveLength(4)
  for (const name of ['own', await cluster.leader(notes)])
    await cluster.skewClock(name, 2 * 86_400_000)
  await cluster.advance('1s')
  const times = await arrivals()
  await settled()
  expect([...times.keys()]).toEqual(['long', 'odd'])
  expect(await readable()).toEqual(['long', 'odd'])
  expect(await client.admin.listDeadLetters('g')).toEqual([])
})

test.each(['key', 'partition'] as const)(
  'what expires between attempts, or behind them, frees its %s then',
  async (orderBy) => {
    const { cluster, client, producer, now, settled } = await sceneOf()
    const startMs = now()
    const isLive = (each: number) => each % 30 === 29
    // More than a window gives to one key.
    await Promise.all(
      range(1500).map((each) =>
        producer.send(notes, `${each}`, { key: 'k', ttl: isLive(each) ? '1h' : '3s' }),
      ),
    )
    const starts: number[] = []
    const options = {
      group: 'g',
      orderBy,
      retry: { attempts: 2, backoff: '10m' },
      onError: () => {},
    } as const
    await client.consume(notes, options, ({ value }) => {
      if (starts.push(Number(value)) === 1) throw new Error('not yet')
    })
    await cluster.until(() => starts.length > 1)
    expect(Math.abs(now() - startMs - 3000)).toBeLessThan(50)
    await settled()
    expect(starts).toEqual([0, ...range(1500).filter(isLive)])
    expect(await client.admin.listDeadLetters('g')).toEqual([])
  },
)

test('a partition goes on when the only record of its window expires', async () => {
  const { cluster, client, producer, settled } = await sceneOf()
  const starts: string[] = []
  const options = {
    group: 'g',
    orderBy: 'partition',
    retry: { backoff: '10m' },
    onError: () => {},
  } as const
  await client.consume(notes, options, ({ value }) => {
    if (starts.push(value) === 1) throw new Error('not yet')
  })
  await producer.send(notes, 'short', { ttl: '1s' })
  await cluster.advance(500)
  await producer.send(notes, 'next')
  await cluster.advance(550)
  expect(starts).toEqual(['short', 'next'])
  await settled()
})

test('more expired records than one entry can settle hold up nothing', async () => {
  const { cluster, client, arrivals, settled } = await sceneOf()
  await client.producer().transaction((send) => {
    for (const _each of range(45_000)) send(notes, '', { ttl: 1 })
    send(notes, 'live')
  })
  await cluster.advance(5)
  const times = await arrivals()
  await settled()
  expect([...times.keys()]).toEqual(['live'])
})

test('a plain NATS consumer gets no expired record, and the node counts it', () => {
  const cluster = TestCluster.ready('ttl', 1)
  const client = cluster.client('n1')
  client.create('jobs', { partitions: 1 })
  client.produce('jobs', 'old', { 'q-expires-at': '5' })
  client.produce('jobs', 'live', { 'q-expires-at': '9000000000000' })
  expect(client.wait(client.ask('$Q.1.next.mail.jobs', emptyChunks)).text).toBe('live')
  expect(cluster.node('n1').broker!.metrics.render()).toMatch(
    /^quorate_delivery_expired_records_total 1$/m,
  )
})
