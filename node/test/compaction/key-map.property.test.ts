import fc from 'fast-check'
import { expect, test } from 'vitest'
import { KeyMap } from '../../src/partition/compaction/key-map.ts'

function recordOf(key: string, offset: number) {
  const bytes = Buffer.from(`..${key}..`)
  return { offset, bytes, keyFrom: 2, keyTo: bytes.length - 2 }
}

test('a record counts as replaced exactly if a later one has its key, also while keys are removed', () => {
  const key = fc.oneof(
    fc.string({ unit: fc.constantFrom('\0', 'a'), maxLength: 9 }),
    fc.nat(300).map(String),
  )
  fc.assert(
    fc.property(fc.array(key, { maxLength: 400, size: 'max' }), (keys) => {
      const map = new KeyMap(0, 1 << 20)
      for (const [offset, each] of keys.entries()) map.set(recordOf(each, offset), 10)
      expect(map.liveBytes).toBe(10 * new Set(keys).size)
      const replaced = keys.map((each, offset) => map.isReplaced(recordOf(each, offset), 10))
      expect(replaced).toEqual(keys.map((each, offset) => keys.lastIndexOf(each) > offset))
      expect(map.liveBytes).toBe(0)
    }),
    { numRuns: 50 },
  )
})

test('a map stays within its memory, and similar keys fill most of it without colliding', () => {
  const map = new KeyMap(0, 1 << 21)
  let keys = 0
  while (map.set(recordOf(`customer-${keys}`, keys), 1)) keys += 1
  expect(map.byteLength).toBe(1 << 21)
  expect(map.liveBytes).toBe(keys)
  expect(keys).toBeGreaterThan((0.75 * (1 << 21)) / 32)
})
