// Backlog limits, patterns, forwarding, dead letters and parking lose no record of a topic that gains partitions.
// Guarantee 87.
import { type Message, topic, topics } from '@quorate/client'
import { partitionForKey } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { backlogOf, recordsOf, sendWith } from '../../backlog/support/backlog.ts'
import {
  type Job,
  jobs,
  numbersOf,
  outOfOrder,
  range,
  sceneOf,
} from '../../consuming/support/scene.ts'

/** This key is in partition 0 of one, and in partition 2 of three. */
const moving = range(20).find((each) => partitionForKey(`k${each}`, 3) === 2)!
const sorted = (numbers: Iterable<number>): number[] => [...numbers].sort((a, b) => a - b)

test('each added partition enforces its share of maxBacklog, also for a group without a member', async () => {
  const scene = await backlogOf(0, { nodes: 3 })
  const { admin } = scene.client
  const sendTo = (partition: number, number: number) =>
    sendWith(scene, [number], () => ({ partition }))
  await admin.alterTopic(jobs, { maxBacklog: 6 })
  for (const number of range(3)) await sendTo(0, number)
  await admin.alterTopic(jobs, { partitions: 3 })
  for (const number of [3, 4, 5, 6]) await sendTo(1 + (number % 2), number)
  for (const partition of range(3))
    await expect(sendTo(partition, -1)).rejects.toMatchObject({
      code: 'QUORATE_BACKLOG_FULL',
      detail: expect.stringContaining(`jobs/${partition}, and the partition's limit is 2`),
    })
  await scene.member('a')
  await scene.settled()
  for (const partition of range(3)) await sendTo(partition, 7 + partition)
  await scene.settled()
  expect(sorted(numbersOf(scene.starts))).toEqual(range(10))
})

test('sends that wait at maxBacklog while the topic grows are stored once', async () => {
  const scene = await backlogOf(0)
  const { admin } = scene.client
  await admin.alterTopic(jobs, { maxBacklog: 6, whenFull: 'slow' })
  await scene.send(6)
  const waiting = [scene.send(10)]
  await scene.cluster.advance('1s')
  await admin.alterTopic(jobs, { partitions: 3 })
  waiting.push(scene.send(20))
  await scene.cluster.advance('1s')
  expect((await scene.group()).partitions[0]).toMatchObject({ lag: 6 })
  await scene.member('a')
  await Promise.all(waiting)
  await scene.settled()
  expect(sorted(numbersOf(scene.starts))).toEqual(range(36))
})

test('groups and streams of a pattern read the added partitions of old and new topics', async () => {
  const { client, cluster } = await sceneOf(3)
  const [all, old, young] = [
    topics<number>('a.*'),
    topic<number>('a.old'),
    topic<number>('a.young'),
  ]
  const seen: Record<'running' | 'stopped' | 'stream', number[]> = {
    running: [],
    stopped: [],
    stream: [],
  }
  const join = (group: 'running' | 'stopped') =>
    client.consume(all, { group, from: 'latest' }, ({ value }) => void seen[group].push(value))
  await client.admin.createTopic(old, { partitions: 1 })
  const producer = (await cluster.connect('producer')).producer()
  await producer.send(old, -1)
  await join('running')
  await (await join('stopped')).close()
  const stream = client.stream(all, { from: 'latest' })
  await stream.ready()
  const reading = (async () => {
    for await (const { value } of stream) seen.stream.push(value)
  })()
  // The new topic grows and is written before the readers have found it.
  await client.admin.createTopic(young, { partitions: 1 })
  let sent = 0
  for (const partitions of [2, 4]) {
    for (const each of [old, young]) {
      await client.admin.alterTopic(each, { partitions })
      for (const partition of range(partitions)) await producer.send(each, sent++, { partition })
    }
    await cluster.until(() => seen.running.length >= sent && seen.stream.length >= sent)
  }
  await join('stopped')
  await cluster.until(() => seen.stopped.length >= sent)
  await cluster.advance('1s')
  await stream.close()
  await reading
  for (const numbers of Object.values(seen)) expect(sorted(numbers)).toEqual(range(sent))
  const stored = await recordsOf(client, all)
  expect(sorted(stored.map(({ value }) => value))).toEqual([-1, ...range(sent)])
})

test('a forward copies the old and the added partitions, into those that the target has now', async () => {
  const scene = await backlogOf(30, { nodes: 3 })
  const { admin } = scene.client
  const target = topic<Job>('target')
  await admin.createTopic(target, { partitions: 1 })
  const forwarded: number[] = []
  const join = () =>
    scene.client.consume(target, { group: 'h', from: 'latest' }, ({ value }) => {
      forwarded.push(value.number)
    })
  await (await join()).close()
  await admin.alterTopic(jobs, { partitions: 3 })
  await scene.send(30)
  expect((await scene.group()).partitions.every(({ lag }) => lag! > 0)).toBe(true)
  await admin.alterTopic(target, { partitions: 4 })
  expect(await admin.forwardGroup('g', { to: target })).toEqual({ count: 60 })
  const copies = await recordsOf(scene.client, target)
  expect(copies.map(({ partition }) => partition)).toEqual(
    copies.map(({ key }) => partitionForKey(key!, 4)),
  )
  expect(await scene.group()).toMatchObject({ lag: 0 })
  await join()
  await scene.cluster.until(() => forwarded.length >= 60)
  expect([sorted(forwarded), copies.length]).toEqual([range(60), 60])
})

test('a forward that runs while both topics grow loses nothing, and keeps each key in one partition', async () => {
  const scene = await backlogOf(60, { keys: 9 })
  const { admin } = scene.client
  const target = topic<Job>('target')
  await admin.createTopic(target, { partitions: 1 })
  // The forward waits for the running handler, and the topics grow meanwhile.
  const member = await scene.member('a', { concurrency: 1 }, () => scene.cluster.sleep('3s'))
  await scene.started(1)
  const forward = admin.forwardGroup('g', { to: target })
  await scene.cluster.advance(100)
  await Promise.all([jobs, target].map((each) => admin.alterTopic(each, { partitions: 3 })))
  expect(await scene.group()).toMatchObject({ lag: 60 })
  await Promise.all([forward, member.close()])
  const early = await recordsOf(scene.client, target)
  expect(new Set(early.map(({ partition }) => partition))).toEqual(new Set([0]))
  expect(outOfOrder(early.map(({ value }) => value))).toEqual([])
  await scene.send(30)
  expect(await admin.forwardGroup('g', { to: target })).toEqual({ count: 30 })
  const copied = (await recordsOf(scene.client, target)).map(({ value }) => value.number)
  expect(sorted([...scene.done, ...copied])).toEqual(range(90))
  expect(await scene.group()).toMatchObject({ lag: 0 })
})

test('dead letters of old and added partitions are listed and replayed, also by a key that has moved', async () => {
  const scene = await sceneOf(3)
  const { admin } = scene.client
  let isFixed = false
  await scene.member('a', { retry: { attempts: 1 } }, () => {
    if (!isFixed) throw new Error('broken')
  })
  await scene.send(2, () => moving)
  await scene.send(10, (number) => `other${number}`)
  await scene.settled()
  await admin.alterTopic(jobs, { partitions: 3 })
  await scene.send(2, () => moving)
  await scene.send(10, (number) => `other${number}`)
  await scene.settled()
  const failed = scene.starts.splice(0).map(({ message }) => message)
  const idsOf = (list: readonly Pick<Message<Job>, 'id'>[]) => list.map(({ id }) => id).sort()
  expect(new Set(failed.map(({ partition }) => partition)).size).toBe(3)
  expect(idsOf(await admin.listDeadLetters('g'))).toEqual(idsOf(failed))
  await admin.alterTopic(jobs, { partitions: 4 })
  isFixed = true
  expect(await admin.replayDeadLetters('g', { key: `k${moving}` })).toEqual({ count: 4 })
  await scene.handled(4)
  expect(sorted(scene.done)).toEqual([0, 1, 12, 13])
  expect(await admin.replayDeadLetters('g')).toEqual({ count: 20 })
  await scene.settled()
  expect(idsOf(scene.starts.map(({ message }) => message))).toEqual(idsOf(failed))
  expect(sorted(scene.done)).toEqual(range(24))
  expect(await scene.group()).toMatchObject({ lag: 0, deadLetters: 0 })
})

test('records of old and added partitions are parked and replayed, also by a key that has moved', async () => {
  const scene = await backlogOf(40, { nodes: 3, keys: 20 })
  const { admin } = scene.client
  const key = `k${moving}`
  expect(await admin.parkGroup('g', { partition: 0, offsets: { last: 19 } })).toEqual({ count: 20 })
  await admin.alterTopic(jobs, { partitions: 3 })
  await scene.send(20, (number) => number % 20)
  expect(await admin.parkGroup('g', { key })).toEqual({ count: 2 })
  const parked = await admin.listParked('g', { key })
  expect(sorted(parked.map(({ partition }) => partition))).toEqual([0, 0, 2])
  expect(await admin.parkGroup('g')).toEqual({ count: 38 })
  await admin.alterTopic(jobs, { partitions: 4 })
  await scene.member('a')
  await sendWith(scene, [60], () => ({ partition: 3 }))
  await scene.settled()
  expect(numbersOf(scene.starts)).toEqual([60])
  expect(await scene.group()).toMatchObject({ lag: 0, parked: 60 })
  expect(await admin.replayParked('g', { key })).toEqual({ count: 3 })
  expect(await admin.replayParked('g')).toEqual({ count: 57 })
  await scene.settled()
  expect(sorted(numbersOf(scene.starts))).toEqual(range(61))
  expect(outOfOrder(scene.starts.filter(({ message }) => message.partition === 0))).toEqual([])
})
