// Adds a growing topic to the fault plans of the kind `sim-streams`, and defines the scenes that test it.
import fc from 'fast-check'
import type { Plan } from '../../simulator/plan/plan.ts'
import { tameBackup } from '../../simulator/plan/plan-backup.ts'
import { tameGrowth } from '../../simulator/plan/plan-growth.ts'
import { tameKafka } from '../../simulator/plan/plan-kafka.ts'
import { tameTimers } from '../../simulator/plan/plan-timers.ts'
import { calm } from './backup-plans.ts'

/** The approximate number of sends of all clients in one plan. It limits the cost of a run. */
const sendsPerPlan = 40

export function withGrowth(base: Plan): fc.Arbitrary<Plan> {
  if (base.growth !== undefined) return fc.constant(base)
  const { durationMs, producers } = base.workload
  const everyMs = Math.min(
    60_000,
    Math.max(100, Math.ceil((durationMs * producers) / sendsPerPlan)),
  )
  const drawn = fc.record({
    partitions: fc.constantFrom(1, 1, 2),
    additions: fc.constantFrom(1, 2),
    rate: fc.constantFrom(0, 10),
  })
  return fc.noBias(drawn).map((growth) => ({ ...base, growth: { ...growth, everyMs } }))
}

const quiet: Plan = {
  ...calm,
  workload: { ...calm.workload, durationMs: 4_000, partitions: 1, everyMs: 500 },
  kafka: tameKafka,
}

export const growthScenes: readonly Plan[] = [
  // Timers are replaced and cancelled, and a group with a backlog keeps its rate, while their topics grow.
  {
    ...quiet,
    growth: { partitions: 1, additions: 2, everyMs: 50, rate: 15 },
    timers: { ...tameTimers, timerEveryMs: 100, scheduleEveryMs: 500, delayMs: 1_500 },
  },
  // A partition is added after the only backup, and again after that backup is restored.
  {
    ...quiet,
    growth: { ...tameGrowth, additions: 2, everyMs: 200 },
    backup: { ...tameBackup, everyMs: 2_200, restores: 1 },
  },
]
