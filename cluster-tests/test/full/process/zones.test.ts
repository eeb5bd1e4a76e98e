// Six real nodes in three zones lose a whole zone under load.
import { basename } from 'node:path'
import { quorate, RecordedLoad } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { plannedCluster } from '../../process/support.ts'

/** In the order of their ids, these nodes would put two replicas of each partition into one zone. */
const zones: Readonly<Record<string, string>> = {
  n1: 'a',
  n2: 'a',
  n3: 'b',
  n4: 'b',
  n5: 'c',
  n6: 'c',
}
const partitions = 4

// Guarantee 21.
test('six nodes in three zones lose a zone under load: every partition keeps taking writes, and nothing is lost', async () => {
  const environment = (data: string) => ({ QUORATE_ZONE: zones[basename(data).slice(0, 2)]! })
  const cluster = await plannedCluster({ nodes: 5, environment })
  await cluster.addNode('n6')
  const client = await cluster.connect()
  await client.admin.createTopic('orders', { partitions, replicas: 3 })
  const load = new RecordedLoad(client, { topic: 'orders', partitions, producers: 1, everyMs: 100 })
  load.start()
  await cluster.waitUntil('records flow', () => load.ackedSince(0) >= 5)
  expect(await cluster.command('status', '--check')).toMatch(/NODE +ZONE.*n6 +c /s)
  await cluster.command('can-stop', '--zone', 'a')

  await Promise.all(['n1', 'n2'].map((id) => cluster.node(id).kill('SIGKILL')))
  const lostMs = performance.now()
  await cluster.waitUntil('every partition takes writes', () => load.ackedSince(lostMs) >= 10)
  // The metadata log has survived too.
  await client.admin.createTopic('later', { partitions: 1 })
  expect((await client.admin.canStopZone('b')).canStop).toBe(false)
  await load.stop()
  expect(load.acked).toBe(load.sent)
  expect(await load.problems()).toEqual([])
  // The topic that was created during the outage has only two zones.
  const { stdout } = await quorate(['doctor', '--server', cluster.node('n3').address])
  expect(stdout).toMatch(/^! 1 shard would not survive the loss of a zone: later\/0 /m)
})
