// Every way in which a record leaves a group without being handled, in a simulated cluster: the counts
// of `describeGroup`, and what `trace` says.
import { type SendOptions, TerminalError, topic } from '@quorate/client'
import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../../src/limits/limits.ts'
import { backlogOf, countsOf, sendWith, statesOf } from '../../backlog/support/backlog.ts'
import {
  type Job,
  jobs,
  never,
  numbersOf,
  range,
  type Scene,
  sceneOf,
} from '../../consuming/support/scene.ts'

const eu = { filter: { region: 'eu' } }
const inRegion = (region: string): SendOptions => ({ headers: { region } })

function kill(): never {
  throw new TerminalError('never')
}

async function failOver({ cluster }: Scene): Promise<void> {
  const leader = await cluster.leader(jobs)
  await cluster.crash(leader)
  await cluster.advance('2s')
  await cluster.restart(leader)
}

// Guarantee 59.
test('each reason is counted and traced, also after a failover and a restart', async () => {
  const scene = await sceneOf(3)
  const { cluster, client } = scene
  await scene.send(1)
  await (await scene.member('first', { ...eu, from: 'latest' })).close()
  await sendWith(scene, range(4), () => inRegion('eu'))
  await client.admin.parkGroup('g', { key: 'k0' })
  await client.admin.dropParked('g', {})
  await client.admin.createTopic('elsewhere', { partitions: 1 })
  await client.admin.forwardGroup('g', { to: 'elsewhere', key: 'k1' })
  await client.admin.parkGroup('g', { key: 'k2' })
  await client.admin.resetGroup('g', jobs, { to: 'latest' })
  await sendWith(scene, [4], () => ({ ...inRegion('eu'), ttl: '1s' }))
  await sendWith(scene, [5, 6], (number) => inRegion(number === 5 ? 'us' : 'eu'))
  await cluster.advance('2s')
  const member = await scene.member('a', eu)
  await scene.settled()
  await member.close()
  const check = async (): Promise<void> => {
    expect(await countsOf(scene)).toEqual({
      dropped: 1,
      forwarded: 1,
      skipped: 1,
      expired: 1,
      filtered: 1,
    })
    expect((await statesOf(scene, range(8))).join(' ')).toBe(
      'before-start dropped forwarded parked skipped expired filtered settled',
    )
  }
  await check()
  await failOver(scene)
  await check()
  for (const node of cluster.nodes) await cluster.stop(node)
  await Promise.all(cluster.nodes.map((node) => cluster.restart(node)))
  await cluster.advance('3s')
  await check()
})

// Guarantee 59.
test('a trace does not judge a record by the filter of today', async () => {
  const scene = await sceneOf()
  const first = await scene.member('a', eu)
  await sendWith(scene, [0, 1], (number) => inRegion(number === 0 ? 'eu' : 'us'))
  await scene.settled()
  await first.close()
  await scene.cluster.advance('1m')
  await (await scene.member('b', { filter: { region: 'us' } })).close()
  await sendWith(scene, [2], () => inRegion('eu'))
  expect(await statesOf(scene, range(3))).toEqual(['settled', 'filtered', 'ready'])
})

test('a reset keeps the counts, and a repeated record loses its old reason', async () => {
  const scene = await backlogOf(3)
  const { admin } = scene.client
  await admin.resetGroup('g', jobs, { to: 'latest' })
  await admin.resetGroup('g', jobs, { to: { offsets: { 0: 1 } } })
  await scene.member('a')
  await scene.settled()
  expect(await countsOf(scene)).toEqual({ skipped: 3 })
  expect(await statesOf(scene, range(3))).toEqual(['skipped', 'settled', 'settled'])
})

// Guarantee 59.
test('records that retention takes stay counted after a reset, and a trace names the loss', async () => {
  const scene = await backlogOf(5)
  const { admin } = scene.client
  await admin.alterTopic(jobs, { retention: '2s', unsettled: 'expire' })
  await scene.cluster.advance('30s')
  await admin.resetGroup('g', jobs, { to: 'latest' })
  expect(await countsOf(scene)).toEqual({ lost: 5 })
  await expect(statesOf(scene, [3])).rejects.toThrow(
    'retention has deleted this record; group g: lost',
  )
})

// Guarantee 59.
test('dead letters that are removed or taken by retention are counted', async () => {
  const scene = await backlogOf(4)
  const { cluster, client } = scene
  const member = await scene.member('a', {}, kill)
  await scene.settled()
  await member.close()
  await client.admin.deleteDeadLetters('g', { key: 'k0' })
  await client.admin.resetGroup('g', jobs, { to: { offsets: { 0: 2 } } })
  await scene.member('b', {}, ({ value }) => value.number === 2 && kill())
  await scene.settled()
  await client.admin.alterTopic('$dlq.g', { retention: '2s' })
  await cluster.advance('30s')
  await cluster.stop('n1')
  await cluster.restart('n1')
  await cluster.advance('3s')
  expect(await countsOf(scene)).toEqual({ dropped: 1, lost: 2 })
  expect(await statesOf(scene, range(4))).toEqual(['dropped', 'lost', 'lost', 'settled'])
})

// Guarantee 59.
test('the records of a flooding key are counted once, whatever the leader or the filter', async () => {
  const { windowRecordsMax, keyRecordsMax } = limits
  Object.assign(limits, { windowRecordsMax: 24, keyRecordsMax: 3 })
  onTestFinished(() => void Object.assign(limits, { windowRecordsMax, keyRecordsMax }))
  const scene = await sceneOf(3)
  const filter = { region: ['eu', 'us'] }
  const retry = { attempts: 'unlimited', backoff: '1s' } as const
  const first = await scene.member('a', { filter, retry }, ({ value }) => {
    if (value.number === 0 || value.number === 2) throw new Error('not yet')
  })
  const regions = ['eu', 'asia', 'us', 'eu']
  const optionsOf = (number: number): SendOptions => ({
    ...inRegion(regions[number % 4]!),
    ...(number % 4 === 3 && { ttl: '2s' }),
  })
  await sendWith(scene, range(200), optionsOf, () => 'one')
  await scene.cluster.advance('3s')
  await first.close()
  await scene.cluster.advance('1m')
  await scene.member('b', eu, ({ value, attempt }) => {
    if (value.number === 100 && attempt < 3) throw new Error('not yet')
  })
  await scene.cluster.until(() => scene.startsOf(100).length > 0)
  await failOver(scene)
  await scene.settled()
  expect([...scene.done]).toEqual(range(50).map((each) => 4 * each))
  expect(await countsOf(scene)).toEqual({ filtered: 50, expired: 50 })
  expect((await scene.group()).parked).toBe(50)
})

test('a blocked record names the record that it waits for', async () => {
  const scene = await sceneOf()
  await scene.member('a', { retry: { backoff: '1h' } }, ({ value }) => {
    if (value.number === 0) throw new Error('no such country')
    return never()
  })
  await scene.send(3, () => 0)
  await scene.cluster.advance('1s')
  const [trace] = await scene.client.admin.trace(jobs, { partition: 0, offset: 2 })
  const error = expect.stringContaining('no such country')
  expect(trace!.groups).toMatchObject([
    { state: 'blocked', blockedBy: { id: 'jobs/0/0', state: 'waiting', attempts: 1, error } },
  ])
})

test.each([
  ['key', undefined],
  ['partition', 'blocked'],
] as const)(
  'without a member, a record behind a retry is not called ready in %s order',
  async (orderBy, state) => {
    const scene = await sceneOf(3)
    const member = await scene.member('a', { orderBy, retry: { backoff: '1h' } }, () => {
      throw new Error('no such country')
    })
    await scene.send(2, () => 0)
    await scene.cluster.advance('1s')
    await member.close()
    await scene.cluster.advance('1m')
    expect(await statesOf(scene, [0, 1])).toEqual(['waiting', state])
  },
)

// Guarantee 57.
test('a replay delivers parked records whatever their ttl and the filter, also to the next leader', async () => {
  const scene = await backlogOf(0, { nodes: 3 })
  const { admin } = scene.client
  await sendWith(scene, range(5), () => ({ ttl: '3s' }))
  await admin.parkGroup('g')
  await scene.cluster.advance('5s')
  expect(await admin.replayParked('g')).toEqual({ count: 5 })
  await failOver(scene)
  await scene.member('a', { ...eu, retry: { backoff: 100 } }, ({ attempt }) => {
    if (attempt === 1) throw new Error('once more')
  })
  await scene.settled()
  expect([[...scene.done].sort(), await countsOf(scene)]).toEqual([range(5), {}])
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  await scene.settled()
  // The filter applies again. The records are parked, because the group's first member had no filter.
  expect([(await scene.group()).parked, await countsOf(scene)]).toEqual([5, {}])
})

// Guarantee 57.
test('a replayed record can be parked again or forwarded, and its copy does not expire', async () => {
  const scene = await backlogOf(0)
  const { admin } = scene.client
  const elsewhere = topic<Job>('elsewhere')
  await admin.createTopic(elsewhere, { partitions: 1 })
  await sendWith(scene, [0, 1], () => ({ ttl: '3s' }))
  await admin.parkGroup('g', { key: 'k0' })
  await scene.cluster.advance('5s')
  await admin.replayParked('g')
  expect(await admin.parkGroup('g', { key: 'k0' })).toEqual({ count: 1 })
  await admin.replayParked('g')
  expect(await admin.forwardGroup('g', { to: elsewhere })).toEqual({ count: 1 })
  expect(await countsOf(scene)).toEqual({ forwarded: 1, expired: 1 })
  const copies: Job[] = []
  await scene.client.consume(elsewhere, { group: 'h' }, ({ value }) => void copies.push(value))
  await scene.cluster.advance('1s')
  expect(numbersOf(copies)).toEqual([0])
})
