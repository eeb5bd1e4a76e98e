// What operators see of groups and do to them, through the public client on a simulated cluster.
import { type GroupOptions, TerminalError, topic } from '@quorate/client'
import { describe, expect, onTestFinished, test } from 'vitest'
import { testCluster } from '../../../src/testing/index.ts'

const jobs = topic('jobs', { codec: 'text' })
const refusal = (code: string, words = '') => ({ code, message: expect.stringContaining(words) })

async function withJobs(nodes: 1 | 3, partitions: number, replicas: number = nodes) {
  const cluster = await testCluster({ nodes, seed: 7 })
  onTestFinished(() => cluster.close())
  const client = await cluster.connect()
  const { admin } = client
  const producer = client.producer()
  await admin.createTopic(jobs, { partitions, replicas })
  const send = (count: number, headers = {}) =>
    Promise.all(
      Array.from({ length: count }, (_, at) =>
        producer.send(jobs, `${at}`, { key: `${at}`, partition: at % partitions, headers }),
      ),
    )
  const described = async () => (await admin.describeGroup('a'))[0]!
  const settled = () => cluster.until(async () => (await described()).lag === 0)
  const handled: string[] = []
  const consume = (options: Partial<GroupOptions> = {}) =>
    client.consume(jobs, { group: 'a', ...options }, ({ id }) => handled.push(id))
  const failAll = () =>
    client.consume(
      topic('jobs', { codec: 'bytes' }),
      { group: 'a', onError: () => {} },
      ({ key }) => {
        throw new TerminalError(`no country for <${key}>`)
      },
    )
  return { cluster, client, admin, producer, send, described, settled, handled, consume, failAll }
}

test('lag is what is unsettled, absent while unknown, and 0 in the end; a killed member holds nothing', async () => {
  const { cluster, admin, send, described, settled, handled, consume } = await withJobs(3, 1, 1)
  const filter = { region: 'eu' }
  const leased = async () => (await described()).partitions[0]!.leased
  await send(10, { region: 'us' })
  await send(20, filter)
  let started = 0
  cluster.process('stuck', async ({ connect }) => {
    const never = () => new Promise(() => started++)
    await (await (await connect()).consume(jobs, { group: 'a', filter }, never)).closed
  })
  await cluster.until(() => started === 8)
  await cluster.until(async () => (await described()).lag === 20)
  expect(await leased()).toBe(8)
  await cluster.crash('stuck')
  await cluster.advance('3500ms')
  expect([await leased(), await described()]).toMatchObject([0, { lag: 20, members: 0 }])
  const leader = await cluster.leader(jobs)
  await cluster.crash(leader)
  expect((await described()).partitions).toEqual([{ partition: 0 }])
  expect(await admin.listGroups()).toEqual([
    { group: 'a', topic: 'jobs', orderBy: 'key', paused: false, members: 0 },
  ])
  await expect(admin.deleteGroup('a', { timeout: '1s' })).rejects.toThrow('whether a has members')
  await cluster.restart(leader)
  await cluster.until(async () => (await described()).lag !== undefined)
  expect(await admin.listGroups()).toMatchObject([
    { lag: 20, oldestTimestampMs: expect.any(Number) },
  ])
  await consume({ filter })
  await settled()
  expect([handled.length, await leased()]).toEqual([20, 0])
  expect(await described()).not.toHaveProperty('oldestTimestampMs')
})

test('a topic that is deleted and made again is read from its start, also with from latest', async () => {
  const { admin, send, settled, handled, consume } = await withJobs(1, 1)
  await send(3)
  const first = await consume({ from: 'latest' })
  await send(1000)
  await settled()
  await first.close()
  expect(handled.splice(0)).toHaveLength(1000)
  await admin.deleteTopic(jobs)
  expect(await admin.describeGroup('a')).toEqual([])
  await admin.createTopic(jobs, { partitions: 1 })
  await send(5)
  await consume({ from: 'latest' })
  await settled()
  expect(handled).toHaveLength(5)
})

test('a new group has its start in all partitions within 100 ms, and a pause holds at every node at once', async () => {
  const { cluster, admin, send, described, settled, handled, consume } = await withJobs(3, 6)
  await send(6)
  const beginMs = cluster.now()
  await consume({ from: 'latest' })
  expect(cluster.now() - beginMs).toBeLessThan(100)
  await admin.pauseGroup('a')
  await send(6)
  await cluster.advance('1s')
  expect([handled, await described()]).toMatchObject([[], { paused: true, lag: 6, members: 1 }])
  await admin.resumeGroup('a')
  await settled()
  expect(handled).toHaveLength(6)
})

test('an unknown group is a named error in every call', async () => {
  const { admin, consume } = await withJobs(1, 1)
  const unknown = 'QUORATE_UNKNOWN_GROUP'
  for (const call of [
    'describeGroup',
    'pauseGroup',
    'resumeGroup',
    'deleteGroup',
    'listDeadLetters',
  ] as const) {
    await expect(admin[call]('biling')).rejects.toMatchObject(refusal(unknown, 'biling'))
  }
  await consume()
  await expect(admin.resetGroup('a', 'job', { to: 'latest' })).rejects.toMatchObject(
    refusal(unknown, 'it consumes jobs'),
  )
})

test('another orderBy and a removal are refused while members live; a removed group begins anew', async () => {
  const { admin, send, described, settled, handled, consume } = await withJobs(1, 1)
  await send(2)
  const first = await consume()
  await settled()
  await expect(consume({ orderBy: 'none' })).rejects.toMatchObject({
    code: 'QUORATE_GROUP_CONFIG_MISMATCH',
    message: expect.stringMatching(/'key'.*'none'.*quorate group reset a jobs --order-by none$/),
  })
  const inUse = refusal('QUORATE_GROUP_IN_USE', (await described()).connected[0]!.process)
  await expect(
    admin.resetGroup('a', jobs, { to: 'earliest', orderBy: 'none' }),
  ).rejects.toMatchObject(inUse)
  await expect(admin.deleteGroup('a')).rejects.toMatchObject(inUse)
  await first.close()
  await admin.resetGroup('a', jobs, { orderBy: 'none', dryRun: true })
  expect(await described()).toMatchObject({ orderBy: 'key' })
  await admin.resetGroup('a', jobs, { orderBy: 'none' })
  expect([handled.length, await described()]).toMatchObject([2, { orderBy: 'none', lag: 0 }])
  await admin.deleteGroup('a')
  await consume()
  await settled()
  expect(handled).toHaveLength(4)
})

describe('a reset', () => {
  test('moves a running group to a time or to offsets, as its dry run said', async () => {
    const { cluster, admin, send, settled, handled, consume } = await withJobs(3, 3)
    await send(6)
    await cluster.advance('100ms')
    const to = { time: new Date(cluster.now() - 50) }
    await send(3)
    await consume()
    await settled()
    const told = await admin.resetGroup('a', jobs, { to, dryRun: true })
    expect(told.partitions).toEqual(
      [0, 1, 2].map((partition) => ({ partition, from: 3, to: 2, repeated: 1, skipped: 0 })),
    )
    await settled()
    expect(handled.splice(0)).toHaveLength(9)
    expect(await admin.resetGroup('a', jobs, { to })).toEqual(told)
    await settled()
    expect(handled.splice(0).sort()).toEqual(['jobs/0/2', 'jobs/1/2', 'jobs/2/2'])
    await admin.resetGroup('a', jobs, { to: { offsets: new Map([[1, 1]]) } })
    await settled()
    expect(handled.sort()).toEqual(['jobs/1/1', 'jobs/1/2'])
  })

  test('that one partition cannot follow moves none', async () => {
    const { cluster, admin, send, described, settled, consume } = await withJobs(3, 2, 1)
    await send(4)
    const consumer = await consume()
    await settled()
    await consumer.close()
    const reset = (offsets: Record<number, number>) =>
      admin.resetGroup('a', jobs, { to: { offsets } })
    await expect(reset({ 0: 0, 1: 3 })).rejects.toMatchObject(
      refusal('QUORATE_OFFSET_OUT_OF_RANGE', 'jobs/1'),
    )
    await expect(reset({ 0: 0, 2: 0 })).rejects.toThrow(
      'topic jobs has no partition 2; its highest partition is 1',
    )
    const leader = await cluster.leader(jobs, 1)
    await cluster.crash(leader)
    await described()
    const noLeader = refusal('QUORATE_NO_LEADER', 'jobs/1')
    await expect(reset({ 0: 0, 1: 0 })).rejects.toMatchObject({
      ...refusal(
        'QUORATE_NO_LEADER',
        `jobs/1; nothing was reset; there is no quorum: ${leader} cannot be reached`,
      ),
      outcome: 'not-applied',
    })
    await expect(admin.listDeadLetters('a', { timeout: '1s' })).rejects.toMatchObject(noLeader)
    expect((await described()).partitions[0]).toMatchObject({ offset: 2 })
  })
})

describe('dead letters', () => {
  test('of all nodes come newest first, by filter and limit, also after a reset has passed them', async () => {
    const { admin, producer, settled, failAll } = await withJobs(3, 3)
    await failAll()
    for (const [at, key] of [...'abcdef'].entries()) {
      await producer.send(jobs, 'é', { key, partition: at % 3, headers: { trace: key } })
      await settled()
    }
    const keys = async (filter: Parameters<typeof admin.listDeadLetters>[1]) =>
      (await admin.listDeadLetters('a', filter)).map(({ key }) => key).join('')
    expect(await keys({})).toBe('fedcba')
    expect(await keys({ limit: 2, topic: 'jobs' })).toBe('fe')
    expect(await keys({ ids: ['jobs/0/0', 'jobs/2/1', 'jobs/2/9'] })).toBe('fa')
    expect([await keys({ error: '<c>' }), await keys({ error: '<c>', key: 'b' })]).toEqual([
      'c',
      '',
    ])
    expect(await admin.listDeadLetters('a', { key: 'b' })).toMatchObject([
      { id: 'jobs/1/0', group: 'a', attempts: 1, value: 'é', headers: { trace: 'b' } },
    ])
    await admin.resetGroup('a', jobs, { to: 'latest' })
    expect(await keys({})).toBe('fedcba')
  })

  test('come whole, also where their JSON is larger than a payload', async () => {
    const { admin, producer, settled, failAll } = await withJobs(3, 2, 1)
    const binary = Buffer.alloc(900 * 1024, 0xff)
    const escaped = '\u0001'.repeat(60_000)
    await producer.send(topic('jobs', { codec: 'bytes' }), binary, { key: Uint8Array.of(0xff) })
    for (let at = 0; at < 6; at++) await producer.send(jobs, escaped, { partition: at % 2 })
    await failAll()
    await settled()
    const letters = await admin.listDeadLetters('a')
    expect([letters.length, new Set(letters.map(({ id }) => id)).size]).toEqual([7, 7])
    expect(letters.filter(({ value }) => value === escaped).length).toBe(6)
    expect(
      letters.find(({ keyBase64 }) => keyBase64 === '/w==')?.valueBase64 ===
        binary.toString('base64'),
    ).toBe(true)
  })
})
