import {
  chunksOf,
  decodeTransactReply,
  encodeTransactRequest,
  type QuorateError,
  transactionId,
} from '@quorate/protocol'
import { afterEach, describe, expect, test } from 'vitest'
import type { NodeOptions } from '../../src/config/node-environment.ts'
import { type LevelDependencies, NodeLevel } from '../../src/duties/node-level.ts'
import { latestLevel } from '../../src/limits/level.ts'
import { initialMetadata } from '../../src/metadata/initial.ts'
import { readIdentitySync } from '../../src/storage/folder/identity.ts'
import { FakeNode } from '../handlers/fake-node.ts'
import { batchOf } from './client.ts'
import { TestCluster } from './cluster.ts'

let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

/** As an older version would: it knows the first level, and no other. */
const old = { levelMax: 1 }

function startAll(options: Readonly<Record<string, Partial<NodeOptions>>> = {}): void {
  for (const name of cluster.names) cluster.start(name, options[name])
  cluster.untilReady()
}

function statusBy(name: string): { level: number; levelHeldBy: string[] } {
  const { level, levelHeldBy } = cluster.client(name).call('status', undefined)
  return { level, levelHeldBy }
}

function folderLevel(name: string): number {
  return readIdentitySync(cluster.node(name).disk.process(), '/data').formatVersion
}

const untilRaised = () =>
  cluster.until('the level is raised', () =>
    cluster
      .events('n1', 'level.raised')
      .some(({ fields }) => fields['featureLevel'] === latestLevel),
  )

describe('a cluster', () => {
  test('that this version forms begins at its level', () => {
    cluster = TestCluster.ready('formed', 3)
    expect(statusBy('n2')).toEqual({ level: latestLevel, levelHeldBy: [] })
  })

  test('of an older version is raised when the last node knows more; then old ones stay out', () => {
    cluster = new TestCluster('upgraded', 3, { level: 1 })
    startAll({ n2: old, n3: old })
    cluster.pass(30_000)
    expect(statusBy('n1')).toEqual({ level: 1, levelHeldBy: ['n2', 'n3'] })
    cluster.stop('n2')
    cluster.start('n2')
    cluster.untilReady()
    cluster.stop('n3')
    cluster.pass(10_000)
    expect(statusBy('n2')).toEqual({ level: 1, levelHeldBy: ['n3'] })
    expect(cluster.names.map(folderLevel)).toEqual([1, 1, 1])
    cluster.start('n3')
    untilRaised()
    expect(cluster.names.map(folderLevel)).toEqual([latestLevel, latestLevel, latestLevel])
    cluster.until('n3 knows it', () => statusBy('n3').level === latestLevel)
    expect(statusBy('n3').levelHeldBy).toEqual([])
    cluster.stop('n3')
    const refused = expect.objectContaining({ code: 'QUORATE_FORMAT_VERSION' })
    expect(() => cluster.start('n3', old)).toThrow(refused)
  })

  test.each([1, 2])(
    'at level %i writes nothing of groups, and has them after its last upgrade',
    (level) => {
      cluster = new TestCluster('groups', 3, { level })
      startAll({ n3: { levelMax: level } })
      const client = cluster.client('n1')
      const ask = (verb: string, body = '{"topic":"orders","to":"latest"}') =>
        client.wait(client.ask(`$Q.1.${verb}`, chunksOf(Buffer.from(body))))
      const lastIndex = () =>
        client.call('describe', 'orders').partitionStates[0].replicas[0].lastIndex
      client.create('orders')
      client.produce('orders', 'early')
      cluster.pass(1000)
      // The id of a topic counts the entries of the metadata log.
      const [metadataIndex, partitionIndex] = [client.create('first'), lastIndex()]
      expect(ask('join.billing').text).toMatch(
        new RegExp(`UNSUPPORTED.*n3 supports only level ${level}`),
      )
      for (const verb of ['pause.billing', 'delete.billing', 'reset.billing.orders']) {
        expect(ask(`group-${verb}`).error).toBe('QUORATE_UNKNOWN_GROUP')
      }
      expect(ask('group-list').text).toBe('{"groups":[]}')
      expect([client.create('second'), lastIndex()]).toEqual([metadataIndex + 1, partitionIndex])
      expect(cluster.names.map(folderLevel)).toEqual([level, level, level])
      cluster.stop('n3')
      cluster.start('n3')
      untilRaised()
      expect(ask('join.billing').error).toBeUndefined()
      expect(ask('next.billing.orders', '').text).toBe('early')
    },
  )

  test.each([1, 3])(
    'at level %i writes nothing of held records, and has them after its last upgrade',
    (level) => {
      cluster = new TestCluster('held', 3, { level })
      startAll({ n3: { levelMax: level } })
      const client = cluster.client('n1')
      const topicId = client.create('orders', { partitions: 1 })
      const state = () => client.call('describe', 'orders').partitionStates[0]
      const calendar = cluster.simulation.host('calendar')
      const commit = (): string => {
        const id = transactionId(calendar.wallMs() + 10_000, () => 1)
        const batch = batchOf({ values: ['whole'] })
        const operations = [{ kind: 'commit', id, others: [], batch }] as const
        const request = encodeTransactRequest({ topicId, partition: 0, operations })
        const leader = cluster.client(state().leader)
        const { error, payload } = leader.wait(leader.ask('$Q.1.transact', request))
        return error ?? JSON.stringify(decodeTransactReply(payload).results)
      }
      const window = { idempotencyWindowMs: 5000 }
      const askAll = () =>
        [
          client.askJson('clock', undefined),
          client.askJson('create', 'keyed', { partitions: 1, ...window }),
          client.askJson('alter', 'orders', window),
        ].map((pending) => client.wait(pending))
      cluster.pass(1000)
      const [metadataIndex, { lastIndex }] = [client.create('first'), state().replicas[0]]
      for (const { text } of askAll()) {
        expect(text).toMatch(new RegExp(`UNSUPPORTED.*n3 supports only level ${level}`))
      }
      // To be tried again: a client may have heard of the level before this node.
      expect(commit()).toContain('QUORATE_OVERLOADED')
      expect(client.create('second')).toBe(metadataIndex + 1)
      expect(state().replicas[0].lastIndex).toBe(lastIndex)
      expect(client.call('delete', 'second').error).toBeUndefined()
      expect(cluster.names.map(folderLevel)).toEqual([level, level, level])
      cluster.stop('n3')
      cluster.start('n3')
      untilRaised()
      expect(askAll().flatMap(({ error }) => error ?? [])).toEqual([])
      expect(commit()).toContain('committed')
    },
  )

  test('at a higher level links no node that knows less, and raises the folder of a new one', () => {
    cluster = new TestCluster('late', 3, { level: 1 })
    startAll()
    untilRaised()
    cluster.crash('n3')
    cluster.agree('node-replace', 'n3', cluster.client('n1'))
    cluster.form('n3', old)
    cluster.pass(20_000)
    const unsupported = (name: string, peer: string) =>
      cluster
        .events(name, 'mesh.link-failed')
        .filter(({ fields }) => fields['peer'] === peer && fields['code'] === 'QUORATE_UNSUPPORTED')
    expect(unsupported('n1', 'n3')[0]?.fields['detail']).toContain('start n3 with ')
    expect(unsupported('n3', 'n1')[0]?.fields['detail']).toContain(
      'start n3 with quorate 0.0.0-test',
    )
    expect(folderLevel('n3')).toBe(1)
    cluster.crash('n3')
    cluster.start('n3')
    cluster.untilReady()
    expect(folderLevel('n3')).toBe(latestLevel)
  })
})

describe('who needs a level', () => {
  const context = new FakeNode()
  const known: Record<string, number | undefined> = { n2: 2, n3: 1 }
  const dependencies: LevelDependencies = {
    self: 'n1',
    levelMax: undefined,
    folderLevel: 1,
    metadata: () => context.metadata(),
    leadsMetadata: () => false,
    mesh: () => ({ peerLevel: (node) => known[node], requireLevel: () => {} }),
    context: () => context,
    save: (_level, done) => done(undefined),
    event: () => {},
    failed: () => {},
  }
  const level = new NodeLevel(dependencies)
  const answers: (QuorateError | undefined)[] = []
  const wait = () => level.await(2, (error) => answers.push(error))

  test('waits 1.5 s for it, and hears which nodes lack it, and why', () => {
    wait()
    context.pass(1499)
    expect(answers).toEqual([])
    known['n2'] = undefined
    context.pass(1)
    expect(answers).toHaveLength(1)
    expect(answers[0]).toMatchObject({ code: 'QUORATE_UNSUPPORTED', outcome: 'not-applied' })
    const { detail } = answers[0]!
    expect(detail).toBe(
      'the request needs feature level 2, but the cluster is at level 1: n2 is not connected, n3 supports only level 1',
    )
  })

  test('gets a retriable error that names the absent nodes, if only the data directory has the level', () => {
    const restarted = new NodeLevel({ ...dependencies, folderLevel: 2 })
    let answer: QuorateError | undefined
    restarted.await(2, (error) => {
      answer = error
    })
    context.pass(10_000)
    expect(answer).toMatchObject({ retriable: true, outcome: 'not-applied' })
    expect(answer?.detail).toMatch(/needs all its nodes to reach that level: n2 is not connected/)
  })

  test('goes on as soon as the cluster has it, and this node may store what it allows', () => {
    wait()
    const prepared = context.builder.plan.nodes.map(({ id, incarnation }) => {
      return { nodeId: id, incarnation }
    })
    context.builder.request({ kind: 'set-level', requestId: 'n1/x', level: 2, prepared })
    expect(level.has(2)).toBe(false)
    level.applied(context.metadata())
    context.pass(0)
    expect([level.has(2), answers.length, answers[1]]).toEqual([true, 2, undefined])
    context.pass(20_000)
    expect(answers).toHaveLength(2)
    // A replica that is built anew reads its metadata from the beginning.
    level.applied(initialMetadata(context.builder.plan))
    expect(level.has(2)).toBe(true)
  })
})
