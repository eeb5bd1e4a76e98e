import { expect, test } from 'vitest'
import { addCost, takeCost } from '../src/api/cost.ts'
import { earlyPauseMs, regularPauseMs } from '../src/api/pauses.ts'

function pausesAfter(costsMs: readonly number[]): number[] {
  let pauseMs = 0
  return costsMs.map((costMs) => {
    pauseMs = regularPauseMs(3000, costMs, pauseMs)
    return pauseMs
  })
}

test('a cheap request keeps its interval, and an expensive one backs off to at most a minute', () => {
  expect(pausesAfter([0, 2, 5])).toEqual([3000, 3000, 3000])
  expect(pausesAfter([50, 50, 50])).toEqual([9000, 15_000, 15_000])
  expect(pausesAfter([900, 900, 900, 900])).toEqual([9000, 27_000, 60_000, 60_000])
})

test('one slow reply delays only the next request', () => {
  expect(pausesAfter([2, 900, 2])).toEqual([3000, 9000, 3000])
})

test('during a failover, expensive requests wait for seconds unless they show the elections', () => {
  expect([1, 100].map((costMs) => earlyPauseMs([costMs], false))).toEqual([300, 5000])
  expect([1, 100].map((costMs) => earlyPauseMs([costMs], true))).toEqual([300, 1000])
})

test('a cheap request does not back off because the node was busy with a failover', () => {
  expect(earlyPauseMs([120, 80, 3], true)).toBe(300)
})

test('the cost of a listing is the sum of what the node reports for its pages', () => {
  const { signal } = new AbortController()
  for (const timing of ['busy;dur=1.5', 'proxy;dur=80, busy;dur=2.0', ''])
    addCost(signal, new Response('', { headers: { 'server-timing': timing } }))
  expect([takeCost(signal), takeCost(signal)]).toEqual([3.5, 0])
})
