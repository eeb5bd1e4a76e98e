import { DatabaseSync } from 'node:sqlite'
import { memoryStore, runOnce, type Store, sqliteStore, topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

const call = { operation: 'charge', caller: null, input: 1 }
const orders = topic<number>('orders')
const never = () => new Promise<never>(() => {})

test.each<[string, () => Store<unknown>]>([
  ['memoryStore', memoryStore],
  ['sqliteStore', () => sqliteStore(new DatabaseSync(':memory:'))],
])(
  'runOnce with %s waits in virtual time, and a crash in a handler frees its key',
  async (_name, open) => {
    await using cluster = await testCluster({ nodes: 1, seed: 1 })
    const client = await cluster.connect()
    await client.admin.createTopic('orders', { partitions: 1 })
    await client.producer().send(orders, 1)
    const store = open()
    const heard: unknown[] = []
    cluster.process('first', async ({ connect }) => {
      await (await connect()).consume(orders, { group: 'billing' }, () =>
        runOnce(store, call, never).finally(() => heard.push('the dead')),
      )
      await never()
    })
    await cluster.advance('2s')
    cluster.process('second', async () => {
      for (const result of ['early', 'paid', 'again']) {
        heard.push(await runOnce(store, call, () => result).catch((error) => error.code))
      }
    })
    await cluster.advance('11s')
    expect(heard).toEqual(['QUORATE_IN_PROGRESS'])
    await cluster.crash('first')
    await cluster.advance(100)
    expect(heard).toEqual(['QUORATE_IN_PROGRESS', 'paid', 'paid'])
  },
)
