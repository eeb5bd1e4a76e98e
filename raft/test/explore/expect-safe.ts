import { expect } from 'vitest'
import { type Bounds, explore } from './explore.ts'

/** Explores every state within the limits, and expects that none loses or changes a committed entry. */
export function expectSafe(limits: Bounds): void {
  const outcome = explore(limits)
  expect(outcome.path).toEqual([])
  expect(outcome.violation).toBeUndefined()
  // It went where it was meant to go.
  const { actions, effects } = outcome
  expect(actions['feed']).toBeGreaterThan(1000)
  expect(effects['commit']).toBeGreaterThan(1000)
  if (limits.budget.late > 0) expect(actions['late']).toBeGreaterThan(500)
  if (limits.damages.some((damage) => damage === 'lost')) {
    expect(effects['recovered']).toBeGreaterThan(0)
  }
  // Each world with a loss was also led to its end: the shard goes on (ending.ts).
  if (limits.budget.losses > 0) {
    expect(actions['lose']).toBeGreaterThan(1000)
    expect(actions['tell']).toBeGreaterThan(1000)
    expect(effects['dropped']).toBeGreaterThan(100)
  }
  if (limits.damages.some((damage) => damage === 'undecided')) {
    expect(actions['repair']).toBeGreaterThan(500)
    expect(effects['dropped']).toBeGreaterThan(5)
  }
}
