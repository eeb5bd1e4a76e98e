// One partition leader during the cut of a backup.
import { afterEach, expect, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import { type LeaderRow, notConfirmed, notReady } from '../../src/partition/cut/node-pause.ts'
import { Rig, shard } from './partition-rig.ts'

let rig: Rig

afterEach(() => expect(rig.failures).toEqual([]))

/** Ends the pause. The result gets the index that the leader reports, or `expired`. */
function resume(id = 'first'): (number | 'expired')[] {
  const reported: (number | 'expired')[] = []
  rig.shared.pause.resume(id, (rows: LeaderRow[] | undefined) => {
    expect(rows?.[0]?.[0] ?? shard.topicId).toBe(shard.topicId)
    reported.push(rows === undefined ? 'expired' : rows[0]![2])
  })
  rig.turn()
  return reported
}

test('a paused leader stores and commits a write, but nobody sees it before the pause ends', () => {
  rig = new Rig().lead()
  rig.shared.pause.pause('first')
  const [written, fetched] = [rig.write(), rig.fetch(0, 1000)]
  rig.settle()
  expect(rig.describe().commitIndex).toBe(2)
  expect([written, fetched]).toEqual([[], []])
  expect(resume()).toEqual([1])
  expect([written, fetched]).toMatchObject([[{ offset: 0 }], [{ highWatermark: 1 }]])
})

test('entries whose read from disk ends during a pause are applied after it', () => {
  rig = new Rig().lead()
  rig.fake.log.coldIndex = 2
  const written = rig.write()
  rig.settle()
  rig.shared.pause.pause('first')
  rig.fake.log.coldReads.shift()!()
  rig.fake.log.coldIndex = 0
  rig.turn()
  expect(written).toEqual([])
  expect(resume()).toEqual([1])
  expect(written).toMatchObject([{ offset: 0 }])
})

test('a second pause is refused and prolongs nothing, and an expired pause reports no index', () => {
  rig = new Rig().lead()
  rig.shared.pause.pause('first')
  const written = rig.write()
  rig.settle()
  rig.pass(limits.backupPauseMs - 1)
  expect(rig.shared.pause.pause('second')).toBe(false)
  expect([resume('second'), written]).toEqual([['expired'], []])
  rig.pass(1)
  expect(written).toMatchObject([{ offset: 0 }])
  expect(resume()).toEqual(['expired'])
})

test('a leader that has not applied an entry of its own term reports no index', () => {
  rig = new Rig().begin()
  rig.pass(1)
  rig.fake.sync()
  rig.turn()
  expect(rig.describe().role).toBe('leader')
  rig.shared.pause.pause('first')
  rig.settle()
  expect(resume()).toEqual([notReady])
})

test.each(['during', 'after'])('a leader that is deposed %s the pause reports no index', (when) => {
  rig = new Rig([1, 2, 3]).leadThree()
  rig.shared.pause.pause('first')
  if (when === 'during') rig.heartbeat(2)
  const reported = resume()
  rig.heartbeat(2)
  expect(reported).toEqual([notConfirmed])
  expect(rig.shared.pause.leaders.size).toBe(0)
})

test('a leader that cannot apply its log reports the index that it has applied', () => {
  rig = new Rig().lead()
  rig.fake.log.coldIndex = 2
  const written = rig.write()
  rig.settle()
  rig.shared.pause.pause('first')
  expect(resume()).toEqual([1])
  expect(written).toEqual([])
})

test('a leader whose quorum does not answer delays the report of its node only for a bounded time', () => {
  rig = new Rig([1, 2, 3]).leadThree()
  rig.shared.pause.pause('first')
  const reported = resume()
  expect(reported).toEqual([])
  rig.pass(limits.peerQuestionTimeoutMs - 100)
  expect(reported).toEqual([notConfirmed])
})
