// The operations behind the console, on simulated clusters: `partitions`, `usage`, `rates` and `changes`.
import { chunksOf, emptyChunks, errorBody, QuorateError } from '@quorate/protocol'
import type {
  ChangesReply,
  ClusterChange,
  PartitionSummary,
  RatesReply,
  ReplyOf,
} from '@quorate/protocol/private'
import { afterEach, describe, expect, test } from 'vitest'
import { rowRoles } from '../../../src/handlers/activity/replica-rows.ts'
import { limits } from '../../../src/limits/limits.ts'
import { FakeNode, jsonBytes, TestRequest } from '../../handlers/fake-node.ts'
import type { TestClient } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'

let cluster: TestCluster

afterEach(() => expect(cluster?.defects ?? []).toEqual([]))

/** Starts a cluster with the topic `jobs`, and returns a client of `n1`. */
function start(nodes: number, partitions: number, replicas = 3): TestClient {
  cluster = TestCluster.ready('activity', nodes)
  const client = cluster.client('n1')
  client.create('jobs', { partitions, replicas })
  cluster.pass(500)
  return client
}

function produce(client: TestClient, count: number, partitions: number): void {
  for (let at = 0; at < count; at += 1) {
    client.produce('jobs', 'value', { 'q-partition': `${at % partitions}`, 'q-key': `${at}` })
  }
}

/** Takes one message of the group `mail`, and answers it with `+ACK` or `+TERM`. */
function settle(client: TestClient, how: string): void {
  const { reply } = client.wait(client.ask('$Q.1.next.mail.jobs', emptyChunks))
  const answer = client.wait(client.ask(reply!, chunksOf(new TextEncoder().encode(how))))
  expect(answer.error).toBeUndefined()
}

function timed<Result>(run: () => Result): [Result, number] {
  const startMs = cluster.simulation.nowMs
  return [run(), cluster.simulation.nowMs - startMs]
}

const partitionsOf = (client: TestClient): PartitionSummary[] =>
  client.call('partitions', undefined).partitions
const rolesAt = (partitions: readonly PartitionSummary[], node: string): string[] =>
  partitions.flatMap(({ replicas }) => replicas.find((each) => each.node === node)?.role ?? [])
const rates = (client: TestClient, body: object = {}): Required<RatesReply> =>
  client.call('rates', undefined, body)

/** Returns the count that a series of rates adds up to. All its steps must be 2 s long. */
function total(series: readonly (number | null)[]): number {
  return series.reduce((sum: number, rate) => sum + 2 * (rate ?? 0), 0)
}

describe('partitions', () => {
  test('lists each partition once across pages, with its leader and its replicas', () => {
    const client = start(3, 3)
    client.create('jobs.done', { partitions: 2, replicas: 1 })
    cluster.pass(500)
    const first = client.call('partitions', undefined, { limit: 4 })
    const second = client.call('partitions', undefined, { limit: 4, after: first.next })
    const all: PartitionSummary[] = [...first.partitions, ...second.partitions]
    expect(all.map(({ topic, partition }) => `${topic}/${partition}`).join(' ')).toBe(
      'jobs/0 jobs/1 jobs/2 jobs.done/0 jobs.done/1',
    )
    expect(second).toEqual({ partitions: [all[4]], total: 5, leaderless: 0 })
    for (const { leader, replicas } of all) {
      for (const { node, ...state } of replicas) {
        expect(state).toEqual({ role: node === leader ? 'leader' : 'follower', behind: 0 })
      }
    }
    expect(client.call('partitions', undefined, { topic: 'jobs.done' }).total).toBe(2)
    const unknown = client.wait(client.askJson('partitions', undefined, { topic: 'none' }))
    expect(unknown.error).toBe('QUORATE_UNKNOWN_TOPIC')
  })

  test('answers quickly when a node is frozen or dead, and without a quorum', () => {
    const client = start(3, 3)
    cluster.node('n3').pause()
    const [frozen, frozenMs] = timed(() => partitionsOf(client))
    expect(rolesAt(frozen, 'n3')).toEqual(['unreachable', 'unreachable', 'unreachable'])
    expect(frozenMs).toBeLessThan(700)

    cluster.pass(1500)
    const led = partitionsOf(client).find(({ partition }) => frozen[partition]!.leader === 'n1')!
    client.produce('jobs', 'value', { 'q-partition': `${led.partition}` })
    const { replicas } = partitionsOf(client)[led.partition]!
    expect(replicas).toContainEqual({ node: 'n3', role: 'unreachable', behind: 1 })

    cluster.crash('n2')
    cluster.pass(1500)
    const [alone, aloneMs] = timed(() => client.call('partitions', undefined))
    expect(alone).toMatchObject({ total: 3, leaderless: 3 })
    expect(aloneMs).toBeLessThan(50)
  })

  test('does not show a deposed leader beside its successor', () => {
    const node = new FakeNode()
    const topicId = node.create('jobs')
    const request = new TestRequest('partitions', undefined)
    node.handle(request)
    const terms: Record<string, number> = { n2: 4, n3: 5 }
    for (const { node: name, answer } of node.questions) {
      answer({ answer: [[topicId, 0, rowRoles.indexOf('leader'), terms[name], 0]] })
    }
    const { partitions } = request.json
    expect(partitions).toMatchObject([{ leader: 'n3', term: 5 }])
    expect([...rolesAt(partitions, 'n2'), ...rolesAt(partitions, 'n3')]).toEqual([
      'follower',
      'leader',
    ])
  })

  test('shows the replicas of older nodes as unknown, and their leader while it is connected', () => {
    const node = new FakeNode()
    node.leads({ topicId: node.create('jobs'), partition: 0 }, 'n2')
    const ask = (): ReplyOf<'partitions'> => {
      const request = new TestRequest('partitions', undefined)
      node.handle(request)
      for (const { answer } of node.questions.splice(0)) {
        answer(errorBody(new QuorateError('QUORATE_INVALID_REQUEST', 'question replica-rows')))
      }
      return request.json
    }
    const { partitions } = ask()
    expect(partitions).toMatchObject([{ leader: 'n2' }])
    expect(rolesAt(partitions, 'n3')).toEqual(['unknown'])
    node.down.add('n2')
    const later = ask()
    expect([later.leaderless, ...rolesAt(later.partitions, 'n2')]).toEqual([1, 'unreachable'])
  })
})

test.each(['frozen', 'cut off'])('reports do not wait for a node that is known to be %s', (how) => {
  const client = start(3, 3)
  produce(client, 3, 3)
  settle(client, '+ACK')
  if (how === 'frozen') cluster.node('n3').pause()
  else cluster.network.isolate('n3')
  cluster.pass(3000)
  const paths = ['status', 'describe.jobs', 'group-list', 'group-describe.mail', 'diagnose']
  const slow = [...paths, 'txn-list', 'usage', 'rates', 'partitions'].filter((path) => {
    const [{ error }, tookMs] = timed(() => client.wait(client.ask(`$Q.1.${path}`, jsonBytes({}))))
    return error !== undefined || tookMs > 100
  })
  expect(slow).toEqual([])
})

describe('rates', () => {
  test.each([3, 5])('of %i nodes keep their past when a node dies or restarts', (nodes) => {
    const client = start(nodes, 5)
    produce(client, 20, 5)
    for (const how of ['+ACK', '+ACK', '+ACK', '+TERM']) settle(client, how)
    cluster.pass(6000)
    const expectPast = (missing: string[]): void => {
      const [all, topic, group] = [{}, { topic: 'jobs' }, { group: 'mail' }].map((body) =>
        rates(client, body),
      )
      expect(all!.missing).toEqual(missing)
      // The cluster's figure includes the dead letter.
      expect([total(all!.produced), total(topic!.produced)]).toEqual([21, 20])
      expect([total(all!.acknowledged), total(all!.failed)]).toEqual([3, 1])
      expect([total(group!.acknowledged), total(group!.failed)]).toEqual([3, 1])
      expect(group!.lag[group!.timesMs.indexOf(timeMs)]).toBe(16)
      expect(Math.max(...group!.lag.map((lag) => lag ?? 0))).toBeLessThanOrEqual(20)
    }
    const timeMs = rates(client).timesMs.at(-1)!
    expectPast([])
    cluster.crash('n2')
    cluster.pass(4000)
    expectPast(['n2'])
    cluster.start('n2')
    cluster.pass(4000)
    cluster.crash('n3')
    cluster.pass(4000)
    expectPast(['n3'])
  })

  test('show the age of a lag, commit latency, and null for what nobody measured', () => {
    const client = start(3, 3)
    produce(client, 4, 3)
    settle(client, '+ACK')
    const startMs = cluster.simulation.nowMs
    cluster.pass(22_000)
    const group = rates(client, { group: 'mail' })
    expect(group.timesMs.at(-1)! - group.timesMs[0]!).toBeGreaterThan(3_570_000)
    expect([group.lag[0], group.acknowledged[0]]).toEqual([null, null])
    expect(group.lag.slice(-5)).toEqual([3, 3, 3, 3, 3])
    const ages = group.lagAgeMs.slice(-9) as number[]
    expect(ages).toEqual(ages.toSorted((one, other) => one - other))
    expect(ages).not.toContain(null)
    expect(cluster.simulation.nowMs - startMs - ages.at(-1)!).toBeLessThan(3000)
    const { commitP50Ms, commitP99Ms } = rates(client)
    const at = commitP50Ms.findIndex((value) => value !== null)
    expect(commitP50Ms[at]).toBeGreaterThan(0)
    expect(commitP99Ms[at]).toBeGreaterThan(commitP50Ms[at]!)
    expect(commitP50Ms.at(-1)).toBeNull()

    const sinceMs = group.timesMs.at(-1)!
    cluster.crash('n2')
    cluster.crash('n3')
    cluster.pass(6000)
    const later = rates(client, { group: 'mail', sinceMs })
    expect(later.timesMs[0]).toBe(sinceMs + 2000)
    expect([later.lag.at(-1), later.acknowledged.at(-1)]).toEqual([null, null])
  })
})

test('rates follow a partition that moves, and outlast its topic', () => {
  const client = start(4, 1)
  produce(client, 10, 1)
  // The followers apply the last record with the next heartbeat, and must count it before they hear of the move.
  cluster.pass(300)
  const old = partitionsOf(client)[0]!.replicas.map(({ node }) => node)
  const replicas = [cluster.names.find((name) => !old.includes(name))!, old[0]!, old[1]!]
  client.call('move', 'jobs', { partition: 0, replicas })
  // Until all nodes have heard of the move, they count the same record in different sections.
  cluster.pass(300)
  produce(client, 10, 1)
  cluster.pass(6000)
  expect(rolesAt(partitionsOf(client), replicas[0]!)).toHaveLength(1)
  expect(total(rates(client, { topic: 'jobs' }).produced)).toBe(20)
  client.call('delete', 'jobs')
  cluster.pass(21_000)
  expect(total(rates(client).produced)).toBe(20)
})

describe('usage', () => {
  test('counts each partition once, and leaves out what no replica can tell', () => {
    const client = start(3, 3)
    client.create('single', { partitions: 3, replicas: 1 })
    cluster.pass(6000)
    produce(client, 12, 3)
    cluster.pass(3000)
    const [jobs, single] = client.call('usage', undefined).topics
    expect(jobs).toMatchObject({ topic: 'jobs', records: 12, delayed: 0, recordsPerSecond: 2 })
    expect(jobs.sizeBytes).toBeGreaterThan(6 * jobs.bytesPerSecond)
    expect(single).toMatchObject({ records: 0, recordsPerSecond: 0 })
    expect(client.call('usage', undefined, { after: 'jobs' }).topics).toEqual([single])
    cluster.crash('n2')
    expect(client.call('usage', undefined).topics).toMatchObject([{ records: 12 }, {}])
    expect(client.call('usage', undefined).topics[1]).toEqual({ topic: 'single' })
  })
})

describe('changes', () => {
  const changes = (client: TestClient, body: object = {}): ChangesReply =>
    client.call('changes', undefined, body)

  test('wakes a long poll at an election, and waits out its time without a quorum', () => {
    const client = start(3, 3)
    const before = changes(client)
    expect(before.changes).toContainEqual(
      expect.objectContaining({ kind: 'topic-created', topic: 'jobs' }),
    )
    const { partition, term } = partitionsOf(client).find(({ leader }) => leader === 'n2')!
    cluster.crash('n2')
    const seen: ClusterChange[] = []
    let after = before.next
    while (!seen.some((change) => change.partition === partition)) {
      const reply = changes(client, { after, waitMs: 10_000 })
      const nowMs = cluster.node('n1').host!.wallMs()
      expect(nowMs - reply.changes[0]!.timestampMs).toBeLessThan(100)
      seen.push(...reply.changes)
      after = reply.next
    }
    expect(seen[0]).toMatchObject({ kind: 'node-down', node: 'n2' })
    expect(seen.find((change) => change.partition === partition)!.term).toBeGreaterThan(term)

    cluster.crash('n3')
    cluster.pass(1000)
    const { next } = changes(client)
    const [empty, waitedMs] = timed(() => changes(client, { after: next, waitMs: 12_000 }))
    expect(empty).toEqual({ changes: [], next })
    expect(waitedMs).toBeGreaterThanOrEqual(12_000)
  })

  test('counts towards the limit on long polls until its caller has left', () => {
    const node = new FakeNode()
    node.longPolls.admit(limits.longPollWaitsMax - 1)
    const ask = (): TestRequest => {
      const request = new TestRequest('changes', undefined, { waitMs: 10_000 })
      node.handle(request)
      return request
    }
    const first = ask()
    expect(ask().code).toBe('QUORATE_OVERLOADED')
    first.caller.close()
    node.pass(1)
    expect(ask().replies).toEqual([])
  })

  test('says that changes are missed after a restart, and does not repeat old topics', () => {
    const { next } = changes(start(3, 1))
    cluster.crash('n1')
    cluster.start('n1')
    cluster.untilReady()
    const client = cluster.client('n1')
    client.call('delete', 'jobs')
    const reply = changes(client, { after: next })
    expect(reply.missed).toBe(true)
    const kinds = reply.changes.map(({ kind }) => kind).filter((kind) => kind !== 'leader')
    expect(kinds).toEqual(['node-up', 'node-up', 'topic-deleted'])
  })
})
