import { expect, test } from 'vitest'
import { quietDurationMs } from '../src/options/duration.ts'
import { type RecurrenceOptions, recurrenceOf } from '../src/options/recurrence.ts'

const check = (options: object) =>
  recurrenceOf(options as RecurrenceOptions<string | number>, quietDurationMs)

test('a recurrence has milliseconds, single spaces and UTC by default', () => {
  expect(check({ every: '10s', ttl: '1h', cron: null })).toEqual({
    everyMs: 10_000,
    ttlMs: 3_600_000,
  })
  expect(check({ cron: ' 30\t2  * JUL wed\n' })).toEqual({
    cron: '30 2 * JUL wed',
    timeZone: 'UTC',
  })
})

test.each([
  [{}, 'needs either cron or every'],
  [{ cron: '* * * * *', every: '1s' }, 'not both'],
  [{ every: '1h', timeZone: 'Europe/Berlin' }, 'timeZone applies only to cron'],
  [{ every: 999 }, 'every is 999ms, but must be from 1s to 3650d'],
  [{ every: 0 }, 'every is 0, but'],
  [{ every: '3651d' }, 'every is 3651d'],
  [{ every: 'daily' }, 'every is "daily"'],
  [{ every: '1s', ttl: 0 }, 'ttl is 0'],
  [{ cron: 5 }, 'cron is 5, not a string'],
  [{ cron: '' }, 'has 0 fields'],
  [{ cron: '0 30 2 * * *' }, 'has 6 fields, but needs 5'],
  [{ cron: 'CRON_TZ=UTC 0 0 * * *' }, 'pass the zone as timeZone'],
  [{ cron: '2030-01-01T00:00:00' }, 'has 1 field,'],
  [{ cron: '@daily' }, "write '0 0 * * *'"],
  [{ cron: '0 0 L * *' }, '"L" as its day of month, but the extensions'],
  [{ cron: '0 0 15W * *' }, 'extensions'],
  [{ cron: '0 0 * * 5L' }, 'extensions'],
  [{ cron: '0 0 * * fri#2' }, 'extensions'],
  [{ cron: '0 0 ? * mon' }, 'extensions'],
  [{ cron: '0 0 1 * +mon' }, 'which is not *, a value'],
  [{ cron: '60 * * * *' }, '"60" as its minute, but a value must be from 0 to 59'],
  [{ cron: 'H * * * *' }, 'from 0 to 59'],
  [{ cron: '0 0 0 * *' }, 'from 1 to 31'],
  [{ cron: '0 0 * * monday' }, 'from 0 to 7 or one of sun, mon, tue, wed, thu, fri, sat'],
  [{ cron: '0 22-2 * * *' }, 'must not run backwards'],
  [{ cron: '*/90 * * * *' }, 'a step must be from 1 to 60'],
  [{ cron: '*/0 * * * *' }, 'a step must be from 1 to 60'],
  [{ cron: '5/15 * * * *' }, 'write 5-59/15'],
  [{ cron: '1,,2 * * * *' }, 'has "" as its minute'],
  [{ cron: '0 0 30 2 *,1' }, 'cannot be part of a list'],
  [{ cron: '0 0 30 2 *' }, 'never matches'],
  [{ cron: '0 0 31 apr,jun *' }, 'never matches'],
  [{ cron: `${'1,'.repeat(300)}1 * * * *` }, 'longer than 512 characters'],
  [{ cron: '0 0 * * *', timeZone: '+02:00' }, 'not an IANA name'],
  [{ cron: '0 0 * * *', timeZone: 'BST' }, 'not an IANA name'],
  [{ cron: '0 0 * * *', timeZone: 'America/New York' }, 'not an IANA name'],
  [{ cron: '0 0 * * *', timeZone: '' }, 'not an IANA name'],
])('%j is refused with the reason', (options, reason) => {
  expect(() => check(options)).toThrow(reason)
  expect(() => check(options)).toThrow(
    expect.objectContaining({ code: 'QUORATE_INVALID_ARGUMENT' }),
  )
})
