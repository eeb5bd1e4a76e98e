// The state machine of the consumer protocol, and its coexistence with the classic one.

import { describe, expect, test } from 'vitest'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { limits } from '../../src/limits/limits.ts'
import type { ConsumerHeartbeat } from '../../src/partition/kafka/consumer-heartbeat.ts'
import { kafkaGroups } from '../../src/partition/parts/kafka-groups.ts'
import { changeLimits } from '../node/per-test.ts'
import { bytesOf, GroupRig, type RigMember } from './group-rig.ts'
import { RigConsumer, settled, topicsOf } from './rig-consumer.ts'

const all = [0, 1, 2, 3]
const sessionMs = limits.kafkaConsumerSessionMs
const stateOf = (rig: GroupRig) => rig.groups.list()[0]?.groupState

/** Returns a group in which `a` reads everything, and `b` has not joined yet. */
function scene(settings: Partial<ConsumerHeartbeat> = {}) {
  const rig = new GroupRig()
  const [a, b] = [new RigConsumer(rig, 'a', settings), new RigConsumer(rig, 'b')]
  expect(settled(a)).toEqual([all])
  return { rig, a, b }
}

describe('a partition', () => {
  test('moves only after its owner has confirmed that it has given it up', () => {
    const { rig, a, b } = scene()
    for (const member of [b, a, b, a, b]) member.beat()
    a.beat({ owned: null })
    b.beat()
    expect([a.partitions, b.partitions, stateOf(rig)]).toEqual([[0, 1], [], 'Reconciling'])
    a.obey()
    for (const member of [a, b]) member.beat()
    expect([a.partitions, b.partitions, stateOf(rig)]).toEqual([[0, 1], [2, 3], 'Stable'])
  })

  test('is not freed by a late heartbeat from before its owner began to read it', () => {
    const rig = new GroupRig()
    const [a, b] = [new RigConsumer(rig, 'a'), new RigConsumer(rig, 'b')]
    const join = a.request()
    a.beat()
    const late = a.request()
    a.obey()
    for (const member of [b, a]) member.beat()
    for (const request of [late, join]) a.send(request)
    expect(settled(b)).toEqual([[]])
  })

  test.each([
    ['stays silent', sessionMs, () => {}],
    ['does not give it up', 20_000, (a: RigConsumer) => a.beat()],
  ])('is taken from an owner that %s', (_, timeoutMs, act) => {
    const { rig, a, b } = scene()
    b.beat()
    act(a)
    rig.pass(timeoutMs - 1)
    act(a)
    expect(settled(b)).toEqual([[]])
    rig.pass(1)
    expect([settled(b), a.beat(), a.commit(0)]).toEqual([
      [all],
      'UNKNOWN_MEMBER_ID',
      'UNKNOWN_MEMBER_ID',
    ])
  })
})

test('a member that has missed a reply gets it again, and one with any other epoch is fenced', () => {
  const { a, b } = scene()
  b.beat()
  const lost = a.send()
  expect(a.send()).toEqual(lost)
  const first = a.generationId
  expect(settled(a, b)).toEqual([
    [0, 1],
    [2, 3],
  ])
  for (const memberEpoch of [first, a.generationId + 1])
    expect(a.beat({ memberEpoch })).toBe('FENCED_MEMBER_EPOCH')
  a.reset()
  expect(settled(a)).toEqual([[0, 1]])
})

test('a commit with an older epoch is accepted only for the partitions that were held ever since', () => {
  const { a, b } = scene()
  const first = a.generationId
  for (const member of [b, a]) member.beat()
  expect([a.commit(0, first), a.commit(3, first), a.commit(3)]).toEqual(['NONE', 'NONE', 'NONE'])
  settled(a, b)
  b.beat({ memberEpoch: -1 })
  expect(settled(a)).toEqual([all])
  expect([a.commit(0, first), a.commit(3, first), a.commit(0, a.generationId + 1)]).toEqual([
    'NONE',
    'STALE_MEMBER_EPOCH',
    'STALE_MEMBER_EPOCH',
  ])
})

test('an idle heartbeat is answered without the log, unless the member has a step to take', () => {
  const { rig, a, b } = scene()
  const keepAlive = () => rig.groups.keepAlive('g', a.request({ owned: null }))
  for (let round = 0; round < 3; round += 1) {
    rig.pass(sessionMs - 1)
    expect(keepAlive()).toEqual({
      errorCode: 0,
      memberId: 'a',
      memberEpoch: a.generationId,
      heartbeatIntervalMs: 3000,
    })
  }
  expect(b.send()).toMatchObject({ heartbeatIntervalMs: 500 })
  expect(keepAlive()).toBeUndefined()
})

test('a coordinator whose metadata is older than that of its predecessor takes no partition away', () => {
  const { rig, a } = scene({ topics: topicsOf({ 7: 4 }, 9) })
  const epoch = a.generationId
  rig.failOver()
  a.topics = topicsOf({}, 6)
  expect([settled(a), a.generationId]).toEqual([[all], epoch])
  a.topics = topicsOf({}, 10)
  expect(settled(a)).toEqual([[]])
})

test('a new topic is assigned after one heartbeat interval, even if a member has not reported it', () => {
  const { rig, a, b } = scene()
  settled(a, b)
  a.topics = topicsOf({ 7: 4, 8: 1 }, 2)
  expect(settled(a)[0]).toHaveLength(2)
  rig.pass(3500)
  expect(settled(a)[0]).toHaveLength(3)
})

describe('a static member', () => {
  test('keeps its partitions across a restart and a failover, and the others notice nothing', () => {
    const { rig, a, b } = scene({ groupInstanceId: 'i' })
    settled(a, b)
    const [next, epoch] = [new RigConsumer(rig, 'next', { groupInstanceId: 'i' }), b.generationId]
    expect(next.beat()).toBe('UNRELEASED_INSTANCE_ID')
    const late = a.request()
    expect([a.beat({ memberEpoch: -2 }), a.beat(late), a.commit(0, late.memberEpoch)]).toEqual([
      'NONE',
      'FENCED_MEMBER_EPOCH',
      'STALE_MEMBER_EPOCH',
    ])
    rig.failOver()
    expect([settled(b, next), b.generationId]).toEqual([
      [
        [2, 3],
        [0, 1],
      ],
      epoch,
    ])
    rig.failOver()
    expect([a.beat(late), a.beat({ memberEpoch: -2 })]).toEqual([
      'FENCED_INSTANCE_ID',
      'FENCED_INSTANCE_ID',
    ])
  })

  test.each([
    ['does not return', (rig: GroupRig) => rig.pass(1)],
    [
      'is removed by its instance id',
      (rig: GroupRig) => rig.groups.leave('g', [{ memberId: '', groupInstanceId: 'i' }]),
    ],
  ])('loses them if it %s', (_, act) => {
    const { rig, a, b } = scene({ groupInstanceId: 'i' })
    a.beat({ memberEpoch: -2 })
    rig.pass(sessionMs - 1)
    expect(settled(b)[0]).toHaveLength(2)
    act(rig)
    expect(settled(b)).toEqual([all])
  })
})

describe('during a change of protocol', () => {
  const hasPartitions = ({ synced, memberId }: RigMember) =>
    Buffer.compare(synced!.assignment, bytesOf(memberId)) === 0

  test('new members wait until the last classic member has left', () => {
    const rig = new GroupRig()
    const [old, a] = [rig.member(), new RigConsumer(rig, 'a')]
    rig.form(old)
    expect(settled(a)).toEqual([[]])
    rig.failOver()
    expect([settled(a), old.heartbeat(), old.commit(1)]).toEqual([[[]], 0, 0])
    old.leave()
    expect([settled(a), rig.groups.list()[0]?.groupType]).toEqual([[all], 'consumer'])
  })

  test.each([false, true])(
    'classic members wait until the last other member has left (failover: %s)',
    (failsOver) => {
      const { rig, a } = scene()
      const next = rig.member()
      rig.form(next)
      expect([hasPartitions(next), next.heartbeat(), settled(a)]).toEqual([false, 0, [all]])
      a.beat({ memberEpoch: -1 })
      if (failsOver) rig.failOver()
      expect(next.heartbeat()).toBe(kafkaErrors.REBALANCE_IN_PROGRESS)
      rig.form(next)
      rig.failOver()
      expect([hasPartitions(next), next.heartbeat(), rig.groups.list()[0]?.groupType]).toEqual([
        true,
        0,
        'classic',
      ])
    },
  )

  test('a static member does not wait for the session of its predecessor to expire', () => {
    const rig = new GroupRig()
    const [before, after] = [
      rig.member({ groupInstanceId: 'i' }),
      rig.member({ groupInstanceId: 'i' }),
    ]
    const between = new RigConsumer(rig, 'a', { groupInstanceId: 'i' })
    rig.form(before)
    expect(settled(between)).toEqual([all])
    between.beat({ memberEpoch: -2 })
    rig.form(after)
    expect(hasPartitions(after)).toBe(true)
  })

  test('consumers and members of another protocol type refuse each other', () => {
    const { rig, a, b } = scene()
    const worker = rig.member({ protocolType: 'connect' })
    expect(worker.join()).toBe(kafkaErrors.INCONSISTENT_GROUP_PROTOCOL)
    a.beat({ memberEpoch: -1 })
    rig.form(worker)
    expect([hasPartitions(worker), b.beat()]).toEqual([true, 'GROUP_ID_NOT_FOUND'])
  })
})

test('a restore removes the members and keeps the offsets', () => {
  const { rig, a } = scene()
  a.commit(0)
  rig.restore()
  expect([a.beat(), a.commit(0), rig.groups.offsetsOf('g').length]).toEqual([
    'UNKNOWN_MEMBER_ID',
    'UNKNOWN_MEMBER_ID',
    1,
  ])
  a.reset()
  expect(settled(a)).toEqual([all])
})

test.each<[Partial<ConsumerHeartbeat>, string]>([
  [{ assignor: 'sticky' }, 'UNSUPPORTED_ASSIGNOR'],
  [{ subscription: null }, 'INVALID_REQUEST'],
  [{ rebalanceTimeoutMs: -1 }, 'INVALID_REQUEST'],
  [{ owned: new Set([1]) }, 'INVALID_REQUEST'],
  [{ groupInstanceId: '' }, 'INVALID_REQUEST'],
  [{ rackId: 'x'.repeat(256) }, 'INVALID_REQUEST'],
  [
    { subscription: { names: new Array(2000).fill('x'.repeat(200)), pattern: null } },
    'POLICY_VIOLATION',
  ],
])('a refused join leaves nothing behind (%#)', (fields, error) => {
  const rig = new GroupRig()
  expect(new RigConsumer(rig, 'a').beat(fields)).toBe(error)
  expect([rig.groups.size, rig.machine.part(kafkaGroups).byteLength]).toEqual([0, 0])
})

test.each([
  [{ kafkaMembersMax: 1 }, 'GROUP_MAX_SIZE_REACHED'],
  [{ kafkaChangeBytesMax: 100 }, 'POLICY_VIOLATION'],
  [{ kafkaMemberBytesMax: 1 }, 'POLICY_VIOLATION'],
])('the limit %o refuses a further member, and spares the others', (changed, error) => {
  const { a, b } = scene()
  changeLimits(changed)
  expect([b.beat(), a.beat({ rebalanceTimeoutMs: 5 }), settled(a)]).toEqual([error, 'NONE', [all]])
})
