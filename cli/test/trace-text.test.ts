import type { GroupTrace } from '@quorate/client'
import { expect, test } from 'vitest'
import { timeText } from '../src/common/text.ts'
import { groupLines, pendingText } from '../src/records/trace.ts'

const linesOf = (trace: Partial<GroupTrace>): string[] =>
  groupLines({ group: 'mail', failures: [], ...trace })

test('a trace says in words why a record was not handled, or that this is no longer known', () => {
  expect([...linesOf({ state: 'expired' }), ...linesOf({ state: 'unknown' })]).toEqual([
    '  mail: expired, its ttl passed before it was handled',
    '  mail: the group has finished with it, but the outcome is no longer known',
  ])
})

test('a trace says behind which record another is blocked, and why that one is not done', () => {
  const blockedBy = { id: 'mails/0/7', state: 'waiting', attempts: 2, error: 'SMTP 451' } as const
  expect(linesOf({ state: 'blocked', attempts: 0, blockedBy })).toEqual([
    '  mail: blocked behind mails/0/7',
    '    mails/0/7 is waiting, 2 attempts failed: SMTP 451',
  ])
})

test('a trace says so if it cannot tell whether a record is blocked', () => {
  expect(linesOf({ attempts: 0 })).toEqual([expect.stringMatching(/^ {2}mail: ready or blocked; /)])
})

test('the trace of a schedule shows its rule and its ticks, and that of a timer its due time', () => {
  const pending = { id: 'jobs/0/h1-a', topic: 'jobs', partition: 0, timer: 'daily', groups: [] }
  const schedule = { cron: '0 9 * * *', timeZone: 'Asia/Tokyo', ttlMs: 3_600_000, lastTickMs: 0 }
  const [last, next] = [timeText(0), timeText(86_400_000)]
  const traces = [{ ...pending, schedule }, { ...pending, schedule: { everyMs: 10_000 } }, pending]
  expect(traces.map((trace) => pendingText(trace, 86_400_000))).toEqual([
    `jobs/0/h1-a, schedule daily: 0 9 * * * in Asia/Tokyo, ttl 1h\n  next tick ${next}, last tick ${last}\n`,
    `jobs/0/h1-a, schedule daily: every 10s\n  next tick ${next}\n`,
    `jobs/0/h1-a, timer daily: delayed until ${next}\n`,
  ])
})
