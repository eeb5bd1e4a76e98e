// What a restore means to readers, groups and held records, in restored simulated clusters.

import { sizeOf } from '@quorate/cli/topic/topic'
import { topic, topics } from '@quorate/client'
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { dumpStorage } from '@quorate/node/storage/offline/dump'
import { verifyStorage } from '@quorate/node/storage/offline/verify'
import {
  apiSubject,
  decodeTransactReply,
  emptyChunks,
  encodeTransactRequest,
  type TransactOperation,
  transactionId,
} from '@quorate/protocol'
import { callOperation } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import { hold } from '../../../node/test/partition/held-rig.ts'
import { decadesMs, jobs, RestoredScene } from '../restored-scene.ts'

const dayMs = 86_400_000
const from = (offset: number) => ({ from: { partition: 0, offset } })
const outOfRange = (end: number) => ({
  code: 'QUORATE_OFFSET_OUT_OF_RANGE',
  message: expect.stringContaining(`continues at offset ${end}`),
})

/** Runs a test with the topic `jobs`, which has one partition and the group `g`. */
function scenario(title: string, body: (scene: RestoredScene) => Promise<void>, settings = {}) {
  const { nodes = 1, ...options }: { nodes?: number } = settings
  test(title, () =>
    RestoredScene.run(nodes, async (scene) => {
      await scene.client.admin.createTopic(jobs, { partitions: 1, ...options })
      await scene.drain()
      await body(scene)
    }),
  )
}

/** Returns the letters of all pages of the operation `read`, which have one record each. */
function browse({ cluster }: RestoredScene, request: object): string {
  const client = cluster.client('n1')
  let letters = ''
  for (let page: { next?: string; ended?: boolean } = {}; !page.ended;) {
    const reply = client.call('read', 'jobs', { ...request, limit: 1, after: page.next })
    if (reply.records === undefined) return JSON.stringify(reply)
    for (const { value } of reply.records) letters += JSON.parse(value)
    page = reply
  }
  return letters
}

describe('a reader', () => {
  scenario('finds every record across the gaps of three restores', async (scene) => {
    await scene.send('ab', 'k')
    await scene.restore()
    const [c] = await scene.send('c', 'k')
    const time = new Date(scene.nowMs + 1000)
    await scene.restore(undefined, dayMs)
    await scene.restore(undefined, dayMs)
    const { admin } = scene.client
    const offsetAt = async (at: Date) =>
      (await admin.offsets(jobs, { at: { time: at } }))[0]!.offset
    expect([await scene.read(), await offsetAt(time)]).toEqual(['abc', c! + 1])
    expect(browse(scene, { order: 'newest' })).toBe('cba')

    const waiting = scene.client
      .stream(jobs, from(c! + 1))
      [Symbol.asyncIterator]()
      .next()
    const [d] = await scene.send('de', 'k')
    expect((await waiting).value).toMatchObject({ value: 'd', offset: d })
    expect([await scene.read(), await offsetAt(time)]).toEqual(['abcde', d])
    expect(await scene.read({}, topics<string>('*'))).toBe('abcde')
    expect([browse(scene, {}), browse(scene, { order: 'newest' })]).toEqual(['abcde', 'edcba'])
    expect([
      browse(scene, { contains: 'e' }),
      browse(scene, { contains: 'a', order: 'newest' }),
    ]).toEqual(['e', 'a'])
    expect(browse(scene, { partition: 0, offset: 2 })).toBe('cde')
    expect(browse(scene, { partition: 0, offset: 2, order: 'newest' })).toBe('ba')
    expect(browse(scene, { partition: 0, offset: 3 })).toContain(`continues at offset ${c}`)

    const traces = await admin.trace(jobs, { key: 'k' })
    expect(traces.map(({ offset }) => offset).sort()).toEqual([0, 1, c, d, d! + 1].sort())
    await expect(admin.trace(jobs, { partition: 0, offset: 2 })).rejects.toMatchObject(
      outOfRange(c!),
    )
    expect(sizeOf((await admin.describeTopic(jobs)).partitionStates)!.records).toBe(5)
    expect(scene.cluster.client('n1').call('usage', undefined).topics).toMatchObject([
      { records: 5 },
    ])
    const [state] = (await scene.group()).partitions
    expect(state!.lag).toBe(5)
    expect(state!.lagBytes).toBeGreaterThan(0)
  })

  scenario('finds the same at a replica that has copied the gap from its leader', async (scene) => {
    await scene.send('a')
    const timeMs = scene.nowMs + 1000
    await scene.restore()
    const { cluster, client } = scene
    await scene.sleep(5000)
    const sentMs = scene.nowMs
    const [b] = await scene.send('b')
    cluster.join('node-add', 'n2', cluster.client('n1'))
    cluster.untilReady()
    await client.admin.movePartition(jobs, 0, ['n2'])
    await scene.until(
      async () => (await client.admin.describeTopic(jobs)).partitionStates[0]!.leader === 'n2',
    )
    const found = cluster.client('n2').call('offsets', 'jobs', { partition: 0, at: { timeMs } })
    expect([found.offset, await scene.read(), await scene.drain()]).toEqual([b, 'ab', 'ab'])
    expect(found.timestampMs).toBeGreaterThanOrEqual(sentMs)
    cluster.stop('n2')
    const disk = cluster.node('n2').disk.syncedView()
    expect(verifyStorage(disk, dataFolder).clean).toBe(true)
    const rows = dumpStorage(disk, dataFolder).groups.flatMap((shard) => [...shard.rows])
    expect(rows.filter(({ type }) => type === 'restore')).toMatchObject([{ baseOffset: b }])
  })

  scenario(
    'misses nothing at the start of a gap that retention has passed',
    async (scene) => {
      await scene.send('ab')
      await scene.drain()
      await scene.restore()
      const { admin } = scene.client
      expect(await scene.read()).toBe('ab')
      const state = async () => (await admin.describeTopic(jobs)).partitionStates[0]!.replicas[0]!
      await scene.until(async () => Reflect.get(await state(), 'startOffset') > 2)
      expect([await scene.read(), await scene.read(from(2))]).toEqual(['', ''])
      await scene.send('c')
      expect([await scene.read(), await scene.read(from(2))]).toEqual(['c', 'c'])
      await expect(scene.read(from(1))).rejects.toThrow('outside the range')
      await admin.resetGroup('g', jobs, { to: { offsets: { 0: 2 } } })
      expect([await scene.drain(), (await scene.group()).lost]).toEqual(['c', 0])
    },
    { retention: '20s' },
  )
})

describe('a group', () => {
  scenario('is reset, parked and forwarded by the records that exist', async (scene) => {
    await scene.send('abc')
    await scene.client.admin.parkGroup('g', { key: 'a' })
    await scene.restore()
    const { admin } = scene.client
    const [d] = await scene.send('def')
    const offsets = { first: 2, last: d! }
    expect(await admin.parkGroup('g', { partition: 0, offsets })).toEqual({ count: 2 })
    expect((await admin.listParked('g')).map(({ offset }) => offset)).toEqual([0, 2, d])
    expect(await admin.dropParked('g', { ids: [`jobs/0/${d}`] })).toEqual({ count: 1 })
    await admin.createTopic('other', { partitions: 1 })
    expect(await admin.forwardGroup('g', { to: 'other', key: ['b', 'e'] })).toEqual({ count: 2 })
    expect(await scene.read({}, topic<string>('other'))).toBe('be')
    expect(await admin.replayParked('g')).toEqual({ count: 2 })
    expect(await scene.drain()).toBe('acf')

    const reset = (to: number) => admin.resetGroup('g', jobs, { to: { offsets: { 0: to } } })
    await expect(reset(4)).rejects.toMatchObject(outOfRange(d!))
    expect((await reset(1)).partitions).toMatchObject([{ repeated: 5, skipped: 0 }])
    expect((await reset(d! + 1)).partitions).toMatchObject([{ repeated: 0, skipped: 3 }])
    const unhandled = { skipped: 3, dropped: 1, forwarded: 2 }
    expect(await scene.group()).toMatchObject({ lag: 2, unhandled })
  })

  scenario(
    'keeps the order of a failing key whose records lie on both sides, also after a failover',
    async (scene) => {
      const numbers = (first: number) => Array.from({ length: 1500 }, (_, at) => `${first + at}`)
      const handled: string[] = []
      let failsAt = '0'
      const retry = { attempts: 'unlimited', backoff: '1s' } as const
      const consume = () =>
        scene.client.consume(jobs, { group: 'g', retry, onError: () => {} }, ({ value }) => {
          if (value === failsAt) throw new Error('not yet')
          handled.push(value)
        })
      const sendAndWait = async (first: number, marker: string) => {
        await scene.send(numbers(first), 'hot')
        await scene.send(marker)
        await scene.until(() => handled.includes(marker))
        await scene.sleep(3000)
      }
      await consume()
      await scene.send(['0'], 'hot')
      await scene.sleep(500)
      await sendAndWait(1, 'a')
      await scene.restore()
      await consume()
      await sendAndWait(1501, 'b')
      expect((await scene.group()).lag).toBe(3001)
      failsAt = '1501'
      await scene.until(async () => (await scene.group()).lag === 1500)
      const { leader } = (await scene.client.admin.describeTopic(jobs)).partitionStates[0]!
      scene.cluster.crash(leader!, 'power')
      scene.cluster.start(leader!)
      scene.cluster.untilReady()
      await scene.sleep(3000)
      failsAt = ''
      await scene.until(async () => (await scene.group()).lag === 0)
      expect(handled).toEqual(['a', 'b', '0', ...numbers(1), ...numbers(1501)])
    },
    { nodes: 3 },
  )

  scenario('lists and replays the dead letters from both sides', async (scene) => {
    await scene.send('Ab')
    await scene.drain()
    await scene.client.admin.listDeadLetters('g')
    await scene.restore()
    const [c] = await scene.send('Cd')
    expect(await scene.drain()).toBe('Cd')
    const { admin } = scene.client
    expect((await admin.listDeadLetters('g')).map(({ offset }) => offset)).toEqual([c, 0])
    expect(await admin.replayDeadLetters('g')).toEqual({ count: 2 })
    expect(await scene.drain()).toBe('AC')
    expect(await admin.deleteDeadLetters('g', { ids: [`jobs/0/${c}`] })).toEqual({ count: 1 })
    expect((await scene.group()).deadLetters).toBe(1)
  })

  scenario(
    'loses only existing records when retention overtakes it',
    async (scene) => {
      await scene.send('abc')
      await scene.restore()
      await scene.send('de')
      await scene.until(async () => (await scene.group()).lag === 0)
      expect(await scene.group()).toMatchObject({ lost: 5, unhandled: { lost: 5 } })
    },
    { retention: '20s', unsettled: 'expire' },
  )

  scenario(
    'does not count a gap towards the limit on its backlog',
    async (scene) => {
      await scene.send('a')
      await scene.restore()
      expect(await scene.send('b')).toHaveLength(1)
    },
    { maxBacklog: 10 },
  )
})

describe('held records', () => {
  scenario('keep their ids and keys, and overdue ones are released at once', async (scene) => {
    const before = scene.client.producer()
    const first = await before.send(jobs, 'a', { idempotencyKey: 'once' })
    await before.send(jobs, 'b', { delay: '1h', timer: 'soon' })
    const kept = await before.send(jobs, 'c', { delay: '5d' })
    const backup = scene.backUp()
    const lost = await before.send(jobs, 'x', { delay: '5d' })
    await scene.restore(backup, 2 * dayMs)
    const producer = scene.client.producer()
    expect(await scene.read()).toBe('ab')
    const again = await producer.send(jobs, 'a', { idempotencyKey: 'once' })
    expect(again).toMatchObject({ offset: first.offset, duplicate: true })
    const later = await producer.send(jobs, 'd', { delay: '5d' })
    const cancelled = []
    for (const { id } of [lost, kept, later]) cancelled.push(await producer.cancel(id))
    expect(cancelled).toEqual([false, true, true])
  })

  scenario('of a schedule catch up with the ticks since the backup', async (scene) => {
    await scene.client.producer().schedule(jobs, 't', { timer: 'tick', every: '1h' })
    await scene.restore(undefined, 3 * 3_600_000)
    expect(await scene.read()).toBe('ttt')
  })

  scenario('of a paused schedule and a far timer wait until they are fired', async (scene) => {
    const ask = (verb: 'fire' | 'schedule-pause', timer: string) =>
      callOperation(scene.client.admin, { verb, topic: jobs.name, body: { timer } }, {})
    await scene.client.producer().schedule(jobs, 't', { timer: 'tick', every: '1h' })
    await scene.client.producer().send(jobs, 'f', { timer: 'far', delay: '3000d' })
    await ask('schedule-pause', 'tick')
    await scene.restore(undefined, 30 * dayMs)
    expect(await scene.read()).toBe('')
    for (const timer of ['far', 'tick']) await ask('fire', timer)
    expect(await scene.read()).toBe('ft')
  })

  scenario('with numbers of 16 digits are set, listed, cancelled and released', async (scene) => {
    await scene.restore(undefined, decadesMs)
    const producer = scene.client.producer()
    const { id } = await producer.send(jobs, 'x', { delay: '1h', timer: 'late' })
    await producer.send(jobs, 'a', { delay: '1s', timer: 'soon' })
    await scene.until(async () => (await scene.read()) === 'a')
    expect(await scene.client.admin.listDelayed(jobs)).toMatchObject([{ id, timer: 'late' }])
    expect(await producer.cancel(jobs, { timer: 'late' })).toBe(true)
  })

  scenario('of a half message are committed by a check, but not rolled back', async (scene) => {
    const open = (check: (value: string) => 'commit' | 'rollback' | 'unknown') =>
      scene.client.halfMessages(jobs, { producerGroup: 'shop', check: ({ value }) => check(value) })
    const leaveUndecided = (half: Awaited<ReturnType<typeof open>>, value: string) =>
      expect(half.send(value, () => Promise.reject(new Error('unsure')))).rejects.toMatchObject({
        code: 'QUORATE_UNDECIDED',
      })
    const before = await open(() => 'unknown')
    for (const value of 'ax') await leaveUndecided(before, value)
    await scene.restore()
    await scene.sleep(20_000)
    expect(await scene.client.admin.listTransactions({ state: 'open' })).toHaveLength(2)
    const asked: string[] = []
    const after = await open((value) =>
      asked.push(value) && value === 'a' ? 'commit' : 'rollback',
    )
    await leaveUndecided(after, 'y')
    await scene.sleep(120_000)
    const { admin } = scene.client
    expect([await scene.read(), asked.sort()]).toEqual(['a', ['a', 'x', 'y']])
    const listed = await admin.listTransactions()
    const lastError = expect.stringContaining('only an operator')
    expect(listed).toMatchObject([{ state: 'unanswered', restored: true, lastError }])
    const verdicts = async () =>
      (await admin.diagnose(jobs)).flatMap((each) => [each, ...each.also].map((one) => one.verdict))
    expect(await verdicts()).toContain('restored-half-messages')
    expect(await admin.checkTransaction(listed[0]!.id)).toBe('unknown')
    expect(await admin.decideTransaction(listed[0]!.id, 'rollback')).toBe('rollback')
    expect(await verdicts()).not.toContain('restored-half-messages')
  })
})

describe('a salvaged backup', () => {
  const idOf = async ({ client }: RestoredScene, name: string): Promise<number> =>
    topicIndexOf((await client.admin.describeTopic(name)).topicId)

  /** Makes `A` a dead letter before the first backup, and `B` between the two. */
  async function withOlder(scene: RestoredScene, name: string): Promise<void> {
    const backups = []
    for (const letter of 'AB') {
      await scene.send(letter)
      await scene.drain()
      await scene.sleep(2000)
      backups.push(scene.backUp())
    }
    const olderId = await idOf(scene, name)
    await scene.restore(scene.mix(backups[1]!, backups[0]!, (id) => id === olderId))
    await scene.send('C')
    await scene.drain()
  }

  for (const [name, left] of [
    ['$dlq.g', 'AC'],
    ['jobs', 'ABC'],
  ] as const) {
    scenario(`lists and replays its dead letters if ${name} has lost its end`, async (scene) => {
      await withOlder(scene, name)
      const { admin } = scene.client
      expect(await admin.listDeadLetters('g')).toHaveLength(left.length)
      expect((await scene.group()).deadLetters).toBe(left.length)
      expect(await admin.replayDeadLetters('g')).toEqual({ count: left.length })
      expect(await scene.drain()).toBe(left)
    })
  }

  scenario('releases what a participant holds if any log has the commit', async (scene) => {
    const { cluster, client } = scene
    const names = ['home', 'jobs', 'third']
    for (const name of ['home', 'third']) await client.admin.createTopic(name, { partitions: 1 })
    const wire = cluster.client('n1')
    const [home, held, third] = names.map((name) => ({
      topicId: wire.call('route', name).topicId as number,
      partition: 0,
    }))
    const transact = (place: typeof home, ...operations: TransactOperation[]) => {
      const request = encodeTransactRequest({ ...place!, operations })
      return decodeTransactReply(wire.wait(wire.ask(apiSubject('transact'), request)).payload)
        .results
    }
    const [a, b, x] = [1, 2, 3].map((number) => transactionId(scene.nowMs + 30_000, () => number))
    const holding = (id: string, letter: string) => ({ ...hold(id, `"${letter}"`), home: home! })
    const committing = async (id: string, others: (typeof home)[]) => {
      const operation = { kind: 'commit', id, others, batch: emptyChunks } as TransactOperation
      while (transact(home, operation)[0] !== 'committed') await scene.sleep(100)
    }
    transact(held, holding(a!, 'a'), holding(b!, 'b'), holding(x!, 'x'))
    transact(third, holding(b!, 'b'))
    const older = scene.backUp()
    await committing(a!, [held])
    await committing(b!, [held, third])
    const newer = scene.backUp()
    const [homeId, heldId] = [await idOf(scene, 'home'), await idOf(scene, 'jobs')]
    // The coordinator has finished both commits, so it will never announce them again.
    await scene.sleep(3000)
    const finished = scene.mix(scene.backUp(), older, (id) => id === heldId)
    const withoutCommits = scene.mix(newer, older, (id) => id === heldId || id === homeId)
    for (const [backup, letters] of [
      [finished, 'ab'],
      [withoutCommits, 'b'],
      [older, ''],
    ] as const) {
      await scene.restore(backup)
      await scene.until(async () => (await scene.client.admin.listTransactions()).length === 0)
      expect(await scene.read()).toBe(letters)
    }
  })
})
