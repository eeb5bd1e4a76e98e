// A clean-up job deletes or moves files under running nodes.
import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { topic } from '@quorate/client'
import { PlannedCluster, quorate } from 'quorate/laboratory'
import { expect, test } from 'vitest'

const orders = topic<string>('orders')

test('deleted WAL files lose nothing, and a missing data directory fails the checks until it is back', async () => {
  await using cluster = await PlannedCluster.start()
  const check = () =>
    quorate(['cluster', 'status', '--check', '--server', cluster.servers.join(',')])
  const checked = async () => (await check()).exitCode
  const client = await cluster.connect()
  await client.admin.createTopic(orders, { partitions: 1 })
  const producer = client.producer()
  await producer.send(orders, 'before')
  for (const { data } of cluster.nodes) rmSync(join(data, 'wal'), { recursive: true })
  await producer.send(orders, 'after')
  await Promise.all(cluster.nodes.map((node) => node.stop()))
  for (const node of cluster.nodes) node.start()
  await expect.poll(checked, { timeout: 60_000 }).toBe(0)
  expect(await producer.send(orders, 'third')).toMatchObject({ offset: 2 })

  const [node] = cluster.nodes
  renameSync(node!.data, `${node!.data}.moved`)
  await expect.poll(() => node!.ready()).toBe(false)
  const { exitCode, stdout } = await check()
  expect(stdout).toContain('was deleted, moved or replaced while the node was running')
  expect(stdout).toMatch(/Run `quorate backup create` now.* Never stop all nodes/)
  expect(exitCode).toBe(1)
  renameSync(`${node!.data}.moved`, node!.data)
  await expect.poll(checked, { timeout: 60_000 }).toBe(0)
})
