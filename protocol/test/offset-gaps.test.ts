import fc from 'fast-check'
import { expect, test } from 'vitest'
import { delayedId, parseDelayedId } from '../src/common/delayed-id.ts'
import { type OffsetGap, OffsetGaps } from '../src/records/offset-gaps.ts'

/** Alternating runs of records and gaps. A run of no records makes two gaps touch. */
const shapes = fc.array(fc.tuple(fc.nat(3), fc.integer({ min: 1, max: 4 })), { maxLength: 4 })

test('the arithmetic on offsets with gaps agrees with counting them one by one', () => {
  const base = 3e15
  fc.assert(
    fc.property(shapes, fc.nat(30), fc.nat(8), (shape, at, count) => {
      const all: OffsetGap[] = []
      for (const [records, length] of shape) {
        const from = (all.at(-1)?.to ?? base) + records
        all.push({ from, to: from + length })
      }
      const gaps = new OffsetGaps(all)
      const isRecord = (offset: number) => gaps.at(offset) === undefined
      const position = base + at
      let next = position
      while (!isRecord(next)) next += 1
      expect(gaps.after(position)).toBe(next)
      let earlier = position
      for (let left = count; left > 0 || !isRecord(earlier - 1); earlier -= 1)
        if (isRecord(earlier - 1)) left -= 1
      expect(gaps.back(position, count)).toBe(earlier)
      expect(gaps.recordsBetween(earlier, position)).toBe(count)
      expect(gaps.recordsBetween(position + 1, position)).toBe(0)
    }),
  )
})

test('both ends of a gap are valid positions, also where two gaps touch', () => {
  const gaps = new OffsetGaps([
    { from: 2, to: 4 },
    { from: 4, to: 7 },
  ])
  expect([1, 2, 3, 4, 5, 6, 7].filter((position) => gaps.around(position))).toEqual([3, 5, 6])
})

test('the id of a delayed record keeps a number of 16 digits exact', () => {
  const name = { topic: 'jobs', topicId: 5, partition: 0, number: 3_999_999_999_999_999 }
  expect(parseDelayedId(delayedId(name))).toEqual(name)
  expect(() => parseDelayedId('jobs/0/h9999999999999999-5')).toThrow('pass the id')
})
