import { afterEach, describe, expect, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import type { TestClient } from './client.ts'
import { TestCluster } from './cluster.ts'

let cluster: TestCluster

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

const kib = 1024
const lookMs = limits.maintainIntervalMs + 500

interface Replica {
  readonly node: string
  readonly role: string
  readonly startOffset: number
  readonly endOffset: number
}

function fill(client: TestClient, count: number): void {
  for (let at = 0; at < count; at++) {
    expect(
      client.produce('logs', 'x'.repeat(8 * kib), { 'q-partition': '0' }).error,
    ).toBeUndefined()
  }
}

function partitionsOf(client: TestClient): Replica[][] {
  const states: { replicas: Replica[] }[] = client.call('describe', 'logs').partitionStates
  return states.map(({ replicas }) => replicas)
}

/** Gives the most moves that were under way at once. */
function untilReplicas(client: TestClient, count: number): number {
  let most = 0
  cluster.until(
    `${count} replicas`,
    () => {
      const isThere = partitionsOf(client).every(({ length }) => length === count)
      const { movesCount } = client.call('status', undefined)
      most = Math.max(most, movesCount)
      cluster.pass(100)
      return isThere && movesCount === 0
    },
    40_000,
  )
  return most
}

describe('an altered topic', () => {
  test('is described with its new options by a node that hears of the change late', () => {
    cluster = TestCluster.ready('described-late', 3)
    const leader = cluster.client('n1').call('status', undefined).metadataLeader
    const late = cluster.names.find((name) => name !== leader)!
    const [writer, reader] = [cluster.client(leader), cluster.client(late)]
    writer.create('logs')
    reader.call('describe', 'logs')
    cluster.network.delay(leader, late, { extraMs: 150, jitterMs: 0 })
    writer.call('alter', 'logs', { retentionMs: 60_000 })
    expect(reader.call('describe', 'logs').retentionMs).toBe(60_000)
  })

  test('keeps what is not named, and its segments follow the retention unless they were chosen', () => {
    cluster = TestCluster.ready('options', 1)
    const client = cluster.client('n1')
    client.create('logs', { segmentMs: 5000, unsettled: 'expire' })
    const retention = { retentionMs: 60_000, retentionBytes: 400 * kib }
    expect(client.call('alter', 'logs', retention)).toMatchObject({
      ...retention,
      segmentBytes: 100 * kib,
      segmentMs: 5000,
      unsettled: 'expire',
    })
    const altered = client.call('alter', 'logs', { retentionBytes: -1, unsettled: 'keep' })
    expect(altered).toMatchObject({
      retentionMs: 60_000,
      segmentBytes: 64 * kib * kib,
      unsettled: 'keep',
    })
    for (const [body, text] of [
      [{}, 'nothing to change'],
      [{ partitions: 0 }, 'partitions cannot be removed'],
      [{ replicas: 0 }, 'allowed is 1 to'],
      [{ replicas: 3, retentionMs: 2000 }, 'has 1 nodes'],
      [{ retentionMs: 5 }, 'retentionMs is 5'],
      [{ retentionBytes: 64 * kib, segmentBytes: 65 * kib }, 'is above retentionBytes'],
    ] as const) {
      expect(client.call('alter', 'logs', body).error.message).toContain(text)
    }
    expect(client.call('alter', 'none', retention).error.code).toBe('QUORATE_UNKNOWN_TOPIC')
    cluster.stop('n1')
    cluster.start('n1')
    cluster.untilReady()
    expect(cluster.client('n1').call('list', undefined, { pattern: '>' }).topics).toEqual([altered])
  })

  test('keeps records under a raised retention, and soon loses them under a lowered one', () => {
    cluster = TestCluster.ready('retention', 1)
    const client = cluster.client('n1')
    client.create('logs', { retentionMs: 1000 })
    client.call('alter', 'logs', { retentionMs: -1 })
    fill(client, 3)
    cluster.pass(3 * lookMs)
    expect(partitionsOf(client)).toMatchObject([[{ startOffset: 0 }]])
    client.call('alter', 'logs', { retentionMs: 1000 })
    cluster.pass(2 * lookMs)
    expect(partitionsOf(client)).toMatchObject([[{ startOffset: 3 }]])
  })

  // Invariant 8: a replica that ended a segment elsewhere would halt at the log start.
  test('has the same segments on replicas that were made later, crashed or stopped', () => {
    cluster = TestCluster.ready('segments', 3)
    let client = cluster.client('n1')
    client.create('logs', { replicas: 1, segmentBytes: 40 * kib })
    fill(client, 7)
    client.call('alter', 'logs', { segmentBytes: 16 * kib, replicas: 3 })
    untilReplicas(client, 3)
    cluster.pass(lookMs)
    cluster.crash('n2', 'power')
    cluster.stop('n3')
    cluster.start('n2')
    cluster.start('n3')
    cluster.untilReady()
    cluster.pass(2000)
    client = cluster.client('n1')
    fill(client, 6)
    client.call('alter', 'logs', { retentionBytes: 64 * kib })
    const starts = () => partitionsOf(client)[0]!.map(({ startOffset }) => startOffset)
    cluster.pass(lookMs)
    expect(starts()).toEqual([5, 5, 5])
    fill(client, 6)
    cluster.pass(lookMs)
    expect(starts()).toEqual([11, 11, 11])
  })

  test('loses nothing to its old retention at a node that has missed the change', () => {
    cluster = TestCluster.ready('missed', 3)
    const client = cluster.client('n1')
    client.create('logs', { replicas: 1, retentionMs: 4000, segmentBytes: 64 * kib })
    expect(partitionsOf(client)).toMatchObject([[{ node: 'n1' }]])
    fill(client, 20)
    for (const other of ['n2', 'n3']) {
      cluster.network.cut('n1', other)
      cluster.network.cut(other, 'n1')
    }
    cluster.pass(2000)
    expect(cluster.client('n2').call('alter', 'logs', { retentionMs: -1 }).retentionMs).toBe(-1)
    cluster.pass(3 * lookMs)
    expect(partitionsOf(client)).toMatchObject([[{ retentionHeldBy: 'held-back-by-metadata' }]])
    cluster.network.healAll()
    cluster.pass(2 * lookMs)
    expect(partitionsOf(client)).toMatchObject([[{ startOffset: 0, endOffset: 20 }]])
    expect(partitionsOf(client)[0]![0]).not.toHaveProperty('retentionHeldBy')
  })

  test('gets more and fewer replicas within the bound on moves, and keeps its records', () => {
    cluster = TestCluster.ready('replicas', 3)
    const client = cluster.client('n1')
    client.create('logs', { partitions: 6, replicas: 1 })
    fill(client, 2)
    expect(client.call('alter', 'logs', { replicas: 3 }).replicas).toBe(3)
    expect(untilReplicas(client, 3)).toBe(limits.movesInFlightMax)
    expect(partitionsOf(client)[0]!.map(({ endOffset }) => endOffset)).toEqual([2, 2, 2])
    expect(client.call('can-stop', undefined, { node: 'n2' })).toMatchObject({ canStop: true })
    client.call('alter', 'logs', { replicas: 1 })
    expect(untilReplicas(client, 1)).toBeLessThanOrEqual(limits.movesInFlightMax)
    const left = partitionsOf(client).flat()
    expect(left.map(({ node }) => node).sort()).toEqual(['n1', 'n1', 'n2', 'n2', 'n3', 'n3'])
    expect(left[0]).toMatchObject({ role: 'leader', endOffset: 2 })
  })

  test('waits with more replicas for a node that is down, which cannot be removed meanwhile', () => {
    cluster = TestCluster.ready('waits', 3)
    const client = cluster.client('n1')
    client.create('logs', { replicas: 1 })
    cluster.crash('n3')
    cluster.pass(2000)
    client.call('alter', 'logs', { replicas: 3 })
    expect(client.call('node-remove', undefined, { node: 'n3' }).error.code).toBe(
      'QUORATE_NOT_ENOUGH_NODES',
    )
    expect(partitionsOf(client)[0]).toHaveLength(1)
    cluster.start('n3')
    untilReplicas(client, 3)
  })

  test('goes back to fewer replicas when a new one never arrives', () => {
    cluster = TestCluster.ready('back', 3)
    const client = cluster.client('n1')
    client.create('logs', { replicas: 1 })
    fill(client, 2)
    client.call('alter', 'logs', { replicas: 3 })
    cluster.crash('n3')
    cluster.pass(lookMs)
    expect(client.call('status', undefined).moves).toMatchObject([{ removing: [] }])
    client.call('alter', 'logs', { replicas: 1 })
    untilReplicas(client, 1)
    expect(partitionsOf(client)).toMatchObject([[{ role: 'leader', endOffset: 2 }]])
  })

  // Invariant 15.
  test('is refused, as is one that expires, while a node holds the cluster at an older level', () => {
    cluster = new TestCluster('older', 3, { level: 2 })
    cluster.start('n1')
    cluster.start('n2')
    cluster.pass(3000)
    const client = cluster.client('n1')
    client.create('logs', { replicas: 1, unsettled: 'keep' })
    const asked = [
      client.askJson('alter', 'logs', { retentionMs: 1000 }),
      client.askJson('create', 'other', { unsettled: 'expire' }),
    ]
    for (const pending of asked) {
      expect(client.wait(pending)).toMatchObject({
        error: 'QUORATE_UNSUPPORTED',
        text: expect.stringContaining('n3'),
      })
    }
  })
})
