// Tries every Kafka API on a locked cluster: without a login, with no right, with each needed right missing, and with
// exactly the needed rights, and with each kind of login. The table does not compile if an API has no row.
import {
  simulatedClientCertificate,
  verifyingCertificate,
} from '@quorate/laboratory/simulator/devices/simulated-tls'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { KafkaErrorName } from '../../src/api/kafka-errors.ts'
import type { AdaptedApi } from '../../src/doors/kafka/exchange.ts'
import { adapters } from '../../src/handlers/kafka/adapters.ts'
import { nearMisses, waysTo } from '../access/needed-rights.ts'
import { type LoginKind, oneRecord, RightsRig } from '../access/rights-rig.ts'
import { acl, anyAcl, upsertion } from './access-rig.ts'
import { errorIn, TopicsClient } from './topics-rig.ts'
import { transactionalBatch } from './transactions-rig.ts'

interface Case {
  /** Each is a right and its resource. */
  readonly needs: readonly string[]
  /** Sends the request, and returns the response. */
  run(by: TopicsClient): unknown
  /** What the audit log names as changed by an allowed request. */
  readonly changes?: string
  /** The answer to an allowed request, if it fails for another reason. */
  readonly allowed?: KafkaErrorName
  /** The answer to a user without the rights, if it is not the authorization error of the resource. */
  readonly refusal?: KafkaErrorName
  /** Rights that are near misses of the needed ones, but allow this request. */
  readonly alsoAllows?: readonly string[]
}

let rig: RightsRig
let admin: TopicsClient
let topicId: string

const loginKinds: readonly LoginKind[] = ['token', 'oidc', 'certificate']
let logins = 0
const nextLoginKind = () => loginKinds[logins++ % loginKinds.length]!

/** Connects as a user of the rig, which must have been added with this kind of login. */
function connect(user: string, kind: LoginKind = 'token'): TopicsClient {
  const client = new TopicsClient(rig.cluster)
  if (kind === 'token') expect(client.logIn(user, user)).toBe(0)
  else if (kind === 'oidc')
    expect(client.logInWithToken(rig.cluster.issuer.issue({ sub: user }, 86_400_000))).toBe(0)
  else client.presentCertificate(simulatedClientCertificate({ uris: [`spiffe://test/${user}`] }))
  return client
}

const as = (rights: readonly string[]) => connect(rig.as(rights).name)

beforeAll(() => {
  rig = new RightsRig(1, { kafka: true, autoCreateTopics: true, issuer: true }).lock()
  rig.cluster.certificate = verifyingCertificate
  admin = as(['admin'])
  topicId = admin.create('orders').topicId
  rig.join('billing', 'orders')
  rig.bury('billing', 'orders')
  admin.request('FindCoordinator', { coordinatorKeys: [groupId] })
  rig.cluster.pass(1000)
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

const groupId = 'readers'
const stranger = { groupId, memberId: 'stranger', generationId: 1 }
const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset: 0 }] }]
const commit = (by: TopicsClient) => by.request('OffsetCommit', { groupId, memberId: '', topics })

const reads = (needs: string[], run: Case['run']): Case => ({ needs, run })
const asMember = (run: Case['run']): Case => ({
  needs: ['group readers'],
  run,
  allowed: 'UNKNOWN_MEMBER_ID',
})
const manages = (topic: string, run: Case['run']): Case => ({
  needs: [`manage ${topic}`],
  run,
  changes: `topic ${topic}`,
})

function managesGroup(run: Case['run']): Case {
  return {
    needs: ['manage-group readers'],
    changes: 'group readers',
    run: (by) => commit(admin) && run(by),
  }
}

/** No producer has this identity, so an allowed request fails without changing anything. */
const producer = { transactionalId: 'unknown', producerId: 1, producerEpoch: 0 }
const inTransaction = (needs: string[], run: Case['run']): Case => ({
  needs: ['transactional-id unknown', ...needs],
  run,
  allowed: 'INVALID_PRODUCER_ID_MAPPING',
})

const listTransactions = (by: TopicsClient) =>
  by.request('ListTransactions', { stateFilters: [], producerIdFilters: [] })

const forAdmins = (run: Case['run'], changes?: string): Case => ({
  needs: ['admin'],
  run,
  refusal: 'CLUSTER_AUTHORIZATION_FAILED',
  ...(changes && { changes }),
})

const creations = [acl('shop', 'READ topic orders')]
const setsQuota = (validateOnly: boolean) => (by: TopicsClient) => {
  const ops = [{ key: 'producer_byte_rate', value: 2048, remove: false }]
  const entries = [{ entity: [{ entityType: 'user', entityName: 'shop' }], ops }]
  return by.request('AlterClientQuotas', { entries, validateOnly })
}

/** Each reset commits another offset, because one that changes nothing is not audited. */
let resets = 0

const table: Record<AdaptedApi, readonly [Case, ...Case[]]> = {
  Produce: [
    reads(['produce orders'], (by) => {
      const topicData = [{ name: 'orders', partitionData: [{ index: 0, records: oneRecord }] }]
      return by.request('Produce', { acks: -1, timeoutMs: 1000, topicData })
    }),
    inTransaction(['produce orders'], (by) => {
      const records = transactionalBatch(producer, 0, ['a'])
      const topicData = [{ name: 'orders', partitionData: [{ index: 0, records }] }]
      return by.request('Produce', { ...producer, acks: -1, timeoutMs: 1000, topicData })
    }),
  ],
  InitProducerId: [
    {
      needs: ['produce anything'],
      run: (by) => by.request('InitProducerId', { transactionTimeoutMs: 0 }),
      refusal: 'CLUSTER_AUTHORIZATION_FAILED',
    },
    {
      needs: ['transactional-id payments', 'produce anything'],
      run: (by) =>
        by.request('InitProducerId', { transactionalId: 'payments', transactionTimeoutMs: 1000 }),
      refusal: 'CLUSTER_AUTHORIZATION_FAILED',
    },
  ],
  AddPartitionsToTxn: [
    inTransaction(['produce orders'], (by) =>
      by.request('AddPartitionsToTxn', {
        ...producer,
        topics: [{ name: 'orders', partitions: [0] }],
      }),
    ),
  ],
  AddOffsetsToTxn: [
    inTransaction(['group readers'], (by) =>
      by.request('AddOffsetsToTxn', { ...producer, groupId }),
    ),
  ],
  TxnOffsetCommit: [
    inTransaction(['group readers', 'consume orders'], (by) =>
      by.request('TxnOffsetCommit', { ...producer, groupId, topics }),
    ),
  ],
  EndTxn: [inTransaction([], (by) => by.request('EndTxn', { ...producer, committed: true }))],
  ListTransactions: [reads([], listTransactions)],
  DescribeTransactions: [
    {
      needs: ['transactional-id unknown'],
      run: (by) => by.request('DescribeTransactions', { transactionalIds: ['unknown'] }),
      allowed: 'TRANSACTIONAL_ID_NOT_FOUND',
      alsoAllows: ['operator'],
    },
  ],
  DescribeProducers: [
    reads(['consume orders'], (by) =>
      by.request('DescribeProducers', { topics: [{ name: 'orders', partitionIndexes: [0] }] }),
    ),
  ],
  Fetch: [
    reads(['consume orders'], (by) => by.fetchAt({ topic: 'orders' })),
    reads(['consume orders'], (by) => by.fetchAt({ topicId })),
    {
      needs: ['group billing', 'consume orders'],
      run: (by) => by.fetchAt({ topic: '__dlq.billing' }),
      refusal: 'TOPIC_AUTHORIZATION_FAILED',
    },
  ],
  ListOffsets: [reads(['describe orders'], (by) => by.offsetAt('orders', -1))],
  OffsetForLeaderEpoch: [
    reads(['describe orders'], (by) => {
      const partitions = [{ partition: 0, leaderEpoch: 1 }]
      return by.request('OffsetForLeaderEpoch', { topics: [{ topic: 'orders', partitions }] })
    }),
  ],
  DescribeCluster: [
    reads([], (by) => by.request('DescribeCluster', { includeClusterAuthorizedOperations: true })),
  ],
  DescribeLogDirs: [
    {
      needs: ['monitor'],
      run: (by) => by.request('DescribeLogDirs', { topics: null }),
      refusal: 'CLUSTER_AUTHORIZATION_FAILED',
    },
  ],
  Metadata: [
    reads([], (by) => by.request('Metadata', {})),
    reads(['describe orders'], (by) => by.topic('orders')),
    reads(['describe orders'], (by) => by.request('Metadata', { topics: [{ topicId }] })),
    {
      needs: ['describe none'],
      run: (by) => by.topic('none'),
      allowed: 'UNKNOWN_TOPIC_OR_PARTITION',
    },
    {
      needs: ['describe-group billing'],
      run: (by) => by.topic('__dlq.billing'),
      refusal: 'TOPIC_AUTHORIZATION_FAILED',
    },
  ],
  CreateTopics: [
    manages('new', (by) => by.create('new')),
    reads(['manage dry'], (by) => by.create('dry', {}, {}, true)),
  ],
  CreatePartitions: [
    manages('growing', (by) => admin.create('growing') && by.grow('growing', 7)),
    reads(['manage growing'], (by) => by.grow('growing', 8, { validateOnly: true })),
  ],
  DeleteTopics: [
    manages('old', (by) => admin.create('old') && by.remove('old')),
    manages('old', (by) => by.remove(null, admin.topic('old', true).topicId)),
  ],
  DeleteRecords: [
    {
      needs: ['manage orders'],
      run: (by) => by.deleteRecords('orders', 0),
      changes: 'topic orders, partition 0, below 0',
    },
  ],
  DescribeConfigs: [
    reads(['describe orders'], (by) => by.describe('orders')),
    reads([], (by) => by.describe('1', 4)),
  ],
  AlterConfigs: [manages('orders', (by) => by.replaceConfigs('orders', { 'retention.ms': '-1' }))],
  IncrementalAlterConfigs: [
    manages('orders', (by) => by.alter('orders', 'delete', { 'retention.ms': null })),
  ],
  AlterPartitionReassignments: [
    {
      needs: [],
      run: (by) => by.request('AlterPartitionReassignments', { topics: [] }),
      allowed: 'INVALID_REPLICA_ASSIGNMENT',
    },
  ],
  ListPartitionReassignments: [reads([], (by) => by.request('ListPartitionReassignments', {}))],
  FindCoordinator: [
    reads([], (by) => by.request('FindCoordinator', { coordinatorKeys: [groupId] })),
  ],
  JoinGroup: [
    asMember((by) => {
      const protocols = [{ name: 'range', metadata: new Uint8Array() }]
      return by.request('JoinGroup', {
        ...stranger,
        sessionTimeoutMs: 6000,
        protocolType: 'consumer',
        protocols,
      })
    }),
  ],
  SyncGroup: [asMember((by) => by.request('SyncGroup', { ...stranger, assignments: [] }))],
  Heartbeat: [asMember((by) => by.request('Heartbeat', stranger))],
  LeaveGroup: [asMember((by) => by.request('LeaveGroup', { groupId, members: [stranger] }))],
  ConsumerGroupHeartbeat: [
    asMember((by) => by.request('ConsumerGroupHeartbeat', { ...stranger, memberEpoch: 1 })),
    {
      ...asMember((by) =>
        by.request('ConsumerGroupHeartbeat', {
          ...stranger,
          memberEpoch: 1,
          subscribedTopicNames: ['orders'],
        }),
      ),
      needs: ['group readers', 'consume orders'],
    },
  ],
  ConsumerGroupDescribe: [
    {
      needs: ['describe-group readers'],
      run: (by) => by.request('ConsumerGroupDescribe', { groupIds: [groupId] }),
      allowed: 'GROUP_ID_NOT_FOUND',
    },
  ],
  OffsetCommit: [
    {
      needs: ['group readers', 'consume orders'],
      run: (by) => {
        const partitions = [{ partitionIndex: 0, committedOffset: ++resets, committedMetadata: '' }]
        const moved = [{ name: 'orders', partitions }]
        return by.request('OffsetCommit', { groupId, memberId: '', topics: moved })
      },
      changes: expect.stringMatching(/^group readers, orders\/0 from \w+ to \d+$/),
    },
  ],
  OffsetFetch: [
    reads(['describe-group readers', 'describe orders'], (by) =>
      by.request('OffsetFetch', {
        groups: [{ groupId, topics: [{ name: 'orders', partitionIndexes: [0] }] }],
      }),
    ),
  ],
  DescribeGroups: [
    reads(['describe-group readers'], (by) => by.request('DescribeGroups', { groups: [groupId] })),
  ],
  ListGroups: [reads([], (by) => by.request('ListGroups', {}))],
  DeleteGroups: [managesGroup((by) => by.request('DeleteGroups', { groupNames: [groupId] }))],
  OffsetDelete: [managesGroup((by) => by.request('OffsetDelete', { groupId, topics: [] }))],
  DescribeAcls: [forAdmins((by) => by.request('DescribeAcls', anyAcl))],
  CreateAcls: [
    forAdmins((by) => by.request('CreateAcls', { creations }), 'user shop, grant consume orders'),
  ],
  DeleteAcls: [
    forAdmins(
      (by) =>
        admin.request('CreateAcls', { creations }) &&
        by.request('DeleteAcls', { filters: creations }),
      'user shop, revoke consume orders',
    ),
  ],
  DescribeUserScramCredentials: [forAdmins((by) => by.request('DescribeUserScramCredentials', {}))],
  AlterUserScramCredentials: [
    forAdmins((by) => {
      const upsertions = [upsertion('shop', 256, 'secret')]
      return by.request('AlterUserScramCredentials', { deletions: [], upsertions })
    }, 'user shop, set SCRAM-SHA-256'),
  ],
  DescribeClientQuotas: [
    forAdmins((by) => by.request('DescribeClientQuotas', { components: [], strict: false })),
  ],
  AlterClientQuotas: [
    forAdmins(setsQuota(false), 'user shop, produceRate 2048'),
    forAdmins(setsQuota(true)),
  ],
}

/** Runs a case as a new user, and returns the answer and the user's audit records. */
function tryAs(rights: readonly string[], run: Case['run'], kind = nextLoginKind()) {
  rig.loginKind = kind
  const user = { name: rig.addUser([...new Set(rights)]), node: 'n1' }
  rig.loginKind = 'token'
  const error = errorIn(run(connect(user.name, kind)))
  return { error, refusals: rig.audit('refused', user), changes: rig.audit('change', user) }
}

test.each(Object.keys(adapters) as AdaptedApi[])(
  '%s needs exactly its rights, and is audited',
  (api) => {
    for (const { needs, run, changes, allowed = 'NONE', refusal, alsoAllows } of table[api]) {
      for (const stranger of [new TopicsClient(rig.cluster), connect('nobody', 'certificate')])
        expect(() => run(stranger)).toThrow('closed')
      const besides = (need: string) =>
        needs.filter((other) => other !== need).map((other) => waysTo(other)[0]!)
      for (const need of needs) {
        const error = need.startsWith('transactional-id')
          ? 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'
          : (refusal ?? `${need.includes('group') ? 'GROUP' : 'TOPIC'}_AUTHORIZATION_FAILED`)
        for (const rights of [
          ...(need === needs[0] ? [[]] : []),
          [...besides(need), ...nearMisses(need).filter((miss) => !alsoAllows?.includes(miss))],
        ])
          expect(tryAs(rights, run), `${rights}`).toMatchObject({
            error,
            refusals: [{ door: 'kafka' }],
            changes: [],
          })
      }
      const exact = needs.flatMap((need) => waysTo(need).map((way) => [way, ...besides(need)]))
      for (const rights of needs.length === 0 ? [[]] : exact) {
        const audited =
          changes === undefined ? [] : [{ door: 'kafka', resource: changes, outcome: 'done' }]
        // A change cannot always be repeated, so those requests take the kinds of login in turn.
        for (const kind of changes === undefined ? loginKinds : [nextLoginKind()])
          expect(tryAs(rights, run, kind), `${rights} by ${kind}`).toMatchObject({
            error: allowed,
            refusals: [],
            changes: audited,
          })
      }
    }
  },
)

test('Metadata creates a topic only for a user who may manage it', () => {
  const run = (by: TopicsClient) => by.topic('wanted', true)
  expect(tryAs([], run).error).toBe('TOPIC_AUTHORIZATION_FAILED')
  expect(tryAs(['produce wanted'], run)).toMatchObject({
    error: 'UNKNOWN_TOPIC_OR_PARTITION',
    refusals: [{ door: 'kafka' }],
  })
  expect(tryAs(['manage wanted'], run)).toMatchObject({
    error: 'NONE',
    changes: [{ resource: 'topic wanted, create' }],
  })
})

test('OffsetDelete also needs the right to describe each topic', () => {
  const { needs, run } = managesGroup((by) => by.request('OffsetDelete', { groupId, topics }))
  expect(tryAs(needs, run)).toMatchObject({
    error: 'TOPIC_AUTHORIZATION_FAILED',
    refusals: [{ door: 'kafka' }],
  })
  expect(tryAs([...needs, 'produce orders'], run).error).toBe('NONE')
})

test('a transaction is shown to its users and to monitors, with the topics that they may describe', () => {
  const transactionalId = 'shown'
  const started = admin.request('InitProducerId', { transactionalId, transactionTimeoutMs: 60_000 })
  const added = [{ name: 'orders', partitions: [0] }]
  admin.request('AddPartitionsToTxn', { ...started, transactionalId, topics: added })
  const shownTo = (by: TopicsClient) => [
    listTransactions(by).transactionStates.some((each) => each.transactionalId === transactionalId),
    by.request('DescribeTransactions', { transactionalIds: [transactionalId] })
      .transactionStates[0]!.topics.length,
  ]
  expect(shownTo(as(['monitor']))).toEqual([true, 1])
  expect(shownTo(as(['transactional-id shown']))).toEqual([true, 0])
  expect(shownTo(as(['transactional-id other', 'consume orders']))).toEqual([false, 0])
})

test('no list or lookup by UUID names what the user may not describe', () => {
  commit(admin)
  const shownTo = (by: TopicsClient) =>
    JSON.stringify([
      by.names(),
      by.request('Metadata', { topics: [{ topicId }] }),
      by.remove(null, topicId),
      by.request('ListGroups', {}),
      by.request('OffsetFetch', { groups: [{ groupId }] }),
    ])
  expect(shownTo(as(['monitor']))).toMatch(/billing.*orders/)
  expect(shownTo(as(['group readers']))).not.toMatch(/billing|orders/)
})
