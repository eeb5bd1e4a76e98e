// A node does not decode all headers of a record that has tens of thousands. These tests check, in a simulated cluster,
// that copies of such a record still have every header.
import { topic, topics } from '@quorate/client'
import { expect, test } from 'vitest'
import { recordsOf } from '../../backlog/support/backlog.ts'
import { type Job, jobs, range, sceneOf } from '../../consuming/support/scene.ts'

const job = { key: 'k', number: 0 }
const headers = Object.fromEntries(range(34_000).map((at) => [`h${at}`, `${at}`]))
/** Comparing the text is much faster than comparing thousands of properties. */
const hasAll = (given: object, more: object = {}): boolean =>
  JSON.stringify(given) === JSON.stringify({ ...headers, ...more })

test('a forwarded copy has all headers, and keeps its first origin', async () => {
  const scene = await sceneOf()
  const { admin } = scene.client
  const [second, third] = [topic<Job>('a.second'), topic<Job>('a.third')]
  for (const each of [second, third]) await admin.createTopic(each, { partitions: 1 })
  await (await scene.member('a')).close()
  await (await scene.client.consume(topics('a.*'), { group: 'h' }, () => {})).close()
  await scene.client.producer().send(jobs, job, { headers })
  expect(await admin.forwardGroup('g', { to: second })).toEqual({ count: 1 })
  expect(await admin.forwardGroup('h', { to: third })).toEqual({ count: 1 })
  const [copy] = await recordsOf(scene.client, third)
  expect(hasAll(copy!.headers, { 'q-origin': 'jobs/0/0' })).toBe(true)
})

test('a dead letter has all headers when it is replayed, also after a second failure', async () => {
  const scene = await sceneOf()
  const { admin } = scene.client
  const seen: boolean[] = []
  await scene.member('a', { retry: { attempts: 1 } }, (message) => {
    if (seen.push(hasAll(message.headers)) < 3) throw new Error('not yet')
  })
  await scene.client.producer().send(jobs, job, { headers })
  for (const _failure of range(2)) {
    await scene.cluster.advance('2s')
    expect(await admin.replayDeadLetters('g', { error: 'not yet' })).toMatchObject({ count: 1 })
  }
  await scene.handled(1)
  expect(seen).toEqual([true, true, true])
})

test('a tick that expires has all headers of its schedule', async () => {
  const scene = await sceneOf()
  const seen: boolean[] = []
  await scene.member('a', {}, (message) => {
    const expiryMs = message.timestamp.getTime() + 3_600_000
    seen.push(hasAll(message.headers, { 'q-expires-at': `${expiryMs}` }))
  })
  await scene.client
    .producer()
    .schedule(jobs, job, { timer: 'tick', every: '1m', ttl: '1h', headers })
  await scene.handled(1, 70_000)
  expect(seen).toEqual([true])
})
