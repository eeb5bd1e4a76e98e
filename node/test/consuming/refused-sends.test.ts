// What happens to sends that the cluster cannot take for a long time.
import { topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { sceneOf } from './support/scene.ts'

const results = topic('results', { codec: 'bytes' })

/** Returns a scene in which the topic `results` has a single replica, on a node that is down. */
async function sceneWithOutage() {
  const scene = await sceneOf(3)
  const { admin } = scene.client
  await admin.createTopic(results, { partitions: 1, replicas: 1 })
  const node = await scene.cluster.leader(results)
  await scene.send(1)
  await scene.cluster.crash(node)
  return { scene, node }
}

test('a message outlasts an outage of the topic that its handler sends to, in its first attempt', async () => {
  const { scene, node } = await sceneWithOutage()
  await scene.member('a', { retry: { attempts: 1 } }, ({ send }) =>
    send(results, new Uint8Array(1)),
  )
  await scene.cluster.advance('70s')
  await scene.cluster.restart(node)
  await scene.settled()
  expect([scene.starts.length, scene.errors]).toEqual([1, []])
  expect(await scene.client.admin.offsets(results, { at: 'latest' })).toMatchObject([{ offset: 1 }])
})

test('a producer warns once when the sends that wait for its buffer hold 128 MiB', async () => {
  const { scene } = await sceneWithOutage()
  const producer = scene.client.producer({ maxBufferedBytes: 2 ** 20, bufferTimeout: '1s' })
  const value = new Uint8Array(2 ** 19)
  const send = (count: number) => {
    for (let sent = 0; sent < count; sent += 1) producer.send(results, value).catch(() => {})
  }
  const warnings = () => scene.warnings.filter((text) => text.includes('QUORATE_OVERLOADED'))
  send(200)
  await scene.cluster.advance('2s')
  // Those sends have timed out, and no longer count.
  send(200)
  expect(warnings()).toEqual([])
  send(100)
  expect(warnings()).toEqual([
    expect.stringContaining('256 sends are waiting for buffer space and hold 128 MiB'),
  ])
})
