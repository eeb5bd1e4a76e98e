// Tests the checker of timers and schedules on hand-made histories, and what plans of the kind `sim-timers` contain.
// The cluster tests run the plans.

import { pausedDueMs } from '@quorate/protocol/private'
import { parsePlan, planOfSeed } from 'quorate/laboratory'
import { describe, expect, test } from 'vitest'
import { checkTimers, missingTimers } from '../../src/self-test/checkers/timer-rules.ts'
import {
  type TickTimes,
  TimerHistory,
  type TimerTerms,
} from '../../src/simulator/checkers/timer-history.ts'

const rightClocks: TimerTerms = { hasRightClocks: true, aheadMs: 0, remembersCancels: true }
const wrongClocks: TimerTerms = { hasRightClocks: false, aheadMs: 0, remembersCancels: false }
const everySecond: TickTimes = { periodMs: 1000, phaseMs: 0 }

/** Writes the history of the name `t`. */
class Story {
  nowMs = 0
  readonly history = new TimerHistory(() => this.nowMs)

  /** Begins a call that sets the timer, and leaves its outcome unknown. */
  begin(mark: string, delayMs = 0, input?: string) {
    return this.history.set({ call: this.history.begin(input), name: 't', mark, delayMs }).call
  }

  set(mark: string, outcome: 'stored' | 'committed' | 'refused' = 'stored', delayMs = 0): this {
    this.history.told(this.begin(mark, delayMs), outcome)
    return this
  }

  try(mark: string): this {
    this.begin(mark)
    return this
  }

  /** Sets a schedule, and receives the acknowledgement with its next tick. */
  schedule(mark: string, dueMs: number, ticks = everySecond): this {
    const setting = this.history.set({ call: this.history.begin(), name: 't', mark, ticks })
    this.history.acknowledged(setting, dueMs)
    return this
  }

  cancel(result: boolean | 'unknown' | 'refused', meanwhile: (story: this) => void = () => {}) {
    const ended = this.history.cancel('t')
    meanwhile(this)
    ended(result)
    return this
  }

  operate(
    action: 'fire' | 'schedule-pause' | 'schedule-resume',
    result: boolean | 'unknown' = true,
  ): this {
    this.history.operate(action, 't')(result)
    return this
  }

  fire(mark: string): this {
    this.history.fired(mark, 0)
    return this
  }

  tick(mark: string, ...timesMs: number[]): this {
    for (const timeMs of timesMs) {
      this.at(Math.max(this.nowMs, timeMs))
      this.history.fired(mark, timeMs)
    }
    return this
  }

  pending(mark: string, dueMs: number): this {
    this.history.list()([{ mark, dueMs }])
    return this
  }

  at(nowMs: number): this {
    this.nowMs = nowMs
    return this
  }

  /** Begins a transaction with an event and the timer, and lets a reader see the event. */
  sawEvent(mark: string): this {
    this.history.set({ call: this.begin(mark), name: 'event', mark: 'e' })
    return this.fire('e')
  }
}

type Row = readonly [title: string, write: (story: Story) => unknown, terms?: TimerTerms]

function violationsOf([, write, terms = rightClocks]: Row): string[] {
  const story = new Story()
  write(story)
  return [...checkTimers(story.history, terms), ...missingTimers(story.history)]
}

const withTtl = { ...everySecond, ttlMs: 1500 }

// Guarantee 65. Guarantee 66. Guarantee 67. Guarantee 68. Guarantee 69. Guarantee 70.
describe('the checker reports', () => {
  const rows: readonly Row[] = [
    ['a of t fires after b has replaced it', (s) => s.set('a').set('b').fire('a').fire('b')],
    ['a of t fires after b has replaced it', (s) => s.set('a').try('b').fire('b').fire('a')],
    ['a of t fires after b has replaced it', (s) => s.sawEvent('a').set('b').fire('a').fire('b')],
    ['a of t is pending after b has replaced it', (s) => s.set('a').set('b').pending('a', 9)],
    ['a of t fires after it was cancelled', (s) => s.set('a').cancel(true).fire('a')],
    ['a of t fires after a cancel has missed it', (s) => s.sawEvent('a').cancel(false).fire('a')],
    ['a of t fires although its call was refused', (s) => s.set('a', 'refused').fire('a')],
    ['a of t fires twice', (s) => s.set('a').fire('a').fire('a')],
    ['a of t fires 1 ms early', (s) => s.set('a', 'stored', 500).at(499).fire('a')],
    ['b of t is committed, but neither fires', (s) => s.set('a').fire('a').set('b')],
    ['b of t is committed, but neither fires', (s) => s.set('a').cancel(true).set('b')],
    ['a of t is committed, but neither fires', (s) => s.sawEvent('a')],
    ['a of t is committed, but neither fires', (s) => s.set('a').set('b', 'refused')],
    ['a of t is committed, but neither fires', (s) => s.set('a').cancel('refused')],
    ['cancel of t returns true', (s) => s.cancel(true)],
    ['cancel of t returns true', (s) => s.set('a').fire('a').cancel(true)],
    ['cancel of t returns true', (s) => s.set('a').cancel(true, () => s.fire('a'))],
    ['cancel of t returns false', (s) => s.set('a').cancel(false)],
    ['cancel of t returns false', (s) => s.set('a').cancel(true).cancel(false)],
    ['cancel of t returns false', (s) => s.set('a').fire('a').sawEvent('b').cancel(false)],
    [
      'b is committed, although another attempt has acknowledged 0@7',
      (s) => {
        for (const mark of ['a', 'b']) s.begin(mark, 0, '0@7')
        s.fire('a').fire('b')
      },
    ],
    ['the tick of t at 1000 is missing', (s) => s.schedule('a', 1000).tick('a', 2000)],
    ['the tick of t at 1000 is missing', (s) => s.schedule('a', 2000)],
    ['the tick of t at 2000 is missing', (s) => s.schedule('a', 1000).tick('a', 1000, 3000)],
    [
      'the tick of t at 2000 is missing',
      (s) => s.schedule('a', 1000).tick('a', 1000).at(2500).schedule('a', 3000).tick('a', 3000),
      wrongClocks,
    ],
    [
      'the tick of t at 2000 is missing',
      (s) => s.schedule('a', 1000).tick('a', 1000).at(2500).schedule('b', 3000).tick('b', 3000),
    ],
    [
      'the tick of t at 2000 is missing',
      (s) => s.schedule('a', 1000).tick('a', 1000).at(2500).pending('a', 3000),
    ],
    ['the tick of t at 2000 is missing', (s) => s.schedule('a', 1000, withTtl).tick('a', 3000)],
    [
      'the tick of t at 1000 is missing',
      (s) => s.schedule('a', 1000).at(1_000_999).tick('a', 2000),
    ],
    ['the tick of t at 1000 is doubled', (s) => s.schedule('a', 1000).tick('a', 1000, 1000)],
    [
      'the tick of t at 1000 comes after that of 2000',
      (s) => s.schedule('a', 1000).tick('a', 1000, 2000).schedule('b', 1000).tick('b', 1000),
      wrongClocks,
    ],
    ['a of t ticks off schedule at 1001', (s) => s.schedule('a', 1000).tick('a', 1001)],
    ['a of t fires 1 ms early', (s) => s.schedule('a', 1000).at(999).history.fired('a', 1000)],
    [
      'a of t fires after it was cancelled',
      (s) => s.schedule('a', 1000).cancel(true).tick('a', 1000),
    ],
    ['a of t is committed, but neither fires', (s) => s.schedule('a', 1000).tick('a', 1000)],
  ]

  test.each(rows.map((row) => [row[0], row] as const))('%s (%#)', (text, row) => {
    expect(violationsOf(row)).toContainEqual(expect.stringContaining(text))
  })
})

describe('the checker accepts', () => {
  const rows: readonly Row[] = [
    ['a timer that fires before it is replaced', (s) => s.set('a').fire('a').set('b').fire('b')],
    ['a replaced timer that never fires', (s) => s.set('a').set('b').fire('b')],
    ['an unknown set that has not happened', (s) => s.set('a').try('b').fire('a')],
    ['an unknown set that happens late', (s) => s.try('a').set('b').fire('a')],
    ['an unknown cancel that has not happened', (s) => s.set('a').cancel('unknown').fire('a')],
    ['an unknown cancel that has happened', (s) => s.set('a').cancel('unknown')],
    ['a cancel that repeats its answer', (s) => s.set('a').cancel(true).cancel(true)],
    ['a cancel of an unknown set', (s) => s.try('a').cancel(true)],
    ['a cancel that loses the race', (s) => s.set('a').cancel(false, () => s.fire('a'))],
    [
      'a cancel that is overtaken by a replacement',
      (s) =>
        s
          .set('a')
          .cancel(false, () => s.set('b'))
          .fire('b'),
    ],
    [
      'a cancellation that a wrong clock has made the cluster forget',
      (s) => s.set('a').cancel(true).cancel(false),
      wrongClocks,
    ],
    [
      'an old timer that fires before its partition hears of a commit',
      (s) => s.set('a').sawEvent('b').fire('a').fire('b'),
    ],
    [
      'overdue ticks that are written late',
      (s) => s.schedule('a', 1000).at(3500).tick('a', 1000, 2000, 3000).pending('a', 4000),
    ],
    [
      'a skipped tick whose ttl has passed',
      (s) => s.schedule('a', 1000, withTtl).at(2500).tick('a', 2000).pending('a', 3000),
    ],
    [
      'a skipped tick that is not among the latest 1,000',
      (s) => s.schedule('a', 1000).at(1_001_000).tick('a', 2000).pending('a', 3000),
    ],
    [
      'a gap while a schedule was cancelled',
      (s) =>
        s
          .schedule('a', 1000)
          .cancel(true)
          .at(2500)
          .schedule('a', 3000)
          .tick('a', 3000)
          .pending('a', 4000),
    ],
  ]

  test.each(rows.map((row) => [row[0], row] as const))('%s', (_title, row) => {
    expect(violationsOf(row)).toEqual([])
  })
})

describe('plans of the kind sim-timers', () => {
  const plans = Array.from({ length: 20 }, (_, at) => planOfSeed(at + 81, 'sim-timers'))

  test('have timers, and survive being written to a file', () => {
    expect(plans.filter(({ timers }) => timers === undefined)).toEqual([])
    for (const plan of plans) expect(parsePlan(JSON.parse(JSON.stringify(plan)))).toEqual(plan)
  })

  test('have the features of all other kinds', () => {
    const fields = plans.flatMap((plan) => Object.keys({ ...plan, ...plan.settings }))
    const features = ['damage', 'groups', 'held', 'combined', 'users', 'fabric', 'calendarSpeed']
    expect(fields).toEqual(expect.arrayContaining(features))
  })
})

test('only a pause excuses a missing tick, and each additional tick needs its own fire', () => {
  const running = () => new Story().schedule('a', 1000).tick('a', 1000)
  const paused = () => running().operate('schedule-pause')
  const stories: [Story, RegExp][] = [
    [paused().operate('schedule-resume').tick('a', 5000), /^$/],
    [paused().operate('schedule-resume').tick('a', 5000, 7000), /6000 is missing/],
    [paused().tick('a', 2000), /while it is paused/],
    [paused().operate('fire').tick('a', 2000), /^$/],
    [running().operate('schedule-pause', 'unknown').tick('a', 2000), /^$/],
    [running().operate('fire').tick('a', 1500, 1600), /off schedule at 1600/],
    [running().operate('fire').tick('a', 1500, 3000), /2000 is missing/],
    [paused().operate('schedule-resume').schedule('a', pausedDueMs), /although it was resumed/],
    [new Story().set('a', 'stored', 9000).operate('fire').fire('a'), /^$/],
    [new Story().operate('fire').set('a', 'stored', 9000).fire('a'), /early/],
  ]
  for (const [{ history }, says] of stories)
    expect(checkTimers(history, rightClocks).join()).toMatch(says)
})
