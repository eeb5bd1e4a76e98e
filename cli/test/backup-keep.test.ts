import { expect, test } from 'vitest'
import { keepOf } from '../src/backup/keep.ts'

test('a bare number is a count, and a number with a unit is a duration', () => {
  expect([keepOf(undefined), keepOf('14')]).toEqual([undefined, 14])
  expect(keepOf('14d')).toMatchObject({ durationMs: 14 * 86_400_000 })
  expect(keepOf('90s')).toMatchObject({ durationMs: 90_000 })
})

test.each([
  '',
  '0',
  '0d',
  '-1',
  '1.5d',
  '14D',
  '14 d',
  '500ms',
  '14m',
  '1e3',
  `${'9'.repeat(12)}d`,
])('%j is refused', (text) => expect(() => keepOf(text)).toThrow(/^--keep /))
