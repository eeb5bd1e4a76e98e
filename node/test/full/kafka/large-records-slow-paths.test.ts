// Large records on paths that are much slower than the 1 MiB/s for which the first timeouts allow.

import { topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { RestoredScene } from '../../../../backup/test/restored-scene.ts'
import { consumed, jobs, streamed } from '../../kafka/both-sides.ts'
import { large, mib, shapesOf } from '../../kafka/large-records.ts'

const value = large('a', 2 * mib)
const shape = `a${value.length}`
/** At this rate, `value` needs 26 s. */
const slowBytesPerMs = 80
const copies = topic('copies', { codec: 'text' })

/** Runs a test whose topics have one replica, so that no slow path lies within a partition. */
function withTopics(nodes: number, body: (scene: RestoredScene) => Promise<void>): Promise<void> {
  return RestoredScene.run(nodes, async (scene) => {
    const settings = { partitions: 1, replicas: 1, maxMessageBytes: 4 * mib }
    for (const each of [jobs, copies]) await scene.client.admin.createTopic(each, settings)
    await body(scene)
  })
}

/** Moves the only partition of a topic to one node. */
async function moveTo(scene: RestoredScene, name: string, node: string): Promise<void> {
  const nats = scene.cluster.client('n1')
  nats.call('move', name, { partition: 0, replicas: [node] })
  await scene.until(async () => {
    const { leader, replicas } = (await scene.client.admin.describeTopic(name)).partitionStates[0]!
    return leader === node && replicas.length === 1
  })
}

/**
 * Slows the path between n1 and n2 so that `value` needs 13 s. A simulated path has one queue for all its links, unlike
 * a real one, so the nodes are told to bear with heartbeats that wait behind the record.
 */
async function slowPeers(scene: RestoredScene): Promise<void> {
  const { cluster } = scene
  for (const name of ['n1', 'n2']) {
    cluster.crash(name)
    cluster.start(name, { mesh: { controlSilentMs: 60_000, suspectAfterMs: 0 } })
    cluster.untilReady()
  }
  await scene.sleep(5000)
  cluster.network.slow('n1', 'n2', 2 * slowBytesPerMs)
}

/** Counts the records of a topic without reading them over the slow path. */
async function countOf({ client }: RestoredScene, name: string): Promise<number | undefined> {
  return (await client.admin.offsets(name, { at: 'latest' }))[0]?.offset
}

test('a large dead letter reaches its queue on another node', () =>
  withTopics(3, async (scene) => {
    const producer = scene.client.producer()
    await producer.send(jobs, 'b')
    await consumed(scene, true)
    await moveTo(scene, 'jobs', 'n1')
    await moveTo(scene, '$dlq.g', 'n2')
    await producer.send(jobs, value)
    await slowPeers(scene)
    await consumed(scene, true)
    await scene.sleep(240_000)
    expect(shapesOf(await streamed(scene, '$dlq.g'))).toEqual(['b1', shape])
  }))

test('a large record is forwarded to another node within the timeout of the call', () =>
  withTopics(3, async (scene) => {
    const { admin } = scene.client
    await consumed(scene)
    await moveTo(scene, 'jobs', 'n1')
    await moveTo(scene, 'copies', 'n2')
    await scene.client.producer().send(jobs, value)
    await slowPeers(scene)
    expect(await admin.forwardGroup('g', { to: 'copies', timeout: '5m' })).toEqual({ count: 1 })
    expect(shapesOf(await streamed(scene, 'copies'))).toEqual([shape])
  }))

test.each<[string, (scene: RestoredScene) => Promise<unknown>]>([
  ['a send', ({ client }) => client.producer({ deliveryTimeout: '5m' }).send(jobs, value)],
  [
    'a delayed send',
    ({ client }) => client.producer({ deliveryTimeout: '5m' }).send(jobs, value, { delay: '1s' }),
  ],
  [
    'a transaction',
    ({ client }) => client.producer().transaction((send) => send(jobs, value), { timeout: '5m' }),
  ],
])('%s with a large record succeeds within a long timeout', (_name, send) =>
  withTopics(1, async (scene) => {
    scene.cluster.network.slow('c1', 'n1', slowBytesPerMs)
    await send(scene)
    await scene.sleep(2000)
    expect(await countOf(scene, 'jobs')).toBe(1)
  }),
)

test('a large record that a handler sends is committed in the first attempt', () =>
  withTopics(3, async (scene) => {
    await moveTo(scene, 'jobs', 'n1')
    await moveTo(scene, 'copies', 'n2')
    await scene.client.producer().send(jobs, 'b')
    scene.cluster.network.slow('c1', 'n2', slowBytesPerMs)
    const attempts: number[] = []
    await scene.client.consume(jobs, { group: 'g' }, ({ attempt, send }) => {
      attempts.push(attempt)
      send(copies, value)
    })
    await scene.sleep(400_000)
    expect(attempts).toEqual([1])
    expect(await countOf(scene, 'copies')).toBe(1)
  }))
