// Adds a cold start with a wrong clock to a fault plan. All machines lose power, and one clock is set wrongly while they
// are off. The nodes return one by one, so that the wrong clock may meet a single right one and no majority decides.
import fc from 'fast-check'
import type { Plan, Step } from '../../simulator/plan/plan.ts'

const [minuteMs, hourMs, yearMs] = [60_000, 3_600_000, 365 * 86_400_000]
/** The time for which the plan goes on after the last node has returned. */
const afterwardsMs = 2_000

const coldStarts = fc.record({
  atMs: fc.constantFrom(1_000, 2_500),
  /** The node that returns first. The others follow in the order of their numbers. */
  first: fc.nat(4),
  /** The position, in that order, of the node whose clock is wrong. */
  wrong: fc.constantFrom(0, 0, 1, 1, 2),
  byMs: fc.constantFrom(2 * minuteMs, hourMs, hourMs, 20 * yearMs, -hourMs, -20 * yearMs),
  /** The time between the returns of the first two nodes. */
  aloneMs: fc.constantFrom(0, 1_000),
  /** How long a bare majority runs before the other nodes return. */
  majorityMs: fc.constantFrom(1_500, 4_000),
  /** When the clock is corrected, counted from the return of the last node. */
  correctedMs: fc.constantFrom(-700, 0, 1_000),
})

/**
 * Returns the versions of `plan` that have a cold start. They have no other faults of the nodes' clocks and no provoked
 * failures, because with those the checkers could not demand that cluster time stays right.
 */
export function withColdStart({ provoke: _, ...plan }: Plan): fc.Arbitrary<Plan> {
  return fc.noBias(coldStarts).map(({ atMs, first, wrong, byMs, ...times }) => {
    const offMs = 300
    const lastMs = offMs + times.aloneMs + times.majorityMs
    const target = (position: number): string => `node:${(first + position) % plan.nodes}`
    const outages = Array.from({ length: plan.nodes }, (_, position): Step => {
      const isInMajority = 2 * position < plan.nodes
      const forMs = position === 0 ? offMs : isInMajority ? offMs + times.aloneMs : lastMs
      return { atMs, fault: 'power', target: target(position), forMs }
    })
    const jump: Step = {
      ...{ atMs, fault: 'jump-clock', target: target(wrong), forMs: lastMs + times.correctedMs },
      detail: byMs > 0 ? `+${byMs}` : `${byMs}`,
    }
    const others = plan.steps.filter(({ fault }) => !/^\w+-clock$/.test(fault))
    const durationMs = Math.max(plan.workload.durationMs, atMs + lastMs + afterwardsMs)
    return {
      ...plan,
      workload: { ...plan.workload, durationMs },
      steps: [...others, ...outages, jump],
    }
  })
}
