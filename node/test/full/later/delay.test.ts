import { RetryAfterError } from '@quorate/client'
import { expect, test } from 'vitest'
import { notes, range, refusalOf, sceneOf } from '../../later/support/scene.ts'

const dayMs = 86_400_000

test('a lone record in an idle cluster comes within 50 ms of its time, from another leader', async () => {
  const { cluster, producer, jump, arrivals, killLeader, now } = await sceneOf(3)
  const times = await arrivals()
  const { deliverAt } = await producer.send(notes, 'lone', { delay: '3h' })
  await jump('1h')
  await killLeader()
  await jump(deliverAt.getTime() - now() - 15_000)
  await cluster.until(() => times.has('lone'))
  expect(times.get('lone')! - deliverAt.getTime()).toBeGreaterThanOrEqual(0)
  expect(times.get('lone')! - deliverAt.getTime()).toBeLessThan(50)
})

test('of records that are due almost at once none is missed while leaders change', async () => {
  const { cluster, producer, readable, killLeader } = await sceneOf(3)
  for (const round of range(4)) {
    const sends = range(400).map((each) =>
      producer.send(notes, `${400 * round + each}`, { delay: each % 21 }),
    )
    await cluster.advance(2 * round)
    await killLeader()
    await Promise.all(sends)
    await cluster.advance('1s')
  }
  expect((await readable()).sort()).toEqual(range(1600).map(String).sort())
})

test('members that restart every hour get nothing early, and each record once', async () => {
  const { client, producer, jump, settled } = await sceneOf()
  await Promise.all(range(100).map((each) => producer.send(notes, `${each}`, { delay: '6h' })))
  const handled: string[] = []
  for (const _hour of range(6)) {
    expect(handled).toEqual([])
    const join = () => client.consume(notes, { group: 'g' }, ({ value }) => handled.push(value))
    const members = await Promise.all(range(3).map(join))
    await jump('1h')
    await Promise.all(members.map((member) => member.close()))
  }
  await settled()
  expect(handled.sort()).toEqual(range(100).map(String).sort())
})

test('delays beyond the reach of a timer end on their day, over restarts', async () => {
  const { cluster, producer, jump, readable, now } = await sceneOf(1, { retention: '90d' })
  const startMs = now()
  const days = [24, 25, 50, 80]
  for (const day of days) {
    await producer.send(notes, `${day}`, {
      delay: day < 80 ? `${day}d` : new Date(startMs + day * dayMs),
    })
  }
  for (const [passed, day] of days.entries()) {
    await jump(startMs + day * dayMs - 60_000 - now())
    if (passed % 2 === 0) await cluster.restart('n1')
    expect(await readable()).toEqual(days.slice(0, passed).map(String))
    await jump('1m')
    expect(await readable()).toEqual(days.slice(0, passed + 1).map(String))
  }
})

test('a pause and a time-out of 30 days do not end at once', async () => {
  const { cluster, client, producer, jump } = await sceneOf(1, { retention: '90d' })
  const errors: unknown[] = []
  const later = new RetryAfterError('closed', '30d')
  const onError = (error: unknown) => errors.push(error)
  await client.consume(notes, { group: 'g', timeout: '30d', onError }, async () => {
    await cluster.sleep('1s')
    throw later
  })
  await producer.send(notes, 'a')
  await cluster.advance('5s')
  await jump('29d')
  expect(errors).toEqual([later])
})

// Guarantee 46.
test('what falls due while all nodes are down comes once, by due time, and none early', async () => {
  const { cluster, producer, readable, arrivals, now, killLeader } = await sceneOf(3)
  const times = await arrivals()
  const dueMs = range(400).map((each) => now() + 500 + ((each * 7919) % 6000))
  await Promise.all(dueMs.map((ms) => producer.send(notes, `${ms}`, { delay: new Date(ms) })))
  await cluster.advance('2s')
  for (const node of cluster.nodes) await cluster.crash(node, { power: true })
  await cluster.advance('2s')
  const before = times.size
  for (const node of cluster.nodes) await cluster.restart(node)
  await cluster.until(() => times.size > before)
  for (const _node of cluster.nodes) await killLeader()
  await cluster.until(() => times.size === dueMs.length)
  expect(await readable()).toEqual(dueMs.map(String).sort())
  expect([...times].filter(([due, atMs]) => atMs < Number(due))).toEqual([])
})

test('a delay that is too long or no time is refused, never sent at once', async () => {
  const { cluster, client, producer, readable, now } = await sceneOf()
  const send = (delay: unknown) => producer.send(notes, 'x', { delay: delay as never })
  const tooLong = { code: 'QUORATE_DELAY_TOO_LONG', outcome: 'not-applied' }
  expect(await refusalOf(send(1_800_000_060_000))).toMatchObject({
    ...tooLong,
    detail: expect.stringMatching(/^delay is 1800000060000, which looks like a timestamp.*a Date/),
  })
  for (const delay of ['3654d', new Date(now() + 3654 * dayMs), 2 ** 53, new Date(8.64e15)]) {
    expect(await refusalOf(send(delay))).toMatchObject({
      ...tooLong,
      detail: expect.stringContaining('years'),
    })
  }
  for (const delay of [
    Number.POSITIVE_INFINITY,
    Number.NaN,
    -1,
    new Date(Number.NaN),
    '5',
    '',
    false,
  ]) {
    expect((await refusalOf(send(delay))).code).toBe('QUORATE_INVALID_ARGUMENT')
  }
  for (const delay of ['8d', 2 ** 32, '3653d', new Date(now() + 3652 * dayMs)]) await send(delay)
  expect(await client.admin.listDelayed(notes)).toHaveLength(4)
  await producer.send(notes, 'yesterday', { delay: new Date(now() - dayMs) })
  await cluster.advance(50)
  expect(await readable()).toEqual(['yesterday'])
})

test('past the bound of held bytes delays are refused, live records flow, and all that waits comes', async () => {
  const { cluster, producer, jump, readable } = await sceneOf(1, {
    retentionBytes: 2 ** 22,
    segmentBytes: 2 ** 20,
  })
  const send = (each: number) => producer.send(notes, `${each}`.padEnd(1000), { delay: '1d' })
  const results = await Promise.allSettled(range(1200).map(send))
  const held = results.filter(({ status }) => status === 'fulfilled').length
  expect(held).toBeGreaterThan(800)
  expect(held).toBeLessThan(1048)
  expect(results.at(-1)).toMatchObject({
    reason: { code: 'QUORATE_HELD_FULL', outcome: 'not-applied' },
  })
  expect((await producer.send(notes, 'live')).offset).toBe(0)
  await cluster.restart('n1')
  await jump('1d')
  expect(await readable()).toHaveLength(held + 1)
  await send(0)
})

test('a record takes its place in the order of its key when it is due', async () => {
  const { producer, jump, arrivals } = await sceneOf()
  const times = await arrivals()
  for (const delay of ['1h', '30m', '5s', '1s'] as const)
    await producer.send(notes, delay, { key: 'k', delay })
  await producer.send(notes, 'now', { key: 'k' })
  await jump(0)
  expect([...times.keys()]).toEqual(['now', '1s', '5s'])
  await jump('1h')
  expect([...times.keys()]).toEqual(['now', '1s', '5s', '30m', '1h'])
})

test('wrong clocks of leader and sender make no record early or late', async () => {
  const { cluster, producer, arrivals, killLeader, now } = await sceneOf(3)
  const times = await arrivals()
  await cluster.skewClock('own', -dayMs)
  const dueMs = now() + 15_000
  await Promise.all(range(50).map((each) => producer.send(notes, `${each}`, { delay: '15s' })))
  for (const byMs of [3_600_000, -7_200_000]) {
    await cluster.skewClock(await cluster.leader(notes), byMs)
    await cluster.advance('4s')
  }
  await killLeader()
  await cluster.until(() => times.size === 50)
  expect([...times.values()].filter((atMs) => Math.abs(atMs - dueMs) > 1000)).toEqual([])
})

test('a single node follows its clock, back and ahead', async () => {
  const { cluster, producer, readable, jump } = await sceneOf()
  await producer.send(notes, 'a', { delay: '2s' })
  await cluster.skewClock('n1', -3_600_000)
  await cluster.advance('5s')
  expect(await readable()).toEqual([])
  await jump('1h')
  expect(await readable()).toEqual(['a'])
})

test.each(['size', 'time'])(
  'a record that waits for weeks keeps no log that is due by %s',
  async (limit) => {
    const bySize = limit === 'size' ? { retentionBytes: 2 ** 20 } : {}
    const scene = await sceneOf(1, { retention: '30d', segmentBytes: 2 ** 20, ...bySize })
    const { cluster, client, producer, jump } = scene
    await producer.send(notes, 'patient', { delay: '30d' })
    for (const each of range(50)) await producer.send(notes, `${each}`.padEnd(100_000))
    if (limit === 'time') await client.admin.alterTopic(notes, { retention: '1d' })
    // Retention does not count a jump that a leader has seen.
    await cluster.crash('n1')
    await jump('2d')
    await cluster.restart('n1')
    const start = async () => (await client.admin.offsets(notes, { at: 'earliest' }))[0]!.offset
    await cluster.until(async () => (await start()) >= 28 || cluster.advance('1s'), {
      within: '2m',
    })
    await cluster.restart('n1')
    await jump('28d')
    const rest = client.stream(notes, { from: { partition: 0, offset: 50 }, until: 'end' })
    expect(await rest.next()).toMatchObject({ value: { value: 'patient' } })
  },
)
