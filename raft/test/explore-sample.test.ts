// Runs a shallow exhaustive exploration of log repair. long/simulations/explore.test.ts runs the deep ones.
import { expect, test } from 'vitest'
import { bounds } from './explore/bounds.ts'
import { explore } from './explore/explore.ts'

test('no order of four events loses a committed entry while two of five replicas are damaged', () => {
  const { path, violation, actions, effects } = explore({ ...bounds.two, depthMax: 4 })
  expect({ path, violation }).toEqual({ path: [], violation: undefined })
  expect(effects['commit']).toBeGreaterThan(1000)
  expect(actions['repair']).toBeGreaterThan(50)
  expect(effects['dropped']).toBeGreaterThan(5)
})
