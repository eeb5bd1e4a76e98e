import { type Client, topic } from '@quorate/client'
import { testCluster } from 'quorate/testing'
import { expect, test } from 'vitest'

const jobs = topic<string>('jobs', { key: () => 'ignored' })

/** Returns the records that the topic has now. */
async function recordsOf(client: Client) {
  const records = []
  for await (const record of client.stream(jobs, { from: 'earliest', until: 'end' }))
    records.push(record)
  return records
}

test('each tick has one record while leaders crash and every instance sets the schedule', async () => {
  await using cluster = await testCluster({ seed: 1 })
  const client = await cluster.connect('client')
  await client.admin.createTopic(jobs, { partitions: 1 })
  const producer = client.producer({ compression: 'gzip' })
  const value = 'x'.repeat(600)
  const options = { timer: 'poll', every: '1s', ttl: '1h', headers: { a: 'b' } } as const
  const first = await producer.schedule(jobs, value, options)
  expect(first.duplicate).toBe(false)
  for (const node of cluster.nodes) {
    await cluster.crash(node, { power: true })
    await cluster.advance('1500ms')
    expect(await producer.schedule(jobs, value, options)).toMatchObject({
      id: first.id,
      duplicate: true,
    })
    await cluster.restart(node)
    await cluster.advance('1s')
  }
  const [listed] = await client.admin.listDelayed(jobs, { timer: 'poll' })
  expect(listed).toMatchObject({
    id: first.id,
    timer: 'poll',
    schedule: { everyMs: 1000, ttlMs: 3_600_000, lastTickMs: listed!.deliverAtMs - 1000 },
  })
  expect(await producer.cancel(jobs, { timer: 'poll' })).toBe(true)
  const cancelledMs = cluster.now()
  await cluster.advance('3s')
  const records = await recordsOf(client)
  const times = records.map(({ timestamp }) => Number(timestamp))
  expect(times).toEqual(times.map((_, at) => first.deliverAt.getTime() + 1000 * at))
  expect(times.at(-1)).toBeGreaterThanOrEqual(listed!.schedule!.lastTickMs!)
  expect(times.at(-1)).toBeLessThanOrEqual(cancelledMs)
  expect(records[0]).toMatchObject({ value, headers: { a: 'b' } })
  expect(String(records[0]!.key)).toBe('poll')
})

test('a bad expression, zone, name or option is refused with the reason, and fails no other send', async () => {
  await using cluster = await testCluster({ seed: 2, nodes: 1 })
  const client = await cluster.connect('client')
  await client.admin.createTopic(jobs, { partitions: 1 })
  const producer = client.producer()
  const daily = { timer: 'daily', cron: '30 2 * * *', timeZone: 'Europe/Berlin' }
  const cases = [
    [{ timeZone: 'Europe/Berln' }, 'timeZone is "Europe/Berln", which the cluster does not know'],
    [{ cron: '0 0 30 2 *' }, 'never matches'],
    [{ timer: '' }, 'timer is "", not a non-empty string'],
    [{ timer: undefined }, 'needs the option timer, which is its name'],
    [{ timezone: 'UTC' }, "did you mean 'timeZone'?"],
    [{ key: 'k' }, "schedule has no option 'key'"],
  ] as const
  const refusals = cases.map(([change, reason]) =>
    expect(producer.schedule(jobs, 'a', { ...daily, ...change } as never)).rejects.toMatchObject({
      code: 'QUORATE_INVALID_ARGUMENT',
      outcome: 'not-applied',
      message: expect.stringContaining(reason),
    }),
  )
  await Promise.all([...refusals, producer.schedule(jobs, 'a', daily), producer.send(jobs, 'b')])
  const kept = [{ timer: 'daily', schedule: { cron: daily.cron, timeZone: daily.timeZone } }]
  expect(await client.admin.listDelayed(jobs)).toMatchObject(kept)
  expect(await client.admin.trace(jobs, { timer: 'daily' })).toMatchObject(kept)
})

test('ticks wait at the backlog limit, and none is lost', async () => {
  await using cluster = await testCluster({ seed: 3, nodes: 1 })
  const client = await cluster.connect('client')
  await client.admin.createTopic(jobs, { partitions: 1, maxBacklog: 2 })
  const times: number[] = []
  const consume = () =>
    client.consume(jobs, { group: 'g' }, ({ timestamp }) => void times.push(Number(timestamp)))
  await (await consume()).close()
  const { deliverAt } = await client.producer().schedule(jobs, 'a', { timer: 'poll', every: '1s' })
  await cluster.advance('6s')
  expect(await recordsOf(client)).toHaveLength(2)
  await consume()
  await cluster.advance('2s')
  expect(times.length).toBeGreaterThanOrEqual(8)
  expect(times).toEqual(times.map((_, at) => deliverAt.getTime() + 1000 * at))
})
