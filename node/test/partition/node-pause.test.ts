// The confirmation of many leaders after the pause of a backup.
import { Simulation } from '@quorate/actors/testing'
import { expect, test } from 'vitest'
import type { CutService } from '../../src/partition/cut/cut-service.ts'
import { type LeaderRow, NodePause, notConfirmed } from '../../src/partition/cut/node-pause.ts'

/**
 * Pauses and resumes leaders whose quorums answer after `answerMs`, or synchronously for 0. The node heartbeat confirms
 * all leaders from `heartbeatMs` on.
 */
function cut(count: number, answerMs: (partition: number) => number, heartbeatMs = Infinity) {
  const simulation = new Simulation('pause')
  const host = simulation.host('n1')
  const pause = new NodePause(host, () => 0)
  const startMs = simulation.nowMs
  let [asked, asking, askingMax] = [0, 0, 0]
  for (let partition = 0; partition < count; partition += 1) {
    const askQuorum: CutService['askQuorum'] = (_term, done) => {
      asked += 1
      asking += 1
      askingMax = Math.max(askingMax, asking)
      const answer = (): void => {
        asking -= 1
        done(true)
      }
      if (answerMs(partition) === 0) answer()
      else host.setTimer(answer, answerMs(partition))
    }
    pause.leaders.add({
      shard: { topicId: 1, partition },
      pause: () => ({ term: 1, index: 7, logStartIndex: 0 }),
      resume: () => {},
      isConfirmedAfter: (_term, _sequence) => simulation.nowMs - startMs >= heartbeatMs,
      askQuorum,
    } as CutService)
  }
  const reports: (LeaderRow[] | undefined)[] = []
  pause.pause('first')
  pause.resume('first', (rows) => reports.push(rows))
  simulation.runUntil(simulation.nowMs + 8000)
  expect(reports.map((rows) => rows?.length)).toEqual([count])
  const unconfirmed = reports[0]!.filter((row) => row[2] === notConfirmed).length
  return { asked, askingMax, unconfirmed }
}

test('only one leader asks its quorum if the node heartbeat confirms the others', () => {
  expect(cut(100, () => 5, 4)).toEqual({ asked: 1, askingMax: 1, unconfirmed: 0 })
})

test('a first leader without an answer does not keep the others from being confirmed', () => {
  expect(cut(100, (partition) => (partition === 0 ? 60_000 : 5), 4).unconfirmed).toBe(1)
})

test('a node without leaders reports an empty list', () => {
  expect(cut(0, () => 5)).toEqual({ asked: 0, askingMax: 0, unconfirmed: 0 })
})

test('thousands of leaders ask their quorums a few at a time, and get the time that this takes', () => {
  expect(cut(5000, () => 5)).toEqual({ asked: 5000, askingMax: 8, unconfirmed: 0 })
})

test.each([
  [1700, 15],
  [1700, 18],
  [100, 70],
])(
  '%i leaders with answers after %i ms are fast enough with eight at a time',
  (count, answerMs) => {
    expect(cut(count, () => answerMs)).toEqual({ asked: count, askingMax: 8, unconfirmed: 0 })
  },
)

test.each([25, 45, 70, 99, 150, 300])(
  'leaders whose quorums answer after %i ms are all confirmed',
  (answerMs) => {
    expect(cut(1700, () => answerMs).unconfirmed).toBe(0)
  },
)

test.each([600, 5000, 6700])('%i leaders are all confirmed over a very slow network', (count) => {
  expect(cut(count, () => 600).unconfirmed).toBe(0)
})

test('leaders that get no answer do not keep the others from being confirmed', () => {
  expect(cut(500, (partition) => (partition < 100 ? 60_000 : 1)).unconfirmed).toBe(100)
})

test('synchronous answers of many leaders do not overflow the stack', () => {
  expect(cut(20_000, () => 0).unconfirmed).toBe(0)
})
