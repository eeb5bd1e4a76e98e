// A transaction with a large record must first read its topic's size limit. An outage affects it like any other.

import { memoryStore, topic } from '@quorate/client'
import { describe, expect, test } from 'vitest'
import { type Scene, sceneOf } from '../../consuming/support/scene.ts'
import { large, mib } from '../../kafka/large-records.ts'

const copies = topic('copies', { codec: 'text' })

async function withCopies(): Promise<Scene> {
  const scene = await sceneOf()
  await scene.client.admin.createTopic(copies, { partitions: 1, maxMessageBytes: 2 * mib })
  return scene
}

async function countOf({ client }: Scene): Promise<number | undefined> {
  return (await client.admin.offsets(copies, { at: 'latest' }))[0]?.offset
}

describe.each([
  ['small', 'a'],
  ['large', large('a')],
])('while the cluster is unreachable, a %s record', (_name, value) => {
  test('waits for as long as the timeout of its transaction allows', async () => {
    const scene = await withCopies()
    const { cluster } = scene
    const producer = (await cluster.connect('app')).producer()
    const commit = (timeout: '2s' | '1m') =>
      producer.transaction((send) => send(copies, value), { timeout })
    await cluster.partition('app')
    const failedMs = await scene.timeOf(() =>
      expect(commit('2s')).rejects.toMatchObject({ code: 'QUORATE_TRANSACTION_ABORTED' }),
    )
    expect(failedMs).toBeLessThan(2100)
    await Promise.all([commit('1m'), cluster.advance('20s').then(() => cluster.heal())])
    expect(await countOf(scene)).toBe(1)
  })

  test('costs the handler that has sent it no attempt', async () => {
    const scene = await withCopies()
    const { cluster } = scene
    await scene.member('app', { timeout: '1s' }, async ({ attempt, send }) => {
      if (attempt === 1) await cluster.sleep(500)
      send(copies, value)
    })
    await scene.send(1)
    await scene.started(1)
    await cluster.partition('app')
    await cluster.advance('2s')
    await cluster.heal()
    await scene.settled()
    expect([scene.starts.length, scene.errors, await countOf(scene)]).toEqual([1, [], 1])
  })
})

test('a store does not save a record that is too large for its topic', async () => {
  const scene = await withCopies()
  const { client } = scene
  const options = { group: 'g', store: memoryStore(), retry: { backoff: 0 } }
  const errors: unknown[] = []
  const onError = (error: unknown): void => void errors.push(error)
  await client.consume(topic('jobs'), { ...options, onError }, ({ attempt, send }) =>
    send(copies, attempt === 1 ? large('a', 2 * mib) : 'b'),
  )
  await scene.send(1)
  await scene.settled()
  expect(errors).toMatchObject([{ code: 'QUORATE_RECORD_TOO_LARGE' }])
  expect(await countOf(scene)).toBe(1)
})
