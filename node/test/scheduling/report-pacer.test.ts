// The pacing of a node's part of reports, with a clock that only their steps advance.
import { expect, test } from 'vitest'
import type { MeteredReplica } from '../../src/partition/activity/replica-meter.ts'
import { pacedReportsMax, ReportPacer } from '../../src/scheduling/report-pacer.ts'
import { finished, mapInSteps } from '../../src/scheduling/steps.ts'
import { runTask } from '../../src/scheduling/task.ts'
import { overdueMs, turnMs } from '../../src/scheduling/time-shares.ts'
import { noGroups } from '../partition/no-groups.ts'

function rig() {
  const turns: (() => void)[] = []
  const state = { nowMs: 0, ended: 0 }
  const host = { monotonicMs: () => state.nowMs, nextTurn: (run: () => void) => turns.push(run) }
  const pacer = new ReportPacer(host)
  /** Starts a report whose steps take a millisecond each. */
  const start = (steps: number, withinMs = Number.POSITIVE_INFINITY): void => {
    const work = mapInSteps(Array(steps).fill(0), () => state.nowMs++)
    const scope = { host: { ...host, after: () => {} }, failed: expect.unreachable as () => void }
    runTask(scope, pacer.paced(work, withinMs), () => state.ended++)
  }
  /** Runs turns until no work is left, and returns the duration of the longest. */
  const drain = (): number => {
    let longestMs = 0
    for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) {
      const fromMs = state.nowMs
      turn()
      longestMs = Math.max(longestMs, state.nowMs - fromMs)
    }
    return longestMs
  }
  return { state, start, drain, turns, host, pacer }
}

test('a report takes two milliseconds of each turn', () => {
  const { state, start, drain } = rig()
  start(100)
  expect(state.nowMs).toBe(2)
  expect(drain()).toBe(2)
  expect(state).toEqual({ nowMs: 100, ended: 1 })
})

test('several reports together take two milliseconds of each turn', () => {
  const { state, start, turns } = rig()
  for (let count = 0; count < 4; count += 1) start(100)
  while (state.ended < 4) {
    const fromMs = state.nowMs
    for (const turn of turns.splice(0)) turn()
    expect(state.nowMs - fromMs).toBeLessThanOrEqual(2)
  }
  expect(state.nowMs).toBe(400)
})

test('slow turns do not lengthen the slices of a report until it is overdue, and then it gets a third of the time', () => {
  const { state, start, turns } = rig()
  start(200, 1000)
  while (state.ended === 0) {
    state.nowMs += 16
    const fromMs = state.nowMs
    for (const turn of turns.splice(0)) turn()
    if (state.ended === 0) expect(state.nowMs - fromMs).toBe(fromMs < overdueMs ? 2 : 8)
  }
})

test.each([
  { firstPartMs: 0, longestMs: 2 },
  { firstPartMs: 1000, longestMs: 350 },
])('a later part gets the time that a first part of $firstPartMs ms has left', (each) => {
  const { state, drain, host, pacer } = rig()
  state.nowMs = each.firstPartMs
  const work = mapInSteps(Array(600).fill(0), () => state.nowMs++)
  const scope = { host: { ...host, after: () => {} }, failed: expect.unreachable as () => void }
  runTask(scope, pacer.continued(work, 0), () => state.ended++)
  expect(drain()).toBe(each.longestMs)
  expect(state.ended).toBe(1)
})

test('a report ends soon after its time even if each turn takes 100 ms', () => {
  const { state, start, turns } = rig()
  start(100, 125)
  while (state.ended === 0) {
    state.nowMs += 100
    for (const turn of turns.splice(0)) turn()
  }
  expect(state.nowMs).toBeLessThan(500)
})

test('a replica that stops between two steps is not reported', () => {
  const { history } = noGroups()
  const open = (partition: number) => history.open({ topicId: 1, partition }, {} as MeteredReplica)
  const meters = [0, 1, 2].map(open)
  const steps = history.readOpen(meters, ({ shard }) => shard.partition)
  steps.next()
  history.close(meters[1]!)
  expect(finished(steps)).toEqual([0, 2])
})

test('reports that arrive together share the time of one turn', () => {
  const { state, start, drain } = rig()
  for (let count = 0; count < 20; count += 1) start(100)
  expect(state.nowMs).toBe(turnMs)
  expect(drain()).toBe(turnMs)
  expect(state).toEqual({ nowMs: 2000, ended: 20 })
})

test('a report is answered at once while too many wait, and is paced again afterwards', () => {
  const { state, start, drain } = rig()
  for (let count = 0; count <= pacedReportsMax; count += 1) start(20)
  expect(state.ended).toBe(1)
  drain()
  start(20)
  expect(state.ended).toBe(pacedReportsMax + 1)
})
