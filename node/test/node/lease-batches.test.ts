// Receiving and settling many messages with one HTTP request, on a simulated cluster.
import { chunksOf, QuorateError, type Verb } from '@quorate/protocol'
import {
  type PlainSettleKind,
  parseLease,
  type ReplyOf,
  type RequestOf,
} from '@quorate/protocol/private'
import { expect, test, vi } from 'vitest'
import { ConnectedCaller, type Login } from '../../src/api/caller.ts'
import type { ReceivedMessages } from '../../src/api/received-messages.ts'
import type { ApiCall } from '../../src/api/request.ts'
import { MeshPeers } from '../../src/doors/nats/peers.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { TestCluster } from './cluster.ts'

const noTerms = { headers: [], delay: undefined, ttl: undefined, idempotencyKey: undefined }

/** Calls operations at n1 as the HTTP door does, for the topic `jobs` and the group `workers`. */
function doorOf(cluster: TestCluster, login?: Login) {
  function call<Each extends Verb>(verb: Each, body: RequestOf<Each>, more = {}): ReplyOf<Each> {
    let outcome: ReplyOf<Each> | QuorateError | undefined
    const end = (value: typeof outcome) => {
      outcome = value
    }
    const caller = Object.assign(new ConnectedCaller('http', 1), { login })
    cluster.node('n1').broker!.api.dispatch({
      ...{ verb, topic: 'jobs', group: 'workers', body, caller, respond: end, fail: end },
      ...{ isForwarded: false, deadlineMs: undefined, hasShortTimeout: false, ...more },
    } as ApiCall<Each>)
    cluster.until(`${verb} is answered`, () => outcome !== undefined)
    if (outcome instanceof QuorateError) throw outcome
    return outcome!
  }
  const receive = () => call('receive', { max: 1000, waitMs: 500 }).messages
  const settle = (kind: PlainSettleKind, names: readonly string[]): string[] =>
    call('http-settle', { kind, leases: names.map((name) => parseLease(name)!) }).results.map(
      (result) => ('ok' in result ? 'ok' : result.error.code),
    )
  return { call, receive, settle }
}

/** Returns a cluster in which each node leads a partition with 150 messages. */
function withBacklog(level: number) {
  const cluster = TestCluster.ready('lease-batches', 3, { level, levelMax: level })
  const door = doorOf(cluster)
  cluster.client('n1').create('jobs', { partitions: 3 })
  const records = Array.from({ length: 450 }, (_, at) => ({
    ...noTerms,
    key: undefined,
    partition: at % 3,
    value: chunksOf(),
  }))
  door.call('send', { records })
  door.settle('give-back', leasesOf(door.receive()))
  cluster.pass(1000)
  return { cluster, ...door }
}

const leasesOf = (messages: readonly { lease: string }[]) => messages.map(({ lease }) => lease)

test.each([
  { level: 8, perReply: 450, singleRequests: 0 },
  { level: 7, perReply: 100, singleRequests: 600 },
])(
  'at level $level, a batch is given back without an attempt, and acknowledged with a result for each lease',
  ({ level, perReply, singleRequests }) => {
    const { cluster, receive, settle } = withBacklog(level)
    const receiveAll = () => {
      const all = [...receive()]
      expect(all).toHaveLength(perReply)
      while (all.length < 450) all.push(...receive())
      return all
    }
    const first = leasesOf(receiveAll())
    const invoked = vi.spyOn(MeshPeers.prototype, 'invoke')
    expect(settle('give-back', first)).toEqual(Array(450).fill('ok'))
    const second = receiveAll()
    expect(new Set(second.map(({ attempt }) => attempt))).toEqual(new Set([1]))
    const [ended, unknown] = [first.find((name) => name.startsWith('n1'))!, 'n9.1-1']
    const lost = 'QUORATE_LEASE_LOST'
    expect(settle('ack', [ended, ...leasesOf(second), unknown])).toEqual([
      lost,
      ...Array(450).fill('ok'),
      lost,
    ])
    expect(invoked.mock.calls.filter(([, { verb }]) => verb === 'ack')).toHaveLength(singleRequests)
    invoked.mockRestore()
    for (const name of cluster.names) cluster.crash(name, 'power')
    for (const name of cluster.names) cluster.start(name)
    cluster.untilReady()
    cluster.pass(2000)
    expect(receive()).toEqual([])
    expect(cluster.defects).toEqual([])
  },
)

test.each([8, 7])(
  'at level %i, the values of all nodes arrive unchanged in the form that the reply names',
  (level) => {
    const { call, receive } = withBacklog(level)
    while (receive().length > 0);
    const values = [Buffer.of(0xff, 0x0a), Buffer.from('"é"\n'), Buffer.of(), null]
    const records = [0, 1, 2].flatMap((partition) =>
      values.map((value, at) => ({
        ...noTerms,
        key: Buffer.from(`${at}`),
        partition,
        value: value && chunksOf(value),
      })),
    )
    call('send', { records })
    const reply = call('receive', { max: 100 }, { takesRawValues: true }) as ReceivedMessages
    const bytes = Buffer.from(reply.toBytes())
    let end = bytes.indexOf('\n') + 1
    const { messages } = JSON.parse(bytes.toString('utf8', 0, end))
    expect([reply.hasRawValues, messages.length]).toEqual([level === 8, 12])
    for (const { key, valueBytes, value, valueBase64 } of messages) {
      const raw = valueBytes === undefined ? null : bytes.subarray(end, end + valueBytes)
      const text = value ?? valueBase64
      const inJson = text === undefined ? null : Buffer.from(text, valueBase64 ? 'base64' : 'utf8')
      expect(reply.hasRawValues ? raw : inJson).toEqual(values[Number(key)])
      end += valueBytes ?? 0
    }
    expect(end).toBe(bytes.length)
  },
)

test('only the leases of a node that has died fail, and their messages are delivered again', () => {
  const { cluster, receive, settle } = withBacklog(8)
  const messages = receive()
  cluster.crash('n2')
  const results = settle('ack', leasesOf(messages))
  const failed = messages.filter((_, at) => results[at] !== 'ok')
  expect(failed).toHaveLength(150)
  expect(failed.every(({ lease }) => lease.startsWith('n2'))).toBe(true)
  cluster.pass(3000)
  expect(receive().map(({ id }) => id)).toEqual(failed.map(({ id }) => id))
})

test('a lease is not confirmed while its acknowledgement cannot be committed', () => {
  const { cluster, receive, settle } = withBacklog(8)
  const own = leasesOf(receive()).filter((name) => name.startsWith('n1'))
  for (const name of ['n2', 'n3']) cluster.crash(name)
  expect(settle('ack', own)).toEqual(Array(150).fill('QUORATE_UNKNOWN_OUTCOME'))
})

test('each lease of a batch needs the right to its own group', () => {
  const rig = new RightsRig(1).lock()
  const [mine, other] = ['mine', 'other'].map((group) => {
    rig.create(group)
    return rig.plainLease(group, group).split('.').slice(-2).join('.')
  }) as [string, string]
  const { name } = rig.as(['consume mine', 'group mine'])
  const { credentials } = rig.cluster.node('n1').broker!.api.guard.current.table!.users.get(name)!
  const { settle } = doorOf(rig.cluster, { user: name, credential: credentials[0]!.id })
  expect(settle('give-back', [other])).toEqual(['QUORATE_PERMISSION'])
  expect(settle('ack', [mine, other])).toEqual(['ok', 'QUORATE_PERMISSION'])
  expect(rig.owner.call('group-describe.other').topics[0].lag).toBe(1)
  expect(() => doorOf(rig.cluster).settle('ack', [other])).toThrow()
})

test('the metrics count each lease of a batch as one request with the verb ack', () => {
  const { cluster, receive, settle } = withBacklog(8)
  const series = /^quorate_request_duration_seconds_count\{verb="ack".* (\d+)$/m
  const acks = () => Number(series.exec(cluster.node('n1').broker!.metrics.render())?.[1])
  const before = acks()
  settle('ack', leasesOf(receive()))
  expect(acks() - before).toBe(450)
})
