import { once } from 'node:events'
import type { Client } from '@quorate/client'
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, test } from 'vitest'
import {
  disorders,
  jobsOf,
  sendJobs,
  untilSettled,
  type WorkerNote,
  Workers,
} from '../../../src/process/workers.ts'

let cluster: PlannedCluster
let client: Client
beforeAll(async () => {
  cluster = await PlannedCluster.start()
  client = await cluster.connect()
})
afterAll(() => cluster.stop())

async function workersOf(name: string, options: ConstructorParameters<typeof Workers>[2] = {}) {
  await client.admin.createTopic(name, { partitions: 3 })
  return new Workers(cluster, name, options)
}

const noted = (workers: Workers, what: WorkerNote['what'], count: number) =>
  cluster.waitUntil(`${count} × ${what}`, () => workers.notes(what).length >= count, {
    timeoutMs: 60_000,
  })
const keys = (count: number, distinct: number) =>
  Array.from({ length: count }, (_, at) => `k${at % distinct}`)

test('a key that leaves a job out, or does not end with its last, is out of order', () => {
  const ends = (...numbers: number[]) =>
    numbers.map((number) => ({ key: 'a', number }) as WorkerNote)
  const found = [ends(0, 1, 0, 1, 2), ends(0, 1, 0, 2), ends(0, 1, 2, 1)].map(
    (each) => disorders(jobsOf('aaa', 0), each).length,
  )
  expect(found).toEqual([0, 1, 1])
})

// Guarantees 38 and 40.
test('workers that are killed and replaced keep every key in order, and lose nothing', async () => {
  await using workers = await workersOf('killed')
  const jobs = jobsOf(keys(3000, 60), 20)
  await Promise.all([workers.start(), workers.start()])
  await sendJobs(client, 'killed', jobs)
  for (const ended of [100, 900]) {
    await noted(workers, 'end', ended)
    await workers.end([...workers.running][0]!)
    workers.spawn()
  }
  await untilSettled(client, 'killed', 60_000)
  expect(disorders(jobs, workers.notes('end'))).toEqual([])
  expect(workers.notes('end').some(({ attempt }) => attempt > 1)).toBe(true)
})

test('SIGTERM lets short handlers end, gives the others away, and ends the process', async () => {
  await using workers = await workersOf('deployed')
  const [first] = [await workers.start()]
  await sendJobs(client, 'deployed', [...jobsOf('a', 500), ...jobsOf('b', 600_000)])
  await noted(workers, 'start', 2)
  expect(await workers.end(first, 'SIGTERM')).toBe(0)
  await workers.start()
  await noted(workers, 'start', 3)
  expect(workers.notes('start').slice(2)).toMatchObject([{ key: 'b', attempt: 1 }])
  expect(workers.notes('end')).toMatchObject([{ key: 'a' }])
})

test('a handler that blocks the event loop is reported, and nothing is repeated', async () => {
  await using workers = await workersOf('blocked')
  await Promise.all([workers.start(), workers.start()])
  await sendJobs(client, 'blocked', [
    ...jobsOf('bcdefgh', 500),
    { key: 'a', number: 0, ms: 10_000, does: 'block' },
  ])
  await untilSettled(client, 'blocked', 60_000)
  await noted(workers, 'warning', 1)
  expect(workers.notes('start')).toHaveLength(8)
  expect(workers.notes('warning')[0]).toMatchObject({ key: 'QUORATE_EVENT_LOOP_BLOCKED' })
})

test('a record that kills its process makes no dead letters of its neighbours', async () => {
  await using workers = await workersOf('poison', { retry: { attempts: 2 } })
  await sendJobs(client, 'poison', [
    ...jobsOf('bcde', 600),
    { key: 'a', number: 0, ms: 200, does: 'kill' },
  ])
  for (let lives = 0; lives < 2; lives += 1) await once(workers.spawn(), 'exit')
  await workers.start()
  await untilSettled(client, 'poison', 60_000)
  expect(await client.admin.listDeadLetters('poison')).toMatchObject([{ key: 'a', attempts: 2 }])
  expect(new Set(workers.notes('end').map(({ key }) => key))).toEqual(new Set('bcde'))
})
