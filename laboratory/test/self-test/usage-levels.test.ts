import { expect, test } from 'vitest'
import { levelsOf, risen, type UsageSample } from '../../src/self-test/processes/usage-levels.ts'

const durationMs = 4000
const samplesOf = (files: (atMs: number) => number): UsageSample[] =>
  Array.from({ length: 40 }, (_unused, index) => ({
    node: 'n1',
    atMs: index * 100,
    values: { files: files(index * 100) },
  }))
const allowed = { files: { share: 0.1, step: 5 } }

test('a node that fills its caches in the first quarter, and has a moment with much to do, has not grown', () => {
  const levels = levelsOf(
    samplesOf((atMs) => (atMs === 3500 ? 900 : Math.min(atMs / 10, 100))),
    durationMs,
  )
  expect(levels).toEqual([{ node: 'n1', name: 'files', before: 100, after: 100, worst: 900 }])
  expect(risen(levels, allowed)).toEqual([])
})

test('a node that holds on to a little more all the time has', () => {
  const levels = levelsOf(
    samplesOf((atMs) => 100 + atMs / 100),
    durationMs,
  )
  expect(risen(levels, allowed)).toEqual(['n1: files has risen from 115 to 135'])
})

test('what was never looked at counts as risen', () => {
  const [sample] = samplesOf(() => 1)
  expect(risen(levelsOf([sample!], durationMs), allowed)).toHaveLength(1)
})
