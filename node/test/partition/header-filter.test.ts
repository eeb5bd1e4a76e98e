import { chunksOf, encodeBatch, WalkedBatch } from '@quorate/protocol'
import { noProducer } from '@quorate/protocol/private'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { recordTest } from '../../src/partition/leases/header-filter.ts'

// The alphabet is small, so that patterns often match and cover each other.
const text = fc.string({ unit: fc.constantFrom('a', 'b', 'é', '*'), maxLength: 3 })
const name = fc.constantFrom('', 'a', 'ab', 'b', 'é')
const values = fc.oneof(text, fc.array(text, { minLength: 1, maxLength: 12 }))
const filters = fc.dictionary(name, values, { maxKeys: 3 })
const records = fc.array(fc.array(fc.tuple(name, text), { maxLength: 12 }), { minLength: 1 })

const matches = (pattern: string, value: string) =>
  pattern.endsWith('*') ? value.startsWith(pattern.slice(0, -1)) : value === pattern

test('a record passes a filter if it has each of its headers with a value that a pattern matches', () => {
  const outcomes = new Set<boolean>()
  fc.assert(
    fc.property(filters, records, (filter, all) => {
      const inputs = all.map((headers) => ({
        key: null,
        value: null,
        timestampMs: 0,
        headers: headers.map(([key, value]) => ({ key, value: Buffer.from(value) })),
      }))
      const batch = new WalkedBatch(chunksOf(encodeBatch(inputs, noProducer)))
      const wanted = Object.entries(filter)
      const expected = all.map((headers) =>
        wanted.every(([wantedName, patterns]) =>
          headers.some(
            ([key, value]) =>
              key === wantedName && [patterns].flat().some((each) => matches(each, value)),
          ),
        ),
      )
      const passes = recordTest(filter)
      expect(all.map((_, offset) => passes(batch, offset))).toEqual(expected)
      if (wanted.length > 1) for (const each of expected) outcomes.add(each)
    }),
    { numRuns: 1000 },
  )
  expect(outcomes.size).toBe(2)
})
