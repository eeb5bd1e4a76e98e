// Kafka groups as quorate's own operations see them: their lag, their members, resets, removal and `doctor`.

import { descriptionText } from '@quorate/cli/group/describe'
import { doctorText } from '@quorate/cli/group/doctor'
import { describe, expect, test } from 'vitest'
import { kafkaErrors } from '../../../src/api/kafka-errors.ts'
import { RightsRig, refused } from '../../access/rights-rig.ts'
import { MixedRig } from '../../kafka/mixed-rig.ts'
import { KafkaTestClient } from '../../kafka/support.ts'
import { changeLimits } from '../../node/per-test.ts'

describe('the cursors of a Kafka group', () => {
  test('follow commits in both directions, stay inside the log, and exist only where the group has committed', () => {
    const rig = new MixedRig()
    rig.commit('g', [4])
    expect(rig.describe('g')).toMatchObject({ protocol: 'kafka', lag: 6, members: 0 })
    expect(rig.cursors('g')).toEqual([4, undefined])
    const stateOf = (partition: number, offset: number) =>
      rig.native().call('trace', 'orders', { partition, offset }).groups[0].state
    expect([stateOf(0, 3), stateOf(0, 4), stateOf(1, 0)]).toEqual(['settled', 'ready', 'ready'])
    expect(rig.cluster.node('n1').broker!.metrics.render()).toContain(
      'quorate_group_lag_records{group="g",topic="orders",partition="0"} 6',
    )

    rig.commit('g', [1, 2 ** 53 - 1])
    expect(rig.cursors('g')).toEqual([1, 10])
    const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0 }] }]
    rig.kafka().request('OffsetDelete', { groupId: 'g', topics })
    expect(rig.cursors('g')).toEqual([undefined, 10])
    expect(rig.committed('g')).toEqual([-1, 2 ** 53 - 1])

    rig.call('group-delete', 'g')
    expect(rig.cluster.node('n1').broker!.metrics.render()).not.toContain('group="g"')
  })

  test('catch up with the commits after a crash of the coordinator or of a partition leader', () => {
    const rig = new MixedRig(3, { replicas: 1 })
    const { cluster } = rig
    const member = rig.join('g')
    const first = rig.coordinator()
    rig.commit('g', [3, 5], member)
    cluster.crash(first)
    cluster.pass(2000)
    cluster.start(first)
    cluster.untilReady()
    expect(rig.describe('g')).toMatchObject({ lag: 12, members: 1 })

    const { partitions } = rig.native().call('route', 'orders')
    const { leader } = partitions.find(
      (each: { leader: string }) => each.leader !== first && each.leader !== rig.coordinator(),
    )
    cluster.crash(leader)
    cluster.pass(2000)
    expect(rig.commit('g', [7, 8], member)).toBe(0)
    expect(rig.describe('g').lag).toBeUndefined()
    cluster.start(leader)
    cluster.untilReady()
    expect(rig.cursors('g')).toEqual([7, 8])
  })

  test('hold retention back until the group commits', () => {
    const rig = new MixedRig(1, { segmentBytes: 16_384, retentionMs: 10_000 })
    const earliest = () => {
      rig.cluster.pass(25_000)
      return [0, 1].map(
        (partition) =>
          rig.native().call('offsets', 'orders', { partition, at: 'earliest' }).offset > 0,
      )
    }
    rig.commit('g', [2])
    rig.describe('g')
    for (const partition of [0, 1]) rig.send(partition, 6, 'x'.repeat(16_384))
    expect(earliest()).toEqual([false, true])
    expect(rig.diagnose('g').also).toMatchObject([{ verdict: 'retention-held', remediable: false }])
    rig.commit('g', [16, 0])
    expect(earliest()).toEqual([true, true])
    expect(rig.cursors('g')[1]).toBeGreaterThan(10)
  })
})

test.each(['g', `a.b c/%41'"é*>`, '$x\n', 'x'.repeat(255)])(
  'a group can be described, and reset and removed once it is empty (name %#)',
  (name) => {
    const rig = new MixedRig()
    const member = rig.join(name)
    rig.commit(name, [4, 6], member)
    const { partitions, connected } = rig.describe(name)
    expect(partitions.map((each) => each.member)).toEqual([undefined, member.memberId])
    expect(rig.call('group-members', name).members).toEqual(connected)
    expect(connected).toMatchObject([{ member: member.memberId }])
    const reset = (body: object) => rig.call('group-reset', name, body, 'orders')
    expect(reset({ to: 'latest' }).error.code).toBe('QUORATE_GROUP_IN_USE')
    expect(rig.call('group-delete', name).error.code).toBe('QUORATE_GROUP_IN_USE')

    rig.leave(member)
    expect(reset({ to: 'latest', dryRun: true }).partitions).toMatchObject([
      { skipped: 6 },
      { skipped: 4 },
    ])
    reset({ to: { offsets: [{ partition: 1, offset: 2 }] } })
    expect(rig.call('group-describe', name).topics[0].lag).toBe(14)
    expect(rig.committed(name)).toEqual([4, 2])
    expect(rig.call('group-delete', name)).toEqual({ group: name })
    rig.cluster.pass(2000)
    expect([rig.names(), rig.committed(name)]).toEqual([[], [-1, -1]])
  },
)

test('records in a partition without a commit are reported, but neither as lag nor as a problem', () => {
  const rig = new MixedRig()
  const refusal = () => rig.call('group-describe', 'g').error.message
  expect(refusal()).not.toContain('Kafka')
  const member = rig.join('g', new Uint8Array())
  expect(refusal()).toContain('once it has been assigned partitions')
  expect(rig.diagnose('$kafka').cause).toBe('the coordinator of Kafka groups is n1')

  rig.commit('g', [10], member)
  rig.cluster.pass(100_000)
  expect(descriptionText(rig.describe('g'), 0)).toContain(
    '10 records in 1 partition without a commit',
  )
  const metrics = rig.cluster.node('n1').broker!.metrics.render()
  expect(metrics.match(/^quorate_group_lag_records.*/gm)).toEqual([
    expect.stringContaining('partition="0"'),
  ])
  const diagnosis = rig.diagnose('g')
  expect(diagnosis.cause).toContain('leaves out 10 records')
  expect(doctorText([diagnosis], false)).toBe(
    'g at orders: healthy, 10 records in partitions without a commit\n',
  )
  expect(doctorText([diagnosis], true)).not.toMatch(/FAILURE|HANDLER|P99/)

  rig.commit('g', [10, 10], member)
  expect(descriptionText(rig.describe('g'), 0) + rig.diagnose('g').cause).not.toContain(
    'without a commit',
  )
})

test('a dry run of a reset works on a running group, and has no figures where it has not committed', () => {
  const rig = new MixedRig(3)
  rig.commit('g', [4], rig.join('g'))
  expect(
    rig.call('group-reset', 'g', { to: 'earliest', dryRun: true }, 'orders').partitions,
  ).toEqual([
    { partition: 0, from: 4, to: 0, repeated: 4, skipped: 0 },
    { partition: 1, to: 0 },
  ])
  expect(rig.committed('g')).toEqual([4, -1])
})

test('a group is either native or Kafka, and a Kafka group refuses the operations of native groups', () => {
  const rig = new MixedRig()
  rig.commit('g', [4], rig.join('g', Buffer.alloc(9, 255)))
  const selection = { partition: 0, call: 'c' }
  for (const name of ['g', 'a.b']) {
    const replies = [
      rig.call('join', name, { topic: 'orders', rate: '1/s' }),
      rig.call('join', name, { topic: 'other.*' }),
      rig.call('receive', name, {}, 'orders'),
      rig.call('group-pause', name),
      rig.call('dlq-list', name),
      rig.call('group-park', name, selection, 'orders'),
      rig.call('group-forward', name, { ...selection, to: 'late' }, 'orders'),
      rig.call('group-reset', 'g', { orderBy: 'key' }, 'orders'),
    ]
    for (const { error } of replies) expect(error.message).toContain('a Kafka group')
  }
  expect(rig.describe('g')).toMatchObject({ lag: 6, members: 1, paused: false })

  rig.call('join', 'native', { topic: 'orders', from: 'latest' })
  expect(rig.commit('native', [1])).toBe(kafkaErrors.INVALID_GROUP_ID)
  expect(rig.committed('native')).toEqual([10, 10])
  expect(rig.call('group-describe', 'é'.repeat(128)).error.message).toContain('255 bytes')
})

test('the name of a Kafka group becomes free when its last topic is deleted', () => {
  const rig = new MixedRig()
  rig.commit('g', [4])
  rig.native().call('delete', 'orders')
  rig.cluster.pass(8000)
  expect(rig.call('join', 'g', { topic: '>' })).toMatchObject({ topics: [] })
})

test('at the limit of groups, a new group of either protocol evicts the Kafka group that has been idle longest', () => {
  changeLimits({ groupsMax: 3, groupIdleMs: 10_000 })
  const rig = new MixedRig(3)
  rig.commit('busy', [1], rig.join('busy'))
  for (const name of ['newer', 'oldest', 'newer']) rig.commit(name, [1])
  expect(rig.commit('new', [1])).toBe(kafkaErrors.POLICY_VIOLATION)
  rig.cluster.pass(11_000)
  expect(rig.commit('new', [1])).toBe(0)
  expect([rig.names(), rig.committed('oldest')]).toEqual([
    ['busy', 'newer', 'new'],
    [-1, -1],
  ])
  rig.call('join', 'native', { topic: 'orders' })
  expect(rig.names()).toEqual(['busy', 'new', 'native'])
  expect(rig.cluster.events(rig.coordinator(), 'kafka.group-evicted')).toMatchObject([
    { level: 'warn', fields: { consumerGroup: 'oldest' } },
    { fields: { consumerGroup: 'newer' } },
  ])
  expect(rig.call('join', 'more', { topic: 'orders' }).error.code).toBe('QUORATE_GROUPS_FULL')
})

test('at the limit of groups, a nightly job keeps the offsets of its first run', () => {
  changeLimits({ groupsMax: 1 })
  const rig = new MixedRig()
  const member = rig.join('nightly')
  expect(rig.commit('nightly', [4, 7], member)).toBe(0)
  rig.leave(member)
  rig.cluster.pass(3_700_000)
  expect(rig.commit('new', [1])).toBe(kafkaErrors.POLICY_VIOLATION)
  expect(rig.committed('nightly')).toEqual([4, 7])
})

test('the total lag of a group is reported as unknown while there is no coordinator', () => {
  const rig = new MixedRig(5, { replicas: 5 })
  rig.commit('g', [4], rig.join('g'))
  const summaries = () => [rig.describe('g'), rig.native().call('group-list', undefined).groups[0]]
  expect(summaries().map(({ lag }) => lag)).toEqual([6, 6])
  for (let stopped = 0; stopped < 2; stopped += 1) {
    rig.cluster.crash(rig.coordinator())
    rig.cluster.pass(2000)
  }
  expect(summaries().map(({ lag }) => lag)).toEqual([undefined, undefined])
  expect(rig.cursors('g')).toEqual([4, undefined])
})

test('doctor accepts rare commits, and tells stuck, slow and missing Kafka consumers apart', () => {
  const rig = new MixedRig()
  const name = "it's; mine"
  const member = rig.join(name)
  const after = (waitMs: number, offsets: number[]) => {
    rig.commit(name, offsets, member)
    rig.cluster.pass(waitMs)
    return rig.diagnose(name)
  }
  expect(after(60_000, [1, 1]).verdict).toBe('healthy')
  expect(after(35_000, [2, 1])).toMatchObject({
    verdict: 'stuck-handler',
    cause: expect.stringContaining('in partition 1,'),
    commands: [`quorate group describe 'it'\\''s; mine'`],
  })
  expect(after(20_000, [3, 3]).verdict).toBe('too-few-members')
  expect(after(20_000, [10, 4]).verdict).toBe('hot-partition')
  rig.leave(member)
  expect(rig.diagnose(name).verdict).toBe('no-member')
  expect(rig.diagnose(name).advice).toContain(`quorate group rm 'it'\\''s; mine'`)

  for (const offset of [1, 9]) {
    rig.commit('standalone', [offset])
    rig.cluster.pass(2000)
  }
  expect(rig.diagnose('standalone').verdict).toBe('healthy')
})

test('grants cover the names of Kafka groups, and nothing reveals such a name to other users', () => {
  const rig = new RightsRig(1, { kafka: true })
  rig.create('orders', { maxBacklog: 1 })
  rig.lock()
  const user = rig.addUser(['consume orders', 'group $my.*'])
  const client = new KafkaTestClient(rig.cluster)
  client.logIn(user, user)
  client.request('FindCoordinator', { key: '$my.secret app' }, 0)
  const topics = [
    {
      name: 'orders',
      partitions: [{ partitionIndex: 0, committedOffset: 0, committedMetadata: '' }],
    },
  ]
  client.request('OffsetCommit', { groupId: '$my.secret app', memberId: '', topics })
  rig.cluster.pass(2000)

  const token = '%24my%2Esecret%20app'
  const [own, other] = [rig.connect(user, 'n1'), rig.as(['produce >'])]
  expect(own.call(`group-describe.${token}`).topics).toHaveLength(1)
  expect([own.code(`group-delete.${token}`), other.code(`group-describe.${token}`)]).toEqual([
    refused,
    refused,
  ])
  other.call('produce.orders')
  expect(other.ask('produce.orders').text).toContain('a group has 1 unsettled record')
  expect(other.ask('diagnose').text + other.ask('group-list').text).not.toMatch(/secret|kafka/)
})
