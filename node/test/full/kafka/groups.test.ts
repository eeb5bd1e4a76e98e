// Tests the group APIs through the Kafka door of a simulated cluster.

import { describe, expect, onTestFinished, test } from 'vitest'
import { kafkaErrors as errors } from '../../../src/api/kafka-errors.ts'
import { RightsRig } from '../../access/rights-rig.ts'
import { KafkaTestClient } from '../../kafka/support.ts'
import { changeLimits } from '../../node/per-test.ts'

const subscription = Uint8Array.of(0, 0, 0, 0, 0, 1, 0, 6, ...Buffer.from('orders'))
const assignment = Uint8Array.of(1, 2, 3)

class Scene extends RightsRig {
  constructor(nodes: number) {
    super(nodes, { kafka: true })
    this.create('orders', { partitions: 2 })
    onTestFinished(() => expect(this.cluster.defects).toEqual([]))
  }

  coordinator(through = 'n1'): string {
    return new KafkaTestClient(this.cluster, through).findCoordinator({ key: 'g' }, 3)
  }

  otherThan(node: string): string {
    return node === 'n1' ? 'n2' : 'n1'
  }

  /** Makes the coordinator and the leader of the metadata log different nodes, and returns both. */
  separateLeaders(): [coordinator: string, metadataLeader: string] {
    this.coordinator()
    const { metadataLeader } = this.owner.call('status')
    const others = this.cluster.names.filter((name) => name !== metadataLeader)
    this.owner.call('move.$kafka', { partition: 0, replicas: [...others, metadataLeader] })
    for (let left = 30; left > 0 && this.coordinator() !== others[0]; left -= 1)
      this.cluster.pass(2000)
    expect(this.coordinator()).toBe(others[0])
    return [others[0]!, metadataLeader]
  }

  consumer(groupId = 'g', node = this.coordinator()): Consumer {
    return new Consumer(new KafkaTestClient(this.cluster, node), groupId)
  }

  log(): { commitIndex: number; sizeBytes: number } {
    return this.owner
      .call('backup-logs')
      .topics.find(({ name }: { name: string }) => name === '$kafka').logs[0]
  }
}

class Consumer {
  client: KafkaTestClient
  readonly groupId: string
  memberId = ''
  generationId = -1

  constructor(client: KafkaTestClient, groupId: string) {
    this.client = client
    this.groupId = groupId
  }

  askJoin(version = 3) {
    const protocols = [{ name: 'range', metadata: subscription }]
    const settings = {
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 60_000,
      protocolType: 'consumer',
      protocols,
    }
    return this.client.ask('JoinGroup', { ...this, ...settings }, version)
  }

  join(version?: number): number {
    const { errorCode, memberId, generationId } = this.client.wait(this.askJoin(version))
    Object.assign(this, { memberId, generationId })
    return errorCode
  }

  sync(version?: number) {
    return this.client.request(
      'SyncGroup',
      { ...this, assignments: [{ memberId: this.memberId, assignment }] },
      version,
    )
  }

  enter(): this {
    expect([this.join(), this.sync().errorCode]).toEqual([0, 0])
    return this
  }

  heartbeat(): number {
    return this.client.request('Heartbeat', this).errorCode
  }

  leave(version?: number): number {
    return this.client.request('LeaveGroup', { ...this, members: [this] }, version).errorCode
  }

  askCommit(committedOffset: number, names = ['orders'], committedMetadata = '') {
    const topics = names.map((name) => ({
      name,
      partitions: [
        { partitionIndex: 0, committedOffset, committedLeaderEpoch: 1, committedMetadata },
      ],
    }))
    return this.client.ask('OffsetCommit', { ...this, topics })
  }

  commit(...commit: Parameters<Consumer['askCommit']>): number[] {
    return codesOf(this.client.wait(this.askCommit(...commit)))
  }

  fetch(names?: string[], version = 7) {
    const topics = names?.map((name) => ({ name, partitionIndexes: [0] }))
    return this.client.request('OffsetFetch', { groupId: this.groupId, topics }, version)
  }

  offsets(names?: string[]): string[] {
    const { errorCode, topics } = this.fetch(names)
    expect(errorCode).toBe(0)
    return topics.map(({ name, partitions }) => `${name} ${partitions[0]?.committedOffset}`)
  }

  describe() {
    return this.client.request('DescribeGroups', { groups: [this.groupId] }).groups[0]!
  }

  list(filters = {}): string[] {
    return this.client.request('ListGroups', filters).groups.map(({ groupId }) => groupId)
  }

  delete(groupNames = [this.groupId]): number[] {
    return this.client
      .request('DeleteGroups', { groupNames })
      .results.map(({ errorCode }) => errorCode)
  }

  deleteOffsets(...names: string[]) {
    const topics = names.map((name) => ({ name, partitions: [{ partitionIndex: 0 }] }))
    return this.client.request('OffsetDelete', { groupId: this.groupId, topics })
  }
}

function codesOf({
  topics,
}: {
  topics: readonly { partitions: readonly { errorCode: number }[] }[]
}): number[] {
  return topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
}

describe('on one node', () => {
  test.each([0, 9])(
    'a group can be joined, described, listed, left and deleted, with JoinGroup version %i',
    (version) => {
      const consumer = new Scene(1).consumer('bills.eu *> é')
      const others = Math.min(version, 5)
      if (version > 3) expect(consumer.join(version)).toBe(errors.MEMBER_ID_REQUIRED)
      expect(consumer.join(version)).toBe(0)
      expect(consumer.sync(others).assignment).toEqual(assignment)
      expect(consumer.commit(2 ** 40, ['orders'], 'note')).toEqual([0])
      expect(consumer.fetch().topics[0]?.partitions).toMatchObject([
        { committedOffset: 2 ** 40, committedLeaderEpoch: 1, metadata: 'note' },
      ])
      const member = {
        clientId: 'test',
        memberMetadata: subscription,
        memberAssignment: assignment,
      }
      expect(consumer.describe()).toMatchObject({
        groupState: 'Stable',
        protocolData: 'range',
        members: [member],
      })
      expect(consumer.list({ statesFilter: ['STABLE'], typesFilter: ['Classic'] })).toEqual([
        consumer.groupId,
      ])
      expect([
        consumer.list({ statesFilter: ['Empty'] }),
        consumer.list({ typesFilter: ['share'] }),
      ]).toEqual([[], []])
      expect(consumer.delete()).toEqual([errors.NON_EMPTY_GROUP])
      expect([consumer.leave(others), consumer.leave(0)]).toEqual([0, errors.UNKNOWN_MEMBER_ID])
      expect([consumer.delete(), consumer.delete()]).toEqual([[0], [errors.GROUP_ID_NOT_FOUND]])
      expect(consumer.describe()).toMatchObject({ errorCode: 0, groupState: 'Dead' })
      expect(consumer.offsets(['orders'])).toEqual(['orders -1'])
    },
  )

  test('invalid and unsupported requests are refused, and a refused commit does not register its group', () => {
    const scene = new Scene(1)
    const consumer = scene.consumer()
    expect(
      consumer.client.request('FindCoordinator', { keyType: 2, coordinatorKeys: ['t'] })
        .coordinators,
    ).toMatchObject([
      {
        key: 't',
        errorCode: errors.INVALID_REQUEST,
        errorMessage: expect.stringContaining('key type 2 are not served'),
      },
    ])
    for (const name of ['', 'g'.repeat(256)])
      expect(scene.consumer(name).join()).toBe(errors.INVALID_GROUP_ID)
    for (const name of ['missing', '$kafka'])
      expect(consumer.commit(1, [name])).toEqual([errors.UNKNOWN_TOPIC_OR_PARTITION])
    expect(consumer.commit(1, ['orders'], 'm'.repeat(4097))).toEqual([
      errors.OFFSET_METADATA_TOO_LARGE,
    ])
    consumer.generationId = 4
    expect(consumer.commit(1)).toEqual([errors.ILLEGAL_GENERATION])
    expect(consumer.list()).toEqual([])
    expect(scene.owner.code('group-describe.g')).toBe('QUORATE_UNKNOWN_GROUP')
  })

  test('a native group can be read, but not joined or changed', () => {
    const scene = new Scene(1)
    scene.join('g', 'orders')
    const consumer = scene.consumer('g', 'n1')
    expect(consumer.list()).toEqual(['g'])
    expect(consumer.offsets()).toEqual(['orders 0'])
    expect(consumer.join()).toBe(errors.INCONSISTENT_GROUP_PROTOCOL)
    const codes = [
      ...consumer.commit(1),
      ...consumer.delete(),
      consumer.deleteOffsets('orders').errorCode,
    ]
    expect(new Set(codes)).toEqual(new Set([errors.INVALID_GROUP_ID]))
  })

  test('OffsetDelete refuses subscribed topics, and deleting a topic deletes its offsets', () => {
    const scene = new Scene(1)
    scene.create('old')
    const consumer = scene.consumer().enter()
    consumer.commit(5, ['orders', 'old'])
    expect(codesOf(consumer.deleteOffsets('orders', 'old'))).toEqual([
      errors.GROUP_SUBSCRIBED_TO_TOPIC,
      0,
    ])
    expect(consumer.offsets()).toEqual(['orders 5'])
    scene.owner.call('delete.orders', { force: true })
    scene.create('orders')
    expect(consumer.offsets(['orders'])).toEqual(['orders -1'])
    scene.cluster.pass(80_000)
    expect(consumer.list()).toEqual([])
  })

  test('a group or partition that a request names twice is answered once', () => {
    const { client } = new Scene(1).consumer()
    const group = (...partitionIndexes: number[]) => ({
      groupId: 'g',
      topics: [{ name: 'orders', partitionIndexes }],
    })
    const { groups } = client.request('OffsetFetch', { groups: [group(0, 0), group(1, 0)] })
    expect(groups.map(codesOf)).toEqual([[0, 0]])
    expect(client.request('DescribeGroups', { groups: ['g', 'g'] }).groups).toHaveLength(1)
  })

  test('concurrent requests share a log entry, and a heartbeat needs none', () => {
    const scene = new Scene(1)
    const consumer = scene.consumer().enter()
    const before = scene.log().commitIndex
    expect(consumer.heartbeat()).toBe(0)
    expect(scene.log().commitIndex).toBe(before)
    consumer.client.request('DescribeGroups', { groups: [...'abcdefgh'] })
    expect(scene.log().commitIndex).toBe(before + 1)
  })

  test('a waiting JoinGroup request ends when its connection closes', () => {
    const scene = new Scene(1)
    scene.consumer().enter()
    const second = scene.consumer()
    second.askJoin()
    scene.cluster.pass(100)
    const ended = () =>
      /_count\{.*kafka-join-group.*\} (\d+)/.exec(
        scene.cluster.node('n1').broker!.metrics.render(),
      )?.[1]
    expect(ended()).toBe('1')
    second.client.hangUp()
    scene.cluster.pass(100)
    expect(ended()).toBe('2')
  })

  test('the log of $kafka is trimmed, and groups and offsets still survive a power loss', () => {
    const scene = new Scene(1)
    const consumer = scene.consumer().enter()
    consumer.commit(5)
    const busy = scene.consumer('busy')
    for (let offset = 0; offset < 140; offset += 1)
      busy.commit(offset, Array(50).fill('orders'), 'm'.repeat(4096))
    for (let beats = 0; beats < 3; beats += 1) {
      consumer.heartbeat()
      scene.cluster.pass(5000)
    }
    expect(scene.log().sizeBytes).toBeLessThan(22 * 2 ** 20)
    scene.cluster.crash('n1', 'power')
    scene.cluster.start('n1')
    scene.cluster.untilReady()
    consumer.client = scene.consumer().client
    expect([consumer.heartbeat(), consumer.offsets(), scene.consumer('busy').offsets()]).toEqual([
      0,
      ['orders 5'],
      ['orders 139'],
    ])
  })

  test.each([
    ['kafkaOffsetBytesMax', 300],
    ['groupStateBytesMax', 3000],
  ])('idle groups do not fill %s forever, and groups in use keep their offsets', (limit, bytes) => {
    changeLimits({ [limit]: bytes, groupIdleMs: 65_000 })
    const scene = new Scene(1)
    const member = scene.consumer().enter()
    const pass = (beats: number) => {
      for (let left = beats; left > 0; left -= 1) {
        expect(member.heartbeat()).toBe(0)
        scene.cluster.pass(5000)
      }
    }
    member.commit(5)
    scene.consumer('a').commit(1)
    pass(15)
    expect(member.list()).toEqual(['g', 'a'])
    for (const name of 'abcdefhijklmnop') scene.consumer(name).commit(1)
    pass(2)
    expect(scene.consumer('z').commit(1)).toEqual([errors.POLICY_VIOLATION])
    pass(15)
    expect([scene.consumer('z').commit(1), member.offsets()]).toEqual([[0], ['orders 5']])
  })

  test.each([{ kafkaGroupRequestsMax: 1 }, { uncommittedBytesMax: 1 }])(
    'at the limit %o a commit is refused without effect, and members keep their sessions',
    (limit) => {
      const scene = new Scene(1)
      const [first, second] = [scene.consumer('a').enter(), scene.consumer('b').enter()]
      for (const each of [first, second]) each.commit(1)
      scene.cluster.pass(3000)
      changeLimits(limit)
      scene.cluster.node('n1').disk.stall(500)
      const waiting = first.askCommit(2)
      scene.cluster.pass(50)
      expect(second.heartbeat()).toBe(0)
      expect(second.commit(2)).toEqual([errors.COORDINATOR_LOAD_IN_PROGRESS])
      expect(codesOf(first.client.wait(waiting))).toEqual([0])
      scene.cluster.pass(3000)
      expect([second.offsets(), second.commit(3)]).toEqual([['orders 1'], [0]])
    },
  )

  test('load shedding refuses no request of a group', () => {
    const scene = new Scene(1)
    scene.owner.call('degrade', { below: 'high' })
    expect(scene.consumer().enter().commit(1)).toEqual([0])
  })

  test('a locked cluster authorizes and audits each group and topic separately', () => {
    const scene = new Scene(1)
    scene.create('secret')
    for (const group of ['g', 'hidden']) scene.consumer(group).commit(1, ['orders', 'secret'])
    scene.lock()
    const as = (...rights: string[]) => {
      const [name, consumer] = [scene.addUser(rights), scene.consumer('g', 'n1')]
      expect(consumer.client.logIn(name, name)).toBe(0)
      return Object.assign(consumer, { name, node: 'n1' })
    }
    const [stranger, member, manager] = [
      as('consume orders'),
      as('group g', 'consume orders'),
      as('manage-group g'),
    ]
    const refusals = [
      ...[
        stranger.sync(),
        stranger.fetch(),
        stranger.describe(),
        member.deleteOffsets('orders'),
      ].map(({ errorCode }) => errorCode),
      ...[
        stranger.join(),
        stranger.heartbeat(),
        stranger.leave(),
        ...stranger.commit(2),
        ...member.delete(),
      ],
    ]
    expect(new Set(refusals)).toEqual(new Set([errors.GROUP_AUTHORIZATION_FAILED]))
    const denied = errors.TOPIC_AUTHORIZATION_FAILED
    expect(as('group g', 'produce orders').commit(2)).toEqual([denied])
    expect(member.enter().commit(2, ['orders', 'secret', 'missing'])).toEqual([0, denied, denied])
    expect(codesOf(member.fetch(['orders', 'secret', 'missing']))).toEqual([0, denied, denied])
    expect([member.offsets(), member.offsets(['secret']), member.list()]).toEqual([
      ['orders 2'],
      ['secret -1'],
      ['g'],
    ])
    manager.delete()
    member.leave()
    expect(manager.delete(['g', 'hidden'])).toEqual([0, errors.GROUP_AUTHORIZATION_FAILED])
    expect(scene.audit('change', manager)).toMatchObject([
      { outcome: 'QUORATE_GROUP_IN_USE' },
      { door: 'kafka', outcome: 'done' },
    ])
    expect(scene.audit('change', member)).toEqual([])
  })

  test('a reset is audited at once, and the frequent commits of a consumer that does not join are merged', () => {
    const scene = new Scene(1)
    scene.coordinator()
    scene.lock()
    const name = scene.addUser(['group g', 'consume orders'])
    const [standalone, tool] = [scene.consumer('g', 'n1'), scene.consumer('g', 'n1')]
    for (const { client } of [standalone, tool]) client.logIn(name, name)
    const events = () => scene.audit('change', { name, node: 'n1' })
    for (const offset of [1, 2, 3, 4, 4]) standalone.commit(offset)
    tool.commit(900)
    const event = { user: name, door: 'kafka', verb: 'kafka-commit-offsets', outcome: 'done' }
    expect(events()).toMatchObject([
      { ...event, resource: 'group g, orders/0 from none to 1' },
      { ...event, resource: 'group g, orders/0 from 4 to 900' },
    ])
    scene.cluster.pass(61_000)
    standalone.commit(900)
    tool.client.request('LeaveGroup', {
      groupId: 'g',
      members: [{ memberId: '', groupInstanceId: 'pod-1' }],
    })
    expect(events().slice(2)).toMatchObject([
      { ...event, resource: 'group g, orders/0 from 1 to 4', count: 3 },
      { verb: 'kafka-leave-group', resource: 'group g, remove member "pod-1"' },
    ])
  })
})

describe('on three nodes', () => {
  test.each(['crash', 'stop'] as const)(
    'a %s of the coordinator causes no rebalance and loses no offset',
    (how) => {
      const scene = new Scene(3)
      const first = scene.coordinator()
      const consumer = scene.consumer().enter()
      const elsewhere = scene.consumer('g', scene.otherThan(first))
      expect([elsewhere.list(), codesOf(elsewhere.fetch(['orders'], 1))]).toEqual([
        [],
        [errors.NOT_COORDINATOR],
      ])
      expect(consumer.commit(7)).toEqual([0])
      scene.cluster[how](first)
      scene.cluster.pass(50)
      consumer.client = new KafkaTestClient(
        scene.cluster,
        scene.coordinator(scene.otherThan(first)),
      )
      expect([consumer.heartbeat(), consumer.offsets(), consumer.commit(8)]).toEqual([
        0,
        ['orders 7'],
        [0],
      ])
      scene.cluster.pass(10_100)
      expect(consumer.describe().groupState).toBe('Empty')
    },
  )

  test('a commit that waits for its registration cannot undo a later one after its client has given up', () => {
    const scene = new Scene(3)
    scene.create('new')
    const leaders = scene.separateLeaders()
    const consumer = scene.consumer().enter()
    const next = scene.consumer().client
    consumer.commit(1)
    scene.cluster.network.stall(...leaders, 400)
    consumer.askCommit(2, ['orders', 'new'])
    scene.cluster.pass(20)
    consumer.client.hangUp()
    consumer.client = next
    expect(consumer.commit(3)).toEqual([0])
    scene.cluster.pass(2000)
    expect(consumer.offsets(['orders'])).toEqual(['orders 3'])
  })

  test('a commit from outside the group reaches a recreated topic even if the coordinator has stale metadata', () => {
    const scene = new Scene(3)
    const leaders = scene.separateLeaders()
    const [tool, admin] = [scene.consumer(), scene.cluster.client(leaders[1])]
    tool.commit(1)
    scene.cluster.network.cut(...leaders)
    admin.call('delete', 'orders')
    admin.create('orders', { partitions: 1 })
    const commit = tool.askCommit(2)
    scene.cluster.pass(100)
    scene.cluster.network.healAll()
    expect(codesOf(tool.client.wait(commit))).toEqual([0])
    expect(tool.offsets(['orders'])).toEqual(['orders 2'])
  })

  test.each([0, 5000])(
    "a member's commit reaches a recreated topic, %i ms after the coordinator has lost the metadata leader",
    (cutForMs: number) => {
      const scene = new Scene(3)
      const leaders = scene.separateLeaders()
      const [member, admin] = [scene.consumer().enter(), scene.cluster.client(leaders[1])]
      member.commit(1)
      scene.cluster.network.cut(...leaders)
      scene.cluster.pass(cutForMs)
      admin.call('delete', 'orders')
      admin.create('orders', { partitions: 1 })
      const commit = member.askCommit(2)
      scene.cluster.pass(3500)
      scene.cluster.network.healAll()
      expect(codesOf(member.client.wait(commit))).toEqual([0])
      expect(member.offsets(['orders'])).toEqual(['orders 2'])
    },
  )

  test("a member's commit needs no metadata leader, and a recreated topic does not inherit it", () => {
    const scene = new Scene(3)
    const leaders = scene.separateLeaders()
    const [member, admin] = [scene.consumer().enter(), scene.cluster.client(leaders[1])]
    member.commit(1)
    scene.cluster.network.cut(...leaders)
    expect(member.commit(2)).toEqual([0])
    scene.cluster.pass(2000)
    const commit = member.askCommit(3)
    scene.cluster.pass(100)
    expect(codesOf(commit.response!)).toEqual([0])
    admin.call('delete', 'orders')
    admin.create('orders', { partitions: 1 })
    scene.cluster.network.healAll()
    expect(member.offsets(['orders'])).toEqual(['orders -1'])
  })

  test('a group that is used again during a slow deletion gets its registration back', () => {
    const scene = new Scene(3)
    const leaders = scene.separateLeaders()
    const [tool, consumer] = [scene.consumer(), scene.consumer()]
    // The mirror must be able to finish while the leader of the metadata log is out of reach.
    scene.create('near', { partitions: 1, replicas: 1 })
    scene.owner.call('move.near', { partition: 0, replicas: [leaders[0]] })
    tool.commit(1, ['near'])
    scene.cluster.pass(15_000)
    scene.cluster.network.cut(...leaders)
    const deletion = tool.client.ask('DeleteGroups', { groupNames: ['g'] })
    scene.cluster.pass(100)
    expect(consumer.enter().commit(0, ['near'])).toEqual([0])
    scene.cluster.pass(5000)
    scene.cluster.network.healAll()
    expect(tool.client.wait(deletion).results).toMatchObject([{ errorCode: 0 }])
    scene.cluster.pass(8000)
    expect(scene.owner.call('group-list').groups).toMatchObject([{ group: 'g' }])
  })

  test('a coordinator that cannot reach the metadata leader hands over to a node that can', () => {
    const scene = new Scene(3)
    const leaders = scene.separateLeaders()
    const third = scene.cluster.names.find((name) => !leaders.includes(name))!
    const consumer = scene.consumer().enter()
    consumer.commit(1)
    scene.cluster.network.cut(...leaders)
    for (let second = 0; second < 14; second += 1) {
      consumer.heartbeat()
      scene.cluster.pass(1000)
    }
    expect(scene.coordinator(third)).toBe(third)
    consumer.client = new KafkaTestClient(scene.cluster, third)
    expect([consumer.heartbeat(), consumer.offsets()]).toEqual([0, ['orders 1']])
  })

  test('a coordinator that is cut off confirms nothing, and ends all waiting requests as it steps down', () => {
    const scene = new Scene(3)
    const first = scene.coordinator()
    const consumer = scene.consumer().enter()
    consumer.commit(1)
    const newcomer = scene.consumer('new')
    const [joiner, reader, unknown] = [scene.consumer(), scene.consumer(), scene.consumer()]
    for (const name of scene.cluster.names)
      if (name !== first) scene.cluster.network.cut(first, name)
    const commit = consumer.askCommit(2)
    const firstCommit = newcomer.askCommit(2)
    const join = joiner.askJoin()
    const heartbeat = unknown.client.ask('Heartbeat', unknown)
    const fetch = reader.client.ask('OffsetFetch', { groupId: 'g' }, 7)
    scene.cluster.pass(1500)
    expect([join, heartbeat, fetch].map(({ response }) => response?.errorCode)).toEqual(
      Array(3).fill(errors.NOT_COORDINATOR),
    )
    for (const { response } of [commit, firstCommit])
      expect(codesOf(response!)).toEqual([errors.NOT_COORDINATOR])
    consumer.client = new KafkaTestClient(scene.cluster, scene.coordinator(scene.otherThan(first)))
    expect([consumer.heartbeat(), consumer.offsets()]).toEqual([0, ['orders 1']])
  })
})

test("a member's commit does not wait for a metadata leader that has lost its quorum", () => {
  const scene = new Scene(4)
  scene.coordinator()
  const { metadataLeader } = scene.owner.call('status')
  // A learner holds no elections, so it goes on naming the old leader.
  const [learner, lost] = ['n4', ['n1', 'n2', 'n3'].filter((name) => name !== metadataLeader)]
  scene.create('near', { partitions: 1, replicas: 1 })
  scene.owner.call('move.near', { partition: 0, replicas: [learner] })
  scene.owner.call('move.$kafka', { partition: 0, replicas: [learner, metadataLeader, lost[0]] })
  scene.cluster.pass(15_000)
  for (let left = 30; left > 0 && scene.coordinator() !== learner; left -= 1)
    scene.cluster.pass(2000)
  const member = scene.consumer('g', learner).enter()
  expect(member.commit(1, ['near'])).toEqual([0])
  for (const name of lost) scene.cluster.crash(name)
  scene.cluster.pass(5000)
  const commit = member.askCommit(2, ['near'])
  scene.cluster.pass(100)
  expect(commit.response && codesOf(commit.response)).toEqual([0])
})
