import { type Recurrence, recurrenceOf } from '@quorate/protocol/private'
import { Cron } from 'croner'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { cronTimes } from '../../src/partition/schedules/croner.io.ts'
import {
  dueTicks,
  isValidRecurrence,
  nextTickMs,
} from '../../src/partition/schedules/tick-times.ts'

const ms = (utc: string) => Date.parse(`${utc}Z`)
const text = (timeMs: number) => new Date(timeMs).toJSON().slice(0, 16)
const [berlin, newYork, lordHowe] = ['Europe/Berlin', 'America/New_York', 'Australia/Lord_Howe']

/**
 * Each row has consecutive ticks in UTC, which were worked out from the zones' rules for 2024:
 *
 *   Berlin     31 March 01:00 UTC: 02:00 becomes 03:00 (+2).   27 October 01:00 UTC: 03:00 becomes 02:00 (+1).
 *   New York   10 March 07:00 UTC: 02:00 becomes 03:00 (-4).    3 November 06:00 UTC: 02:00 becomes 01:00 (-5).
 *   Lord Howe   5 October 15:30 UTC: 02:00 becomes 02:30 (+11). 6 April 15:00 UTC: 02:00 becomes 01:30 (+10:30).
 */
const changes: readonly (readonly [zone: string, cron: string, ticks: string])[] = [
  [berlin, '30 2 * * *', '03-30T01:30 03-31T01:00 04-01T00:30'],
  [berlin, '30 2 * * *', '10-26T00:30 10-27T00:30 10-28T01:30'],
  [berlin, '0,30 2,3 * * *', '03-30T02:30 03-31T01:00 03-31T01:30 04-01T00:00'],
  [berlin, '30 1-3 * * *', '10-26T23:30 10-27T00:30 10-27T02:30 10-28T00:30'],
  [berlin, '*/30 * * * *', '03-31T00:30 03-31T01:00 03-31T01:30'],
  [berlin, '*/30 * * * *', '10-27T00:00 10-27T00:30 10-27T01:00 10-27T01:30 10-27T02:00'],
  [berlin, '*/30 2 * * *', '03-30T01:30 04-01T00:00'],
  [berlin, '*/30 2 * * *', '10-27T00:00 10-27T00:30 10-27T01:00 10-27T01:30 10-28T01:00'],
  [newYork, '30 2 * * *', '03-09T07:30 03-10T07:00 03-11T06:30'],
  [newYork, '30 1 * * *', '11-02T05:30 11-03T05:30 11-04T06:30'],
  [newYork, '15 * * * *', '03-10T06:15 03-10T07:15 03-10T08:15'],
  [newYork, '15 * * * *', '11-03T04:15 11-03T05:15 11-03T06:15 11-03T07:15'],
  [lordHowe, '15 2 * * *', '10-04T15:45 10-05T15:30 10-06T15:15'],
  [lordHowe, '45 1 * * *', '04-05T14:45 04-06T14:45 04-07T15:15'],
  [lordHowe, '*/15 * * * *', '10-05T15:15 10-05T15:30 10-05T15:45'],
  [lordHowe, '*/15 * * * *', '04-06T14:30 04-06T14:45 04-06T15:00 04-06T15:15 04-06T15:30'],
  [lordHowe, '0 * * * *', '10-05T14:30 10-05T16:00 10-05T17:00'],
  [lordHowe, '0 * * * *', '04-06T14:00 04-06T15:30 04-06T16:30'],
]

test.each(changes)(
  'in %s, %s ticks at %s across a change of the clocks',
  (timeZone, cron, list) => {
    const ticks = list.split(' ').map((time) => ms(`2024-${time}`))
    const { before } = cronTimes(cron, timeZone)
    for (const [at, tickMs] of ticks.slice(1).entries()) {
      const previousMs = ticks[at]!
      // A schedule may be set at any moment between two ticks, which includes the repeated hour.
      const moments = [previousMs, previousMs + 1, tickMs - 1]
      for (let step = 1; step < 12 && previousMs + step * 600_000 < tickMs; step += 1)
        moments.push(previousMs + step * 600_000)
      for (const nowMs of moments)
        expect(text(nextTickMs({ cron, timeZone }, nowMs))).toBe(text(tickMs))
      expect(text(before(tickMs)!)).toBe(text(previousMs))
    }
  },
)

test('a fixed time has no tick on a day whose rest is skipped', () => {
  // Samoa skipped 30 December 2011.
  const recurrence = { cron: '0 12 * * *', timeZone: 'Pacific/Apia' }
  expect(text(nextTickMs(recurrence, ms('2011-12-29T22:00')))).toBe('2011-12-30T22:00')
})

test('an interval is aligned to 1970, and its next tick is strictly later', () => {
  expect([9999, 10_000].map((nowMs) => nextTickMs({ everyMs: 10_000 }, nowMs))).toEqual([
    10_000, 20_000,
  ])
})

describe('after an outage', () => {
  let searches = 0
  function overdue(recurrence: Recurrence, due: string, now: string) {
    const work = dueTicks(recurrence, ms(due), ms(now))
    let step = work.next()
    for (searches = 0; !step.done; searches += 1) step = work.next()
    const { skipped, ticks, nextMs } = step.value
    const [first, last] = [ticks[0], ticks.at(-1)].map((tickMs) => tickMs && text(tickMs))
    return [skipped, ticks.length, first, last, text(nextMs)]
  }
  const day = ['2024-10-26T12:00', '2024-10-27T12:00:30'] as const
  const [last, next] = ['2024-10-27T12:00', '2024-10-27T12:01']

  test('of a day, all ticks are written, including those of the repeated hour', () => {
    expect(overdue({ cron: '0 * * * *', timeZone: berlin }, ...day)).toEqual([
      0,
      25,
      day[0],
      last,
      '2024-10-27T13:00',
    ])
  })

  test.each([{ everyMs: 60_000 }, { cron: '* * * * *', timeZone: berlin }])(
    'of a day, %j skips all but the latest 1,000 ticks, and those that have expired',
    (recurrence) => {
      expect(overdue(recurrence, ...day)).toEqual([441, 1000, '2024-10-26T19:21', last, next])
      expect(overdue({ ...recurrence, ttlMs: 150_000 }, ...day)).toEqual([
        1439,
        2,
        '2024-10-27T11:59',
        last,
        next,
      ])
      expect(overdue({ ...recurrence, ttlMs: 30_000 }, ...day)).toEqual([
        1441,
        0,
        undefined,
        undefined,
        next,
      ])
    },
  )

  test('of years, the work stays bounded', () => {
    const year = ['2023-01-01T00:00', '2024-01-01T00:00'] as const
    expect(overdue({ everyMs: 1000 }, ...year).slice(0, 2)).toEqual([365 * 86_400 - 999, 1000])
    expect(searches).toBe(0)
    expect(overdue({ cron: '* * * 1 *', timeZone: 'UTC' }, year[0], '2123-06-01T00:00')).toEqual([
      2000,
      1000,
      '2123-01-31T07:20',
      '2123-01-31T23:59',
      '2124-01-01T00:00',
    ])
    expect(searches).toBe(4000)
  })
})

test('a zone is valid only if this node knows it', () => {
  const zones = ['UTC', 'europe/berlin', 'Etc/GMT+5', 'CET', 'Europe/Berln', 'PST']
  expect(zones.filter((timeZone) => isValidRecurrence({ cron: '0 0 * * *', timeZone }, 0))).toEqual(
    zones.slice(0, 4),
  )
})

test("every expression that a sender accepts has ticks, and they agree with croner's public methods", () => {
  const field = (...values: string[]) => {
    const value = fc.constantFrom(...values)
    const step = fc.constantFrom('', '', '/1', '/2', '/7')
    const range = fc.tuple(value, value, step).map(([from, to, by]) => `${from}-${to}${by}`)
    const list = fc.array(fc.oneof(value, value, range), { minLength: 1, maxLength: 2 })
    return fc.oneof(
      step.map((by) => `*${by}`),
      list.map((items) => items.join(',')),
    )
  }
  const fields = fc.tuple(
    field('0', '05', '59'),
    field('0', '2', '23'),
    field('1', '29', '30', '31'),
    field('2', 'feb', 'APR', 'jul', '12'),
    field('0', '7', 'sun', 'Wed', 'sat'),
  )
  fc.assert(
    fc.property(fields, fc.integer({ min: 1.6e9, max: 1.7e9 }), (texts, seconds) => {
      const cron = texts.join(' ')
      const options = { utcOffset: 0, mode: '5-part', fixedTimeRule: 'no-wildcard' } as const
      const now = new Date(seconds * 1000)
      try {
        recurrenceOf({ cron }, Number)
      } catch (error) {
        if (/never matches/.test(String(error)))
          expect(new Cron(cron, options).nextRun(now)).toBeNull()
        else expect(String(error)).toContain('backwards')
        return
      }
      const [job, times] = [new Cron(cron, options), cronTimes(cron, 'UTC')]
      const tickMs = times.after(now.getTime())!
      expect(tickMs).toBe(job.nextRun(now)!.getTime())
      expect(times.before(tickMs)).toBe(job.previousRuns(1, new Date(tickMs))[0]!.getTime())
      expect(times.after(times.before(tickMs)!)).toBe(tickMs)
    }),
    { numRuns: 200 },
  )
})
