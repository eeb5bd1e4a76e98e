import { topic } from '@quorate/client'
import { type TestCluster, testCluster } from 'quorate/testing'
import { expect, test } from 'vitest'

const dayMs = 86_400_000
const warningsOf = (c: TestCluster): string[] =>
  c.timeline.flatMap(({ text }) => text.split('QUORATE_TOPIC_EXISTS: ').slice(1))

test('a declaration creates a topic or updates the given options, but not partitions and replicas', async () => {
  await using c = await testCluster({ seed: 1, nodes: 1 })
  const { admin } = await c.connect()
  const first = await admin.declareTopic('orders', {
    partitions: 2,
    retention: '1d',
    maxBacklog: 9,
  })
  expect(first).toMatchObject({ partitions: 2, retentionMs: dayMs, maxBacklog: 9 })
  expect(await c.leader('orders')).toBe('n1')
  expect(await admin.declareTopic('orders')).toEqual(first)
  expect(warningsOf(c)).toEqual([])

  const next = await admin.declareTopic('orders', { partitions: 3, replicas: 3, retention: '30d' })
  expect(next).toEqual({ ...first, retentionMs: 30 * dayMs, segmentMs: dayMs })
  expect(await admin.listTopics()).toEqual([next])
  expect(warningsOf(c)).toEqual([
    expect.stringContaining('orders has partitions 2, not 3; replicas 1, not 3.'),
  ])

  await admin.declareTopic('logs', { partitions: 1, retention: '4h', segmentTime: '1h' })
  const longer = await admin.declareTopic('logs', { retention: '30d', segmentTime: '1h' })
  expect(longer).toMatchObject({ retentionMs: 30 * dayMs, segmentMs: 3_600_000 })
})

test('a change that can delete data needs allowDataLoss, and the other changes are made without it', async () => {
  await using c = await testCluster({ seed: 1, nodes: 1 })
  const { admin } = await c.connect()
  const cases = [
    ['retention', '30d', '7d'],
    ['retention', 'unlimited', '3650d'],
    ['retentionBytes', 'unlimited', 1e9],
    ['unsettled', 'keep', 'expire'],
    ['idempotencyWindow', '2h', '1h'],
    ['cleanupPolicy', 'delete', 'compact'],
    ['cleanupPolicy', 'compact', 'delete'],
    ['cleanupPolicy', 'compact', 'compact,delete'],
    ['deleteRetention', '2d', '1d'],
    ['minCompactionLag', '2h', '1h'],
  ] as const
  for (const [index, [option, from, to]] of cases.entries()) {
    const name = `t${index}`
    const before = await admin.createTopic(name, { partitions: 1, [option]: from })
    const settings = { [option]: to, maxBacklog: 5 }
    expect(await admin.declareTopic(name, settings)).toEqual({ ...before, maxBacklog: 5 })
    expect(warningsOf(c)[2 * index]).toMatch(
      RegExp(`${name} has ${option} '${from}'.*allowDataLoss`),
    )
    // Only the first of these calls changes the topic, and it says so.
    for (const _ of [1, 2]) await admin.declareTopic(name, { ...settings, allowDataLoss: true })
    expect(warningsOf(c).at(-1)).toMatch(
      RegExp(`${name} has ${option} '${from}'.*has made that change`),
    )
    // This call fails unless the topic has these settings.
    await admin.createTopic(name, { ...settings, ifNotExists: true })
  }
  expect(warningsOf(c)).toHaveLength(2 * cases.length)
})

test('versions that start together, even in a failover, leave the longest retention', async () => {
  await using c = await testCluster({ seed: 2 })
  const { admin } = await c.connect()
  const declare = (...days: number[]) =>
    Promise.all(
      days.map((each) => admin.declareTopic('orders', { partitions: 1, retention: each * dayMs })),
    )
  await declare(1, 5, 4, 3, 2)
  expect(await admin.listTopics()).toMatchObject([{ retentionMs: 5 * dayMs }])

  const leader = c.timeline.findLast(({ text }) => text.endsWith('leads the metadata'))!
  await Promise.all([
    declare(30, 20, 10),
    c.advance(3).then(() => c.crash(leader.text.slice(0, 2))),
  ])
  expect(await admin.listTopics()).toMatchObject([{ retentionMs: 30 * dayMs }])
})

test('a declaration needs the right manage only if it changes something', async () => {
  const users = {
    owner: { manage: ['orders'] },
    shop: { produce: ['orders'] },
    billing: { consume: ['orders'], group: ['billing'] },
  }
  await using c = await testCluster({ seed: 1, nodes: 1, users })
  const orders = topic('orders')
  const owner = await c.connect({ user: 'owner' })
  await owner.admin.declareTopic(orders, { partitions: 1 })
  // Only an operator may send `importance`.
  const current = await owner.admin.declareTopic(orders, { retention: '9d', importance: 'normal' })
  for (const user of ['shop', 'billing']) {
    const { admin } = await c.connect({ user })
    expect(await admin.declareTopic(orders, { retention: '9d' })).toEqual(current)
    expect(await admin.declareTopic(orders, { retention: '1d' })).toEqual(current)
    await expect(admin.declareTopic(orders, { retention: '10d' })).rejects.toThrow(/manage/)
    await expect(admin.declareTopic('other')).rejects.toMatchObject({ code: 'QUORATE_PERMISSION' })
  }
})
