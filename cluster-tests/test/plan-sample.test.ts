// Runs one random fault plan of each of the cheapest kinds. long/simulations/plan-sample.test.ts runs the other kinds.
import { test } from 'vitest'
import { expectSampleToPass, quickKinds } from './support/plan-sample.ts'

test.each(quickKinds)(
  'a cluster keeps its guarantees under a plan of the kind %s with a network partition',
  { timeout: 180_000 },
  expectSampleToPass,
)
