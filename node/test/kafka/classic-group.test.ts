import type { KafkaJoin } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import { kafkaErrors as errors } from '../../src/api/kafka-errors.ts'
import { limits } from '../../src/limits/limits.ts'
import { noMember } from '../../src/partition/kafka/group-directory.ts'
import { kafkaGroups } from '../../src/partition/parts/kafka-groups.ts'
import { bytesOf, GroupRig, offsetOf, protocolsOf } from './group-rig.ts'

function stable(first: Partial<KafkaJoin> = {}, second: Partial<KafkaJoin> = {}) {
  const rig = new GroupRig()
  const [leader, follower] = [rig.member(first), rig.member(second)]
  rig.form(leader, follower)
  return { rig, leader, follower }
}

const sized = (byteLength: number) => ({
  protocols: [{ name: 'range', metadata: new Uint8Array(byteLength) }],
})

describe('a rebalance', () => {
  test('includes all members that start together, and is logged only when it completes', () => {
    const rig = new GroupRig()
    const [leader, follower] = [rig.member(), rig.member()]
    leader.join()
    rig.pass(499)
    follower.join()
    rig.pass(499)
    expect(leader.joined).toBeUndefined()
    rig.pass(1)
    expect(leader.joined).toMatchObject({ generationId: 1, leader: 'm1', members: { length: 2 } })
    expect(follower.joined).toMatchObject({ generationId: 1, leader: 'm1', members: [] })
    expect(follower.sync(bytesOf, 'other')).toBe(errors.INCONSISTENT_GROUP_PROTOCOL)
    expect(follower.sync()).toBeUndefined()
    expect(rig.logged).toBeUndefined()
    leader.sync()
    expect(follower.synced?.assignment).toEqual(bytesOf('m2'))
    expect(rig.logged?.members).toHaveLength(2)
  })

  test('waits for a client that has received its id, but only for its session timeout', () => {
    const { rig, leader, follower } = stable()
    const late = rig.member({ version: 4 })
    expect(late.join()).toBe(errors.MEMBER_ID_REQUIRED)
    expect(rig.state).toBe('Stable')
    leader.join()
    expect(follower.join()).toBeUndefined()
    rig.pass(10_000)
    expect(follower.generationId).toBe(2)
    expect(late.join()).toBe(errors.UNKNOWN_MEMBER_ID)
  })

  test('begins when a follower changes its subscription, and not when it repeats its join', () => {
    const { leader, follower } = stable()
    expect([follower.join(), follower.sync(), leader.heartbeat()]).toEqual([0, 0, 0])
    follower.join(sized(1))
    expect(leader.heartbeat()).toBe(errors.REBALANCE_IN_PROGRESS)
  })

  test('chooses the common protocol with the most votes, also after a failover', () => {
    const both = { protocols: protocolsOf('range', 'sticky') }
    const { rig, leader, follower } = stable(both, both)
    expect(rig.logged?.protocolName).toBe('range')
    rig.failOver()
    rig.member({ protocols: protocolsOf('own', 'sticky', 'sticky') }).join()
    leader.join()
    follower.join()
    expect(leader.joined?.protocolName).toBe('sticky')
    expect(leader.joined?.members[0]?.metadata).toEqual(bytesOf('sticky'))
  })

  test.each(['join', 'sync'])('removes a leader that sends heartbeats but no %s', (missing) => {
    const { rig, leader, follower } = stable()
    follower.join(sized(1))
    if (missing === 'sync') {
      leader.join()
      follower.sync()
    }
    for (let beats = 0; beats < 6; beats += 1) {
      expect(leader.heartbeat()).not.toBe(errors.UNKNOWN_MEMBER_ID)
      rig.pass(5000)
    }
    expect(leader.heartbeat()).toBe(errors.UNKNOWN_MEMBER_ID)
    expect(follower.waiting).toBe(0)
    follower.join()
    expect(follower.joined?.leader).toBe(follower.memberId)
  })

  test('is not caused by a failover, which restarts all session timeouts', () => {
    const { rig, leader, follower } = stable()
    rig.pass(9999)
    rig.failOver()
    rig.pass(9999)
    expect(leader.heartbeat()).toBe(0)
    rig.pass(1)
    expect(follower.heartbeat()).toBe(errors.UNKNOWN_MEMBER_ID)
    expect(leader.heartbeat()).toBe(errors.REBALANCE_IN_PROGRESS)
  })

  test.each<[string, Partial<KafkaJoin>, keyof typeof errors]>([
    ['a short session', { sessionTimeoutMs: 999 }, 'INVALID_SESSION_TIMEOUT'],
    ['a long session', { sessionTimeoutMs: 1_800_001 }, 'INVALID_SESSION_TIMEOUT'],
    ['another protocol type', { protocolType: 'connect' }, 'INCONSISTENT_GROUP_PROTOCOL'],
    ['no common protocol', { protocols: protocolsOf('own') }, 'INCONSISTENT_GROUP_PROTOCOL'],
    ['an unknown id', { memberId: 'other' }, 'UNKNOWN_MEMBER_ID'],
    ['a long instance id', { groupInstanceId: 'i'.repeat(256) }, 'POLICY_VIOLATION'],
    [
      'too many protocols',
      { protocols: protocolsOf('range', ...'0123456789abcdef') },
      'POLICY_VIOLATION',
    ],
    ['a huge subscription', sized(limits.kafkaChangeBytesMax), 'POLICY_VIOLATION'],
  ])('is not caused by a join that is refused for %s', (_, settings, error) => {
    const { rig } = stable()
    expect(rig.member(settings).join()).toBe(errors[error])
    expect(rig.state).toBe('Stable')
  })
})

describe('a group leader that rejoins after a failover', () => {
  test('keeps its generation if it computes the same assignments', () => {
    const { rig, leader, follower } = stable()
    rig.failOver()
    leader.join()
    expect(leader.joined).toMatchObject({ generationId: 1, leader: 'm1', members: { length: 2 } })
    expect([leader.sync(), leader.commit(1), follower.heartbeat()]).toEqual([0, 0, 0])
    expect(leader.synced?.assignment).toEqual(bytesOf('m1'))
  })

  test.each([false, true])(
    'starts a rebalance if it computes different assignments (second failover before SyncGroup: %s)',
    (failsAgain) => {
      const { rig, leader, follower } = stable()
      const assign = (memberId: string) => bytesOf(memberId === 'm2' ? 'new partitions' : memberId)
      rig.failOver()
      leader.join()
      if (failsAgain) rig.failOver()
      expect(leader.sync(assign)).toBe(errors.REBALANCE_IN_PROGRESS)
      expect(follower.heartbeat()).toBe(errors.REBALANCE_IN_PROGRESS)
      for (const member of [leader, follower]) member.join()
      expect([leader.sync(assign), follower.sync(), follower.generationId]).toEqual([0, 0, 2])
      expect(follower.synced?.assignment).toEqual(bytesOf('new partitions'))
    },
  )

  test.each<[string, Partial<KafkaJoin>, Partial<KafkaJoin>]>([
    ['has changed its subscription', {}, sized(1)],
    ['is a static member', { groupInstanceId: 'a' }, {}],
    ['is not a consumer', { protocolType: 'connect' }, {}],
  ])('starts a rebalance immediately if it %s', (_, settings, changes) => {
    const { rig, leader, follower } = stable(settings, { ...settings, groupInstanceId: null })
    rig.failOver()
    leader.join(changes)
    expect(follower.heartbeat()).toBe(errors.REBALANCE_IN_PROGRESS)
  })
})

describe('a static member', () => {
  const instance = { groupInstanceId: 'a', version: 5 }

  test.each([
    [5, { leader: 'm1', skipAssignment: false, members: [] }],
    [9, { leader: 'm3', skipAssignment: true, members: { length: 2 } }],
  ])(
    'keeps its assignment across a restart with version %i, and fences its old process',
    (version, reply) => {
      const { rig, leader, follower } = stable(instance)
      const restarted = rig.member({ ...instance, version })
      restarted.join()
      expect(restarted.joined).toMatchObject({ ...reply, memberId: 'm3', generationId: 1 })
      rig.failOver()
      restarted.sync()
      expect(restarted.synced?.assignment).toEqual(bytesOf('m1'))
      const codes = [
        leader.heartbeat(),
        leader.commit(1),
        leader.sync(),
        leader.join(),
        leader.leave(),
      ]
      expect(new Set(codes)).toEqual(new Set([errors.FENCED_INSTANCE_ID]))
      expect(follower.heartbeat()).toBe(0)
    },
  )

  test.each([false, true])(
    'that restarts in a rebalance is not fenced after a failover (had left: %s)',
    (hasLeft) => {
      const { rig, leader, follower } = stable(instance)
      leader.join()
      if (hasLeft) leader.leave()
      const restarted = rig.member(instance)
      restarted.join()
      expect(leader.joined?.errorCode).toBe(
        hasLeft ? errors.UNKNOWN_MEMBER_ID : errors.FENCED_INSTANCE_ID,
      )
      follower.join()
      rig.failOver()
      expect(leader.commit(1)).toBe(errors.FENCED_INSTANCE_ID)
      expect(restarted.sync()).toBe(errors.ILLEGAL_GENERATION)
    },
  )

  test.each([
    ['ba', 'Stable'],
    ['a', 'PreparingRebalance'],
    ['abc', 'PreparingRebalance'],
  ])(
    'that restarts with the topics %s instead of ab leaves its group %s',
    (topics: string, state: string) => {
      const subscribing = (names: string, userData: number) => {
        const list = [...names].flatMap((name) => [0, 1, name.charCodeAt(0)])
        const metadata = Uint8Array.of(0, 0, 0, 0, 0, names.length, ...list, 0, 0, 0, 1, userData)
        return { ...instance, protocols: [{ name: 'range', metadata }] }
      }
      const { rig } = stable(subscribing('ab', 1))
      rig.member(subscribing(topics, 2)).join()
      expect(rig.state).toBe(state)
    },
  )

  test('stays in the group if it misses a rebalance, and can be removed by its instance id', () => {
    const { rig, follower } = stable({ ...instance, sessionTimeoutMs: 100_000 })
    follower.join(sized(1))
    rig.pass(30_000)
    expect(follower.joined).toMatchObject({ leader: 'm2', members: { length: 2 } })
    expect(rig.member(instance).leave()).toBe(0)
    expect(rig.groups.describe('g')?.members).toHaveLength(1)
  })
})

describe('offsets', () => {
  test('are accepted from the current generation, except between the join and the assignment', () => {
    const { rig, leader, follower } = stable()
    expect(rig.member().commit(1)).toBe(errors.UNKNOWN_MEMBER_ID)
    leader.join()
    expect(follower.commit(9)).toBe(0)
    follower.join()
    expect(follower.commit(10)).toBe(errors.REBALANCE_IN_PROGRESS)
    leader.sync()
    expect(follower.commit(3)).toBe(0)
    follower.generationId = 1
    expect(follower.commit(11)).toBe(errors.ILLEGAL_GENERATION)
    rig.failOver()
    expect(rig.groups.offsetsOf('g')).toEqual([offsetOf(3)])
  })

  test('survive a restore, and members do not', () => {
    const { rig, leader } = stable({ groupInstanceId: 'a' })
    leader.commit(5)
    rig.restore()
    expect(rig.state).toBe('Empty')
    expect(leader.commit(6)).toBe(errors.UNKNOWN_MEMBER_ID)
    expect(rig.groups.offsetsOf('g')).toEqual([offsetOf(5)])
  })

  test('are deleted with their topic, and an empty group is deleted with its last offset', () => {
    const rig = new GroupRig()
    rig.groups.commit('g', noMember, [offsetOf(1, 7), offsetOf(2, 8)])
    rig.pass(limits.kafkaEmptyGroupMs)
    rig.groups.sweep((topicId) => topicId === 7)
    rig.failOver()
    expect(rig.groups.offsetsOf('g')).toEqual([offsetOf(2, 8)])
    rig.groups.sweep(() => true)
    expect(rig.machine.part(kafkaGroups).byteLength).toBe(0)
  })

  test('are marked for mirroring after a change or a failover, and any commit resets the idle time', () => {
    const rig = new GroupRig()
    rig.member().commit(1)
    expect(rig.groups.takeChanged()).toEqual(['g'])
    rig.pass(5000)
    rig.member().commit(1)
    expect(rig.groups.takeChanged()).toEqual([])
    rig.pass(2000)
    rig.failOver()
    expect(rig.groups.takeChanged()).toEqual(['g'])
    expect(rig.groups.list()).toMatchObject([{ emptyForMs: 2000 }])
  })
})

describe('the limits', () => {
  test('allow a generation of 1,000 members that fills an entry, and no more', () => {
    const rig = new GroupRig()
    const leader = rig.member()
    const members = [leader, ...Array.from({ length: 999 }, () => rig.member())]
    for (const member of members) member.join()
    expect(rig.member().join()).toBe(errors.GROUP_MAX_SIZE_REACHED)
    rig.pass(500)
    expect(leader.sync(() => new Uint8Array(930))).toBe(errors.POLICY_VIOLATION)
    for (const member of members) member.join()
    expect(leader.sync(() => new Uint8Array(920))).toBe(0)
    rig.failOver()
    expect(rig.groups.describe('g')?.members).toHaveLength(1000)
  })

  test('bound the members of all groups, and expired members make room again', () => {
    const rig = new GroupRig()
    const large = sized(limits.kafkaMemberBytesMax / 128)
    const admitted = () =>
      Array.from({ length: 140 }, (_, at) => rig.member(large, `g${at}`).join()).indexOf(
        errors.POLICY_VIOLATION,
      )
    expect(admitted()).toBe(127)
    expect(rig.groups.list()).toHaveLength(127)
    rig.pass(11_000)
    expect(admitted()).toBe(127)
  })

  test('bound the number of groups, and a group disappears if its clients never finish joining', () => {
    const rig = new GroupRig()
    for (let at = 0; at < limits.kafkaGroupsMax; at += 1)
      rig.member({ version: 4 }, `g${at}`).join()
    expect([rig.member().join(), rig.member().commit(1)]).toEqual([
      errors.POLICY_VIOLATION,
      errors.POLICY_VIOLATION,
    ])
    rig.pass(10_000)
    expect(rig.groups.list()).toEqual([])
  })

  test('bound the offsets, but still let a group update its existing offsets', () => {
    const { groups } = new GroupRig()
    const metadata = 'm'.repeat(4096)
    const commit = (topicId: number, length = 200) =>
      groups.commit(
        'g',
        noMember,
        Array.from({ length }, (_, partition) => offsetOf(1, topicId, partition, metadata)),
      )
    expect(commit(1, 240)).toBe(errors.INVALID_COMMIT_OFFSET_SIZE)
    for (let topicId = 1; topicId <= 20; topicId += 1) expect(commit(topicId)).toBe(0)
    expect([commit(21), commit(20)]).toEqual([errors.POLICY_VIOLATION, 0])
    expect([groups.delete('g'), commit(21)]).toEqual([0, 0])
  })
})
