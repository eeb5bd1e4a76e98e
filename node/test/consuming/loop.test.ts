// `stream` with a group.
import type { ManualMessage } from '@quorate/client'
import { expect, test } from 'vitest'
import { type Job, jobs, range, sceneOf } from './support/scene.ts'

test('a loop that does not ack waits and is warned, and leaving it gives back the rest', async () => {
  const scene = await sceneOf()
  await scene.send(30)
  const given: ManualMessage<Job>[] = []
  const loop = async () => {
    for await (const message of scene.client.stream(jobs, { group: 'g' })) {
      if (given.push(message) === 12) break
    }
  }
  const looping = loop()
  await scene.cluster.advance('12s')
  expect(given).toHaveLength(8)
  expect(scene.warnings).toEqual([
    expect.stringContaining(
      'g: 8 messages are neither acked nor failed, so the loop is waiting for `message.ack()`',
    ),
  ])
  for (const position of [0, 2, 4, 6]) void given[position]!.ack()
  await looping
  await expect(given[1]!.ack()).rejects.toMatchObject({ code: 'QUORATE_LEASE_LOST' })
  await scene.member('b')
  await scene.settled(300)
  expect(scene.starts.map(({ attempt }) => attempt)).toEqual(range(26).map(() => 1))
})

test('the first of ack and fail counts, and saying it twice is the same promise', async () => {
  const scene = await sceneOf()
  await scene.send(2)
  await using stream = scene.client.stream(jobs, { group: 'g' })
  const [one, other] = [(await stream.next()).value!, (await stream.next()).value!]
  const refusal = { code: 'QUORATE_INVALID_ARGUMENT' }
  expect(one.ack()).toBe(one.ack())
  await expect(one.fail('no')).rejects.toMatchObject(refusal)
  await other.fail('no')
  await expect(other.ack()).rejects.toMatchObject(refusal)
  expect((await stream.next()).value).toMatchObject({ offset: 1, attempt: 2 })
})

test.each(['key', 'partition', 'none'] as const)(
  'until the end, by %s: all is given but what waits for its next attempt',
  async (orderBy) => {
    const scene = await sceneOf(3, 3)
    await scene.send(300, (number) => number % 7)
    const options = { group: 'g', orderBy, until: 'end', retry: { backoff: '1h' } } as const
    for await (const { value, ack, fail } of scene.client.stream(jobs, options)) {
      void (value.number === 299 ? fail('later') : ack())
    }
    await scene.cluster.until(async () => (await scene.group()).members === 0, { within: 20 })
    expect((await scene.group()).lag).toBe(1)
  },
)

test('until the end: a filter that matches nothing, and a paused group, end the loop', async () => {
  const scene = await sceneOf()
  const first = (filter = {}) =>
    scene.client.stream(jobs, { group: 'g', until: 'end', filter }).next()
  await scene.send(20)
  expect((await first({ region: 'eu' })).done).toBe(true)
  await scene.client.admin.pauseGroup('g')
  await scene.send(20)
  expect((await first()).done).toBe(true)
  expect(scene.warnings).toEqual([expect.stringContaining('records are left: the group is paused')])
})

test('after close the message at hand can still be acked; a signal makes the loop throw', async () => {
  const scene = await sceneOf()
  await scene.send(2)
  const stream = scene.client.stream(jobs, { group: 'g' })
  const closings: Promise<void>[] = []
  for await (const { ack } of stream) {
    closings.push(stream.close())
    await scene.cluster.sleep(500)
    await ack()
  }
  expect(await Promise.all(closings)).toHaveLength(1)
  const aborted = scene.client.stream(jobs, { group: 'g', signal: scene.timeout(500) })
  expect((await aborted.next()).value).toMatchObject({ offset: 1 })
  await expect(aborted.next()).rejects.toThrow('time is over')
})

test('a reset aborts what is in hand and refuses its ack', async () => {
  const scene = await sceneOf()
  await scene.send(1)
  await using stream = scene.client.stream(jobs, { group: 'g' })
  const { signal, ack } = (await stream.next()).value!
  await scene.client.admin.resetGroup('g', jobs, { to: 'earliest' })
  await scene.cluster.until(() => signal.aborted, { within: 50 })
  await expect(ack()).rejects.toMatchObject({ code: 'QUORATE_LEASE_LOST' })
  expect((await stream.next()).value).toMatchObject({ offset: 0, attempt: 1 })
})

test('a slow loop keeps nothing but the message that it works on', async () => {
  const scene = await sceneOf()
  await scene.send(20)
  for await (const { offset, ack } of scene.client.stream(jobs, { group: 'g' })) {
    await scene.cluster.sleep(300)
    expect((await scene.group()).partitions).toMatchObject([{ leased: 1 }])
    await ack()
    if (offset >= 4) break
  }
})

test('until the end: a loop that gathers messages ends, and acks them afterwards', async () => {
  const scene = await sceneOf()
  await scene.send(3)
  const rows: ManualMessage<Job>[] = []
  for await (const message of scene.client.stream(jobs, { group: 'g', until: 'end' }))
    rows.push(message)
  await Promise.all(rows.map(({ ack }) => ack()))
  expect((await scene.group()).lag).toBe(0)
})

test('until the end: what stands behind a message of the loop itself is waited for', async () => {
  const scene = await sceneOf()
  await scene.send(3, () => 'same')
  for await (const { ack } of scene.client.stream(jobs, { group: 'g', until: 'end' })) {
    void scene.cluster.sleep(500).then(ack)
  }
  await scene.cluster.advance(600)
  expect((await scene.group()).lag).toBe(0)
})

test('a loop whose signal is aborted keeps its key while its body runs', async () => {
  const scene = await sceneOf()
  await scene.send(2, () => 'same')
  const stream = scene.client.stream(jobs, { group: 'g', signal: scene.timeout(300) })
  const { ack } = (await stream.next()).value!
  await scene.member('b')
  await scene.cluster.advance('1s')
  expect(scene.starts).toEqual([])
  await ack()
  await expect(stream.next()).rejects.toThrow('time is over')
  await scene.handled(1, 300)
})
