import { type Client, type Producer, topic } from '@quorate/client'
import { type TestCluster, testCluster } from 'quorate/testing'
import { describe, expect, test } from 'vitest'

const orders = topic('orders', { codec: 'text' })

async function makeAgain(c: TestCluster): Promise<void> {
  const { admin } = await c.connect('other')
  await admin.deleteTopic(orders)
  await admin.createTopic(orders, { partitions: 1 })
}

/** Twenty sends, and the values of those that were acknowledged, in their order. */
async function sendAll(producer: Producer, prefix: string): Promise<readonly string[]> {
  const values = Array.from({ length: 20 }, (_unused, number) => `${prefix} ${number}`)
  const sent = await Promise.allSettled(values.map((value) => producer.send(orders, value)))
  return values.filter((_value, index) => sent[index]!.status === 'fulfilled')
}

async function readAll(client: Client): Promise<readonly string[]> {
  const read: string[] = []
  for await (const { value } of client.stream(orders, { until: 'end' })) read.push(value)
  return read
}

describe('a topic that another program deletes and makes again', () => {
  test.for([2, 9, 14])(
    'takes and gives all records of a client that knew the old one, seed %i',
    async (seed) => {
      await using c = await testCluster({ seed })
      const client = await c.connect('client')
      await client.admin.createTopic(orders, { partitions: 3 })
      const producer = client.producer()
      await producer.send(orders, 'to the old topic')
      await makeAgain(c)
      expect(await sendAll(producer, 'new')).toHaveLength(20)
      expect(await readAll(client)).toHaveLength(20)
    },
  )

  test.for([1, 2, 3])('gets no acknowledgement from the old leader, seed %i', async (seed) => {
    await using c = await testCluster({ seed })
    const client = await c.connect('client')
    await client.admin.createTopic(orders, { partitions: 1 })
    const producer = client.producer()
    await producer.send(orders, 'to the old topic')
    // The leader and the client hear nothing of what happens to the topic.
    await c.partition([await c.leader(orders), 'client'])
    const early = sendAll(producer, 'early')
    await makeAgain(c)
    const late = sendAll(producer, 'late')
    await c.heal()
    const acknowledged = [...(await early), ...(await late)]
    expect(acknowledged.length).toBeGreaterThanOrEqual(20)
    expect(await readAll(client)).toEqual(acknowledged)
  })
})
