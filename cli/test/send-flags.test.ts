import { expect, test } from 'vitest'
import { rowsFor } from '../src/records/delayed.ts'
import { LoadProgress } from '../src/records/load.ts'
import { lineTerms } from '../src/records/sending.ts'
import { type TimerFlags, timerOf } from '../src/records/timer.ts'

test.each([
  '4294967296',
  '9007199254740992ms',
  'Infinity',
  'NaN',
  '-1s',
  '',
  '2026-02-30T00:00:00Z',
])('--delay %j is refused by name', (delay) =>
  expect(() => lineTerms({ delay })).toThrow('--delay'),
)

test.each<[TimerFlags, string]>([
  [{ delay: '1s', every: '1s' }, '--delay and --every cannot be combined'],
  [{ cron: '* * * * *', every: '1s' }, '--cron and --every cannot be combined'],
  [{ every: '1s', timeZone: 'UTC' }, '--time-zone needs --cron'],
  [{ delay: '1s', partition: '0' }, '--timer and --partition cannot be combined'],
  [{ every: '1s', idempotencyKey: 'k' }, '--timer and --idempotency-key cannot be combined'],
  [{ delay: '1s', fromLine: '2' }, '--timer and --from-line cannot be combined'],
  [{ every: '10' }, '--every must be a duration'],
  [{ every: '500ms' }, 'every is 500ms'],
  [{ every: '1s', ttl: '0s' }, '--ttl is 0'],
  [{ cron: '@daily' }, "write '0 0 * * *'"],
  [{ cron: '0 0 * * *', timeZone: '+01:00' }, 'not an IANA name'],
  [{ delay: '1s', timer: 'ä'.repeat(129) }, '256'],
])('--timer with %j is refused with the reason', (flags, words) =>
  expect(() => timerOf({ timer: 'a', ...flags })).toThrow(words),
)

test('delayed ls shows whole names as text, and only the columns that the list needs', () => {
  const plain = {
    id: 't/0/h1-1',
    topic: 't',
    partition: 0,
    deliverAtMs: 0,
    value: 'v',
    headers: {},
  }
  const timer = `${'a'.repeat(60)}\u001b[31m`
  const schedule = { ...plain, timer, schedule: { everyMs: 90_000, ttlMs: 1000, lastTickMs: 0 } }
  expect(Object.keys(rowsFor([plain])(plain))).toEqual(['id', 'due', 'key', 'value'])
  const rowOf = rowsFor([plain, schedule])
  expect(rowOf(schedule)).toMatchObject({
    timer: `${'a'.repeat(60)}\\u001b[31m`,
    schedule: 'every 90s, ttl 1s',
    lastTick: '1970-01-01T00:00:00Z',
  })
  // The first row gives the table its headings.
  expect(Object.keys(rowOf(plain))).toEqual(Object.keys(rowOf(schedule)))
})

test('the first line has the key as a program would give it, and each other one its own', () => {
  const keys = [1, 2].map((line) => lineTerms({ idempotencyKey: 'k' })!(line).idempotencyKey)
  expect(keys).toEqual(['k', 'k\nline 2'])
})

test('a keyed load with a hole goes on by the same command, which keeps the numbers of its lines', () => {
  const load = new LoadProgress({
    topic: 't',
    firstLine: 1,
    consumeOptions: '',
    startedMs: 0,
    isKeyed: true,
  })
  load.failed({ number: 1, bytes: new Uint8Array(), outcome: 'unknown' })
  load.stored(2)
  expect(load.stepsToGoOn()).toEqual([expect.stringContaining('the same command within')])
})
