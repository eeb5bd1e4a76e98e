// Tests timers, schedules and delays in transactions in a test cluster: that `fastForward` reaches them, and that the
// cluster's own checks understand them.
import { DatabaseSync } from 'node:sqlite'
import { sqliteStore, topic } from '@quorate/client'
import { expect, onTestFinished, test } from 'vitest'
import { type ProcessContext, runChaos, testCluster } from '../../../src/testing/index.ts'

const jobs = topic('jobs', { codec: 'text' })
const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000]
const never = () => new Promise<never>(() => {})

async function started(nodes: 1 | 3 = 1) {
  const cluster = await testCluster({ nodes, seed: 1 })
  onTestFinished(() => cluster.close())
  const client = await cluster.connect()
  await client.admin.createTopic(jobs, { partitions: 1 })
  return { cluster, client, producer: client.producer() }
}

test('fastForward stops at each tick, and at the timers that handlers set meanwhile', async () => {
  const { cluster, client, producer } = await started(3)
  const lateMs: [string, number][] = []
  await client.consume(jobs, { group: 'worker' }, ({ value, timestamp, send }) => {
    const delayMs = value === 'report' ? 0 : 30 * minuteMs
    lateMs.push([value, cluster.now() - timestamp.getTime() - delayMs])
    if (value === 'report') send(jobs, 'reminder', { delay: '30m', timer: 'reminder' })
  })
  const nightly = { timer: 'report', cron: '30 2 * * *', timeZone: 'Europe/Berlin', ttl: minuteMs }
  await producer.schedule(jobs, 'report', nightly)
  const startMs = cluster.now()
  await cluster.fastForward('2d')
  expect(cluster.now() - startMs).toBe(2 * dayMs)
  expect(lateMs.map(([value]) => value)).toEqual(['report', 'reminder', 'report', 'reminder'])
  expect(lateMs.filter(([, ms]) => ms < 0 || ms > 100)).toEqual([])
  // The timeline counts only the time that was simulated.
  expect(cluster.timeline.at(-1)!.atMs).toBeLessThan(minuteMs)
})

test('machines that are down during fastForward, or are added later, have the same time', async () => {
  const { cluster } = await started()
  const clocks: number[] = []
  cluster.process('early', async ({ now }) => void clocks.push(now()))
  await cluster.crash('n1')
  await cluster.fastForward('1d')
  const nowMs = cluster.now()
  await cluster.restart('n1')
  await cluster.restart('early')
  cluster.process('late', async ({ now }) => void clocks.push(now()))
  await cluster.advance('2s')
  const client = await cluster.connect()
  const { deliverAt } = await client.producer().send(jobs, 'a', { delay: 0 })
  const record = (await client.stream(jobs).next()).value!
  const times = [...clocks.slice(1), deliverAt.getTime(), record.timestamp.getTime()]
  expect(times.map((timeMs) => Math.round((timeMs - nowMs) / minuteMs))).toEqual([0, 0, 0, 0])
})

test('replaced timers, cancelled timers and repeated ticks break no promise', async () => {
  const { cluster, client, producer } = await started()
  await producer.send(jobs, 'replaced', { delay: '1m', timer: 'a' })
  await producer.send(jobs, 'same', { delay: '2m', timer: 'a' })
  await producer.send(jobs, 'cancelled', { delay: '1m', timer: 'b' })
  expect(await producer.cancel(jobs, { timer: 'b' })).toBe(true)
  await producer.schedule(jobs, 'same', { timer: 'c', every: '1h' })
  await cluster.fastForward(3 * hourMs)
  const values: string[] = []
  for await (const { value } of client.stream(jobs, { until: 'end' })) values.push(value)
  expect(values).toEqual(['same', 'same', 'same', 'same'])
  expect(() => cluster.check()).not.toThrow()
})

test('a test may wait for a tick, but an endless schedule does not keep it waiting for ever', async () => {
  const { client, producer } = await started()
  // The clock starts at 22:13, so the ticks come after 17 and 77 minutes.
  await producer.schedule(jobs, 'tick', { timer: 'hourly', cron: '30 * * * *' })
  expect((await client.stream(jobs).next()).value?.value).toBe('tick')
  await producer.schedule(jobs, 'tick', { timer: 'hourly', every: '5m' })
  await client.admin.createTopic('empty', { partitions: 1 })
  await expect(client.stream(topic('empty')).next()).rejects.toThrow(
    /has happened for 70 minutes of virtual time.*call fastForward/,
  )
})

// Guarantee 71.
test('under faults, a repeated runOnce writes one row and sends one delayed record', async () => {
  await runChaos(
    'cancel if unpaid',
    async (cluster, faults) => {
      const client = await cluster.connect()
      await client.admin.createTopic(jobs, { partitions: 1 })
      const database = new DatabaseSync(':memory:')
      database.exec('create table orders (id text)')
      let isPlaced = false
      const endpoint = async ({ connect }: ProcessContext) => {
        const producer = (await connect()).producer({ store: sqliteStore(database) })
        const call = { operation: 'order', caller: null, key: 'order-1', input: 1 }
        for (let times = 0; times < 2; times += 1)
          await producer.runOnce(call, (send, tx) => {
            tx.exec("insert into orders values ('order-1')")
            send(jobs, 'unpaid', { delay: '30m' })
          })
        isPlaced = true
        await never()
      }
      await cluster.underFaults(faults, () => {
        cluster.process('endpoint', endpoint, { restartAfter: '1s' })
      })
      await cluster.until(() => isPlaced, { within: '1m' })
      const end = async () => (await client.admin.offsets(jobs, { at: 'latest' }))[0]!.offset
      await cluster.fastForward('29m')
      expect(await end()).toBe(0)
      await cluster.fastForward('2m')
      expect(await end()).toBe(1)
      expect(database.prepare('select id from orders').all()).toHaveLength(1)
    },
    { seed: 1, runs: 3, faults: { within: '100ms' } },
  )
})
