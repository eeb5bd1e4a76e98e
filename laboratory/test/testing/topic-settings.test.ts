import { topic } from '@quorate/client'
import { testCluster } from 'quorate/testing'
import { expect, test } from 'vitest'

test('programs that all create a topic if it does not exist get the same one, or hear how it differs', async () => {
  await using cluster = await testCluster({ seed: 1, nodes: 1 })
  const { admin } = await cluster.connect('client')
  const options = { partitions: 1, unsettled: 'expire', ifNotExists: true } as const
  const [one, other] = await Promise.all([
    admin.createTopic('orders', options),
    admin.createTopic('orders', options),
  ])
  expect(one).toMatchObject({ partitions: 1, unsettled: 'expire' })
  expect(other).toEqual(one)
  expect(await admin.createTopic('orders', { ifNotExists: true })).toEqual(one)
  await expect(
    admin.createTopic('orders', { ...options, partitions: 2, unsettled: 'keep' }),
  ).rejects.toMatchObject({
    code: 'QUORATE_TOPIC_EXISTS',
    detail:
      "orders has partitions 1, not 2; unsettled 'expire', not 'keep'. To change that, call admin.alterTopic('orders', { partitions: 2, unsettled: 'keep' })",
  })
})

test("an error about a topic's option uses the name and the unit that the program wrote", async () => {
  await using cluster = await testCluster({ seed: 1, nodes: 1 })
  const { admin } = await cluster.connect('client')
  await admin.createTopic('orders', { partitions: 1 })
  const cases = [
    [
      { retention: '30d' },
      "retention '7d', not '30d'. To change that, call admin.alterTopic('orders', { retention: '30d' })",
    ],
    [{ retention: '48h' }, "retention '168h', not '48h'"],
    [{ retention: 5000 }, 'retention 604800000, not 5000'],
    [{ retention: 'unlimited' }, "retention '7d', not 'unlimited'"],
    [
      { segmentTime: '1h', maxBacklog: 5 },
      "segmentTime '24h', not '1h'; maxBacklog 'unlimited', not 5",
    ],
    [{ segmentTime: '31d' }, `segmentTime is "31d", but must be from '250ms' to '30d'`],
    [{ retentionBytes: 10 }, 'retentionBytes is 10, but must be from 65536 bytes'],
  ] as const
  for (const [settings, text] of cases)
    await expect(admin.createTopic('orders', { ...settings, ifNotExists: true })).rejects.toThrow(
      text,
    )
})

test('a program alters what it names, and is told what cannot be altered', async () => {
  await using cluster = await testCluster({ seed: 2 })
  const client = await cluster.connect('client')
  const { admin } = client
  const orders = topic('orders')
  const created = await admin.createTopic(orders, { partitions: 1 })
  await client.producer().send(orders, 1)
  const altered = await admin.alterTopic(orders, { retention: 'unlimited', replicas: 1 })
  expect(altered).toEqual({ ...created, retentionMs: -1, replicas: 1 })
  await expect(admin.alterTopic(orders, {})).rejects.toThrow('nothing to change')
  await expect(admin.alterTopic(orders, { partitions: 1025 })).rejects.toThrow('at most 1024')
  await expect(admin.alterTopic(orders, { unsettled: 'drop' } as never)).rejects.toThrow('"drop"')
  await cluster.advance('7s')
  expect((await admin.describeTopic(orders)).partitionStates[0]!.replicas).toHaveLength(1)
})

test('an idempotency window is an hour unless chosen, and outlives other changes', async () => {
  await using cluster = await testCluster({ seed: 3, nodes: 1 })
  const { admin } = await cluster.connect('client')
  const plain = await admin.createTopic('plain', { partitions: 1 })
  expect(plain.idempotencyWindowMs).toBe(3_600_000)
  const again = (idempotencyWindow: '1h' | '2h') =>
    admin.createTopic('plain', { idempotencyWindow, ifNotExists: true })
  expect(await again('1h')).toEqual(plain)
  await expect(again('2h')).rejects.toThrow("idempotencyWindow '1h', not '2h'")
  await admin.alterTopic('plain', { idempotencyWindow: '2h' })
  expect(await again('2h')).toEqual({ ...plain, idempotencyWindowMs: 7_200_000 })
  await admin.createTopic('daily', { partitions: 1, idempotencyWindow: '24h', unsettled: 'expire' })
  await admin.alterTopic('daily', { retention: '30d' })
  for (const idempotencyWindow of [999, '25h'] as const) {
    const range = `idempotencyWindow is ${JSON.stringify(idempotencyWindow)}, but must be from '1s' to '1d'`
    await expect(admin.createTopic('odd', { idempotencyWindow })).rejects.toThrow(range)
    await expect(admin.alterTopic('daily', { idempotencyWindow })).rejects.toThrow(range)
  }
  expect(await admin.describeTopic('daily')).toMatchObject({
    idempotencyWindowMs: 86_400_000,
    unsettled: 'expire',
  })
})

test('a program hears that a topic is closing, does not take it for its own, and can force it', async () => {
  await using cluster = await testCluster({ seed: 4 })
  const client = await cluster.connect('client')
  const { admin } = client
  const [home, holder] = [topic('home'), topic('holder')]
  for (const each of [home, holder]) await admin.createTopic(each, { partitions: 1, replicas: 1 })
  await client.producer().transaction((send) => {
    send(home, 'the partition with most bytes decides')
    send(holder, 1)
  })
  await cluster.crash(await cluster.leader(home))
  await cluster.advance('2s')
  await expect(admin.deleteTopic(home)).rejects.toThrow(/home is closing.*partition 0.*no quorum/)
  await expect(admin.createTopic(home, { ifNotExists: true })).rejects.toThrow('home is closing')
  await expect(admin.declareTopic(home)).rejects.toThrow('home is closing')
  await admin.deleteTopic(home, { force: true })
  expect(await admin.listTopics()).toMatchObject([{ topic: 'holder' }])
})

test("a test cluster's checks cover the partitions that a program adds", async () => {
  await using cluster = await testCluster({ seed: 1, nodes: 1 })
  const client = await cluster.connect('client')
  const widened = topic('widened', { codec: 'text' })
  await client.admin.createTopic(widened, { partitions: 1 })
  await client.admin.alterTopic(widened, { partitions: 2 })
  await client.producer().send(widened, 'a', { partition: 1 })
  expect((await client.stream(widened, { until: 'end' }).next()).value).toMatchObject({
    partition: 1,
  })
  expect(() => cluster.check()).not.toThrow()
})
