// Parking, replaying and dropping records of a group, in a simulated cluster.
import { RetryAfterError, topic } from '@quorate/client'
import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../../src/limits/limits.ts'
import { backlogOf } from '../../backlog/support/backlog.ts'
import {
  jobs,
  never,
  numbersOf,
  outOfOrder,
  range,
  sceneOf,
} from '../../consuming/support/scene.ts'

test('parked records leave the lag of one group, and a replay gives them as they were', async () => {
  const scene = await backlogOf(300, { partitions: 3, keys: 7 })
  const { admin } = scene.client
  const seen: string[] = []
  await scene.client.consume(jobs, { group: 'other' }, ({ id }) => seen.push(id))
  expect(await admin.parkGroup('g', { dryRun: true })).toEqual({ count: 300 })
  expect(await scene.group()).toMatchObject({ lag: 300, parked: 0 })
  expect(await admin.parkGroup('g')).toEqual({ count: 300 })
  expect(await admin.parkGroup('g')).toEqual({ count: 0 })
  await scene.member('a')
  await scene.send(20, (number) => number % 7)
  await scene.settled()
  expect(await scene.group()).toMatchObject({ lag: 0, parked: 300 })
  expect(numbersOf(scene.starts.splice(0)).every((number) => number >= 300)).toBe(true)
  const listed = await admin.listParked('g', { limit: 1000 })
  expect(await admin.replayParked('g')).toEqual({ count: 300 })
  await scene.settled()
  expect([scene.starts.length, outOfOrder(scene.starts)]).toEqual([300, []])
  expect(scene.starts.map(({ message }) => message.id).sort()).toEqual(
    listed.map(({ id }) => id).sort(),
  )
  expect(await admin.replayParked('g')).toEqual({ count: 0 })
  expect([seen.length, new Set(seen).size]).toEqual([320, 320])
})

test('each selector chooses what it says, and all that are given must hold', async () => {
  const scene = await backlogOf(0)
  const { admin } = scene.client
  const producer = scene.client.producer()
  const send = (number: number) =>
    producer.send(
      jobs,
      { key: `k${number % 4}`, number },
      { headers: { region: number % 2 ? 'eu-west' : 'us' } },
    )
  await Promise.all(range(8).map(send))
  await scene.cluster.advance('10s')
  await Promise.all(range(8).map((number) => send(8 + number)))
  await admin.parkGroup('g', { ids: ['jobs/0/8'] })
  const middle = new Date((await admin.listParked('g'))[0]!.timestampMs - 5000)
  await admin.replayParked('g')
  const chosen = async (selector: object) => {
    const { count } = await admin.parkGroup('g', selector)
    const offsets = (await admin.listParked('g')).map(({ offset }) => offset)
    await admin.parkGroup('g')
    expect((await admin.listParked('g', selector)).map(({ offset }) => offset)).toEqual(offsets)
    expect([count, await admin.replayParked('g', selector)]).toEqual([offsets.length, { count }])
    await admin.replayParked('g')
    return offsets
  }
  expect(await chosen({ key: 'k1' })).toEqual([1, 5, 9, 13])
  expect(await chosen({ key: ['k1', 'k2'], until: middle })).toEqual([1, 2, 5, 6])
  expect(await chosen({ since: middle, headers: { region: 'eu-*' } })).toEqual([9, 11, 13, 15])
  expect(await chosen({ partition: 0, offsets: { first: 3, last: 5 } })).toEqual([3, 4, 5])
  expect(await chosen({ ids: ['jobs/0/14', 'jobs/0/2', 'jobs/0/99'] })).toEqual([2, 14])
  expect(await chosen({ ids: [] })).toEqual([])
  expect(await chosen({ key: 'k1', headers: { region: 'us' } })).toEqual([])
})

test('a record that fails again and again is parked by its attempts, and its key goes on', async () => {
  const scene = await sceneOf()
  const { admin } = scene.client
  let isMended = false
  await scene.member('a', { retry: { attempts: 'unlimited', backoff: '1s' } }, ({ value }) => {
    if (value.number === 3 && !isMended) throw new Error('poison')
  })
  await scene.send(3000, (number) => number % 2)
  await scene.cluster.until(() => scene.startsOf(3).length > 3)
  expect(await admin.parkGroup('g', { attempts: 100 })).toEqual({ count: 0 })
  expect(await admin.parkGroup('g', { attempts: 3 })).toEqual({ count: 1 })
  await scene.settled()
  expect(scene.done.size).toBe(2999)
  isMended = true
  await admin.replayParked('g')
  await scene.handled(3000)
  expect(scene.starts.at(-1)).toMatchObject({ number: 3, attempt: 1 })
})

test('a park waits for running handlers, but not for one that hangs', async () => {
  const scene = await sceneOf()
  await scene.member('a', {}, ({ value }) =>
    value.number === 0 ? never() : scene.cluster.sleep('3s'),
  )
  await scene.send(1)
  await scene.cluster.advance('20s')
  await scene.send(2)
  await scene.started(3)
  const tookMs = await scene.timeOf(() => scene.client.admin.parkGroup('g', { ids: ['jobs/0/0'] }))
  expect(tookMs).toBeGreaterThan(2900)
  expect(tookMs).toBeLessThan(3500)
  await scene.cluster.advance('1s')
  expect(scene.starts.map(({ message }) => message.signal.aborted)).toEqual([true, false, false])
  expect(await scene.group()).toMatchObject({ lag: 0, parked: 1 })
})

test('a replay keeps its rate, and repeats no handler of the live records beside it', async () => {
  const scene = await backlogOf(200, { partitions: 2, keys: 5 })
  await scene.client.admin.parkGroup('g')
  await scene.member('a', {}, ({ value }) => scene.cluster.sleep(value.key === 'kslow' ? '30s' : 5))
  await scene.send(1, () => 'slow')
  const replayed = scene.client.admin.replayParked('g', { rate: '20/s' })
  for (const _second of range(10)) {
    await scene.send(20, (number) => number % 5)
    await scene.cluster.advance('1s')
  }
  expect(await replayed).toEqual({ count: 200 })
  await scene.settled(60_000)
  const [old, live] = [true, false].map((isOld) =>
    scene.starts.filter(({ number }) => number < 200 === isOld),
  )
  expect([old!.length, live!.length, outOfOrder(old!), outOfOrder(live!)]).toEqual([
    200,
    201,
    [],
    [],
  ])
  const spanMs = old!.at(-1)!.atMs - old![0]!.atMs
  expect(spanMs).toBeGreaterThan(9500)
  expect(spanMs).toBeLessThan(10_500)
})

test('a replayed record behind later ones of its key is not taken for settled with them', async () => {
  const scene = await backlogOf(40, { keys: 1 })
  await scene.client.admin.parkGroup('g')
  await scene.member('a', {}, () => scene.cluster.sleep(2))
  for (const first of range(20)) {
    await scene.send(20, () => 0)
    await scene.client.admin.replayParked('g', { partition: 0, offsets: { last: 2 * first + 1 } })
  }
  await scene.settled(3000)
  expect(numbersOf(scene.starts).sort()).toEqual(range(440).sort())
})

test('a member that closes with a replayed record in hand keeps the later one that it works on', async () => {
  const scene = await backlogOf(1, { keys: 1 })
  await scene.client.admin.parkGroup('g')
  const member = await scene.member('a', {}, ({ value }) =>
    scene.cluster.sleep(value.number === 50 ? 2000 : 1),
  )
  await scene.send(50, () => 0)
  await scene.started(50)
  await scene.client.admin.replayParked('g')
  await scene.cluster.advance(100)
  await member.close()
  await scene.member('b')
  await scene.settled()
  expect(numbersOf(scene.starts).slice(49)).toEqual([50, 0])
})

test('floods in front of parked records keep their order while new records of their keys come', async () => {
  const { windowRecordsMax, keyRecordsMax } = limits
  Object.assign(limits, { windowRecordsMax: 40, keyRecordsMax: 10 })
  onTestFinished(() => void Object.assign(limits, { windowRecordsMax, keyRecordsMax }))
  const scene = await backlogOf(603, { keys: 3 })
  await scene.client.admin.parkGroup('g', { partition: 0, offsets: { first: 600 } })
  await scene.member('a', {}, ({ value }) => scene.cluster.sleep(1 + 4 * (value.number % 3)))
  for (const _round of range(100)) {
    await scene.cluster.advance(17)
    await scene.send(6, (number) => number % 3)
  }
  await scene.settled()
  expect([scene.starts.length, outOfOrder(scene.starts)]).toEqual([1200, []])
})

test('dropped records never come, and a reset past the other parked records keeps them', async () => {
  const scene = await backlogOf(10)
  const { admin } = scene.client
  await admin.parkGroup('g')
  expect(await admin.dropParked('g', { partition: 0, offsets: { last: 3 } })).toEqual({ count: 4 })
  expect(await admin.replayParked('g', { partition: 0, offsets: { last: 5 } })).toEqual({
    count: 2,
  })
  await scene.member('a')
  await scene.settled()
  expect(numbersOf(scene.starts).sort()).toEqual([4, 5])
  const reset = await admin.resetGroup('g', jobs, { to: 'latest' })
  expect(reset).toMatchObject({ partitions: [{ skipped: 0 }], kept: { parked: 4 } })
  expect((await scene.group()).parked).toBe(4)
})

test.each([
  ['keep', { parked: 50, lost: 0 }],
  ['expire', { parked: 0, lost: 50 }],
] as const)(
  'with unsettled: %s retention treats parked records as unsettled ones',
  async (unsettled, state) => {
    const scene = await backlogOf(50)
    await scene.client.admin.parkGroup('g')
    await scene.client.admin.alterTopic(jobs, { retention: '2s', unsettled })
    await scene.cluster.advance('30s')
    expect(await scene.group()).toMatchObject(state)
    expect(await scene.client.admin.replayParked('g')).toEqual({ count: state.parked })
  },
)

test('what is parked is still so after a clean stop, which reads a checkpoint', async () => {
  const scene = await backlogOf(9000, { keys: 3 })
  await scene.client.admin.parkGroup('g', { key: 'k1' })
  await scene.cluster.stop('n1')
  await scene.cluster.restart('n1')
  await scene.cluster.until(
    async () => (await scene.group()).lag === 6000 || scene.cluster.advance(100),
  )
  expect(await scene.group()).toMatchObject({ parked: 3000 })
  expect(await scene.client.admin.dropParked('g', { key: 'k1' })).toEqual({ count: 3000 })
})

test('a list shows bytes and leaves out what is large', async () => {
  const scene = await backlogOf(0)
  const bytes = topic('jobs', { codec: 'bytes' })
  const producer = scene.client.producer()
  await producer.send(bytes, Uint8Array.of(0xff), { key: 'k', headers: { a: 'b' } })
  for (const _each of range(3)) await producer.send(bytes, new Uint8Array(900_000))
  await scene.client.admin.parkGroup('g')
  expect(await scene.client.admin.listParked('g')).toMatchObject([
    { id: 'jobs/0/0', key: 'k', headers: { a: 'b' }, valueBase64: '/w==' },
    ...range(3).map(() => ({ large: true })),
  ])
})

test('at the bound of scattered records a park is refused, and what it did stays', async () => {
  const { scatteredPagesMax } = limits
  Object.assign(limits, { scatteredPagesMax: 4 })
  onTestFinished(() => void Object.assign(limits, { scatteredPagesMax }))
  const scene = await backlogOf(20_000, { keys: 2 })
  await expect(scene.client.admin.parkGroup('g', { key: 'k1' })).rejects.toMatchObject({
    code: 'QUORATE_TOO_SCATTERED',
  })
  const { lag, parked } = await scene.group()
  expect([lag! + parked!, parked! > 0]).toEqual([20_000, true])
})

test('what could be parked by key within that bound can be replayed by key', async () => {
  const { scatteredPagesMax } = limits
  Object.assign(limits, { scatteredPagesMax: 3 })
  onTestFinished(() => void Object.assign(limits, { scatteredPagesMax }))
  const scene = await backlogOf(0)
  const { admin } = scene.client
  for (let page = 0; page < 2; page += 1) {
    await scene.send(4096, (number) => (number % 4096 === 1 ? 'rare' : number))
    await admin.parkGroup('g', { key: 'krare' })
    const member = await scene.member(`others-${page}`)
    await scene.settled()
    await member.close()
  }
  expect(await admin.replayParked('g', { key: 'krare' })).toEqual({ count: 2 })
})

test('at that bound a drop by key is refused too, and whole ranges are the way out', async () => {
  const { scatteredPagesMax } = limits
  Object.assign(limits, { scatteredPagesMax: 4 })
  onTestFinished(() => void Object.assign(limits, { scatteredPagesMax }))
  const scene = await backlogOf(30_000, { keys: 2 })
  const { admin } = scene.client
  const scattered = { code: 'QUORATE_TOO_SCATTERED' }
  await expect(admin.parkGroup('g', { key: 'k1' })).rejects.toMatchObject(scattered)
  await admin.parkGroup('g')
  await expect(admin.dropParked('g', { key: 'k1' })).rejects.toMatchObject(scattered)
  await admin.dropParked('g', {})
  expect(await scene.group()).toMatchObject({ lag: 0, parked: 0 })
})

// Guarantee 41.
test.each(['behind it', 'replayed'])(
  'a failing key stops no other when records are parked: %s',
  async (how) => {
    const { windowRecordsMax, keyRecordsMax } = limits
    Object.assign(limits, { windowRecordsMax: 200, keyRecordsMax: 10 })
    onTestFinished(() => void Object.assign(limits, { windowRecordsMax, keyRecordsMax }))
    const scene = await backlogOf(1000, { keys: 1 })
    const { admin } = scene.client
    await scene.send(1)
    await admin.parkGroup('g', { key: how === 'replayed' ? 'k0' : 'k1000' })
    let isMended = false
    await scene.member('a', { retry: { attempts: 'unlimited', backoff: '1s' } }, ({ value }) => {
      if (value.key === 'k0' && !isMended) throw new Error('no such country')
    })
    await scene.cluster.advance('1s')
    await admin.replayParked('g')
    await scene.send(10)
    await scene.send(300, () => 0)
    await scene.handled(11)
    await scene.cluster.advance('100ms')
    expect((await scene.group()).partitions).toMatchObject([{ lag: 1300, blocked: 1299 }])
    isMended = true
    await scene.settled()
    const firsts = scene.starts.filter(({ attempt }) => attempt === 1)
    expect([firsts.length, outOfOrder(firsts)]).toEqual([1311, []])
  },
)

test('a new order repeats nothing for the sake of a parked record, which stays so', async () => {
  const scene = await backlogOf(1)
  const { admin } = scene.client
  await admin.parkGroup('g')
  const retry = { attempts: 'unlimited', backoff: '1s' } as const
  const member = await scene.member('a', { retry }, ({ value }) => {
    if (value.key === 'khot') throw new Error('no such country')
  })
  await scene.send(100)
  await scene.send(3000, () => 'hot')
  await scene.cluster.advance('3s')
  await member.close()
  await admin.resetGroup('g', jobs, { orderBy: 'none' })
  scene.starts.length = 0
  await scene.member('b', { orderBy: 'none' })
  await scene.settled()
  expect([Math.min(...numbersOf(scene.starts)), (await scene.group()).parked]).toEqual([101, 1])
})

test('handlers of other records get their 10 s from the park on, however long they have run', async () => {
  const scene = await sceneOf()
  await scene.member('a', {}, ({ value }) => (value.number ? scene.cluster.sleep('15s') : never()))
  await scene.send(4)
  await scene.cluster.advance('11s')
  const tookMs = await scene.timeOf(() => scene.client.admin.parkGroup('g', { ids: ['jobs/0/0'] }))
  await scene.settled()
  expect([Math.round(tookMs / 1000), scene.starts.length]).toEqual([4, 4])
})

test('offsets of a group with several topics need one of them', async () => {
  const scene = await backlogOf(3)
  await scene.client.admin.createTopic('other')
  await scene.client.consume(topic('other'), { group: 'g' }, () => {})
  const park = scene.client.admin.parkGroup('g', { partition: 0, offsets: { last: 1 } })
  await expect(park).rejects.toThrow('offsets needs a topic: g consumes 2 topics')
})

test.each([
  [{ partition: 0, offsets: { first: 1, last: undefined } }, /offsets.last has no value/],
  [{ headers: {} }, /headers is empty/],
  [new Map([['key', 'a']]), /not an object/],
  [{ keys: ['a'] }, /no option 'keys' \(did you mean 'key'/],
  [{ error: 'x' }, /no option 'error'/],
  [{ key: undefined }, /key has no value/],
  [{ key: 7 }, /key is 7, not a string/],
  [{ offsets: { first: 1 } }, /offsets needs a partition/],
  [{ partition: 0, offsets: { from: 1 } }, /not \{ first, last \}/],
  [{ partition: 0, offsets: { first: 5, last: 4 } }, /offsets.last is 4/],
  [{ partition: 3 }, /no topic of g has a partition 3/],
  [{ topic: 'other' }, /no such group: g at other/],
  [{ ids: ['17'] }, /not an id like/],
  [{ since: 'yesterday' }, /since is "yesterday"/],
  [{ dryRun: 'yes' }, /neither true nor false/],
  [null, /\{\} means all records/],
])('%j parks nothing, and is told why', async (options, message) => {
  const scene = await backlogOf(3)
  await expect(scene.client.admin.parkGroup('g', options as never)).rejects.toThrow(message)
  expect(await scene.group()).toMatchObject({ lag: 3 })
})

test('records that lie far apart count against that bound by their number', async () => {
  const { scatteredPagesMax } = limits
  Object.assign(limits, { scatteredPagesMax: 2 })
  onTestFinished(() => void Object.assign(limits, { scatteredPagesMax }))
  const scene = await backlogOf(0)
  const { admin } = scene.client
  await scene.member('others', {}, ({ key }) => {
    if (key === 'krare') throw new RetryAfterError('closed', '1h')
  })
  await scene.send(4 * 4096, (number) => (number % 4096 === 1 ? 'rare' : number))
  await scene.handled(4 * 4095)
  expect(await admin.parkGroup('g', { key: 'krare' })).toEqual({ count: 4 })
  expect(await admin.replayParked('g', { key: 'krare' })).toEqual({ count: 4 })
})
