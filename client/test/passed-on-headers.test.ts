// The bound on what a process remembers of the headers that it has read.
import { expect, test } from 'vitest'
import { isPassedOn, noteReadHeaders } from '../src/records/passed-on-headers.ts'

const key = 'q-expires-at'
const read = (number: number) => {
  const headers = { [key]: `x${number}` }
  noteReadHeaders(headers)
  return headers
}
const isLeftOut = (headers: { [key]: string }) =>
  isPassedOn({ key, value: Buffer.from(headers[key]) }, headers, 'jobs', true)

test('a copy is recognised among the last 50,000 values, and the object itself for ever', () => {
  const all = Array.from({ length: 100_001 }, (_, number) => read(number))
  expect(isLeftOut({ ...all.at(-50_000)! })).toBe(true)
  expect(isLeftOut({ ...all[0]! })).toBe(false)
  expect(isLeftOut(all[0]!)).toBe(true)
})
