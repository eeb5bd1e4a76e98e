// Kafka consumers read a compacted topic whose keys are written in Kafka transactions. Guarantees 83 and 84.

import { decodeBatch, splitBatches } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { MixedRig } from '../../kafka/mixed-rig.ts'
import { Brokers, type SentValue, TestProducer } from '../../kafka/transactions-rig.ts'

type Keyed = Exclude<SentValue, string>

interface Row {
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
}

const textOf = (bytes: Uint8Array | null) => (bytes === null ? null : Buffer.from(bytes).toString())

/** Reads partition 0 from `offset` to its end with `read_committed`, in small responses. */
function readCommitted(brokers: Brokers, offset: number): Row[] {
  const leader = brokers.leader(0)
  const rows: Row[] = []
  for (let fetchOffset = offset; ; fetchOffset = rows.at(-1)!.offset + 1) {
    const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: 16_384 }]
    const request = { maxWaitMs: 0, minBytes: 1, isolationLevel: 1 }
    const { responses } = leader.request(
      'Fetch',
      { ...request, topics: [{ topic: brokers.topic, partitions }] },
      12,
    )
    const { errorCode, records, highWatermark, lastStableOffset } = responses[0]!.partitions[0]!
    expect([errorCode, lastStableOffset]).toEqual([0, highWatermark])
    if (fetchOffset === highWatermark) return rows
    const fetched = splitBatches(records!)
      .flatMap(({ bytes }) => decodeBatch(bytes))
      .filter((record) => record.offset >= fetchOffset)
    expect(fetched).not.toEqual([])
    for (const { offset, key, value } of fetched)
      rows.push({ offset, key: textOf(key), value: textOf(value) })
  }
}

/** Returns the last value of each key, which is null after a tombstone. */
function tableOf(rows: readonly Row[]): Map<string, string | null> {
  return new Map(rows.flatMap(({ key, value }) => (key === null ? [] : [[key, value] as const])))
}

/** Expects that `rows` are committed records in their order, and that they include the last one of each key. */
function expectSurvivors(rows: readonly Row[], committed: readonly Row[]): void {
  const offsets = new Set(rows.map(({ offset }) => offset))
  expect(rows).toEqual(committed.filter(({ offset }) => offsets.has(offset)))
  expect(tableOf(rows)).toEqual(tableOf(committed))
}

test('a group and a read_committed consumer get only committed values, across passes and a failover', () => {
  const rig = new MixedRig(3, { cleanupPolicy: 'compact', segmentBytes: 16_384 })
  const { cluster } = rig
  const brokers = new Brokers(cluster, 'orders')
  const member = rig.join('g')
  const [writer, slow, doomed] = ['writer', 'slow', 'doomed'].map((id) =>
    TestProducer.started(brokers, id, 300_000),
  ) as [TestProducer, TestProducer, TestProducer]
  /** Every committed record, by offset. */
  const committed = readCommitted(brokers, 0)
  const noteCommit = (records: readonly Keyed[]): void => {
    for (const [key, value] of records) committed.push({ offset: committed.length, key, value })
  }
  const transact = (outcome: 'commit' | 'abort', ...records: Keyed[]): void => {
    writer.send(0, ...records)
    expect(writer.end(outcome)).toBe('NONE')
    if (outcome === 'commit') noteCommit(records)
  }
  /** Overwrites ten keys until a pass has removed the record at `offset`. Every third transaction aborts. */
  const compactAway = (offset: number): void => {
    for (let round = 1; round <= 18; round += 1) {
      const outcome = round % 3 === 0 ? 'abort' : 'commit'
      const value = `${outcome} ${committed.length}`.padEnd(500, '.')
      transact(outcome, ...[...'0123456789'].map((key) => [key, value] as const))
    }
    cluster.pass(15_000)
    expect(readCommitted(brokers, offset)[0]!.offset).toBeGreaterThan(offset)
  }
  const consumed: Row[] = []
  const consume = (): void => {
    consumed.push(...readCommitted(brokers, Math.max(0, rig.committed('g')[0]!)))
    expect(rig.commit('g', [consumed.at(-1)!.offset + 1], member)).toBe(0)
  }
  const expectCommittedOnly = (): void => {
    consume()
    for (const rows of [consumed, readCommitted(brokers, 0)]) expectSurvivors(rows, committed)
  }

  transact('commit', ['kept', 'old'], ['undeleted', 'old'], ['deleted', 'old'], ['late', 'old'])
  consume()
  // The first pass removes the record at the group's committed offset.
  const position = committed.length
  transact('commit', ['0', 'replaced'], ['deleted', null])
  transact('abort', ['kept', 'aborted'], ['undeleted', null], ['absent', 'aborted'])
  slow.send(0, ['late', 'new'])
  doomed.send(0, ['kept', 'aborted'], ['undeleted', null])
  compactAway(position)
  expectCommittedOnly()

  const leader = brokers.leaderNode(0)
  cluster.crash(leader, 'power')
  cluster.pass(3000)
  expect(brokers.leaderNode(0)).not.toBe(leader)
  expectCommittedOnly()
  for (const each of [writer, slow, doomed]) {
    each.control = brokers.coordinator()
    expect(each.add(0)).toBe('NONE')
  }
  expect([slow.end('commit'), doomed.end('abort')]).toEqual(['NONE', 'NONE'])
  noteCommit([['late', 'new']])
  compactAway(committed.findIndex(({ key }) => key === 'late'))
  expectCommittedOnly()
  const named = readCommitted(brokers, 0).filter(({ key }) => key !== null && key.length > 1)
  const lines = named.map(({ key, value }) => `${key} ${value}`)
  expect(lines).toEqual(['kept old', 'undeleted old', 'deleted null', 'late new'])
})
