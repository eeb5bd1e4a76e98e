// Generates the fault plans of the kind `sim-mistakes`. Each is a basic plan that ends with an operator's mistake. One
// in three runs over a fabric, some of those with TLS and logins.
import fc from 'fast-check'
import type { Plan } from '../../simulator/plan/plan.ts'
import { mistakes, type PlanMistake } from '../../simulator/plan/plan-mistake.ts'
import { planArbitrary } from './basic-plans.ts'
import { overFabric } from './fabric-plans.ts'

const fabricEvery = 3

function mistakesAmong(nodes: number): fc.Arbitrary<PlanMistake> {
  return fc.record({
    what: fc.constantFrom(
      mistakes.format,
      mistakes.format,
      mistakes.stoppedCopy,
      mistakes.snapshot,
    ),
    nodes: fc.integer({ min: 1, max: nodes - 1 }),
    laggard: fc.constantFrom(0, 0, 1),
    // The longest time lets the wrong directories grow older than the lost ones were.
    awayMs: fc.constantFrom(0, 8_000, 8_000, 150_000),
    powerCut: fc.constantFrom(0, 1),
  })
}

export function mistakePlans(seed: number): fc.Arbitrary<Plan> {
  const plans = planArbitrary
    .filter(({ nodes, workload }) => nodes > 1 && workload.replicas > 1)
    .chain((plan) =>
      fc.noBias(mistakesAmong(plan.nodes)).map((mistake) => {
        const settings = { ...plan.settings, retentionBytes: 0 }
        return { ...plan, settings, mistake: { ...mistake } }
      }),
    )
  return seed % fabricEvery === 2 ? plans.chain(overFabric) : plans
}
