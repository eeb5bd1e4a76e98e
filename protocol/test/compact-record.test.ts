import fc from 'fast-check'
import { expect, test } from 'vitest'
import { chunksOf, encodeBatch, recordByteLength, WalkedBatch } from '../src/index.ts'
import { compactRecord, headerCount, noProducer, separateHeaders } from '../src/private.ts'
import { bytes, record } from './arbitraries.ts'

const header = fc.record({
  key: fc.oneof(fc.string({ maxLength: 2 }), fc.string({ unit: 'grapheme', maxLength: 9 })),
  value: fc.option(bytes(40)),
})
const headers = fc.array(header, { maxLength: 200, size: 'max' })

test('a compact record encodes like the whole one, and has its first and last headers', () => {
  let compacted = 0
  fc.assert(
    fc.property(record, headers, fc.nat(20), fc.nat(), (bare, all, leading, place) => {
      const whole = {
        ...bare,
        headers: all.toSpliced(place % 250, 0, { key: 'mark', value: null }),
      }
      const batch = encodeBatch([bare, whole, bare], noProducer)
      const compact = compactRecord(new WalkedBatch(chunksOf(batch)), 1, leading)
      if (compact.headers.length < whole.headers.length) compacted += 1
      expect(encodeBatch([bare, compact, bare], noProducer)).toEqual(batch)
      expect(recordByteLength(compact)).toBe(recordByteLength(whole))
      expect(headerCount(compact.headers)).toBe(whole.headers.length)
      expect(compact.headers.slice(0, leading)).toEqual(whole.headers.slice(0, leading))
      expect(compact.headers.slice(-9)).toEqual(whole.headers.slice(-9))
      for (const name of ['mark', '']) {
        const { named, others } = separateHeaders(compact.headers, name)
        const rest = whole.headers.filter(({ key }) => key !== name)
        expect(named).toEqual(whole.headers.filter(({ key }) => key === name))
        expect(encodeBatch([{ ...bare, headers: others }], noProducer)).toEqual(
          encodeBatch([{ ...bare, headers: rest }], noProducer),
        )
      }
    }),
  )
  expect(compacted).toBeGreaterThan(10)
})
