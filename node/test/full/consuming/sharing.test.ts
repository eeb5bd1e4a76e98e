// How members share records.
import { topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { gapsOf, numbersOf, outOfOrder, range, sceneOf } from '../../consuming/support/scene.ts'

test('members come and go without a pause or a repetition (6 members, 200 records/s)', async () => {
  const scene = await sceneOf(3, 3)
  const join = (number: number) => scene.member(`m${number}`, {}, () => scene.cluster.sleep(20))
  const members = await Promise.all(range(6).map(join))
  const replacing = async () => {
    for (const number of range(3)) {
      await scene.cluster.sleep(1_000)
      await Promise.all([members[number]!.close(), join(6 + number)])
    }
  }
  const sending = async () => {
    for (const _ of range(40))
      await Promise.all([scene.send(20, (number) => number % 97), scene.cluster.sleep(100)])
  }
  await Promise.all([replacing(), sending()])
  await scene.settled()
  expect([scene.starts.length, scene.done.size]).toEqual([800, 800])
  expect(outOfOrder(scene.starts)).toEqual([])
  expect(Math.max(...gapsOf(scene.starts))).toBeLessThan(200)
  expect(new Set(scene.starts.slice(-97).map(({ member }) => member)).size).toBe(6)
})

test('what waits behind a long handler goes to another member (500 records before it)', async () => {
  const scene = await sceneOf()
  await scene.send(521)
  for (const name of ['a', 'b']) {
    await scene.member(name, { concurrency: 1 }, ({ value }) =>
      scene.cluster.sleep(value.number === 500 ? 60_000 : 1),
    )
  }
  await scene.handled(520)
  expect(scene.cluster.now() - scene.startsOf(500)[0]!.atMs).toBeLessThan(1_000)
  expect(scene.starts.map(({ attempt }) => attempt)).toEqual(range(521).map(() => 1))
})

test.each([8, 1])(
  'a flooding key (3,000 records) holds up no other, concurrency %i',
  async (concurrency) => {
    const scene = await sceneOf()
    await scene.send(3_001, (number) => (number < 3_000 ? 'a' : 'b'))
    await scene.member('a', { concurrency }, () => scene.cluster.sleep(10))
    await scene.cluster.advance(1_000)
    expect(scene.done).toContain(3_000)
    expect(scene.done.size).toBeGreaterThan(95)
  },
)

test('a rate holds for all members together, and one key gets all of it (10/s)', async () => {
  const scene = await sceneOf(1, 3)
  for (const name of ['a', 'b', 'c']) await scene.member(name, { rate: '10/s' })
  await scene.send(60)
  await scene.handled(60)
  // Each has a slot of 100 ms, and the first may come at the end of its own.
  const spansOfTen = scene.starts
    .slice(10)
    .map(({ atMs }, first) => atMs - scene.starts[first]!.atMs)
  expect(Math.min(...spansOfTen)).toBeGreaterThanOrEqual(1_000 - 100)
  expect(scene.starts[59]!.atMs - scene.starts[0]!.atMs).toBeGreaterThanOrEqual(5_900 - 100)
  await scene.send(11, () => 'one')
  await scene.handled(71)
  expect((scene.starts[70]!.atMs - scene.starts[60]!.atMs) / 1_000).toBeCloseTo(1, 0)
})

test('as many handlers run as allowed, and never more, also after a fail-over', async () => {
  const scene = await sceneOf(3)
  let [running, most] = [0, 0]
  await scene.send(20)
  await scene.member('a', { concurrency: 5 }, async () => {
    running += 1
    most = Math.max(most, running)
    await scene.cluster.sleep(1_000)
    running -= 1
  })
  await scene.handled(20, 4_100)
  await scene.send(10)
  await scene.started(25)
  await scene.cluster.crash(await scene.cluster.leader('jobs'))
  await scene.settled()
  expect([most, scene.starts.length]).toEqual([5, 35])
})

test('a message reaches one of many consumers of a client as fast as a single one (20 topics)', async () => {
  const scene = await sceneOf()
  const { client, cluster } = scene
  const producer = client.producer()
  const delays: number[] = []
  for (const number of range(20)) {
    const times = topic<number>(`times${number}`)
    await client.admin.createTopic(times, { partitions: 1 })
    await producer.send(times, 0)
    await client.consume(times, { group: 'g', from: 'latest' }, ({ value }) =>
      delays.push(cluster.now() - value),
    )
    await cluster.advance(10)
    await producer.send(times, cluster.now())
    await cluster.until(() => delays.length > number)
  }
  expect(Math.max(...delays)).toBeLessThanOrEqual(5)
})

test('a slow consumer does not hold back another one of its client', async () => {
  const scene = await sceneOf()
  const { client, cluster } = scene
  const times = topic<number>('times')
  await client.admin.createTopic(times, { partitions: 1 })
  await scene.send(200)
  await scene.member('slow', {}, () => cluster.sleep(10_000), client)
  const delays: number[] = []
  await client.consume(times, { group: 'g' }, ({ value }) => delays.push(cluster.now() - value))
  const producer = client.producer()
  for (const _ of range(100))
    await Promise.all([producer.send(times, cluster.now()), cluster.sleep(10)])
  expect([scene.starts.length, delays.length]).toEqual([8, 100])
  expect(Math.max(...delays)).toBeLessThan(50)
})

test('32 members with one handler of 10 ms each are busy on 4 partitions', async () => {
  const scene = await sceneOf(3, 4)
  for (const process of range(8)) {
    const client = await scene.cluster.connect()
    for (const each of range(4))
      await scene.member(
        `${process}/${each}`,
        { concurrency: 1 },
        () => scene.cluster.sleep(10),
        client,
      )
  }
  await scene.send(3_200)
  expect(await scene.timeOf(() => scene.handled(3_200))).toBeLessThan(1_000 / 0.8)
  expect(scene.starts).toHaveLength(3_200)
})

test('a hot key is handled back to back while other keys come', async () => {
  const scene = await sceneOf(3, 4)
  for (const each of range(16))
    await scene.member(`m${each}`, { concurrency: 1 }, () => scene.cluster.sleep(10), scene.client)
  await scene.send(150, () => 'hot')
  for (const _ of range(14)) await Promise.all([scene.send(8), scene.cluster.sleep(100)])
  await scene.handled(150 + 14 * 8)
  const hot = scene.starts.filter(({ key }) => key === 'khot')
  expect(hot.at(-1)!.atMs - hot[0]!.atMs).toBeLessThan(1_500 / 0.9)
  expect(outOfOrder(scene.starts)).toEqual([])
})

test('one slow handler serves all nodes in turn, without a pause', async () => {
  const scene = await sceneOf(3, 3)
  const leaders = await Promise.all(range(3).map((each) => scene.cluster.leader('jobs', each)))
  expect(new Set(leaders).size).toBe(3)
  await scene.send(90)
  await scene.member('a', { concurrency: 1 }, () => scene.cluster.sleep(100))
  await scene.started(30)
  const counts = range(3).map(
    (each) => scene.starts.filter(({ message }) => message.partition === each).length,
  )
  expect(counts).toEqual([10, 10, 10])
  expect(Math.max(...gapsOf(scene.starts))).toBeLessThan(110)
})

test('with one order for all, a member stands by and goes on when the other pauses or leaves', async () => {
  const scene = await sceneOf()
  const join = (name: string) =>
    scene.member(name, { orderBy: 'partition' }, () => scene.cluster.sleep(5))
  const members = new Map([
    ['a', await join('a')],
    ['b', await join('b')],
  ])
  await scene.send(90)
  await scene.started(30)
  const first = members.get(scene.starts[0]!.member)!
  first.pause()
  await scene.started(60)
  first.resume()
  await members.get(scene.starts[59]!.member)!.close()
  await scene.handled(90)
  expect(numbersOf(scene.starts)).toEqual(range(90))
  expect(scene.starts.map(({ member }) => member).join('')).toMatch(/^(?:a+b+a+|b+a+b+)$/)
  expect(Math.max(...gapsOf(scene.starts))).toBeLessThan(300)
})
