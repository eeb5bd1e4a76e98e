// Restores backups into simulated clusters of other sizes, and goes on using them.

import { oldNodeWarnings } from '@quorate/cli/common/old-node-warnings'
import { ownerLogin } from '@quorate/node/access/owner'
import { tokenVerifier } from '@quorate/node/access/verifiers'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { latestLevel } from '@quorate/node/limits/level'
import { MetadataMachine } from '@quorate/node/metadata/machine'
import { manifestPaths } from '@quorate/node/storage/folder/manifest'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { dumpStorage } from '@quorate/node/storage/offline/dump'
import { verifyStorage } from '@quorate/node/storage/offline/verify'
import {
  apiSubject,
  chunksOf,
  decodeTransactReply,
  encodeTransactRequest,
  type TransactOperation,
  transactionId,
} from '@quorate/protocol'
import { afterEach, expect, test } from 'vitest'
import { batchOf } from '../../../node/test/node/client.ts'
import { TestCluster } from '../../../node/test/node/cluster.ts'
import { GroupRig, offsetsOf } from '../../../node/test/node/raw-member.ts'
import { formatAll, recordsOf, restore, restorePlan, salvageAll, startAll } from '../restore-rig.ts'
import { takeBackup } from '../take-backup.ts'

let cluster: TestCluster
afterEach(() => expect(cluster.defects).toEqual([]))

const kib = 1024
const hourMs = 3_600_000
const client = (name = 'n1') => cluster.client(name)
const valuesOf = (topic: string) => recordsOf(cluster, topic).map(({ value }) => value)
const dumpOf = (name: string) => dumpStorage(cluster.node(name).disk.syncedView(), '/data').groups

/** Sends records with the values `prefix0`, `prefix1` and so on, and returns those values. */
function send(topic: string, prefix: string, count: number, sizeBytes = 0): string[] {
  const sender = client(cluster.names.find((name) => cluster.node(name).running))
  return Array.from({ length: count }, (_, at) => {
    const value = `${prefix}${at}`.padEnd(sizeBytes, '.')
    expect(sender.produce(topic, value).error).toBeUndefined()
    return value
  })
}

/** Returns the metadata in the newest checkpoint of n1. */
function storedMetadata(): MetadataMachine {
  return MetadataMachine.restore(dumpOf('n1')[0]!.checkpoint!.state)
}

function untilSettled(): void {
  const asker = client()
  const isSettled = () => {
    cluster.pass(500)
    const { movesCount, underReplicatedCount } = asker.call('status', undefined)
    return movesCount + underReplicatedCount === 0
  }
  cluster.until('every replica has caught up', isSettled, 60_000)
}

test.each([1, 2, 3, 5, 7])('%i nodes derive identical logs from a backup, and go on', (count) => {
  cluster = TestCluster.ready('sizes', 3)
  const topicId = client().create('orders', { segmentBytes: 16 * kib })
  client().create('wide', { partitions: 4, replicas: 2 })
  const kept = send('orders', 'kept', 12, 4 * kib)
  const from = takeBackup(cluster).backup
  send('orders', 'lost', 3)
  const { clusterId } = cluster.plan
  for (const name of cluster.names) cluster.crash(name)
  const { plan, summary } = restorePlan(cluster, from, count)
  formatAll(cluster, from, plan)

  const copies = new Map<string, unknown[]>()
  for (const name of cluster.names) {
    expect(verifyStorage(cluster.node(name).disk.syncedView(), '/data').clean).toBe(true)
    for (const { group, rows, checkpoint, term, replicaId, entries } of dumpOf(name)) {
      const voters = [...entries()].at(-1)?.configuration?.voters
      if (group.topicId !== 0) expect(voters).toContain(replicaId)
      const copy = { term, checkpoint, chains: [...rows].map(({ chain }) => chain) }
      copies.set(shardKey(group), [...(copies.get(shardKey(group)) ?? []), copy])
    }
  }
  for (const each of copies.values()) expect(each).toEqual(each.map(() => each[0]))
  const replicas = [count, Math.min(3, count), ...Array(4).fill(Math.min(2, count))]
  expect([...copies.values()].map(({ length }) => length).sort()).toEqual(replicas.sort())
  const reduced = summary.reduced.map(({ topic }) => topic)
  expect(reduced).toEqual(['orders', 'wide'].slice(0, Math.max(0, 3 - count)))

  startAll(cluster)
  expect(client().call('status', undefined).clusterId).not.toBe(clusterId)
  expect(client().call('describe', 'orders').topicId).toBe(topicId)
  const added = send('orders', 'new', 3)
  untilSettled()
  for (const name of cluster.names) cluster.crash(name, 'power')
  startAll(cluster)
  const records = recordsOf(cluster, 'orders')
  expect(records.map(({ value }) => value)).toEqual([...kept, ...added])
  expect(records[kept.length]!.offset).toBeGreaterThan(hourMs * 1000)
  expect(client().call('alter', 'orders', { retentionMs: hourMs }).error).toBeUndefined()
})

test('retention deletes restored segments, also of a log that it had shortened before', () => {
  cluster = TestCluster.ready('retention', 1)
  client().create('orders', { segmentBytes: 16 * kib, retentionBytes: 64 * kib })
  send('orders', 'old', 30, 4 * kib)
  cluster.pass(5000)
  const before = recordsOf(cluster, 'orders')
  expect(before[0]!.offset).toBeGreaterThan(0)
  restore(cluster, takeBackup(cluster).backup, 1)
  expect(recordsOf(cluster, 'orders')).toEqual(before)
  send('orders', 'new', 8, 4 * kib)
  cluster.pass(5000)
  const after = recordsOf(cluster, 'orders')
  expect(after[0]!.offset).toBe(before[0]!.offset + 8)
})

test('a restored node rebuilds its manifest if both copies are lost', () => {
  cluster = TestCluster.ready('manifests', 1)
  client().create('orders')
  const values = send('orders', 'a', 3)
  restore(cluster, takeBackup(cluster).backup, 1)
  cluster.crash('n1')
  for (const path of manifestPaths('/data')) cluster.node('n1').disk.process().removeSync(path)
  startAll(cluster)
  expect(valuesOf('orders')).toEqual(values)
})

test('nodes that are replaced or added later catch up, past the configurations of the old cluster', () => {
  cluster = TestCluster.ready('replace', 3)
  client().create('orders')
  const values = send('orders', 'a', 5)
  cluster.join('node-add', 'n4', client())
  cluster.untilReady()
  client().call('move', 'orders', { partition: 0, replicas: ['n2', 'n3', 'n4'] })
  untilSettled()
  // The backup is taken in the middle of a move, and while a node is leaving.
  cluster.crash('n1')
  client('n2').call('move', 'orders', { partition: 0, replicas: ['n1', 'n2', 'n3'] })
  client('n2').call('node-remove', undefined, { node: 'n4' })
  values.push(...send('orders', 'b', 5))
  expect(client('n2').call('status', undefined)).toMatchObject({ movesCount: 1, leaving: [{}] })
  restore(cluster, takeBackup(cluster).backup, 3)
  expect(client().call('status', undefined)).toMatchObject({ movesCount: 0, leaving: [] })

  cluster.crash('n3', 'power')
  cluster.pass(2000)
  cluster.join('node-replace', 'n3', client())
  cluster.join('node-add', 'n4', client())
  cluster.untilReady()
  untilSettled()
  client().call('move', 'orders', { partition: 0, replicas: ['n3', 'n4', 'n1'] })
  untilSettled()
  cluster.crash('n1', 'power')
  cluster.pass(3000)
  values.push(...send('orders', 'c', 5))
  expect(valuesOf('orders')).toEqual(values)
  const { topicId } = client('n4').call('describe', 'orders')
  expect(topicId).toBe(client('n2').call('describe', 'orders').topicId)
})

test('groups keep their place and their mark scope through repeated restores, and no id is given out twice', () => {
  const rig = new GroupRig({ marks: true })
  cluster = rig.cluster
  const join = (group: string, topic = 'jobs') =>
    rig.call('join', { topic, marks: true }, group).topics[0]
  const kept = [rig.joined]
  const given: { topicId: number; groupId: number; markScope: string }[] = []
  const create = (name: string) => {
    client().create(name)
    given.push(join(name, name))
    return given.at(-1)!
  }
  rig.send('ab')
  const member = rig.member()
  member.settle(member.take().slice(0, 1))
  const first = takeBackup(cluster).backup
  create('lost')

  for (const name of ['lost-again', 'restored']) {
    restore(cluster, first, 1)
    create(name)
    cluster.pass(60_000)
  }
  const second = takeBackup(cluster).backup
  const restored = given.at(-1)!
  create('lost-later')
  restore(cluster, second, 3)
  create('last')

  expect([join('g'), join('restored', 'restored')]).toMatchObject(
    [...kept, restored].map(({ topicId, groupId, markScope }) => ({ topicId, groupId, markScope })),
  )
  for (const ids of [
    given.map(({ topicId }) => topicIndexOf(topicId)),
    given.map(({ groupId }) => groupId),
  ])
    expect(new Set(ids).size).toBe(given.length)
  for (const { topicId } of [given[0]!, given[1]!, given[3]!])
    expect(client().fetch(topicId, 0, 0).error).toBe('QUORATE_UNKNOWN_TOPIC')
  expect(offsetsOf(rig.member().drain())).toEqual([1])
})

test('producer ids, terms and replica ids continue after those of the lost history', () => {
  cluster = TestCluster.ready('counters', 1)
  client().create('orders')
  const from = takeBackup(cluster).backup
  client().create('lost')
  client().call('producer', undefined)
  for (let restart = 0; restart < 3; restart += 1) {
    cluster.stop('n1')
    startAll(cluster)
  }
  cluster.stop('n1')
  const lost = storedMetadata()
  formatAll(cluster, from, restorePlan(cluster, from, 1).plan)
  const { applied, state } = storedMetadata()
  expect(applied.term).toBeGreaterThan(lost.applied.term)
  expect(state.topics.values().next().value!.partitions[0]!.replicas[0]!.replicaId).toBeGreaterThan(
    lost.state.nextReplicaId,
  )
  startAll(cluster)
  const { producerId } = client().call('producer', undefined)
  expect(producerId).toBeGreaterThan(lost.state.nextProducerId)
  const { topicId } = client().call('route', 'orders')
  const batch = { topicId, partition: 0, values: ['once'], producerId, epoch: 0, sequence: 0 }
  client().write(batch)
  cluster.stop('n1')
  startAll(cluster)
  client().write(batch)
  expect(valuesOf('orders')).toEqual(['once'])
})

test('the time since the backup does not count against the protection of an earlier filter', () => {
  const rig = new GroupRig({ filter: { kind: 'a' } })
  cluster = rig.cluster
  const from = takeBackup(cluster).backup
  cluster.stop('n1')
  const [before] = storedMetadata().state.groups.records.values()
  const { plan, summary } = restorePlan(cluster, from, 1, { aheadMs: 24 * hourMs })
  formatAll(cluster, from, plan)
  const [after] = storedMetadata().state.groups.records.values()
  const jumpMs = plan.restore!.timeMs - summary.cutTimeMs
  expect(jumpMs).toBeGreaterThanOrEqual(24 * hourMs)
  expect(after!.history!.sets[0]!.joinedAtMs).toBe(before!.history!.sets[0]!.joinedAtMs + jumpMs)
  expect(after!.registeredAtMs).toBe(before!.registeredAtMs)
})

test('a topic that was being deleted first tells its commit to the participants, and then goes', () => {
  cluster = TestCluster.ready('closing', 3)
  const [home, holder] = ['home', 'holder'].map((name) => {
    const topicId = client().create(name, { replicas: 1 })
    return { topicId, partition: 0, node: client().call('route', name).partitions[0].leader }
  })
  const transact = (to: typeof home, operation: TransactOperation) => {
    const asker = client(to!.node)
    const request = encodeTransactRequest({ ...to!, operations: [operation] })
    const { payload } = asker.wait(asker.ask(apiSubject('transact'), request))
    return decodeTransactReply(payload).results[0]
  }
  const id = transactionId(Math.floor(client().call('clock', undefined).nowMs) + 5000, () => 1)
  const batch = batchOf({ values: ['held'] })
  transact(holder, { kind: 'hold', id, part: 0, parts: 1, home: home!, batch })
  cluster.crash(holder!.node)
  const commit = {
    kind: 'commit',
    id,
    others: [holder!],
    batch: chunksOf(new Uint8Array()),
  } as const
  cluster.until('it is committed', () => transact(home, commit) === 'releasing')
  client(home!.node).call('delete', 'home')
  expect(client(home!.node).call('describe', 'home').closing).toBe(true)
  restore(cluster, salvageAll(cluster), 1)
  cluster.pass(10_000)
  expect(client().call('list', undefined).topics).toMatchObject([{ topic: 'holder' }])
  expect(valuesOf('holder')).toEqual(['held'])
})

test.each([1, 5])(
  'a cluster of level %i is restored at the latest level, with its topic ids',
  (level) => {
    cluster = new TestCluster('released', 1, { level })
    cluster.start('n1', { levelMax: level })
    cluster.untilReady()
    const topicId = client().create('orders', { segmentBytes: 16 * kib })
    const values = send('orders', 'a', 6, 4 * kib)
    expect(client().call('status', undefined).level).toBe(level)
    restore(cluster, salvageAll(cluster), 3)
    values.push(...send('orders', 'b', 2))
    expect(client().call('status', undefined).level).toBe(latestLevel)
    expect(client().call('route', 'orders').topicId).toBe(topicId)
    expect(valuesOf('orders')).toEqual(values)
    expect(client().create('new')).toBeGreaterThan(2 ** 32)
  },
)

test.each([
  { wasLocked: true, locked: undefined, isLocked: true },
  { wasLocked: false, locked: true, isLocked: true },
  { wasLocked: false, locked: undefined, isLocked: false },
] as const)('users are kept, and the lock is on if the backup or the plan has it: %o', (row) => {
  cluster = TestCluster.ready('users', 1)
  const token = 'a-token-of-alice'
  const user = { name: 'alice', create: true, role: 'admin', credential: tokenVerifier(token) }
  expect(client().call('user-set', undefined, user).error).toBeUndefined()
  const alice = () => cluster.client('n1', () => ({ auth_token: token }))
  alice().call('lock', undefined, { locked: row.wasLocked, force: true })
  const from = salvageAll(cluster)
  const { plan, summary } = restorePlan(cluster, from, 3, row.locked && { locked: true })
  expect(summary).toMatchObject({ users: ['alice'], wasLocked: row.wasLocked })
  formatAll(cluster, from, plan)
  // The users and the lock apply before there is a quorum.
  cluster.start('n1')
  cluster.pass(100)
  expect(cluster.client('n1', () => ({})).closed).toBe(row.isLocked)
  expect(alice().closed).toBe(false)
  for (const name of ['n2', 'n3']) cluster.start(name)
  cluster.untilReady()
  const prove = ownerLogin([plan.secret], () => 'nonce', false)
  const owner = cluster.client('n2', (info, exporter) => prove(info, exporter)!.fields)
  const listed = owner.call('user-list', undefined)
  expect(listed).toMatchObject({ locked: row.isLocked, users: [{ name: 'alice' }] })
})

test('old nodes are refused, and reported for as long as they try to connect', () => {
  cluster = TestCluster.ready('old-nodes', 3)
  const { clusterId } = cluster.plan
  const from = takeBackup(cluster).backup
  formatAll(cluster, from, restorePlan(cluster, from, 1).plan)
  startAll(cluster)
  cluster.pass(3000)
  const failures = cluster.events('n2', 'mesh.link-failed').map(({ fields }) => fields)
  expect(JSON.stringify(failures)).toContain('QUORATE_WRONG_CLUSTER')
  const warnings = () => oldNodeWarnings(client().call('status', undefined))
  const line = (at: number) =>
    expect.stringContaining(
      `n${at} of the old cluster ${clusterId} is still running at 10.0.0.${at}:4222`,
    )
  expect(warnings()).toEqual([line(2), line(3)])
  cluster.crash('n2')
  cluster.pass(31_000)
  expect(warnings()).toEqual([line(3)])
})
