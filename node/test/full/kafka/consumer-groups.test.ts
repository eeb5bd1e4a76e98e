// The consumer protocol of KIP-848 on simulated nodes: its requests, its subscriptions, failovers, and the tools.

import { descriptionText } from '@quorate/cli/group/describe'
import { doctorText } from '@quorate/cli/group/doctor'
import { describe, expect, test } from 'vitest'
import { kafkaErrors } from '../../../src/api/kafka-errors.ts'
import { kafkaLevel } from '../../../src/limits/level.ts'
import { assignedPartitions } from '../../../src/partition/kafka/consumer-protocol.ts'
import { RightsRig } from '../../access/rights-rig.ts'
import { MixedRig } from '../../kafka/mixed-rig.ts'
import { errorIn, TopicsClient } from '../../kafka/topics-rig.ts'
import { Brokers, TestProducer } from '../../kafka/transactions-rig.ts'
import { settle, WireConsumer } from '../../kafka/wire-consumer.ts'
import { checkedCluster } from '../../node/per-test.ts'

type Settings = ConstructorParameters<typeof WireConsumer>[2]

const connect = (rig: MixedRig) => new TopicsClient(rig.cluster, rig.coordinator())
const consumer = (rig: MixedRig, id: string, settings?: Settings) =>
  new WireConsumer(connect(rig), id, settings)
const described = (client: TopicsClient) =>
  client.request('ConsumerGroupDescribe', { groupIds: ['g'] }).groups[0]!
const byPattern = (subscribedTopicRegex: string) => ({
  subscribedTopicNames: [],
  subscribedTopicRegex,
})

test("members share a topic, commit, and appear in Kafka's tools and in ours", () => {
  const rig = new MixedRig()
  const [a, b] = [consumer(rig, 'a', { rackId: 'east' }), consumer(rig, 'b')]
  expect(settle(a, b)).toEqual([['orders/0'], ['orders/1']])
  expect(rig.commit('g', [4], a.membership)).toBe(0)
  expect(rig.commit('g', [5])).toBe(kafkaErrors.UNKNOWN_MEMBER_ID)
  const { client } = a
  const assignment = { topicPartitions: [{ topicName: 'orders', partitions: [0] }] }
  expect(described(client)).toMatchObject({
    groupState: 'Stable',
    assignorName: 'uniform',
    members: [
      {
        memberId: 'a',
        rackId: 'east',
        subscribedTopicNames: ['orders'],
        assignment,
        targetAssignment: assignment,
        memberType: 1,
      },
      { memberId: 'b' },
    ],
  })
  const [classic] = client.request('DescribeGroups', { groups: ['g'] }).groups
  expect(
    classic!.members.map(({ memberAssignment }) =>
      assignedPartitions(memberAssignment).get('orders'),
    ),
  ).toEqual([[0], [1]])
  const listed = (type: string) => client.request('ListGroups', { typesFilter: [type] }).groups
  expect(listed('classic')).toEqual([])
  expect(listed('Consumer')).toEqual([
    { groupId: 'g', protocolType: 'consumer', groupState: 'Stable', groupType: 'consumer' },
  ])
  expect(rig.describe('g')).toMatchObject({
    lag: 6,
    members: 2,
    partitions: [{ member: 'a' }, { member: 'b' }],
  })

  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0 }] }]
  expect(errorIn(client.request('OffsetDelete', { groupId: 'g', topics }))).toBe(
    'GROUP_SUBSCRIBED_TO_TOPIC',
  )
  expect(rig.call('group-delete', 'g').error.code).toBe('QUORATE_GROUP_IN_USE')
  for (const member of [a, b]) expect(member.beat({ memberEpoch: -1 })).toBe('NONE')
  expect(described(client)).toMatchObject({ groupState: 'Empty', members: [] })
  expect(rig.call('group-delete', 'g')).toEqual({ group: 'g' })
  expect(errorIn(described(client))).toBe('GROUP_ID_NOT_FOUND')
})

test('version 0 gives a member its id, and OffsetFetch checks the member that it names', () => {
  const rig = new MixedRig()
  const member = consumer(rig, '')
  expect(member.beat({}, 0)).toBe('NONE')
  const { memberId, memberEpoch } = member
  expect(memberId).toMatch(/^consumer-[0-9a-f-]{36}$/)
  const fetch = (sender: object) =>
    errorIn(member.client.request('OffsetFetch', { groups: [{ groupId: 'g', ...sender }] }))
  expect(
    [
      {},
      { memberId, memberEpoch },
      { memberId, memberEpoch: memberEpoch + 1 },
      { memberId: 'x', memberEpoch },
    ].map(fetch),
  ).toEqual(['NONE', 'NONE', 'STALE_MEMBER_EPOCH', 'UNKNOWN_MEMBER_ID'])
})

test('a transaction commits the offsets of a member only for partitions that it still holds', () => {
  const rig = new MixedRig()
  const brokers = new Brokers(rig.cluster, 'orders')
  const [b, a] = ['b', 'a'].map((id) => consumer(rig, id, { serverAssignor: 'range' }))
  settle(b!)
  const before = b!.membership
  expect(settle(a!, b!)).toEqual([['orders/0'], ['orders/1']])
  const producer = TestProducer.started(brokers)
  expect(producer.addOffsets()).toBe('NONE')
  expect(producer.offset(3, producer.control, before)).toBe('ILLEGAL_GENERATION')
  expect(producer.offset(7, producer.control, a!.membership)).toBe('NONE')
  expect([brokers.committed(), producer.end('commit'), brokers.committed()]).toEqual([
    'UNSTABLE_OFFSET_COMMIT',
    'NONE',
    7,
  ])
})

describe('a subscription', () => {
  test.each([
    ['by name', { subscribedTopicNames: ['late'] }],
    ['by pattern', byPattern('l.t+e')],
  ])('%s follows a topic that is created, grown, deleted and created again', (_, settings) => {
    const rig = new MixedRig()
    const members = [consumer(rig, 'a', settings), consumer(rig, 'b', settings)]
    const admin = connect(rig)
    expect(settle(...members)).toEqual([[], []])
    admin.create('later')
    admin.create('late', {}, { numPartitions: 2 })
    // The first member to learn of the topic must not get all of it.
    members[0]!.beat()
    expect(members[0]!.partitions()).toEqual([])
    expect(settle(...members)).toEqual([['late/0'], ['late/1']])
    admin.grow('late', 4)
    expect(settle(...members).map(({ length }) => length)).toEqual([2, 2])
    admin.remove('late')
    expect(settle(...members)).toEqual([[], []])
    admin.create('late')
    expect(settle(...members).flat()).toEqual(['late/0'])
  })

  test('keeps its names when its pattern changes, and the reverse', () => {
    const rig = new MixedRig()
    const member = consumer(rig, 'a')
    member.client.create('other')
    const after = (fields: Settings) => member.beat(fields) && settle(member)[0]
    expect(after({})).toEqual(['orders/0', 'orders/1'])
    expect(after({ subscribedTopicRegex: 'oth.*' })).toEqual(['orders/0', 'orders/1', 'other/0'])
    expect(after({ subscribedTopicNames: [] })).toEqual(['other/0'])
    expect(member.beat({ subscribedTopicRegex: 'a(?=b)' })).toBe('INVALID_REGULAR_EXPRESSION')
    expect(member.errorMessage).toContain('(?=')
    expect(after({})).toEqual(['other/0'])
    expect(after({ subscribedTopicRegex: '' })).toEqual([])
  })

  test("matches only the topics that the member's user may consume, and no internal topic by accident", () => {
    const rig = new RightsRig(1, { kafka: true }).lock()
    for (const topic of ['orders', 'secret']) rig.create(topic, { partitions: 1 })
    rig.join('billing', 'orders')
    rig.bury('billing', 'orders')
    const logIn = (...rights: string[]) => {
      const [client, user] = [new TopicsClient(rig.cluster), rig.addUser(rights)]
      client.logIn(user, user)
      client.findCoordinator({ key: 'g' }, 0)
      return { client, user }
    }
    const admin = (groupId: string, pattern: string) =>
      new WireConsumer(logIn('admin').client, 'admin', { groupId, ...byPattern(pattern) })
    expect(settle(admin('all', '.*'), admin('dead', '__dlq\\..*'))).toEqual([
      ['orders/0', 'secret/0'],
      ['__dlq.billing/0'],
    ])

    const { client, user } = logIn('group g', 'consume orders', 'produce secret')
    const limited = new WireConsumer(client, 'limited', byPattern('.*'))
    expect(settle(limited)).toEqual([['orders/0']])
    expect(limited.beat({ subscribedTopicNames: ['secret'] })).toBe('TOPIC_AUTHORIZATION_FAILED')
    rig.owner.call('user-set', { name: user, grant: [{ right: 'consume', on: 'secret' }] })
    expect(settle(limited)).toEqual([['orders/0', 'secret/0']])

    const { client: outsider } = logIn('group g', 'consume orders')
    const shown = [described(outsider), outsider.request('DescribeGroups', { groups: ['g'] })]
    const text = JSON.stringify(shown, (_, value) =>
      value instanceof Uint8Array ? Buffer.from(value).toString() : value,
    )
    expect(text).toMatch(/orders.*orders/)
    expect(text).not.toContain('secret')
    expect(rig.cluster.defects).toEqual([])
  })
})

test.each(['crash', 'stop'] as const)(
  'a %s of the coordinator changes no epoch, and a revocation goes on',
  (how) => {
    const rig = new MixedRig(3)
    const [a, b] = [consumer(rig, 'a', byPattern('ord.*')), consumer(rig, 'b')]
    const failOver = () => {
      const node = rig.coordinator()
      rig.cluster[how](node)
      rig.cluster.pass(2000)
      for (const member of [a, b]) member.client = connect(rig)
      rig.cluster.start(node)
      rig.cluster.untilReady()
    }
    settle(a)
    expect([b.beat(), a.beat(), a.partitions(), b.partitions()]).toEqual([
      'NONE',
      'NONE',
      ['orders/0'],
      [],
    ])
    failOver()
    expect(settle(b)).toEqual([[]])
    expect(settle(a, b)).toEqual([['orders/0'], ['orders/1']])
    const before = described(a.client)
    failOver()
    settle(a, b)
    const { members, ...group } = described(a.client)
    expect(before).toEqual({ ...group, members: expect.arrayContaining([...members]) })
  },
)

test('members of the second protocol wait, and `group describe` and `doctor` say so', () => {
  const rig = new MixedRig()
  const old = rig.join('g')
  rig.commit('g', [10, 10], old)
  const member = consumer(rig, 'new')
  expect(settle(member)).toEqual([[]])
  expect(descriptionText(rig.describe('g'), 0)).toContain(
    'waiting for the members with group.protocol=classic to leave',
  )
  expect(rig.diagnose('g')).toMatchObject({
    verdict: 'healthy',
    cause: expect.stringContaining('1 member with group.protocol=consumer waits'),
  })
  expect(doctorText([rig.diagnose('g')], false)).toContain('healthy, 1 member waiting')
  expect(errorIn(described(member.client))).toBe('GROUP_ID_NOT_FOUND')
  expect(
    member.client.request('DescribeGroups', { groups: ['g'] }).groups[0]!.members,
  ).toHaveLength(2)
  rig.leave(old)
  expect(settle(member)).toEqual([['orders/0', 'orders/1']])
  expect(rig.diagnose('g').cause).not.toContain('waits')

  const { memberId } = rig.join('g')
  expect(described(member.client).members).toMatchObject([
    { memberType: 1 },
    { memberId, memberType: 0 },
  ])
  expect(rig.diagnose('g').cause).toContain('1 member with group.protocol=classic waits')
})

test('the name of a native group is refused with the reason', () => {
  const rig = new RightsRig(1, { kafka: true })
  rig.create('orders')
  rig.join('g', 'orders')
  const member = new WireConsumer(new TopicsClient(rig.cluster), 'a')
  member.client.findCoordinator({ key: 'g' }, 0)
  expect([member.beat(), member.errorMessage]).toEqual([
    'GROUP_ID_NOT_FOUND',
    expect.stringContaining('native group'),
  ])
})

test('the protocol is refused by name below its feature level', () => {
  const cluster = checkedCluster('level', 1, {
    kafka: true,
    level: kafkaLevel,
    levelMax: kafkaLevel,
  })
  const member = new WireConsumer(new TopicsClient(cluster), 'a')
  member.client.findCoordinator({ key: 'g' }, 0)
  expect([member.beat(), member.errorMessage]).toEqual([
    'UNSUPPORTED_VERSION',
    expect.stringContaining('needs feature level 8'),
  ])
  expect(member.beat({ memberEpoch: 1 })).toBe('UNKNOWN_MEMBER_ID')
  expect(member.client.request('ListGroups', {}).groups).toEqual([])
})
