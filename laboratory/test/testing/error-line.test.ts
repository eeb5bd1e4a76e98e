import { TerminalError, topic } from '@quorate/client'
import { testCluster } from 'quorate/testing'
import { expect, test } from 'vitest'

test('errorLine selects the dead letters with exactly that first line, and error those that contain it', async () => {
  await using cluster = await testCluster({ seed: 1, nodes: 1 })
  const client = await cluster.connect('client')
  const { admin } = client
  const orders = topic<number>('orders')
  await admin.createTopic(orders, { partitions: 1 })
  for (const customer of [1, 12, 123, 1]) await client.producer().send(orders, customer)
  const consumer = await client.consume(orders, { group: 'g', onError: () => {} }, ({ value }) => {
    throw new TerminalError(`no such customer ${value}`)
  })
  await cluster.advance('1s')
  await consumer.close()
  const line = 'TerminalError: no such customer 1'
  const values = async (filter: object) =>
    (await admin.listDeadLetters('g', filter)).map(({ value }) => value).sort()
  expect(await values({ error: line })).toEqual(['1', '1', '12', '123'])
  expect(await values({ errorLine: line })).toEqual(['1', '1'])
  expect(await values({ errorLine: 'TerminalError: no such customer *' })).toHaveLength(4)
  expect(await admin.deleteDeadLetters('g', { errorLine: '' })).toEqual({ count: 0 })
  expect(await admin.replayDeadLetters('g', { errorLine: line })).toEqual({ count: 2 })
  expect(await values({})).toEqual(['12', '123'])
})
