// Adds partitions with CreatePartitions and with `alter`, and checks what Kafka groups and older clients see afterwards.
// ../full/node/growth.test.ts covers the client library.
import { expect, test } from 'vitest'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { OlderClients } from '../../src/handlers/common/older-clients.ts'
import type { TopicMetadata } from '../../src/metadata/state.ts'
import { MixedRig } from './mixed-rig.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'

test('CreatePartitions adds partitions that have leaders, and names the cause of each refusal', () => {
  const rig = new MixedRig()
  const kafka = new TopicsClient(rig.cluster)
  for (const count of [-1, 1, 2, 1025])
    expect(errorIn(kafka.grow('orders', count))).toBe('INVALID_PARTITIONS')
  expect(errorIn(kafka.grow('orders', 3, { brokerIds: [1] }))).toBe('INVALID_REPLICA_ASSIGNMENT')
  expect(errorIn(kafka.grow('absent', 3))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  kafka.create('fresh')
  expect(errorIn(kafka.grow('fresh', 5, { validateOnly: true }))).toBe('NONE')
  expect(errorIn(kafka.grow('fresh', 3))).toBe('NONE')
  expect(kafka.topic('fresh').partitions.map(({ leaderId }) => leaderId)).toEqual([1, 1, 1])

  expect(rig.call('join', 'ordered', { topic: 'fresh' }).error).toBeUndefined()
  const refused = kafka.grow('fresh', 4)
  expect(errorIn(refused)).toBe('POLICY_VIOLATION')
  expect(refused.errorMessage).toMatch(/in order.*quorate topic alter fresh --partitions 4$/)
})

// Guarantee 87.
test('a Kafka group starts at offset 0 in a partition that is added after its first commit', () => {
  const rig = new MixedRig()
  const offsetsOf = (groupId: string): number[] => {
    const topics = [{ name: 'orders', partitionIndexes: [0, 1, 2] }]
    const [found] = rig.kafka().request('OffsetFetch', { groupId, topics }, 7).topics
    return found!.partitions.map(({ committedOffset }) => committedOffset)
  }
  rig.commit('before', [10])
  expect(
    rig.native().call('alter', 'orders', { partitions: 3, force: true }).partitionCounts,
  ).toEqual([2, 3])
  rig.send(2, 4)
  rig.commit('after', [10])
  expect(offsetsOf('before')).toEqual([10, -1, 0])
  expect(offsetsOf('after')).toEqual([10, -1, -1])
  expect(rig.describe('before').partitions[2]).toMatchObject({ offset: 0, lag: 4 })
  rig.commit('before', [10, 10, 3])
  expect(offsetsOf('before')).toEqual([10, 10, 3])
  expect(rig.describe('before').lag).toBe(1)
})

// Guarantee 89.
test('a connected client of an earlier release blocks adding partitions, and is refused once they are added', () => {
  const { cluster, topicId } = new MixedRig()
  const [older, admin] = [cluster.client('n1'), cluster.client('n1')]
  const name = 'quiet'
  const quietId = admin.call('create', name, { partitions: 1 }).topicId
  older.call('route', name)
  expect(admin.call('alter', name, { partitions: 2, retentionMs: 60_000 }).error).toMatchObject({
    code: 'QUORATE_TOPIC_IN_USE',
    message: expect.stringContaining('an earlier release use quiet over 1 connection'),
  })
  expect(admin.call('describe', name).retentionMs).not.toBe(60_000)
  older.hangUp()
  cluster.pass(100)
  expect(admin.call('alter', name, { partitions: 2 }).partitions).toBe(2)

  const code = 'QUORATE_UNSUPPORTED'
  expect(admin.call('route', name).error.code).toBe(code)
  expect(admin.fetch(quietId, 0, 0).error).toBe(code)
  expect(admin.write({ topicId: quietId, partition: 0, values: ['a'] })[0]!.error).toBe(code)
  expect(
    admin.call('offsets', name, { partition: 0, at: 'latest', topicId: quietId }).error.code,
  ).toBe(code)
  expect(admin.produce(name, 'plain', { 'q-partition': '1' })).toMatchObject({
    partition: 1,
    offset: 0,
  })
  expect(admin.call('offsets', name, { partition: 1, at: 'latest' }).offset).toBe(1)
  expect(admin.fetch(topicId, 0, 0).error).toBeUndefined()
})

test('the standard NATS clients of a fabric do not count as clients of an earlier release', () => {
  const [clients, topic] = [new OlderClients(), { id: 7 } as TopicMetadata]
  clients.admit(Object.assign(new ConnectedCaller('nats', 0), { isShared: true }), topic)
  expect(clients.countUsing(topic.id)).toBe(0)
  clients.admit(new ConnectedCaller('nats', 1), topic)
  expect(clients.countUsing(topic.id)).toBe(1)
})
