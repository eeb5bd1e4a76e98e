// What a test cluster makes of delays, keys and expiry when they go wrong.
import { Producer, RecordStream } from '@quorate/client'
import { SimulatedCluster } from '@quorate/laboratory/simulator/cluster/cluster'
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { afterEach, expect, test, vi } from 'vitest'
import { notes, sceneOf } from './support/scene.ts'

afterEach(() => {
  vi.restoreAllMocks()
})

test('it finds a delayed record that is gone from the disks', async () => {
  const started = vi.spyOn(SimulatedCluster.prototype, 'start')
  const { cluster, producer } = await sceneOf()
  await producer.send(notes, 'a', { delay: '1h' })
  const { nodes } = started.mock.contexts[0] as SimulatedCluster
  nodes[0]!.disk.tree.lose(dataFolder)
  await expect(cluster.close()).rejects.toThrow('lost-write: delayed as notes/0/h')
})

test('it finds a record that comes although it was cancelled', async () => {
  const { cluster, client, producer } = await sceneOf()
  vi.spyOn(Producer.prototype, 'cancel').mockResolvedValue(true)
  await producer.cancel((await producer.send(notes, 'a', { delay: 50 })).id)
  await client.stream(notes).next()
  await expect(cluster.close()).rejects.toThrow('aborted-read')
})

test('it finds a duplicate of a record that is not there', async () => {
  const { cluster, producer } = await sceneOf()
  vi.spyOn(Producer.prototype, 'send').mockResolvedValue({
    partition: 0,
    offset: 0,
    duplicate: true,
  })
  await producer.send(notes, 'a', { idempotencyKey: 'a' })
  await expect(cluster.close()).rejects.toThrow('lost-write')
})

test('it finds a stream that passes over a record without a ttl', async () => {
  const { cluster, client, producer } = await sceneOf()
  for (const options of [{ ttl: 1000 }, {}, {}]) await producer.send(notes, 'a', options)
  const stream = client.stream(notes)
  const first = (await stream.next()).value!
  vi.spyOn(RecordStream.prototype, 'next').mockResolvedValue({ value: { ...first, offset: 2 } })
  await stream.next()
  await expect(cluster.close()).rejects.toThrow('poll-skip')
})

test('it waits for a record that is due within the hour, and names one that is due later', async () => {
  const { client, producer } = await sceneOf()
  const stream = client.stream(notes)
  await producer.send(notes, 'soon', { delay: '11m' })
  await producer.send(notes, 'late', { delay: '1d' })
  expect((await stream.next()).value?.value).toBe('soon')
  await expect(stream.next()).rejects.toThrow(/a delayed record is due in 14\d\d minutes/)
})
