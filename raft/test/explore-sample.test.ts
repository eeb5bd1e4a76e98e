// Runs the smallest exhaustive exploration of log repair. long/simulations/explore.test.ts runs all of them.
import { test } from 'vitest'
import { bounds } from './explore/bounds.ts'
import { expectSafe } from './explore/expect-safe.ts'

test('no order of events loses a committed entry within the smallest bounds', () => {
  expectSafe(bounds.two)
}, 120_000)
