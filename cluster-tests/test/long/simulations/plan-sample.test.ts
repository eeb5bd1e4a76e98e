// Runs one random fault plan of each kind that the quick tier leaves out.
import { planKinds } from 'quorate/laboratory'
import { test } from 'vitest'
import { expectSampleToPass, quickKinds } from '../../support/plan-sample.ts'

test.each(planKinds.filter((kind) => !quickKinds.includes(kind)))(
  'a cluster keeps its guarantees under a plan of the kind %s with a network partition',
  { timeout: 180_000 },
  expectSampleToPass,
)
