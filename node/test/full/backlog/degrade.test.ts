// Importance, degrading and limits of backlog, in a simulated cluster.
import { RetryAfterError, topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { NodePressure } from '../../../src/duties/node-pressure.ts'
import { backlogOf, recordsOf } from '../../backlog/support/backlog.ts'
import {
  jobs,
  numbersOf,
  outOfOrder,
  range,
  type Scene,
  sceneOf,
} from '../../consuming/support/scene.ts'

const [low, normal, high] = [topic<number>('low'), topic<number>('normal'), topic<number>('high')]
const degraded = {
  code: 'QUORATE_DEGRADED',
  outcome: 'not-applied',
  retriable: true,
  retryAfterMs: 1000,
}

async function rankedScene(): Promise<Scene> {
  const scene = await sceneOf(3)
  await scene.client.admin.createTopic(low, { importance: 'low', partitions: 3 })
  await scene.client.admin.createTopic(normal, { partitions: 1 })
  await scene.client.admin.createTopic(high, { importance: 'high', partitions: 1 })
  return scene
}

async function taken({ client }: Scene): Promise<string[]> {
  const producer = client.producer()
  const names: string[] = []
  for (const each of [low, normal, high]) {
    const refused = (error: unknown) => expect(error).toMatchObject(degraded)
    await producer.send(each, 0).then(() => names.push(each.name), refused)
  }
  return names
}

test('an order refuses what is less important, outlasts a restart, and ends', async () => {
  const scene = await rankedScene()
  const { admin } = scene.client
  await admin.degrade({ below: 'normal' })
  expect(await taken(scene)).toEqual(['normal', 'high'])
  expect(await admin.degrade({ below: 'high' })).toEqual({
    degraded: { below: 'high', causes: ['quorate cluster degrade'] },
  })
  for (const node of scene.cluster.nodes) {
    await scene.cluster.stop(node)
    await scene.cluster.restart(node)
  }
  expect(await taken(scene)).toEqual(['high'])
  await admin.alterTopic(low, { importance: 'high' })
  expect(await admin.alterTopic(low, { retention: '1d' })).toMatchObject({
    importance: 'high',
    maxBacklog: -1,
  })
  expect(await taken(scene)).toEqual(['low', 'high'])
  expect(await admin.degrade({ below: 'off' })).toEqual({})
  expect(await taken(scene)).toEqual(['low', 'normal', 'high'])
})

// Guarantee 58.
test.each(range(4))(
  'what is refused is not stored, and what is acknowledged is, in order: seed %i',
  async (seed) => {
    const scene = await sceneOf(3, 2, seed)
    const { cluster, client } = scene
    const producer = client.producer()
    const outcomes = new Map<number, string>()
    const sends: Promise<unknown>[] = []
    const orders = async () => {
      for (const round of range(6)) {
        await cluster.sleep(700)
        await client.admin.degrade({ below: round % 2 === 0 ? 'high' : 'off' }).catch(() => {})
        if (round === 1) await cluster.crash(await cluster.leader(jobs), { power: true })
      }
    }
    const ordered = orders()
    for (const number of range(2000)) {
      const note = (outcome: string) => outcomes.set(number, outcome)
      sends.push(
        producer.send(jobs, { key: `k${number % 5}`, number }).then(
          () => note('applied'),
          (error) => note(error.outcome),
        ),
      )
      await cluster.sleep(3)
    }
    await Promise.all([ordered, ...sends])
    const values = (await recordsOf(client, jobs)).map(({ value }) => value)
    const stored = new Set(numbersOf(values))
    const wrong = [...outcomes].filter(
      ([number, outcome]) =>
        outcome !== 'unknown' && stored.has(number) !== (outcome === 'applied'),
    )
    expect([wrong, outOfOrder(values), stored.size]).toEqual([[], [], values.length])
    expect([...outcomes.values()]).toEqual(expect.arrayContaining(['applied', 'not-applied']))
  },
)

test('of a flood one record a second asks the nodes, and it goes on soon after the order has ended', async () => {
  const scene = await rankedScene()
  const { cluster, client } = scene
  const [target, value] = [topic('low', { codec: 'bytes' }), new Uint8Array(50_000)]
  const producer = client.producer()
  const outcomes: unknown[] = []
  const flood = async (ms: number) => {
    for (const _each of range(ms / 10)) {
      const note = (outcome: unknown) => outcomes.push(outcome)
      for (const _twice of range(2)) producer.send(target, value).then(() => note('taken'), note)
      await cluster.sleep(10)
    }
    return outcomes.splice(0)
  }
  await client.admin.degrade({ below: 'high' })
  await flood(500)
  // Those that are refused in the client share one error. Each that has asked has one of its own.
  expect(new Set(await flood(4000)).size).toBe(9)
  await client.admin.degrade({ below: 'off' })
  await flood(1200)
  expect(new Set(await flood(100))).toEqual(new Set(['taken']))
})

test('transactions and half messages of producers are refused; what a handler sends is not', async () => {
  const scene = await rankedScene()
  const { client } = scene
  await scene.send(1)
  await client.admin.degrade({ below: 'normal' })
  const both = client.producer().transaction((send) => {
    for (const number of range(9)) send(high, number)
    send(low, 1)
  })
  await expect(both).rejects.toMatchObject(degraded)
  const halves = await client.halfMessages(low, { producerGroup: 'p', check: () => 'rollback' })
  await expect(halves.send(2, () => expect.unreachable())).rejects.toMatchObject(degraded)
  await expect(client.producer().send(low, 3, { delay: '1s' })).rejects.toMatchObject(degraded)
  await scene.member('a', {}, ({ send }) => send(low, 4))
  await scene.settled()
  await scene.cluster.advance('15s')
  expect([await recordsOf(client, high), await recordsOf(client, low)]).toMatchObject([
    [],
    [{ value: 4 }],
  ])
})

test('a node comes under pressure in two steps, and leaves each only with room to spare', () => {
  const levels: unknown[] = []
  const used = { freeDiskBytes: 2000, memoryBytes: 0 }
  const pressure = new NodePressure({
    fullDisk: { tick: () => {} },
    memory: { tick: () => {} },
    limits: { freeDiskBytes: 1000, memoryBytes: 1000, lagMs: 0 },
    groups: { ledOf: () => [] },
    degrading: { isGiven: () => true },
    metadata: () => expect.unreachable(),
    freeDiskBytes: () => used.freeDiskBytes,
    memoryBytes: () => used.memoryBytes,
    tell: (told, isNews) => isNews && levels.push([...Object.values(used), told?.severe]),
  })
  for (used.freeDiskBytes of [1000, 990, 510, 490, 540, 560, 1090, 1110]) pressure.tick()
  for (used.memoryBytes of [1000, 1010, 1130, 1030, 920, 900]) pressure.tick()
  expect(levels).toEqual([
    [990, 0, false],
    [490, 0, true],
    [560, 0, false],
    [1110, 0, undefined],
    [1110, 1010, false],
    [1110, 1130, true],
    [1110, 920, false],
    [1110, 900, undefined],
  ])
})

test('a full disk of one node degrades all by itself, until there is room', async () => {
  const scene = await rankedScene()
  const { cluster, client } = scene
  const leaders = [await cluster.leader(normal), await cluster.leader(high)]
  const full = cluster.nodes.find((node) => !leaders.includes(node))!
  await cluster.fillDisk(full)
  await cluster.advance('5s')
  expect(await taken(scene)).toEqual(['high'])
  expect((await client.admin.clusterStatus()).degraded?.causes).toEqual([
    expect.stringMatching(new RegExp(`^${full}: .* of disk is free$`)),
  ])
  await client.admin.deleteTopic(high)
  await client.producer().send(normal, 1)
  await cluster.freeDisk(full)
  await cluster.advance('5s')
  await client.producer().send(low, 1)
})

test('an important group that does not keep up has low topics refused, unless it is paused', async () => {
  const scene = await rankedScene()
  const { cluster, client } = scene
  await client.admin.alterTopic(jobs, { importance: 'high' })
  await scene.member('a', { concurrency: 1 }, () => cluster.sleep('1s'))
  await scene.send(200)
  await cluster.advance('50s')
  expect(await taken(scene)).toHaveLength(3)
  await cluster.advance('20s')
  expect(await taken(scene)).toEqual(['normal', 'high'])
  await client.admin.pauseGroup('g')
  await cluster.advance('1s')
  expect(await taken(scene)).toHaveLength(3)
})

test('a group that fails, or that has a burst after a rest, degrades nothing', async () => {
  const scene = await rankedScene()
  const { cluster, client } = scene
  await client.admin.alterTopic(jobs, { importance: 'high' })
  await scene.member('a', { concurrency: 1 }, ({ value }) => {
    if (value.key === 'klater') throw new RetryAfterError('closed', '1h')
    return cluster.sleep(130)
  })
  const staysOpen = async (seconds: number) => {
    for (const _each of range(seconds / 2)) {
      await cluster.advance('2s')
      expect((await client.admin.clusterStatus()).degraded).toBeUndefined()
    }
  }
  for (const restMs of [114_000, 100_000, 107_000]) {
    await cluster.advance(restMs)
    await scene.send(150)
    await staysOpen(24)
  }
  await scene.send(30, () => 'later')
  for (const _each of range(20)) await scene.send(1).then(() => staysOpen(4))
})

test('a transaction that has to wait does not hold up the handlers that make room', async () => {
  const scene = await backlogOf(300, { keys: 1 })
  const { client } = scene
  await client.admin.createTopic(low, { partitions: 1 })
  await client.admin.alterTopic(jobs, { maxBacklog: 10, whenFull: 'slow' })
  const waiting = client.producer().transaction((send) => {
    send(jobs, { key: 'x'.repeat(100), number: 300 })
    send(low, 0)
  })
  await scene.member('a', {}, ({ send }) => send(low, 1), client)
  await waiting
  await scene.handled(301)
})

test('at its limit of backlog a topic refuses, and names the group', async () => {
  const scene = await backlogOf(0)
  await scene.client.admin.alterTopic(jobs, { maxBacklog: 3 })
  for (const _each of range(3)) await scene.send(1)
  await expect(scene.send(1)).rejects.toMatchObject({
    ...degraded,
    code: 'QUORATE_BACKLOG_FULL',
    detail: expect.stringContaining('g has 3 unsettled records in jobs/0'),
  })
  const [diagnosis] = await scene.client.admin.diagnose('jobs')
  expect(diagnosis!.evidence.refusal).toContain('QUORATE_BACKLOG_FULL: group g has 3')
  await scene.client.admin.parkGroup('g', { ids: ['jobs/0/0'] })
  await scene.send(1)
  expect(await scene.group()).toMatchObject({ lag: 3 })
})

test('or it slows the producer to the pace of its slowest group, and loses nothing', async () => {
  const scene = await sceneOf(3, 2)
  await scene.client.admin.alterTopic(jobs, { maxBacklog: 100, whenFull: 'slow' })
  await scene.member('a', { concurrency: 2 }, () => scene.cluster.sleep(20))
  const lags: number[] = []
  const tookMs = await scene.timeOf(async () => {
    for (const _round of range(100)) {
      await scene.send(10, (number) => number % 20)
      lags.push((await scene.group()).lag!)
    }
  })
  await scene.handled(1000)
  expect([Math.max(...lags) <= 120, outOfOrder(scene.starts)]).toEqual([true, []])
  expect(tookMs).toBeGreaterThan(8500)
  expect(tookMs).toBeLessThan(12_000)
})
