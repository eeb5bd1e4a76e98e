// Keys that keep failing while the other records of their partition are handled. The tests lower the limits, and let a
// filter settle most records, to stay quick. cluster-tests/test/long/endurance/stuck-keys.test.ts has the real size.
import { encodeBatch, type TakenRecord } from '@quorate/protocol'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { BatchBudget } from '../../../src/partition/leases/partition-batches.ts'
import { changeLimits } from '../../node/per-test.ts'
import { GroupRig, noProducer, offsetsOf, type RawMember, utf8 } from '../../node/raw-member.ts'

let rig: GroupRig
afterEach(() => expect(rig.cluster.defects).toEqual([]))

const backoffMs = 60_000
const retry = { attempts: 'unlimited', backoffMs: [backoffMs] } as const
const filter = { wanted: '*' }
const wanted = { headers: [{ key: 'wanted', value: utf8('') }] }
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at)
const keyOf = ({ record }: TakenRecord) => new TextDecoder().decode(record.key!)

/** Sends a batch of `length` records. The first ones have these keys, and the filter rejects the others. */
function sendAmong(length: number, ...keys: string[]): void {
  const other = { key: null, value: null, timestampMs: 1 }
  const records = upTo(length).map((at) =>
    at < keys.length ? { ...other, ...wanted, key: utf8(keys[at]!) } : other,
  )
  rig.write(encodeBatch(records, noProducer))
}

/** Fails the keys that begin with `bad`, and acknowledges the others until nothing comes. Returns how many those were. */
function work(member: RawMember): number {
  let count = 0
  member.credit.run = 1
  for (let taken = member.take(); taken.length > 0; taken = member.take()) {
    const good = taken.filter((each) => !keyOf(each).startsWith('bad'))
    const bad = taken.filter((each) => !good.includes(each))
    if (good.length > 0) member.settle(good)
    if (bad.length > 0) member.settle(bad, { kind: 'fail' })
    count += good.length
  }
  return count
}

/** Waits for the retries, acknowledges everything, and checks that each key's records come once and in order. */
function expectRecovery(count: number): void {
  rig.cluster.pass(1.3 * backoffMs)
  const all = rig.member().drain()
  expect(all).toHaveLength(count)
  for (const ofKey of Map.groupBy(all, keyOf).values())
    expect(offsetsOf(ofKey)).toEqual([...new Set(offsetsOf(ofKey))].sort((a, b) => a - b))
  expect(rig.state.lag).toBe(0)
}

// Guarantee 41.
test('far-apart failing records stop a partition only until the cluster has feature level 8', () => {
  changeLimits({ partlySettledPagesMax: 4 })
  rig = new GroupRig({ filter, retry }, { level: 7, levelMax: 7 })
  for (const at of upTo(12)) sendAmong(4000, `bad${at % 2}`, 'good')
  const before = work(rig.member())
  rig.cluster.pass(20_000)
  expect(rig.state.stopped).toContain('partlySettledPagesMax')
  rig.cluster.stop('n1')
  rig.cluster.start('n1', { levelMax: 8 })
  rig.cluster.pass(20_000)
  expect(before + work(rig.member())).toBe(12)
  expect(rig.state).toMatchObject({ lag: 12, waiting: 2, blocked: 10 })
  expect(rig.state).not.toHaveProperty('stopped')
  expectRecovery(12)
})

// Guarantee 41.
test('a new leader reads only the first records of a failing key before it delivers other keys', () => {
  changeLimits({ windowRecordsMax: 1000, deliveryBatchBytesMax: 4096 })
  rig = new GroupRig({ filter, retry })
  const member = rig.member()
  sendAmong(100, 'bad')
  work(member)
  for (const _each of upTo(299)) sendAmong(100, 'bad')
  work(member)
  rig.failOver()
  rig.send(['good'], wanted)
  const reads = vi.spyOn(BatchBudget.prototype, 'beginRead')
  onTestFinished(() => reads.mockRestore())
  expect(work(rig.member())).toBe(1)
  expect(reads.mock.calls.length).toBeLessThan(70)
  expect(rig.state).toMatchObject({ lag: 300, waiting: 1, blocked: 299 })
  expectRecovery(300)
})

// Guarantee 41.
test.each([
  ['under one leader', () => {}],
  ['across a failover', () => rig.failOver()],
])('many failing keys make room in a window that they have filled, %s', (_how, between) => {
  changeLimits({ windowRecordsMax: 256, keyRecordsMax: 64 })
  rig = new GroupRig({ retry })
  const bad = upTo(1000).map((at) => `bad${at % 50}`)
  rig.send([...bad, 'good'])
  expect(work(rig.member())).toBe(1)
  between()
  rig.send([...bad, 'good'])
  expect(work(rig.member())).toBe(1)
  expect(rig.state).toMatchObject({ lag: 2000, waiting: 50, blocked: 1950 })
  expect(rig.state).not.toHaveProperty('stopped')
  expectRecovery(2000)
})

// Guarantee 41.
test('other keys are delivered while the next record of a recovered key is searched for', () => {
  changeLimits({ keyRecordsMax: 1 })
  rig = new GroupRig({ filter, retry: { attempts: 'unlimited', backoffMs: [5000] } })
  const member = rig.member()
  sendAmong(1, 'bad')
  work(member)
  sendAmong(1, 'bad')
  for (const _each of upTo(25)) sendAmong(4000)
  sendAmong(1, 'bad')
  work(member)
  rig.cluster.pass(7000)
  member.settle(member.take())
  member.credit.records = 1
  const second = member.take()
  rig.send(['good'], wanted)
  member.settle(second)
  expect([...second, ...member.drain()].map(keyOf)).toEqual(['bad', 'good', 'bad'])
})

// Guarantee 41.
test('a long search for one key does not delay the records that wait behind another key', () => {
  changeLimits({ keyRecordsMax: 1 })
  rig = new GroupRig({ filter, retry: { attempts: 'unlimited', backoffMs: [5000] } })
  const member = rig.member()
  sendAmong(1, 'bad-old')
  work(member)
  sendAmong(1, 'bad-old')
  for (const _each of upTo(25)) sendAmong(4000)
  sendAmong(2, 'bad-old', 'bad-new')
  work(member)
  sendAmong(1, 'bad-new')
  work(member)
  rig.cluster.pass(7000)
  const retries = Map.groupBy(member.take(), keyOf)
  member.settle(retries.get('bad-old')!)
  member.settle([...member.take(), ...retries.get('bad-new')!])
  expect(member.drain().map(keyOf)).toEqual(['bad-new', 'bad-old'])
})
