import { expect, test } from 'vitest'
import { codecs } from '../src/records/codec.ts'

const nested = (depth: number) => Buffer.from(`${'['.repeat(depth)}${']'.repeat(depth)}`)
const { encode, decode } = codecs.json

test('the JSON codec writes a value that is nested 3,000 levels deep', () => {
  expect(Buffer.from(encode(decode(nested(3_000)))).equals(nested(3_000))).toBe(true)
})

test('the JSON codec reads any depth, and names the limit for a value that it cannot write', () => {
  // `JSON.stringify` has no depth limit for plain data. The date makes it use its recursive implementation, which has one.
  const value = [new Date(0), decode(nested(100_000))]
  expect(() => encode(value)).toThrow(/nested deeper than .* 4,000 levels/)
})
