import {
  apiSubject,
  chunksOf,
  decodeTransactReply,
  encodeTransactRequest,
  type PartitionName,
  type TransactOperation,
  type TransactResult,
  transactionId,
} from '@quorate/protocol'
import { afterEach, expect, test } from 'vitest'
import { batchOf, type TestClient } from './client.ts'
import { TestCluster } from './cluster.ts'

let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

/** A topic of one partition with one replica. */
interface Lone extends PartitionName {
  readonly name: string
  readonly node: string
}

const timeoutMs = 5000

function create(name: string): Lone {
  const client = cluster.client('n1')
  const topicId = client.create(name, { partitions: 1, replicas: 1 })
  const { node } = client.call('describe', name).partitionStates[0].replicas[0]
  return { name, topicId, partition: 0, node }
}

function transact(to: Lone, operation: TransactOperation): TransactResult {
  const client = cluster.client(to.node)
  const request = encodeTransactRequest({ ...to, operations: [operation] })
  const { payload } = client.wait(client.ask(apiSubject('transact'), request))
  return decodeTransactReply(payload).results[0]!
}

/** Gives the commit that is still to be sent. */
function hold(home: Lone, holder: Lone): () => void {
  const { nowMs } = cluster.client(home.node).call('clock', undefined)
  const id = transactionId(Math.floor(nowMs) + timeoutMs, () => home.topicId >>> 0)
  const batch = batchOf({ values: ['held'] })
  expect(transact(holder, { kind: 'hold', id, part: 0, parts: 1, home, batch })).toBe('open')
  const commit = {
    kind: 'commit',
    id,
    others: [holder],
    batch: chunksOf(new Uint8Array()),
  } as const
  return () => cluster.until('it is committed', () => transact(home, commit) === 'releasing')
}

/** The home has committed, and the holder's node went down before it heard of that. */
function unreleased(seed: string): { home: Lone; holder: Lone; client: TestClient } {
  cluster = TestCluster.ready(seed, 3)
  const [home, holder] = [create('home'), create('holder')]
  const commit = hold(home, holder)
  cluster.crash(holder.node)
  commit()
  return { home, holder, client: cluster.client(home.node) }
}

function untilTopics(count: number): void {
  const client = cluster.client('n1')
  cluster.until(`${count} topics are left`, () => {
    cluster.pass(200)
    return client.call('list', undefined).topics.length === count
  })
}

function endOf({ node, name }: Lone): number {
  return cluster.client(node).call('offsets', name, { partition: 0, at: 'latest' }).offset
}

test('a deleted home waits for its holder, says so, and goes under a later leader by itself', () => {
  const { holder, client } = unreleased('waits')
  expect(client.call('delete', 'home').error).toMatchObject({
    code: 'QUORATE_TIMEOUT',
    message: expect.stringMatching(/home is closing.*partition 0 \(another partition has not/),
  })
  expect(client.call('describe', 'home').closing).toBe(true)
  expect(client.call('list', undefined).topics[1]).toMatchObject({ topic: 'home', closing: true })
  for (const name of cluster.names) if (name !== holder.node) cluster.crash(name, 'power')
  cluster.pass(timeoutMs)
  for (const name of cluster.names) cluster.start(name)
  cluster.untilReady()
  untilTopics(1)
  expect(endOf(holder)).toBe(1)
})

test('a home that is lost is named, and goes by force at the price of what it had not told', () => {
  const { home, holder } = unreleased('force')
  cluster.crash(home.node)
  cluster.start(holder.node)
  cluster.until('the holder is back', () => cluster.isReady(holder.node))
  const client = cluster.client(holder.node)
  expect(client.call('delete', 'home').error.message).toMatch(/home is closing.*partition 0/)
  expect(client.call('delete', 'home', { force: 'yes' }).error.code).toBe('QUORATE_INVALID_REQUEST')
  expect(client.call('delete', 'home', { force: true })).toEqual({
    topic: 'home',
    topicId: home.topicId,
    warning: expect.stringMatching(/^home was deleted .* partition 0 .* may be incomplete/),
  })
  expect(cluster.events(holder.node, 'cluster.data-at-risk')).toHaveLength(1)
  cluster.pass(timeoutMs)
  expect(endOf(holder)).toBe(0)
})

test('a home goes when the lost topic that it waits for is deleted', () => {
  const { client } = unreleased('holder-lost')
  const deletion = client.askJson('delete', 'home')
  cluster.pass(1000)
  expect(deletion.answer).toBeUndefined()
  expect(client.call('delete', 'holder').error).toBeUndefined()
  expect(client.wait(deletion).error).toBeUndefined()
  expect(client.call('list', undefined).topics).toEqual([])
})

test('two closing topics that hold for each other both go', () => {
  cluster = TestCluster.ready('mutual', 3)
  const leader = cluster.client('n1').call('status', undefined).metadataLeader
  const apart = ['a', 'b', 'c'].map(create).filter(({ node }) => node !== leader)
  const [one, other] = apart as [Lone, Lone]
  const commits = [hold(one, other), hold(other, one)]
  cluster.network.cut(one.node, other.node)
  for (const commit of commits) commit()
  for (const { name, node } of [one, other]) {
    expect(cluster.client(node).call('delete', name).error.message).toContain('has not released')
  }
  cluster.network.healAll()
  untilTopics(1)
})
