// Generates long fault plans, which are a part of the kind `sim-mixed`. Faults last up to a minute, so that
// leases, sessions and requests time out, and old messages arrive again up to a minute late. Little is sent
// meanwhile, so a long plan costs about as much as a short one.
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { usualTiming } from '../../simulator/plan/plan-menu.ts'
import { settings, traffic } from './basic-plans.ts'
import { stepDraft, stepOf } from './steps.ts'

const durationsMs: readonly number[] = [55_000, 75_000]
/**
 * The possible durations of a fault. They range beyond the timeouts of links (2 and 5 s), requests (10 s) and
 * sends (30 s).
 */
const lengthsMs: readonly number[] = [5_000, 12_000, 20_000, 35_000, 60_000]
const everyMs = 250
const stepsMax = 6
/** The minimum time between the end of a step and the end of the workload. */
const afterMs = 5_000

/**
 * The sets of faults. Each plan uses one set. Every set makes stale state reappear, such as a deposed leader
 * or a message from before a restart.
 */
const swarms: readonly (readonly FaultName[])[] = [
  ['pause'],
  ['pause', 'pause-client', 'isolate-peers'],
  ['pause', 'jump-clock', 'freeze-clock'],
  ['pause', 'pause-reader', 'lose-replies'],
  ['replay-old-messages'],
  ['replay-old-messages', 'pause'],
  ['replay-old-messages', 'jump-clock'],
  ['replay-old-messages', 'kill', 'isolate'],
  ['replay-old-messages', 'power', 'transfer-storm'],
]

/**
 * Moves a step so that it ends while producers still send. Short plans already cover faults that
 * last until the final healing.
 */
function early(step: Step, durationMs: number): Step {
  return { ...step, atMs: Math.max(0, Math.min(step.atMs, durationMs - step.forMs - afterMs)) }
}

export const longPlans: fc.Arbitrary<Plan> = fc
  .record({
    seed: fc.integer({ min: 0, max: 1_000_000 }),
    settings,
    traffic,
    durationMs: fc.constantFrom(...durationsMs),
    swarm: fc.constantFrom(...swarms),
    drafts: fc.array(stepDraft, { minLength: 2, maxLength: stepsMax, size: 'max' }),
  })
  .map(({ seed, swarm, drafts, durationMs, ...rest }): Plan => {
    const steps = drafts.map((drawn) =>
      early(stepOf(drawn, swarm, durationMs, lengthsMs), durationMs),
    )
    return {
      version: 1,
      seed,
      provoke: 'drawn',
      nodes: 3,
      settings: { ...rest.settings, ...usualTiming },
      workload: { ...rest.traffic, durationMs, everyMs, replicas: 3 },
      steps: steps.sort((a, b) => a.atMs - b.atMs),
    }
  })
