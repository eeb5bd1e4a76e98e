// Tests `withTombstones` in a test cluster, whose own checks must accept tombstones too.
import { type Topic, topic, withTombstones } from '@quorate/client'
import { expect, expectTypeOf, onTestFinished, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

interface User {
  readonly id: string
}

const schema = {
  '~standard': {
    version: 1 as const,
    types: undefined as { input: User; output: User } | undefined,
    vendor: 'test',
    validate: (value: unknown) =>
      typeof (value as User | null)?.id === 'string'
        ? { value: value as User }
        : { issues: [{ message: 'not a user' }] },
  },
}
const users = withTombstones(topic('users', { schema, key: ({ id }) => id }))
const copies = withTombstones(topic<User>('copies'))

async function started() {
  const cluster = await testCluster({ nodes: 1, seed: 1 })
  onTestFinished(() => cluster.close())
  const client = await cluster.connect()
  for (const each of [users, copies]) await client.admin.createTopic(each, { partitions: 1 })
  const read = async (source: Topic<never, unknown>): Promise<unknown[]> => {
    const found = []
    for await (const { key, value } of client.stream(source, { until: 'end' }))
      found.push([key, value])
    return found
  }
  return { cluster, client, producer: client.producer(), read }
}

test('a tombstone passes the schema and the key function in every way of sending and reading', async () => {
  expectTypeOf(users).toEqualTypeOf<Topic<User | null>>()
  const { cluster, client, producer, read } = await started()
  await client.consume(users, { group: 'copier', concurrency: 1 }, ({ key, value, send }) =>
    send(copies, value, { key: key! }),
  )
  await producer.send(users, { id: 'ada' })
  await producer.send(users, null, { key: 'ada' })
  await producer.transaction((send) => send(users, null, { key: 'bob' }))
  await producer.send(users, null, { key: 'cy', idempotencyKey: 'once' })
  await producer.send(users, null, { key: 'cy', idempotencyKey: 'once' })
  await producer.send(users, null, { timer: 'dee', delay: '1s' })
  await cluster.advance('3s')
  const tombstones = ['ada', 'bob', 'cy', 'dee'].map((key) => [key, null])
  expect(await read(users)).toEqual([['ada', { id: 'ada' }], ...tombstones])
  expect(await read(topic('copies', { codec: 'text' }))).toEqual([
    ['ada', '{"id":"ada"}'],
    ...tombstones,
  ])
  cluster.check()
})

test('a tombstone needs a key, other values are still validated, and null is otherwise JSON', async () => {
  const { producer, read } = await started()
  const keyless = 'a tombstone for users needs a key'
  await expect(producer.send(users, null)).rejects.toThrow(keyless)
  await expect(producer.transaction((send) => send(users, null))).rejects.toThrow(keyless)
  await expect(producer.send(users, {} as User)).rejects.toThrow('not a user')
  await producer.send(topic('users'), null)
  expect(await read(topic('users', { codec: 'text' }))).toEqual([[null, 'null']])
})
