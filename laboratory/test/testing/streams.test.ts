import { type RecordStream, topic, topics } from '@quorate/client'
import { testCluster } from 'quorate/testing'
import { describe, expect, test } from 'vitest'

const text = (name: string) => topic(name, { codec: 'text' })
const logs = topics('logs.*', { codec: 'text' })

async function all(stream: RecordStream<string>): Promise<string[]> {
  const read: string[] = []
  for await (const { topic, value } of stream) read.push(`${topic} ${value}`)
  return read
}

describe('a stream of a pattern', () => {
  test('gives the records of the topics that match, and says of which', async () => {
    await using cluster = await testCluster({ seed: 1, nodes: 1 })
    const client = await cluster.connect('client')
    expect(await all(client.stream(logs, { until: 'end' }))).toEqual([])
    for (const name of ['logs', 'logs.a', 'logs.b', 'logs.b.c']) {
      await client.admin.createTopic(name, { partitions: 1 })
      await client.producer().send(text(name), 'x')
    }
    const read = await all(client.stream(logs, { until: 'end' }))
    expect(read.sort()).toEqual(['logs.a x', 'logs.b x'])
    const deep = topics('logs.>', { codec: 'text' })
    expect(await all(client.stream(deep, { until: 'end' }))).toHaveLength(3)
    await expect(client.stream(topics('logs.b.*')).next()).rejects.toMatchObject({
      code: 'QUORATE_DECODE_FAILED',
      topic: 'logs.b.c',
    })
  })

  test('reads a topic that is made later, or made again, from its beginning', async () => {
    await using cluster = await testCluster({ seed: 2, nodes: 1 })
    const other = await cluster.connect('other')
    const make = async (name: string, value: string) => {
      await other.admin.createTopic(name, { partitions: 1 })
      await other.producer().send(text(name), value)
    }
    await make('logs.a', 'old')
    const stream = (await cluster.connect('client')).stream(logs, { from: 'latest' })
    await stream.ready()
    await make('logs.b', 'later')
    expect((await stream.next()).value).toMatchObject({ topic: 'logs.b', value: 'later' })
    await other.admin.deleteTopic('logs.a')
    await make('logs.a', 'again')
    expect((await stream.next()).value).toMatchObject({ topic: 'logs.a', value: 'again' })
    await cluster.crash('n1')
    await cluster.advance('35s')
    await cluster.restart('n1')
    await make('logs.c', 'after an outage')
    expect((await stream.next()).value).toMatchObject({ topic: 'logs.c', offset: 0 })
  })

  test('lets no full topic keep the others waiting', async () => {
    await using cluster = await testCluster({ seed: 3, nodes: 1 })
    const client = await cluster.connect('client')
    const producer = client.producer()
    for (const name of ['logs.a', 'logs.b']) {
      await client.admin.createTopic(name, { partitions: 1 })
      for (let count = 0; count < 8; count++) await producer.send(text(name), 'x'.repeat(10_000))
    }
    const stream = client.stream(logs, { until: 'end', maxBufferedBytes: 65_536 })
    await cluster.advance('200ms')
    const names = (await all(stream)).map((line) => line.slice(0, 6))
    expect(names.slice(0, 2).sort()).toEqual(['logs.a', 'logs.b'])
    expect(names).toHaveLength(16)
  })

  test('is refused wherever one topic is meant', async () => {
    await using cluster = await testCluster({ seed: 4, nodes: 1 })
    const client = await cluster.connect('client')
    await expect(client.producer().send(logs, 'x' as never)).rejects.toThrow('use topics()')
    await expect(client.admin.deleteTopic(logs)).rejects.toThrow('use topics()')
    expect(() => client.stream(logs, { partitions: [0] })).toThrow('logs.* is a pattern')
    for (const pattern of ['logs*', '>.a', 'a..*', '', '$dlq.*', 'a.**']) {
      expect(() => topics(pattern), pattern).toThrow('a pattern must be')
    }
  })
})

test('a stream with a key gives the records of that key in order, and decodes no others', async () => {
  await using cluster = await testCluster({ seed: 5, nodes: 1 })
  const client = await cluster.connect('client')
  const chat = topic<string>('chat')
  await client.admin.createTopic(chat, { partitions: 3 })
  const producer = client.producer()
  const { partition } = await producer.send(chat, 'one', { key: 'lobby' })
  for (const other of [{ key: 'lobby2' }, { key: 'hobby' }, {}]) {
    await producer.send(text('chat'), 'no JSON', { ...other, partition })
  }
  await producer.send(chat, 'two', { key: 'lobby' })
  const elsewhere = (partition + 1) % 3
  await producer.send(chat, 'aside', { key: 'lobby', partition: elsewhere })
  const lobby = { key: 'lobby', until: 'end' } as const
  expect(await all(client.stream(chat, lobby))).toEqual(['chat one', 'chat two'])
  expect(await all(client.stream(chat, { ...lobby, partitions: [elsewhere] }))).toEqual([
    'chat aside',
  ])
  expect(
    await all(client.stream(chat, { key: '', partitions: [partition], until: 'end' })),
  ).toEqual([])
  expect(() => client.stream(chat, { key: 7 as never })).toThrow('key is 7')
})
