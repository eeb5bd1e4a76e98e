// Every node is stopped gracefully and started again, one after the other, while clients keep working. A node hands over
// its leaderships before it stops. These tests run alone, because a node that is starved of CPU loses its leaderships
// in an unplanned failover, which may repeat handlers.

import { RecordedLoad } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { jobsOf, sendJobs, Workers } from '../../../src/process/workers.ts'
import { plannedCluster } from '../../process/support.ts'

const gapMsMax = 2000

// Guarantee 25.
test('a rolling restart by SIGTERM under load, asking can-stop before each node, refuses no write, and no partition stands still for 2 s', async () => {
  const cluster = await plannedCluster()
  const client = await cluster.connect()
  await client.admin.createTopic('orders', { partitions: 3, replicas: 3 })
  const load = new RecordedLoad(client, { topic: 'orders', partitions: 3 })
  load.start()
  await cluster.waitUntil('records flow', () => load.ackedSince(0) >= 50)
  const beganMs = performance.now()
  for (const { id } of cluster.nodes) {
    await cluster.waitUntil(`${id} can be stopped`, () => cluster.canStop(id))
    await cluster.node(id).kill('SIGTERM')
    for (const other of cluster.others(id)) expect(await cluster.canStop(other.id)).toBe(false)
    await cluster.restart(id)
  }
  const restartedMs = performance.now()
  await cluster.waitUntil('records flow', () => load.ackedSince(restartedMs) >= 50)
  await load.stop()
  expect(Math.max(...load.gapsMs(beganMs))).toBeLessThan(gapMsMax)
  expect(load.acked).toBe(load.sent)
  expect(await load.problems()).toEqual([])
})

// Guarantee 43.
test('a rolling restart of the nodes repeats no handler', async () => {
  const cluster = await plannedCluster()
  const client = await cluster.connect()
  await client.admin.createTopic('rolling', { partitions: 3 })
  await using workers = new Workers(cluster, 'rolling', {})
  const untilMoreEnded = (count: number) => {
    const wanted = workers.notes('end').length + count
    const haveEnded = () => workers.notes('end').length >= wanted
    return cluster.waitUntil(`${wanted} handlers have ended`, haveEnded, { timeoutMs: 60_000 })
  }
  await workers.start()
  const keys = Array.from({ length: 3000 }, (_, at) => `k${at % 24}`)
  await sendJobs(client, 'rolling', jobsOf(keys, 700))
  for (const node of cluster.nodes) {
    await untilMoreEnded(8)
    await node.stop()
    await cluster.restart(node.id)
  }
  await untilMoreEnded(24)
  const started = workers.notes('start').map(({ key, number }) => `${key}/${number}`)
  // If the test fails, these events show whether a leader change was planned, or caused by a stalled node or disk.
  const events = cluster.nodes
    .flatMap((node) => node.events())
    .filter(({ event, level }) => level !== 'info' || /^(node|raft)\.|silent/.test(`${event}`))
  expect(started, JSON.stringify(events)).toEqual([...new Set(started)])
})
