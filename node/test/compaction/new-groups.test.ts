// Tests native groups that start among, or are reset to, the survivors of compaction. Guarantee 83.
import type { JoinRequest, TakenRecord, Verb } from '@quorate/protocol'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Storage } from '../../src/storage/storage.ts'
import { TopicsClient } from '../kafka/topics-rig.ts'
import type { TestClusterOptions } from '../node/cluster.ts'
import { GroupRig, offsetsOf, type RawMember, utf8 } from '../node/raw-member.ts'

const padding = { value: utf8('.'.repeat(500)) }
const hotKeys = Array.from({ length: 10 }, (_, key) => `hot${key}`)
/** The offsets of the keys `a` to `d`, which are never overwritten. Only removed records lie between them. */
const cold = [100, 201, 302, 403]

/** Sets up a topic on which compaction has already run, so that a test can start the group `g` on it afterwards. */
class LoadingRig extends GroupRig {
  /** For each of `cold`, a time just after its record was stored. */
  readonly afterMs: number[] = []

  constructor(topic: object = {}, options: TestClusterOptions & { nodes?: number } = {}) {
    const compacted = { cleanupPolicy: 'compact', segmentBytes: 16_384, ...topic }
    super({}, { kafka: true, ...options, topic: compacted })
    this.call('group-delete')
    for (const key of 'abcd') {
      this.churn(10)
      const { offset } = this.send(key, padding)
      this.afterMs.push(
        this.any().call('trace', 'jobs', { partition: 0, offset }).storedTimestampMs + 1,
      )
      this.cluster.pass(10)
    }
    this.churn(20)
  }

  churn(rounds: number): void {
    for (let round = 0; round < rounds; round += 1) this.send(hotKeys, padding)
    this.cluster.pass(6000)
  }

  join(settings: Partial<JoinRequest> = {}): RawMember {
    const { topics, error } = this.call('join', { topic: 'jobs', ...settings })
    expect(error).toBeUndefined()
    return this.member(topics[0])
  }

  onTopic(verb: Verb, body: object) {
    return this.any().callGroup(verb, 'g', body, 'jobs')
  }
}

const coldOf = (taken: readonly TakenRecord[]) =>
  offsetsOf(taken).filter((offset) => offset <= cold.at(-1)!)

function expectLoaded(rig: LoadingRig, taken: readonly TakenRecord[]): void {
  const rows = taken.map(
    ({ record }) => [Buffer.from(record.key!).toString(), record.offset] as const,
  )
  const end = rig.any().call('offsets', 'jobs', { partition: 0, at: 'latest' }).offset
  expect(Object.fromEntries(rows)).toEqual({
    ...Object.fromEntries(cold.map((offset, at) => ['abcd'[at], offset])),
    ...Object.fromEntries(hotKeys.map((key, at) => [key, end - hotKeys.length + at])),
  })
  expect(rig.state).toMatchObject({ offset: end, lag: 0, lost: 0 })
  expect(Object.values(rig.state.unhandled!).filter((count) => count > 0)).toEqual([])
}

test.each(['none', 'key', 'partition'] as const)(
  'a new group with orderBy=%s loads the table, and its lag counts only the records that are left',
  (orderBy) => {
    const rig = new LoadingRig()
    const member = rig.join({ orderBy })
    const { lag, oldestTimestampMs } = rig.state
    expect(oldestTimestampMs).toBe(rig.afterMs[0]! - 1)
    const taken = member.drain()
    expect(coldOf(taken)).toEqual(cold)
    expect(taken.length).toBe(lag)
    expect(lag).toBeLessThan(100)
    expectLoaded(rig, taken)
  },
)

test('removed records do not count towards the limit on the backlog', () => {
  const rig = new LoadingRig({ maxBacklog: 200 })
  rig.join()
  expect(rig.send('e').error).toBeUndefined()
})

test('a group continues among the survivors after a failover, and compaction then resumes', () => {
  const rig = new LoadingRig({}, { nodes: 3 })
  const [first, second] = [rig.join({ orderBy: 'partition' }), [] as TakenRecord[]]
  const taken = first.take().slice(0, 2)
  first.settle(taken)
  rig.failOver()
  rig.churn(20)
  second.push(...rig.join({ orderBy: 'partition' }).drain())
  expect(coldOf(second)).toEqual(cold.slice(2))
  expectLoaded(rig, [...taken, ...second])
  rig.churn(5)
  expect(rig.any().call('describe', 'jobs').partitionStates[0].replicas[0].records).toBeLessThan(
    150,
  )
})

test('a group can start at a time among the survivors, and be reset to any of them', () => {
  const rig = new LoadingRig()
  const member = rig.join({ from: { timeMs: rig.afterMs[1]! } })
  expect(coldOf(member.drain())).toEqual(cold.slice(2))
  rig.onTopic('group-reset', { to: { offsets: [{ partition: 0, offset: 150 }] } })
  expect(coldOf(member.drain())).toEqual(cold.slice(1))
  const [{ repeated }] = rig.onTopic('group-reset', { to: 'earliest' }).partitions
  const taken = member.drain()
  expect(taken).toHaveLength(repeated)
  expectLoaded(rig, taken)
})

test('a survivor can be parked by its time, replayed, and moved to the dead-letter queue', () => {
  const rig = new LoadingRig()
  const member = rig.join()
  const range = { sinceMs: rig.afterMs[0], untilMs: rig.afterMs[1] }
  expect(rig.onTopic('group-park', { partition: 0, call: 'park', ...range }).count).toBe(1)
  expect(coldOf(member.drain())).toEqual(cold.toSpliced(1, 1))
  rig.churn(20)
  member.renew()
  member.drain()
  rig.onTopic('park-replay', { partition: 0, call: 'replay' })
  const replayed = member.take()
  expect(offsetsOf(replayed)).toEqual([cold[1]])
  member.settle(replayed, { kind: 'terminal' })
  rig.cluster.pass(3000)
  const [copy] = rig.any().call('read', '$dlq.g', {}).records
  expect(copy).toMatchObject({ key: 'b' })
})

// Guarantee 57.
test('a reset keeps a dead letter whose record compaction has removed', () => {
  const rig = new LoadingRig()
  const member = rig.join({ from: 'latest' })
  const { offset } = rig.send(['hot0'])
  member.settle(member.take(), { kind: 'terminal' })
  for (let round = 0; round < 3; round += 1) {
    rig.churn(10)
    member.renew()
    member.drain()
  }
  const { kept } = rig.onTopic('group-reset', { to: 'earliest' })
  expect(offsetsOf(member.drain())).not.toContain(offset)
  expect([kept.deadLetters, rig.state.deadLetters]).toEqual([1, 1])
})

test('a tombstone does not expire while a group is reading the survivors', () => {
  const rig = new LoadingRig({ segmentMs: 1000, deleteRetentionMs: 60_000 })
  const { offset } = rig.send('a')
  rig.churn(5)
  rig.cluster.pass(10_000)
  const { topics } = rig.call('join', { topic: 'jobs' })
  rig.cluster.pass(100_000)
  const offsets = offsetsOf(rig.member(topics[0]).drain())
  expect(offsets.slice(0, 4)).toEqual([...cold.slice(1), offset])
})

test('a running pass stops when a group starts among the survivors', () => {
  const rig = new LoadingRig({ segmentMs: 1000 })
  rig.cluster.pass(20_000)
  rig.send('a', padding)
  const refusing = vi.spyOn(Storage.prototype, 'writable').mockReturnValue('QUORATE_OVERLOADED')
  onTestFinished(() => refusing.mockRestore())
  rig.cluster.pass(17_000)
  const member = rig.join()
  refusing.mockRestore()
  rig.cluster.pass(3000)
  expect(coldOf(member.drain())).toEqual(cold)
})

test('doctor does not advise forwarding the records of a group that joined during the first pass', () => {
  const rig = new GroupRig({}, { topic: { cleanupPolicy: 'compact', segmentMs: 1000 } })
  rig.call('group-delete')
  for (let round = 0; round < 5; round += 1) rig.send(hotKeys, padding)
  const refusing = vi.spyOn(Storage.prototype, 'writable').mockReturnValue('QUORATE_OVERLOADED')
  onTestFinished(() => refusing.mockRestore())
  rig.cluster.pass(17_000)
  rig.call('join', { topic: 'jobs' })
  refusing.mockRestore()
  rig.cluster.pass(12_000)
  const [first] = rig.any().call('diagnose', undefined, { name: 'g' }).diagnoses
  const held = [first, ...first.also].find(({ verdict }) => verdict === 'retention-held')
  expect(JSON.stringify(held)).not.toContain('group forward')
  expect(held.advice).toContain('catch up')
})

test.each([
  ['keep', cold, 0],
  ['expire', [], 14],
])(
  'with unsettled=%s, retention keeps the survivors or counts them as lost',
  (unsettled, got, lost) => {
    const rig = new LoadingRig({ unsettled, segmentMs: 1000 })
    rig.cluster.pass(20_000)
    const { topics } = rig.call('join', { topic: 'jobs' })
    rig
      .any()
      .call('alter', 'jobs', { cleanupPolicy: 'compact,delete', retentionMs: 5000, force: true })
    rig.cluster.pass(30_000)
    expect(coldOf(rig.member(topics[0]).drain())).toEqual(got)
    expect(rig.state).toMatchObject({ lag: 0, lost })
  },
)

test('survivors that a Kafka client deletes are counted as lost', () => {
  const rig = new LoadingRig({ cleanupPolicy: 'compact,delete' })
  const member = rig.join()
  const topics = [{ name: 'jobs', partitions: [{ partitionIndex: 0, offset: 250 }] }]
  new TopicsClient(rig.cluster, 'n1').request('DeleteRecords', { topics, timeoutMs: 1000 })
  expect(coldOf(member.drain())).toEqual(cold.slice(2))
  expect(rig.state.lost).toBeGreaterThanOrEqual(2)
  expect(rig.state.lost).toBeLessThan(20)
})

test('a reset that keeps marks cannot go back to the survivors', () => {
  const rig = new LoadingRig()
  rig.join({ from: 'latest' })
  expect(JSON.stringify(rig.onTopic('group-reset', { to: 'earliest', keepMarks: true }))).toContain(
    'cannot reset partition 0 to compacted records',
  )
})

test('below feature level 8, a native group can neither start among the survivors nor be reset to them', () => {
  const rig = new LoadingRig({}, { level: 7, levelMax: 7 })
  expect(JSON.stringify(rig.call('join', { topic: 'jobs' }))).toContain(
    'cannot start among the compacted records of jobs before the cluster has feature level 8',
  )
  rig.join({ from: 'latest' })
  for (const to of ['earliest', { offsets: [{ partition: 0, offset: 0 }] }])
    expect(JSON.stringify(rig.onTopic('group-reset', { to }))).toContain('cannot reset partition 0')
})
