import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  durationText,
  durationUnits,
  parseAmount,
  sizeText,
  sizeUnits,
} from '../src/options/units.ts'

test('a duration or a size is written in a form that reads back as the same value', () => {
  fc.assert(
    fc.property(fc.nat(), fc.constantFrom(0, 1, 1024, 60_000), (count, unit) => {
      const value = count * unit
      expect(parseAmount(durationUnits, durationText(value))).toBe(value)
      expect(parseAmount(sizeUnits, sizeText(value))).toBe(value)
    }),
  )
  expect([0, 90_000, 7_200_000].map(durationText)).toEqual(['0ms', '90s', '2h'])
})

test.each(['', '7', '-1s', '1 s', '1S', '1KiB', '1constructor'])('%j is no duration', (text) => {
  expect(parseAmount(durationUnits, text)).toBeNaN()
})
