// A shard in which nothing happens takes a way of its own through the core (routine.ts). It must end as
// the long one: whole runs, faults and all, are played both ways and compared step by step.
// `PROPERTY_SEED=… npx vitest run raft/test/routine` plays other runs.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  beatRoutine,
  hearRoutine,
  type Raft,
  type RaftInput,
  type ReplicaId,
  step,
} from '../../src/index.ts'
import { effectText, inputText, type TestEntry } from '../../src/testing/index.ts'
import { play } from '../run.ts'
import { anySchedule, type Schedule } from '../schedule.ts'
import { appendReply, type Effect, heartbeat, heartbeatReply, type Message, Solo } from '../solo.ts'

const runs = Number(process.env['RAFT_RUNS'] ?? 200)

/** What the short way does, as effects; undefined when it leaves the input alone. */
function shortWay(
  raft: Raft<TestEntry>,
  input: RaftInput<TestEntry>,
  nowMs: number,
): Effect[] | undefined {
  if (input.type === 'tick') {
    const effects: Effect[] = []
    const send = (to: ReplicaId, message: Message) => effects.push({ type: 'send', to, message })
    return beatRoutine(raft, nowMs, send) ? effects : undefined
  }
  if (input.type !== 'message') return undefined
  const { from, message } = input
  const answer = hearRoutine(raft, from, message, nowMs)
  if (answer === undefined || answer === 'heard') return answer && []
  return [{ type: 'send', to: from, message: answer }]
}

function trace(schedule: Schedule, way: typeof shortWay): string[] {
  const lines: string[] = []
  play(
    schedule,
    (id, input, effects) => {
      lines.push(`${id} < ${inputText(input)}`, ...effects.map((each) => `  ${effectText(each)}`))
    },
    undefined,
    (cluster) => {
      cluster.step = (raft, input, nowMs) => way(raft, input, nowMs) ?? step(raft, input, nowMs)
    },
  )
  return lines
}

test(
  'a sign of life ends the same whichever way it takes, in whole runs with faults',
  () => {
    let short = 0
    const property = fc.property(anySchedule, (schedule) => {
      const long = trace(schedule, () => undefined)
      const both = trace(schedule, (...call) => {
        const effects = shortWay(...call)
        if (effects !== undefined) short += 1
        return effects
      })
      expect(both).toEqual(long)
    })
    fc.assert(property, { numRuns: runs })
    expect(short).toBeGreaterThan(20 * runs)
  },
  Math.max(60_000, 60 * runs),
)

test('the short way takes a heartbeat of the own leader with nothing new, and no other', () => {
  const solo = new Solo({ id: 2, log: [1], commit: 1, term: 1 })
  const hears = (from: number, term: number, commit: number) =>
    hearRoutine(solo.raft, from, heartbeat(term, commit), solo.nowMs) !== undefined
  expect(hears(1, 1, 1)).toBe(false)
  solo.receive(1, heartbeat(1, 1))
  expect(hears(1, 1, 1)).toBe(true)
  expect(hears(3, 1, 1)).toBe(false)
  expect(hears(1, 1, 2)).toBe(false)
  expect(hears(1, 2, 1)).toBe(false)
  solo.receive(1, heartbeat(2, 1))
  // Its answer has to wait until the term is on disk.
  expect(hears(1, 2, 1)).toBe(false)
  solo.store()
  expect(hears(1, 2, 1)).toBe(true)
})

test('the short way takes the answer of a peer that has all there is, in the boot that counts', () => {
  const solo = new Solo()
  solo.becomeServingLeader()
  const answer = heartbeatReply(1, 0, { index: 1, term: 1 })
  expect(hearRoutine(solo.raft, 2, answer, solo.nowMs)).toBe('heard')
  expect(hearRoutine(solo.raft, 2, { ...answer, session: 78 }, solo.nowMs)).toBe(undefined)
  solo.propose('news')
  expect(hearRoutine(solo.raft, 2, answer, solo.nowMs)).toBe(undefined)
})

test('the fast path takes an acknowledgement only if its entries are already committed', () => {
  const solo = new Solo()
  solo.becomeServingLeader()
  solo.propose('news')
  solo.store()
  const ack = appendReply(1, 2)
  expect(hearRoutine(solo.raft, 2, ack, solo.nowMs)).toBe(undefined)
  solo.receive(2, ack)
  expect(hearRoutine(solo.raft, 3, { ...ack, session: 78 }, solo.nowMs)).toBe(undefined)
  expect(hearRoutine(solo.raft, 3, ack, solo.nowMs)).toBe('heard')
  expect(solo.raft.leadership?.progress.map(({ match }) => match)).toEqual([2, 2])
})
